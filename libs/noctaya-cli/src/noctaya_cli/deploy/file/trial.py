"""Has the cluster read an oci:// source before a service is deleted for it.

Only the cluster may reach the registry and have its login. So a temporary service names the source. With
`PerReplica` and no replica, the operator fetches the artifact's manifest and downloads nothing.
"""

import secrets
import time
from contextlib import suppress
from dataclasses import replace
from functools import partial
from typing import Final

from noctaya_api.v1alpha1.llmservice_delivery import CacheStrategy

from noctaya_cli.cluster.access import SERVICES, Cluster, service_path
from noctaya_cli.deploy.applying import apply_plan
from noctaya_cli.deploy.command import tell
from noctaya_cli.deploy.following import POLL_SECONDS, WaitTimeout, follow
from noctaya_cli.deploy.lookup import find
from noctaya_cli.deploy.target import read_target
from noctaya_cli.errors import NotThere, OptionError
from noctaya_cli.planner.planning import PlannedModel

TIMEOUT: Final = 600.0
"""Seconds for a trial under `--no-wait`."""
_COPIED_FIELDS: Final = frozenset({"model", "runtime", "resources", "cache", "commonMetadata"})


def try_source(cluster: Cluster, namespace: str, model: PlannedModel, *, timeout: float | None) -> str:
    """Say why the cluster can't read a model's source; empty if it can. Raises ClusterError."""
    say = partial(tell, cluster)
    name = f"trial-{secrets.token_hex(4)}"
    path = service_path(namespace, name)
    target = read_target(cluster)
    trial = _as_trial(model, name, per_replica=target.has_replicas)
    # Another model of the file may have created the runtime since it was planned.
    is_new = find(cluster, f"{SERVICES}/inferenceruntimes/{model.runtime.name}") is None
    runtimes = [model.new_runtime] if model.new_runtime and is_new else []
    say(f"checking {model.spec.uri} on the cluster before {model.spec.name} is replaced")
    try:
        apply_plan(cluster, trial, runtimes, None, report=say)
        read = partial(cluster.get, path)
        for line in follow(read, timeout=timeout or TIMEOUT, clock=time.monotonic, pause=time.sleep):
            if line:
                say(f"{name}: {line}")
            else:
                time.sleep(POLL_SECONDS)
    except WaitTimeout:
        return "it did not finish in time"
    except OptionError as error:
        return str(error).splitlines()[0]  # the other lines advise on the temporary service
    finally:
        with suppress(NotThere):
            cluster.delete(path, uid=cluster.get(path)["metadata"]["uid"])
            say(f"deleted LLMService {name}")
    return ""


def _as_trial(model: PlannedModel, name: str, *, per_replica: bool) -> PlannedModel:
    """Make the temporary service. An operator that is too old for `per_replica` downloads its weights."""
    spec = {field: value for field, value in model.manifest["spec"].items() if field in _COPIED_FIELDS}
    spec["scaling"] = {"min": 0, "max": 1}
    if per_replica:
        spec["cache"] = {"strategy": CacheStrategy.PER_REPLICA.value, "size": spec["cache"]["size"]}
    metadata = model.manifest["metadata"] | {"name": name}
    return replace(model, manifest=model.manifest | {"metadata": metadata, "spec": spec})

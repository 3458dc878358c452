"""Taking over a backend of an earlier version without restarting it.

What a new version changes in the Pods of an engine - the image of the agent that waits for the weights, how
they drain, security contexts, the node of the claim - is not worth the minutes that a running model would
need to load again. So a template that differs from an earlier version's in nothing else is kept as long as
Pods of it run; the changes come at zero replicas, or with one that restarts the Pods anyway.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from copy import deepcopy
from typing import Any, Final
from urllib.parse import urlsplit

from noctaya_api import names
from noctaya_api.quantity import canonical_quantity
from noctaya_api.v1alpha1.inference_runtime import Health
from noctaya_core.engine.drain import MARGIN, TIMEOUT_FLAG
from noctaya_core.engine.families import FAMILIES, NAME_FLAG, REVISION_FLAG
from noctaya_core.engine.ipv6 import ANY_IPV6, with_ipv6_host
from noctaya_core.engine.plan import bytecode_directory
from noctaya_core.pod_template.merge import container_of

from noctaya_operator.cluster.drift import pod_hash, stored_pod_hash, template_sources
from noctaya_operator.kube.objects import Object, condition_of
from noctaya_operator.kube.pods import containers_of, template_of
from noctaya_operator.plan.prewarm import mentions
from noctaya_operator.plan.service import ServicePlan
from noctaya_operator.render.engine_trust import restore_no_hub_trust, restore_visible_cards
from noctaya_operator.render.pod_parts import compile_cache_mount, non_empty
from noctaya_operator.render.read_ahead import restore_running_reader
from noctaya_operator.render.registry_network import restore_no_registry_network
from noctaya_operator.render.replica_download import restore_no_claim_labels
from noctaya_operator.render.standby import restore_running_settings

_SCRIPT: Final = ["python3", "-c"]
_SLEEP: Final = ["/bin/sh", "-c"]
_LONG_WAIT: Final = ["--timeout", "10m"]
_POD_DEFAULTS: Final[Object] = {
    "restartPolicy": "Always",
    "dnsPolicy": "ClusterFirst",
    "schedulerName": "default-scheduler",
    "terminationGracePeriodSeconds": 30,
}
_CONTAINER_DEFAULTS: Final = {
    "terminationMessagePath": "/dev/termination-log",
    "terminationMessagePolicy": "File",
}
_PROBE_DEFAULTS: Final = {
    "timeoutSeconds": 1,
    "periodSeconds": 10,
    "successThreshold": 1,
    "failureThreshold": 3,
}
_NEWLY_SET: Final = {names.ENV_MODELSCOPE_ENDPOINT, "NVIDIA_VISIBLE_DEVICES"}
_PROBES: Final = ("readinessProbe", "livenessProbe", "startupProbe")


def keep_running_template(desired: Object, live: Object | None, plan: ServicePlan) -> Object:
    """The backend's Deployment to apply: `desired`, or `desired` with the Pod template that runs."""
    template = template_of(live)
    if live is None or template.get("spec") is None or not runs(live):
        return desired
    kept = _with_running_agent(desired["spec"]["template"], template, plan)
    if waits_long(template["spec"]):
        restore_long_wait(kept["spec"])
    _restore_longer_grace(kept["spec"], template["spec"], plan)
    _restore_fewer_variables(kept["spec"], template["spec"], plan)
    restore_bytecode_folder(kept["spec"], template["spec"], plan)
    restore_no_hub_trust(kept["spec"], template["spec"])
    restore_visible_cards(kept["spec"], template["spec"])
    restore_no_registry_network(kept["spec"], template["spec"])
    restore_no_claim_labels(kept["spec"], template["spec"])
    _restore_mirror_host(kept["spec"], template["spec"], plan)
    _restore_order(kept["spec"], template["spec"])
    restore_running_settings(kept["spec"], template["spec"])
    restore_running_reader(kept["spec"], template["spec"])
    _restore_ipv4_host(kept["spec"], template, plan)
    running = {**desired, "spec": {**desired["spec"], "template": kept}}
    for candidate in (desired, running, _with_running_amounts(running, live, plan)):
        if pod_hash(candidate) == stored_pod_hash(live):
            return candidate
    if template_sources(desired) or template_sources(live) or plan.runtime.spec.accelerator.node_selector_in:
        return desired
    if "enableServiceLinks" not in template["spec"]:
        _restore_0_5_drain(kept["spec"], template["spec"])
        _remove_family_defaults(kept["spec"], template["spec"], plan)
    if not template["spec"].get("securityContext"):
        _restore_alpha(kept["spec"], template["spec"])
    if kept == desired["spec"]["template"]:
        return desired
    same = with_defaults(kept) == with_defaults(_without_foreign_metadata(template, kept))
    return running if same else desired


def runs(live: Object) -> bool:
    """Whether a Pod is there or is wanted. An absent `spec.replicas` means one."""
    status = live.get("status") or {}
    return bool(live["spec"].get("replicas", 1) or status.get("replicas"))


def _with_running_agent(template: Object, live: Object, plan: ServicePlan) -> Object:
    """Keep our images and their pull Secrets as the running Pods have them. Each version has other ones."""
    kept: Object = deepcopy(dict(template))
    images = {entry.get("name"): entry.get("image") for entry in live["spec"].get("initContainers") or ()}
    for container in kept["spec"].get("initContainers", ()):
        if container.get("image") in {plan.defaults.images.prewarm, plan.defaults.images.oras}:
            container["image"] = images.get(container["name"]) or container["image"]
    running = {entry.get("name") for entry in live["spec"].get("imagePullSecrets") or ()}
    own = {reference.name for reference in plan.service.spec.image_pull_secrets}
    new = set(plan.defaults.pull_secrets) - own - running
    secrets = [entry for entry in kept["spec"].pop("imagePullSecrets", ()) if entry["name"] not in new]
    return {**kept, "spec": {**kept["spec"], **({"imagePullSecrets": secrets} if secrets else {})}}


def _with_running_amounts(desired: Object, live: Object, plan: ServicePlan) -> Object:
    """Keep the resources of our init containers when a LimitRange changes, unless it refuses a Pod."""
    layers = (*plan.pod_templates.prewarm, *plan.pod_templates.engine)
    pods = [layer.template.get("spec") or {} for layer in layers]
    chosen = {each.get("name") for pod in pods for each in containers_of(pod) if "resources" in each}
    failure = condition_of(live, "ReplicaFailure")
    if failure.get("status") == "True" and re.search(" per (Container|Pod) ", str(failure.get("message"))):
        return desired
    kept = deepcopy(desired)
    amounts = {
        each["name"]: each.get("resources") for each in template_of(live)["spec"].get("initContainers") or ()
    }
    for container in template_of(kept)["spec"].get("initContainers", ()):
        if container["name"] not in chosen and amounts.get(container["name"]):
            container["resources"] = amounts[container["name"]]
    return kept


def waits_long(pod: Object) -> bool:
    """Tell whether a Pod waits for its weights for as long as releases before 0.11 did."""
    return _wait_args(pod)[-2:] == _LONG_WAIT


def restore_long_wait(pod: Object) -> None:
    """Give a Pod that wait."""
    args = _wait_args(pod)
    if "--timeout" in args:
        args[-2:] = _LONG_WAIT


def _wait_args(pod: Object) -> list[str]:
    waits = (
        each for each in pod.get("initContainers") or () if each["name"] == names.CONTAINER_WAIT_FOR_PREWARM
    )
    return next((each.get("args") or [] for each in waits), [])


def _restore_longer_grace(pod: Object, running: Object, plan: ServicePlan) -> None:
    """Give the Pod the full MARGIN after its drain, if the running Pods have that."""
    if (drain := plan.serving.drain) is not None:
        field, longer = "terminationGracePeriodSeconds", drain.wait + drain.finish + MARGIN
        if pod[field] < longer == running.get(field):
            pod[field] = longer


def _restore_fewer_variables(pod: Object, running: Object, plan: ServicePlan) -> None:
    """Leave out our variables for Python's bytecode and the log's level, if the running Pods lack them."""
    serving, spec = pod["containers"][0], plan.runtime.spec
    stated = [
        running,
        [each.name for each in spec.container.env],
        spec.pod_template,
        plan.service.spec.pod_template,
    ]
    newer = (names.ENV_PYTHON_CACHE, *FAMILIES[spec.family].accelerator_env)
    added = {name for name in newer if not mentions(stated, name)}
    if env := [entry for entry in serving.pop("env", ()) if entry["name"] not in added]:
        serving["env"] = env


def restore_bytecode_folder(pod: Object, running: Object, plan: ServicePlan) -> None:
    """Keep our variable for Python's bytecode, in its place, if running Pods have it for any image."""
    ours = {"name": names.ENV_PYTHON_CACHE, "value": bytecode_directory(plan.runtime)}
    former = _env_by_container(running).get(names.CONTAINER_SERVING, [])
    env = pod["containers"][0].get("env", [])
    present = [entry["name"] for entry in env]
    if ours not in former or names.ENV_PYTHON_CACHE in present:
        return
    preceding = {entry["name"] for entry in former[: former.index(ours)]}
    env.insert(len(preceding.intersection(present)), ours)


def _restore_mirror_host(pod: Object, running: Object, plan: ServicePlan) -> None:
    """Name a ModelScope mirror only by its host, in the containers that run so."""
    stated = [[each.name for each in plan.runtime.spec.container.env]]
    stated += [_variables_of(layer.template) for layer in plan.pod_templates.engine]
    host = {"name": names.ENV_MODELSCOPE_DOMAIN, "value": urlsplit(plan.source.endpoint).netloc}
    former = _env_by_container(running)
    downloads = [each for each in pod.get("initContainers", ()) if each["name"] == names.CONTAINER_PREWARM]
    for container in (*downloads, pod["containers"][0]):
        before = former.get(container["name"], [])
        env = container.pop("env", [])
        if host in before and not mentions(stated, names.ENV_MODELSCOPE_DOMAIN):
            env = [host if entry["name"] == host["name"] else entry for entry in env]
        # A variable that the user adds to the engine is an edit, and takes effect at once.
        is_ours = container in downloads or not mentions(stated, names.ENV_MODELSCOPE_ENDPOINT)
        if is_ours and all(entry["name"] != names.ENV_MODELSCOPE_ENDPOINT for entry in before):
            env = [entry for entry in env if entry["name"] != names.ENV_MODELSCOPE_ENDPOINT]
        elif container in downloads:
            # The chart has named the download's mirror, which now yields to that of the engine.
            own = next(entry for entry in before if entry["name"] == names.ENV_MODELSCOPE_ENDPOINT)
            of_engine = pod["containers"][0].get("env", ())
            env = [own if entry["name"] == own["name"] and entry in of_engine else entry for entry in env]
        container.update(non_empty(env=env))


def _restore_order(pod: Object, running: Object) -> None:
    """Keep the order of variables. One from a Pod template moves up when a new version sets it too."""
    former = _env_by_container(running)
    for container in containers_of(pod):
        order = [entry["name"] for entry in former.get(container["name"], ())]
        entries = {entry["name"]: entry for entry in container.get("env", ())}
        if entries.keys() & _NEWLY_SET and entries.keys() <= set(order):
            container["env"] = [entries[name] for name in order if name in entries]


def _env_by_container(pod: Object) -> dict[str, list[Object]]:
    return {each["name"]: each.get("env") or [] for each in containers_of(pod)}


def _variables_of(template: Mapping[str, Any]) -> list[str]:
    return [entry.get("name") for entry in container_of(template, names.CONTAINER_SERVING).get("env") or ()]


def _restore_ipv4_host(pod: Object, running: Object, plan: ServicePlan) -> None:
    """Keep the running engine's host, which a proxy in its Pod may reach."""
    if not plan.defaults.ipv6:
        return
    serving, traits = pod["containers"][0], FAMILIES[plan.runtime.spec.family]
    for field in ("command", "args"):
        words = container_of(running, names.CONTAINER_SERVING).get(field) or []
        moved = with_ipv6_host(words, traits)
        if serving.get(field) in (moved, [*moved, traits.host_flag, ANY_IPV6]):
            del serving[field]
            serving |= non_empty(**{field: list(words)})


def _restore_0_5_drain(pod: Object, running: Object) -> None:
    """Give the Pod service links, and a shell that sleeps while the replica drains."""
    del pod["enableServiceLinks"]
    for container in pod.get("initContainers", ()):
        container.pop("resources", None)
    serving = pod["containers"][0]
    found: Object = next(iter(running.get("containers") or ()), {})
    hook = (found.get("lifecycle") or {}).get("preStop") or {}
    if "lifecycle" in serving and ((hook.get("exec") or {}).get("command") or [])[:2] == _SLEEP:
        serving["lifecycle"] = deepcopy(dict(found["lifecycle"]))
        pod["terminationGracePeriodSeconds"] = running.get("terminationGracePeriodSeconds")
        if TIMEOUT_FLAG not in (found.get("args") or ()):
            args = serving.setdefault("args", [])
            if TIMEOUT_FLAG in args:
                index = args.index(TIMEOUT_FLAG)
                del args[index : index + 2]


def _remove_family_defaults(pod: Object, running: Object, plan: ServicePlan) -> None:
    """Give the Pod the environment, probes, mounts and flags of release 0.5.0, the same for every family."""
    serving, engine = pod["containers"][0], plan.serving
    variables = [entry for entry in serving.get("env", ()) if entry["name"] != names.ENV_MODELSCOPE_DOMAIN]
    if all(entry in engine.env for entry in variables):
        serving.pop("env", None)
        if engine.generic_env:
            serving["env"] = [dict(entry) for entry in engine.generic_env]
            _restore_mirror_host(pod, running, plan)
    serving["volumeMounts"] = [mount for mount in serving["volumeMounts"] if mount != compile_cache_mount()]
    own_probes = (plan.runtime.spec.health or Health()).manifest()
    for kind in ("startup", "readiness", "liveness"):
        if not own_probes.get(kind, {}).get("timeoutSeconds"):
            serving.get(f"{kind}Probe", {}).pop("timeoutSeconds", None)
    if "startup" not in own_probes:
        serving["startupProbe"] |= {"periodSeconds": 10, "failureThreshold": 60}
    # That release adds these also where a script, a file or another spelling sets them.
    added = ([NAME_FLAG, plan.source.path], [REVISION_FLAG, plan.source.revision])
    args = list((running.get("containers") or [{}])[0].get("args") or ())
    for index in range(len(args)):
        if args[index : index + 2] in added and args[:index] + args[index + 2 :] == serving.get("args", []):
            serving["args"] = args


def _restore_alpha(pod: Object, running: Object) -> None:
    """Remove security contexts and affinity, and keep a Python script that waits for the weights."""
    pod.pop("securityContext", None)
    pod.pop("affinity", None)
    for container in pod["containers"]:
        container.pop("securityContext", None)
    inits = running.get("initContainers") or []
    if "initContainers" in pod and [init.get("name") for init in inits] == [names.CONTAINER_WAIT_FOR_PREWARM]:
        words = [*(inits[0].get("command") or []), *(inits[0].get("args") or [])]
        if words[:2] == _SCRIPT:
            pod["initContainers"] = deepcopy(inits)


def _without_foreign_metadata(live: Object, ours: Object) -> Object:
    """The template without labels and annotations that others put there, `kubectl rollout restart` for one.

    They stay in the cluster: server-side apply leaves alone what is not ours.
    """
    found, wanted = live.get("metadata") or {}, ours["metadata"]
    metadata = {}
    for field, own in (("labels", names.LABEL_RUNTIME), ("annotations", names.ANNOTATION_VOLCANO_QUEUE)):
        known = {own, *wanted.get(field, {})}
        metadata[field] = {name: value for name, value in (found.get(field) or {}).items() if name in known}
    return {**live, "metadata": metadata}


def with_defaults(template: Mapping[str, Any]) -> Object:
    """A copy of a Pod template as the API server would store it.

    A default that is missing here makes equal templates look different, never the other way round.
    """
    filled: Object = deepcopy(dict(template))
    filled.get("metadata", {}).pop("creationTimestamp", None)
    pod = {**_POD_DEFAULTS, **filled.get("spec", {})}
    # The alias the API server keeps in step with the field below is of no meaning.
    pod.pop("serviceAccount", None)
    for kind in ("initContainers", "containers"):
        if kind in pod:
            pod[kind] = [_stored_container(container) for container in pod[kind]]
    for volume in pod.get("volumes", ()):
        for kind in volume.keys() & {"secret", "configMap", "downwardAPI"}:
            volume[kind].setdefault("defaultMode", 0o644)
    pruned: Object = _pruned({**filled, "spec": pod})
    return pruned


def _stored_container(container: Mapping[str, Any]) -> Object:
    filled = {**_CONTAINER_DEFAULTS, **container}
    filled.setdefault("imagePullPolicy", _pull_policy(str(container.get("image", ""))))
    filled["ports"] = [{"protocol": "TCP", **port} for port in container.get("ports", ())]
    filled["resources"] = _stored_resources(filled.get("resources", {}))
    for probe in _PROBES:
        if probe in filled:
            filled[probe] = _stored_probe(filled[probe])
    for entry in filled.get("env", ()):
        reference = entry.get("valueFrom", {}).get("fieldRef")
        if reference is not None:
            reference.setdefault("apiVersion", "v1")
    return filled


def _stored_probe(probe: Mapping[str, Any]) -> Object:
    given = {name: value for name, value in probe.items() if value not in (0, None)}
    filled: Object = {**_PROBE_DEFAULTS, **given}
    if "httpGet" in filled:
        filled["httpGet"] = {"path": "/", "scheme": "HTTP", **filled["httpGet"]}
    return filled


def _stored_resources(resources: Mapping[str, Any]) -> Object:
    limits = {name: canonical_quantity(amount) for name, amount in (resources.get("limits") or {}).items()}
    requests = {
        name: canonical_quantity(amount) for name, amount in (resources.get("requests") or {}).items()
    }
    # A limit without a request is the request too.
    return {"limits": limits, "requests": {**limits, **requests}}


def _pull_policy(image: str) -> str:
    name = image.rpartition("/")[2]
    if "@" in name:
        return "IfNotPresent"
    return "Always" if name.partition(":")[2] in {"", "latest"} else "IfNotPresent"


def _pruned(value: Any) -> Any:
    """Without empty fields: Go leaves them out, and whether they are there means nothing."""
    if isinstance(value, dict):
        pruned = {name: _pruned(item) for name, item in value.items()}
        return {name: item for name, item in pruned.items() if item not in ("", None, [], {}, False)}
    return [_pruned(item) for item in value] if isinstance(value, list) else value

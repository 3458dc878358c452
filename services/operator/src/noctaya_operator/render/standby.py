"""What standby adds to a service: the supervisor's files, and the parts of the engine's Pod that run it.

The Pod names the files and holds no hash of them. So neither a new policy nor a new version of the operator
restarts an engine; a new supervisor comes with the next container.
"""

from __future__ import annotations

import json
from contextlib import suppress
from functools import cache
from typing import Final

from noctaya_api import names
from noctaya_api.messages.standby import PATH_LIVE, PATH_READY, EngineSettings
from noctaya_core.pod_template.merge import container_of
from noctaya_core.standby import SUPERVISOR_FILE, SUPERVISOR_PORT
from noctaya_core.standby.plan import policy, sized_policy, supervisor_arguments
from noctaya_core.standby.problems import LOCKS_VOLUME, PROGRAM_VOLUME, entrypoint

from noctaya_operator.kube.objects import Object, labels_of
from noctaya_operator.kube.pods import template_of
from noctaya_operator.plan.frontend import FrontendPlan
from noctaya_operator.plan.service import ServicePlan
from noctaya_operator.render import security
from noctaya_operator.render.metadata import backend_selector, manifest
from noctaya_operator.render.pod_parts import env_list, own_resources, volume_mount

STANDBY_LABELS: Final = {names.LABEL_STANDBY: "true"}
POLICY_FILE: Final = "policy.json"
HOST_LOCKS_DIR: Final = "/var/lib/noctaya/standby"
_PROGRAM_DIR: Final = "/var/run/noctaya/standby"
_LOCKS_DIR: Final = "/var/run/noctaya/standby-locks"
_PYTHON: Final = ("python3", "-I", "-S")
"""Without the image's packages and settings, which would cost memory and time."""
_PROBE_TIMEOUT: Final = 5
_FROM_MANIFESTS: Final = (
    "port",
    "healthPath",
    "startTimeout",
    "healthPeriod",
    "healthTimeout",
    "healthFailures",
    "device",
    "devices",
)
"""The supervisor's settings that follow from the runtime; another family changes the flags too."""


def has_standby_label(obj: Object) -> bool:
    """Whether a Pod, or the Pods of a Deployment, run a supervisor or ask one."""
    return names.LABEL_STANDBY in labels_of(template_of(obj) or obj)


def render_standby_files(plan: FrontendPlan) -> Object:
    """The ConfigMap with the supervisor and its policy."""
    tenant = "" if plan.defaults.single_tenant else plan.names.namespace
    rules = policy(plan.service, tenant=tenant, override=plan.override)
    # A refused spec's size may not be that of the running engine, which then takes the whole device.
    if isinstance(plan, ServicePlan):
        rules = sized_policy(rules, plan.service, plan.runtime)
    data = {POLICY_FILE: rules.to_json(), SUPERVISOR_FILE.name: _supervisor_source()}
    return manifest(plan.names.standby_files, labels=backend_selector(plan), data=data)


@cache
def _supervisor_source() -> str:
    return SUPERVISOR_FILE.read_text(encoding="utf-8")


def supervised_pod(pod: Object, plan: ServicePlan, settings: EngineSettings) -> Object:
    """The engine's Pod with the supervisor as its first process."""
    (serving,) = pod["containers"]
    volumes = [
        {"name": PROGRAM_VOLUME, "configMap": {"name": plan.names.standby_files.key.name}},
        {"name": LOCKS_VOLUME, "hostPath": {"path": HOST_LOCKS_DIR, "type": "DirectoryOrCreate"}},
    ]
    locks, others = _open_locks(serving["image"]), pod.get("initContainers", ())
    return pod | {
        # A replica's download has to begin before the engine's image is pulled.
        "initContainers": [*others, locks] if plan.replicas_download else [locks, *others],
        "containers": [_supervised(serving, plan, settings)],
        "volumes": [*pod["volumes"], *volumes],
    }


def _supervised(serving: Object, plan: ServicePlan, settings: EngineSettings) -> Object:
    own = supervisor_arguments(
        settings, policy=f"{_PROGRAM_DIR}/{POLICY_FILE}", locks=_LOCKS_DIR, listen=f":{SUPERVISOR_PORT}"
    )
    # The kubelet expands `$(NAME)` in the engine's words as it does without standby, but not in ours.
    escaped = (word.replace("$", "$$") for word in own)
    engine = entrypoint(plan.runtime, plan.serving.command, plan.serving.args) or ()
    mounts = (
        volume_mount(PROGRAM_VOLUME, _PROGRAM_DIR),
        volume_mount(LOCKS_VOLUME, _LOCKS_DIR, read_only=False),
    )
    # Without a name, which the runtime's port or a Pod template's may have.
    port = {"containerPort": SUPERVISOR_PORT, "protocol": "TCP"}
    return serving | {
        "command": [*_PYTHON, f"{_PROGRAM_DIR}/{SUPERVISOR_FILE.name}", *escaped, *engine],
        "ports": [*serving["ports"], port],
        "startupProbe": _probe(PATH_LIVE, period=1, failures=60),
        "readinessProbe": _probe(PATH_READY, period=1, failures=10),
        "livenessProbe": _probe(PATH_LIVE, period=10, failures=6),
        "volumeMounts": [*serving["volumeMounts"], *mounts],
    }


def restore_running_settings(pod: Object, running: Object) -> None:
    """Give the Pod the running supervisor's `--engine`, if only another version of the operator differs."""
    wanted, found = (
        container_of({"spec": each}, names.CONTAINER_SERVING).get("command") or [] for each in (pod, running)
    )
    index = len(_PYTHON) + 2
    if wanted[:index] != found[:index] or wanted[index - 1 : index] != ["--engine"]:
        return
    with suppress(ValueError, LookupError, TypeError, AttributeError):  # the Deployment was edited
        new, old = json.loads(wanted[index]), json.loads(found[index])
        if all(new.get(name) == old.get(name) for name in _FROM_MANIFESTS):
            wanted[index] = found[index]


def _probe(path: str, *, period: int, failures: int) -> Object:
    return {
        "httpGet": {"path": path, "port": SUPERVISOR_PORT},
        "periodSeconds": period,
        "timeoutSeconds": _PROBE_TIMEOUT,
        "failureThreshold": failures,
    }


def _open_locks(image: str) -> Object:
    """The init container that lets every user create locks: the kubelet makes the directory for root alone.

    It needs no capability, since root owns the directory. The engine's image is on the node anyway, and
    stays the same when the operator is upgraded.
    """
    root = {"runAsNonRoot": False, "runAsUser": 0}
    return {
        "name": LOCKS_VOLUME,
        "image": image,
        "command": [*_PYTHON, "-c", f"import os; os.chmod({_LOCKS_DIR!r}, 0o1777)"],
        # Engine images ask NVIDIA's container runtime for every GPU of the node.
        "env": env_list({"NVIDIA_VISIBLE_DEVICES": "void"}),
        "resources": own_resources("helper"),
        "securityContext": root | security.RESTRICTED_CONTAINER,
        "volumeMounts": [volume_mount(LOCKS_VOLUME, _LOCKS_DIR, read_only=False)],
    }

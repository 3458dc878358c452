"""What a Pod template may not change, because the operator depends on it."""

import posixpath
from collections.abc import Iterator, Mapping
from typing import Any, Final

from noctaya_api import names
from noctaya_api.structural import Path

from noctaya_core.pod_template.shape import CONTAINER_LISTS, PATCH, Problem, shape_problems

_SCALER_VOLUMES: Final = ("demand-auth", "external-scaler-tls", "traces-headers")
_VOLUMES: Final = {
    names.CONTAINER_SERVING: ("model-cache", "model-secret", "model-store"),
    names.CONTAINER_SCALER: _SCALER_VOLUMES,
    names.CONTAINER_GATEWAY: (
        *_SCALER_VOLUMES,
        "activation-failure",
        "client-auth",
        "engine-auth",
        "keys",
        "services",
    ),
    names.CONTAINER_PREWARM: (
        "model-cache",
        "model-secret",
        "oci-registry-auth",
        "oci-registry-ca",
        "oci-registry-login",
    ),
}
_PORTS: Final[Mapping[str, tuple[int | str, ...]]] = {
    names.CONTAINER_GATEWAY: (
        names.GATEWAY_PORT,
        names.SCALER_GRPC_PORT,
        names.HTTP_PORT_NAME,
        names.GRPC_PORT_NAME,
    ),
    names.CONTAINER_SCALER: (
        names.AGGREGATOR_PORT,
        names.SCALER_GRPC_PORT,
        names.HTTP_PORT_NAME,
        names.GRPC_PORT_NAME,
    ),
    names.CONTAINER_PREWARM: (names.PREWARM_PORT, names.PULL_PROGRESS_PORT, names.HTTP_PORT_NAME),
}
OWN_INIT_CONTAINERS: Final = (
    names.CONTAINER_WAIT_FOR_PREWARM,
    names.CONTAINER_ADAPTERS,
    names.CONTAINER_HUB_TRUST,
    names.CONTAINER_REGISTRY_AUTH,
    names.CONTAINER_FETCH_OCI_MANIFEST,
    names.CONTAINER_PULL_PROGRESS,
    names.CONTAINER_PULL_OCI_MODEL,
)
"""Only some Pods have these. A template may adjust them, which has no effect on the other Pods."""
_LABELS: Final = (names.LABEL_NAME, names.LABEL_MANAGED_BY, "pod-template-hash")
_ACCESS_LABELS: Final = (names.LABEL_CLIENT_ACCESS, names.LABEL_MONITORING_ACCESS)
_MOUNTS: Final = (names.MODELS_MOUNT, names.STAGING_MOUNT)
_TREES: Final = ("/var/run/noctaya", names.CACHE_MOUNT)
_CONTAINER_FIELDS: Final = {
    "image": "container.image of the InferenceRuntime",
    "command": "container.command of the InferenceRuntime",
    "args": "container.args of the InferenceRuntime or runtime.argsOverride of the LLMService",
    "startupProbe": "health.startup of the InferenceRuntime",
    "readinessProbe": "health.readiness of the InferenceRuntime",
    "restartPolicy": "",
    "restartPolicyRules": "",
}
"""Refused fields of the operator's containers, with the field that sets them for the engine."""
_OWNED: Final = "is set by the operator"
_GRACE: Final = "terminationGracePeriodSeconds"


def template_problems(template: Any, *, container: str = names.CONTAINER_SERVING) -> list[Problem]:
    """What is wrong with one template for the Pods whose main container is `container`."""
    return list(shape_problems(template)) or [
        *_removals(template, (), "metadata", "spec"),
        *_metadata_problems(template.get("metadata") or {}),
        *_spec_problems(template.get("spec") or {}, container),
        *port_problems(template, _PORTS.get(container, ())),
    ]


def port_problems(template: Mapping[str, Any], reserved: tuple[int | str, ...]) -> Iterator[Problem]:
    """Ports of any container that have a reserved number or name."""
    for path, container in containers_in(template):
        for index, port in enumerate(container.get("ports") or ()):
            for field in ("containerPort", "name"):
                if port.get(field) in reserved:
                    yield (*path, "ports", index, field), f"the port {port[field]} {_OWNED}"


def containers_in(template: Mapping[str, Any]) -> Iterator[tuple[Path, Mapping[str, Any]]]:
    """The containers and init containers of a template, with their paths."""
    for field in CONTAINER_LISTS:
        for index, container in enumerate((template.get("spec") or {}).get(field) or ()):
            yield ("spec", field, index), container


def _removals(parent: Mapping[str, Any], path: Path, *fields: str) -> Iterator[Problem]:
    for field in fields:
        value = parent.get(field, {})
        if value is None or (isinstance(value, dict) and PATCH in value):
            yield (*path, field), "can't be null or replaced, because that removes what the operator sets"


def _metadata_problems(metadata: Mapping[str, Any]) -> Iterator[Problem]:
    yield from _removals(metadata, ("metadata",), "labels", "annotations")
    for field in ("labels", "annotations"):
        for name in metadata.get(field) or ():
            in_group = str(name).startswith(f"{names.GROUP}/") and name not in _ACCESS_LABELS
            if in_group or (field == "labels" and name in _LABELS):
                yield ("metadata", field, name), _OWNED


def _spec_problems(pod: Mapping[str, Any], main: str) -> Iterator[Problem]:
    yield from _removals(pod, ("spec",), *CONTAINER_LISTS, "volumes", "enableServiceLinks", _GRACE)
    if "restartPolicy" in pod:
        yield ("spec", "restartPolicy"), _OWNED
    if "serviceAccount" in pod:
        yield ("spec", "serviceAccount"), "is deprecated; use serviceAccountName"
    if _GRACE in pod and main == names.CONTAINER_GATEWAY:
        yield ("spec", _GRACE), f"{_OWNED}; use drainTimeout of the LLMService or LLMGateway"
    for index, volume in enumerate(pod.get("volumes") or ()):
        if volume["name"] in _VOLUMES[main]:
            yield ("spec", "volumes", index, "name"), f"the volume {volume['name']} {_OWNED}"
    for path, container in containers_in({"spec": pod}):
        is_init = "initContainers" in path
        if container["name"] in (OWN_INIT_CONTAINERS if is_init else (main,)):
            yield from _own_container_problems(container, path)
        elif main == names.CONTAINER_PREWARM and not is_init:
            remedy = "use an init container with restartPolicy: Always"
            yield path, f"a container beside {main} would keep the Job from ending; {remedy}"
        elif main != names.CONTAINER_SERVING and not container.get("image"):
            yield (*path, "image"), f"is required for a new container; the main container is {main}"


def _own_container_problems(container: Mapping[str, Any], path: Path) -> Iterator[Problem]:
    if PATCH in container:
        yield (*path, PATCH), f"the container {container['name']} can't be deleted or replaced"
    yield from _removals(container, path, "env", "ports", "volumeMounts", "lifecycle", "resources")
    yield from _removals(container.get("resources") or {}, (*path, "resources"), "limits")
    for field, instead in _CONTAINER_FIELDS.items():
        if field in container:
            hint = f"; use {instead}" if instead and container["name"] == names.CONTAINER_SERVING else ""
            yield (*path, field), _OWNED + hint
    if "preStop" in (container.get("lifecycle") or ()):
        yield (*path, "lifecycle", "preStop"), f"{_OWNED}, which drains the Pod"
    for index, mount in enumerate(container.get("volumeMounts") or ()):
        target = posixpath.normpath("/" + mount["mountPath"].lstrip("/"))
        if target in _MOUNTS or any(f"{target}/".startswith(f"{tree}/") for tree in _TREES):
            yield (
                (*path, "volumeMounts", index, "mountPath"),
                f"the operator uses {target}; choose another path",
            )

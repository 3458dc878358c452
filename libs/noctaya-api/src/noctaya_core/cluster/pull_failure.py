"""Why an image can't be pulled or run, in a few words that stay the same from attempt to attempt."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Final

from noctaya_api import names

WAITING: Final = frozenset(
    {"ErrImagePull", "ImagePullBackOff", "InvalidImageName", "RegistryUnavailable", "ErrImageNeverPull"}
)
OURS: Final = frozenset(
    {
        names.CONTAINER_GATEWAY,
        names.CONTAINER_SCALER,
        names.CONTAINER_PREWARM,
        names.CONTAINER_WAIT_FOR_PREWARM,
        names.CONTAINER_ADAPTERS,
        names.CONTAINER_INSTALL_EXIT,
        names.CONTAINER_FETCH_OCI_MANIFEST,
        names.CONTAINER_PULL_PROGRESS,
        names.CONTAINER_PULL_OCI_MODEL,
        names.CONTAINER_REGISTRY_AUTH,
    }
)
"""Containers whose images the chart names, and no service or runtime."""
WHERE_FROM: Final = (
    "set image.registry of Noctaya's chart, and global.imagePullSecrets if the registry asks for a login"
)
OTHER_PROCESSOR: Final = "it was built for another kind of processor"
FOR_THE_NODES: Final = (
    "use the images of a release, or build them for the nodes with `./dev images push REGISTRY --platform "
    "linux/amd64,linux/arm64`, and set image.registry and image.tag of Noctaya's chart"
)
_DENIED: Final = "access is denied"
_MISSING: Final = "it does not exist"
_NO_REGISTRY: Final = "no registry has this name, and it was not loaded into the node"
_INVALID: Final = "its name is not valid"
_CAUSES: Final = (
    # The kubelet's message has the image's name; a proxy may answer anything for such a host.
    ((".invalid/",), _NO_REGISTRY),
    # What containerd says of a registry that asks for a login, and of one that hides what is not there.
    (("may require authorization",), f"it does not exist, or {_DENIED}"),
    (("no match for platform", "no matching manifest", "no image found in"), OTHER_PROCESSOR),
    (("not found", "manifest unknown", "does not exist"), _MISSING),
    (("unauthorized", "authentication required", "denied", "forbidden"), _DENIED),
    (("x509", "certificate"), "the registry's certificate is not trusted"),
    (("no such host", "server misbehaving"), "the registry's name can't be resolved"),
    (("timeout", "timed out", "connection refused", "no route"), "the registry can't be reached"),
    (("toomanyrequests", "too many requests"), "the registry limits the rate"),
    (("no space left",), "the node's disk is full"),
)


def pull_failure(waiting: Mapping[str, Any], *, container: str = "") -> str | None:
    """A clause that begins with a colon, empty when the cause is unknown; None when nothing fails.

    For a `container` of ours it ends with the values of the chart that say where its image comes from.
    """
    cause = pull_cause(waiting)
    if cause is None:
        return None
    if container in OURS:
        return f"{cause}; {FOR_THE_NODES if cause.endswith(OTHER_PROCESSOR) else WHERE_FROM}"
    return f"{cause}; check imagePullSecrets" if cause.endswith(_DENIED) else cause


def is_for_other_processor(status: Mapping[str, Any]) -> bool:
    """Say whether a container's status shows that the node can't execute its program.

    The runtime writes that into the log. The status has it if the container's `terminationMessagePolicy`
    is `FallbackToLogsOnError`.
    """
    now, last = status.get("state") or {}, status.get("lastState") or {}
    if "running" in now or (now.get("terminated") or {}).get("exitCode") == 0:
        return False
    states = (now.get("waiting"), now.get("terminated") or last.get("terminated"))
    return any("exec format error" in str(state.get("message")).lower() for state in states if state)


def pull_cause(waiting: Mapping[str, Any]) -> str | None:
    """The cause alone, as a clause that begins with a colon; None when nothing fails."""
    cause = _cause(waiting)
    return f": {cause}" if cause else cause


def is_wrong_image(waiting: Mapping[str, Any]) -> bool:
    """Tell whether a pull fails for the image itself, so that neither time nor a pull Secret would help."""
    return _cause(waiting) in {_MISSING, _NO_REGISTRY, _INVALID, OTHER_PROCESSOR}


def _cause(waiting: Mapping[str, Any]) -> str | None:
    reason = waiting.get("reason")
    if reason not in WAITING:
        return None
    if reason == "InvalidImageName":
        return _INVALID
    message = str(waiting.get("message") or "").lower()
    for signs, cause in _CAUSES:
        if any(sign in message for sign in signs):
            return cause
    return ""

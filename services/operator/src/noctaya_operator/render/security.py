"""Security contexts: `restricted` Pod Security for our containers, what engines bear for theirs.

Most engine images run as root and write where they like, so their containers are denied what no engine needs:
any seccomp profile but the default one, and ways to gain privileges (decision 0010). What an engine can do
without besides, its InferenceRuntime says (decision 0023).
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Final

from noctaya_api import names
from noctaya_api.v1alpha1.pod_security import VOLUME_GROUP, PodSecurity, PodSecurityLevel
from noctaya_core.engine.plan import USER_ENV

from noctaya_operator.kube.objects import Object

NOTHING_INJECTED: Final[Object] = {"automountServiceAccountToken": False, "enableServiceLinks": False}
"""Fields of every Pod: none needs the API server, and variables named after the Services of the namespace
would be taken for settings, `VLLM_PORT` for one."""
NON_ROOT: Final = 65532
"""User and group of all our images."""
SECRET_MODE: Final = 0o440
"""Mode of mounted Secrets: readable for the Pod's group, which our user is in."""
GUEST_SECRET_MODE: Final = 0o444
"""The same in an engine's Pod, whose user is not known here."""
_RUNTIME_DEFAULT: Final = {"type": "RuntimeDefault"}
ROOT_POD: Final = {"runAsUser": 0, "runAsGroup": 0, "seccompProfile": _RUNTIME_DEFAULT}
"""For our Pod that writes to a directory of the node, which belongs to root whatever the fsGroup is."""
OUR_USER: Final[Object] = {"runAsNonRoot": True, "runAsUser": NON_ROOT, "runAsGroup": NON_ROOT}
SHARED_GROUP: Final[Object] = {"fsGroup": VOLUME_GROUP, "fsGroupChangePolicy": "OnRootMismatch"}
"""For a Pod in which our user and the engine's write to one volume."""
RESTRICTED_CONTAINER: Final[Object] = {
    "allowPrivilegeEscalation": False,
    "readOnlyRootFilesystem": True,
    "capabilities": {"drop": ["ALL"]},
}
_USERS: Final = ("runAsUser", "runAsGroup", "fsGroup")


def restricted_pod(*, group: int = NON_ROOT) -> Object:
    """Security context of a Pod whose containers are all ours; `group` is what its volumes belong to."""
    return {**OUR_USER, "fsGroup": group, "seccompProfile": _RUNTIME_DEFAULT}


def writing_pod(engine: PodSecurity | None) -> Object:
    """The same for a Pod that writes to a claim, which belongs to the group that the engine's Pod names.
    Volumes that already belong to it are not walked through again."""
    group = VOLUME_GROUP if engine is None else engine.volume_group
    return {**restricted_pod(group=group), "fsGroupChangePolicy": "OnRootMismatch"}


def engine_pod(asked: PodSecurity | None) -> Object:
    """Security context of an engine's Pod; `asked` is what its InferenceRuntime says of it."""
    context = Object(seccompProfile=_RUNTIME_DEFAULT)
    if asked is None:
        return context
    if _restricted(asked):
        context["runAsNonRoot"] = True
    if asked.run_as_user is not None:
        context["runAsUser"] = asked.run_as_user
    if asked.run_as_group is not None:
        context["runAsGroup"] = asked.run_as_group
    return {**context, "fsGroup": asked.volume_group, "fsGroupChangePolicy": "OnRootMismatch"}


def engine_container(asked: PodSecurity | None) -> Object:
    """Security context of an engine's container. Its image stays writable: engines compile kernels and unpack
    code beside their own."""
    denied: Object = {"allowPrivilegeEscalation": False}
    return {**denied, "capabilities": {"drop": ["ALL"]}} if _restricted(asked) else denied


def _restricted(asked: PodSecurity | None) -> bool:
    return asked is not None and asked.level is PodSecurityLevel.RESTRICTED


def with_platform_users(obj: Object) -> Object:
    """The object without our user and group, for platforms like OpenShift that assign their own."""
    template = (obj.get("spec") or {}).get("template")
    if template is None:
        return obj
    pod = _without_users(template["spec"])
    for kind in ("initContainers", "containers"):
        if kind in pod:
            pod[kind] = [_with_home(_without_users(container)) for container in pod[kind]]
    return {**obj, "spec": {**obj["spec"], "template": {**template, "spec": pod}}}


def _without_users(owner: Mapping[str, Any]) -> Object:
    context = owner.get("securityContext") or {}
    left = {name: value for name, value in context.items() if name not in _USERS or value != NON_ROOT}
    return {**owner, "securityContext": left}


def _with_home(container: Object) -> Object:
    """An engine's image does not know the user that it gets: without these it has no home and no name."""
    if container["name"] != names.CONTAINER_SERVING:
        return container
    env = list(container.get("env") or ())
    own = {entry["name"] for entry in env}
    added = [{"name": name, "value": value} for name, value in USER_ENV.items()]
    return {**container, "env": [*(entry for entry in added if entry["name"] not in own), *env]}

"""What a Pod template grants: trust, credentials and privileges. Only the loss of these stops an engine.

That is less than what bars a rollback, where a doubt costs no working replica.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any, Final

from noctaya_core.manifests.readable import mapping
from noctaya_core.update.access import Access, access_by

from noctaya_operator.intent.access import GRANTING_FIELDS, of_container, of_pod

_POD_LISTS: Final = ("imagePullSecrets", "volumes")
_CONTAINER_LISTS: Final = ("command", "args", "env", "envFrom", "ports")
_IDENTITY: Final = ("serviceAccountName", "serviceAccount", "automountServiceAccountToken")


def grants_of_pod(pod: Mapping[str, Any]) -> Iterator[Access]:
    """Read the spec of a Pod, which may not be valid."""
    granting = filter(pod.get, (*GRANTING_FIELDS, *_IDENTITY, *_POD_LISTS))
    yield from of_pod({"spec": {name: pod[name] for name in granting}})
    yield from _privileges(mapping(pod.get("securityContext")))
    for container in (*_listed(pod.get("initContainers")), *_listed(pod.get("containers"))):
        yield from grants_of_container(mapping(container))


def grants_of_container(container: Mapping[str, Any]) -> Iterator[Access]:
    """Read a container, which may not be valid."""
    yield from of_container({name: container.get(name) for name in _CONTAINER_LISTS})
    yield from _privileges(mapping(container.get("securityContext")))


def grants_anywhere(given: object) -> Iterator[Access]:
    """Read each part of a template as all that it could be, since a misspelt field withdraws nothing."""
    if isinstance(given, list):
        yield from grants_of_pod(dict.fromkeys(_POD_LISTS, given))
        yield from grants_of_container(dict.fromkeys(set(_CONTAINER_LISTS) - {"command"}, given))
    fields = mapping(given)
    if fields:
        yield from grants_of_pod(fields)
        yield from grants_of_container(fields)
        yield from _privileges(fields)
    for part in (*_listed(given), *fields.values()):
        yield from grants_anywhere(part)


def _privileges(context: Mapping[str, Any]) -> Iterator[Access]:
    for name in filter(context.get, ("privileged", "allowPrivilegeEscalation")):
        yield access_by(f"securityContext.{name}", None)
    if context.get("runAsUser") == 0:
        yield access_by("securityContext.runAsUser", None)
    for capability in _listed(mapping(context.get("capabilities")).get("add")):
        yield access_by("securityContext.capabilities", capability)


def _listed(given: object) -> list[object]:
    return given if isinstance(given, list) else []

"""Checks the names of many new services with one list per kind, instead of one read per object.

A survey counts only for services that existed when it began, and for one pass of each. An object that appears
afterwards is still safe, because the write that creates an object fails when the name is taken.
"""

from __future__ import annotations

import asyncio
from collections.abc import Iterable, Mapping
from contextlib import suppress
from typing import Final

from noctaya_api import names

from noctaya_operator.kube.client import KubeClient
from noctaya_operator.kube.errors import ApiError
from noctaya_operator.kube.objects import Key, Object, key_of, uid_of
from noctaya_operator.kube.reflector import Reflector
from noctaya_operator.kube.resources import Resource
from noctaya_operator.object_names import ObjectRef
from noctaya_operator.observe.caches import WRITTEN

MIN_SERVICES: Final = 5
"""New services in one namespace from which lists are used."""
MAX_OBJECTS: Final = 100
"""A kind with more foreign objects in the namespace is read by name."""
FOREIGN: Final = f"{names.LABEL_MANAGED_BY}!={names.MANAGED_BY}"
"""Selects exactly the objects that the caches leave out."""

TakenNames = Mapping[Resource, set[Key]]


class NameSurvey:
    """Knows which names foreign objects have in the namespaces of new services."""

    def __init__(self, client: KubeClient, services: Reflector) -> None:
        self._client = client
        self._services = services.cache
        self._taken_by_uid: dict[str, TakenNames] = {}
        self._listing = asyncio.Lock()
        services.subscribe(self._forget)

    async def free(self, service: Object, refs: Iterable[ObjectRef]) -> set[ObjectRef]:
        """Those of these names that no foreign object has. The others have to be read."""
        if not _is_new(service):
            return set()
        async with self._listing:
            if uid_of(service) not in self._taken_by_uid:
                await self._survey(key_of(service).namespace)
        taken = self._taken_by_uid.pop(uid_of(service), {})
        return {ref for ref in refs if ref.resource in taken and ref.key not in taken[ref.resource]}

    async def _survey(self, namespace: str) -> None:
        uids = self._new_uids(namespace)
        if len(uids) < MIN_SERVICES:
            return
        taken: dict[Resource, set[Key]] = {}
        with suppress(ApiError):  # the read by name reports it, with the step that it stops
            for resource in WRITTEN:
                page = await self._client.list(resource, namespace, label_selector=FOREIGN, limit=MAX_OBJECTS)
                if not page.continue_:
                    taken[resource] = set(map(key_of, page.items))
        self._taken_by_uid |= dict.fromkeys(uids & self._new_uids(namespace), taken)

    def _new_uids(self, namespace: str) -> set[str]:
        return {uid_of(service) for service in self._services.list(namespace) if _is_new(service)}

    def _forget(self, old: Object | None, _new: Object | None) -> None:
        if old is not None:
            self._taken_by_uid.pop(uid_of(old), None)


def _is_new(service: Object) -> bool:
    status = service.get("status")
    return not (isinstance(status, dict) and status.get("phase"))

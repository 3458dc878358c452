"""Reads the objects of dynamic resource allocation. None of them is watched."""

from __future__ import annotations

import asyncio
from collections.abc import Collection, Iterable, Mapping, Sequence
from functools import partial
from typing import Final

from noctaya_core.cluster.dra import MEMORY, Device, devices_of, selectors_of

from noctaya_operator.kube.client import KubeClient
from noctaya_operator.kube.objects import Key, Object, key_of
from noctaya_operator.kube.resources import (
    CLAIM_TEMPLATES,
    DEVICE_CLASSES,
    PODS,
    RESOURCE_CLAIMS,
    RESOURCE_QUOTAS,
    RESOURCE_SLICES,
    Resource,
)
from noctaya_operator.observe.caches import Caches
from noctaya_operator.observe.read_cache import RETRY_AFTER, Read, ReadCache
from noctaya_operator.room.claims import (
    Accounts,
    Allocation,
    Claim,
    Claims,
    DevicePools,
    Wanted,
    claim_keys,
    claim_of,
    device_class_of,
)
from noctaya_operator.room.pods import FOREIGN
from noctaya_operator.room.quotas import Quota, quota_of

DEVICES_MAX_AGE: Final = 600.0
"""Seconds for which the usage ledger goes by the same sizes of devices."""
_SLICES: Final = "ResourceSlices"


async def read_devices(client: KubeClient) -> tuple[dict[str, Device], int]:
    """All devices by id, and the number of their slices."""
    slices = (await client.list_all(RESOURCE_SLICES, keep=lambda each: {"spec": each["spec"]})).items
    return {device.id: device for device in devices_of(slices)}, len(slices)


async def read_claims(
    client: KubeClient,
    cache: ReadCache,
    keys: Iterable[Key | None],
    *,
    max_age: float,
    resource: Resource = RESOURCE_CLAIMS,
    placed: bool = False,
) -> dict[Key, Claim]:
    """Those of these claims or templates that can be read. The claim of a `placed` Pod is read once."""

    async def read(key: Key) -> tuple[Claim, int]:
        return claim_of(await client.get(resource, *key)), 1

    titles = {_title(resource, key, placed=placed): key for key in keys if key}
    reads = {title: partial(read, key) for title, key in titles.items()}
    await cache.refresh(reads, max_age=max_age, lasting=placed)
    return {key: claim for title, key in titles.items() if (claim := cache[title].value)}


def _title(resource: Resource, key: Key, *, placed: bool) -> str:
    return f"{'allocated ' if placed else ''}{resource.kind} {key}"


class ClaimedDevices:
    """Finds the devices of running replicas, for the usage ledger."""

    def __init__(self, client: KubeClient) -> None:
        self._client = client
        self._reads = ReadCache()
        self._reading = asyncio.Lock()

    async def parts(self, pods: Sequence[Object]) -> tuple[dict[str, list[tuple[str, float | None]]], bool]:
        """`UsageFacts.claimed` for placed Pods, and whether a read failed that may succeed."""
        keys = {key: pod for pod in pods if device_class_of(pod) for key, _ in claim_keys(pod) if key}
        if not keys:
            return {}, False
        async with self._reading:
            claims = await read_claims(self._client, self._reads, keys, max_age=RETRY_AFTER, placed=True)
            given = {
                key_of(keys[key]).name: claim.allocations or () for key, claim in claims.items() if claim.ours
            }
            failed = any(self._reads[_title(RESOURCE_CLAIMS, key, placed=True)].failed for key in keys)
            if shared := {each.device for found in given.values() for each in found if each.consumed}:
                known = shared.issubset(self._reads[_SLICES].value or ())
                reads = {_SLICES: partial(read_devices, self._client)}
                await self._reads.refresh(reads, max_age=DEVICES_MAX_AGE if known else self._reads.min_age)
                failed |= self._reads[_SLICES].failed
            self._reads.forget_unwanted(every=DEVICES_MAX_AGE)
            return {name: list(map(self._part, found)) for name, found in given.items()}, failed

    def _part(self, allocation: Allocation) -> tuple[str, float | None]:
        name = allocation.device.rpartition("/")[2]
        if allocation.consumed is None:
            return name, 1.0
        device: Device | None = (self._reads[_SLICES].value or {}).get(allocation.device)
        if device is None or not device.memory:
            return name, None
        return name, min(1.0, device.unqualified(dict(allocation.consumed)).get(MEMORY, 0) / device.memory)


class DeviceReader:
    """Builds the `Accounts` for Pods that wait with resource claims, and reads nothing for others."""

    def __init__(self, client: KubeClient, caches: Caches, reads: ReadCache) -> None:
        self._client = client
        self._caches = caches
        self._reads = reads

    async def read(
        self, waiting: Sequence[Object], replicas: Sequence[Object], recent: Collection[Key], max_age: float
    ) -> Accounts:
        """The accounts. `recent` names the replicas and those that have just gone."""
        waiting = [
            pod for pod in waiting if claim_keys(pod) and (FOREIGN in pod["spec"] or device_class_of(pod))
        ]
        if not waiting:
            return Accounts()
        lists: dict[str, Read] = {
            _SLICES: partial(read_devices, self._client),
            "DeviceClasses": self._classes,
            "ResourceClaims": self._claims,
        }
        await self._reads.refresh(lists, max_age=max_age)
        if obstacle := next(filter(None, map(self._unread, lists)), ""):
            return Accounts(wanted={key_of(pod): Wanted(obstacle=obstacle) for pod in waiting})
        devices, classes, listed = (self._reads[name].value for name in lists)
        get = partial(read_claims, self._client, self._reads, max_age=max_age)
        wanted = [keys for pod in waiting for keys in claim_keys(pod)]
        held = [key for pod in replicas for key, template in claim_keys(pod) if template]
        # Claims that are newer than the list are read one by one, so that no turn waits for the next list.
        pending, placed = await asyncio.gather(
            get(key for key, _ in wanted if key not in listed),
            get((key for key in held if key not in listed or listed[key].allocations is None), placed=True),
        )
        existing = listed | pending | placed
        uncreated = [template for key, template in wanted if template and key not in existing]
        templates, quotas = await asyncio.gather(
            get(uncreated, resource=CLAIM_TEMPLATES),
            self._quotas({key.namespace for key in uncreated}, max_age),
        )
        ours = (pod for namespace in quotas for pod in self._caches.reflectors[PODS].cache.list(namespace))
        unplaced = {key_of(pod) for pod in ours if not pod["spec"].get("nodeName")}
        # A claim is created before its Pod names it, and must not count twice meanwhile.
        unplaced -= {key_of(pod) for pod in waiting if not any(key for key, _ in claim_keys(pod))}
        claims = Claims(
            existing=existing, templates=templates, quotas=quotas, replicas=recent, unplaced=unplaced
        )
        return claims.accounts(DevicePools(devices, classes), waiting)

    def _unread(self, name: str) -> str:
        entry = self._reads[name]
        if entry.missing:
            return "the cluster has no dynamic resource allocation (resource.k8s.io/v1)"
        if entry.forbidden:
            return f"the operator may not list {name}, so turns can't check its devices"
        return f"{name} can't be read, so turns can't check its devices" if entry.value is None else ""

    async def _classes(self) -> tuple[dict[str, tuple[str, ...]], int]:
        found = (await self._client.list_all(DEVICE_CLASSES)).items
        return {key_of(each).name: selectors_of(each.get("spec") or {}) for each in found}, len(found)

    async def _claims(self) -> tuple[dict[Key, Claim], int]:
        found: dict[Key, Claim] = {}
        for namespace in self._caches.namespaces or (None,):
            page = await self._client.list_all(
                RESOURCE_CLAIMS, namespace, keep=lambda each: {"claim": claim_of(each)}
            )
            found |= {each["claim"].key: each["claim"] for each in page.items}
        return found, len(found)

    async def _quotas(self, namespaces: Iterable[str], max_age: float) -> Mapping[str, list[Quota]]:
        async def read(namespace: str) -> tuple[list[Quota], int]:
            found = (await self._client.list_all(RESOURCE_QUOTAS, namespace)).items
            return list(map(quota_of, found)), len(found)

        entries = await self._reads.each("quotas on claims of", namespaces, read, max_age)
        return {namespace: entry.value or [] for namespace, entry in entries.items()}

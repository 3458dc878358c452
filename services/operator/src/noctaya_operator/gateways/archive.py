"""The ConfigMaps of LLMGateways: writes what services have to say, and knows what is written.

Only those are written, and read again, that change: what it costs does not grow with the number of services.
"""

from __future__ import annotations

import asyncio
from collections.abc import Mapping

from noctaya_api import names
from noctaya_api.conditions import StepReason

from noctaya_operator.gateways.claims import EMPTY, Claims, ShardSummary, summarize
from noctaya_operator.gateways.delivery import Delivery
from noctaya_operator.gateways.documents import Documents
from noctaya_operator.gateways.names import documents_ref, shared_labels
from noctaya_operator.gateways.shards import DOCUMENT, SHARDS, Files, revision_of, services_of, with_changes
from noctaya_operator.kube.cache import Cache
from noctaya_operator.kube.client import KubeClient
from noctaya_operator.kube.errors import ApiError
from noctaya_operator.kube.objects import Key, Object, key_of, owner_reference, resource_version_of
from noctaya_operator.metrics import OperatorMetrics
from noctaya_operator.observe.live_objects import LiveObjects
from noctaya_operator.ownership import check_ownership
from noctaya_operator.plan.error import StepFailed
from noctaya_operator.render.metadata import manifest


class Archive:
    """What is written of services.

    Args:
        client: the API server.
        live: the newest known of the ConfigMaps.
        documents: what is to be written.
        services: the LLMServices that there are.
        metrics: counts writes.
    """

    def __init__(
        self,
        client: KubeClient,
        live: LiveObjects,
        documents: Documents,
        *,
        services: Cache,
        metrics: OperatorMetrics,
    ) -> None:
        self._client = client
        self._live = live
        self._documents = documents
        self._services = services
        self._metrics = metrics
        self._summaries: dict[Key, dict[int, tuple[str, ShardSummary]]] = {}
        self._claims: dict[Key, Claims] = {}
        self._opened: set[Key] = set()

    def revisions(self, gateway: Key) -> list[str]:
        """The revision of each ConfigMap, empty for one that is not there."""
        return [revision_of(shard, self._documents.data(gateway, shard)) for shard in range(SHARDS)]

    def any_service(self, gateway: Key) -> str | None:
        """One of the services that the gateway has a document of."""
        for shard in range(SHARDS):
            for service in services_of(self._documents.data(gateway, shard)):
                return service
        return None

    def members(self, gateway: Key) -> list[str]:
        """The services that the gateway still has to do with."""
        return [
            service
            for shard in range(SHARDS)
            for service in services_of(self._documents.data(gateway, shard))
            if self._services.get(Key(gateway.namespace, service)) is not None
        ]

    def summaries(self, gateway: Key) -> tuple[ShardSummary, ...]:
        """What all ConfigMaps say, one by one."""
        known = self._summaries.setdefault(gateway, {})
        for shard, revision in enumerate(self.revisions(gateway)):
            former, summary = known.get(shard, ("", EMPTY))
            if former != revision:
                found = summarize(self._documents.data(gateway, shard), summary)
                self._claims.setdefault(gateway, Claims()).change(summary.services, found.services)
                known[shard] = (revision, found)
        return tuple(summary for _, summary in known.values())

    def unreachable_names(self, gateway: Key, aliases: Mapping[str, str]) -> Mapping[str, str]:
        """Names that lead nowhere or to another service than one may expect, with why."""
        self.summaries(gateway)
        return self._claims.setdefault(gateway, Claims()).unreachable_names(aliases)

    async def write(self, gateway: Object, delivery: Delivery) -> None:
        """Write what services have to say, unless that can wait for more. Raises PlanError and StepFailed."""
        key, documents = key_of(gateway), self._documents
        if key not in self._opened:
            self._open(key, delivery)
        if documents.wait(key) > 0:
            return
        pending = documents.pending(key)
        for shard, changes in sorted(pending.items()):
            before = documents.data(key, shard)
            data = with_changes(shard, before, changes)
            if data != before:
                await self._write(gateway, shard, data)
            changed = [
                service
                for service, files in changes.items()
                if before.get(f"{service}.{DOCUMENT}") != files.get(DOCUMENT)
            ]
            delivery.wrote(shard, revision_of(shard, data), changed, now=asyncio.get_running_loop().time())
            documents.wrote(key, changes)
        if pending:
            documents.paused(key)

    def forget(self, gateway: Key) -> None:
        """The gateway is gone."""
        self._summaries.pop(gateway, None)
        self._claims.pop(gateway, None)
        self._opened.discard(gateway)
        self._documents.forget(gateway)

    def _open(self, key: Key, delivery: Delivery) -> None:
        """Take what is there for written, and strike out services that went while no operator ran."""
        self._opened.add(key)
        nothing: Files = {}
        for shard in range(SHARDS):
            data = self._documents.data(key, shard)
            if data:
                delivery.wrote(shard, revision_of(shard, data), now=asyncio.get_running_loop().time())
            for service in services_of(data):
                if self._services.get(Key(key.namespace, service)) is None:
                    self._documents.put(key, service, nothing)

    async def _write(self, gateway: Object, shard: int, data: Mapping[str, str]) -> None:
        key = key_of(gateway)
        ref = documents_ref(key, shard)
        desired = manifest(ref, labels=shared_labels(key.name)) | {"data": dict(data)}
        desired["metadata"]["ownerReferences"] = [owner_reference(gateway)]
        try:
            live = self._live.cached(ref) or await self._live.fetch(ref, StepReason.APPLY_SERVICE_DOCUMENTS)
            check_ownership(live, gateway, ref=ref)
            if live is None:
                answer = await self._client.create(desired, field_manager=names.FIELD_MANAGER)
            else:
                desired["metadata"]["resourceVersion"] = resource_version_of(live)
                answer = await self._client.replace(desired, field_manager=names.FIELD_MANAGER)
        except ApiError as error:
            self._live.forget(ref)
            raise StepFailed(StepReason.APPLY_SERVICE_DOCUMENTS, ref, error) from error
        self._live.wrote(ref, answer)
        self._metrics.wrote(ref.resource, "create" if live is None else "update")

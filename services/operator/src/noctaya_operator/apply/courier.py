"""Writes the documents of LLMGateways, and checks that their Pods have received them.

A kubelet refreshes the volumes of a Pod as soon as the Pod changes, so each Pod is annotated with the current
revision. If the ConfigMap reaches the kubelet later, the Pod reports an old revision and is annotated again.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from typing import Final

from noctaya_api import names
from noctaya_api.conditions import StepReason
from noctaya_api.gateway_services import ListedService, NotAServiceList, ServiceList, parse_service_list
from noctaya_api.operations_port import operations_port

from noctaya_operator.apply.writer import ObjectWriter
from noctaya_operator.decide.gateway_owners import check_gateway_ownership, owner_references
from noctaya_operator.decide.writes import Verb, Write, owned
from noctaya_operator.kube.objects import (
    Key,
    Object,
    annotations_of,
    key_of,
    owner_references_of,
    resource_version_of,
    uid_of,
)
from noctaya_operator.kube.pods import address_of, is_ready
from noctaya_operator.object_names import ObjectRef, deployment_ref, documents_ref
from noctaya_operator.observe.documents import loop_time
from noctaya_operator.observe.live_objects import LiveObjects
from noctaya_operator.observe.poller import Fetch, Unanswered, pod_url
from noctaya_operator.observe.shared_gateways import SharedGateways
from noctaya_operator.plan.allowed_metadata import allowed_metadata
from noctaya_operator.render.common_metadata import asked_metadata, recorded_metadata, with_common_metadata
from noctaya_operator.render.shards import KEYS, REMOTE, SHARDS, digest_of
from noctaya_operator.render.shared_gateway import has_keys, render_shard

log = logging.getLogger(__name__)

ANSWER_TIMEOUT: Final = 0.5
"""Seconds in which a Pod must report its revisions; notices wait meanwhile."""


@dataclass
class Courier:
    """Writes and delivers the documents of all LLMGateways."""

    live: LiveObjects
    writer: ObjectWriter
    fetch: Fetch
    gateways: SharedGateways
    allowed_metadata_keys: tuple[str, ...]
    arrived: Callable[[Key], None] = lambda service: None
    """Called with a service once all Pods have its document, or there is news of its fallback or its keys."""

    async def write(self, gateway: Object, ref: ObjectRef, data: Mapping[str, str]) -> None:
        """Create or replace one ConfigMap. Raises PlanError and StepFailed."""
        step = StepReason.APPLY_SERVICE_DOCUMENTS
        live = self.live.cached(ref) or await self.live.fetch(ref, step)
        check_gateway_ownership(live, gateway, ref=ref)
        owners = self._references(gateway, live)
        desired = owned(render_shard(ref, key_of(gateway).name, data), gateway, owners)
        common = allowed_metadata(asked_metadata(gateway), self.allowed_metadata_keys)
        desired = with_common_metadata(desired, common)
        if live is not None:
            desired["metadata"]["resourceVersion"] = resource_version_of(live)
        await self.writer.write([Write(Verb.UPDATE if live else Verb.CREATE, ref, step, desired)])

    async def update_metadata(self, gateway: Object) -> None:
        """Write the ConfigMaps whose owners or commonMetadata have changed. Raises as `write`."""
        common = allowed_metadata(asked_metadata(gateway), self.allowed_metadata_keys)
        for shard in range(SHARDS):
            live = self.live.cached(ref := documents_ref(key_of(gateway), shard))
            if live is None:
                continue
            has_new_owners = list(owner_references_of(live)) != self._references(gateway, live)
            if has_new_owners or recorded_metadata(live) != common:
                await self.write(gateway, ref, live.get("data") or {})

    def _references(self, gateway: Object, live: Object | None) -> list[Object]:
        return owner_references(gateway, self.gateways.deployment_owner(key_of(gateway)), live)

    async def deliver(self, gateway: Key) -> float | None:
        """One round; returns seconds until the next, None when every Pod has everything. Raises ApiError."""
        documents = self.gateways.documents(gateway)
        while documents.outdated:
            self.arrived(Key(gateway.namespace, documents.outdated.pop()))
        revisions, delivery = documents.revisions(), documents.delivery
        if not any(revisions):
            return None
        pods = {uid_of(pod): pod for pod in self.gateways.pods(gateway)}
        delivery.keep(pods)
        nudges, digest = delivery.nudges, digest_of(revisions)
        for uid, pod in pods.items():
            if not annotations_of(pod).get(names.ANNOTATION_SERVICE_DOCUMENTS, "").startswith(digest):
                await self._nudge(pod, digest)
                nudges[uid] = (loop_time(), 0)
                delivery.asked = 0
        if not nudges and not delivery.waiting:
            return None
        ready = {uid: pod for uid, pod in pods.items() if is_ready(pod)}
        if behind := delivery.behind(ready, now=loop_time()):
            await self._ask(gateway, [ready[uid] for uid in behind])
            behind = delivery.behind(ready, now=loop_time())
        known = {service for service in delivery.waiting if delivery.known(service, ready, now=loop_time())}
        for service in sorted(known if ready else ()):
            self.arrived(Key(gateway.namespace, service))
        # A Pod that can't be asked gets time for each service anew.
        if not behind and (known == delivery.waiting or not ready):
            nudges.clear()
            return None
        for uid in behind:
            at, times = nudges.setdefault(uid, (loop_time(), 0))
            if loop_time() - at >= 2**times:
                await self._nudge(ready[uid], f"{digest}.{times + 1}")
                nudges[uid] = (loop_time(), times + 1)
        return delivery.next_poll()

    async def _nudge(self, pod: Object, text: str) -> None:
        await self.writer.annotate_pod(key_of(pod), {names.ANNOTATION_SERVICE_DOCUMENTS: text})

    async def _ask(self, gateway: Key, pods: Sequence[Object]) -> None:
        """Ask Pods for their revisions, which the answer about any one service contains."""
        documents = self.gateways.documents(gateway)
        service, delivery = next(documents.services(), "").removesuffix(REMOTE), documents.delivery

        async def ask(pod: Object) -> None:
            if (listed := await self._list(pod, service)) is None:
                delivery.silent(uid_of(pod), now=loop_time())
            else:
                delivery.heard(uid_of(pod), listed.revisions)

        if service:
            await asyncio.gather(*map(ask, pods))

    async def check_keys(self, gateway: Key) -> float | None:
        """Ask whether the services' keys have reached the Pods. Returns seconds until the next round."""
        documents = self.gateways.documents(gateway)
        pods = list(filter(is_ready, self.gateways.pods(gateway)))
        if not pods or not any(summary.keys for summary in documents.summaries()):
            return None
        if wait := documents.key_files.due_in(loop_time()):
            return wait
        deployment = self.live.cached(deployment_ref(gateway))
        services = (name for name in documents.services() if not name.endswith(REMOTE))
        keys = {name: files for name in services if (files := documents.written(name).get(KEYS))}

        async def entries(service: str) -> list[ListedService]:
            if not has_keys(gateway.name, deployment, pods, keys[service].split()):
                return []  # the Pods that mount these keys are still to come
            lists = await asyncio.gather(*(self._list(pod, service) for pod in pods))
            return [entry for listed in lists if listed for entry in listed.services]

        for service in await documents.key_files.refresh(keys, entries, now=loop_time()):
            self.arrived(Key(gateway.namespace, service))
        return documents.key_files.due_in(loop_time())

    async def _list(self, pod: Object, service: str) -> ServiceList | None:
        path = f"{names.PATH_SERVICES}?service={key_of(pod).namespace}/{service}"
        try:
            async with asyncio.timeout(ANSWER_TIMEOUT):
                body = await self.fetch(pod_url(address_of(pod), operations_port(pod), path))
            return parse_service_list(body)
        except (Unanswered, NotAServiceList, TimeoutError) as error:
            log.debug("gateway Pod %s does not say which services it has: %s", key_of(pod), error)
            return None

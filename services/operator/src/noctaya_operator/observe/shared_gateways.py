"""What the operator knows of each LLMGateway: its Pods, its documents, and which Pods have received them."""

from __future__ import annotations

import json
from collections.abc import Callable
from dataclasses import dataclass, field
from datetime import datetime
from typing import Final

from noctaya_api import names
from noctaya_api.v1alpha1.llmservice_status import LLMServiceStatus

from noctaya_operator.cluster.model_names import Rival, spellings
from noctaya_operator.kube.objects import Key, Object, deleting, key_of, labels_of, metadata_of, uid_of
from noctaya_operator.kube.pods import active, is_ready
from noctaya_operator.object_names import GatewayNames, ObjectNames, deployment_ref
from noctaya_operator.observe.caches import Caches
from noctaya_operator.observe.catalogs import GatewayCatalog
from noctaya_operator.observe.documents import Documents, loop_time
from noctaya_operator.observe.live_objects import LiveObjects
from noctaya_operator.ownership import belongs_to
from noctaya_operator.plan.autoscaling import asked_gateway
from noctaya_operator.plan.keys import keys_of_document, lacks_record
from noctaya_operator.plan.move import shared_target
from noctaya_operator.render import shards
from noctaya_operator.watched import Membership, still_stopping

ASK_DELAY: Final = 0.5
"""Seconds for which services that begin to wait for a delivery are collected."""


@dataclass
class SharedGateways:
    """The state of all LLMGateways that passes over services and over gateways share."""

    caches: Caches
    live: LiveObjects
    catalog: GatewayCatalog
    enqueue: Callable[[Key, float], None] = lambda gateway, delay: None
    """Queues an LLMGateway after a delay. Set before the first pass."""
    _documents: dict[Key, Documents] = field(default_factory=dict)
    _servable_since: dict[Key, float] = field(default_factory=dict)

    def documents(self, gateway: Key) -> Documents:
        """The documents of an LLMGateway."""
        if gateway not in self._documents:
            self._documents[gateway] = Documents(gateway, self.live, self.enqueue)
        return self._documents[gateway]

    def pods(self, gateway: Key, *, label: str = names.LABEL_GATEWAY) -> list[Object]:
        """The active gateway Pods of an LLMGateway, or with `LABEL_SCALER` those of its scaler."""
        return list(filter(active, self.caches.of_gateway(gateway, label=label)))

    def deployment_owner(self, gateway: Key) -> list[Object]:
        """The gateway's Deployment as the co-owner of its other objects; empty while it can't be."""
        deployment = self.live.cached(deployment_ref(gateway))
        return [deployment] if deployment is not None and not deleting(deployment) else []

    def document(self, service: Object) -> tuple[str, Object]:
        """The LLMGateway that has a document of the service, and that document; both empty if none has."""
        key, created = key_of(service), metadata_of(service).get("creationTimestamp")
        ref = ObjectNames(service=key.name, namespace=key.namespace).public_service
        public = self.live.cached(ref)
        reached = shared_target(public) if public and belongs_to(public, service, ref=ref) else ""
        gateways = [gateway.name for gateway in self.catalog.of_namespace(key.namespace)]
        for name in filter(None, (*gateways, reached)):
            text = self.documents(Key(key.namespace, name)).files(key.name).get(shards.DOCUMENT)
            # Another date means a deleted service of the same name, unless both were restored together.
            if text and ((document := json.loads(text)).get("created") == created or name == reached):
                return name, document
        return "", {}

    def membership(self, service: Object, status: LLMServiceStatus, at: datetime) -> Membership:
        """The facts about a service and the LLMGateway that it uses, or else the one that selects it."""
        key = key_of(service)
        selecting = self.catalog.selecting(key.namespace, labels_of(service))
        documented_keys = keys_of_document(*self.document(service)) if lacks_record(status) else None
        name = self._in_use(key) or (selecting.name if selecting else "")
        shared = Key(key.namespace, name)
        gateway = self.catalog.get(shared)
        if gateway is None:
            return Membership(selecting=selecting, documented_keys=documented_keys)
        documents, pods, now = self.documents(shared), self.pods(shared), loop_time()
        leaving = still_stopping(self.caches.of_gateway(shared, label=names.LABEL_GATEWAY), at)
        fallback = _fallback_of(service)
        return Membership(
            selecting=selecting,
            documented_keys=documented_keys,
            gateway=gateway,
            deployment=self.live.cached(deployment_ref(shared)),
            pods=pods,
            has_stopping_pod=bool(leaving),
            scalers=self.caches.of_gateway(shared, label=names.LABEL_SCALER),
            scaler_service=self.live.cached(GatewayNames(gateway).scaler_service),
            files=documents.files(key.name),
            written=documents.written(key.name),
            lacks_room=key.name in documents.unplaced,
            delivered=documents.delivery.known(key.name, map(uid_of, filter(is_ready, pods)), now=now),
            fallback_served=bool(fallback) and documents.serves_fallback(fallback, of=key.name),
            keys_unreadable=documents.key_files.are_unreadable(
                documents.files(key.name).get(shards.KEYS, "")
            ),
            servable_for=now - self._servable_since.get(key, now),
        )

    def taken_names(self, member: Membership, service: Key, wanted: set[str]) -> dict[str, Rival | None]:
        """Find which of these names belong to another service. None stands for an alias of the LLMGateway."""
        if member.gateway is None or not wanted:
            return {}
        documents = self.documents(Key(service.namespace, member.gateway.name))
        rivals = documents.taken_names(wanted, by_others_than=service.name)
        aliases = {name for name in wanted if spellings(name) & member.gateway.spec.aliases.keys()}
        return {**dict.fromkeys(aliases), **rivals}

    def track(self, service: Key, gateway: str, *, servable: bool, awaits_delivery: bool) -> None:
        """Remember since when a gateway can serve a service, and whether a delivery has to queue it."""
        if servable:
            self._servable_since.setdefault(service, loop_time())
        else:
            self._servable_since.pop(service, None)
        shared = Key(service.namespace, gateway)
        waiting = self.documents(shared).delivery.waiting
        if not awaits_delivery:
            waiting.discard(service.name)
        elif service.name not in waiting:
            waiting.add(service.name)
            # A Pod that became ready while no service waited has not been asked.
            self.enqueue(shared, ASK_DELAY)

    def forget(self, service: Key) -> None:
        """Remove a deleted service from all gateways."""
        self._servable_since.pop(service, None)
        for gateway in self.catalog.of_namespace(service.namespace):
            documents = self.documents(Key(service.namespace, gateway.name))
            documents.put(service.name, {})
            documents.delivery.waiting.discard(service.name)

    def forget_gateway(self, gateway: Key) -> None:
        """Drop the state of a deleted LLMGateway."""
        self._documents.pop(gateway, None)

    def _in_use(self, service: Key) -> str:
        """The LLMGateway that a service's clients reach, that KEDA asks, or that has its document."""
        named = ObjectNames(service=service.name, namespace=service.namespace)
        gateways = (gateway.name for gateway in self.catalog.of_namespace(service.namespace))
        documented = (
            name for name in gateways if self.documents(Key(service.namespace, name)).files(service.name)
        )
        return (
            shared_target(self.live.cached(named.public_service))
            or asked_gateway(self.live.cached(named.scaled_object))
            or next(documented, "")
        )


def _fallback_of(service: Object) -> str:
    """Read `spec.endpoint.fallback` of a service whose spec may be invalid."""
    match service:
        case {"spec": {"endpoint": {"fallback": str(fallback)}}}:
            return fallback
    return ""

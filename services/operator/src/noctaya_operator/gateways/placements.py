"""Where services stand on their way into a shared gateway or out of it, and what gateways hear of them."""

from __future__ import annotations

import asyncio
import json
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import replace
from datetime import datetime, timedelta
from typing import Final

from noctaya_api import names
from noctaya_api.keep import time_text
from noctaya_api.v1alpha1 import LLMGateway

from noctaya_operator.gateways import shards
from noctaya_operator.gateways.catalog import GatewayCatalog, selects
from noctaya_operator.gateways.delivery import Delivery
from noctaya_operator.gateways.document import document_text, keys, render_document
from noctaya_operator.gateways.documents import Documents
from noctaya_operator.gateways.move import Facts, Way, next_step
from noctaya_operator.gateways.names import GatewayNames
from noctaya_operator.gateways.objects import keys_digest, mounted_keys
from noctaya_operator.gateways.placement import Placement
from noctaya_operator.kinds import LLM_SERVICES
from noctaya_operator.kube.objects import Key, Object, annotations_of, deleting, key_of, labels_of, uid_of
from noctaya_operator.kube.pods import active, addresses_of, finished, is_ready
from noctaya_operator.kube.resources import PODS
from noctaya_operator.observe.caches import Caches
from noctaya_operator.observe.live_objects import LiveObjects
from noctaya_operator.plan.service import ServicePlan
from noctaya_operator.render.frontend import LAME_DUCK
from noctaya_operator.render.scaler_connection import asked_gateway
from noctaya_operator.report.notices import Notices, says_the_same

HEARD: Final = 2.5
"""Seconds after which the scaler knows of a service that all gateway Pods know: they report every two."""


class Placements:
    """Follows services.

    Args:
        caches: what is watched.
        live: the newest known of our objects.
        catalog: the LLMGateways.
        documents: takes what gateways are to be told.
        now: wall clock.
    """

    def __init__(
        self,
        caches: Caches,
        live: LiveObjects,
        *,
        catalog: GatewayCatalog,
        documents: Documents,
        now: Callable[[], datetime],
    ) -> None:
        self._caches = caches
        self._live = live
        self._catalog = catalog
        self._documents = documents
        self._now = now
        self._deliveries: dict[Key, Delivery] = {}
        self._known_since: dict[Key, float] = {}
        self._overlaps: dict[Key, list[str]] = {}
        """What was found of each gateway since the last change of its namespace's selectors and labels."""
        catalog.subscribe(self._selection_changed)
        caches.reflectors[LLM_SERVICES].subscribe(self._service_changed)

    def delivery(self, gateway: Key) -> Delivery:
        """What the Pods of a gateway have."""
        return self._deliveries.setdefault(gateway, Delivery())

    def pods(self, gateway: Key, *, label: str = names.LABEL_GATEWAY) -> list[Object]:
        """Active Pods of a gateway, or with the other label of its scaler."""
        return list(filter(active, self._caches.of_gateway(PODS, gateway, label=label)))

    def addresses(self, plan: ServicePlan) -> list[str]:
        """Where the shared gateway Pods that serve a service can be asked."""
        gateway = plan.placement.gateway
        return [] if gateway is None else addresses_of(self.pods(Key(plan.names.namespace, gateway.name)))

    def place(self, plan: ServicePlan, service: Object, *, own_scaler_answers: bool) -> ServicePlan:
        """The plan with the next step of the service's way."""
        namespace, key = plan.names.namespace, key_of(service)
        selected = self._catalog.selecting(namespace, labels_of(service))
        public = self._live.cached(plan.names.public_service)
        scaled_object = self._live.cached(plan.names.scaled_object)
        leads = _leads_to(public)
        name = (
            leads
            or asked_gateway(scaled_object)
            or self._documented_at(key)
            or (selected.name if selected else "")
        )
        if not name:
            return plan
        gateway = self._catalog.get(Key(namespace, name))
        wanted = gateway is not None and selected is not None and selected.name == name
        own = self._own_pods(key)
        made = self._live.cached(plan.names.gateway)
        known = gateway is not None and wanted and not leads and self._knows(gateway, plan)
        asked = asked_gateway(scaled_object) == name
        facts = Facts(
            selected=wanted,
            exists=gateway is not None,
            way=Way.NOWHERE if public is None else Way.SHARED if leads else Way.OWN,
            own_made=made is not None and not deleting(made),
            own_ready=own_scaler_answers and any(map(is_ready, own)),
            own_gone=made is None and not own,
            known=known,
            asked=asked,
            drained=gateway is not None and self._has_drained(gateway, plan),
        )
        return replace(plan, placement=Placement(step=next_step(facts), gateway=gateway, selected=wanted))

    def look_again(self, plan: ServicePlan) -> float | None:
        """Seconds after which time alone may bring the next step."""
        placement, key = plan.placement, Key(plan.names.namespace, plan.names.service)
        if placement.gateway is None:
            return None
        if placement.step.leaving:
            return max(1.0, self._left(placement.gateway, plan))
        since = self._known_since.get(key)
        if placement.selected and since is not None and not placement.step.shared_scaler:
            return max(0.05, since + HEARD - _clock())
        return None

    def publish(self, notices: Notices) -> None:
        """Put a service and its notices into the documents of its shared gateway."""
        plan, placement = notices.plan, notices.plan.placement
        if placement.gateway is None:
            return
        gateway, service = Key(plan.names.namespace, placement.gateway.name), plan.names.service
        if not placement.step.document:
            self._documents.put(gateway, service, {})
            return
        before = self._documents.files(gateway, service)
        former = before.get(shards.PREWARMING)
        same = says_the_same(former, notices.prewarming, now=self._now())
        wanted_keys = keys(plan.service, placement.gateway)
        public = (self._live.cached(plan.names.public_service) or {}).get("spec") or {}
        document = render_document(plan, placement.gateway, addresses=public.get("clusterIPs") or ())
        if not self._mounted(placement.gateway, wanted_keys.values()):
            document |= _former_keys(before.get(shards.DOCUMENT))
        pending = [activation.id for activation in notices.activations if activation.ended is None]
        files = {
            shards.DOCUMENT: document_text(document),
            shards.KEYS: "\n".join(sorted(set(wanted_keys.values()))),
            shards.FAILURE: _failure_text(notices.failure, pending),
            shards.PREWARMING: (former if same else notices.prewarming) or "",
            shards.LEAVING_REPLICAS: notices.leaving,
            shards.RUNNING_REPLICAS: notices.running,
            shards.LEFT: (before.get(shards.LEFT) or time_text(self._now()))
            if placement.step.leaving
            else "",
        }
        files = {ending: text for ending, text in files.items() if text}
        urgent = any(files.get(ending) != before.get(ending) for ending in shards.URGENT)
        self._documents.put(gateway, service, files, urgent=urgent)

    def forget(self, service: Key) -> None:
        """The service is gone."""
        self._known_since.pop(service, None)
        for gateway in self._catalog.of_namespace(service.namespace):
            key = Key(service.namespace, gateway.name)
            self._documents.put(key, service.name, {})
            self.delivery(key).waiting.discard(service.name)

    def forget_gateway(self, gateway: Key) -> None:
        """The gateway is gone."""
        self._deliveries.pop(gateway, None)
        self._overlaps.pop(gateway, None)

    def overlaps(self, gateway: LLMGateway) -> list[str]:
        """What older LLMGateways have of the services that this one selects too."""
        key = Key(gateway.namespace, gateway.name)
        if key not in self._overlaps:
            self._overlaps[key] = self._count_overlaps(gateway)
        return self._overlaps[key]

    def _selection_changed(self, namespace: str) -> None:
        self._overlaps = {key: found for key, found in self._overlaps.items() if key.namespace != namespace}

    def _service_changed(self, old: Object | None, new: Object | None) -> None:
        shown = new if new is not None else old
        if shown is None or (old is not None and new is not None and labels_of(old) == labels_of(new)):
            return
        self._selection_changed(key_of(shown).namespace)

    def _count_overlaps(self, gateway: LLMGateway) -> list[str]:
        older = []
        for other in self._catalog.of_namespace(gateway.namespace):
            if other.name == gateway.name:
                break
            older.append(other)
        found: dict[str, int] = {}
        for service in self._caches.reflectors[LLM_SERVICES].cache.list(gateway.namespace) if older else ():
            labels = labels_of(service)
            holder = next((other.name for other in older if selects(other, labels)), None)
            if holder is not None and selects(gateway, labels):
                found[holder] = found.get(holder, 0) + 1
        return [
            f"LLMGateway {holder}, which is older, serves {count} of the services that this one selects"
            for holder, count in found.items()
        ]

    def _documented_at(self, service: Key) -> str:
        """A gateway that has a document of the service."""
        for gateway in self._catalog.of_namespace(service.namespace):
            if self._documents.files(Key(service.namespace, gateway.name), service.name):
                return gateway.name
        return ""

    def _own_pods(self, service: Key) -> Sequence[Object]:
        """Pods of the service's own gateway, those that drain too."""
        return [
            pod
            for pod in self._caches.of_service(PODS, service)
            if labels_of(pod).get(names.LABEL_GATEWAY) == service.name and not finished(pod)
        ]

    def _knows(self, gateway: LLMGateway, plan: ServicePlan) -> bool:
        """Whether all Pods that take requests can serve the service, and the scaler has heard of it."""
        key, service = Key(plan.names.namespace, gateway.name), plan.names.service
        delivery, ready = self.delivery(key), [uid_of(pod) for pod in self.pods(key) if is_ready(pod)]
        known = (
            bool(ready)
            and shards.DOCUMENT in self._documents.written(key, service)
            and delivery.known(service, ready, now=_clock())
            and self._mounted(gateway, keys(plan.service, gateway).values())
            and any(map(is_ready, self.pods(key, label=names.LABEL_SCALER)))
        )
        own = Key(key.namespace, service)
        if not known:
            self._known_since.pop(own, None)
            delivery.waiting.add(service)
            return False
        delivery.waiting.discard(service)
        return _clock() >= self._known_since.setdefault(own, _clock()) + HEARD

    def _mounted(self, gateway: LLMGateway, wanted: Iterable[str]) -> bool:
        """Whether every Pod of a gateway that takes requests has these keys."""
        needed = set(wanted)
        if not needed:
            return True
        key = Key(gateway.namespace, gateway.name)
        mounted = mounted_keys(self._live.cached(GatewayNames(gateway).gateway))
        digest = keys_digest(mounted)
        return needed <= mounted and all(
            annotations_of(pod).get(names.ANNOTATION_KEY_FILES) == digest
            for pod in self.pods(key)
            if is_ready(pod)
        )

    def _has_drained(self, gateway: LLMGateway, plan: ServicePlan) -> bool:
        key = Key(plan.names.namespace, gateway.name)
        left = self._documents.written(key, plan.names.service).get(shards.LEFT)
        return left is not None and self._left(gateway, plan) <= 0

    def _left(self, gateway: LLMGateway, plan: ServicePlan) -> float:
        """Seconds that requests at a gateway still have which the service has left."""
        key = Key(plan.names.namespace, gateway.name)
        left = self._documents.files(key, plan.names.service).get(shards.LEFT)
        budget = timedelta(seconds=LAME_DUCK + plan.scaling.drain_timeout.seconds)
        since = self._now() if left is None else datetime.fromisoformat(left)
        return (since + budget - self._now()).total_seconds()


def _leads_to(public: Object | None) -> str:
    selector = ((public or {}).get("spec") or {}).get("selector") or {}
    return str(selector.get(names.LABEL_LLMGATEWAY) or "")


def _failure_text(failure: str | None, activations: Iterable[str]) -> str:
    """Why activations can't succeed, for those that go on: a gateway takes what names no other for news."""
    if failure is None:
        return ""
    return json.dumps({"message": failure, "activations": sorted(activations)}, ensure_ascii=False)


def _former_keys(document: str | None) -> Mapping[str, str]:
    """The key files that a document named so far: they count until all Pods have the new ones."""
    former = json.loads(document) if document else {}
    return {name: former[name] for name in ("clientApiKeyFile", "engineApiKeyFile") if name in former}


def _clock() -> float:
    return asyncio.get_running_loop().time()

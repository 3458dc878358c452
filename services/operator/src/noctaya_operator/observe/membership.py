"""Where services stand on their way into a shared gateway or out of it, and what gateways hear of them."""

from __future__ import annotations

import json
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, field, replace
from datetime import datetime, timedelta
from typing import Final, TypeVar

from noctaya_api import names
from noctaya_api.conditions import ProtectionReason
from noctaya_api.keep import time_text
from noctaya_api.v1alpha1 import LLMGateway
from noctaya_api.v1alpha1.llmservice_status import LLMServiceStatus

from noctaya_operator.gateway_names import GatewayNames
from noctaya_operator.kube.objects import (
    Key,
    Object,
    annotations_of,
    controlled_by,
    deleting,
    key_of,
    labels_of,
    metadata_of,
    uid_of,
)
from noctaya_operator.kube.pods import active, finished, is_ready
from noctaya_operator.kube.resources import PODS
from noctaya_operator.observe.caches import Caches
from noctaya_operator.observe.documents import Documents, loop_time
from noctaya_operator.observe.gateway_catalog import GatewayCatalog
from noctaya_operator.observe.live_objects import LiveObjects
from noctaya_operator.operations_addresses import operations_addresses
from noctaya_operator.plan.autoscaling import asked_gateway
from noctaya_operator.plan.frontend import FrontendPlan
from noctaya_operator.plan.keys import (
    CLIENT_KEYS_FIELD,
    ENGINE_KEY_FIELD,
    file_reference,
    keys_in_force,
    keys_of_document,
    lacks_record,
    recorded_keys,
    volume_reference,
)
from noctaya_operator.plan.move import Facts, Placement, Way, next_step
from noctaya_operator.render import shards
from noctaya_operator.render.document import keys, render_document
from noctaya_operator.render.frontend import LAME_DUCK
from noctaya_operator.render.shared_gateway import keys_digest, mounted_keys
from noctaya_operator.report.notices import Notices, says_the_same

HEARD: Final = 2.5
"""Seconds after which the scaler knows of a service that all gateway Pods know: they report every two."""

P = TypeVar("P", bound=FrontendPlan)


@dataclass
class Placements:
    """Finds the next step of each service, and keeps its documents up to date."""

    caches: Caches
    live: LiveObjects
    catalog: GatewayCatalog
    now: Callable[[], datetime]
    enqueue: Callable[[Key, float], None] = lambda gateway, delay: None
    """Asks for a pass over an LLMGateway after a delay. Set before the first pass."""
    _documents: dict[Key, Documents] = field(default_factory=dict)
    _known_since: dict[Key, float] = field(default_factory=dict)

    def documents(self, gateway: Key) -> Documents:
        """The documents of an LLMGateway."""
        if gateway not in self._documents:
            self._documents[gateway] = Documents(gateway, self.live, self.enqueue)
        return self._documents[gateway]

    def pods(self, gateway: Key, *, label: str = names.LABEL_GATEWAY) -> list[Object]:
        """Active Pods of a gateway, or with the other label of its scaler."""
        return list(filter(active, self.caches.of_gateway(PODS, gateway, label=label)))

    def addresses(self, plan: FrontendPlan) -> list[tuple[str, int]]:
        """Where the shared gateway Pods that serve a service can be asked."""
        gateway = plan.placement.gateway
        return operations_addresses(self.pods(Key(plan.names.namespace, gateway.name)) if gateway else ())

    def document(self, service: Object) -> tuple[str, Object]:
        """The LLMGateway that has a document of the service, and that document; both empty if none has."""
        key, created = key_of(service), metadata_of(service).get("creationTimestamp")
        for gateway in self.catalog.of_namespace(key.namespace):
            text = self.documents(Key(key.namespace, gateway.name)).files(key.name).get(shards.DOCUMENT)
            # Another date means a deleted service of the same name.
            if text and (document := json.loads(text)).get("created") == created:
                return gateway.name, document
        return "", {}

    def place(self, plan: P, service: Object, status: LLMServiceStatus, *, own_scaler_answers: bool) -> P:
        """The plan with the keys in force, and with the next step of the service's move."""
        namespace, key = plan.names.namespace, key_of(service)
        selected = self.catalog.selecting(namespace, labels_of(service))
        made = self.live.cached(plan.names.gateway)
        former = keys_of_document(*self.document(service)) if lacks_record(status) else None
        former = recorded_keys(status, made if made and controlled_by(made, service) else None) or former
        plan = replace(plan, keys=keys_in_force(plan.service, selected, former))
        public = self.live.cached(plan.names.public_service)
        leads = (((public or {}).get("spec") or {}).get("selector") or {}).get(names.LABEL_LLMGATEWAY)
        asked = asked_gateway(self.live.cached(plan.names.scaled_object))
        gateways = (gateway.name for gateway in self.catalog.of_namespace(namespace))
        documented = (name for name in gateways if self.documents(Key(namespace, name)).files(key.name))
        name = leads or asked or next(documented, selected.name if selected else "")
        if not name:
            return plan
        gateway = self.catalog.get(Key(namespace, name))
        wanted = gateway is not None and selected is not None and selected.name == name
        pods = self.caches.of_service(PODS, key)
        own = [
            pod for pod in pods if labels_of(pod).get(names.LABEL_GATEWAY) == key.name and not finished(pod)
        ]
        specs = [pod["spec"] for pod in (*own, *([made["spec"]["template"]] if made else ()))]
        left = gateway is not None and shards.LEFT in self.documents(Key(namespace, name)).written(key.name)
        keys_pending = gateway is not None and self._keys_pending(gateway, plan, status)
        facts = Facts(
            selected=wanted,
            exists=gateway is not None,
            way=Way.NOWHERE if public is None else Way.SHARED if leads else Way.OWN,
            own_made=made is not None and not deleting(made),
            own_ready=own_scaler_answers and any(map(is_ready, own)),
            own_open=plan.keys.authentication is not None and not all(map(volume_reference, specs)),
            own_gone=made is None and not own,
            known=gateway is not None
            and wanted
            and not (leads or keys_pending)
            and self._knows(gateway, plan),
            asked=asked == name,
            drained=gateway is not None and left and self._drain_seconds_remaining(gateway, plan) <= 0,
        )
        placement = Placement(
            step=next_step(facts), gateway=gateway, selected=wanted, keys_pending=keys_pending
        )
        return replace(plan, placement=placement)

    def look_again(self, plan: FrontendPlan) -> float | None:
        """Seconds after which time alone may bring the next step."""
        placement, key = plan.placement, Key(plan.names.namespace, plan.names.service)
        if placement.gateway is None:
            return None
        if not placement.step.document:
            return 1.0  # it has left, and may join another gateway, though none of its objects changes
        if placement.step.leaving:
            return max(1.0, self._drain_seconds_remaining(placement.gateway, plan))
        since = self._known_since.get(key)
        if placement.selected and since is not None and not placement.step.shared_scaler:
            return max(0.05, since + HEARD - loop_time())
        return None

    def publish(self, notices: Notices) -> None:
        """Put a service and its notices into the documents of its shared gateway."""
        plan, placement = notices.plan, notices.plan.placement
        if placement.gateway is None:
            return
        gateway, service = Key(plan.names.namespace, placement.gateway.name), plan.names.service
        if not placement.step.document:
            self.documents(gateway).put(service, {})
            return
        before = self.documents(gateway).files(service)
        former = before.get(shards.PREWARMING)
        same = says_the_same(former, notices.prewarming, now=self.now())
        wanted_keys = keys(plan)
        public = (self.live.cached(plan.names.public_service) or {}).get("spec") or {}
        document = render_document(plan, placement.gateway, addresses=public.get("clusterIPs") or ())
        if not self._mounted(placement.gateway, wanted_keys.values()):
            document |= _former_keys(before.get(shards.DOCUMENT))
            self.documents(gateway).delivery.waiting.add(service)  # queued again when the Pods change
        pending = [activation.id for activation in notices.activations if activation.ended is None]
        files = {
            shards.DOCUMENT: json.dumps(document, ensure_ascii=False, separators=(",", ":")),
            shards.KEYS: "\n".join(sorted(set(wanted_keys.values()))),
            shards.FAILURE: _failure_text(notices.failure, pending),
            shards.PREWARMING: (former if same else notices.prewarming) or "",
            shards.LEAVING_REPLICAS: notices.leaving,
            shards.RUNNING_REPLICAS: notices.running,
        }
        if placement.step.leaving:
            files[shards.LEFT] = before.get(shards.LEFT) or time_text(self.now())
        files = {ending: text for ending, text in files.items() if text}
        urgent = any(files.get(ending) != before.get(ending) for ending in shards.URGENT)
        self.documents(gateway).put(service, files, urgent=urgent or placement.keys_pending)

    def forget(self, service: Key) -> None:
        """The service is gone."""
        self._known_since.pop(service, None)
        for gateway in self.catalog.of_namespace(service.namespace):
            key = Key(service.namespace, gateway.name)
            self.documents(key).put(service.name, {})
            self.documents(key).delivery.waiting.discard(service.name)

    def forget_gateway(self, gateway: Key) -> None:
        """The gateway is gone."""
        self._documents.pop(gateway, None)

    def _keys_pending(self, gateway: LLMGateway, plan: FrontendPlan, status: LLMServiceStatus) -> bool:
        """Whether a Pod may have a document with other keys or none. If so, the service is queued again."""
        key, service = Key(plan.names.namespace, gateway.name), plan.names.service
        delivery, written = (
            self.documents(key).delivery,
            self.documents(key).written(service).get(shards.DOCUMENT),
        )
        delivery.waiting.discard(service)
        if plan.keys.authentication is None or written is None:
            return False
        # A new operator has not asked the Pods yet, so their answers count only while keys are on their way.
        on_their_way = any(entry.reason == ProtectionReason.KEYS_PENDING for entry in status.conditions)
        ready = [uid_of(pod) for pod in self.pods(key) if is_ready(pod)]
        undelivered = on_their_way and not delivery.known(service, ready, now=loop_time())
        named = file_reference(json.loads(written).get(CLIENT_KEYS_FIELD))
        if pending := undelivered or named != plan.keys.authentication.secret_ref:
            delivery.waiting.add(service)
        return pending

    def _knows(self, gateway: LLMGateway, plan: FrontendPlan) -> bool:
        """Whether all Pods that take requests can serve the service, and the scaler has heard of it."""
        key, service = Key(plan.names.namespace, gateway.name), plan.names.service
        delivery = self.documents(key).delivery
        ready = [uid_of(pod) for pod in self.pods(key) if is_ready(pod)]
        known = (
            bool(ready)
            and self.documents(key).is_written(service)
            and delivery.known(service, ready, now=loop_time())
            and self._mounted(gateway, keys(plan).values())
            and any(map(is_ready, self.pods(key, label=names.LABEL_SCALER)))
        )
        own = Key(key.namespace, service)
        if not known:
            self._known_since.pop(own, None)
            delivery.waiting.add(service)
            return False
        delivery.waiting.discard(service)
        return loop_time() >= self._known_since.setdefault(own, loop_time()) + HEARD

    def _mounted(self, gateway: LLMGateway, wanted: Iterable[str]) -> bool:
        """Whether every Pod of a gateway that takes requests has these keys."""
        needed = set(wanted)
        if not needed:
            return True
        key = Key(gateway.namespace, gateway.name)
        mounted = mounted_keys(self.live.cached(GatewayNames(gateway).gateway))
        digest = keys_digest(mounted)
        return needed <= mounted and all(
            annotations_of(pod).get(names.ANNOTATION_KEY_FILES) == digest
            for pod in self.pods(key)
            if is_ready(pod)
        )

    def _drain_seconds_remaining(self, gateway: LLMGateway, plan: FrontendPlan) -> float:
        """Time until the former gateway has drained."""
        key = Key(plan.names.namespace, gateway.name)
        left = self.documents(key).files(plan.names.service).get(shards.LEFT)
        budget = timedelta(seconds=LAME_DUCK + plan.scaling.drain_timeout.seconds)
        since = self.now() if left is None else datetime.fromisoformat(left)
        return (since + budget - self.now()).total_seconds()


def _failure_text(failure: str | None, activations: Iterable[str]) -> str:
    """Why activations can't succeed, for those that go on: a gateway takes what names no other for news."""
    if failure is None:
        return ""
    return json.dumps({"message": failure, "activations": sorted(activations)}, ensure_ascii=False)


def _former_keys(document: str | None) -> Mapping[str, str]:
    """The key files that a document named so far: they count until all Pods have the new ones."""
    former = json.loads(document) if document else {}
    return {name: former[name] for name in (CLIENT_KEYS_FIELD, ENGINE_KEY_FIELD) if name in former}

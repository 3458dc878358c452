"""Which LLMGateways a change concerns, and which services a change of an LLMGateway does."""

from __future__ import annotations

from typing import Final

from noctaya_api import names

from noctaya_operator.apply.courier import Courier
from noctaya_operator.decide.slow_polling import ready_since
from noctaya_operator.kinds import LLM_GATEWAYS, LLM_SERVICES
from noctaya_operator.kube.objects import Key, Object, key_of, labels_of
from noctaya_operator.kube.resources import CONFIGMAPS, PODS
from noctaya_operator.kube.workqueue import WorkQueue
from noctaya_operator.observe.caches import WRITTEN, gateway_of
from noctaya_operator.observe.gateway_catalog import changed_key
from noctaya_operator.render.shards import services_of
from noctaya_operator.routing import SETTLE, meaning

LANE: Final = "gateways"
"""Lane of services that an LLMGateway has news for."""
COUNT: Final = 5.0
"""Seconds that new services wait for each other until somebody counts them."""


def route_gateways(courier: Courier, *, gateways: WorkQueue[Key], services: WorkQueue[Key]) -> None:
    """Queue LLMGateways and their services from now on; whatever is cached already is queued too."""
    caches, catalog = courier.placements.caches, courier.placements.catalog
    known = caches.reflectors[LLM_SERVICES].cache

    def gateway_changed(old: Object | None, new: Object | None) -> None:
        if key := changed_key(old, new, _asks_for):
            gateways.add(key)

    def object_changed(old: Object | None, new: Object | None) -> None:
        if old is not None and new is not None and meaning(old) == meaning(new):
            return
        for obj in (old, new):
            if obj is not None and (key := gateway_of(obj)) is not None:
                gateways.add_after(key, SETTLE)

    def documents_changed(old: Object | None, new: Object | None) -> None:
        """Whoever lost a document says anew what was in it."""
        if old is not None and new is None and (gateway := gateway_of(old)) is not None:
            for service in services_of(old.get("data") or {}):
                services.add(Key(gateway.namespace, service), lane=LANE)

    def service_changed(old: Object | None, new: Object | None) -> None:
        """Younger LLMGateways tell how many services of theirs an older one has."""
        if key := changed_key(old, new, labels_of):
            for gateway in catalog.of_namespace(key.namespace)[1:]:
                gateways.add_after(Key(gateway.namespace, gateway.name), COUNT)

    def selection_changed(namespace: str) -> None:
        for service in known.list(namespace):
            services.add(key_of(service), lane=LANE)

    def scaler_changed(old: Object | None, new: Object | None) -> None:
        """ScaledObjects follow a shared scaler that has become ready, so that KEDA connects to it."""
        if new is None or names.LABEL_SCALER not in labels_of(new) or gateway_of(new) is None:
            return
        if ready_since([new]) not in {"", ready_since([old] if old else [])}:
            selection_changed(key_of(new).namespace)

    caches.reflectors[PODS].subscribe(scaler_changed)
    caches.reflectors[LLM_GATEWAYS].subscribe(gateway_changed)
    for resource in (*WRITTEN, PODS):
        caches.reflectors[resource].subscribe(object_changed)
    caches.reflectors[CONFIGMAPS].subscribe(documents_changed)
    caches.reflectors[LLM_SERVICES].subscribe(service_changed)
    catalog.subscribe(selection_changed)
    courier.placements.enqueue = gateways.add_after
    courier.arrived = lambda service: services.add(service, lane=LANE)


def _asks_for(gateway: Object) -> tuple[object, ...]:
    metadata = gateway["metadata"]
    return gateway.get("spec"), metadata.get("uid"), metadata.get("deletionTimestamp")

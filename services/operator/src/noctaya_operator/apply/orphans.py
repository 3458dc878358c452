"""Adopts restored objects before a pass looks at them. Without orphans it sends no request."""

from __future__ import annotations

from collections.abc import Iterable

from noctaya_api.conditions import StepReason

from noctaya_operator.apply.writer import ObjectWriter
from noctaya_operator.decide.restore import adoption, leftover_claims, leftovers
from noctaya_operator.kinds import LLM_SERVICES
from noctaya_operator.kube.objects import Key, Object, key_of
from noctaya_operator.kube.resources import HPAS, PODS, PVCS
from noctaya_operator.object_names import GatewayNames, ObjectNames, ObjectRef
from noctaya_operator.observe.caches import Caches
from noctaya_operator.observe.live_objects import LiveObjects
from noctaya_operator.ownership import is_orphan_of


async def adopt_for_service(service: Object, caches: Caches, live: LiveObjects, writer: ObjectWriter) -> None:
    """Adopt a service's objects, except those whose fate depends on its plan. Raises StepFailed."""
    key = key_of(service)
    named = ObjectNames(service=key.name, namespace=key.namespace)
    hpa = caches.get(HPAS, Key(key.namespace, named.hpa_name))
    await writer.write(leftovers(service, hpa, caches.of_service(PODS, key)))
    if claims := [claim for claim in caches.of_service(PVCS, key) if key_of(claim) != named.cache_claim.key]:
        services = caches.reflectors[LLM_SERVICES].cache.list(key.namespace)
        await writer.write(leftover_claims(service, claims, services))
    later = {named.cache_claim, named.prewarm_job, named.spare_job, named.scaled_object}
    refs = [ref for ref in named.all() if ref not in later]
    await _adopt(service, refs, StepReason.APPLY_DEPLOYMENT, live, writer)
    # KEDA's webhook refuses this patch until it has seen the HPA go.
    await _adopt(service, [named.scaled_object], StepReason.APPLY_SCALED_OBJECT, live, writer)


async def adopt_for_gateway(
    gateway: Object, named: GatewayNames, live: LiveObjects, writer: ObjectWriter
) -> None:
    """Adopt an LLMGateway's objects, except the ConfigMaps, which the courier replaces. Raises StepFailed."""
    refs = (named.gateway, named.gateway_pdb, named.public_service, named.scaler, named.scaler_service)
    await _adopt(gateway, refs, StepReason.APPLY_DEPLOYMENT, live, writer)


async def _adopt(
    owner: Object, refs: Iterable[ObjectRef], step: StepReason, live: LiveObjects, writer: ObjectWriter
) -> None:
    for ref in refs:
        if (cached := live.cached(ref)) and is_orphan_of(cached, owner):
            fresh = await live.fetch(ref, step)  # the cache keeps only our own managed fields
            if fresh and is_orphan_of(fresh, owner):
                await writer.write([adoption(ref, fresh, owner, step)])

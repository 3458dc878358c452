"""What the Pods of a service hold: in which state, where, and which part of a device."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import Final

from noctaya_api import names
from noctaya_api.v1alpha1.llmservice_status import LLMServiceStatus, TurnState
from noctaya_api.v1alpha1.llmservice_usage import SpanState, UsageSpan
from noctaya_core.cluster.cards import registered_cards
from noctaya_service.usage.ledger import CPU, RESIDENT_STATES, AlwaysOn, Holding

from noctaya_operator.cluster.crashes import is_loaded
from noctaya_operator.facts.facts import FrontendFacts
from noctaya_operator.facts.usage import SHARED_SUFFIX, placed, resource_claims, sharing_group
from noctaya_operator.kube.objects import Object, annotations_of, deleting, key_of, labels_of
from noctaya_operator.kube.pods import node_of, template_of
from noctaya_operator.plan.service import ServicePlan
from noctaya_operator.plan.trial import is_going_on
from noctaya_operator.render.standby import has_standby_label
from noctaya_operator.room.claims import device_class_of
from noctaya_operator.room.pods import accelerator_limit, amount_of
from noctaya_operator.room.requests import reported_short
from noctaya_operator.room.shared_card import declared_memory, requested_memory
from noctaya_operator.room.shares import cards_of, shares_of

ASSUMED_SHARES: Final = 2
"""Shares of a time-sliced device until its node says how many there are."""


def holdings_of(pod: Object, facts: FrontendFacts, status: LLMServiceStatus) -> list[Holding]:
    """What a Pod with a node holds, for each device that is known by its id. `status` is the new one."""
    node, parts = node_of([pod]), list(_parts(pod, facts))
    former = _open_span(facts, node)
    state, device = _state(pod, status, former), None if parts else CPU
    if parts and has_standby_label(pod):
        device = (status.standby.device if status.standby else None) or (former.device if former else None)
    return [
        Holding(
            state=state, accelerators=part, replicas=1 / (len(parts) or 1), node=node, device=gpu or device
        )
        for gpu, part in parts or [(None, 0.0)]
    ]


def waits(facts: FrontendFacts, status: LLMServiceStatus) -> bool:
    """Whether the service waits for accelerators for a replica that has no node."""
    if is_going_on(status.trial):
        return False
    if status.turn is not None and status.turn.state is TurnState.WAITING:
        return True
    return any(reported_short(pod) for pod in facts.engines if not node_of([pod]) and not deleting(pod))


def share_seen(facts: FrontendFacts, status: LLMServiceStatus) -> float | None:
    """The part of a device that one unit of the service's accelerator resource was last seen to be."""
    for pod in sorted(placed(facts.pods), key=key_of):
        if labels_of(pod)[names.LABEL_RUNTIME] == status.resolved_runtime:
            parts = [part for _, part in _parts(pod, facts)]
            count = len(parts) if device_class_of(pod) else _count(pod["spec"].get("devices") or {})
            if any(parts):
                return round(sum(parts) / (count or 1), 6)
    before = facts.ledger
    return before.share if before and facts.status.resolved_runtime == status.resolved_runtime else None


def replica_size(facts: FrontendFacts, share: float | None) -> float:
    """The accelerators that the service's next replica is expected to hold."""
    plan, template = facts.plan, template_of(facts.deployment)
    if isinstance(plan, ServicePlan) and plan.device_claim:
        return plan.device_claim.count * (share or _assumed_claim(facts)[1])
    devices = plan.devices if isinstance(plan, ServicePlan) else accelerator_limit(template)
    if not devices:
        return (share or 1.0) if resource_claims(template) else 0.0
    resource = next(iter(devices))
    sliced = isinstance(plan, ServicePlan) and bool(
        plan.runtime.spec.accelerator.time_sliced or plan.fraction_limits
    )
    return _count(devices) * (share or _part(resource, None, sliced=sliced, neighbours=0))


def always_on(facts: FrontendFacts, share: float | None) -> AlwaysOn:
    """The cost of never sleeping. An engine with standby needs the whole device while it is awake."""
    plan, template = facts.plan, template_of(facts.deployment)
    if not template and not isinstance(plan, ServicePlan):
        return AlwaysOn(replicas=0)  # a service that was refused from the start can't be kept on
    standby = (
        plan.serving.standby is not None if isinstance(plan, ServicePlan) else has_standby_label(template)
    )
    size, replicas = replica_size(facts, share), max(1, plan.scaling.min)
    return AlwaysOn(accelerators=replicas * (1.0 if standby and size else size), replicas=replicas)


def _state(pod: Object, status: LLMServiceStatus, former: UsageSpan | None) -> SpanState:
    resident = has_standby_label(pod)
    if not resident and is_loaded(pod):
        return SpanState.AWAKE
    if deleting(pod):
        return former.state if former and former.state is not SpanState.WAITING else SpanState.STARTING
    if not resident or status.standby is None:
        return SpanState.STARTING
    unreported = former.state if former and former.state is SpanState.AWAKE else SpanState.STANDBY
    return RESIDENT_STATES.get(status.standby.state.lower(), unreported)


def _open_span(facts: FrontendFacts, node: str) -> UsageSpan | None:
    """The span that lasts on a node, preferring one of awake replicas."""
    history = facts.ledger.history if facts.ledger else ()
    spans = (span for span in history if span.until is None and span.node == node)
    return min(spans, key=lambda span: span.state is not SpanState.AWAKE, default=None)


def _parts(pod: Object, facts: FrontendFacts) -> Iterator[tuple[str | None, float]]:
    """The accelerators of a Pod: the id of a device where it is known, and how much of it."""
    metered, name = facts.usage, node_of([pod])
    node, neighbours = metered.nodes.get(name), metered.neighbours.get(sharing_group(pod), 1)
    if shares := shares_of(annotations_of(pod)):
        memory = {
            card.id: card.memory
            for resource in pod["spec"].get("devices") or ()
            for card in registered_cards(resource, annotations_of(node or {}))
        }
        for share in shares:
            yield share.gpu, _memory_part(share.memory, memory.get(share.gpu), neighbours)
    elif requested := requested_memory(pod):
        yield None, _memory_part(requested, declared_memory(node), neighbours)
    elif device_class_of(pod):
        count, assumed = _assumed_claim(facts)
        claimed: Sequence[tuple[str | None, float | None]] = metered.claimed.get(key_of(pod).name, ())
        yield from ((device, part or assumed) for device, part in claimed or [(None, None)] * count)
    elif devices := pod["spec"].get("devices"):
        sliced = has_standby_label(pod) or labels_of(pod)[names.LABEL_RUNTIME] in metered.time_sliced
        yield None, _count(devices) * _part(next(iter(devices)), node, sliced=sliced, neighbours=neighbours)
    elif resource_claims(pod):
        yield None, 1 / max(1, neighbours)


def _memory_part(taken: int, whole: int | None, neighbours: int) -> float:
    """The part of a card that an amount of its memory is, or an equal part if the card's size is unknown."""
    return min(1.0, taken / whole) if whole else 1 / max(ASSUMED_SHARES, neighbours)


def _assumed_claim(facts: FrontendFacts) -> tuple[int, float]:
    """The devices of a replica, and its part of each, while its ResourceClaim is unknown."""
    claim = facts.plan.device_claim if isinstance(facts.plan, ServicePlan) else None
    return (claim.count, 1 / ASSUMED_SHARES if claim.capacity else 1.0) if claim else (1, 1.0)


def _part(resource: str, node: Object | None, *, sliced: bool, neighbours: int) -> float:
    """The part of a device that one unit of a resource is on a node; None stands for an unknown node."""
    cards = cards_of(node or {}, resource)
    shares = float(cards.shares)
    if shares == 1 and (sliced or resource.endswith(SHARED_SUFFIX)):
        label = f"{resource.removesuffix(SHARED_SUFFIX)}.count"
        devices = max(1, amount_of(label, labels_of(node or {}).get(label, "0")))
        shares = max(1.0, cards.offered / devices) if cards.offered else max(ASSUMED_SHARES, neighbours)
    return cards.part / shares


def _count(devices: Mapping[str, str]) -> int:
    return sum(amount_of(resource, amount) for resource, amount in devices.items())

"""Moves a service behind an LLMGateway and out again, without a failed request.

In: the shared Pods receive the service's document, KEDA asks both scalers, the public Service switches to the
shared Pods, the own gateway drains and goes, and KEDA asks only the shared scaler. Out is the reverse. Each
step follows from the cluster's state, so another operator can continue a move.
"""

from __future__ import annotations

import json
from dataclasses import dataclass, replace
from datetime import datetime
from typing import Final, Generic, TypeVar

from noctaya_api import names
from noctaya_api.conditions import ProtectionReason

from noctaya_operator.kube.objects import deleting, labels_of
from noctaya_operator.kube.pods import active, finished, is_ready
from noctaya_operator.ownership import belongs_to
from noctaya_operator.plan.autoscaling import asked_gateway
from noctaya_operator.plan.frontend import FrontendPlan
from noctaya_operator.plan.keys import (
    CLIENT_KEYS_FIELD,
    ClientKeys,
    file_reference,
    keys_in_force,
    recorded_keys,
    volume_reference,
)
from noctaya_operator.plan.move import ALONE, Placement, Step, Way, shared_target
from noctaya_operator.render import shards
from noctaya_operator.render.document import key_files
from noctaya_operator.render.frontend import LAME_DUCK
from noctaya_operator.render.shared_gateway import has_keys
from noctaya_operator.snapshot import FrontendSnapshot, Membership, soonest

SCALER_DELAY: Final = 2.5
"""Seconds until the scaler knows a service that all gateway Pods know; they report every two seconds."""

S = TypeVar("S", bound=FrontendSnapshot)


@dataclass(frozen=True)
class Move(Generic[S]):
    """The next step of a service between gateways."""

    snapshot: S
    """The snapshot whose plan has that step and the keys in force."""
    servable: bool = False
    """Whether the LLMGateway that the service is joining could serve it now."""
    awaits_delivery: bool = False
    """Whether the service needs another pass once the shared Pods have its document."""


@dataclass(frozen=True, kw_only=True)
class Facts:
    """The state of a service's own gateway and of the LLMGateway that it joins, uses or leaves."""

    selected: bool
    """Whether the LLMGateway is to serve the service."""
    exists: bool = True
    """Whether the LLMGateway exists; it may be terminating."""
    way: Way
    own_made: bool
    """Whether the own gateway's Deployment exists."""
    own_ready: bool
    """Whether a Pod of the own gateway is ready, and its scaler answers."""
    own_open: bool = False
    """Whether the own gateway has, or may start, a Pod without the keys in force."""
    own_gone: bool
    """Whether no Pod of the own gateway is left, not even a draining one."""
    known: bool
    """Whether every ready shared Pod can serve the service, and the shared scaler knows it."""
    asked: bool
    """Whether KEDA already asks the shared scaler."""
    drained: bool = False
    """Whether the drain timeout has passed since the service's clients left the shared Pods."""


def decide_move(snapshot: S) -> Move[S]:
    """The keys in force and the next step. Together they say which objects the service needs."""
    plan, member = replace(snapshot.plan, keys=_keys(snapshot)), snapshot.membership
    gateway, target = member.gateway, shared_target(snapshot.objects.get(plan.names.public_service))
    if gateway is None and not target and not asked_gateway(snapshot.scaled_object):
        return Move(replace(snapshot, plan=plan))
    selected = gateway is not None and member.selecting is not None and member.selecting.name == gateway.name
    keys_pending = _keys_pending(plan, snapshot)
    joining = selected and not target and not keys_pending
    servable = joining and _can_serve(plan, member)
    known = servable and member.servable_for >= SCALER_DELAY
    step = next_step(_facts(plan, snapshot, selected=selected, known=known))
    placement = Placement(step=step, gateway=gateway, selected=selected, keys_pending=keys_pending)
    plan = replace(plan, placement=placement)
    lacks_keys = step.document and not keys_mounted(plan, member)
    requeue_after = soonest(snapshot.requeue_after, _requeue_after(plan, snapshot, servable=servable))
    return Move(
        replace(snapshot, plan=plan, requeue_after=requeue_after),
        servable=servable,
        awaits_delivery=keys_pending or (joining and not servable) or lacks_keys,
    )


def next_step(facts: Facts) -> Step:
    """The next step. Clients are never led anew to a gateway that lacks the service's keys."""
    step = _step(facts)
    if facts.own_open and step.way is Way.OWN:
        return replace(step, way=facts.way if facts.exists or facts.way is Way.OWN else Way.NOWHERE)
    return step


def _step(facts: Facts) -> Step:
    if facts.selected:
        return _joining_step(facts)
    if not facts.exists or facts.way is Way.NOWHERE:
        return ALONE
    if facts.way is Way.OWN:
        return ALONE if facts.drained else Step(document=True, leaving=True, shared_scaler=facts.asked)
    way = Way.OWN if facts.own_ready else Way.SHARED
    return Step(document=True, shared_scaler=True, way=way)


def _joining_step(facts: Facts) -> Step:
    if facts.way is Way.SHARED:
        return Step(
            document=True,
            own_gateway=False,
            own_scaler=not facts.own_gone,
            shared_scaler=True,
            way=Way.SHARED,
        )
    if facts.way is Way.NOWHERE and not facts.own_made:
        return Step(
            document=True,
            own_gateway=False,
            own_scaler=False,
            shared_scaler=facts.known or facts.asked,
            way=Way.SHARED if facts.known else Way.NOWHERE,
        )
    # KEDA asks the shared scaler before any client is led there.
    way = Way.SHARED if facts.known and facts.asked else Way.OWN
    return Step(document=True, shared_scaler=facts.known or facts.asked, way=way)


def keys_mounted(plan: FrontendPlan, member: Membership) -> bool:
    """Whether every ready Pod of the LLMGateway has the key files that the service needs."""
    gateway = member.gateway.name if member.gateway else ""
    return has_keys(gateway, member.deployment, member.pods, key_files(plan).values())


def _keys(snapshot: FrontendSnapshot) -> ClientKeys:
    own, member = snapshot.objects.get(snapshot.plan.names.gateway), snapshot.membership
    ours = own and belongs_to(own, snapshot.service, ref=snapshot.plan.names.gateway)
    recorded = recorded_keys(snapshot.status, own if ours else None)
    return keys_in_force(snapshot.plan.service, member.selecting, recorded or member.documented_keys)


def _facts(plan: FrontendPlan, snapshot: FrontendSnapshot, *, selected: bool, known: bool) -> Facts:
    member, gateway = snapshot.membership, snapshot.membership.gateway
    public, own = map(snapshot.objects.get, (plan.names.public_service, plan.names.gateway))
    pods = [
        pod
        for pod in snapshot.pods
        if labels_of(pod).get(names.LABEL_GATEWAY) == plan.names.service and not finished(pod)
    ]
    specs = [pod["spec"] for pod in (*pods, *([own["spec"]["template"]] if own else ()))]
    return Facts(
        selected=selected,
        exists=gateway is not None,
        way=Way.NOWHERE if public is None else Way.SHARED if shared_target(public) else Way.OWN,
        own_made=own is not None and not deleting(own),
        own_ready=snapshot.scaler_answers and any(map(is_ready, pods)),
        own_open=plan.keys.authentication is not None and not all(map(volume_reference, specs)),
        own_gone=own is None and not pods,
        known=known,
        asked=gateway is not None and asked_gateway(snapshot.scaled_object) == gateway.name,
        drained=shards.LEFT in member.written and _drain_seconds_remaining(snapshot) <= 0,
    )


def _keys_pending(plan: FrontendPlan, snapshot: FrontendSnapshot) -> bool:
    """Whether a shared Pod may have a document of the service with other keys or none."""
    written = snapshot.membership.written.get(shards.DOCUMENT)
    if plan.keys.authentication is None or written is None:
        return False
    # A new operator has not asked the Pods yet, so their answers count only while keys are on their way.
    on_their_way = any(entry.reason == ProtectionReason.KEYS_PENDING for entry in snapshot.status.conditions)
    named = file_reference(json.loads(written).get(CLIENT_KEYS_FIELD))
    has_arrived = snapshot.membership.delivered and keys_mounted(plan, snapshot.membership)
    return (on_their_way and not has_arrived) or named != plan.keys.authentication.secret_ref


def _can_serve(plan: FrontendPlan, member: Membership) -> bool:
    """Whether gateway and scaler are ready, and every ready Pod has the current document and its keys."""
    document = member.written.get(shards.DOCUMENT)
    return (
        any(map(is_ready, member.pods))
        and any(map(is_ready, filter(active, member.scalers)))
        and document is not None
        and document == member.files.get(shards.DOCUMENT)
        and member.delivered
        and keys_mounted(plan, member)
    )


def _drain_seconds_remaining(snapshot: FrontendSnapshot) -> float:
    """Time until the former gateway has drained."""
    left = snapshot.membership.files.get(shards.LEFT)
    elapsed = 0.0 if left is None else (snapshot.now - datetime.fromisoformat(left)).total_seconds()
    return LAME_DUCK + snapshot.plan.scaling.drain_timeout.seconds - elapsed


def _requeue_after(plan: FrontendPlan, snapshot: FrontendSnapshot, *, servable: bool) -> float | None:
    """Seconds after which time alone may bring the next step."""
    step = plan.placement.step
    if plan.placement.gateway is None:
        return None
    if not step.document:
        return 1.0  # it has left, and may join another gateway, though none of its objects changes
    if step.leaving:
        return max(1.0, _drain_seconds_remaining(snapshot))
    if servable and not step.shared_scaler:
        return max(0.05, SCALER_DELAY - snapshot.membership.servable_for)
    return None

"""Moves a service behind an LLMGateway and out again, without a failed request.

In: the shared Pods receive the service's document, KEDA asks both scalers, the public Service switches to the
shared Pods, the own gateway drains and goes, and KEDA asks only the shared scaler. Out is the reverse. Each
step follows from the cluster's state, so another operator can continue a move.
"""

from __future__ import annotations

import json
from dataclasses import dataclass, replace
from typing import Final

from noctaya_api import names
from noctaya_api.conditions import ProtectionReason
from noctaya_api.v1alpha1 import LLMService

from noctaya_operator.kube.objects import deleting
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
from noctaya_operator.plan.move import ALONE, UNPLACED, Placement, Step, Way, shared_target
from noctaya_operator.render import shards
from noctaya_operator.render.document import key_files
from noctaya_operator.render.frontend import LAME_DUCK
from noctaya_operator.render.shared_gateway import has_keys
from noctaya_operator.watched import Membership, Watched

SCALER_DELAY: Final = 2.5
"""Seconds until the scaler knows a service that all gateway Pods know; they report every two seconds."""


@dataclass(frozen=True)
class Move:
    """The next step of a service between gateways."""

    placement: Placement = UNPLACED
    servable: bool = False
    """Whether the LLMGateway that the service is joining could serve it now."""
    awaits_delivery: bool = False
    """Whether the service needs another pass once the shared Pods have its document."""
    requeue_after: float | None = None


@dataclass(frozen=True, kw_only=True)
class GatewayState:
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


def next_move(watched: Watched, plan: FrontendPlan) -> Move:
    """Choose the next step for a plan that has the keys in force."""
    member = watched.membership
    gateway = member.gateway
    target = shared_target(watched.objects.get(plan.names.public_service))
    if gateway is None and not target and not asked_gateway(watched.scaled_object):
        return Move()
    selected = gateway is not None and member.selecting is not None and member.selecting.name == gateway.name
    keys_pending = _keys_pending(plan, watched)
    joining = selected and not target and not keys_pending
    servable = joining and _can_serve(plan, member)
    known = servable and member.servable_for >= SCALER_DELAY
    step = next_step(_gateway_state(plan, watched, selected=selected, known=known))
    lacks_keys = step.document and not keys_mounted(plan, member)
    return Move(
        Placement(step=step, gateway=gateway, selected=selected, keys_pending=keys_pending),
        servable=servable,
        awaits_delivery=keys_pending or (joining and not servable) or lacks_keys,
        requeue_after=_requeue_after(step, plan, watched, servable=servable) if gateway else None,
    )


def next_step(state: GatewayState) -> Step:
    """The next step. Clients are never led anew to a gateway that lacks the service's keys."""
    step = _step(state)
    if state.own_open and step.way is Way.OWN:
        return replace(step, way=state.way if state.exists or state.way is Way.OWN else Way.NOWHERE)
    return step


def _step(state: GatewayState) -> Step:
    if state.selected:
        return _joining_step(state)
    if not state.exists or state.way is Way.NOWHERE:
        return ALONE
    if state.way is Way.OWN:
        return ALONE if state.drained else Step(document=True, leaving=True, shared_scaler=state.asked)
    way = Way.OWN if state.own_ready else Way.SHARED
    return Step(document=True, shared_scaler=True, way=way)


def _joining_step(state: GatewayState) -> Step:
    if state.way is Way.SHARED:
        return Step(
            document=True,
            own_gateway=False,
            own_scaler=not state.own_gone,
            shared_scaler=True,
            way=Way.SHARED,
        )
    if state.way is Way.NOWHERE and not state.own_made:
        return Step(
            document=True,
            own_gateway=False,
            own_scaler=False,
            shared_scaler=state.known or state.asked,
            way=Way.SHARED if state.known else Way.NOWHERE,
        )
    # KEDA asks the shared scaler before any client is led there.
    way = Way.SHARED if state.known and state.asked else Way.OWN
    return Step(document=True, shared_scaler=state.known or state.asked, way=way)


def keys_mounted(plan: FrontendPlan, member: Membership) -> bool:
    """Whether every ready Pod of the LLMGateway has the key files that the service needs."""
    gateway = member.gateway.name if member.gateway else ""
    return has_keys(gateway, member.deployment, member.pods, key_files(plan.endpoint).values())


def keys_of(watched: Watched, service: LLMService) -> ClientKeys:
    """Find the keys in force: the service's own, its LLMGateway's, or those that it has had."""
    member = watched.membership
    own = watched.objects.get(watched.names.gateway)
    ours = own and belongs_to(own, watched.service, ref=watched.names.gateway)
    recorded = recorded_keys(watched.status, own if ours else None)
    return keys_in_force(service, member.selecting, recorded or member.documented_keys)


def _gateway_state(plan: FrontendPlan, watched: Watched, *, selected: bool, known: bool) -> GatewayState:
    member, gateway = watched.membership, watched.membership.gateway
    public, own = map(watched.objects.get, (plan.names.public_service, plan.names.gateway))
    pods = [pod for pod in watched.labelled_pods(names.LABEL_GATEWAY) if not finished(pod)]
    specs = [pod["spec"] for pod in (*pods, *([own["spec"]["template"]] if own else ()))]
    return GatewayState(
        selected=selected,
        exists=gateway is not None,
        way=Way.NOWHERE if public is None else Way.SHARED if shared_target(public) else Way.OWN,
        own_made=own is not None and not deleting(own),
        own_ready=watched.scaler_answers and any(map(is_ready, pods)),
        own_open=plan.keys.authentication is not None and not all(map(volume_reference, specs)),
        own_gone=own is None and not pods,
        known=known,
        asked=gateway is not None and asked_gateway(watched.scaled_object) == gateway.name,
        drained=shards.LEFT in member.written and _drain_seconds_remaining(plan, watched) <= 0,
    )


def _keys_pending(plan: FrontendPlan, watched: Watched) -> bool:
    """Whether a shared Pod may have a document of the service with other keys or none."""
    written = watched.membership.written.get(shards.DOCUMENT)
    if plan.keys.authentication is None or written is None:
        return False
    # A new operator has not asked the Pods yet, so their answers count only while keys are on their way.
    on_their_way = any(entry.reason == ProtectionReason.KEYS_PENDING for entry in watched.status.conditions)
    named = file_reference(json.loads(written).get(CLIENT_KEYS_FIELD))
    has_arrived = watched.membership.delivered and keys_mounted(plan, watched.membership)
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


def _drain_seconds_remaining(plan: FrontendPlan, watched: Watched) -> float:
    """Time until the former gateway has drained."""
    elapsed = watched.age(watched.membership.files.get(shards.LEFT))
    return LAME_DUCK + plan.scaling.drain_timeout.seconds - elapsed


def _requeue_after(step: Step, plan: FrontendPlan, watched: Watched, *, servable: bool) -> float | None:
    """Seconds after which time alone may bring the next step."""
    if not step.document:
        return 1.0  # it has left, and may join another gateway, though none of its objects changes
    if step.leaving:
        return max(1.0, _drain_seconds_remaining(plan, watched))
    if servable and not step.shared_scaler:
        return max(0.05, SCALER_DELAY - watched.membership.servable_for)
    return None

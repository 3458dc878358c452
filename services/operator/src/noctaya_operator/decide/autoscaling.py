"""Decides the inputs of a service's ScaledObject.

`precedence.py` says why an engine starts or stops. This module adds what keeps KEDA connected and accurate.

A cooldown has to keep KEDA from stopping a busy engine when its ScaledObject changes. Right after a change
KEDA may poll a scaler that it has just closed, and take the service for idle.

A service that sleeps behind an LLMGateway gets a long polling interval. Each poll costs the shared scaler
three calls, and a request wakes its service by a push anyway. Every change of a ScaledObject makes KEDA poll
at once and open a new stream. See docs/decisions/0032.
"""

from __future__ import annotations

import math
from collections.abc import Iterable, Sequence
from dataclasses import replace
from datetime import datetime
from typing import Final

from noctaya_api import names
from noctaya_api.conditions import ConditionType

from noctaya_operator.decide.orders import Orders
from noctaya_operator.decide.precedence import decide_starts_and_stops
from noctaya_operator.facts.facts import FrontendFacts
from noctaya_operator.judge.autoscaling_state import SILENCE
from noctaya_operator.kube.objects import (
    Object,
    annotations_of,
    condition_holds,
    condition_of,
    key_of,
    metadata_of,
    uid_of,
)
from noctaya_operator.kube.pods import MAIN, container_statuses, is_evicted_from_lost_node, is_ready, state_of
from noctaya_operator.plan.autoscaling import (
    DNS_SCHEME,
    POLLING_SECONDS,
    RECONNECTED,
    SAFE_COOLDOWN,
    UID_QUERY,
    Autoscaling,
    ScalerConnection,
    keda_fails,
    last_active,
    scaler_addresses,
    service_in,
    trigger_metadata,
)
from noctaya_operator.plan.frontend import FrontendPlan
from noctaya_operator.plan.turns import turn_text
from noctaya_operator.render.autoscaling import render_triggers
from noctaya_operator.watched import soonest

SLOW_POLLING_SECONDS: Final = 180
MIN_COOLDOWN: Final = 30
"""Seconds. With less, the return to the usual interval could stop a busy engine; see `safe_cooldown`."""
QUIET_PERIOD: Final = 60.0
"""Seconds for which a service must sleep with working autoscaling, so that the interval can't flap."""


def decide_autoscaling(
    facts: FrontendFacts, orders: Orders[FrontendPlan]
) -> tuple[Autoscaling, float | None]:
    """The inputs of the ScaledObject, and the seconds after which time alone may change them."""
    plan, live = orders.plan, facts.scaled_object
    connection = decide_connection(live, _scaler_pods(facts))
    connection = replace(connection, uids=_service_uids(facts))
    wanted, unfit_in = decide_starts_and_stops(facts, orders)
    wanted = replace(wanted, connection=connection, turn=turn_text(facts.turn_orders))
    wanted = replace(wanted, cooldown=safe_cooldown(plan, wanted, live, facts.now))
    wanted, requeue_after = slow_polling(wanted, facts, plan)
    wanted, recovered_in = _with_current_certificates(wanted, facts, plan)
    return wanted, soonest(requeue_after, unfit_in, recovered_in)


def decide_connection(scaled_object: Object | None, pods: Sequence[Object]) -> ScalerConnection:
    """The address form in use, or the other one if one of the scaler `pods` was lost and another is ready."""
    if scaled_object is None:
        return ScalerConnection()
    prefixed = any(address.startswith(DNS_SCHEME) for address in scaler_addresses(scaled_object))
    written = ScalerConnection(
        prefix=DNS_SCHEME if prefixed else "",
        lost=annotations_of(scaled_object).get(names.ANNOTATION_LOST_SCALER, ""),
    )
    lost = {key_of(pod).name for pod in pods if is_evicted_from_lost_node(pod)}
    if not lost or written.lost in lost or not any(map(is_ready, pods)):
        return written
    return ScalerConnection(prefix="" if prefixed else DNS_SCHEME, lost=max(lost))


def _service_uids(facts: FrontendFacts) -> dict[str, str]:
    """Keep the uids in the addresses, and give its Service's to a ready scaler that KEDA can't reach.

    Only a service at zero gets a new address: KEDA has not seen the demand, and could stop a busy replica.
    """
    live, member = facts.scaled_object, facts.membership
    written = (address.partition(UID_QUERY) for address in scaler_addresses(live))
    uids = {service_in(address): uid for address, _, uid in written if uid}
    if facts.backend.desired or not keda_fails(live):
        return uids
    own = facts.objects.get(facts.plan.names.scaler_service) if facts.scaler_answers else None
    shared = member.scaler_service if any(map(is_ready, member.scalers)) else None
    return uids | {key_of(service).name: uid_of(service) for service in (own, shared) if service}


def _with_current_certificates(
    wanted: Autoscaling, facts: FrontendFacts, plan: FrontendPlan
) -> tuple[Autoscaling, float | None]:
    """Change a trigger with mTLS once after each restart of its scaler, and once after each outage.

    KEDA's stream reconnects with the certificates of the ScaledObject's last change, even if they have
    expired. Its polls read the renewed ones, so KEDA reports no error. See docs/decisions/0077.
    Also returns the seconds until an outage counts as over.
    """
    live = facts.scaled_object
    if live is None or not any("authenticationRef" in each for each in render_triggers(plan, wanted)):
        return wanted, None
    written = max((str(each.get(RECONNECTED, "")) for each in trigger_metadata(live)), default="")
    if facts.backend.desired:
        # An awake model needs no push, and a change could make KEDA take it for idle.
        return replace(wanted, reconnected=written), None

    created = metadata_of(live)["creationTimestamp"]
    started = started_at(_scaler_pods(facts))
    restarted = started if started > created else ""
    recovered, remaining = _recovery(facts, created)
    return replace(wanted, reconnected=max(written, restarted, recovered)), remaining


def _recovery(facts: FrontendFacts, created: str) -> tuple[str, float | None]:
    """Find when the last outage of autoscaling ended, or else the seconds after which to look again."""
    autoscaling = condition_of(facts.service, ConditionType.AUTOSCALING_READY)
    if autoscaling.get("status") != "True":
        return "", QUIET_PERIOD  # this pass may turn it True, which causes no further pass
    since = str(autoscaling["lastTransitionTime"])
    if _remaining(SILENCE, created, datetime.fromisoformat(since)):
        return "", None  # it has worked from the start
    # A change makes KEDA report Ready until its next poll. The wait keeps that from causing another change.
    remaining = _remaining(QUIET_PERIOD, since, facts.now)
    return ("", remaining) if remaining else (since, None)


def _scaler_pods(facts: FrontendFacts) -> list[Object]:
    """The Pods that KEDA may be connected to for this service, in any phase."""
    label = names.LABEL_SCALER if facts.plan.aggregated else names.LABEL_GATEWAY
    return [*facts.labelled_pods(label), *facts.membership.scalers]


def safe_cooldown(plan: FrontendPlan, wanted: Autoscaling, live: Object | None, now: datetime) -> int:
    """The wanted cooldown, or `SAFE_COOLDOWN` if it is shorter and the triggers of a busy service change.

    The longer cooldown stays until the service is idle, since taking it back is a change too.
    """
    if live is None or wanted.cooldown >= SAFE_COOLDOWN:
        return wanted.cooldown
    triggers = [trigger["metadata"] for trigger in render_triggers(plan, wanted)]
    changes = _identities(triggers) != _identities(trigger_metadata(live))
    changes = changes or wanted.polling < POLLING_SECONDS
    raised = (live.get("spec") or {}).get("cooldownPeriod") == SAFE_COOLDOWN
    idle_seconds = (now - last).total_seconds() if (last := last_active(live)) else math.inf
    in_use = condition_holds(live, "Active") or idle_seconds <= SAFE_COOLDOWN
    return SAFE_COOLDOWN if (changes or raised) and in_use else wanted.cooldown


def _identities(triggers: Iterable[Object]) -> list[object]:
    """From the metadata of triggers: the address of each scaler, and all settings of each schedule."""
    return [metadata.get("scalerAddress", metadata) for metadata in triggers]


def slow_polling(
    usual: Autoscaling, facts: FrontendFacts, plan: FrontendPlan
) -> tuple[Autoscaling, float | None]:
    """The inputs with the interval that is due, and the seconds after which time alone may change it."""
    live = facts.scaled_object
    if live is None or not _may_poll_slowly(plan, usual):
        return usual, None
    started, written = started_at(facts.membership.scalers), _written_start(live)
    if written:
        remaining = _seconds_until_usual(facts, usual)
        # Only a poll clears KEDA's error, and KEDA can't apply a change without a scaler.
        failed = bool(started) and condition_of(live, "Ready").get("status") == "False"
        slow = remaining != 0 and not failed
    else:
        cooldown = min(usual.cooldown, plan.cooldown_seconds)  # a warm replica may have left early
        remaining = _seconds_until_slow(facts, live, cooldown) if started else None
        slow = remaining == 0
    slowed = replace(usual, polling=SLOW_POLLING_SECONDS, scaler_started=started or written)
    return slowed if slow else usual, remaining or None


def started_at(pods: Iterable[Object]) -> str:
    """When the youngest process in the ready Pods started; empty when none is ready.

    A failed readiness probe does not count, because it leaves KEDA's streams open.
    """
    times = []
    for pod in filter(is_ready, pods):
        times.append(metadata_of(pod).get("creationTimestamp"))
        times += [
            (state_of(entry, "running") or {}).get("startedAt") for entry in container_statuses(pod, MAIN)
        ]
    return str(max(filter(None, times), default=""))


def _may_poll_slowly(plan: FrontendPlan, usual: Autoscaling) -> bool:
    """Whether no schedule, minimum, turn, pause or move between gateways depends on KEDA's polls."""
    if not plan.placement.selected or plan.placement.step.own_scaler:
        return False
    trigger, *schedules = render_triggers(plan, usual)
    return (
        not schedules
        # A stream keeps its client certificate; once that is rejected, only polls wake the service.
        and "authenticationRef" not in trigger
        and usual.min_replicas == 0
        and usual.cooldown >= MIN_COOLDOWN
        and usual.paused_at is None
        and usual.turn is None
        and plan.scaling.activation_timeout.seconds > SLOW_POLLING_SECONDS
    )


def _written_start(live: Object) -> str:
    metadata, *_ = trigger_metadata(live) or [{}]
    return str(metadata.get(names.SCALER_METADATA_READY_SINCE, ""))


def _seconds_until_usual(facts: FrontendFacts, usual: Autoscaling) -> float | None:
    """Time until a woken service needs its first poll. An earlier write would compete with the wake."""
    pods = facts.active_pods(names.LABEL_LLMSERVICE)
    created = (metadata_of(pod).get("creationTimestamp") for pod in pods)
    return min((_remaining(usual.polling, since, facts.now) for since in created), default=None)


def _seconds_until_slow(facts: FrontendFacts, live: Object, cooldown: int) -> float | None:
    """Time until the service has been quiet for long enough; None while it is awake or KEDA fails."""
    ready, active = (condition_of(live, kind).get("status") for kind in ("Ready", "Active"))
    if (ready, active) != ("True", "False") or facts.active_pods(names.LABEL_LLMSERVICE):
        return None
    autoscaling = condition_of(facts.service, ConditionType.AUTOSCALING_READY)
    if autoscaling.get("status") != "True":
        return QUIET_PERIOD
    return max(
        _remaining(QUIET_PERIOD, autoscaling.get("lastTransitionTime"), facts.now),
        _remaining(cooldown + QUIET_PERIOD, live["status"].get("lastActiveTime"), facts.now),
    )


def _remaining(seconds: float, since: str | None, now: datetime) -> float:
    return max(0.0, seconds - (now - datetime.fromisoformat(since)).total_seconds()) if since else 0.0

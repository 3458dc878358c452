"""The timeline of one activation, from no replica to a ready one, kept in the status of the service.

A new record begins when the service has none that is going on and a replica is asked for; it ends when the
service is back at zero. Times of the Pod are taken from the Pod; for the rest the moment counts at which the
operator saw it, unless what came after it is known to have been earlier. The id, when it was asked for and
when its first answer began are the gateways' to tell, and absent when they can't be reached. The record lives
in the status, so a restart of the operator does not lose it.

Only gateways see a wake from standby, so its record is made from their lists alone.
"""

from __future__ import annotations

import dataclasses
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from typing import Any, Final

from noctaya_api import names
from noctaya_api.duration import format_duration
from noctaya_api.gateway_activations import ListedActivation
from noctaya_api.v1alpha1.llmservice_status import (
    RECENT_ACTIVATIONS,
    ActivationDurations,
    ActivationOutcome,
    ActivationRecord,
    LLMServiceStatus,
    StartWait,
)
from noctaya_core.activation_timeline import phases, swap_fields, wake_record
from noctaya_core.turns.messages import CALLED_OFF
from noctaya_service.text.log_text import safe_line

from noctaya_operator.cluster.conditions import records_of, timestamp
from noctaya_operator.kube.objects import Object, condition_holds, condition_of, key_of, metadata_of
from noctaya_operator.kube.pods import container_status, state_of

STOPPED_WHILE_LOADING: Final = (
    "scaled to zero while the engine was loading; if it needs longer, raise scaling.activationTimeout"
)
AWAITS_WEIGHTS: Final = "no replica can start until the weights are downloaded again"
BEFORE_THE_POD: Final = ("requested", "keda_told", "replicas_written")
OF_THE_POD: Final = (
    "scheduled",
    "weights_present",
    "images_pulled",
    "device_requested",
    "other_sleep_started",
    "started",
    "ready",
)
AFTER_THE_POD: Final = ("first_byte",)
TEXT_LIMIT: Final = 320
"""Characters of a supervisor's text."""
DEVICE_PHASES: Final = ("device_wait", "other_sleep")
_ROUNDING: Final = 0.01
_REST_OF_A_SECOND: Final = timedelta(milliseconds=999)

GIVEN_UP: Final = "its requests ended before the engine was awake"
FORGOTTEN: Final = "its gateway ended before the engine was awake"
MISSED_TURN: Final = "other services had their turns for as long as requests waited"


@dataclass(frozen=True, kw_only=True)
class ActivationFacts:
    """Observed state from which the activation record is updated."""

    demanded: bool
    """KEDA says that there is demand."""
    desired: int
    """Replicas asked of the Deployment."""
    ready: int
    pods: Sequence[Object]
    """Active backend Pods."""
    pulled: Mapping[str, str]
    """When the images of a Pod were there, by its name; only the kubelet's Events tell."""
    problem: str | None
    """What stands in the way, None when nothing does."""
    missed_turn: bool = False
    nodes_requested: Mapping[str, str] = dataclasses.field(default_factory=dict)
    """When an autoscaler began to add a node for a Pod, by the Pod's name."""
    gateways: Sequence[ListedActivation] = ()
    """What gateways tell of their activations."""
    was_cold: bool = False
    """The status before this one said that nothing was ready."""
    waits_for_device: bool = False
    """The container runs, but its supervisor can't start the engine yet."""
    held_since: float | None = None
    """When requests began to wait, if that was while the last replica yielded. Gateways time no drain."""
    downloading: bool = False
    """The service is kept at zero while its weights are downloaded."""
    has_failed: bool = False
    """The status has a failed start, such as one that timed out."""


def follow_activation(
    previous: ActivationRecord | None, facts: ActivationFacts, now: datetime
) -> ActivationRecord | None:
    """The record as it is now."""
    wanted = facts.demanded or facts.desired > 0
    if previous is not None and previous.resident and facts.ready > 0 and not facts.was_cold:
        return previous  # a wake that was given up has ended too, but its replica stays
    if previous is None or previous.ended is not None:
        # A backend that was ready before anybody looked was not activated now. One that was not, was:
        # the whole activation may lie between two looks.
        if not wanted or (previous is None and facts.ready > 0 and not facts.was_cold):
            return previous
        requested = now if facts.held_since is None else datetime.fromtimestamp(facts.held_since, UTC)
        previous = ActivationRecord(outcome=ActivationOutcome.IN_PROGRESS, requested=timestamp(requested))
    if not wanted and not facts.pods and facts.ready == 0:
        return _at_zero(previous, facts, now)
    if previous.resident:
        return previous
    if previous.outcome is not ActivationOutcome.IN_PROGRESS:
        return _answered(_swapped(_completed(previous, facts), facts.gateways), facts.gateways)
    return measured(_swapped(_advanced(previous, facts, now), facts.gateways, final=False))


def _at_zero(record: ActivationRecord, facts: ActivationFacts, now: datetime) -> ActivationRecord:
    """End the record of a service without replicas, unless its start goes on after a download."""
    record = _ready_for_a_gateway(record, facts.gateways)
    outcome = record.outcome
    if outcome is ActivationOutcome.IN_PROGRESS and facts.downloading:
        undone = dict.fromkeys(("pod", "replicas_written", "node_requested", *OF_THE_POD))
        wait = {"message": AWAITS_WEIGHTS, "waits_for": StartWait.WEIGHTS}
        record = measured(record.model_copy(update=undone | wait))
    if record.waits_for is StartWait.WEIGHTS and _is_awaited(record, facts):
        return record
    if outcome is ActivationOutcome.IN_PROGRESS:
        outcome = ActivationOutcome.FAILED
        if record.started is not None and record.message is None:
            if facts.has_failed:
                record = record.model_copy(update={"message": STOPPED_WHILE_LOADING})
            else:
                record = record.model_copy(update={"message": CALLED_OFF, "called_off": True})
    return record.model_copy(update={"ended": timestamp(now), "outcome": outcome})


def _is_awaited(record: ActivationRecord, facts: ActivationFacts) -> bool:
    """Tell whether requests still wait for a start that a download has interrupted. KEDA is paused for it."""
    listed = _overlapping(record, facts.gateways)
    return any(each.ended is None for each in listed) if listed else facts.downloading


def device_seconds(record: ActivationRecord) -> float:
    """The time for which a replica waited for its device, which is no part of its start."""
    return sum(seconds for phase, seconds in phases(record) if phase in DEVICE_PHASES)


def _ready_for_a_gateway(record: ActivationRecord, gateways: Sequence[ListedActivation]) -> ActivationRecord:
    """Count a start that only a gateway saw succeed: a replica may answer and yield before its next probe."""
    if record.outcome is not ActivationOutcome.IN_PROGRESS:
        return record
    if not (ready := _earliest(each.ready for each in _overlapping(record, gateways))):
        return record
    changes = {"outcome": ActivationOutcome.SUCCEEDED, "ready": ready, "message": None, "waits_for": None}
    return _answered(measured(in_order(record.model_copy(update=changes))), gateways)


def _swapped(
    record: ActivationRecord, gateways: Sequence[ListedActivation], *, final: bool = True
) -> ActivationRecord:
    """A success with the supervisor's own times for the device. A `final` one with a first byte stays."""
    if record.outcome is not ActivationOutcome.SUCCEEDED or (final and record.first_byte is not None):
        return record
    starts = list(filter(_spans_a_start, _overlapping(record, gateways)))
    if not starts:
        return record
    first = min(starts, key=lambda activation: (activation.requested, activation.id))
    return measured(in_order(record.model_copy(update=swap_fields(first))))


def _spans_a_start(activation: ListedActivation) -> bool:
    """Whether it began before the replica asked for its device. A gateway cuts the times of a later one."""
    swap, ready = activation.swap, activation.ready
    if swap is None or ready is None or activation.resident or not swap.full_start:
        return False
    seconds = swap.device_wait_seconds + swap.other_sleep_seconds + swap.wake_seconds
    return seconds < (ready - activation.requested).total_seconds() - _ROUNDING


def _completed(record: ActivationRecord, facts: ActivationFacts) -> ActivationRecord:
    """A success with what its Pod tells: the Deployment may be seen ready before the Pod is seen at all."""
    pod = _followed(record.pod, facts.pods)
    if record.outcome is not ActivationOutcome.SUCCEEDED or pod is None:
        return record
    created = str(metadata_of(pod).get("creationTimestamp") or "")
    if record.pod not in {None, key_of(pod).name} or not record.ready or not created:
        return record
    if datetime.fromisoformat(created) > datetime.fromisoformat(record.ready):
        return record  # a later replica
    times = (_pod_times(pod) | {"node_requested": facts.nodes_requested.get(key_of(pod).name)}).items()
    changes = {field: time for field, time in times if time is not None and getattr(record, field) is None}
    if not changes:
        return record
    return measured(in_order(record.model_copy(update={"pod": key_of(pod).name, **changes})))


def _answered(record: ActivationRecord, gateways: Sequence[ListedActivation]) -> ActivationRecord:
    """A record that is over, with what only gateways know, once: what it said before stays true."""
    times = gateway_times(record, gateways)
    if times is None or record.first_byte is not None:
        return record
    first_byte = times.first_byte and max(times.first_byte, record.requested, key=datetime.fromisoformat)
    changes = {"id": record.id or times.id, "first_byte": first_byte}
    if all(getattr(record, field) == value for field, value in changes.items()):
        return record
    return measured(in_order(record.model_copy(update=changes)))


def _advanced(record: ActivationRecord, facts: ActivationFacts, now: datetime) -> ActivationRecord:
    changes: dict[str, Any] = {"message": facts.problem, "waits_for": None}
    if facts.missed_turn:
        changes = {"message": MISSED_TURN, "waits_for": StartWait.TURN}
    if facts.desired > 0 and record.replicas_written is None:
        changes["replicas_written"] = timestamp(now)
    pod = _followed(record.pod, facts.pods)
    if pod is not None:
        name = key_of(pod).name
        if name != record.pod:
            record = record.model_copy(update={"pod": name, **dict.fromkeys(OF_THE_POD)})
        of_pod = _pod_times(pod) | {"images_pulled": facts.pulled.get(name)}
        changes |= {field: getattr(record, field) or time for field, time in of_pod.items()}
        # A Pod that replaces another waits for the same node.
        changes["node_requested"] = record.node_requested or facts.nodes_requested.get(name)
        # Where no request waits, no gateway times the wait for the device; the operator's view stands in.
        if facts.waits_for_device and facts.ready == 0:
            changes |= {"device_requested": record.device_requested or changes["started"], "started": None}
        elif record.device_requested is not None:
            changes["started"] = record.started or timestamp(now)
    if facts.ready > 0:
        changes["ready"] = changes.get("ready") or timestamp(now)
        changes |= {"outcome": ActivationOutcome.SUCCEEDED, "message": None, "waits_for": None}
    elif "ready" in changes:
        # The Deployment has to see it too before requests are sent there.
        changes["ready"] = None
    if (times := gateway_times(record, facts.gateways)) is not None:
        first = record.id is None or _earlier(record.requested, times.requested) != record.requested
        changes |= {
            "id": times.id if first else record.id,
            "requested": _earlier(record.requested, times.requested),
            "keda_told": _earlier(record.keda_told, times.keda_told),
            "first_byte": _earlier(record.first_byte, times.first_byte),
        }
    created = metadata_of(pod).get("creationTimestamp") if pod is not None else None
    return in_order(record.model_copy(update=changes), created=created)


def _earlier(one: str | None, other: str | None) -> str | None:
    """The earlier of two times, the first of two that are the same; None only when both are unknown."""
    return min((time for time in (one, other) if time), key=datetime.fromisoformat, default=None)


def measured(record: ActivationRecord) -> ActivationRecord:
    """The record with its durations, and with the texts that a supervisor gave made safe to show."""
    texts = {
        name: safe_line(text, limit=TEXT_LIMIT)
        for name in ("other_model", "start_reason")
        if (text := getattr(record, name))
    }
    spent = {name: format_duration(round(seconds, 3)) for name, seconds in phases(record)}
    durations = ActivationDurations.model_validate(spent) if spent else None
    return record.model_copy(update={"durations": durations, **texts})


def _followed(name: str | None, pods: Sequence[Object]) -> Object | None:
    """The Pod the record is of: a ready one, else the one followed so far, else the oldest."""

    def urgency(pod: Object) -> tuple[bool, bool, str, str]:
        ready = condition_holds(pod, "Ready")
        followed = key_of(pod).name == name
        created = str(metadata_of(pod).get("creationTimestamp") or "")
        return (not ready, not followed, created, key_of(pod).name)

    return min(pods, key=urgency, default=None)


@dataclass(frozen=True, kw_only=True)
class GatewayTimes:
    """What all gateways together tell of one activation."""

    id: str
    requested: str
    keda_told: str | None
    first_byte: str | None


def gateway_times(record: ActivationRecord, gateways: Iterable[ListedActivation]) -> GatewayTimes | None:
    """The earliest times of the gateways' activations that overlap a record. The first one gives the id."""
    overlapping = _overlapping(record, gateways)
    if not overlapping:
        return None
    first = min(overlapping, key=lambda activation: (timestamp(activation.requested), activation.id))
    return GatewayTimes(
        id=first.id,
        requested=timestamp(first.requested),
        keda_told=_earliest(activation.told for activation in overlapping),
        first_byte=_earliest(activation.first_byte for activation in overlapping),
    )


def _overlapping(record: ActivationRecord, gateways: Iterable[ListedActivation]) -> list[ListedActivation]:
    begun = datetime.fromisoformat(record.requested)
    ready = datetime.fromisoformat(record.ready) if record.ready else None
    return [
        activation
        for activation in gateways
        if (activation.ended is None or activation.ended >= begun)
        # The kubelet's time is cut to whole seconds. But a wake in that second is the next activation.
        and (
            ready is None
            or activation.requested <= ready + timedelta(seconds=0 if activation.resident else 1)
        )
    ]


def _earliest(moments: Iterable[datetime | None]) -> str | None:
    known = [moment for moment in moments if moment is not None]
    return timestamp(min(known)) if known else None


def _pod_times(pod: Object) -> dict[str, str | None]:
    scheduled, ready = condition_of(pod, "PodScheduled"), condition_of(pod, "Ready")
    waited = state_of(container_status(pod, names.CONTAINER_WAIT_FOR_PREWARM), "terminated") or {}
    engine = state_of(container_status(pod, names.CONTAINER_SERVING), "running") or {}
    return {
        "scheduled": scheduled.get("lastTransitionTime") if scheduled.get("status") == "True" else None,
        "weights_present": waited.get("finishedAt") if waited.get("exitCode") == 0 else None,
        "started": engine.get("startedAt"),
        "ready": ready.get("lastTransitionTime") if ready.get("status") == "True" else None,
    }


def in_order(record: ActivationRecord, *, created: str | None = None) -> ActivationRecord:
    """The record with its moments in order. `created` is the creation time of its Pod."""
    fields = [*BEFORE_THE_POD, "", "node_requested", *OF_THE_POD, *AFTER_THE_POD]
    times = [getattr(record, field) if field else created for field in fields]
    changes = {
        field: timestamp(moment)
        for field, time, moment in zip(fields, times, ordered(times), strict=True)
        if field and time and moment is not None and datetime.fromisoformat(time) != moment
    }
    return record.model_copy(update=changes) if changes else record


def ordered(times: Sequence[str | None]) -> list[datetime | None]:
    """Moments that never run backwards, from RFC 3339 times in their proper order; None for an unknown one.

    They come from several clocks. The operator sees a thing after it happened, and Kubernetes gives whole
    seconds. So a moment that is too late moves back, and one that is too early moves forward within its
    second. Doing it again changes nothing.
    """
    moments = [_milliseconds(time) if time else None for time in times]
    latest: datetime | None = None
    for place in reversed(range(len(moments))):
        moment = moments[place]
        if moment is None:
            continue
        end = moment if moment.microsecond else moment + _REST_OF_A_SECOND
        latest = end if latest is None else min(latest, end)
        moments[place] = min(moment, latest)
    earliest: datetime | None = None
    for place, moment in enumerate(moments):
        if moment is not None:
            earliest = moment if earliest is None else max(earliest, moment)
            moments[place] = earliest
    return moments


def _milliseconds(time: str) -> datetime:
    moment = datetime.fromisoformat(time)
    return moment.replace(microsecond=moment.microsecond // 1000 * 1000)


def with_wakes(
    records: Sequence[ActivationRecord], gateways: Iterable[ListedActivation], *, complete: bool
) -> list[ActivationRecord]:
    """The records, newest first, with the wakes that gateways list.

    `complete` says that the gateways have answered, so that a wake which none of them lists is over.
    """
    history, unlisted = list(records), complete
    for wake in group_overlapping(activation for activation in gateways if activation.resident):
        record, last = _record(wake), next(iter(history), None)
        if last is not None and last.id in {activation.id for activation in wake}:
            history[0], unlisted = _updated(last, record), False
        elif last is None or _precedes(last, wake[0].requested):
            history[:1] = [record, *([_ended(last, record.requested)] if last is not None else ())]
            unlisted = False
    if unlisted and history and history[0].resident and history[0].outcome is ActivationOutcome.IN_PROGRESS:
        history[0] = _ended(history[0], history[0].requested)
    return history


def recent(records: Sequence[ActivationRecord]) -> list[ActivationRecord]:
    """Those after the first that the status keeps. Estimates need the last cold start, so it stays."""
    kept = list(records[1 : RECENT_ACTIVATIONS + 1])
    cold = [record for record in records[RECENT_ACTIVATIONS + 1 :] if not record.resident]
    if cold and all(record.resident for record in (records[0], *kept)):
        kept[-1] = cold[0]
    return kept


def group_overlapping(activations: Iterable[ListedActivation]) -> list[list[ListedActivation]]:
    """The activations by wake or start, oldest first: each gateway that holds a request lists its own."""
    wakes: list[list[ListedActivation]] = []
    for activation in sorted(activations, key=lambda each: (each.requested, each.id)):
        if wakes and any(each.ended is None or activation.requested < each.ended for each in wakes[-1]):
            wakes[-1].append(activation)
        else:
            wakes.append([activation])
    return wakes


def _record(wake: Sequence[ListedActivation]) -> ActivationRecord:
    """One record, with the first gateway's id and request, and the earliest success."""
    first = wake[0]
    succeeded = sorted(((each.ready, each) for each in wake if each.ready), key=lambda pair: pair[0])
    furthest = succeeded[0][1] if succeeded else next((each for each in wake if not each.ended), wake[-1])
    first_byte = min((each.first_byte for each in wake if each.first_byte), default=None)
    record = wake_record(
        furthest.model_copy(update={"id": first.id, "requested": first.requested, "first_byte": first_byte})
    )
    failed = record.outcome is ActivationOutcome.FAILED
    return measured(record.model_copy(update={"message": GIVEN_UP}) if failed else record)


def _updated(stored: ActivationRecord, listed: ActivationRecord) -> ActivationRecord:
    """What is over stays as it is, apart from a first byte that has come since."""
    if not stored.resident:
        return stored
    if stored.outcome is ActivationOutcome.IN_PROGRESS:
        return listed
    if stored.ready is None or stored.first_byte is not None or listed.first_byte is None:
        return stored
    return measured(stored.model_copy(update={"first_byte": listed.first_byte}))


def _precedes(record: ActivationRecord, moment: datetime) -> bool:
    """Whether a record was over before a moment. A request that joins a cold start is no wake."""
    over = record.ended or record.ready or (record.requested if record.resident else None)
    return over is not None and datetime.fromisoformat(over) < moment


def _ended(record: ActivationRecord, time: str) -> ActivationRecord:
    if record.outcome is ActivationOutcome.IN_PROGRESS:
        record = record.model_copy(update={"outcome": ActivationOutcome.FAILED, "message": FORGOTTEN})
    return record.model_copy(update={"ended": record.ended or time})


def finished_activations(
    old: LLMServiceStatus, new: LLMServiceStatus
) -> Iterator[tuple[ActivationRecord, ActivationRecord | None]]:
    """Each activation that is over, oldest first, with its record in `old` if it was over there too."""
    known = {(each.outcome, each.requested): each for each in records_of(old)}
    for record in reversed(records_of(new)):
        if record.outcome is not ActivationOutcome.IN_PROGRESS:
            yield record, known.get((record.outcome, record.requested))

"""`noctaya wake|pin|unpin|sleep|stop SERVICE`: changing what holds for a service, and waiting for it.

Nothing but an annotation is written; the operator or the run does the rest. What another person changes at
the same time is never overwritten unseen: a change is made to the object that was read, or is decided anew.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from typing import Any, Final

from noctaya_api import names
from noctaya_api.conditions import ConditionType, ObservationReason, Phase
from noctaya_api.duration import parse_duration
from noctaya_api.keep import Keep, KeepError, asleep, awake, keep_of, time_text
from noctaya_api.v1alpha1.llmservice_status import StandbyState

from noctaya_cli.cluster.access import WRITE_ATTEMPTS
from noctaya_cli.control.interface import Control
from noctaya_cli.errors import ClusterError, Outdated
from noctaya_cli.text.status_text import state_text, window_in_force
from noctaya_cli.text.words import counted
from noctaya_cli.views.hint import Target
from noctaya_cli.views.objects import Object
from noctaya_cli.views.problems import Problem
from noctaya_cli.views.service_advice import advice_on
from noctaya_cli.views.service_view import ServiceView, view_of

INTERVAL: Final = 1.0
"""Seconds between two looks at the service while it is waited for."""
STOP_INTERVAL: Final = 0.25
DEGRADED_LIMIT: Final = 60.0
"""Seconds a service may be degraded before waiting for it ends; gateways give up after as long."""
_USUAL: Final = "5m"
"""Default of `activationTimeout` and of `scaleDownStabilization`."""


@dataclass(frozen=True, kw_only=True)
class Found:
    """A service as it is when a change is decided."""

    view: ServiceView
    spec: Object
    keep: Keep | None
    """What holds now."""
    now: datetime


@dataclass(frozen=True, kw_only=True)
class Outcome:
    """What became of a change."""

    namespace: str
    name: str
    keep: Keep | None
    """What holds from now on; None: demand decides."""
    changed: bool
    scheduled: bool = False
    """Whether the service has schedules, which apply when nothing is kept."""
    degraded: Problem | None = None
    """What its condition Degraded said before the change."""
    standby: bool = False
    """Whether the service has `scaling.standby`."""
    fallback: str = ""
    """The model that answers while the service is kept asleep; empty if there is none."""
    pin: Keep | None = None
    """What is written in place of `keep` until the model is awake; `release_pin` ends it."""


Decide = Callable[[Found], Keep | None]


class WaitFailed(ClusterError):
    """The service did not reach the requested state."""


class WaitTimeout(WaitFailed):
    """The service did not reach the requested state in time."""


def wake(lasts: float | None) -> Decide:
    """At least one replica for so many seconds; by default as long as one cold request would bring.

    What is kept longer, or with more replicas, stays so. With standby the model yields to other models'
    requests meanwhile, and a pin is left as it is.
    """

    def decide(found: Found) -> Keep:
        until = _after(found.now, _as_a_request(found.spec) if lasts is None else lasts)
        known, standby = found.keep, bool(found.view.standby_period)
        if known is None or known.asleep:
            return awake(until=until, yielding=standby)
        if known.until is None or known.until >= until or (standby and not known.yielding):
            return known
        return awake(known.replicas, until=until, yielding=standby)

    return decide


def pin(replicas: int, lasts: float | None) -> Decide:
    """At least so many replicas, for so many seconds or until it is taken back."""

    def decide(found: Found) -> Keep:
        if replicas > 1 and found.view.standby_period:
            raise ClusterError(f"{found.view.name} has standby, which allows one replica: omit --replicas")
        if replicas > found.view.maximum:
            raise ClusterError(
                f"{found.view.name} may have at most {counted(found.view.maximum, 'replica')}: "
                "raise spec.scaling.max, or pin fewer replicas"
            )
        return awake(replicas, until=_end(found.now, lasts))

    return decide


def sleep(lasts: float | None) -> Decide:
    """No replica, for so many seconds or until it is taken back."""
    return lambda found: asleep(until=_end(found.now, lasts))


def unpin(_found: Found) -> None:
    """Demand decides."""


def change(control: Control, name: str, decide: Decide, *, pin_for: float = 0) -> Outcome:
    """Write what is decided, if it is something new.

    A model that yields can't take its device from another one that is kept. So it is pinned first, for at
    most `pin_for` seconds, and the caller has to call `release_pin`.

    Raises:
        ClusterError: the service is not there, may not be changed, or the change makes no sense.
    """
    for _ in range(WRITE_ATTEMPTS):
        raw = control.service(name)
        metadata = raw.get("metadata") or {}
        stored = (metadata.get("annotations") or {}).get(names.ANNOTATION_KEEP)
        found = Found(
            view=view_of(raw),
            spec=raw.get("spec") or {},
            keep=_in_force(metadata, control.now()),
            now=control.now(),
        )
        wanted = decide(found)
        outcome = Outcome(
            namespace=found.view.namespace,
            name=name,
            keep=wanted,
            changed=wanted != found.keep or (wanted is None and stored is not None),
            scheduled=bool((found.spec.get("scaling") or {}).get("schedules")),
            degraded=found.view.degraded,
            standby=bool(found.view.standby_period),
            fallback=found.view.working_fallback,
        )
        if pin_for and outcome.standby and wanted is not None and wanted.yielding:
            limit = _after(found.now, pin_for)
            outcome = replace(outcome, pin=awake(until=min(limit, wanted.until or limit)))
        elif not outcome.changed:
            return outcome
        try:
            control.write_keep(raw, outcome.pin or wanted)
        except Outdated:
            continue
        return outcome
    raise Outdated(f"{control.target.label(outcome.namespace, name)} keeps changing; try again")


def release_pin(control: Control, outcome: Outcome) -> None:
    """Replace the pin of a wake by what was decided. A change that came in between stays."""

    def decide(found: Found) -> Keep | None:
        return outcome.keep if found.keep == outcome.pin else found.keep

    if outcome.pin is not None:
        change(control, outcome.name, decide)


def follow(
    control: Control,
    outcome: Outcome,
    *,
    timeout: float,
    clock: Callable[[], float],
    pause: Callable[[float], None],
) -> Iterator[str]:
    """A line whenever something changes, until the service is as it was wanted.

    `clock` is monotonic seconds, `pause` sleeps. Raises `WaitFailed`, `WaitTimeout`.
    """
    where, keep = control.target.label(outcome.namespace, outcome.name), outcome.pin or outcome.keep
    begun, degraded_since, last_line = clock(), None, ""
    while True:
        raw = control.service(outcome.name)
        metadata = raw.get("metadata") or {}
        now = control.now()
        if _in_force(metadata, now) != keep:
            over = keep is not None and not keep.holds(now)
            raise WaitFailed(
                f"{where}: the time of --for was over before the change took effect"
                if over
                else _overruled(where, metadata)
            )
        line, done = _look(raw, outcome, control.target)
        if line != last_line:
            last_line = line
            yield line
        if done:
            return
        view = view_of(raw)
        broken = view.degraded
        if broken is not None and broken.reason == ObservationReason.START_FAILED and view.turn:
            broken = None  # the next start waits for its turn, and may succeed
        if view.phase == Phase.LOADING or view.awaits_node:
            broken = None  # the failure is that of the start before this one
        degraded_since = (degraded_since or clock()) if broken is not None else None
        if broken is not None and degraded_since is not None and clock() - degraded_since >= DEGRADED_LIMIT:
            broken = view.problems[0] if view.node_text else broken
            advice = advice_on(view.failure or broken, view, control.target)
            said = f"\n{view.failure.message}\n" if view.failure else ": " if advice else ""
            raise WaitFailed(
                f"{where}: {broken.reason}: {broken.message}{said}{advice.action if advice else ''}"
            )
        if clock() - begun >= timeout:
            raise WaitTimeout(f"{where}: not done within {timeout:g} s; last seen: {line}")
        pause(min(INTERVAL, max(0.0, begun + timeout - clock())))


def restart_cause(service: ServiceView) -> str:
    """What starts a stopped service again without a request; empty if nothing does."""
    if service.asleep:
        return ""
    if service.keep:
        return "`noctaya wake` or `noctaya pin`"
    if window := window_in_force(service.schedule):
        return f"the schedule {window.get('name')}"
    return "spec.scaling.min" if service.minimum else ""


def follow_stop(
    control: Control,
    name: str,
    token: str,
    *,
    timeout: float,
    clock: Callable[[], float],
    pause: Callable[[float], None],
) -> Iterator[str]:
    """A line whenever something changes, until the replicas are gone. Raises `WaitTimeout`."""
    deadline, shown = clock() + timeout, ""
    while True:
        line, done = control.stop_progress(name, token)
        if line != shown:
            shown = line
            yield line
        if done:
            return
        if clock() >= deadline:
            raise WaitTimeout(f"{name}: not stopped within {timeout:g} s; last seen: {line}")
        pause(STOP_INTERVAL)


def sentence(outcome: Outcome, target: Target) -> str:
    """What holds from now on."""
    where, keep = target.label(outcome.namespace, outcome.name), outcome.keep
    if keep is None:
        causes = "its schedules and its requests" if outcome.scheduled else "its requests"
        follows = f"{where} wakes and sleeps by {causes}"
        idle = "; when idle, it goes on standby" if outcome.standby else ""
        return (
            f"{follows} again{idle}."
            if outcome.changed
            else f"{follows} already; it was not kept awake or asleep."
        )
    end = f" until {time_text(keep.until)}" if keep.until is not None else ""
    already = "" if outcome.changed else " already"
    unpin = target.hint(f"`noctaya unpin {outcome.name} -n {outcome.namespace}`")
    if keep.asleep:
        waking = "" if keep.until is not None else f"; {unpin} ends that"
        none = "no engine runs, not even on standby," if outcome.standby else "no engine runs,"
        fate = f"go to its fallback {outcome.fallback}" if outcome.fallback else "are refused"
        return f"{where} is{already} put to sleep{end}: {none} and requests {fate}{waking}."
    lasting = "" if keep.until is not None else f" until {unpin}"
    if outcome.standby and keep.yielding:
        return f"{where} is woken, and stays awake{end}{lasting} unless another model needs its device."
    if outcome.standby:
        return f"{where} is{already} kept awake{end}{lasting}; other models on its device wait meanwhile."
    replicas = f" with at least {keep.replicas} replicas" if keep.replicas > 1 else ""
    return f"{where} is{already} kept awake{replicas}{end}{lasting}."


def json_of(outcome: Outcome, *, reached: bool | None) -> dict[str, Any]:
    """The same for programs; `reached` is None when it was not waited for."""
    keep = outcome.keep
    shown = None
    if keep is not None:
        until = time_text(keep.until) if keep.until is not None else None
        shown = {"state": str(keep.state), "replicas": keep.replicas, "until": until}
        shown |= {"yielding": keep.yielding} if outcome.standby else {}
    return {
        "namespace": outcome.namespace,
        "name": outcome.name,
        "keep": shown,
        "changed": outcome.changed,
        "reached": reached,
    }


def _look(service: Object, outcome: Outcome, target: Target) -> tuple[str, bool]:
    unseen = f"the {'run' if target.local else 'operator'} has not seen it yet"
    status, view = service.get("status") or {}, view_of(service)
    keep = outcome.pin or outcome.keep
    seen = status.get("keep") or {}
    if keep is None:
        decides = "schedules and demand decide" if outcome.scheduled else "demand decides"
        return (decides, True) if not seen else (unseen, False)
    until = time_text(keep.until) if keep.until is not None else None
    known = (seen.get("state"), seen.get("replicas"), seen.get("until"))
    if known != (str(keep.state), min(keep.replicas, view.maximum), until):
        return unseen, False
    conditions = [each for each in status.get("conditions") or () if each.get("type") == ConditionType.KEPT]
    condition = conditions[0] if conditions else {}
    line = f"{view.state}: {condition.get('message') or 'on its way'}"
    reached = condition.get("status") == "True"
    if view.standby_period and not keep.asleep:
        # A replica on standby is ready too, and the pin of a wake is not worth a word.
        reached = reached and view.standby.get("state") == StandbyState.AWAKE
        doing = (
            state_text(view.standby)
            if view.standby
            else view.turn.get("message") or "its engine has not started yet"
        )
        line = f"{view.state}: {doing}"
    if view.node_text and not keep.asleep and not reached:
        line = f"{view.state}: {view.node_text}"
    elif problem := view.degraded:
        line += f" ({problem.reason}: {(view.failure or problem).message})"
    return " ".join(line.split()), reached


def _in_force(metadata: Object, now: datetime) -> Keep | None:
    try:
        keep = keep_of(metadata.get("annotations") or {})
    except KeepError:
        return None
    return keep if keep is not None and keep.holds(now) else None


def _overruled(where: str, metadata: Object) -> str:
    text = (metadata.get("annotations") or {}).get(names.ANNOTATION_KEEP)
    said = f"asks for {text!r} now" if text is not None else "has undone the change"
    return f"{where}: another command {said}"


def _end(now: datetime, lasts: float | None) -> datetime | None:
    return None if lasts is None else _after(now, lasts)


def _after(now: datetime, seconds: float) -> datetime:
    """A whole second, as the annotation has it, and none too early."""
    return (now + timedelta(seconds=seconds + 1)).replace(microsecond=0)


def _as_a_request(spec: Object) -> float:
    """Seconds a cold request keeps a service up at most, while nobody follows: it may take
    `activationTimeout` to come up, and goes after `scaleDownStabilization`."""
    return _scaling_seconds(spec, "activationTimeout") + _scaling_seconds(spec, "scaleDownStabilization")


def _scaling_seconds(spec: Object, field: str) -> float:
    scaling = spec.get("scaling") or {}
    try:
        return parse_duration(str(scaling.get(field) or _USUAL))
    except ValueError as error:
        raise ClusterError(f"spec.scaling: {error}; say how long with --for") from error

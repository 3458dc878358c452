"""`noctaya explain SERVICE`: what a service does, what is wrong, the fix, and its last cold starts. Pure."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, replace
from datetime import datetime
from typing import Any

from noctaya_api.conditions import WaitCause
from noctaya_api.gateway_services import RequestNote
from noctaya_api.v1alpha1.llmservice_status import ActivationRecord, PrewarmState, StandbyState
from noctaya_core.activation_timeline import phases
from noctaya_core.turns import Obstacle

from noctaya_cli.fit.size import Size
from noctaya_cli.text.notes import SHORTAGE_ANNOTATION
from noctaya_cli.text.sizes import size_text
from noctaya_cli.text.status_text import schedule_lines, standby_text, turn_text
from noctaya_cli.text.terminal import folded
from noctaya_cli.text.words import counted
from noctaya_cli.views.cache_copies import copies_line
from noctaya_cli.views.gateway_view import GatewayView
from noctaya_cli.views.hint import DEFAULT, Target
from noctaya_cli.views.memory import RAM
from noctaya_cli.views.next_sleep import next_sleep, sleep_sentence
from noctaya_cli.views.objects import field, integer_of
from noctaya_cli.views.problems import NO_TURN_HELPS, Problem
from noctaya_cli.views.remedies import QUEUE_FULL
from noctaya_cli.views.repair import RepairView
from noctaya_cli.views.replica_limit import ReplicaLimit, replica_limit
from noctaya_cli.views.service_advice import advice_on, local_findings
from noctaya_cli.views.service_view import DELETING, ServiceView
from noctaya_cli.views.state import State
from noctaya_cli.views.status import service_json
from noctaya_cli.views.variants import (
    FAILED,
    READY,
    draw_variants,
    tally,
)
from noctaya_cli.views.waterfall import (
    LOCAL_MEANING,
    MEANING,
    Waterfall,
    age,
    draw_former_text,
    draw_svg,
    draw_text,
    waterfall_of,
)

_DOWNLOAD_STATES: Mapping[str, str] = {
    PrewarmState.PENDING: "waiting for the download",
    PrewarmState.RUNNING: "downloading",
    PrewarmState.COMPLETE: "downloaded",
    PrewarmState.FAILED: "the download failed",
}


@dataclass(frozen=True, kw_only=True)
class Explanation:
    """Everything that `explain` shows."""

    service: ServiceView
    now: datetime
    remarks: tuple[str, ...] = ()
    """What could not be looked at, and why."""
    gateway: GatewayView | None = None
    """The gateway that it shares with other services."""
    hindrance: str = ""
    """Why a request would get no answer, where the service's status doesn't show that."""
    target: Target = DEFAULT
    """Where commands in advice have to lead."""

    @property
    def limit(self) -> ReplicaLimit | None:
        """Why it has no further replica, if it could use one."""
        limit = replica_limit(self.service, local=self.target.local)
        return limit and replace(limit, remedy=self.target.hint(limit.remedy))

    @property
    def picture(self) -> Waterfall | None:
        """The last start; None if none is on record."""
        return self._picture_of(self.service.activation) if self.service.activation else None

    @property
    def formers(self) -> list[Waterfall]:
        """The starts before it, the newest first."""
        return [self._picture_of(record) for record in self.service.former]

    @property
    def meanings(self) -> Mapping[str, str]:
        """What had happened at the end of each phase of a start."""
        return LOCAL_MEANING if self.target.local else MEANING

    def _picture_of(self, record: ActivationRecord) -> Waterfall:
        label = self.target.label(*self.service.key)
        return waterfall_of(record, service=label, now=self.now, local=self.target.local)


def draw_explanation(found: Explanation, *, width: int) -> Iterator[str]:
    """Draw the page."""
    service, local = found.service, found.target.local
    replicas = f", {service.ready} of at most {service.maximum} replicas ready"
    yield f"{found.target.label(*service.key)}: {service.state}{replicas if service.maximum > 1 else ''}"
    for label, text in facts_of(found).items():
        yield from folded(text, width=width, first=f"  {label.lower():<9}", rest=" " * 11)
    if service.stale:
        yield "  the operator has not applied its latest spec yet"
    yield ""
    yield from _problems(found, width=width)
    if service.repair and service.repair.old_log:
        yield from ("", "The end of the replaced engine's log:")
        for line in service.repair.old_log:
            yield from folded(line, width=width, first="  ", rest="    ")
    if service.variants:
        yield from ("", "Variants:", *draw_variants(service.variants, width=width))
    if (picture := found.picture) is not None:
        yield ""
        yield from draw_text(picture, width=width, meanings=found.meanings)
    elif not service.remote:
        yield from ("", "No cold start is on record.")
    if formers := found.formers:
        yield ""
        yield from draw_former_text(formers, width=width)
    if service.events:
        yield ""
        yield "Recently:"
    for each in service.events:
        # The notes of a run are whole sentences, and its reasons are names for programs.
        said = " ".join((each.note if local else f"{each.reason}: {each.note}").split())
        line = f"  {_age_of(each.at, found.now):>5} ago  {said}"
        yield line if len(line) <= width else line[: width - 1] + "…"
    for remark in found.remarks:
        yield from folded(f"({remark})", width=width, first="", rest="")


def facts_of(found: Explanation) -> dict[str, str]:
    """Say each thing that is true of the service now, under its label; the page shows the same."""
    service, now = found.service, found.now
    sleep = sleep_sentence(coming, now) if (coming := next_sleep(service, now)) else ""
    turn = _turn_line(service.turn, now) if service.turn else service.delay
    is_a_problem = any(each.is_tied_to_cache for each in service.problems)
    # Where a turn or a lost node explains the wait, a free node is still worth a line.
    is_aside = bool(service.pod_wait.get("freeNode")) and not is_a_problem
    if service.node_text and not is_aside and service.pod_wait.get("cause") != WaitCause.UNSCHEDULABLE:
        turn = ""  # a turn knows only the nodes that are there
    facts = {
        "Model": f"{service.remote.get('model')} at {service.model}" if service.remote else service.model,
        "Task": service.task,
        "Runtime": service.runtime,
        **(service.update.facts if service.update else {}),
        "Variants": tally(service.variants),
        "URL": service.url,
        "Gateway": _gateway_line(found.gateway) if found.gateway else service.gateway,
        "Fallback": service.fallback and _fallback_line(service),
        "Demand": _demand_line(found),
        "Busy": _busy_line(service),
        "Replicas": limit.message if (limit := found.limit) else "",
        "Memory": _memory_line(service),
        "Prompts": service.prompt_cache.text if service.prompt_cache else "",
        "Requests": _requests_line(service, now),
        "Limits": str(field(service.stored, "metadata", "annotations").get(SHORTAGE_ANNOTATION, "")),
        "Standby": service.standby_period and standby_line(service),
        "Kept": service.kept(now),
        "Schedule": "; ".join(schedule_lines(service.schedule)),
        # With standby the sentence names the next states itself.
        "Next" if sleep.startswith((State.STANDBY, State.ASLEEP)) else "Sleeps": sleep,
        "Node": service.node_text if service.awaits_node or service.ready or is_aside else "",
        "Turn": turn,
        "Stop": service.stopping,
        "Weights": _weights_line(service.prewarm) if service.prewarm else "",
        "Cache": copies_line(service.stored),
        "Replaced": service.repair.replacement(now) if service.repair else "",
        "Repair": _repair_line(service.repair, now) if service.repair else "",
    }
    return {label: text for label, text in facts.items() if text not in {"", "-"}}


def json_of(found: Explanation) -> dict[str, Any]:
    """Describe the service for programs."""
    service, record = found.service, found.service.activation
    return {
        **service_json(service, found.now),
        "prewarm": dict(service.prewarm) or None,
        "clients": [each.model_dump() for each in service.numbers.line.clients] if service.numbers else [],
        "problems": [_problem_json(each, found) for each in service.problems],
        "replicaLimit": limit.json if (limit := found.limit) else None,
        "promptCache": service.prompt_cache.json if service.prompt_cache else None,
        "requestNotes": [each.model_dump(by_alias=True) for each in _request_notes(service)],
        "lastFailure": dict(service.last_failure) or None,
        "lastStop": dict(service.last_stop) or None,
        "lastActivation": record.manifest() if record else None,
        "phases": dict(phases(record)) if record else {},
        "recentActivations": [{**each.manifest(), "phases": dict(phases(each))} for each in service.former],
        "events": [{"at": each.at, "reason": each.reason, "note": each.note} for each in service.events],
        "remarks": list(found.remarks),
    }


def svg_of(found: Explanation) -> str | None:
    """Draw the cold starts as an SVG file; None when none is on record."""
    return draw_svg(picture, found.formers) if (picture := found.picture) else None


def standby_line(service: ServiceView) -> str:
    """Name the state and the device of the resident engine, and how long it stays."""
    state = standby_text(service.standby) if service.standby else "no engine runs"
    if (device := service.standby.get("device")) and f"device {device}" not in state:
        state += f"; device {device}"
    period = re.sub(r"(?<=[hm])(0[ms])+$", "", service.standby_period)
    return f"{state}; stays in memory for {period} after a request"


def _problem_json(problem: Problem, found: Explanation) -> dict[str, str | None]:
    advice = advice_on(problem, found.service, found.target)
    return {
        **problem.json,
        "meaning": advice.meaning if advice else None,
        "remedy": advice.action if advice else None,
    }


def _gateway_line(gateway: GatewayView) -> str:
    services = counted(gateway.services, "service")
    return f"{gateway.name}, {gateway.url} ({services}, {gateway.ready} of {gateway.replicas} Pods ready)"


def _fallback_line(service: ServiceView) -> str:
    endpoint = field(service.stored, "spec", "endpoint")
    after, requests = endpoint.get("fallbackAfter"), integer_of(endpoint.get("requestsToWake"), 1)
    answers = "answers" if service.working_fallback else "has failed; it is to answer"
    line = f"{service.fallback} {answers} while {service.name} can't"
    line += f", after a wait of {after}" if after not in (None, "0s") else ""
    if overflow := endpoint.get("overflowAfter"):
        line += f"; it also gets requests that have waited {overflow} while {service.name} is busy"
    return line + (f"; {requests} requests within ten minutes start {service.name}" if requests > 1 else "")


def _demand_line(found: Explanation) -> str:
    if (numbers := found.service.numbers) is None:
        return ""
    if found.target.local or found.service.remote:
        return numbers.text
    total = f"{numbers.demand} at {counted(numbers.gateways, 'gateway')}"
    lingers = numbers.demand > numbers.pending
    rest = "; recent requests still count, in case their clients try again" if lingers else ""
    return f"{total} ({numbers.text}{rest})" if numbers.demand or numbers.pending else total


def _busy_line(service: ServiceView) -> str:
    """Say how much room a busy model has, how many replicas its load needs, and which client fills it."""
    if service.numbers is None or not service.ready:
        return ""
    line, needed = service.numbers.line, service.numbers.replicas_needed
    if not line.waiting and needed <= service.ready:
        return ""
    parts = [f"room for {counted(line.room, 'request')} at once"] if line.room else []
    if line.waiting and line.room and line.running < line.room:
        parts.append(f"Noctaya keeps {line.room - line.running} free, so that other clients need not wait")
    if needed > service.ready and service.maximum > 1:
        parts.append(f"the load would fill {needed} replicas")
    if client := line.heaviest:
        parts.append(f"{client.name} has the most: {client.running} running, {client.waiting} queued")
    return "; ".join(parts)


def _request_notes(service: ServiceView) -> tuple[RequestNote, ...]:
    return service.numbers.notes if service.numbers else ()


def _requests_line(service: ServiceView, now: datetime) -> str:
    """Say what was ignored or cut in requests that got an answer, how often, and when."""
    parts = []
    for note in _request_notes(service):
        elapsed = age(max(now.timestamp() - note.last_at, 0))
        parts.append(f"{note.message} ({counted(note.requests, 'request')}, the last {elapsed} ago)")
    return "; ".join(parts)


def _busy_verdict(found: Explanation) -> str:
    """Say that a model lacks room, and what would give it more; empty if it has enough."""
    numbers, limit = found.service.numbers, found.limit
    if numbers and numbers.line.waiting:
        verdict = "the model is busy, so its clients take turns"
    elif limit is None:
        return ""
    elif found.service.fallback and numbers and numbers.replicas_needed > found.service.ready:
        verdict = "the model is busy, so its fallback answers some requests"
    else:
        verdict = "the model lacks a replica"
    return f"{verdict}. {limit.remedy.removesuffix('.')}" if limit and limit.remedy else verdict


def _memory_line(service: ServiceView) -> str:
    """Say what the run counts on each device, with the measurement beside an estimate."""
    parts, seen = [], service.measured or Size()
    for name, holder in service.memory.items():
        used = seen.host if name == RAM else seen.remains if holder.on_standby else seen.device
        who = "a replica" if service.maximum > 1 else "it"
        remark = f"; {who} used {size_text(used)} after its start" if used and not holder.is_measured else ""
        where = "of" if name == RAM else "on"
        parts.append(f"{size_text(holder.size)} {where} {name} ({holder.origin}{remark})")
    return ", ".join(parts)


def _weights_line(prewarm: Mapping[str, Any]) -> str:
    state = str(prewarm.get("state") or "unknown")
    # A size beyond any disk's would not fit a float.
    done, total, rate = (
        size_text(min(count, 1 << 63)) if isinstance(count, int) and count > 0 else ""
        for count in map(prewarm.get, ("bytesDone", "bytesTotal", "bytesPerSecond"))
    )
    amount = f"{done} of {total}" if done and total else done
    parts = (
        _DOWNLOAD_STATES.get(state, state),
        amount,
        rate and f"{rate}/s",
        str(prewarm.get("message") or ""),
    )
    return ", ".join(filter(None, parts))


def _repair_line(repair: RepairView, now: datetime) -> str:
    if repair.is_only_replacement:
        return ""
    elapsed = _age_of(repair.since, now)
    when = f"for {elapsed} so far" if repair.is_going_on else f"{elapsed} ago"
    return f"{repair.message.removesuffix('.')} ({when})"


def _turn_line(turn: Mapping[str, Any], now: datetime) -> str:
    """Say who waits for whose accelerators, why, about how long, and since when."""
    reason = f"{turn['reason']}, " if turn.get("reason") else ""
    return f"{turn_text(turn, now)} ({reason}for {_age_of(str(turn.get('since')), now)} so far)"


def wake_command(service: ServiceView, target: Target) -> str:
    """Return the command, in backquotes, after which a service that is kept asleep answers again."""
    verb = "unpin" if service.keep else "wake"  # a schedule can only be overridden
    return target.hint(f"`noctaya {verb} {service.name} -n {service.namespace}`")


def _verdict(found: Explanation) -> str:
    """Say of a service with no problem, or only a rollback, whether a request would be answered."""
    service, obstacle = found.service, str(found.service.turn.get("reason"))
    wake = wake_command(service, found.target)
    # With a fallback, requests neither wait nor are refused.
    waits, refuses = (
        ("it can't answer", "it can't answer")
        if service.fallback
        else ("requests have to wait", "it refuses requests")
    )
    cases = (
        (service.phase == DELETING, "it is being deleted"),
        (service.asleep, f"{refuses} while it is kept asleep. {wake} ends that"),
        (service.state is State.UNKNOWN, "this version of noctaya doesn't know its state"),
        (service.state is State.DOWNLOADING, "it can't answer until its weights are downloaded"),
        (service.ready and service.state is not State.WAITING, ""),
        (
            service.pod_wait.get("cause") == WaitCause.AWAITING_ADMISSION,
            f"{waits} until Kueue admits its Pod",
        ),
        (service.awaits_node, f"{waits} until its Pod has a node"),
        (obstacle == Obstacle.KEPT, "it can't start while the other model is kept awake"),
        (
            obstacle == Obstacle.TOO_FEW,
            "it can't start: it would have no room even if all other models stopped",
        ),
        (obstacle in NO_TURN_HELPS, "it has not started although there was room for it"),
        (service.state is State.WAITING, f"{waits} until it has room to start"),
    )
    but = next((text for applies, text in cases if applies), "") or found.hindrance
    but = but or _busy_verdict(found)
    if service.problems:
        return f"Its update has failed, and {but}." if but else "It can answer with its last good revision."
    if failed := sum(each.state == FAILED for each in service.variants):
        rest = f"and {but}" if but else "but its other names can answer"
        return f"{counted(failed, 'variant')} failed, {rest}."
    if doubtful := sum(each.state == READY and bool(each.trouble) for each in service.variants):
        but = but or f"{counted(doubtful, 'variant')} may not answer as trained"
    if service.remote and not but:
        return "Nothing is known to be wrong. Only a request shows whether its server answers."
    return f"Nothing has failed, but {but}." if but else "Nothing is wrong."


def _problems(found: Explanation, *, width: int) -> Iterator[str]:
    service = found.service
    if service.standby.get("state") == StandbyState.DOWN:
        why = service.standby.get("message") or "a sleep failed"
        yield from folded(f"The engine was ended, because {why}.", width=width, first="", rest="")
    elif service.repairing and not (service.degraded or service.asleep):
        if service.repair and service.repair.is_only_replacement:
            yield "Its engine was replaced, and no new one has answered yet."
        else:
            yield "It is being repaired. The next start of its engine shows whether that has helped."
    elif not service.obstacles:
        yield from folded(_verdict(found), width=width, first="", rest="")
    elif service.is_refused and service.activation and not found.target.local:
        effect = "still answers" if service.ready else "a request may still start it"
        kept = f"Its spec can't be applied. Its engine stays as it was, and {effect}."
        yield from folded(kept, width=width, first="", rest="")
    for each in local_findings(service) if found.target.local else service.problems:
        elapsed = _age_of(each.since, found.now)
        since = each.since and (f"{elapsed} ago" if each is service.failure else f"for {elapsed}")
        # Only a cluster has conditions that the user can look up.
        details = ", ".join(filter(None, ("" if found.target.local else each.condition, since)))
        yield f"✖ {each.reason} ({details})" if details else f"✖ {each.reason}"
        yield from folded(each.message, width=width, first="  ", rest="  ")
        if advice := advice_on(each, service, found.target):
            yield from folded(advice.meaning, width=width, first="  ", rest="  ")
            yield from folded(f"→ {advice.action}", width=width, first="  ", rest="    ")
    # A full queue has had this remedy already.
    reasons = {each.reason for each in service.obstacles}
    if reasons and QUEUE_FULL not in reasons and (limit := found.limit) and limit.remedy:
        yield from folded(f"Besides, {limit.message}. {limit.remedy}", width=width, first="", rest="")
    if service.uses_fallback:
        meanwhile = f"Until {service.name} is awake, requests go to its fallback {service.fallback}."
        yield from folded(meanwhile, width=width, first="", rest="")


def _age_of(moment: str, now: datetime) -> str:
    try:
        return age((now - datetime.fromisoformat(moment)).total_seconds())
    except (ValueError, TypeError):  # no time, or one without a zone
        return "?"

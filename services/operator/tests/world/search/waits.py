"""The rules that nobody waits for what can't come, and their exceptions with the reason for a user."""

from __future__ import annotations

from collections.abc import Iterator
from math import inf

from noctaya_api import names
from noctaya_api.duration import parse_duration

from world import Pod
from world.outside import Defect, Weights
from world.search.manifests import field
from world.search.record import LAG, MINUTE, Broken, Departure, Record, Request

TO_LEAVE = 2 * MINUTE
TO_REPLACE = 6 * MINUTE
"""Beyond `stallTimeout`."""
TO_RECOVER = 5 * MINUTE
"""Beyond the start."""
START = Weights.load_seconds + LAG
_HIDE_THE_STATE = {"lose_node", "reboot", "kill_operator", "api_errors", "late_watch"}

Findings = Iterator[tuple[str, float, object]]
"""A rule, the moment at which it was broken, and the evidence."""


def waits_end(record: Record) -> Iterator[Broken]:
    for rule in (departures_end, hung_engines_are_replaced, models_recover):
        for title, moment, evidence in rule(record):
            yield Broken(title, record.step_at(moment), "", str(evidence))


# The rules


def departures_end(record: Record) -> Findings:
    """22. A drain or a deletion takes two minutes at most, beyond the work for the requests that it meets."""
    for departure in record.departures:
        met = [each for each in record.requests if each.sent_at < departure.began_at + LAG]
        since = max([departure.began_at, *(_worked_for_until(record, each) for each in met)])
        seconds = departure.ended_at - since
        if seconds > TO_LEAVE and not another_fault_holds_it_up(record, departure):
            yield (
                "22. a drain or a deletion doesn't end",
                since,
                f"{departure.step} took {seconds:.0f} s more",
            )


def hung_engines_are_replaced(record: Record) -> Findings:
    """23. A hung engine goes within `stallTimeout` and six minutes of a request, even if clients stay."""
    for fault in record.faults:
        if fault.step[0] != "spoil_engine" or Defect[fault.step[2]] is not Defect.NEVER_ANSWERS:
            continue
        hung = [each for each in record.requests if each.pod in record.defective and not each.answer.ok]
        if not (hung := [each for each in hung if each.ended_at > fault.began_at]):
            continue
        first = min(hung, key=lambda each: each.sent_at)
        since = max(first.sent_at, fault.began_at)
        service = record.in_force(since, since)[-1][first.name]
        stall_timeout = parse_duration(field(service, "endpoint.stallTimeout", "0s"))
        if not stall_timeout or progress_is_unseen(first.pod):
            continue
        if (seconds := (first.pod.ended_at or inf) - since) > stall_timeout + TO_REPLACE:
            yield "23. a hung engine stays", since, f"{first.pod.name} for {seconds:.0f} s"


def models_recover(record: Record) -> Findings:
    """24. Five minutes and a start after a fault has ended by itself, a model that is asked has answered."""
    for fault in record.faults:
        deadline = fault.ended_at + TO_RECOVER + START
        if not fault.ends_by_itself or not record.is_quiet(fault.ended_at, deadline):
            continue
        later = [each for each in record.requests if each.name == fault.step[1]]
        later = [each for each in later if each.ended_at > fault.ended_at]
        refused = [each for each in later if not each.answer.ok]
        is_asked = any(each.sent_at < fault.ended_at + MINUTE for each in refused)
        if is_asked and any(each.ended_at > deadline for each in refused):
            seconds = max(each.ended_at for each in refused) - fault.ended_at
            yield "24. a model stays down after its fault", deadline, f"refused after {seconds:.0f} s"


def _worked_for_until(record: Record, request: Request) -> float:
    """Find the last moment of a request at which an engine or a Job of its model had a node."""
    own = [pod for pod in record.pods if pod.labels.get(names.LABEL_LLMSERVICE) == request.name]
    workers = [
        pod for pod in own if names.LABEL_RUNTIME in pod.labels or pod.spec["restartPolicy"] != "Always"
    ]
    ends = [pod.ended_at or inf for pod in workers if pod.node and pod.placed_at <= request.ended_at]
    return min(request.ended_at, max(ends, default=0))


# The exceptions


def another_fault_holds_it_up(record: Record, departure: Departure) -> bool:
    """A node, KEDA or the operator is away too. A gateway that can't know what is under way waits."""
    faults = record.faults_in(departure.began_at, departure.ended_at)
    return any(each.step[0] in _HIDE_THE_STATE or each.step == ("outage", "keda") for each in faults)


def progress_is_unseen(pod: Pod) -> bool:
    """Your engine shows no progress during a prompt, so no program can tell a hang from a long one."""
    return "--slots" not in pod.spec["containers"][0]["args"]

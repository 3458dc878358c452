"""Decides which running replicas get no new requests, and which are replaced. Pure.

1. Clients' errors and waits raise a suspicion at a gateway, which sends a probe beside their requests.
2. If that probe fails, a notice closes the replica at all gateways.
3. Each gateway lets its running requests end, and probes again. So the last of them probes alone.
   It doesn't wait for them if the engine shows that it is stuck.
4. One answer at any gateway opens the replica again. If all gateways condemn it, it is replaced.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass
from enum import Enum, auto

from noctaya_api.gateway_services import ListedService
from noctaya_api.messages.suspects import Stage, SuspectReplica, Symptom


class Standing(Enum):
    """What all gateways together know of a replica."""

    REPORTED = auto()
    """Its probe has failed, but Noctaya may not act on that. Only the status says so."""
    ASKED = auto()
    """The notice closes it, and gateways have yet to reply. One of them may know that it answers."""
    CLOSED = auto()
    """It gets no new requests, and the status is red."""
    BROKEN = auto()
    """It has failed alone or is stuck, and is to be replaced."""


@dataclass(frozen=True)
class Case:
    """A replica whose probe has failed."""

    id: str
    address: str
    standing: Standing
    symptom: Symptom | None
    status: int | None


def symptoms_that_count(*, knows_probe: bool, limits_silence: bool) -> set[Symptom]:
    """Return the failures of a probe on which Noctaya acts.

    Args:
        knows_probe: whether the engine's family has a known API, or this revision has answered the probe.
        limits_silence: whether the service has a `stallTimeout`, and is no `command`.
    """
    if not knows_probe:
        return set()
    return {Symptom.ERRORS, Symptom.SILENCE} if limits_silence else {Symptom.ERRORS}


def examine(
    reports: Sequence[ListedService],
    *,
    replicas: Collection[str],
    closed: Mapping[str, str],
    counting: Collection[Symptom],
    has_all_gateways: bool,
) -> list[Case]:
    """Judge each running replica that a gateway suspects, or that the notice closes.

    Args:
        reports: one from each gateway that could be asked.
        replicas: host and port of those that run.
        closed: the field of that name in the notice that gateways have now.
        counting: the result of `symptoms_that_count`.
        has_all_gateways: whether each gateway that may have a request at a replica has reported.
    """
    if not all(report.can_examine for report in reports):
        counting = ()  # an older gateway would go on sending requests, so no probe could run alone
    cases = []
    for address in sorted(replicas):
        evidence = [each for report in reports for each in report.suspects if each.address == address]
        if address in closed and counting:
            case = _follow(
                address, closed[address], evidence, counting, len(reports), has_all_gateways=has_all_gateways
            )
        else:
            case = _open(evidence, counting)
        if case is not None:
            cases.append(case)
    return cases


def to_close(cases: Sequence[Case]) -> dict[str, str]:
    """Return the field `closed` of the next notice."""
    return {case.address: case.id for case in cases if case.standing is not Standing.REPORTED}


def _open(evidence: Sequence[SuspectReplica], counting: Collection[Symptom]) -> Case | None:
    failed = [each for each in evidence if each.stage is Stage.FAILED_BESIDE]
    if not failed:
        return None
    first = min(failed, key=lambda each: (each.symptom not in counting, each.id))
    standing = Standing.ASKED if first.symptom in counting else Standing.REPORTED
    return Case(first.id, first.address, standing, first.symptom, first.status)


def _follow(
    address: str,
    case_id: str,
    evidence: Sequence[SuspectReplica],
    counting: Collection[Symptom],
    gateways: int,
    *,
    has_all_gateways: bool,
) -> Case | None:
    replies = [each for each in evidence if each.id == case_id and each.stage is not Stage.FAILED_BESIDE]
    failures = [each for each in replies if _condemns(each, counting)]
    if not replies or len(replies) < gateways:
        standing = Standing.ASKED
    elif any(each.stage is Stage.CLEARED for each in replies):
        return None
    elif len(failures) == gateways and has_all_gateways:
        all_count = all(each.symptom in counting for each in failures)
        standing = Standing.BROKEN if all_count else Standing.REPORTED
    else:
        standing = Standing.CLOSED

    witness = next((each for each in (*failures, *evidence) if each.symptom), None)
    if witness is None:
        return Case(case_id, address, standing, None, None)
    return Case(case_id, address, standing, witness.symptom, witness.status)


def _condemns(reply: SuspectReplica, counting: Collection[Symptom]) -> bool:
    if Symptom.SILENCE in counting:
        return reply.is_condemned
    return reply.stage is Stage.FAILED_ALONE

"""Finds the engines that pass their health checks and have stopped answering.

The gateway gathers the evidence, and `noctaya_core.examination` judges it, as on a cluster.
"""

from collections.abc import Mapping
from dataclasses import dataclass

from noctaya_api.duration import parse_duration_ns
from noctaya_api.gateway_services import ListedService
from noctaya_api.messages.suspects import Symptom
from noctaya_api.v1alpha1.inference_runtime import Family
from noctaya_core.examination import Case, Standing, examine, symptoms_that_count, to_close

from noctaya_cli.local.facts.facts import Facts, ReplicaFacts


@dataclass(frozen=True, slots=True)
class Verdict:
    """What the gateway's numbers say of one replica."""

    case: Case | None
    is_broken: bool
    """Whether it has stopped answering, and a stop has no requests to wait for."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Examination:
    """What one reading of the gateway's numbers says of a service's replicas."""

    stats: ListedService
    verdicts: Mapping[str, Verdict]
    """For each live replica whose process has been ready, by its name."""
    closed: dict[str, str]
    """The replicas that get no new requests; see `ProbeNotice.closed`."""
    broken: Mapping[str, Case]
    """The live replicas that have to be replaced, the oldest first."""
    outdone: str | None
    """A replica that fails every request while another one works."""
    has_answered_probe: bool


def examine_replicas(facts: Facts, stats: ListedService) -> Examination:
    """Judge the replicas by numbers that have just been read."""
    examined = [each for each in facts.live if each.pid is not None and each.was_ready]
    has_answered_probe = facts.repair.has_answered_probe or any(
        each.address in stats.answered_probe and not each.is_outdated for each in examined
    )
    verdicts = {each.name: _verdict(each, facts, stats, has_answered_probe) for each in examined}
    # A replica that stops keeps its case, so that no waiting request reaches it on its way out.
    cases = {each.name: each.case for each in facts.replicas}
    cases |= {name: verdict.case for name, verdict in verdicts.items()}
    live_cases = {each.name: case for each in facts.live if (case := cases[each.name])}
    return Examination(
        stats=stats,
        verdicts=verdicts,
        closed=to_close([case for case in cases.values() if case]),
        broken={name: case for name, case in live_cases.items() if case.standing is Standing.BROKEN},
        outdone=_outdone(facts, stats),
        has_answered_probe=has_answered_probe,
    )


def _verdict(replica: ReplicaFacts, facts: Facts, stats: ListedService, has_answered_probe: bool) -> Verdict:
    if not (replica.case or stats.suspects):
        return Verdict(None, is_broken=False)
    cases = examine(
        [stats],
        replicas=[replica.address],
        closed=to_close([replica.case] if replica.case else []),
        counting=_symptoms_that_count(facts, has_answered_probe and not replica.is_outdated),
        has_all_gateways=True,
    )
    case = next(iter(cases), None)
    standing = case.standing if case else None
    is_busy = any(each.requests for each in stats.replicas if each.address == replica.address)
    is_closed_and_idle = standing is Standing.CLOSED and not is_busy
    return Verdict(case, is_broken=standing is Standing.BROKEN or is_closed_and_idle)


def _symptoms_that_count(facts: Facts, has_answered_probe: bool) -> set[Symptom]:
    plan, given = facts.plan, facts.gateway.stall_timeout
    planned = plan.endpoint.options.stall_timeout_ns
    stall_timeout = planned if given is None else parse_duration_ns(given or "0s")
    return symptoms_that_count(
        knows_probe=has_answered_probe or plan.family not in {"", Family.CUSTOM},
        limits_silence=stall_timeout > 0 and not plan.is_command,
    )


def _outdone(facts: Facts, stats: ListedService) -> str | None:
    names = {each.address: each.name for each in facts.live}
    failing = {each.address for each in stats.failing if each.lasting and each.address in names}
    overdue = [names[each] for each in stats.replicas_to_replace(facts.now.timestamp()) if each in names]
    is_last_replacement_over = len(facts.ready) == len(facts.replicas)
    return overdue[0] if overdue and is_last_replacement_over and len(failing) < len(facts.ready) else None

"""The effects of one look, as a value."""

from dataclasses import dataclass

from noctaya_core.scaling.override import Override

from noctaya_cli.local.decide.notices import Refusal, choose_notice, refusal_by_doom, refusal_by_hold
from noctaya_cli.local.decide.repair import RepairDecision, decide_repair
from noctaya_cli.local.facts.facts import Facts
from noctaya_cli.local.judge.judgment import Judgment


@dataclass(frozen=True, slots=True, kw_only=True)
class Bounds:
    """The limits within which KEDA scales from now on, and the override that the supervisor follows."""

    override: Override
    minimum: int
    pinned: int
    is_yielding: bool
    is_held: bool


@dataclass(frozen=True, slots=True, kw_only=True)
class Decision:
    """What a look changes."""

    endpoints: list[str]
    notice: str | None
    """None leaves the gateway's notice as it is."""
    ends_pause: bool
    """Whether an engine may start sooner than the last refusal has said."""
    forgets_failures: bool
    refusals: tuple[Refusal, ...]
    bounds: Bounds | None
    """None while nothing has changed that they depend on."""
    repair: RepairDecision | None
    refills: bool
    """Whether a replica that is replaced needs its successor."""
    rolls: bool
    """Whether the next outdated replica may go."""
    asks_for_turns: bool
    """Whether the room on the machine has to be decided anew."""


def decide(facts: Facts, judgment: Judgment, before: Facts | None) -> Decision:
    """Choose the effects of a look. `before` are the facts of the last look."""
    orders, news, live = facts.orders, facts.news, facts.live
    has_new_bounds = orders.is_open and (before is None or _bounds_differ(facts, before))
    has_changed = has_new_bounds or news.replicas_changed
    all_back_off = bool(live) and all(replica.is_backing_off for replica in live)

    repair = None if judgment.examination is None else decide_repair(facts, judgment.examination)
    refusals = [
        refusal_by_hold(facts) if has_new_bounds else None,
        *(refusal_by_doom(facts, doom) for doom in news.dooms),
        repair.refusal if repair else None,
    ]

    is_winding_down = facts.stop is not None or facts.turn.is_draining or facts.gateway.is_stopping
    may_replace = news.has_reading and not is_winding_down
    rolls = may_replace and any(replica.is_outdated for replica in live)
    return Decision(
        endpoints=[replica.address for replica in facts.replicas if replica.is_routable],
        notice=choose_notice(facts) if orders.is_open else None,
        ends_pause=has_changed and not all_back_off,
        forgets_failures=(has_new_bounds and judgment.is_stopping)
        or bool(repair and repair.forgets_failures),
        refusals=tuple(filter(None, refusals)),
        bounds=_bounds(facts, judgment) if has_new_bounds else None,
        repair=repair,
        refills=rolls or (may_replace and bool(repair and repair.replacement)),
        rolls=rolls,
        asks_for_turns=has_changed,
    )


def _bounds(facts: Facts, judgment: Judgment) -> Bounds:
    override = facts.override
    return Bounds(
        override=override,
        minimum=override.agenda.minimum,
        pinned=override.keep.replicas if override.keep else 0,
        is_yielding=override.keep is not None and override.keep.yielding,
        is_held=judgment.is_held,
    )


def _bounds_differ(facts: Facts, before: Facts) -> bool:
    return facts.plan is not before.plan or _sources_of_bounds(facts) != _sources_of_bounds(before)


def _sources_of_bounds(facts: Facts) -> tuple[object, ...]:
    override = facts.override
    download = facts.prewarm.state if facts.prewarm else None
    return facts.orders.is_open, override.keep, override.agenda.message, download, facts.files, facts.stop

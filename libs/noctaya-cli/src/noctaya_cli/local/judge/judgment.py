"""What the facts of a look mean. The decision and the status read the same judgment."""

from dataclasses import dataclass
from typing import Final

from noctaya_api.conditions import Phase
from noctaya_api.messages.standby import SupervisorState
from noctaya_api.v1alpha1.llmservice_status import StopState

from noctaya_cli.local.facts.facts import Facts
from noctaya_cli.local.facts.use import Use
from noctaya_cli.local.judge.examination import Examination, examine_replicas
from noctaya_cli.local.judge.phase import find_phase, prewarm_phase
from noctaya_cli.local.judge.trouble import Trouble, find_trouble

_OFF_DEVICE: Final = frozenset({SupervisorState.STANDBY, SupervisorState.WAITING})


@dataclass(frozen=True, slots=True, kw_only=True)
class Judgment:
    """The state of a service."""

    phase: Phase
    reason: str
    trouble: Trouble | None
    examination: Examination | None
    """None unless the gateway has just answered."""
    is_stopping: bool
    """Whether a `noctaya stop` is ending its replicas."""
    is_held: bool
    """Whether no replica may run: it is kept asleep, lacks weights or adapters, or is being stopped."""
    is_on_standby: bool
    """Whether the engine of its resident is on standby, or waits for its device."""
    start_limit: float | None
    """Seconds after which a start counts as failed; None while its engine is not to blame for a delay."""
    use: Use


def judge(facts: Facts) -> Judgment:
    """Judge a service."""
    gateway, files = facts.gateway, facts.files
    trouble = find_trouble(facts)
    phase, reason = find_phase(facts, trouble)
    reading = gateway.stats if facts.news.has_reading else None
    is_stopping = facts.stop is not None and facts.stop.state is StopState.STOPPING
    lacks_weights = files.holds or prewarm_phase(facts.prewarm) is not None
    is_held = is_stopping or facts.override.asleep or lacks_weights or files.awaits_adapters
    has_its_chance = facts.orders.is_open and not is_held and gateway.had_device
    return Judgment(
        phase=phase,
        reason=reason,
        trouble=trouble,
        examination=None if reading is None else examine_replicas(facts, reading),
        is_stopping=is_stopping,
        is_held=is_held,
        is_on_standby=gateway.standby is not None and gateway.standby.state in _OFF_DEVICE,
        start_limit=facts.plan.endpoint.activation_timeout if has_its_chance else None,
        use=_use(facts),
    )


def _use(facts: Facts) -> Use:
    wants_replica = facts.demand.replicas or facts.demand.is_active or facts.turn.takes_part
    is_pinned = facts.override.keep is not None and not facts.override.asleep
    has_override = is_pinned or facts.stop or facts.has_command_files
    if facts.replicas or wants_replica or has_override or facts.files.holds:
        return Use.IN_USE
    stats = facts.gateway.stats
    return Use.UNSETTLED if stats is not None and (stats.demand or stats.pending) else Use.UNUSED

"""The one model of a service that every view shows, on this machine and in a cluster. Pure.

Read leniently from the raw object: a status written by another version must still be shown.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from datetime import datetime
from typing import Any, Final

from noctaya_api.conditions import (
    ConditionType,
    FallbackReason,
    KeepReason,
    ObservationReason,
    Phase,
    Reason,
    StepReason,
)
from noctaya_api.keep import KeepState
from noctaya_api.v1alpha1.llmservice_status import (
    ActivationOutcome,
    ActivationRecord,
    StandbyState,
    StopState,
    TurnState,
)
from pydantic import ValidationError

from noctaya_cli.fit.size import Size
from noctaya_cli.text.status_text import (
    is_at_rest,
    keep_text,
    standby_text,
    turn_text,
    window_in_force,
    window_text,
)
from noctaya_cli.views.demand import GatewayNumbers, LastRequest
from noctaya_cli.views.memory import Holder
from noctaya_cli.views.objects import field, integer_of, key_of
from noctaya_cli.views.older_words import with_newer_fields
from noctaya_cli.views.origin import Origin, origin_of
from noctaya_cli.views.problems import (
    ENGINE_FAILED,
    PASSING_CAUSES,
    Problem,
    all_problems,
    conditions_in,
    describe_wait,
    is_wait_explained,
)
from noctaya_cli.views.prompt_cache import PromptCacheView
from noctaya_cli.views.remedies import CommandReason
from noctaya_cli.views.repair import RepairView, repair_of
from noctaya_cli.views.state import REMOTE_PHASE, STATE_OF_PHASE, State
from noctaya_cli.views.update import UPDATE, UpdateView, update_of
from noctaya_cli.views.variants import (
    VariantView,
    variants_of,
)
from noctaya_cli.views.waterfall import age

_HOLD_UP_A_START: Final = frozenset(
    {ObservationReason.SCHEDULING_DELAYED, CommandReason.KEDA_NOT_LISTENING, Reason.KEDA_OPERATOR_DOWN}
)
DELETING: Final = "Deleting"
"""In place of the phase of an object that is being deleted."""
_REFUSALS: Final = frozenset(StepReason) - {StepReason.PREWARM_FAILED}
DEFAULT_SLOTS: Final = 100
"""`endpoint.maxQueue` of an object that was stored before the CRD had its default."""


@dataclass(frozen=True, kw_only=True)
class Happening:
    """One Event about a service."""

    at: str
    reason: str
    note: str
    warning: bool


@dataclass(frozen=True, kw_only=True)
class ServiceView:
    """A service. `view_of` reads its object; a `Control` adds what its gateways and its run know."""

    stored: Mapping[str, Any]
    """The LLMService that it was read from."""
    namespace: str
    name: str
    phase: str
    runtime: str
    model: str
    """The source of the weights that answer. After a rollback, it may differ from the spec's."""
    ready: int
    wanted: int | None
    """`status.desiredReplicas`; None at zero, and for a model that may have only one replica."""
    maximum: int
    origin: Origin
    slots: int
    """Requests that one gateway admits."""
    stale: bool
    """True when the operator has not looked at the newest spec."""
    activation: ActivationRecord | None
    former: tuple[ActivationRecord, ...]
    """The activations before it, the newest first."""
    problems: tuple[Problem, ...]
    prewarm: Mapping[str, Any]
    keep: Mapping[str, Any]
    """`status.keep`; empty while demand decides."""
    gateway: str
    """The LLMGateway that serves its clients; empty while it has a gateway of its own."""
    turn: Mapping[str, Any]
    """`status.turn`; empty while the service neither waits for accelerators nor gives its own."""
    schedule: Mapping[str, Any]
    """`status.schedule`; empty without schedules."""
    last_failure: Mapping[str, Any]
    """`status.lastFailure`; empty once a start has succeeded, and the engine stays up."""
    last_stop: Mapping[str, Any]
    """`status.lastStop`; empty before the first `noctaya stop`."""
    task: str
    """`spec.model.task`; empty if it is unknown."""
    minimum: int
    url: str
    standby_period: str
    """`spec.scaling.standby`; empty without standby."""
    standby: Mapping[str, Any]
    """`status.standby`; empty without a resident replica."""
    leaving: bool
    """Whether a replica that is no longer wanted still finishes its requests."""
    delay: str
    """Why no replica starts, where neither a turn nor a problem says so."""
    pod_wait: Mapping[str, Any]
    """`status.podWait`; empty while each Pod has a node."""
    is_refused_in_dry_run: bool
    """Whether its condition Degraded is for a refusal that only the operator's dry run has met."""
    awaited_deletion: Mapping[str, Any]
    """`status.awaitedDeletion`; empty while no object has to go first."""
    remote: Mapping[str, Any]
    """The `url` of a remote model, and its name there as `model`; empty for any other model."""
    fallback: str
    """The model that answers while this model can't; empty if there is none, or it can't be used."""
    update: UpdateView | None = None
    """None under the policy Replace, and on this machine."""
    repair: RepairView | None = None
    variants: tuple[VariantView, ...] = ()
    numbers: GatewayNumbers | None = None
    """None if no gateway was asked, or none has answered."""
    last_request: LastRequest = LastRequest()  # noqa: RUF009 - it is frozen
    events: tuple[Happening, ...] = ()
    """The latest ones, the newest first."""
    memory: Mapping[str, Holder]
    """On this machine: what the run counts for it, by the name of each device."""
    measured: Size | None = None
    """On this machine: what a replica was seen to take after a start."""
    without_room: int = 0
    """On this machine: further replicas for which no accelerator or memory is free."""
    vendor: str = ""
    """On this machine: of its accelerators."""
    prompt_cache: PromptCacheView | None = None
    """None on a cluster, where each gateway sees only some turns of a conversation."""
    context: int | None = None
    """On this machine: tokens, unless the engine decides."""

    @property
    def key(self) -> tuple[str, str]:
        """Its namespace and name."""
        return self.namespace, self.name

    @property
    def state(self) -> State:
        """The word for what it is doing."""
        state = STATE_OF_PHASE.get(self.phase, State.UNKNOWN)
        if self.phase == DELETING:
            return State.STOPPING
        if self.is_refused and self.ready:
            state = State.STANDBY if self.standby.get("state") == StandbyState.STANDBY else State.AWAKE
        # The phase keeps the failure of an earlier start, and calls a download that waits Prewarming.
        if self.pod_wait and not self.ready and (state is not State.FAILED or self.awaits_node):
            return State.WAITING
        if state in {State.FAILED, State.DOWNLOADING, State.UNKNOWN, State.REMOTE}:
            return state
        turn, standby = self.turn.get("state"), self.standby.get("state")
        yields = turn == TurnState.GIVING and self.ready <= 1 and state is not State.ASLEEP
        if (
            self.stopping
            or yields
            or (self.asleep and self.ready)
            or (self.leaving and state is State.ASLEEP)
        ):
            return State.STOPPING
        if state is State.AWAKE or self.asleep:
            return state
        # The phase follows a request only once a replica is asked for, and does not follow a wake.
        if standby == StandbyState.WAKING or (
            state is not State.WAITING and self.numbers and self.numbers.held
        ):
            state = State.STARTING
        is_held_up = state is State.STARTING and any(
            each.reason in _HOLD_UP_A_START for each in self.problems
        )
        return (
            State.WAITING
            if is_held_up or turn == TurnState.WAITING or standby == StandbyState.WAITING
            else state
        )

    @property
    def is_refused(self) -> bool:
        """Whether the operator can't apply its spec, and so leaves its engine as it was."""
        return self.phase == Phase.DEGRADED and any(each.reason in _REFUSALS for each in self.problems)

    @property
    def awaits_node(self) -> bool:
        """Whether a Pod waits for a node that is coming, or for its admission."""
        return str(self.pod_wait.get("cause")) in PASSING_CAUSES

    @property
    def node_text(self) -> str:
        """Why a Pod has no node; empty where a turn or a failure explains all of the wait."""
        says_more = self.awaits_node or self.pod_wait.get("freeNode")
        if not says_more and is_wait_explained(self.turn, self.problems):
            return ""
        return describe_wait(self.pod_wait)

    @property
    def is_running(self) -> bool:
        """Whether it has a replica that can go to sleep."""
        return self.phase != DELETING and (self.ready > 0 or self.phase == Phase.STANDBY)

    @property
    def degraded(self) -> Problem | None:
        """The problem of its condition Degraded, unless that is only a forecast or a rollback."""
        return None if self.forecast else self._degraded

    @property
    def forecast(self) -> Problem | None:
        """The refusal of a dry run, in spite of which the service may well work."""
        return self._degraded if self.is_refused_in_dry_run and self.phase != Phase.DEGRADED else None

    @property
    def _degraded(self) -> Problem | None:
        return next((each for each in self.problems if each.condition == ConditionType.DEGRADED), None)

    def variant(self, name: str) -> VariantView | None:
        """Find the variant of this name."""
        return next((each for each in self.variants if each.name == name), None)

    def notes(self, now: datetime) -> list[str]:
        """Say what it waits for or is busy with, beyond its state."""
        standby = "" if is_at_rest(self.standby) else standby_text(self.standby)
        turn = turn_text(self.turn, now) if self.turn else self.delay
        if node := self.node_text:
            turn = node if self.awaits_node or self.ready else ""  # otherwise the cause is a problem
        repair = self.repair.note(now) if self.repair else ""
        return list(filter(None, (repair, self.stopping, standby, self._shortfall, turn)))

    @property
    def _shortfall(self) -> str:
        if not 0 < self.ready < (self.wanted or 0):
            return ""
        cause = "; no accelerator or memory is free for more" if self.without_room else ""
        return f"{self.wanted} replicas wanted, {self.ready} ready{cause}"

    @property
    def asleep(self) -> bool:
        """Whether it is kept asleep, by hand or by a schedule."""
        return (self.keep or window_in_force(self.schedule)).get("state") == KeepState.ASLEEP

    @property
    def stopping(self) -> str:
        """What a `noctaya stop` is doing; empty while none goes on."""
        going_on = self.last_stop.get("state") in (StopState.DRAINING, StopState.STOPPING)
        return str(self.last_stop.get("message") or "stopping") if going_on else ""

    @property
    def repairing(self) -> str:
        """What a repair is doing; empty while none goes on."""
        return self.repair.message if self.repair and self.repair.is_going_on else ""

    @property
    def failure(self) -> Problem | None:
        """The problem that holds the engine's own error line."""
        return next((each for each in self.problems if each.reason == ENGINE_FAILED), None)

    @property
    def working_fallback(self) -> str:
        """Its fallback, unless that is known to fail."""
        return "" if self.numbers and self.numbers.fallback_failure else self.fallback

    @property
    def uses_fallback(self) -> bool:
        """Whether new requests go to its fallback. An engine that fails gets them until it is closed."""
        if not self.working_fallback or self.state is State.AWAKE or self.phase == DELETING:
            return False
        if self.state is State.FAILED and self.ready:
            return self.numbers is not None and self.numbers.has_open_replica is False
        return True

    @property
    def paused(self) -> bool:
        """Whether KEDA is to leave it alone, and so may not listen: asleep, without weights, remote, in a
        turn, or by hand."""
        return (
            self.phase in {Phase.PREWARMING, REMOTE_PHASE}
            or self.asleep
            or bool(self.stopping)
            or self.turn.get("state") == TurnState.GIVING
            or any(each.reason == Reason.SCALED_OBJECT_PAUSED for each in self.problems)
        )

    @property
    def obstacles(self) -> tuple[Problem, ...]:
        """Its problems except for a rollback or a missing metric, which keep no request from its answer."""
        return tuple(
            each for each in self.problems if each.condition != UPDATE and each.reason != Reason.HPA_NOT_READY
        )

    @property
    def problem(self) -> Problem | None:
        """The first thing to look at."""
        return next(iter(self.obstacles or self.problems), None)

    def cold_start(self, now: datetime) -> str:
        """The last cold start in short: `12.3s`, `12.3s so far`, `failed`, `called off`, `-`."""
        return _duration_text(self.last_record(resident=False), now)

    def last_wake(self, now: datetime) -> str:
        """The same for the last activation that began on standby."""
        record = self.last_record(resident=True)
        return _duration_text(record, now) + (" (full start)" if record and record.started else "")

    def last_record(self, *, resident: bool) -> ActivationRecord | None:
        """The newest activation that began on standby, or the newest that began at zero."""
        records = (self.activation, *self.former)
        return next((each for each in records if each is not None and each.resident == resident), None)

    def kept(self, now: datetime) -> str:
        """What overrides demand, in short: `awake`, `nights: asleep, 25m left`, or a dash."""
        if self.keep:
            said = keep_text(self.keep)
        elif window := window_in_force(self.schedule):
            said = window_text(window)
        else:
            return "-"
        try:
            left = (datetime.fromisoformat(str((self.keep or self.schedule)["until"])) - now).total_seconds()
        except (KeyError, ValueError, TypeError):
            return said
        return f"{said}, {age(left)} left"


def view_of(service: Mapping[str, Any]) -> ServiceView:
    """The view of a raw LLMService."""
    metadata, spec = field(service, "metadata"), field(service, "spec")
    status, endpoint = with_newer_fields(field(service, "status")), field(spec, "endpoint")
    source = field(spec, "model", "source")
    generation, going = metadata.get("generation"), bool(metadata.get("deletionTimestamp"))
    messages = {str(each.get("reason")): str(each.get("message") or "") for each in conditions_in(status)}
    namespace, name = key_of(service)
    update = update_of(status)
    old_source = update.old_source if update else ""
    return ServiceView(
        stored=service,
        memory={},
        leaving=KeepReason.FALLING_ASLEEP in messages,
        delay=messages.get(Reason.PENDING, ""),
        namespace=namespace,
        name=name,
        phase=DELETING if going else str(status.get("phase") or "Unknown"),
        runtime=str(status.get("resolvedRuntime") or "-"),
        model=old_source or str(source.get("uri") or "-"),
        update=update,
        repair=repair_of(status),
        variants=variants_of(service),
        task=str(field(spec, "model").get("task") or ""),
        ready=integer_of(status.get("replicas")),
        wanted=integer_of(status.get("desiredReplicas")) or None,
        origin=origin_of(service),
        maximum=integer_of(field(spec, "scaling").get("max"), 1),
        slots=integer_of(endpoint.get("maxQueue"), DEFAULT_SLOTS),
        stale=bool(generation) and status.get("observedGeneration", generation) != generation,
        activation=_activation(status.get("lastActivation")),
        former=_former(status),
        # What its conditions say while its objects go one after the other is true and no trouble.
        problems=() if going else all_problems(status),
        pod_wait=field(status, "podWait"),
        is_refused_in_dry_run=bool(status.get("refusedInDryRun")),
        awaited_deletion=field(status, "awaitedDeletion"),
        remote=field(spec, "remote"),
        fallback="" if FallbackReason.IGNORED in messages else str(endpoint.get("fallback") or ""),
        prewarm=field(status, "prewarm"),
        keep=field(status, "keep"),
        gateway=str(status.get("gateway") or ""),
        turn=field(status, "turn"),
        schedule=field(status, "schedule"),
        last_failure=field(status, "lastFailure"),
        last_stop=field(status, "lastStop"),
        minimum=integer_of(field(spec, "scaling").get("min")),
        url=str(status.get("endpointURL") or ""),
        standby_period=str(field(spec, "scaling").get("standby") or ""),
        standby=field(status, "standby"),
    )


def _duration_text(record: ActivationRecord | None, now: datetime) -> str:
    if record is None:
        return "-"
    begun = datetime.fromisoformat(record.requested)
    if record.ready is not None:
        return f"{(datetime.fromisoformat(record.ready) - begun).total_seconds():.1f}s"
    if record.outcome is ActivationOutcome.IN_PROGRESS:
        return f"{(now - begun).total_seconds():.1f}s so far"
    return "called off" if record.called_off else "failed"


def _former(status: Mapping[str, Any]) -> tuple[ActivationRecord, ...]:
    raw = status.get("recentActivations")
    found = map(_activation, raw if isinstance(raw, list) else [])
    return tuple(each for each in found if each is not None)


def _activation(raw: object) -> ActivationRecord | None:
    if not isinstance(raw, Mapping):
        return None
    try:
        return ActivationRecord.model_validate(raw)
    except ValidationError:
        return None

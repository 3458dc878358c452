"""Decides when a running replica gets a probe, and what the gateway reports about it (rule G22).

Nothing here reads a clock or a socket. Clients only raise a suspicion, and only a notice closes a replica.
The caller notes how requests end. While there are `cases`, it sends the probes that are `due`, and records
their results. It also records the signs of progress that these replicas show.
"""

from __future__ import annotations

import math
import secrets
from collections import defaultdict
from collections.abc import Callable, Hashable, Mapping
from dataclasses import dataclass, field
from enum import Enum, auto
from http import HTTPStatus
from typing import Final, Generic

from noctaya_api.gateway_services import FailingReplica
from noctaya_api.messages.probe import BROKEN
from noctaya_api.messages.suspects import Stage, SuspectReplica, Symptom

from noctaya_gateway.backends.streaks import AVOIDED_AFTER, STALE_AFTER, Replica, Streaks

SILENT_SECONDS: Final = 60.0
"""Clients' waits raise a suspicion at this sum, and a probe beside them may be silent for as long."""
PAUSE_SECONDS: Final = 10.0
"""The least time from a probe to that of the next suspicion, and the longest pause between two tries."""
RECENT_SECONDS: Final = 5.0
"""Output that is no older than this refutes another gateway's suspicion."""
TRIES_BESIDE: Final = 3
"""How often a probe must fail beside running requests, since one of them may have filled a shared context."""
FULL_SECONDS: Final = 300.0
"""Without `stallTimeout`, how long a closed replica without requests may say that it is full."""
UNSEEN_SECONDS: Final = 900.0
"""How long a verdict waits for work whose end the gateway can't see: a WebSocket or a background response."""
SLOWER_STEP: Final = 3
"""A step of inference may take so many times as long as the longest before it, even beyond `stallTimeout`."""

NOT_YET: Final = frozenset((408, 429, 503, 504))
"""The statuses of an engine that still loads or is full, and of a proxy that has given up waiting for it."""
BACKEND_FAILED: Final = 424
"""How TEI and TGI report failed inference. A healthy TEI also gives it for a task that its model lacks, so it
is recorded only for a replica that fails its health checks too."""


def is_error(status: int | None) -> bool:
    """Tell whether a status blames the engine, and not the request."""
    if status is None or status == HTTPStatus.NOT_IMPLEMENTED:
        return False
    return status == BROKEN or status >= HTTPStatus.INTERNAL_SERVER_ERROR


class Activity(Enum):
    """What a suspected replica is doing."""

    AWAY = auto()
    """It doesn't run or answers no health check, is on standby, or drains for a turn."""
    SAVING = auto()
    """It saves or restores a conversation, and answers nobody meanwhile."""
    BUSY = auto()
    """It runs a client's request."""
    MIXED = auto()
    """It runs a client's request, and has others that may be idle."""
    CONNECTED = auto()
    """It has only requests that may be idle, such as WebSockets."""
    IDLE = auto()


class Sign(Enum):
    """What an engine shows of its work, apart from output."""

    MOVED = auto()
    STILL = auto()
    """Nothing has moved, although a step of inference would have shown."""
    UNKNOWN = auto()


@dataclass
class _Progress:
    """The signs of one replica since it was suspected."""

    still_since: float = math.inf
    still_until: float = -math.inf

    def note(self, sign: Sign, now: float) -> float:
        """Take a sign. Return the seconds of the step that it ends, or 0."""
        if sign is Sign.STILL:
            self.still_since = min(self.still_since, now)
            self.still_until = now
            return 0.0
        step = max(0.0, now - self.still_since) if sign is Sign.MOVED else 0.0
        self.forget_stillness()
        return step

    def forget_stillness(self) -> None:
        self.still_since = math.inf
        self.still_until = -math.inf

    def has_stopped(self, closed_at: float, stall_timeout: float, longest_step: float) -> bool:
        patience = max(stall_timeout, SLOWER_STEP * longest_step)
        return self.still_until - max(self.still_since, closed_at) >= patience


@dataclass(eq=False)
class Attempt(Generic[Replica]):
    """One probe on its way."""

    replica: Replica
    is_disturbed: bool
    """Whether a client's request has run beside it."""


@dataclass
class _Case(Generic[Replica]):
    """A replica that is suspected or closed."""

    id: str
    raised_at: float
    """When clients last gave a cause, or when the notice closed the replica."""
    due_at: float
    looked_at: float
    stage: Stage | None = None
    """None until a probe has failed or a notice has come."""
    symptom: Symptom | None = None
    status: int | None = None
    attempt: Attempt[Replica] | None = None
    earlier: Attempt[Replica] | None = None
    """A silent probe that keeps its place in the engine's queue. Only its answer counts."""
    tries: int = 0
    unanswered_since: float = math.inf
    full_status: int | None = None
    """With which the engine has put off the last probe."""
    is_alone: bool = False
    has_waits: bool = False
    """Whether clients have waited in vain, and not only got errors."""
    longest_wait: float = 0.0
    progress: _Progress = field(default_factory=_Progress)
    is_stuck: bool = False
    """Whether it is closed, and has made no progress for `stallTimeout`."""

    @property
    def is_closed(self) -> bool:
        return self.stage in (Stage.CLOSED, Stage.FAILED_ALONE)

    def start_over(self, now: float) -> None:
        """Make a new probe due, whose silence counts from zero."""
        self.earlier = self.earlier or self.attempt
        self.attempt = None
        self.due_at = now
        self.unanswered_since = math.inf
        self.full_status = None

    def fail(self, symptom: Symptom, status: int | None) -> None:
        self.symptom = symptom
        self.status = status
        if self.is_alone:
            self.stage = Stage.FAILED_ALONE
        elif not self.is_closed:
            self.stage = Stage.FAILED_BESIDE
            self.due_at = math.inf


@dataclass(slots=True)
class _History:
    """What is known of a replica since it became ready."""

    output_at: float = -math.inf
    waited: float = 0.0
    """The seconds for which requests have waited in vain since then."""
    probed_at: float = -math.inf
    background_at: float = -math.inf
    has_answered_client: bool = False
    longest_step: float = 0.0
    """The longest time without progress after which it went on, in any suspicion."""
    has_answered_probe: bool = False
    cleared_id: str = ""
    """Its last suspicion, whose notice may still be on the way."""


@dataclass
class _Death(Generic[Replica]):
    """An engine has died at a request before its first answer. This outlasts its restart."""

    replica: Replica
    back_at: float | None = None
    is_repeated: bool = False
    """Whether it has come back, and has died again without an answer."""


class Suspicions(Generic[Replica]):
    """One gateway's evidence on the replicas of a service. `str` of a replica gives its host and port."""

    __slots__ = ("_death", "_histories", "_new_id", "_noticed", "cases", "has_control_plane", "streaks")

    def __init__(self, new_id: Callable[[], str] = lambda: secrets.token_hex(8)) -> None:
        self.has_control_plane = False
        """Whether an operator or a run reads the reports."""
        self.streaks: Streaks[Replica] = Streaks()
        self.cases: dict[Replica, _Case[Replica]] = {}
        self._histories: defaultdict[Replica, _History] = defaultdict(_History)
        self._noticed: Mapping[Replica, str] = {}
        self._new_id = new_id
        self._death: _Death[Replica] | None = None

    # What clients see

    def note_output(self, replica: Replica, now: float, client: Hashable = None, checksum: int = 0) -> None:
        """Note tokens or a whole answer of the model."""
        history = self._histories[replica]
        history.has_answered_client = True
        self._death = None
        history.output_at = now
        history.waited = 0.0
        if self.streaks.open:
            self.streaks.note_output(replica, client, checksum)
        if self.cases and replica in self.cases:
            self.record_sign(replica, Sign.MOVED, now)
            self.streaks.excused.add(replica)
            self._clear(replica)

    def note_error(
        self, replica: Replica, status: int, now: float, client: Hashable = None, checksum: int = 0
    ) -> None:
        """Note a server error, also one inside a stream."""
        self.streaks.note_error(replica, status, now, client, checksum)
        count = self.streaks.open[replica].count
        # A model that is seldom asked may sleep again before its third error.
        is_first_result = count == 1 and not self._histories[replica].has_answered_client
        if count % AVOIDED_AFTER == 0 or (is_first_result and self.has_control_plane):
            self._suspect(replica, now, has_waits=status == HTTPStatus.GATEWAY_TIMEOUT)

    def note_wait(self, replica: Replica, sent_at: float, now: float) -> None:
        """Note a request that was given up while it waited for output."""
        history = self._histories[replica]
        seconds = now - max(sent_at, history.output_at)
        history.waited += seconds
        if history.waited >= SILENT_SECONDS:
            history.waited = 0.0
            self._suspect(replica, now, has_waits=True)
            case = self.cases[replica]
            case.longest_wait = max(case.longest_wait, seconds)

    def note_unwell(self, replica: Replica, now: float) -> None:
        """Note that a replica which was ready keeps answering its health checks with an error."""
        if replica not in self.cases:
            self._suspect(replica, now, has_waits=False)

    def note_ready(self, replica: Replica, now: float) -> None:
        """Note a passed health check. An engine that has died before its first answer gets a probe."""
        death = self._death
        if death is not None and death.replica == replica and death.back_at is None:
            death.back_at = now
            self._suspect(replica, now, has_waits=False)

    def note_background(self, replica: Replica, now: float) -> None:
        """Note that the engine has accepted work which it does without a connection."""
        self._histories[replica].background_at = now

    def forget(self, replica: Replica) -> None:
        """Forget a replica that has left or is not ready. A closed address stays closed until it answers."""
        self._note_death(replica)
        self.streaks.forget(replica)
        self._histories.pop(replica, None)
        self._drop_evidence(replica)

    # The notice and the probes

    def follow(self, closed: Mapping[Replica, str], now: float) -> None:
        """Go on with the field `closed` of the present notice."""
        for replica in self._noticed.keys() - closed.keys():
            self.cases.pop(replica, None)
        for replica, case_id in closed.items():
            if self._noticed.get(replica) != case_id:
                self._close(replica, case_id, now)
        self._noticed = dict(closed)

    def due(
        self, activity: Callable[[Replica], Activity], now: float, *, stall_timeout: float
    ) -> list[Attempt[Replica]]:
        """Judge the silent probes, and return those to send now. `stall_timeout` is 0 if there is none."""
        attempts = []
        for replica, case in list(self.cases.items()):
            doing = activity(replica)
            is_stale = not case.is_closed and now - case.raised_at >= STALE_AFTER
            if doing is Activity.AWAY or is_stale:
                self._drop_evidence(replica)
            elif doing is Activity.SAVING:
                case.unanswered_since += now - case.looked_at
                case.progress.forget_stillness()
                case.is_stuck = False
            elif attempt := self._advance(replica, doing, now, stall_timeout):
                attempts.append(attempt)
            case.looked_at = now
        return attempts

    def awaits(self, attempt: Attempt[Replica]) -> bool:
        """Tell whether the result of a probe still matters. If not, the caller hangs up."""
        case = self.cases.get(attempt.replica)
        return case is not None and attempt in (case.attempt, case.earlier)

    def record(self, attempt: Attempt[Replica], status: int | None, now: float) -> None:
        """Take the status of a probe's response; None if no connection could be made."""
        if not self.awaits(attempt):
            return
        replica = attempt.replica
        case = self.cases[replica]
        if status is not None and HTTPStatus.OK <= status < HTTPStatus.MULTIPLE_CHOICES:
            self.record_sign(replica, Sign.MOVED, now)
            self.note_answered_probe(replica, now)
            self.streaks.excused.add(replica)
            self._clear(replica)
            return
        if attempt is case.earlier:
            case.earlier = None
            return

        self.streaks.excused.discard(replica)
        case.attempt = None
        case.tries += 1
        case.due_at = now + min(case.tries, PAUSE_SECONDS)
        case.full_status = status if status in NOT_YET else None
        if status in NOT_YET:
            return
        case.unanswered_since = math.inf
        if status is None:  # the health check deals with an engine that has died
            return
        if not (is_error(status) or status == BACKEND_FAILED):
            self._death = None
            self._clear(replica)
        elif not attempt.is_disturbed or case.tries >= TRIES_BESIDE:
            case.fail(Symptom.ERRORS, status)

    def record_failed_form(self, replica: Replica) -> None:
        """Note that a probe got its answer only after another form of the same task had failed."""
        streak = self.streaks.open.get(replica)
        if streak is not None and not self._histories[replica].has_answered_client:
            streak.is_confirmed = True

    def record_sign(self, replica: Replica, sign: Sign, now: float) -> None:
        """Take a reading of an engine's progress."""
        if (case := self.cases.get(replica)) is not None:
            history = self._histories[replica]
            history.longest_step = max(history.longest_step, case.progress.note(sign, now))

    def note_answered_probe(self, replica: Replica, now: float) -> None:
        """Note the answer to a probe, which may also be that of an update."""
        history = self._histories[replica]
        history.has_answered_probe = True
        self._death = None
        history.output_at = now
        history.waited = 0.0

    # What follows from them

    @property
    def closed(self) -> list[Replica]:
        """The replicas that get no new requests."""
        return [replica for replica, case in self.cases.items() if case.is_closed]

    def suspects(self) -> tuple[SuspectReplica, ...]:
        """Return the report's field `suspects`."""
        entries = {
            replica: SuspectReplica(address=str(replica), id=case_id, stage=Stage.CLEARED)
            for replica, case_id in self._noticed.items()
        }
        for replica, case in self.cases.items():
            if case.stage is not None and (case.is_closed or replica not in entries):
                entries[replica] = SuspectReplica(
                    address=str(replica),
                    id=case.id,
                    stage=case.stage,
                    symptom=Symptom.SILENCE if case.is_stuck else case.symptom,
                    status=case.status,
                    stuck=case.is_stuck,
                )
        return tuple(entries.values())

    def failing(self, now: float) -> tuple[FailingReplica, ...]:
        """Return the report's field `failing`. It leaves out errors that a probe may be about to excuse."""
        undecided = {
            replica
            for replica, case in self.cases.items()
            if case.stage is None and not self._histories[replica].cleared_id
        }
        of_streaks = tuple(
            FailingReplica(
                address=str(replica),
                errors=streak.count,
                seconds=int(streak.last - streak.first),
                status=streak.status,
                answered_elsewhere=streak.answered_elsewhere,
                confirmed=streak.is_confirmed,
            )
            for replica, streak in self.streaks.recent(now).items()
            if streak.answered_elsewhere or replica not in undecided
        )
        return of_streaks or self._failing_by_death(now)

    def longest_wait(self) -> int:
        """Count the seconds of the longest wait in vain whose probe has no result yet."""
        return int(max((each.longest_wait for each in self.cases.values() if each.stage is None), default=0))

    def answered_probe(self) -> tuple[str, ...]:
        """Return the report's field `answered_probe`."""
        return tuple(str(replica) for replica, each in self._histories.items() if each.has_answered_probe)

    def _note_death(self, replica: Replica) -> None:
        death = self._death
        has_come_back = death is not None and death.replica == replica and death.back_at is not None
        streak = self.streaks.open.get(replica)
        is_cut = streak is not None and streak.status == HTTPStatus.BAD_GATEWAY
        if is_cut and self.has_control_plane and not self._histories[replica].has_answered_client:
            self._death = _Death(replica, is_repeated=has_come_back)
        elif death is not None and has_come_back:
            death.is_repeated = True

    def _failing_by_death(self, now: float) -> tuple[FailingReplica, ...]:
        death = self._death
        if death is None or death.back_at is None:
            return ()
        if not death.is_repeated or now - death.back_at >= STALE_AFTER:
            return ()
        entry = FailingReplica(
            address=str(death.replica),
            errors=1,
            seconds=0,
            status=HTTPStatus.BAD_GATEWAY,
            answered_elsewhere=False,
            confirmed=True,
        )
        return (entry,)

    def _suspect(self, replica: Replica, now: float, *, has_waits: bool) -> None:
        due_at = max(now, self._histories[replica].probed_at + PAUSE_SECONDS)
        case = self.cases.get(replica)
        if case is None:
            self.cases[replica] = _Case(self._new_id(), raised_at=now, due_at=due_at, looked_at=now)
        elif not case.is_closed:
            case.raised_at = now
            case.due_at = min(case.due_at, due_at)
        self.cases[replica].has_waits |= has_waits

    def _clear(self, replica: Replica) -> None:
        self._histories[replica].cleared_id = self.cases.pop(replica).id

    def _drop_evidence(self, replica: Replica) -> None:
        case = self.cases.pop(replica, None)
        if case is not None and case.is_closed:
            self.cases[replica] = _Case(case.id, case.raised_at, -math.inf, case.looked_at, Stage.CLOSED)

    def _close(self, replica: Replica, case_id: str, now: float) -> None:
        history = self._histories.get(replica, _History())
        case = self.cases.get(replica) or _Case(case_id, raised_at=now, due_at=now, looked_at=now)
        is_refuted = history.cleared_id == case_id or now - history.output_at <= RECENT_SECONDS
        if case.stage is None and is_refuted:
            return
        case.id = case_id
        case.stage = Stage.CLOSED
        case.raised_at = now
        case.due_at = now
        case.is_alone = False
        case.is_stuck = False
        self.cases[replica] = case

    def _advance(
        self, replica: Replica, doing: Activity, now: float, stall_timeout: float
    ) -> Attempt[Replica] | None:
        """Bring a case up to date, and return its next probe if that is due."""
        case = self.cases[replica]
        history = self._histories[replica]
        connected_since = case.raised_at if doing in (Activity.CONNECTED, Activity.MIXED) else -math.inf
        has_unseen_work = now < max(connected_since, history.background_at) + UNSEEN_SECONDS
        is_busy = doing in (Activity.BUSY, Activity.MIXED)
        has_work = is_busy or has_unseen_work
        may_be_stuck = case.is_closed and stall_timeout > 0 and not has_unseen_work
        has_stopped = case.progress.has_stopped(case.raised_at, stall_timeout, history.longest_step)
        case.is_stuck = may_be_stuck and has_stopped
        if not (case.is_closed or is_busy or case.attempt):
            case.progress.forget_stillness()  # an idle engine stands still too, and that is no step

        is_alone = case.is_closed and not has_work
        if is_alone and not case.is_alone:
            case.start_over(now)
        case.is_alone = is_alone
        if has_work and not case.has_waits:
            # Else one client's errors would close a replica that is busy with another's long prompt.
            case.unanswered_since += now - case.looked_at

        if now - case.unanswered_since >= _patience(case, stall_timeout):
            # An engine without work is not full, whatever it says.
            symptom = Symptom.ERRORS if is_error(case.full_status) and not has_work else Symptom.SILENCE
            if is_alone and symptom is Symptom.SILENCE and not stall_timeout:
                self._clear(replica)
                return None
            case.fail(symptom, case.full_status)
            case.unanswered_since = math.inf
            if is_alone:
                case.start_over(now)

        if case.attempt is not None:
            case.attempt.is_disturbed |= has_work
        elif now >= case.due_at:
            case.attempt = Attempt(replica, is_disturbed=has_work)
            case.unanswered_since = min(case.unanswered_since, now)
            history.probed_at = now
            return case.attempt
        return None


def _patience(case: _Case[Replica], stall_timeout: float) -> float:
    """Return the seconds for which probes may be silent or put off."""
    if not case.is_alone:
        return SILENT_SECONDS
    return stall_timeout or (FULL_SECONDS if case.full_status else SILENT_SECONDS)

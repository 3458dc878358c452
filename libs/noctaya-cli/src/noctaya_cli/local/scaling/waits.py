"""Why a service waits for room on this machine, in words, and for how long. Pure."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from datetime import UTC, datetime
from typing import Final

from noctaya_api._shared.turns.gateways import TurnNotice
from noctaya_api._shared.turns.messages import (
    MAX_NAMES,
    describe_turn,
    describe_wait,
    expected_at,
    waiting_notice,
)
from noctaya_api.keep import time_text
from noctaya_api.turns import Obstacle, Turn, Wait
from noctaya_api.v1alpha1.llmservice_status import TURN_SERVICES, TurnState, TurnStatus

from noctaya_cli.local.plan.scaling_policy import Keeper

ACCELERATORS: Final = "accelerators"
MEMORY: Final = "memory"


@dataclass(frozen=True, slots=True, kw_only=True)
class Cause:
    """What a wait is about, beyond what the rules of turns know."""

    shortage: str = ""
    """The memory that is missing, such as `6.1 GiB more on GPU 0`."""
    kept_by: Mapping[str, Keeper] = field(default_factory=dict)
    """What keeps each of the services that it waits for."""
    start: str = ""
    """Why its replica has room and does not start yet; empty for a wait for room."""

    @property
    def is_start(self) -> bool:
        """Whether it has its room."""
        return bool(self.start)


@dataclass(slots=True)
class Stopwatch:
    """The total time for which a condition has held."""

    seconds: float = 0.0
    _since: float | None = None

    def follow(self, now: float, *, runs: bool) -> None:
        """Add the time since the last call if it ran then."""
        self.seconds += 0.0 if self._since is None else now - self._since
        self._since = now if runs else None


@dataclass(frozen=True, slots=True, kw_only=True)
class Standing:
    """A service's turn or wait, as people and clients see it."""

    turn: Turn | None
    wait: Wait | None
    cause: Cause
    room: str
    """ACCELERATORS or MEMORY."""
    start_seconds: float | None
    """How long its last start took."""
    epoch: float
    """The Unix time at which the clock showed 0."""

    def status(self) -> TurnStatus | None:
        """As `status.turn` has it in a cluster; None if it neither yields nor waits."""
        turn, wait = self.turn, self.wait
        if turn is not None and turn.drain:
            return TurnStatus(
                state=TurnState.GIVING,
                services=[turn.taker],
                since=self._timestamp(turn.since),
                message=describe_turn(turn, room=self.room),
            )
        if wait is None:
            return None
        expected = expected_at(wait, start_seconds=self.start_seconds)
        return TurnStatus(
            state=TurnState.WAITING,
            services=list(wait.givers or wait.blockers)[:TURN_SERVICES],
            since=self._timestamp(wait.since),
            message=self._explain(wait, remedy=True),
            reason=wait.reason,
            expected_at=None if expected is None else self._timestamp(expected),
        )

    def waiting_notice(self, now: float) -> TurnNotice | None:
        """What the gateway says to the clients that it holds; None without a wait."""
        if self.wait is None:
            return None
        notice = waiting_notice(self.wait, now, start_seconds=self.start_seconds, epoch=self.epoch)
        return notice.model_copy(update={"message": f"the model {self._explain(self.wait, remedy=False)}"})

    def _explain(self, wait: Wait, *, remedy: bool) -> str:
        cause, room = self.cause, self.room
        if cause.start:
            return cause.start
        text = describe_wait(wait, room=room)
        if remedy and wait.obstacle is Obstacle.KEPT and cause.kept_by:
            shown = list(cause.kept_by.items())[:MAX_NAMES]
            text = f"waits for the {room} of " + ", ".join(f"{name} (kept by {by})" for name, by in shown)
            remedies = [f"`noctaya unpin {name} --local`" for name, by in shown if by is Keeper.PIN][:1]
            remedies += ["a run with more --accelerators"] if room == ACCELERATORS else []
            text += f"; {' or '.join(remedies)} makes room" if remedies else ""
        return f"needs {cause.shortage}, and {text}" if cause.shortage else text

    def _timestamp(self, moment: float) -> str:
        return time_text(datetime.fromtimestamp(round(self.epoch + moment), UTC))

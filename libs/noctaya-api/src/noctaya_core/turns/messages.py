"""Turns in words, for the status, the terminal and the clients that wait."""

from __future__ import annotations

from collections.abc import Sequence
from datetime import UTC, datetime
from typing import Final

from noctaya_api.messages.turns import Drain, TurnNotice
from noctaya_api.turn_limits import RENEW_SECONDS

from noctaya_core.turns.facts import Obstacle, Turn, Wait

MAX_NAMES: Final = 5
ACCELERATORS: Final = "accelerators"
HOST_ROOM: Final = "memory and CPUs"
"""The two names that messages in a cluster have for the room that services take turns in."""
OTHER_WORKLOAD: Final = "pod:"
"""Prefix of a taker that is a single Pod. It may be another tenant's, so messages don't name it."""
CALLED_OFF: Final = "the start was called off before a replica was ready"
"""The message of an activation that a turn, a sleep, a stop or an edit has ended, and that is no failure."""
HOPELESS: Final = frozenset({Obstacle.TOO_FEW, Obstacle.KEPT, Obstacle.UNPLACED, Obstacle.BACKOFF})
"""Obstacles that waiting does not remove, so that they don't extend `activationTimeout`."""


def describe_turn(turn: Turn, *, room: str = ACCELERATORS) -> str:
    """What the yielding service does, as a phrase that follows its name."""
    if not turn.taker:
        return "is being stopped on request"
    what = f"its {room}" if turn.keeps == 0 else f"{len(turn.replicas)} of its replicas"
    if turn.taker.startswith(OTHER_WORKLOAD):
        return f"yields {what} to another workload: it was only kept warm"
    if turn.expired:
        how = "its running answers have outlasted scaling.yieldTimeout"
    elif turn.busy and turn.stopped_at is None:
        # A further replica may yield at once.
        waited = "" if turn.keeps else f"{turn.taker} has waited for scaling.maxWait, and "
        how = f"{waited}running answers end first"
    else:
        how = "it was in use" if turn.busy else "it was idle"
    return f"yields {what} to {turn.taker}: {how}"


def describe_wait(wait: Wait, *, room: str = ACCELERATORS) -> str:
    """For whom and why a service waits, as a phrase that follows its name. `room` is what it waits for."""
    if wait.stalled:
        return f"waits for the {room} of {_names(wait.stalled)}, where answers have stalled"
    blockers = _names(wait.blockers)
    if wait.obstacle is None and not wait.givers:
        return f"waits for {room} that {'are' if room.endswith('s') else 'is'} about to be free"
    if wait.obstacle is None:
        return f"waits for the {room} of {_names(wait.givers)}, where any running answer ends first"
    return {
        Obstacle.TOO_FEW: "fits no node, even if all other services stopped",
        Obstacle.KEPT: f"waits for the {room} of {blockers}, kept by a pin, a schedule, scaling.min or "
        "scaling.turns: false",
        Obstacle.PROTECTED: f"waits for the {room} of {blockers}, still starting or in use",
        Obstacle.TAKEN: f"waits for {room} behind {blockers}",
        Obstacle.UNPLACED: "is not started although there is room, so no turn would help",
        Obstacle.BACKOFF: "was not started when it last had room, so its next turn is delayed",
    }[wait.obstacle]


def yielding_notice(
    turn: Turn, now: float, *, addresses: Sequence[str], room: str = ACCELERATORS
) -> TurnNotice:
    """The notice for the gateways of a service that drains. `addresses` are those of `turn.replicas`."""
    replicas = tuple(addresses) if turn.keeps else ()
    drain = Drain(id=turn_id(turn), replicas=replicas, expired=turn.expired, stop=not turn.taker)
    return TurnNotice(
        message=f"the model {describe_turn(turn, room=room)}", drain=drain, renewal=_renewal(turn.since, now)
    )


def waiting_notice(
    wait: Wait, now: float, *, start_seconds: float | None, epoch: float = 0.0, room: str = ACCELERATORS
) -> TurnNotice:
    """The notice for the gateways of a service that waits.

    `start_seconds` is how long its last start took. `epoch` is the Unix time at which the clock showed 0.
    """
    queued = wait.obstacle not in HOPELESS
    expected = expected_at(wait, start_seconds=start_seconds)
    return TurnNotice(
        message=f"the model {describe_wait(wait, room=room)}",
        expected_at=None if expected is None else datetime.fromtimestamp(round(epoch + expected), UTC),
        queued=queued,
        renewal=_renewal(wait.since, now) if queued else 0,
    )


def expected_at(wait: Wait, *, start_seconds: float | None) -> float | None:
    """When a waiting service is expected to be ready; None if unknown."""
    if wait.until is None or wait.stalled or wait.obstacle in HOPELESS:
        return None
    return wait.until + (start_seconds or 0.0)


def turn_id(turn: Turn) -> str:
    """The id by which gateways confirm that they have drained."""
    return f"{turn.since:.6f}"


def _renewal(since: float, now: float) -> int:
    return max(0, int((now - since) // RENEW_SECONDS))


def _names(services: Sequence[str]) -> str:
    more = f" and {len(services) - MAX_NAMES} more" if len(services) > MAX_NAMES else ""
    return (", ".join(services[:MAX_NAMES]) or "other services") + more

"""A turn in the status of a service."""

from __future__ import annotations

from datetime import UTC, datetime
from typing import Final

from noctaya_api.keep import time_text
from noctaya_api.turns import Obstacle, Turn, Wait
from noctaya_api.v1alpha1.llmservice_status import TURN_SERVICES, TurnState, TurnStatus

_WHY_NOBODY: Final = {
    Obstacle.TOO_FEW: "no suitable node has enough accelerators, even if all its services stopped",
    Obstacle.KEPT: "the services that hold the accelerators are kept awake, take no turns, or have "
    "minimum replicas and no lower scaling.priority",
    Obstacle.PROTECTED: "the services that hold the accelerators are starting, or have not served "
    "for long enough",
    Obstacle.TAKEN: "the services that hold the accelerators are yielding them to others",
}


_HIDDEN: Final = " (the operator may not read nodes, so this may be wrong)"


def turn_status(turn: Turn | None, wait: Wait | None, *, hidden: bool = False) -> TurnStatus | None:
    """What a service gives, or else what it waits for; None when it does neither. `hidden`: nobody may read
    nodes."""
    if turn is not None:
        how = "it ends at once" if turn.drain else "it ends as soon as it is idle"
        if turn.busy:
            how = "it finishes its answers and holds new requests: the other has waited for scaling.maxWait"
        return TurnStatus(
            state=TurnState.GIVING,
            services=[turn.taker],
            since=_text(turn.since),
            message=f"{turn.taker} waits for its accelerators on node {turn.node}; {how}",
        )
    if wait is None:
        return None
    if wait.obstacle is not None:
        message = _WHY_NOBODY[wait.obstacle]
        if hidden and wait.obstacle is Obstacle.TOO_FEW:
            message += _HIDDEN
    elif wait.givers:
        message = f"{', '.join(wait.givers[:TURN_SERVICES])} gives up accelerators for it"
    else:
        message = "enough accelerators are about to be free"
    return TurnStatus(
        state=TurnState.WAITING,
        services=list(wait.givers[:TURN_SERVICES]),
        since=_text(wait.since),
        message=message,
    )


def _text(since: float) -> str:
    return time_text(datetime.fromtimestamp(since, UTC))

"""The verdict on the start of a revision. `judge/start.py` reaches it.

The rollout, the update, the trial, the gateways' notices and the status all read this one verdict.
"""

from __future__ import annotations

from dataclasses import dataclass

from noctaya_core.update.failure import Failure


@dataclass(frozen=True)
class Serving:
    """A replica has answered, or is ready where no probe decides."""


@dataclass(frozen=True)
class Progressing:
    """A replica has its capacity, and pulls, loads or answers the probe within its time."""

    awaits_answer: bool = False


@dataclass(frozen=True)
class Waiting:
    """A replica waits for capacity."""

    cause: Failure
    is_coming: bool = False
    """Whether it has a place in a queue, a node is announced, or a replica is making room."""
    is_occupied: bool = False
    """Whether the cluster has the capacity, and others hold it."""


@dataclass(frozen=True)
class Impossible:
    """This cluster doesn't run the Pod as it is written."""

    cause: Failure


@dataclass(frozen=True)
class Failed:
    """A replica got its capacity, and has not come to serve."""

    cause: Failure


StartVerdict = Serving | Progressing | Waiting | Impossible | Failed

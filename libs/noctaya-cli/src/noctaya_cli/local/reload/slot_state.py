"""The states of a slot, and every transition between them.

    Stage      NEW ----open----> OPEN
                | end              | end
                v                  v
             OBSOLETE --open--> ENDING ---renew---> NEW, with the next service

    Goal      SERVE --remove--> REMOVE --serve--> SERVE;  either --stop--> STOP

    Weights   PRESENT --await_weights--> AWAITED --receive_weights--> PRESENT
                                            '------------stop-------> INTERRUPTED

The stage and the weights are those of the present service. The goal outlasts it.
"""

import asyncio
from enum import Enum, auto


class Stage(Enum):
    """Where the slot's present service is in its life."""

    NEW = auto()
    """It waits until the gateway has its plan."""
    OPEN = auto()
    """The gateway sends it requests."""
    OBSOLETE = auto()
    """It was replaced or removed while it was new, and ends as soon as it has opened."""
    ENDING = auto()
    """Its replicas finish their answers and stop. No edit takes that back."""


class Goal(Enum):
    """What the run wants of the slot."""

    SERVE = auto()
    """A service that ends gets a successor."""
    REMOVE = auto()
    """The slot ends with its service, unless an edit brings the name back before that."""
    STOP = auto()
    """The run is stopping. The service goes on while the gateway drains, and gets no successor."""


class Weights(Enum):
    """Whether the present service has its weights. A download for its successor doesn't count."""

    PRESENT = auto()
    AWAITED = auto()
    """Their download is running, or has failed."""
    INTERRUPTED = auto()
    """The end of the run has stopped their download."""


class SlotState:
    """A slot's stage, goal and weights, which only these transitions can change."""

    def __init__(self) -> None:
        self._stage = Stage.NEW
        self._goal = Goal.SERVE
        self._weights = Weights.PRESENT
        self._end_asked = asyncio.Event()

    @property
    def goal(self) -> Goal:
        """What the run wants of the slot."""
        return self._goal

    @property
    def weights(self) -> Weights:
        """Whether the present service has its weights."""
        return self._weights

    @property
    def has_opened(self) -> bool:
        """Whether the gateway knows the present service."""
        return self._stage in {Stage.OPEN, Stage.ENDING}

    @property
    def is_ending(self) -> bool:
        """Whether the present service is being replaced or removed."""
        return self._stage in {Stage.OBSOLETE, Stage.ENDING}

    async def until_ending(self) -> None:
        """Wait until the present service is being replaced or removed."""
        await self._end_asked.wait()

    def open(self) -> None:
        """The gateway has the service's plan."""
        self._stage = Stage.ENDING if self.is_ending else Stage.OPEN

    def end(self) -> None:
        """The service has to go."""
        self._stage = Stage.ENDING if self.has_opened else Stage.OBSOLETE
        self._end_asked.set()

    def renew(self) -> None:
        """The service is gone, and its successor begins."""
        assert self._stage is Stage.ENDING
        assert self._goal is Goal.SERVE
        self._stage = Stage.NEW
        self._weights = Weights.PRESENT
        self._end_asked.clear()

    def serve(self) -> None:
        """An edit has kept the slot's name, or brought it back."""
        assert self._goal is not Goal.STOP
        self._goal = Goal.SERVE

    def remove(self) -> None:
        """An edit has taken the slot's name away, which also ends the service."""
        assert self._goal is not Goal.STOP
        self._goal = Goal.REMOVE
        self.end()

    def stop(self, *, ends_download: bool) -> None:
        """The run is stopping."""
        self._goal = Goal.STOP
        if ends_download and self._weights is Weights.AWAITED:
            self._weights = Weights.INTERRUPTED

    def await_weights(self) -> None:
        """The service needs a download."""
        self._weights = Weights.AWAITED

    def receive_weights(self) -> None:
        """The service's download is complete."""
        self._weights = Weights.PRESENT

"""Where an ExternalScaler takes demand from, and how it finds that of the service KEDA asks about."""

from collections.abc import Callable
from typing import Protocol

from noctaya_service.demand.signal import DemandState


class DemandSource(Protocol):
    """Where the numbers come from: a gateway's own signal, or the aggregate of many."""

    def snapshot(self) -> DemandState | None:
        """The state now; None while it is not known yet."""

    async def changed(self, after: int) -> DemandState | None:
        """Wait for a state whose version is above `after`; None: still unknown, ask again later."""


Sources = Callable[[str, str], DemandSource | None]
"""The source of a service, by the namespace and the name of its ScaledObject; None: it isn't known."""


class ServiceSource:
    """The demand of one service among many that also hears what KEDA was told of it.

    Keep one for each service: it counts the service's open streams.

    Args:
        source: the demand.
        on_streams: called with the number of the service's open StreamIsActive calls whenever it changes.
        on_told: called with the state each time KEDA was given it.
    """

    def __init__(
        self,
        source: DemandSource,
        *,
        on_streams: Callable[[int], None] = lambda count: None,
        on_told: Callable[[DemandState], None] = lambda state: None,
    ) -> None:
        self._source = source
        self._on_streams = on_streams
        self._streams = 0
        self.told = on_told

    def snapshot(self) -> DemandState | None:
        """The state now; None while it is not known yet."""
        return self._source.snapshot()

    async def changed(self, after: int) -> DemandState | None:
        """Wait for a state whose version is above `after`; None: still unknown, ask again later."""
        return await self._source.changed(after)

    @property
    def streams(self) -> int:
        """Open StreamIsActive calls about this service."""
        return self._streams

    def opened(self) -> None:
        """A stream about this service has opened."""
        self._streams += 1
        self._on_streams(self._streams)

    def closed(self) -> None:
        """A stream about this service has ended."""
        self._streams -= 1
        self._on_streams(self._streams)

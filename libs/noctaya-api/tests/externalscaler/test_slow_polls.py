"""How the scaler makes up for the polls that a trigger with `slowPollingSeconds` lacks."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import aclosing

import pytest
from noctaya_kit import eventually
from noctaya_service.demand.signal import DemandSignal
from noctaya_service.externalscaler.client import ExternalScalerClient
from noctaya_service.externalscaler.server import ScalerServer
from noctaya_service.externalscaler.sources import ServiceSource
from noctaya_service.externalscaler.trigger import InvalidTrigger, parse_trigger

METADATA = {"targetValue": "5", "lingerSeconds": "30", "slowPollingSeconds": "180"}


class Scaler:
    """A server with one service and a clock that stands still."""

    client: ExternalScalerClient

    def __init__(self) -> None:
        self.now, self.lookups = 1000.0, 0
        self.demand = DemandSignal(clock=lambda: self.now)
        self._source = ServiceSource(self.demand)
        self.server = ScalerServer(
            sources=self._find, listen="127.0.0.1:0", repeat=0.02, clock=lambda: self.now
        )

    def _find(self, namespace: str, name: str) -> ServiceSource:
        self.lookups += 1
        return self._source

    async def held_poll(self) -> asyncio.Task[bool]:
        poll = asyncio.create_task(self.client.is_active())
        await eventually(lambda: self.lookups > 3)
        assert not poll.done()
        return poll


@pytest.fixture
async def scaler() -> AsyncIterator[Scaler]:
    running = Scaler()
    await running.server.start()
    target = f"127.0.0.1:{running.server.port}"
    async with ExternalScalerClient(target, metadata=METADATA, timeout=30) as running.client:
        yield running
    await running.server.stop(5)


@pytest.mark.parametrize("demands", [(1, 2), (1, 0)], ids=["lasting demand", "short requests"])
async def test_true_is_repeated_as_long_as_activity_lasts(scaler: Scaler, demands: tuple[int, ...]) -> None:
    scaler.demand.publish(1)
    async with aclosing(scaler.client.stream_is_active()) as stream, asyncio.timeout(30):
        for _ in range(20):
            assert await anext(stream)
            scaler.now += 30
            for demand in demands:
                scaler.demand.publish(demand)


async def test_without_a_stream_the_poll_waits_for_demand(scaler: Scaler) -> None:
    poll = await scaler.held_poll()
    scaler.demand.publish(1)
    assert await poll


async def test_the_poll_ends_when_the_next_one_is_due(scaler: Scaler) -> None:
    poll = await scaler.held_poll()
    scaler.now += 180
    assert not await poll


async def test_the_poll_ends_when_a_stream_opens(scaler: Scaler) -> None:
    poll = await scaler.held_poll()
    async with aclosing(scaler.client.stream_is_active()) as stream:
        assert not await anext(stream)
        assert not await poll


@pytest.mark.parametrize("text", ["", "-1", "3m", "1e999"])
def test_an_interval_that_is_no_number_is_refused(text: str) -> None:
    with pytest.raises(InvalidTrigger, match="slowPollingSeconds"):
        parse_trigger({**METADATA, "slowPollingSeconds": text})

"""The load that whole gateways report, in virtual time."""

import asyncio
from unittest.mock import Mock

import pytest
from noctaya_gateway.demand.load import LoadMeter, Requests
from noctaya_service.demand.signal import FULL_REPLICA

from .virtual import World

pytestmark = pytest.mark.looptime


def load(world):
    return sum(gateway.service.demand.flush().load for gateway in world.gateways) / FULL_REPLICA


async def started_after(seconds, slots, **settings):
    """A model whose start took so long."""
    world = World(activation_timeout=900, **settings)
    world.ask("first", 0.1)
    await asyncio.sleep(seconds)
    world.add_engine(slots)
    await world.settle()
    return world


async def keep_asking(world, client, seconds):
    while True:
        caller = world.ask(client, seconds)
        while caller.status is None:  # noqa: ASYNC110  the time is virtual
            await asyncio.sleep(0.1)


async def test_requests_that_just_fill_a_replica_through_two_gateways_need_no_second():
    world = await started_after(1, 3, gateways=2)
    for gateway in (0, 1, 1):
        world.ask("one", 10, gateway)
    await asyncio.sleep(1)
    assert 0.99 < load(world) <= 1


async def test_requests_that_wait_for_the_start_ask_for_one_replica():
    world = World(concurrency=1)
    for _ in range(50):
        world.ask("batch", 1)
    assert 0 < load(world) < 1


async def test_nine_people_at_one_slot_fill_nine_replicas_however_long_a_start_takes():
    world = await started_after(300, 1)
    people = [asyncio.create_task(keep_asking(world, f"person{number}", 3)) for number in range(9)]
    loads = []
    for _ in range(60):
        await asyncio.sleep(1)
        loads.append(load(world))
    for person in people:
        person.cancel()
    assert min(loads) >= 8


@pytest.mark.parametrize(("requests", "expected"), [(300, 1), (1000, 18)])
async def test_a_backlog_counts_with_what_is_left_when_a_new_replica_is_ready(requests, expected):
    """The replica answers two requests a second, and a start takes five minutes."""
    world = await started_after(300, 2)
    for _ in range(requests):
        world.ask("batch", 1)
    await asyncio.sleep(0.5)
    assert load(world) == requests / 2
    await asyncio.sleep(182 if requests == 1000 else 30)
    assert load(world) == pytest.approx(expected, abs=0 if expected == 1 else 10)


async def test_an_engine_without_a_limit_has_no_load():
    world = await started_after(1, 4)
    world.ask("one", 10)
    world.gateways[0].service.room.set_limit(world.engines[0].address, None)
    assert load(world) == 0


def test_the_fallbacks_answers_for_a_sleeping_model_count_in_the_room_of_its_last_replica():
    meter, requests = LoadMeter(), Requests(running=0, waiting=0, at_fallback=48, arrivals=0)
    assert meter.measure(requests, room=0, is_ready=False, start_seconds=0, now=0) == 1
    meter.measure(requests, room=16, is_ready=True, start_seconds=0, now=1)
    assert meter.measure(requests, room=0, is_ready=False, start_seconds=0, now=2) == 3 * FULL_REPLICA


def test_a_sleeping_model_counts_in_the_room_that_its_owner_has_set_since():
    meter, requests = LoadMeter(), Requests(running=0, waiting=0, at_fallback=16, arrivals=0)
    meter.measure(requests, room=1, is_ready=True, start_seconds=0, now=0)
    assert meter.measure(requests, room=16, is_ready=False, start_seconds=0, now=1) == FULL_REPLICA


async def test_a_model_that_has_failed_to_start_tries_again_with_one_replica():
    world = World(concurrency=2, activation_timeout=60)
    service = world.gateways[0].service
    service.load.at_fallback = 16
    service.activation.begin()
    assert load(world) == 8
    while not service.activation.failures or service.activation.paused:  # noqa: ASYNC110  the time is virtual
        await asyncio.sleep(1)
    world.ask("one", 10)
    assert 0 < load(world) < 1
    world.add_engine(2)
    await asyncio.sleep(1)
    assert load(world) == 8.5


@pytest.mark.parametrize("gateways", [1, 2])
async def test_a_replica_with_little_room_asks_for_no_others_while_nobody_waits(gateways):
    world = await started_after(1, 62, gateways=gateways)
    world.add_engine(2)
    await asyncio.sleep(1)
    loads = []
    for requests in (40, 56):
        for number in range(requests):
            world.ask("batch", 100, number % gateways)
        await asyncio.sleep(2)
        loads.append(load(world))
    assert loads[0] == 2
    assert 3 <= loads[1] < 4


async def test_requests_that_follow_each_other_do_not_each_measure_the_load():
    world = await started_after(1, 4)
    demand = world.gateways[0].service.demand
    demand.load = Mock(wraps=demand.load)
    for _ in range(200):
        caller = world.ask("one", 0.0001)
        while caller.status is None:  # noqa: ASYNC110  the time is virtual
            await asyncio.sleep(0.001)
    assert demand.load.call_count < 30

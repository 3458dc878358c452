"""Which demand gets a further replica, by the rule alone and through the scaler."""

import asyncio
import tracemalloc
from contextlib import aclosing

import pytest
from noctaya_api.v1alpha1.llmservice_scaling import Scaling
from noctaya_service.demand.ledger import DemandLedger
from noctaya_service.demand.need import ScaleOut, scale_out_of
from noctaya_service.demand.report import DemandReport, ServicesReport
from noctaya_service.demand.signal import FULL_REPLICA, DemandSignal, DemandState
from noctaya_service.externalscaler._need import Need
from noctaya_service.externalscaler.client import ExternalScalerClient
from noctaya_service.externalscaler.server import ScalerServer
from noctaya_service.externalscaler.trigger import InvalidTrigger, parse_trigger


def replicas_for(demands, **scaling):
    """The replicas in each second, for one demand a second after an idle time."""
    need = Need(scale_out_of(Scaling.model_validate({"max": 8, **scaling})), 10)
    need.note(DemandState(0, 0), -1)
    counts = []
    for second, demand in enumerate(demands):
        need.note(DemandState(demand, 0), second)
        counts.append(need.replicas(second))
    return counts


def test_the_first_replica_never_waits_and_a_lasting_demand_gets_the_others_after_15_s():
    assert replicas_for([40] * 20) == [1] * 15 + [4] * 5


@pytest.mark.parametrize("period", [15, 30, 60])
def test_spikes_of_six_seconds_get_no_replica_even_at_each_poll(period):
    assert max(replicas_for(([300] * 6 + [1] * (period - 6)) * 10)) == 1


def test_bursts_with_short_pauses_get_their_replicas():
    assert replicas_for(([40] * 8 + [0] * 2) * 3)[-3] == 4


def test_a_replica_stays_for_less_than_it_takes_to_get_it_but_not_for_a_demand_that_just_fits():
    now_and_then = [10, 10, 10, 11] * 20
    assert max(replicas_for(now_and_then)) == 1
    assert replicas_for([20] * 20 + now_and_then)[-1] == 2
    assert replicas_for([20] * 20 + [10] * 40 + [11])[-1] == 1


def test_demand_that_has_ended_gets_no_replica():
    assert replicas_for([40] * 20 + [12, 0])[-2:] == [2, 0]


def test_the_owner_sets_the_time():
    assert replicas_for([40] * 61, scaleUpStabilization="1m")[-2:] == [1, 4]
    assert replicas_for([40, 5], scaleUpStabilization="0s", metric="load") == [4, 1]


def test_a_new_scaler_takes_no_replica_from_a_busy_service():
    need = Need(ScaleOut(seconds=60), 10)
    need.note(DemandState(40, 0), 5)
    assert need.replicas(5) == 4


@pytest.mark.parametrize(("load", "replicas"), [(FULL_REPLICA, 1), (FULL_REPLICA + 1, 2), (1, 1), (0, 4)])
def test_load_counts_in_rooms_and_an_unknown_room_counts_by_target(load, replicas):
    need = Need(ScaleOut(by_load=True), 10)
    need.note(DemandState(40, 0, load=load), 0)
    assert need.replicas(0) == replicas


def test_the_history_stays_small_however_often_the_demand_changes():
    need = Need(ScaleOut(seconds=1800), 1)
    tracemalloc.start()
    for step in range(20_000):
        need.note(DemandState(step % 7, 0), step / 10)
    size, _ = tracemalloc.get_traced_memory()
    tracemalloc.stop()
    assert size < 100_000


def test_a_service_with_one_replica_has_no_rule_and_a_rule_survives_its_trigger():
    assert scale_out_of(Scaling.model_validate({"metric": "load"})).metadata() == {}
    rule = scale_out_of(Scaling.model_validate({"metric": "load", "max": 2, "scaleUpStabilization": "1.5s"}))
    assert parse_trigger({"targetValue": "1", **rule.metadata()}).scale_out == ScaleOut(True, 1.5)
    with pytest.raises(InvalidTrigger, match="scaleOn 'heat'"):
        parse_trigger({"targetValue": "1", "scaleOn": "heat"})


def test_the_loads_of_gateways_add_up_and_end_with_their_reports():
    now = 0.0
    ledger = DemandLedger(max_members=3, max_demand=5, clock=lambda: now)
    loads = {"a/b": 300, "a/idle": 7}
    ledger.record(ServicesReport(member_id="one", sequence=1, services={"a/b": 1}, load=loads))
    now = 5.0
    ledger.record(DemandReport(member_id="two", sequence=1, demand=1, load=2**60))
    assert ledger.load("a/b") == 300 + 5 * FULL_REPLICA
    ledger.record(DemandReport(member_id="two", sequence=2, demand=1))
    assert (ledger.load("a/b"), ledger.load("a/idle")) == (300, 0)
    now = 11.0
    assert ledger.load("a/b") == 0


async def test_the_scaler_sees_what_happens_between_two_polls():
    now = 1000.0
    demand = DemandSignal(clock=lambda: now)
    server = ScalerServer(demand, listen="127.0.0.1:0", repeat=3600, clock=lambda: now)
    await server.start()
    metadata = {"targetValue": "10", "scaleOn": "load", "scaleUpSeconds": "15"}
    async with (
        ExternalScalerClient(f"127.0.0.1:{server.port}", metadata=metadata, timeout=30) as client,
        aclosing(client.stream_is_active()) as stream,
        asyncio.timeout(30),
    ):
        assert not await anext(stream)
        for _ in range(4):
            demand.publish(9, 3 * FULL_REPLICA)
            assert await anext(stream)
            assert await client.metric() == 10
            now += 3
            demand.publish(0)
            assert not await anext(stream)
            now += 12
        demand.publish(9, 3 * FULL_REPLICA)
        assert await anext(stream)
        now += 15
        assert await client.metric() == 30
    await server.stop(5)

"""Single decisions about services that are described by their replicas and options."""

from __future__ import annotations

import random
from dataclasses import replace
from itertools import combinations

import pytest
from noctaya_api.messages.turns import TurnNotice
from noctaya_core.turns import Contender, Decision, Obstacle, Option, Replica, _victims, decide
from noctaya_core.turns.history import History
from noctaya_core.turns.messages import describe_wait, waiting_notice, yielding_notice

GPU = "nvidia.com/gpu"
NOW = 10_000.0
ONE = {(GPU, "one"): 1}
ON_ONE = [Option(node="one", needs=ONE)]


def holder(name, *, nodes=("one",), uses=None, **facts):
    """Started in 10 s long ago, and idle since."""
    replicas = [
        Replica(name=f"{name}-{number}", node=node, uses=uses or {(GPU, node): 1})
        for number, node in enumerate(nodes)
    ]
    times = {"held_since": 1000.0, "serving_since": 1010.0, "idle_since": 1100.0}
    return Contender(name=name, resource=GPU, replicas=replicas, **(times | facts))


def waiter(name="waiter", *, waited=0.0, **facts):
    described = {"replicas": [], "options": ON_ONE, "waiting_since": NOW - waited}
    return Contender(name=name, resource=GPU, **(described | facts))


def victims(*contenders, now=NOW, capacity=None):
    return [turn.giver for turn in decide(contenders, now, capacity=capacity).turns if turn.drain]


def terminating(service):
    return replace(service, replicas=[replace(each, gone_by=NOW + 100) for each in service.replicas])


@pytest.mark.parametrize(
    ("start", "setting", "seconds"), [(1, None, 0.5), (100, None, 10), (100, 0, 0), (1, 60, 60)]
)
def test_an_idle_model_yields_after_a_tenth_of_its_start_or_its_own_setting(start, setting, seconds):
    idle = holder("a", held_since=NOW - start, serving_since=NOW, idle_since=NOW, yield_after_idle=setting)
    assert not victims(idle, waiter(), now=NOW + seconds - 0.01)
    assert victims(idle, waiter(), now=NOW + seconds) == ["a"]


def test_a_model_in_use_yields_after_its_run_time_and_the_longest_wait():
    busy = holder("a", held_since=NOW - 100, serving_since=NOW, idle_since=None)
    (wait,) = decide([busy, waiter()], NOW).waits
    assert (wait.obstacle, wait.blockers, wait.until) == (Obstacle.PROTECTED, ("a",), NOW + 125)
    assert victims(busy, waiter(), now=NOW + 125) == ["a"]
    assert not victims(busy, waiter(max_wait=126), now=NOW + 125)


def test_replicas_stop_only_after_their_gateways_have_drained_them():
    history, busy, asking = History(), holder("a", idle_since=None, drained=True), waiter(waited=60)
    (turn,) = history.decide([busy, asking], NOW, ONE).turns
    assert turn.stopped_at is None, "a confirmation from before the turn says nothing"
    assert history.decide([replace(busy, drained=False), asking], NOW + 899, ONE).turns == (turn,)
    assert history.decide([busy, asking], NOW + 899, ONE).turns == (replace(turn, stopped_at=NOW + 899),)


def test_an_answer_that_never_ends_is_ended_at_the_limit():
    history, contenders = History(), [holder("a", idle_since=None), waiter(waited=60)]
    turns = [history.decide(contenders, NOW + later, ONE).turns[0] for later in (0, 900, 930)]
    assert [(turn.expired, turn.stopped_at) for turn in turns] == [
        (False, None),
        (True, None),
        (True, NOW + 930),
    ]
    assert yielding_notice(turns[1], NOW + 900, addresses=()).drain.expired


def test_a_request_before_the_stop_keeps_an_idle_model_and_a_client_that_leaves_ends_the_turn():
    for change in ([holder("a", idle_since=None), waiter()], [holder("a")]):
        history = History()
        assert history.decide([holder("a"), waiter()], NOW, ONE).turns
        assert not history.decide(change, NOW + 0.1, ONE).turns


def test_victims_of_one_service_stop_together():
    history, capacity = History(), {(GPU, "one"): 2}
    wide = waiter(waited=60, options=[Option(node="one", needs=capacity)])
    contenders = [holder("idle", drained=True), holder("busy", idle_since=None), wide]
    history.decide(contenders, NOW, capacity)
    assert [turn.stopped_at for turn in history.decide(contenders, NOW + 1, capacity).turns] == [None, None]


def test_a_replica_that_is_not_stopped_serves_again():
    history, contenders = History(), [holder("a", drained=True), waiter()]
    decisions = [history.decide(contenders, NOW + later, ONE) for later in (0, 1, 60, 61)]
    assert [len(decision.turns) for decision in decisions] == [1, 1, 1, 0]
    assert decisions[-1].waits[0].obstacle is Obstacle.BACKOFF


def test_nobody_yields_to_a_replica_that_would_not_fit_then():
    memory = ("memory", "one")
    greedy = waiter(options=[Option(node="one", needs={**ONE, memory: 640})])
    decision = decide([holder("a", uses={**ONE, memory: 8}), greedy], NOW, capacity={**ONE, memory: 64})
    assert (decision.turns, decision.waits[0].obstacle) == ((), Obstacle.TOO_FEW)


def test_a_quota_is_freed_by_its_own_namespace_on_any_node():
    quota = (GPU, "quota team")
    contenders = [
        holder("other", nodes=["two"]),
        holder("own", nodes=["two"], uses={(GPU, "two"): 1, quota: 1}, idle_since=NOW - 5),
        waiter(options=[Option(node="one", needs={**ONE, quota: 1})]),
    ]
    assert victims(*contenders, capacity={**ONE, (GPU, "two"): 2, quota: 1}) == ["own"]


def test_one_replica_of_several_stops_and_none_of_the_minimum():
    wide = holder("wide", nodes=["two", "one", "one"], minimum=2)
    (turn,) = decide([wide, waiter()], NOW).turns
    assert (turn.replicas, turn.keeps) == (("wide-1",), 2)
    assert yielding_notice(turn, NOW, addresses=["10.0.0.1"]).drain.replicas == ("10.0.0.1",)
    (wait,) = decide([replace(wide, minimum=3), waiter()], NOW).waits
    assert (wait.obstacle, wait.blockers) == (Obstacle.KEPT, ("wide",))


def test_a_replica_that_is_not_ready_goes_before_one_that_is():
    wide = holder("wide", nodes=["one", "one", "one"])
    wide = replace(wide, replicas=[*wide.replicas[:2], replace(wide.replicas[2], ready=False)])
    assert decide([wide, waiter()], NOW).turns[0].replicas == ("wide-2",)


def test_the_search_finds_the_fewest_for_several_pools():
    chance = random.Random(1)
    places = [(resource, "one") for resource in (GPU, "cpu", "memory")]
    for _ in range(200):
        uses = [{place: chance.randint(0, 4) for place in places} for _ in range(chance.randint(1, 7))]
        lacking = {place: chance.randint(1, 8) for place in places}
        every = (some for size in range(8) for some in combinations(range(len(uses)), size))
        best = next((list(some) for some in every if _victims.covers([uses[i] for i in some], lacking)), None)
        assert _victims.smallest_cover(uses, lacking) == best


def test_a_search_that_is_too_long_stops_nobody_needlessly():
    cpu, memory = ("cpu", "one"), ("memory", "one")
    uses, lacking = [{cpu: 1}] * 30 + [{memory: 1}] * 30, {cpu: 10, memory: 10}
    assert _victims.smallest_cover(uses, lacking) == [*range(10), *range(30, 40)]


def test_a_priority_does_not_take_another_tenants_minimum():
    eager = waiter(priority=1, max_wait=0, waited=1000)
    assert victims(holder("a", minimum=1), eager) == ["a"]
    assert not victims(holder("a", minimum=1, tenant="production"), eager)


def test_another_tenants_model_in_use_has_a_minute():
    busy, eager = holder("a", idle_since=None, tenant="other"), waiter(max_wait=0)
    assert not victims(busy, eager, now=NOW + 59)
    assert victims(busy, eager, now=NOW + 60) == ["a"]


@pytest.mark.parametrize("idle_since", [None, NOW])
def test_protection_against_another_tenant_ends_after_ten_minutes(idle_since):
    year = {"min_run": 3e7, "yield_after_idle": 3e7, "yield_timeout": 3e7}
    hog = holder("a", held_since=NOW - 1, serving_since=NOW, idle_since=idle_since, tenant="other", **year)
    assert not victims(hog, waiter(), now=NOW + 599)
    assert decide([hog, waiter()], NOW + 600).turns[0].deadline == NOW + 600 + 900
    assert not victims(hog, waiter(tenant="other"), now=NOW + 1e6)


def test_a_priority_orders_only_its_own_tenant():
    low, foreign = waiter("low", waited=9), waiter("foreign", waited=5, tenant="other", priority=-5)
    order = decide([holder("a"), low, foreign, waiter("high", waited=1, priority=9)], NOW).waits
    assert [wait.name for wait in order] == ["foreign", "high", "low"]
    assert victims(holder("own", priority=9), holder("other", tenant="other", idle_since=2000), waiter()) == [
        "own"
    ]


def test_the_higher_priority_gets_the_room_and_the_lower_is_kept_out_of_it():
    low, high = waiter("low", waited=500), waiter("high", waited=1, priority=1)
    scaling_up = holder("wide", nodes=["two"], pending=True, options=ON_ONE)
    decision = decide([terminating(holder("a")), low, high, scaling_up], NOW, capacity=ONE)
    assert [(wait.name, wait.node) for wait in decision.waits] == [("high", "one"), ("low", "")]
    assert decision.deferred == {"low", "wide"}


@pytest.mark.parametrize(("memory", "deferred"), [(3, set()), (2, {"rollout"})])
def test_a_turn_defers_a_rollout_on_another_accelerator_only_if_they_compete(memory, deferred):
    common = {("pods", "one"): 1, ("memory", "one"): 1}
    gpu, npu = ONE | common, {("npu", "one"): 1} | common
    capacity = gpu | npu | {("pods", "one"): 110, ("memory", "one"): memory}
    rollout = holder("rollout", uses=npu, pending=True, options=[Option(node="one", needs=npu)])
    waiting = replace(waiter(), options=[Option(node="one", needs=gpu)])
    decision = decide(
        [terminating(holder("a", uses=gpu)), waiting, terminating(rollout)], NOW, capacity=capacity
    )
    assert [wait.node for wait in decision.waits] == ["one"]
    assert decision.deferred == deferred


@pytest.mark.parametrize(("resource", "taker"), [(GPU, "next"), ("npu", "waiter")])
def test_a_handover_passes_only_to_a_service_that_wants_the_same_accelerator(resource, taker):
    (turn,) = decide([holder("a"), waiter()], NOW).turns
    giver, needs = terminating(holder("a", turn=replace(turn, stopped_at=NOW))), {(resource, "one"): 1}
    other = replace(waiter("next", options=[Option(node="one", needs=needs)]), resource=resource)
    (turn,) = decide([giver, other], NOW + 1, capacity=ONE | needs).turns
    assert (turn.taker, turn.drain) == (taker, resource == GPU)


def test_a_low_priority_is_overtaken_only_until_its_longest_wait():
    history, waiting = History(), [waiter("low", waited=60), waiter("high", waited=1, priority=1)]
    served = holder("a", priority=1, held_since=NOW - 30)
    history.decide([served, *waiting], NOW, ONE)
    assert history.decide([terminating(served), *waiting], NOW, ONE).deferred == {"high"}


def test_a_minimum_takes_from_an_idle_higher_priority_only():
    minimum = waiter(waited=1000, asked=False, minimum=1)
    assert victims(holder("a", priority=1), minimum) == ["a"]
    assert not victims(holder("a", priority=1, idle_since=None), minimum)


def test_a_service_that_was_not_placed_in_its_room_backs_off_for_later_requests_too():
    history = History()
    obstacles = [history.decide([waiter()], NOW + later, ONE).waits[0].obstacle for later in (0, 10, 30)]
    assert obstacles == [None, Obstacle.UNPLACED, Obstacle.UNPLACED]
    assert history.decide([holder("a")], NOW + 40, ONE) == Decision()
    assert history.decide([holder("a"), waiter()], NOW + 89, ONE).waits[0].obstacle is Obstacle.BACKOFF
    assert history.decide([holder("a"), waiter()], NOW + 90, ONE).turns
    history.decide([waiter()], NOW + 100, ONE)
    assert history.decide([waiter()], NOW + 130, ONE).backoffs["waiter"].until == NOW + 130 + 240
    history.decide([holder("waiter")], NOW + 140, ONE)
    assert not history.backoffs


def test_whoever_waits_is_told_for_whom_why_and_how_long():
    busy = holder("a", idle_since=None)
    first, second = decide([busy, waiter("b", waited=20), waiter("c")], NOW).waits
    assert describe_wait(first) == "waits for the accelerators of a, still starting or in use"
    assert describe_wait(second) == "waits for accelerators behind b"
    notices = [waiting_notice(wait, NOW, start_seconds=5) for wait in (first, second)]
    assert [notice.expected_at.timestamp() - NOW for notice in notices] == [45, 105]
    assert TurnNotice.model_validate_json(notices[0].text()) == notices[0]
    (hopeless,) = decide([holder("a", pinned=True), waiter()], NOW).waits
    notice = waiting_notice(hopeless, NOW, start_seconds=5)
    assert (notice.queued, notice.expected_at) == (False, None)


@pytest.mark.parametrize("waited", [20, 70], ids=["before the turn", "in the turn"])
def test_a_wait_behind_a_stalled_model_has_no_estimate_and_names_that_model(waited):
    stalled = holder("a", idle_since=None, stalled=True)
    waits = decide([stalled, waiter("b", waited=waited), waiter("c")], NOW).waits
    assert [wait.reason for wait in waits] == [Obstacle.STALLED] * 2
    for wait in waits:
        notice = waiting_notice(wait, NOW, start_seconds=5)
        assert notice.message == "the model waits for the accelerators of a, where answers have stalled"
        assert (notice.queued, notice.expected_at) == (True, None)


def test_the_minimum_holds_while_another_replica_starts():
    wide = holder("wide", nodes=["one", "two"], minimum=1)
    wide = replace(wide, replicas=[wide.replicas[0], replace(wide.replicas[1], ready=False)])
    assert not victims(wide, waiter()), "Kubernetes would stop the starting replica too"


def test_a_replica_that_became_ready_again_after_days_gains_no_more_than_a_start():
    flapped = holder("a", held_since=NOW - 259_200, serving_since=NOW, idle_since=NOW)
    assert victims(flapped, waiter(), now=NOW + 30) == ["a"]
    assert victims(replace(flapped, idle_since=None), waiter(), now=NOW + 375) == ["a"]


def test_a_start_that_never_ends_is_protected_from_another_tenant_for_half_an_hour():
    stuck = holder("a", held_since=NOW, serving_since=None, idle_since=None, start_limit=3e7, tenant="other")
    assert [victims(stuck, waiter(), now=NOW + later) for later in (1799, 1800)] == [[], ["a"]]


def test_an_estimate_does_not_follow_another_tenants_run_time():
    ahead = waiter("ahead", waited=1, min_run=3e7, tenant="other")
    assert decide([holder("a", idle_since=None), ahead, waiter()], NOW).waits[1].until < NOW + 700


def test_another_service_yields_after_one_did_not_stop():
    history, capacity = History(), {(GPU, "one"): 2}
    contenders = [holder("stuck", drained=True), holder("other", idle_since=2000), waiter()]
    turns = [history.decide(contenders, NOW + later, capacity).turns for later in (0, 1, 61, 121)]
    assert [[turn.giver for turn in some] for some in turns] == [["stuck"], ["stuck"], [], ["other"]]


def test_a_client_that_times_out_and_retries_keeps_its_place_and_its_drain():
    history, busy, left = History(), holder("a", idle_since=None), waiter(waiting_since=None)
    history.decide([busy, waiter()], NOW, ONE)
    assert not history.decide([busy, left], NOW + 50, ONE).waits
    (turn,) = history.decide([busy, waiter(waiting_since=NOW + 58)], NOW + 60, ONE).turns
    assert history.decide([busy, left], NOW + 110, ONE).turns[0].since == turn.since
    assert history.decide([busy, waiter(waiting_since=NOW + 118)], NOW + 118, ONE).turns == (turn,)
    history.decide([busy, left], NOW + 170, ONE)
    assert history.decide([busy, left], NOW + 185, ONE) == Decision()


def test_a_long_queue_costs_no_search_for_each_service(monkeypatch):
    searches = []
    search = _victims.Holders.soonest
    monkeypatch.setattr(_victims.Holders, "soonest", lambda *args: searches.append(1) or search(*args))
    nodes = [f"node-{number}" for number in range(100)]
    options = [Option(node=node, needs={(GPU, node): 1}) for node in nodes]
    holders = [holder(node, nodes=[node], idle_since=None) for node in nodes]
    waiting = [waiter(f"waiter-{number}", options=options, tenant=str(number)) for number in range(1000)]
    assert len(decide([*holders, *waiting], NOW).waits) == 1000
    assert len(searches) == 1

"""Who has the device when, and the gateways' permits."""

import signal
from datetime import UTC, datetime

import pytest
from noctaya_api.v1alpha1.inference_runtime import Family
from noctaya_kit.waiting import during

from .conftest import IDLE_ENGINE, Gateway, Node, wait

IMPATIENT = {"min_run_time": 0, "max_wait": 0}


@pytest.mark.parametrize("family", [Family.VLLM, Family.SGLANG])
def test_two_models_swap_without_another_start(node: Node, family: Family) -> None:
    a, b = node.resident("a", family=family), node.resident("b", family=family)
    node.device.hold("b", "sleep")
    demand = node.demand(a)
    b.reaches("sleeping")
    assert (a.state, a.status("/readyz"), node.device.awake()) == ("waiting", 200, ["b"])
    wait(lambda: demand.reply.message == "waiting for device gpu0, held by ai/b")
    node.device.release("b", "sleep")

    reply = a.use()

    assert reply.valid_seconds > 0
    assert (swap := reply.acquisition) is not None
    assert (swap.number, swap.other, swap.full_start) == (2, "ai/b", False)
    assert min(swap.other_sleep_seconds, swap.wake_seconds) > 0
    asleep = b.gateway.report()
    assert (asleep.state, asleep.valid_seconds, b.status("/readyz")) == ("standby", 0, 200)
    assert [(event.kind, event.model) for event in node.device.events()] == [
        *[("start", "a"), ("sleep", "a"), ("start", "b"), ("sleep", "b"), ("wake", "a")]
    ]


def test_a_start_is_not_interrupted_and_the_wait_is_outside_the_start_budget(node: Node) -> None:
    a = node.add("a", command=IDLE_ENGINE, **IMPATIENT)
    a.reaches("starting")
    b = node.add("b", settings={"start_timeout": 0.01}, **IMPATIENT)
    node.demand(b)

    during(lambda: (a.state, b.state) == ("starting", "waiting"), seconds=0.4, what="b waits")
    assert [model.status(path) for model in (a, b) for path in ("/livez", "/readyz")] == [200, 503] * 2


@pytest.mark.slow
def test_y11_the_sleep_waits_for_every_gateway_with_a_permit(node: Node) -> None:
    a = node.add("a", **IMPATIENT)
    first, second = a.gateway, Gateway(a.port)
    for gateway in (first, second):
        gateway.until("awake", running=1)
    b = node.add("b", command=IDLE_ENGINE, resident=True, **IMPATIENT)
    # The second one's permit must be fresh, however long b takes to start.
    wait(lambda: second.report(acknowledge=False, running=1).state == "draining")
    reply = first.until("draining", running=1)
    assert (reply.contended, reply.expired, reply.valid_seconds) == (True, False, 0)

    first.leave()
    second.report(acknowledge=False, waiting=1)  # nothing runs, but it could send at any moment
    during(lambda: a.state == "draining", seconds=0.3, what="the permit is respected")
    second.report(waiting=1)

    # It wants the device back at once, and still comes after b.
    b.reaches("starting")


@pytest.mark.slow
def test_y11_a_gateway_that_died_blocks_the_sleep_only_until_its_permit_ends(node: Node) -> None:
    a = node.add("a", sleep_after=0)
    a.gateway.until("awake", waiting=1)
    a.gateway.report(acknowledge=False)
    a.reaches("draining")
    a.reaches("standby")


def test_y11_an_answer_that_outlasts_the_yield_timeout_expires(node: Node) -> None:
    a = node.add("a", yield_timeout=0.2, **IMPATIENT)
    a.gateway.until("awake", running=1)
    node.add("b", command=IDLE_ENGINE, resident=True, **IMPATIENT)
    assert a.gateway.until(lambda reply: reply.expired, running=1).state == "draining"
    assert not a.gateway.until("standby").expired


def test_a_request_that_meets_an_idle_drain_keeps_the_engine_awake(node: Node) -> None:
    a = node.add("a", sleep_after=0)
    a.gateway.until("awake", waiting=1)
    wait(lambda: a.gateway.report(acknowledge=False).state == "draining")

    assert a.gateway.report(waiting=1).state == "awake"
    assert node.device.events("sleep") == []


def test_a_drain_ends_when_the_waiters_client_leaves(node: Node) -> None:
    b, a = node.resident("b", **IMPATIENT), node.resident("a", **IMPATIENT)
    a.gateway.until("awake", running=1)
    demand = node.demand(b)
    a.gateway.until("draining", running=1)
    demand.end()

    assert not a.gateway.until("awake", running=1).contended
    assert b.state == "standby"


@pytest.mark.slow
def test_y12_a_higher_priority_goes_first_and_a_hung_waiter_loses_its_place(node: Node) -> None:
    holder, waiters = node.resident("holder", keep="pinned"), []
    for rank, name in enumerate(["low", "high", "hung"]):
        waiters.append(model := node.add(name, command=IDLE_ENGINE, priority=rank, resident=True))
        assert (
            "held by ai/holder, which is pinned" in model.gateway.until(lambda reply: reply.message).message
        )
    low, high, hung = waiters
    hung.process.send_signal(signal.SIGSTOP)
    holder.set_policy(keep="none")

    high.reaches("starting")
    assert low.state == "waiting"
    high.process.terminate()
    low.reaches("starting")


@pytest.mark.slow
def test_a_pin_wakes_until_it_ends_and_a_preference_takes_an_unused_device(node: Node) -> None:
    a, b = node.resident("a", sleep_after=0, min_run_time=0), node.resident("b", min_run_time=0)
    a.set_policy(keep="pinned")
    a.reaches("awake")
    demand = node.demand(b)
    during(lambda: a.state == "awake", seconds=0.7, what="the pin holds")
    a.set_policy(keep_until=datetime.now(UTC))
    b.reaches("awake")

    a.set_policy(keep="preferred", keep_until=None)
    assert "held by ai/b" in a.gateway.until(lambda reply: reply.message).message
    assert (a.state, b.state) == ("standby", "awake")
    a.gateway.leave()
    demand.end()
    a.reaches("awake")


def test_another_tenants_name_is_not_shown(node: Node) -> None:
    a = node.resident("a", tenant="one", keep="pinned")
    b = node.add("b", tenant="two")
    assert "held by another model" in b.gateway.until(lambda reply: reply.message, waiting=1).message
    a.set_policy(keep="none")
    acquisition = b.use().acquisition
    assert acquisition is not None
    assert (acquisition.other, acquisition.full_start, acquisition.reason) == ("", True, "")


def test_without_any_gateway_the_engine_starts_and_a_broken_policy_changes_nothing(node: Node) -> None:
    a = node.add("a")
    wait(lambda: a.status("/readyz") == 200)
    a.policy_file.write_text('{"service": "ai/a", "sleepAfter": -1}')
    wait(lambda: "the last policy stays" in a.log.read_text() and "sleepAfter" in a.log.read_text())
    assert a.state == "awake"

"""A model that leaks, can't start or freezes harms no other model of its device."""

import http.client
import json
import math
import os
import signal
from contextlib import closing
from typing import Any

import pytest
from noctaya_api.messages.standby import DeviceQuery
from noctaya_api.v1alpha1.inference_runtime import Family
from noctaya_api.v1alpha1.vendor import Vendor
from noctaya_core.standby.engines import DEVICES
from noctaya_kit.waiting import during

from .conftest import IDLE_ENGINE, Model, Node, fetch, program, wait

IMPATIENT: dict[str, Any] = {"min_run_time": 0, "max_wait": 0}
UNASKED = "no request waits"


def on_gpu(node: Node, name: str, *, fault: str, by_process: bool = True, **settings: Any) -> Model:
    """A model whose supervisor reads the device's memory; without `by_process` only its total."""
    if not (node.folder / "nvidia-smi").exists():
        node.device.write_nvidia_smi(node.folder)
    env = {"PATH": f"{node.folder}{os.pathsep}{os.environ['PATH']}", "STUB_SLEEP_FAULT": fault}
    command = DEVICES[Vendor.NVIDIA].memory_command
    query = DeviceQuery(id="gpu0", memory_command=command if by_process else ("sh", "-c", " ".join(command)))
    source = node.with_slow_memory_readings()
    return node.add(name, settings={"device": query, **settings}, env=env, source=source)


@pytest.mark.parametrize("by_process", [True, False])
def test_an_engine_whose_sleep_frees_nothing_is_ended_and_named(node: Node, by_process: bool) -> None:
    node.device.use_elsewhere(3000)
    (leaky := on_gpu(node, "leaky", fault="leak", by_process=by_process)).use()
    reply = node.add("b").use()

    assert node.device.events("out_of_memory") == []
    assert reply.failed_sleeps == 0
    own = leaky.gateway.until("down")
    assert (own.failed_sleeps, leaky.processes()) == (1, [])
    assert "the engine kept 20.0 GiB of the device's memory" in own.message
    assert own.message in leaky.log.read_text()


def test_memory_that_comes_free_late_or_is_another_programs_is_no_leak(node: Node) -> None:
    node.device.hold("a", "start")
    a = on_gpu(node, "a", fault="late", settle_seconds=6)
    wait(lambda: node.starts("a"))
    node.device.use_elsewhere(40_000)  # by the totals it is the engine's
    node.device.release("a", "start")
    a.use()
    a.set_policy(sleep_after=0)

    assert a.gateway.until(lambda reply: reply.state in {"standby", "down"}).state == "standby"
    assert [each.leaks for each in node.device.residents()] == [False]


@pytest.mark.parametrize("command", [("echo", "[N/A]"), ("no-such-smi",), ("echo", "20480")])
def test_memory_that_can_not_be_read_is_no_leak(node: Node, command: tuple[str, ...]) -> None:
    a = node.resident("a", settings={"device": DeviceQuery(id="gpu0", memory_command=command)}, sleep_after=0)
    assert a.gateway.until(lambda reply: reply.state in {"standby", "down"}).state == "standby"


@pytest.mark.parametrize(
    ("readings", "kept"),
    [
        pytest.param((0, 22000, 22000, 1200), 0, id="a good sleep"),
        pytest.param((0, 22000, 22000, 22000), 22000, id="nothing is freed"),
        pytest.param((0, 22000, 22000, 16000), 16000, id="only the cache is freed"),
        pytest.param((9000, 21000, 21000, 21000), 12000, id="a leak beside other sleepers"),
        pytest.param((15000, 22000, 22000, 16500), 0, id="other sleepers and programs"),
        pytest.param((0, 8000, 23000, 16000), 0, id="a program came while it was awake"),
        pytest.param((0, 23000, 8000, 1000), 0, id="a program ran during its start"),
        pytest.param((0, 72000, 72000, 7000), 0, id="large graphs on a large device"),
        pytest.param((0, 2500, 2500, 2000), 0, id="a small model is mostly its context"),
        pytest.param((20000, 20000, 20000, 1000), 0, id="the last holder's memory went during its start"),
    ],
)
def test_a_leak_is_judged_by_differences(readings: tuple[int, int, int, int], kept: int) -> None:
    moments = dict(zip(("before_start", "started", "awake", "asleep"), readings, strict=True))
    assert program.kept_memory(**moments) == kept


@pytest.mark.slow
def test_sglang_sleeps_once_it_has_noticed_that_a_client_left(node: Node) -> None:
    a = node.resident("a", family=Family.SGLANG, keep="pinned")
    a.control(tokenDelay="1h")
    with closing(http.client.HTTPConnection("127.0.0.1", a.engine_port)) as client:
        client.request("POST", "/v1/completions", json.dumps({"model": "a", "prompt": "hello"}))
        wait(lambda: json.loads(fetch(a.engine_port, "POST", "/control")[1])["running"])
    a.set_policy(keep="none", sleep_after=0)

    reply = a.gateway.until(lambda reply: reply.state in {"standby", "down"})
    assert (reply.state, reply.failed_sleeps) == ("standby", 0)


@pytest.mark.slow
def test_sglang_that_stays_busy_is_ended(node: Node) -> None:
    a = node.resident("a", family=Family.SGLANG, keep="pinned", settings={"sleep_timeout": 1})
    a.control(tokenDelay="1h")
    with closing(http.client.HTTPConnection("127.0.0.1", a.engine_port)) as client:
        client.request("POST", "/v1/completions", json.dumps({"model": "a", "prompt": "hello"}))
        wait(lambda: json.loads(fetch(a.engine_port, "POST", "/control")[1])["running"])
        a.set_policy(keep="none", sleep_after=0)
        assert "/flush_cache" in a.gateway.until("down").message


def test_a_start_without_a_request_takes_only_an_unused_device_and_leaves_it_to_a_request(node: Node) -> None:
    a = node.resident("a", **IMPATIENT)
    b = node.add("b", command=IDLE_ENGINE, **IMPATIENT)
    assert b.gateway.until(lambda reply: UNASKED in reply.message).state == "waiting"
    during(lambda: b.gateway.report(acknowledge=False).state == "waiting", seconds=0.7, what="b waits")
    assert node.device.events("sleep") == []

    a.set_policy(sleep_after=0)
    b.gateway.until("starting")
    a.set_policy(sleep_after=300)
    a.use()
    assert (b.gateway.until("waiting").failed_sleeps, b.processes(), node.starts("a")) == (0, [], 1)

    b.gateway.until("starting", waiting=1)


@pytest.mark.parametrize("policy", [{"resident": True}, {"keep": "preferred"}])
def test_a_kept_model_takes_the_device_for_its_start_unless_that_has_failed(
    node: Node, policy: dict[str, Any]
) -> None:
    a = node.resident("a", min_run_time=3600)
    assert node.add("b", command=["sh", "-c", "exit 3"], **policy).process.wait(60) == 3
    a.use()

    again = node.add("b", command=IDLE_ENGINE, **policy)
    again.gateway.until(lambda reply: "held by ai/a" in reply.message)
    during(lambda: (a.state, again.state) == ("awake", "waiting"), seconds=0.7, what="a keeps the device")
    again.set_policy(keep="pinned")
    again.reaches("starting")


@pytest.mark.parametrize(
    ("policy", "note", "last_asked", "expected"),
    [
        ({}, {}, -math.inf, 100),
        ({}, {}, 90, 160),
        ({}, {}, 155, 170),
        ({}, {"need": "preference"}, -math.inf, math.inf),
        ({}, {"need": "start"}, -math.inf, math.inf),
        ({}, {"turns": False}, -math.inf, math.inf),
        ({"turns": False}, {}, -math.inf, math.inf),
    ],
)
def test_a_start_whose_client_left_yields_after_max_wait(
    policy: dict[str, Any], note: dict[str, Any], last_asked: float, expected: float
) -> None:
    waiter = program.Note(**{"need": "request", "since": 100, **note})
    assert program.start_yields_at(program.Policy(**policy), waiter, last_asked=last_asked) == expected


def test_an_engine_that_is_frozen_for_its_sleep_is_ended(node: Node) -> None:
    a = node.resident("a", settings={"sleep_timeout": 0.5})
    a.processes()[0].suspend()
    node.add("b", command=IDLE_ENGINE, resident=True).reaches("starting")
    assert "no answer in time" in a.gateway.until("down").message


def test_an_engine_that_froze_on_standby_gets_a_full_start(node: Node) -> None:
    a = node.resident("a", settings={"wake_timeout": 0.5}, sleep_after=0)
    a.reaches("standby")
    (engine,) = a.processes()
    engine.suspend()
    assert (a.use().failed_wakes, engine.is_running()) == (1, False)


def test_a_frozen_engine_that_is_stopped_ends_at_once(node: Node) -> None:
    a = node.resident("a")
    a.processes()[0].suspend()
    a.process.send_signal(signal.SIGTERM)
    assert a.process.wait(30) == 0

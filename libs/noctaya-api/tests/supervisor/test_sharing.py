"""Engines with sizes are awake together as far as they fit. The fake device fails a test at any excess."""

import fcntl
import os
import signal
import subprocess
import sys
from typing import Any

import pytest
from noctaya_api.messages.standby import ENV_DEVICE, DeviceQuery
from noctaya_api.v1alpha1.vendor import Vendor
from noctaya_core.standby import SUPERVISOR_FILE
from noctaya_core.standby.engines import DEVICES
from noctaya_core.standby.plan import hold_arguments, hold_wait
from noctaya_kit import Unavailable
from noctaya_kit.waiting import during

from .conftest import IDLE_ENGINE, Model, Node, wait

GIB = 2**30
RELEASE = "5886975e"
RELEASED_FILE = "libs/noctaya-api/src/noctaya_api/_standby/program/noctaya_supervisor.py"
"""The last one whose supervisor knows no sizes."""
pytestmark = pytest.mark.skipif(sys.platform != "linux", reason="entries outlive a supervisor only on Linux")


@pytest.fixture(autouse=True)
def capacity(node: Node) -> None:
    node.device.set_capacity(24 * 1024, cards=2)


def sized(node: Node, name: str, gibibytes: int, **options: Any) -> Model:
    node.device.set_size(name, gibibytes * 1024, remains=1024)
    return node.add(name, **{"size": gibibytes * GIB, "remains": GIB, "capacity": 24 * GIB, **options})


def used(model: Model) -> Model:
    model.use()
    return model


def slept(node: Node) -> list[str]:
    return [event.model for event in node.device.events("sleep")]


def test_models_that_fit_stay_awake_and_only_one_makes_room_for_a_third(node: Node) -> None:
    a, b = used(sized(node, "a", 9)), used(sized(node, "b", 9))
    assert (node.device.awake(), slept(node)) == (["a", "b"], [])

    reply = sized(node, "c", 9).use()

    assert (node.device.awake(), slept(node)) == (["b", "c"], ["a"])
    assert reply.acquisition is not None
    assert reply.acquisition.other == "ai/a"
    b.use()
    a.use()
    assert (node.device.awake(), slept(node), node.starts("a")) == (["a", "b"], ["a", "c"], 1)


@pytest.mark.slow
def test_a_waiter_learns_what_is_missing_and_gets_in_when_a_size_shrinks(node: Node) -> None:
    node.device.set_size("a", 4096)
    a = node.resident("a", keep="pinned")
    b = sized(node, "b", 10)
    b.gateway.until(lambda reply: "held by ai/a, which is pinned" in reply.message, waiting=1)

    a.set_policy(size=16 * GIB, capacity=24 * GIB)
    assert "2 GiB are missing" in b.gateway.until(lambda r: r.missing_bytes == 2 * GIB, waiting=1).message
    a.set_policy(size=4 * GIB)

    assert b.use().missing_bytes == 0
    assert node.device.awake() == ["a", "b"]


@pytest.mark.slow
def test_a_start_waits_for_another_start_but_a_wake_does_not(node: Node) -> None:
    a = used(sized(node, "a", 4, sleep_after=0))
    a.reaches("standby")
    starting = sized(node, "starting", 4, command=IDLE_ENGINE, resident=True)
    starting.reaches("starting")
    later = sized(node, "later", 4, command=IDLE_ENGINE, resident=True)
    later.gateway.until(lambda reply: "ai/starting is starting" in reply.message)

    a.use()

    assert later.state == "waiting"
    starting.process.terminate()
    later.reaches("starting")


def test_the_entry_of_a_killed_supervisor_counts_until_its_last_process_is_gone(node: Node) -> None:
    child = node.folder / "child"
    script = f"setsid sh -c 'echo $$ > {child}; exec sleep 300'; :"
    a = node.hold("a", ["sh", "-c", script], size=16 * GIB, capacity=24 * GIB)
    pid = int(wait(lambda: child.exists() and child.read_text()))
    a.processes()
    a.hold_file.unlink()
    small = node.hold("small", size=4 * GIB, capacity=24 * GIB)
    wait(lambda: not hold_wait(small.hold_file))
    small.hold_file.unlink()

    a.process.kill()
    a.process.wait()
    b = sized(node, "b", 10, command=IDLE_ENGINE)

    b.gateway.until(lambda reply: reply.missing_bytes == 6 * GIB, waiting=1)
    os.kill(pid, signal.SIGKILL)
    b.gateway.until("starting", waiting=1)
    assert "did not leave cleanly" in b.log.read_text()


@pytest.mark.slow
def test_the_remains_of_a_sleeper_count_until_it_has_died(node: Node) -> None:
    """Unpinning many gigabytes takes a killed engine seconds; here it lasts while `dying` exists."""
    dying = node.folder / "dying"
    slow = f"""def kill(self):
        dying = Path({str(dying)!r})
        return bool(dying.write_text("yes")) if dying.exists() else self.kill_now()

    def kill_now(self)"""
    source = node.folder / SUPERVISOR_FILE.name
    source.write_text(SUPERVISOR_FILE.read_text().replace("def kill(self)", slow))
    sleeper = used(sized(node, "sleeper", 16, remains=2 * GIB, sleep_after=0, source=source))
    sleeper.reaches("standby")
    large = sized(node, "large", 23, command=IDLE_ENGINE, resident=True)
    large.gateway.until(lambda reply: reply.missing_bytes == GIB)

    dying.touch()
    sleeper.process.terminate()
    wait(dying.read_text)

    during(lambda: large.state != "starting", seconds=0.6, what="the remains still count")
    dying.unlink()
    large.reaches("starting")


@pytest.mark.slow
def test_a_frozen_lock_on_the_ledger_is_named_and_the_models_take_turns(node: Node) -> None:
    used(sized(node, "a", 4))
    with (node.locks / "gpu0.ledger").open() as ledger:
        fcntl.flock(ledger, fcntl.LOCK_EX)
        b = used(sized(node, "b", 4))
    assert "a frozen process has locked its ledger" in b.log.read_text()
    assert slept(node) == ["a"]


@pytest.mark.slow
def test_an_engine_that_can_not_sleep_makes_a_resident_sleep_and_keeps_its_room(node: Node) -> None:
    a = used(sized(node, "a", 16, keep="pinned"))
    plain = node.hold("plain", size=16 * GIB, capacity=24 * GIB)
    wait(lambda: "8 GiB are missing, held by ai/a" in hold_wait(plain.hold_file))
    assert plain.processes() == []

    a.set_policy(keep="none")
    wait(lambda: not hold_wait(plain.hold_file))
    plain.hold_file.unlink()
    assert slept(node) == ["a"]
    node.demand(a)
    during(lambda: a.state != "awake" and plain.process.poll() is None, seconds=0.6, what="it keeps its room")

    plain.process.terminate()
    assert plain.process.wait(60) == 128 + signal.SIGTERM
    a.reaches("awake")
    assert node.starts("a") == 1


def test_a_held_engine_gives_its_exit_code_and_an_orderly_stop_leaves_no_entry(node: Node) -> None:
    running = node.hold("running", size=GIB, capacity=24 * GIB)
    wait(running.processes)
    running.process.terminate()
    running.process.wait(60)
    assert not list(node.locks.glob("*.entry"))
    assert node.hold("failing", ["sh", "-c", "exit 3"]).process.wait(60) == 3


def test_a_preloaded_model_leaves_the_device_to_the_next_preload(node: Node) -> None:
    first = sized(node, "first", 16, preload=True)
    first.reaches("awake")
    sized(node, "second", 16, preload=True, command=IDLE_ENGINE).reaches("starting")
    assert first.state == "standby"


def on_cards(node: Node, name: str, cards: str, gibibytes: int, **options: Any) -> Model:
    """A model whose supervisor learns the devices and their capacity from the vendor's tool."""
    if not (node.folder / "nvidia-smi").exists():
        node.device.write_nvidia_smi(node.folder)
    env = {"PATH": f"{node.folder}{os.pathsep}{os.environ['PATH']}", "CUDA_VISIBLE_DEVICES": cards}
    settings = {"device": DEVICES[Vendor.NVIDIA], "devices": cards.count(",") + 1}
    return sized(node, name, gibibytes, env=env, settings=settings, capacity=0, **options)


@pytest.mark.slow
def test_models_on_several_devices_swap_whatever_the_order_of_their_devices(node: Node) -> None:
    models = [
        used(on_cards(node, name, cards, 16)) for name, cards in zip("abc", ("0,1", "1,0", "1"), strict=True)
    ]
    for model in models:
        model.set_policy(min_run_time=0, max_wait=0)
    for model in models:
        node.demand(model)

    wait(lambda: {event.model for event in node.device.events("wake")} == {"a", "b", "c"})
    assert len(node.device.events("start")) == 3


def test_room_that_is_made_on_one_device_stays_free_while_a_model_waits_for_its_other(node: Node) -> None:
    def hold(name: str, device: str) -> Model:
        node.models.append(model := Model(node, name, IDLE_ENGINE, {ENV_DEVICE: device}))
        model.set_policy(size=16 * GIB, capacity=24 * GIB)
        files = {"policy": str(model.policy_file), "locks": str(node.locks), "state": str(model.hold_file)}
        model.run(SUPERVISOR_FILE, hold_arguments(Vendor.NVIDIA, devices=1, start_timeout=0, **files))
        return model

    first, second = hold("first", "gpu0"), hold("second", "gpu1")
    wait(lambda: not hold_wait(first.hold_file) and not hold_wait(second.hold_file))
    both = sized(node, "both", 16, command=IDLE_ENGINE, settings={"device": DeviceQuery(id="gpu0,gpu1")})
    demand = node.demand(both)
    wait(lambda: "held by ai/second" in demand.reply.message)
    later = hold("later", "gpu1")
    wait(lambda: "held by ai/second" in hold_wait(later.hold_file))

    second.process.terminate()
    wait(lambda: "held by ai/first" in demand.reply.message or not hold_wait(later.hold_file))
    during(lambda: hold_wait(later.hold_file), seconds=0.6, what="the later engine waits")
    first.process.terminate()

    both.reaches("starting")


def test_every_device_stays_locked_for_a_process_that_has_only_the_standard_input(node: Node) -> None:
    child = node.folder / "child"
    command = ["sh", "-c", f"setsid sh -c 'echo $$ > {child}; exec sleep 300'; :"]
    both = node.add("both", command=command, settings={"device": DeviceQuery(id="gpu0,gpu1")}, resident=True)
    pid = int(wait(lambda: child.exists() and child.read_text()))
    both.processes()
    both.process.kill()
    both.process.wait()

    second = node.add("second", command=IDLE_ENGINE, settings={"device": DeviceQuery(id="gpu1")})
    second.gateway.until(lambda reply: "held by ai/both" in reply.message, waiting=1)
    os.kill(pid, signal.SIGKILL)
    second.gateway.until("starting", waiting=1)


@pytest.mark.slow
def test_a_neighbour_that_wakes_during_a_sleep_is_not_taken_for_a_leak(node: Node) -> None:
    node.device.write_nvidia_smi(node.folder)
    totals = f"{node.folder}/nvidia-smi --id=0 --query-gpu=memory.used --format=csv,noheader,nounits"
    neighbour = used(sized(node, "neighbour", 12, sleep_after=0))
    neighbour.reaches("standby")
    neighbour.set_policy(sleep_after=300)
    query = DeviceQuery(id="gpu0", memory_command=("sh", "-c", totals))
    a = used(sized(node, "a", 10, settings={"device": query}, source=node.with_slow_memory_readings()))
    node.device.hold("a", "sleep")
    asked = len(node.device.queries())
    a.set_policy(sleep_after=0)
    a.reaches("sleeping")
    wait(lambda: len(node.device.queries()) > asked)

    neighbour.use()
    node.device.release("a", "sleep")

    assert a.gateway.until(lambda reply: reply.state in {"standby", "down"}).state == "standby"


def test_a_released_supervisor_and_those_with_sizes_take_turns_in_both_directions(node: Node) -> None:
    show = ["git", "show", f"{RELEASE}:{RELEASED_FILE}"]
    shown = subprocess.run(show, cwd=SUPERVISOR_FILE.parent, capture_output=True, check=False)
    if shown.returncode:
        raise Unavailable(f"this clone lacks the commit {RELEASE}; run git fetch --unshallow")
    (source := node.folder / SUPERVISOR_FILE.name).write_bytes(shown.stdout)
    a, b = used(sized(node, "a", 9)), used(sized(node, "b", 9))

    node.device.set_size("old", 20 * 1024, remains=1024)
    old = node.resident("old", source=source)
    assert node.device.awake() == ["old"]
    a.use()
    b.use()
    assert node.device.awake() == ["a", "b"]

    for model in (a, b, old):
        model.set_policy(min_run_time=0, max_wait=0)
        node.demand(model)
    wait(lambda: all(slept(node).count(name) >= 3 for name in ("a", "b", "old")), "busy models rotate")
    assert len(node.device.events("start")) == 3

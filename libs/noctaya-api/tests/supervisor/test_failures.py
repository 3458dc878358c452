"""Kills, hangs and wrong answers. The `node` fixture fails a test in which two engines were awake at once."""

import shutil
import signal
import sys
from contextlib import suppress

import psutil
import pytest
from noctaya_kit.waiting import during

from .conftest import IDLE_ENGINE, Node, wait

linux_only = pytest.mark.skipif(sys.platform != "linux", reason="needs /proc and F_SETSIG")


def gone(processes: list[psutil.Process]) -> bool:
    """A process that exits loses its command line first, and may be reaped between any two questions."""
    for each in processes:
        with suppress(psutil.NoSuchProcess):
            if each.is_running() and each.cmdline():
                return False
    return True


@linux_only
def test_y10_a_killed_supervisor_takes_its_engine_along(node: Node) -> None:
    b, a = node.resident("b"), node.resident("a", keep="pinned", env={"STUB_CORE": "1h"})
    node.demand(b)
    processes = a.processes()
    assert len(processes) == 2

    a.process.kill()

    b.reaches("awake")
    wait(lambda: gone(processes))
    assert node.starts("b") == 1


def test_y10_the_lock_lasts_as_long_as_any_process_of_the_engine(node: Node) -> None:
    # As vLLM starts its EngineCore, with no descriptor but the standard ones; and it leaves the group.
    script = node.folder / "engine.py"
    script.write_text(
        "import multiprocessing, os, runpy, time\n"
        "def core(ready):\n    os.setsid(); ready.close(); time.sleep(300)\n"
        "if __name__ == '__main__':\n"
        "    context = multiprocessing.get_context('spawn')\n"
        "    ours, theirs = context.Pipe()\n"
        "    context.Process(target=core, args=(theirs,)).start(); theirs.close(); ours.poll(None)\n"
        "    runpy.run_module('noctaya_model_stub', run_name='__main__')\n"
    )
    a = node.resident("a", command=[sys.executable, str(script)], keep="pinned")
    b = node.add("b", command=IDLE_ENGINE)
    b.reaches("waiting")
    [core] = [each for each in a.processes() if "--multiprocessing-fork" in each.cmdline()]
    others = [each for each in a.processes() if each != core]

    a.process.kill()
    for each in others:
        with suppress(psutil.NoSuchProcess):
            each.kill()
    wait(lambda: gone(others))

    during(lambda: b.state == "waiting", seconds=0.6, what="the core still holds the device")
    core.kill()
    b.reaches("starting")


@linux_only
def test_an_engine_that_dies_ends_the_supervisor_after_its_other_processes(node: Node) -> None:
    a = node.resident("a", env={"STUB_CORE": "1h", "STUB_WORKER": str(node.folder / "worker")})
    wait(lambda: len(a.processes()) == 3)
    first, *others = a.processes()

    first.kill()

    assert a.process.wait(60) == 128 + signal.SIGKILL
    assert gone(others)


@pytest.mark.slow
def test_y13_a_start_is_retried_while_a_crashed_holders_memory_is_taken(node: Node) -> None:
    a = node.resident("a", keep="pinned", env={"STUB_FREE_DELAY": "1h"})
    b = node.add("b", settings={"settle_seconds": 2})  # it retries for ten times as long
    b.reaches("waiting")
    [memory] = node.device.folder.glob("engine-*")
    a.processes()[0].kill()
    wait(lambda: node.device.events("out_of_memory"))
    memory.unlink()

    b.use()
    assert "trying again" in b.log.read_text()


def test_a_start_that_keeps_failing_shows_its_output_and_code_without_retries(node: Node) -> None:
    for _ in range(2):
        a = node.add("a", command=["sh", "-c", "echo no such model >&2; exit 3"])
        assert a.process.wait(60) == 3
    assert a.log.read_text().count("no such model") == 2


@pytest.mark.slow
@pytest.mark.parametrize(
    ("fault", "reason"),
    [("fail", "status 500"), ("hang", "no answer in time"), ("garbage", "another answer")],
)
def test_y13_a_bad_wake_becomes_a_full_start(node: Node, fault: str, reason: str) -> None:
    a = node.resident("a", sleep_after=0, settings={"wake_timeout": 1} if fault == "hang" else {})
    a.control(wakeFault=fault)
    a.reaches("standby")

    reply = a.use()

    assert reply.acquisition is not None
    assert (reply.failed_wakes, reply.acquisition.full_start, node.starts("a")) == (1, True, 2)
    assert reason in reply.acquisition.reason


@pytest.mark.parametrize("fault", ["fail", "hang", "unconfirmed"])
def test_y13_a_bad_sleep_ends_the_engine_before_the_next_one_starts(node: Node, fault: str) -> None:
    settings = {"sleep_timeout": 0.5} if fault == "hang" else {}
    if fault == "unconfirmed":
        settings = {"sleep": {"method": "GET", "path": "/health"}}
    env = {"STUB_CORE": "1h"} | ({} if fault == "unconfirmed" else {"STUB_SLEEP_FAULT": fault})
    a = node.resident("a", settings=settings, env=env)
    node.resident("b")

    reply = a.gateway.until("down")
    assert (reply.failed_sleeps, a.processes(), a.status("/readyz")) == (1, [], 200)
    assert reply.message.startswith("the sleep failed")
    acquisition = a.use().acquisition
    assert acquisition is not None
    assert (acquisition.full_start, acquisition.reason) == (True, reply.message)


def test_a_missed_start_budget_ends_engine_and_supervisor(node: Node) -> None:
    a = node.add("a", command=IDLE_ENGINE, settings={"start_timeout": 0.2})
    assert a.process.wait(60) == 1
    assert "start budget of 0.2 s" in a.log.read_text()


@pytest.mark.slow
def test_a_hung_engine_is_ended(node: Node) -> None:
    a = node.resident("a", settings={"health_period": 0.05, "health_timeout": 5, "health_failures": 2})
    (processes := a.processes())[0].suspend()
    assert a.process.wait(60) == 1
    assert gone(processes)
    assert "failed 2 health checks" in a.log.read_text()


@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGINT])
def test_a_signal_reaches_the_engine(node: Node, number: signal.Signals) -> None:
    script = (
        "import os, signal, socket\nfor n in (2, 15): signal.signal(n, lambda n, _: os._exit(40 + n))\n"
        "server = socket.create_server(('127.0.0.1', int(os.environ['STUB_PORT']))); server.settimeout(1)\n"
        "while True:\n    try:\n        with server.accept()[0] as client:\n"
        "            client.recv(4096); client.sendall(b'HTTP/1.1 200 OK\\r\\n\\r\\n')\n"
        "    except OSError: pass"
    )
    a = node.add("a", command=[sys.executable, "-c", script], settings={"checks": ()})
    a.reaches("awake")  # in any other state, the engine has only two seconds to end
    a.process.send_signal(number)
    assert a.process.wait(60) == 40 + number
    assert sorted(path.name for path in node.locks.iterdir()) == ["gpu0.holder", "gpu0.lock"]


@pytest.mark.slow
def test_a_sleeper_that_ignores_the_signal_stops_but_a_holder_may_finish(node: Node) -> None:
    a, b = (node.resident(name, env={"STUB_IGNORE_SIGTERM": "true"}) for name in "ab")
    for model in (b, a):
        model.process.terminate()
    assert a.process.wait(60) == 0
    assert (b.state, b.status("/readyz"), node.device.awake()) == ("draining", 503, ["b"])


def test_supervisors_meet_again_after_their_directory_was_removed(node: Node) -> None:
    a, b = node.resident("a"), node.resident("b")
    for model in (a, b):  # either would make new files in the middle of the removal
        model.process.send_signal(signal.SIGSTOP)
    shutil.rmtree(node.locks)
    for model in (a, b):
        model.process.send_signal(signal.SIGCONT)
    b.reaches("standby")

    for model in (a, b):
        acquisition = model.use().acquisition
        assert acquisition is not None
        assert acquisition.reason == "the lock's file was removed"

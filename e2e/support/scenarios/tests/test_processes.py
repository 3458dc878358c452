"""Finding and signalling a Pod's processes, with this machine as the node."""

import signal
import sys
import uuid
from subprocess import PIPE, Popen
from types import SimpleNamespace
from typing import cast

import pytest
from noctaya_scenarios.processes import processes_of
from noctaya_scenarios.reach import Reach

HERE = cast(Reach, SimpleNamespace(on_node_of=lambda pod: []))


def start(pod: str, argument: str) -> Popen[bytes]:
    process = Popen(["sh", "-c", "echo; read _", argument], env={"HOSTNAME": pod}, stdin=PIPE, stdout=PIPE)
    assert process.stdout and process.stdout.readline()
    return process


@pytest.mark.skipif(sys.platform != "linux", reason="nodes run Linux")
def test_only_the_processes_of_that_pod_are_found_and_killed() -> None:
    pod = uuid.uuid4().hex
    with start(pod, "--first") as first, start(pod, "--engine") as second, start(f"{pod}-2", "--engine"):
        assert [process.pid for process in processes_of(HERE, pod)] == [first.pid, second.pid]
        (engine,) = processes_of(HERE, pod, argument="--engine")
        assert engine.open_files() == 3
        assert engine.resident_bytes() > 0
        assert not engine.has_ended()

        engine.send(signal.SIGKILL)

        assert second.wait() == -signal.SIGKILL
        assert engine.has_ended()
        engine.send(signal.SIGCONT)  # undoing a fault doesn't fail on a process that has ended

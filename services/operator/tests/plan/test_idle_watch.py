"""The preStop hook as a shell runs it, beside a server whose connections it watches."""

from __future__ import annotations

import shutil
import socket
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager

import pytest
from noctaya_kit import during
from noctaya_operator.render.backend import idle_watch

SHELLS = [path for name in ("dash", "bash") if (path := shutil.which(name))]


def engine(host: str = "127.0.0.1") -> socket.socket:
    """A server that never answers."""
    return socket.create_server((host, 0), family=socket.AF_INET6 if ":" in host else socket.AF_INET)


@contextmanager
def hook(server: socket.socket, *, shell: str = "sh", longest: int = 600) -> Iterator[subprocess.Popen[str]]:
    """The hook at work."""
    made = idle_watch(server.getsockname()[1], notice=0, longest=longest)
    _, *words = made["exec"]["command"]
    with subprocess.Popen([shell, *words], stderr=subprocess.PIPE, text=True) as running:
        try:
            yield running
        finally:
            running.kill()


@pytest.mark.parametrize("shell", SHELLS)
def test_an_idle_engine_is_waited_for_no_longer(shell: str) -> None:
    with (
        engine() as server,
        engine() as other,
        socket.create_connection(other.getsockname()),
        hook(server, shell=shell) as running,
    ):
        assert running.communicate() == (None, "")
        assert running.returncode == 0


@pytest.mark.slow
@pytest.mark.parametrize("host", ["127.0.0.1", "::1"])
def test_an_answer_is_waited_for(host: str) -> None:
    with (
        engine(host) as server,
        socket.create_connection(server.getsockname()[:2]) as client,
        hook(server) as running,
    ):
        during(lambda: running.poll() is None, seconds=2.5, what="the hook waits")
        client.close()
        accepted, _ = server.accept()
        accepted.close()
        assert running.communicate() == (None, "")
        assert running.returncode == 0


def test_the_time_to_drain_is_the_most() -> None:
    with engine() as server, socket.create_connection(server.getsockname()), hook(server, longest=1) as ended:
        assert ended.wait() == 0

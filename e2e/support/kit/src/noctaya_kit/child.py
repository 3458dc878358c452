"""A child process that writes to a log file. On Linux it dies with the thread that started it."""

import os
import subprocess
import sys
from abc import ABC, abstractmethod
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from signal import SIGKILL, SIGTERM
from typing import TypeVar

import httpx

from .waiting import until

BOUND_EXEC = Path(__file__).with_name("bound_exec.py")
START_SECONDS = 180.0
PORT_TRIES = 5
PORT_TAKEN = ("in use", "bind: permission denied")


class ChildFailed(Exception):
    """A process exited too early or too late. The message has the end of its log."""


class Process(ABC):
    """A program that a test has started, and that appends its output to `log`."""

    pid: int

    def __init__(self, name: str, log: Path) -> None:
        self.name = name
        self.log = log
        self._log_start = log.stat().st_size if log.exists() else 0

    @property
    @abstractmethod
    def exit_code(self) -> int | None:
        """None while it runs."""

    @abstractmethod
    def signal(self, number: int) -> None:
        """Send a signal, unless it has ended."""

    @abstractmethod
    def wait(self, within: float) -> int:
        """Return its exit code. Raises ChildFailed if it runs on."""

    @property
    def running(self) -> bool:
        return self.exit_code is None

    def stop(self, *, grace: float = 5.0) -> int:
        """SIGTERM, SIGKILL after `grace` seconds; returns its exit code."""
        self.signal(SIGTERM)
        try:
            return self.wait(grace)
        except ChildFailed:
            return self.kill()

    def kill(self) -> int:
        self.signal(SIGKILL)
        return self.wait(START_SECONDS)

    def await_ready(self, probe: Callable[[], httpx.Response], *, within: float = START_SECONDS) -> None:
        """Wait until a request succeeds. Raises ChildFailed when the process ends first."""

        def ready() -> bool:
            try:
                return probe().is_success
            except httpx.TransportError:
                return False
            finally:
                self.check_running()  # also after a success: another process may have the port

        until(ready, within=within, what=f"{self.name} is ready", seen=self.last_words, every=0.05)

    def output(self) -> str:
        """Everything that it has written since this start."""
        with self.log.open("rb") as file:
            file.seek(self._log_start)
            return file.read().decode(errors="replace")

    def last_words(self, lines: int = 5) -> str:
        return "\n".join(self.output().splitlines()[-lines:])

    def check_running(self) -> None:
        if not self.running:
            raise ChildFailed(f"{self.name} ended with {self.exit_code}: {self.last_words()}")


class Child(Process):
    """Runs a command. `env` overrides this process's variables; None removes one."""

    def __init__(
        self, name: str, argv: Sequence[str | Path], *, log: Path, env: Mapping[str, str | None] | None = None
    ) -> None:
        super().__init__(name, log)
        merged: dict[str, str | None] = {**os.environ, **(env or {})}
        command = [sys.executable, "-I", "-S", str(BOUND_EXEC), str(os.getpid()), *map(str, argv)]
        with log.open("ab") as output:
            self._process = subprocess.Popen(
                command,
                stdin=subprocess.DEVNULL,
                stdout=output,
                stderr=output,
                env={key: value for key, value in merged.items() if value is not None},
                start_new_session=True,  # a Ctrl-C is for us; we end our children in order
            )
        self.pid = self._process.pid

    @property
    def exit_code(self) -> int | None:
        return self._process.poll()

    def signal(self, number: int) -> None:
        self._process.send_signal(number)

    def wait(self, within: float) -> int:
        try:
            return self._process.wait(within)
        except subprocess.TimeoutExpired as error:
            raise ChildFailed(f"{self.name} did not end within {within:g} s: {self.last_words()}") from error


P = TypeVar("P", bound=Process)


def start_server(
    start: Callable[[], P], probe: Callable[[], httpx.Response], *, within: float = START_SECONDS
) -> P:
    """A server that is ready. `start` picks free ports, and is called again if one was taken meanwhile."""
    for _ in range(PORT_TRIES):
        child = start()
        try:
            child.await_ready(probe, within=within)
        except BaseException as error:
            child.kill()
            if not (isinstance(error, ChildFailed) and any(text in child.output() for text in PORT_TAKEN)):
                raise
        else:
            return child
    raise ChildFailed(f"{child.name}: its port was taken {PORT_TRIES} times: {child.last_words()}")

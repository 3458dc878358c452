"""Everything that one measure runs: a folder, processes, and what they took."""

from __future__ import annotations

import re
import socket
import subprocess
import sys
from collections.abc import Mapping, Sequence
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Self, TypeVar

import httpx
import psutil
from noctaya_kit import Child, free_ports, until
from noctaya_parts import ensure

from .another import Another
from .request import API_KEY

Amount = TypeVar("Amount", int, float)


@dataclass(frozen=True, slots=True)
class Peer:
    """A process on a port of loopback, and what the kernel charged it."""

    name: str
    port: int
    process: psutil.Process

    @property
    def url(self) -> str:
        return f"http://127.0.0.1:{self.port}"

    def cpu_seconds(self) -> float:
        """User and system time: comparable also when other programs share the cores."""
        times = self.process.cpu_times()
        return float(times.user + times.system)

    def megabytes(self) -> float:
        """Resident memory."""
        return float(self.process.memory_info().rss) / 2**20

    def forget_peak(self) -> None:
        """Let `peak_megabytes` count from now on."""
        Path(f"/proc/{self.process.pid}/clear_refs").write_text("5")

    def peak_megabytes(self) -> float:
        return peak_megabytes(self.process.pid)


def peak_megabytes(pid: int) -> float:
    """Highest resident memory of a process so far; 0 once it has ended."""
    found = re.search(r"VmHWM:\s+(\d+) kB", Path(f"/proc/{pid}/status").read_text())
    return int(found[1]) / 1024 if found else 0.0


@dataclass
class Lab:
    """Ends its processes when it is left. The fields after `folder` are the command's options."""

    folder: Path
    quick: bool
    another: Another | None = None
    python: str = sys.executable
    baseline: str = ""

    def __post_init__(self) -> None:
        self.folder.mkdir(parents=True)
        self.versions: dict[str, str] = {}
        self.stack = ExitStack()
        self._http = self.stack.enter_context(httpx.Client(trust_env=False, timeout=60.0))

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.stack.close()

    def pick(self, *, quick: Amount, full: Amount) -> Amount:
        return quick if self.quick else full

    def program(self, name: str, *version: str) -> str:
        """Notes the program's version: from its output for the arguments `version`, else from its folder."""
        path = ensure(name, report=say)[name]
        if name not in self.versions:
            text = path.parent.parent.name
            if version:
                done = subprocess.run([path, *version], check=False, capture_output=True, text=True)
                text = done.stdout + done.stderr
            number = re.search(r"\d+([.-]\d+){1,2}", text.partition("Copyright")[0])
            self.versions[name] = number[0].replace("-", ".") if number else "(no version)"
        return str(path)

    def start(
        self, name: str, argv: Sequence[str], *, port: int, env: Mapping[str, str] | None = None
    ) -> Peer:
        child = Child(name, argv, log=self.folder / f"{name}-{port}.log", env=env)
        self.stack.callback(child.stop)

        def listens() -> bool:
            child.check_running()
            with socket.socket() as probe:
                return probe.connect_ex(("127.0.0.1", port)) == 0

        until(listens, what=f"{name} on port {port}", every=0.02, within=300)  # LiteLLM can take minutes
        return Peer(name, port, psutil.Process(child.pid))

    def start_stub(self) -> Peer:
        """Start a model server that answers at once, with a kilobyte."""
        (port,) = free_ports(1)
        env = {"STUB_TOKEN_DELAY": "0s", "STUB_TOKEN_COUNT": "100"}
        argv = [command("noctaya-model-stub"), "--host=127.0.0.1", f"--port={port}"]
        return self.start("direct", argv, port=port, env=env)

    def control(self, stub: Peer, **behaviour: Any) -> Any:
        """Change a stub's behaviour; returns its counters."""
        return self._http.post(f"{stub.url}/control", json=behaviour).raise_for_status().json()

    def secret_file(self) -> str:
        """Holds API_KEY, which serves as the clients' key and as the demand token."""
        file = self.folder / "secret"
        if not file.exists():
            file.write_text(f"{API_KEY}\n")
        return str(file)

    def pending(self, gateway: Peer) -> int:
        metrics = self._http.get(f"{gateway.url}/metrics").raise_for_status().text
        found = re.search(r"^noctaya_gateway_pending (\S+)", metrics, re.MULTILINE)
        assert found is not None
        return int(float(found[1]))

    def is_warm(self, gateway: Peer) -> bool:
        return bool(self._http.get(f"{gateway.url}/readyz").json()["backend_ready"])


def command(name: str) -> str:
    """A command of ours, beside this Python."""
    return str(Path(sys.executable).with_name(name))


def describe_python(python: str) -> str:
    """Its version, and whether it was built with profile-guided optimisation."""
    code = "import sys, sysconfig; print(sys.version, *map(sysconfig.get_config_var, sys.argv[1:]))"
    build = subprocess.check_output([python, "-c", code, "CONFIG_ARGS", "PY_CORE_CFLAGS"], text=True)
    if "--with-dbmliborder=bdb:gdbm" in build:  # Debian optimises without recording it in these flags
        return f"{build.split()[0]} (Debian's build)"
    return (
        f"{build.split()[0]} ({'with' if re.search('enable-optimizations|profile-use', build) else 'no'} PGO)"
    )


def say(line: str) -> None:
    print(line, file=sys.stderr, flush=True)

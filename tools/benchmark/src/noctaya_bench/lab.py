"""The processes of one measure, their CPU time and memory, and its results."""

from __future__ import annotations

import os
import platform
import re
import socket
import subprocess
import sys
import time
from collections.abc import Awaitable, Sequence
from contextlib import ExitStack, suppress
from dataclasses import dataclass
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import httpx
import psutil
from noctaya_api.messages.gateway_usage import parse_gateway_usage
from noctaya_kit import Child, free_ports, until
from noctaya_parts import ensure

from .another import Another
from .busy.workloads import Row
from .figures import written
from .finding import Finding, Headline
from .request import API_KEY


@dataclass(frozen=True, slots=True)
class Peer:
    name: str
    port: int
    process: psutil.Process

    @property
    def url(self) -> str:
        return f"http://127.0.0.1:{self.port}"

    def cpu_seconds(self) -> float:
        """User and system time: comparable also when other programs share the cores."""
        # Linux's clock id of a process's CPU time. /proc counts in steps of 10 ms, too coarse for streams.
        return time.clock_gettime(~self.process.pid << 3 | 2)

    def tree_cpu_seconds(self) -> float:
        """Add up the CPU time of the process and its descendants, including those that have ended."""
        total = 0.0
        for process in (self.process, *self.process.children(recursive=True)):
            with suppress(psutil.NoSuchProcess):
                times = process.cpu_times()
                total += times.user + times.system + times.children_user + times.children_system
        return total

    def megabytes(self) -> float:
        """Resident memory."""
        return float(self.process.memory_info().rss) / 2**20

    def peak_megabytes(self) -> float:
        """Highest resident memory so far; 0 once the process has ended."""
        found = re.search(r"VmHWM:\s+(\d+) kB", Path(f"/proc/{self.process.pid}/status").read_text())
        return int(found[1]) / 1024 if found else 0.0

    async def peak_growth(self, work: Awaitable[object]) -> float:
        """Megabytes by which the peak during `work` exceeds the memory before it."""
        Path(f"/proc/{self.process.pid}/clear_refs").write_text("5")  # noqa: ASYNC240  resets the peak
        before = self.megabytes()
        await work
        return self.peak_megabytes() - before


@dataclass
class Lab:
    """`stack` ends the measure's processes, `shared` those that the next measure of its subject can use too.

    The fields after these are the command's options.
    """

    folder: Path
    stack: ExitStack
    shared: ExitStack
    quick: bool
    another: Another | None
    python: str
    baseline: str
    trace: Path | None = None
    rows: Sequence[Row] = ()
    jobs: int = 1

    def __post_init__(self) -> None:
        self.finding = Finding()
        self.versions: dict[str, str] = {}
        self.http = self.stack.enter_context(httpx.Client(trust_env=False, timeout=60.0))
        self.key_file = self.folder / "key"
        self.key_file.write_text(API_KEY)

    def at_most(
        self,
        target: str,
        value: float,
        limit: float,
        unit: str,
        note: str = "",
        *,
        headline: Headline | None = None,
        listed: bool = True,
    ) -> None:
        """Record a result. With a `headline` it goes into the summary, else if `listed` into its section."""
        result = f"{written(value)} {unit}" + (f" ({note})" if note else "")
        self.finding.at_most(target, value, limit, result, listed=listed and not headline)
        if headline:
            self.finding.summary.append((headline.what, result, headline.peers, f"{limit:g} {unit}"))

    def figure(self, headline: Headline, value: float, unit: str, note: str = "") -> None:
        """Record a result for the summary that helps to size or choose, and has no target."""
        result = f"{written(value)} {unit}" + (f" ({note})" if note else "")
        self.finding.note(headline.what, result, listed=False)
        self.finding.summary.append((headline.what, result, headline.peers, "-"))

    def expect_none(self, target: str, count: float, unit: str) -> None:
        """Record a count of faults, which a page lists only if there are any."""
        self.at_most(target, count, 0, unit, listed=count > 0)

    def conditions(self) -> str:
        """Date and machine, then the versions, separated by semicolons."""
        model = re.search(r"model name\s*: (.*)", Path("/proc/cpuinfo").read_text())
        machine = f"{os.cpu_count()} cores {model[1] if model else platform.machine()}"
        versions = "".join(f"; {name} {version}" for name, version in self.versions.items())
        return f"{datetime.now(UTC):%Y-%m-%d}, {'quick run, ' if self.quick else ''}{machine}{versions}"

    def pick(self, *, quick: int, full: int) -> int:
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

    def start(self, name: str, argv: Sequence[str], port: int, /, **env: str) -> Peer:
        child = Child(name, argv, log=self.folder / f"{name}-{port}.log", env=env)
        self.stack.callback(child.stop)

        def listens() -> bool:
            child.check_running()
            with socket.socket() as probe:
                return probe.connect_ex(("127.0.0.1", port)) == 0

        until(listens, what=f"{name} on port {port}", every=0.02, within=300)  # LiteLLM can take minutes
        return Peer(name, port, psutil.Process(child.pid))

    def start_stub(self, family: str = "") -> Peer:
        """Start a model server that answers at once, with a kilobyte."""
        (port,) = free_ports(1)
        argv = [command("noctaya-model-stub"), "--host=127.0.0.1", f"--port={port}"]
        return self.start(
            "stub", argv, port, STUB_TOKEN_DELAY="0s", STUB_TOKEN_COUNT="100", STUB_FAMILY=family
        )

    def control(self, stub: Peer, **behaviour: Any) -> Any:
        """Change a stub's behaviour; returns its counters."""
        return self.http.post(f"{stub.url}/control", json=behaviour).raise_for_status().json()

    def pending(self, gateway: Peer) -> int:
        metrics = self.http.get(f"{gateway.url}/metrics").raise_for_status().text
        return int(float(re.findall(r"^noctaya_gateway_pending (\S+)", metrics, re.MULTILINE)[0]))

    def expect_tokens(self, gateway: Peer) -> None:
        """Record whether the gateway has counted tokens, so that its figures include that work."""
        services = parse_gateway_usage(self.http.get(f"{gateway.url}/noctaya/usage").content).services
        tokens = sum(service.total.output_tokens for service in services)
        self.finding.at_most(
            "tokens are counted", int(not tokens), 0, f"{tokens:,} output tokens", listed=not tokens
        )

    def is_warm(self, gateway: Peer) -> bool:
        return bool(self.http.get(f"{gateway.url}/readyz").json()["backend_ready"])


def command(name: str) -> str:
    """A command of ours, beside this Python."""
    return str(Path(sys.executable).with_name(name))


def describe_python(python: str) -> str:
    """Its version, and whether it was built with profile-guided optimisation."""
    code = "import sys, sysconfig; print(sys.version, *map(sysconfig.get_config_var, sys.argv[1:]))"
    build = subprocess.check_output([python, "-c", code, "CONFIG_ARGS", "PY_CORE_CFLAGS"], text=True)
    if "--with-dbmliborder=bdb:gdbm" in build:  # Debian optimises without recording it in these flags
        return f"{build.split()[0]} (Debian's build)"
    optimised = re.search("enable-optimizations|profile-use", build)
    return f"{build.split()[0]} ({'with' if optimised else 'no'} PGO)"


def say(line: str) -> None:
    print(line, file=sys.stderr, flush=True)

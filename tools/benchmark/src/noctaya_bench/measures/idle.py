"""I1, I2: how often a run and a cluster's gateways wake while their models sleep, and their CPU time."""

from __future__ import annotations

import asyncio
import os
import re
import tempfile
import time
from collections.abc import Mapping, Sequence
from contextlib import AsyncExitStack
from pathlib import Path
from typing import Final, NamedTuple

import psutil
from noctaya_api import names
from noctaya_kit import free_ports
from noctaya_kit.keda import Keda

from ..figures import written
from ..lab import Lab, Peer, command
from ..peers import PACKAGE_PATH, REPOSITORY, start_gateway
from .command_start import PACKAGES, unpack_baseline
from .many_models import start_run

FEW: Final = 10
SETTLE: Final = 20.0
"""Seconds in which gRPC's threads reach their longest pauses."""
GRPC_THREADS: Final = ("event_engine", "grpc_global_tim", "lifeguard")
COLUMNS: Final = ("at rest", "wake-ups a second", "those of gRPC's threads", "part of a core")
PROBE_SECONDS: Final = {names.PATH_READYZ: 2.0, names.PATH_HEALTHZ: 10.0}
KEDA_SECONDS: Final = 5.0
NO_PODS: Final = "dns://no..pods:8000"
"""A name that has no address, and for which no name server is asked."""


class Cost(NamedTuple):
    """Counters of some processes, or their growth in a second."""

    wake_ups: float
    in_grpc: float
    cpu_seconds: float


async def runs(lab: Lab) -> None:
    many = lab.pick(quick=100, full=1000)
    groups = {}
    for suffix, path in versions(lab).items():
        for count in (many, FEW):
            run = start_run(lab, count, PYTHONPATH=path).process.process
            groups[f"a run with {count:,} models{suffix}"] = [run, *run.children(recursive=True)]
    costs = await measure(lab, groups)
    few = costs[f"a run with {FEW} models"]
    lab.at_most(f"{FEW} models wake <= 5 times a second", few.wake_ups, 5, "wake-ups")
    lab.at_most(f"{FEW} models take <= 0.3 % of a core", 100 * few.cpu_seconds, 0.3, "%")
    percent = 100 * costs[f"a run with {many:,} models"].cpu_seconds
    lab.at_most(f"{many:,} models take <= 1 % of a core", percent, 1, "%")


async def gateways(lab: Lab) -> None:
    """The gateways get the files, the probes and the calls of KEDA that they would get on a cluster."""
    own, shared = "a model's own gateway", f"an LLMGateway's gateway with {FEW} models"
    peers: dict[str, Peer] = {}
    async with AsyncExitStack() as stack:
        scalers = []
        for suffix, path in versions(lab).items():
            (port,) = free_ports(1)
            peers[own + suffix] = start_own_gateway(lab, scaler_port=port, path=path)
            peers[shared + suffix] = start_shared_gateway(lab, path=path)
            scalers.append(await stack.enter_async_context(Keda(f"127.0.0.1:{port}")))
        group = await stack.enter_async_context(asyncio.TaskGroup())
        jobs = [probe(peer, path) for peer in peers.values() for path in PROBE_SECONDS]
        callers = [group.create_task(job) for job in (*jobs, *map(ask_as_keda, scalers))]
        costs = await measure(lab, {name: [peer.process] for name, peer in peers.items()})
        for caller in callers:
            caller.cancel()
    lab.at_most(f"{own} takes <= 0.3 % of a core", 100 * costs[own].cpu_seconds, 0.3, "%")


def versions(lab: Lab) -> dict[str, str]:
    """Return the PYTHONPATH of this tree and of the baseline, by what follows the names of their rows."""
    trees = {"": REPOSITORY}
    if lab.baseline:
        trees[f", at {lab.baseline}"] = unpack_baseline(lab)
    return {
        suffix: os.pathsep.join([*(str(tree / package) for package in PACKAGES), PACKAGE_PATH])
        for suffix, tree in trees.items()
    }


def start_own_gateway(lab: Lab, *, scaler_port: int, path: str) -> Peer:
    files = {
        names.ENV_RUNNING_REPLICAS_FILE: "running",
        names.ENV_LEAVING_REPLICAS_FILE: "leaving",
        names.ENV_ENGINE_FILE: "engine",
    }
    volume = write_volume(lab, dict.fromkeys(files.values(), ""))
    variables = {variable: str(volume / name) for variable, name in files.items()}
    variables[names.ENV_BACKEND_ENDPOINTS] = NO_PODS
    variables[names.ENV_SCALER_LISTEN_ADDR] = f"127.0.0.1:{scaler_port}"
    return start_gateway(lab, nowhere(), PYTHONPATH=path, **variables)


def start_shared_gateway(lab: Lab, *, path: str) -> Peer:
    http, grpc = free_ports(2)
    token = {names.ENV_DEMAND_AUTH_TOKEN_FILE: str(lab.key_file)}
    addresses = {
        names.ENV_AGGREGATOR_LISTEN_ADDR: f"127.0.0.1:{http}",
        names.ENV_SCALER_LISTEN_ADDR: f"127.0.0.1:{grpc}",
    }
    scaler = lab.start("aggregate scaler", [command("noctaya-aggregate-scaler")], http, **token, **addresses)
    documents = {f"{each}.yaml": f"name: model-{each}\nbackendEndpoints: []\n" for each in range(FEW)}
    variables = {
        names.ENV_SERVICES_DIR: str(write_volume(lab, documents)),
        names.ENV_DEMAND_AGGREGATOR_URL: scaler.url + names.PATH_DEMAND,
        names.ENV_GATEWAY_ID: "gateway",
    }
    return start_gateway(lab, nowhere(), PYTHONPATH=path, **token, **variables)


def nowhere() -> Peer:
    """Make a backend at whose port nothing listens."""
    return Peer("no backend", free_ports(1)[0], psutil.Process())


def write_volume(lab: Lab, files: Mapping[str, str]) -> Path:
    """Lay out files as a kubelet does."""
    volume = Path(tempfile.mkdtemp(prefix="volume-", dir=lab.folder))
    (volume / "..first").mkdir()
    (volume / "..data").symlink_to("..first")
    for name, text in files.items():
        (volume / "..first" / name).write_text(text)
        (volume / name).symlink_to(f"..data/{name}")
    return volume


async def probe(gateway: Peer, path: str) -> None:
    """Ask as a kubelet does, each time on a new connection."""
    while True:
        reader, writer = await asyncio.open_connection("127.0.0.1", gateway.port)
        writer.write(f"GET {path} HTTP/1.1\r\nHost: 127.0.0.1\r\nConnection: close\r\n\r\n".encode())
        answer = await reader.read()
        writer.close()
        if not answer.startswith(b"HTTP/1.1 200"):
            raise RuntimeError(f"{path} fails: {answer!r}")
        await asyncio.sleep(PROBE_SECONDS[path])


async def ask_as_keda(keda: Keda) -> None:
    keda.watch()
    while True:
        await keda.metrics()
        await asyncio.sleep(KEDA_SECONDS)


async def measure(lab: Lab, groups: Mapping[str, Sequence[psutil.Process]]) -> dict[str, Cost]:
    """Find what each group of processes costs in a second, all in the same period, and make a row of it."""
    await asyncio.sleep(SETTLE)
    before, began = {name: counters(group) for name, group in groups.items()}, time.monotonic()
    await asyncio.sleep(lab.pick(quick=10, full=30))
    after, seconds = {name: counters(group) for name, group in groups.items()}, time.monotonic() - began
    costs = {}
    lab.finding.columns = COLUMNS
    for name in sorted(groups):
        growth = (late - early for early, late in zip(before[name], after[name], strict=True))
        cost = costs[name] = Cost(*(each / seconds for each in growth))
        row = name, written(cost.wake_ups), written(cost.in_grpc), f"{written(100 * cost.cpu_seconds)} %"
        lab.finding.rows.append(row)
    return costs


def counters(processes: Sequence[psutil.Process]) -> Cost:
    """Add up the voluntary context switches of all threads that live, and the CPU time."""
    wake_ups = in_grpc = 0
    for process in processes:
        for file in Path(f"/proc/{process.pid}/task").glob("*/status"):
            try:
                status = file.read_text()
            except OSError:  # the thread has just ended
                continue
            count = int(re.findall(r"^voluntary_ctxt_switches:\s*(\d+)", status, re.MULTILINE)[0])
            wake_ups += count
            in_grpc += count if status.split()[1] in GRPC_THREADS else 0
    return Cost(wake_ups, in_grpc, sum(Peer("", 0, process).cpu_seconds() for process in processes))

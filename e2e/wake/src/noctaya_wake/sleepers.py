"""What many sleeping services behind one LLMGateway cost, and how soon many of them wake:
`python -m noctaya_wake.sleepers`.

API server, KEDA, operator, two gateways and their aggregate scaler are real. The services need an accelerator
that no node has, so an awake one is a Deployment of one replica whose Pod waits.
"""

from __future__ import annotations

import argparse
import asyncio
import os
import subprocess
import sys
import sysconfig
import tempfile
import time
from collections.abc import Iterable
from datetime import datetime
from pathlib import Path
from typing import Final

import httpx
import psutil
from noctaya_api import names
from noctaya_apiserver import Request
from noctaya_apiserver.noctaya import OPERATOR
from noctaya_apiserver.users import ADMIN
from noctaya_apiserver.world import runtime
from noctaya_kit import Object, eventually, until
from noctaya_operator.gateways.slow_polling import SLOW_POLLING_SECONDS

from .fleet import HEALTH, IMAGE, MODELS, Fleet

GATEWAY: Final = "all"
KEDA_REQUESTS: Final = 20
"""A second, which KEDA makes at most unless it is told otherwise; here it may make more."""
WRITTEN: Final = ("deployments", "scaledobjects")


def measure(
    folder: Path, *, services: int, woken: int, seconds: float, python: str = sys.executable
) -> Iterable[str]:
    """One line for each figure."""
    packages = os.pathsep.join(sys.path[sys.path.index(sysconfig.get_path("purelib")) :])
    with Fleet(folder, gateways={MODELS: 1}, launcher=["env", f"PYTHONPATH={packages}", python]) as fleet:
        api, world = fleet.plane.client(), fleet.world()
        fleet.node.accelerators = 0
        api.apply(
            runtime(
                "gpu",
                image=IMAGE,
                health={"readiness": HEALTH},
                vendor="nvidia",
                accelerator={"resourceName": "nvidia.com/gpu"},
            )
        )
        gateway = {"apiVersion": names.API_VERSION, "kind": names.LLMGATEWAY_KIND}
        metadata = {"name": GATEWAY, "namespace": world.namespace}
        api.create({**gateway, "metadata": metadata, "spec": {"replicas": 2}})
        models = [f"model-{number:04d}" for number in range(services)]
        began = time.monotonic()
        for name in models:
            world.create(name, runtime={"name": "gpu"}, cache={"strategy": "None"})

        def asleep() -> bool:
            found = api.items(f"/apis/{names.API_VERSION}/namespaces/{MODELS}/llmservices")
            return all(_attached(service) for service in found)

        until(asleep, within=1800, what="all services asleep", every=2)
        yield f"{services} services were asleep after {time.monotonic() - began:.0f} s"
        until(lambda: _known(fleet) >= 2 * services, within=600, what="both gateways know them", every=2)
        until(lambda: _polled_slowly(fleet) >= services, within=600, what="slow polling", every=5)

        time.sleep(30)
        processes = _processes(fleet)
        before = {name: _cpu(process) for name, process in processes.items()}
        requests, began = len(fleet.plane.requests()), time.monotonic()
        time.sleep(seconds)
        took = time.monotonic() - began
        total_memory = total_cpu = 0.0
        for name, process in processes.items():
            memory, cpu = process.memory_info().rss / 2**20, (_cpu(process) - before[name]) / took
            total_memory, total_cpu = total_memory + memory, total_cpu + cpu
            yield f"{name}: {memory:.0f} MB, {cpu:.1%} of a core"
        yield f"together: {total_memory:.0f} MB, {total_cpu:.1%} of a core"
        writes = [
            request
            for request in fleet.plane.requests()[requests:]
            if request.writes and request.resource != "leases" and request.user == OPERATOR
        ]
        yield f"the operator's writes in that time: {len(writes)}"
        yield asyncio.run(_wake(fleet, models[:woken]))


async def _wake(fleet: Fleet, models: list[str]) -> str:
    """Ask all of them at once, and wait until KEDA has given each a replica."""
    address = fleet.node.resolve(f"{GATEWAY}.{MODELS}.svc", names.SERVICE_PORT)
    requests, began = len(fleet.plane.requests()), time.time()
    async with httpx.AsyncClient(trust_env=False, timeout=None, limits=httpx.Limits()) as http:
        url, messages = f"http://{address}/v1/chat/completions", [{"role": "user", "content": "Hello"}]
        asking = [
            asyncio.create_task(http.post(url, json={"model": name, "messages": messages})) for name in models
        ]
        ended = await eventually(
            lambda: _all_scaled_at(fleet.plane.requests()[requests:], models), within=600, every=1
        )
        took = datetime.fromisoformat(ended).timestamp() - began
        for task in asking:
            task.cancel()
        await asyncio.gather(*asking, return_exceptions=True)
    made = [
        request
        for request in fleet.plane.requests()[requests:]
        if request.user == ADMIN and request.at <= ended and request.resource in WRITTEN
    ]
    return (
        f"{len(models)} services asked at once had a replica after {took:.1f} s; KEDA made {len(made)} "
        f"requests for it, which take {len(made) / KEDA_REQUESTS:.0f} s at its usual limit"
    )


def _all_scaled_at(requests: Iterable[Request], models: list[str]) -> str:
    """When the last model got its replica, or "". Asking the busy API server would add to that time."""
    scaled: dict[str, str] = {}
    for request in requests:
        if request.writes and request.subresource == "scale" and request.code == 200:
            scaled.setdefault(request.name, request.answered_at)
    return max(scaled.values()) if scaled.keys() == set(models) else ""


def _polled_slowly(fleet: Fleet) -> int:
    found = fleet.plane.client().items(f"/apis/keda.sh/v1alpha1/namespaces/{MODELS}/scaledobjects")
    return sum(scaled["spec"]["pollingInterval"] == SLOW_POLLING_SECONDS for scaled in found)


def _known(fleet: Fleet) -> int:
    """How many services the gateways have documents of, together."""
    count = 0
    for container in fleet.node.containers(
        MODELS, {names.LABEL_LLMGATEWAY: GATEWAY, names.LABEL_GATEWAY: ""}
    ):
        url = f"http://{container.address(names.GATEWAY_PORT)}/noctaya/services"
        count += len(httpx.get(url, trust_env=False, timeout=30).json()["services"])
    return count


def _processes(fleet: Fleet) -> dict[str, psutil.Process]:
    found = {"operator": psutil.Process(fleet.operators[MODELS].child.pid)}
    for label, part in ((names.LABEL_GATEWAY, "gateway"), (names.LABEL_SCALER, "aggregate scaler")):
        labels = {names.LABEL_LLMGATEWAY: GATEWAY, label: ""}
        for number, container in enumerate(fleet.node.containers(MODELS, labels), 1):
            found[f"{part} {number}"] = psutil.Process(container.child.pid)
    return found


def _cpu(process: psutil.Process) -> float:
    times = process.cpu_times()
    return float(times.user + times.system)


def _attached(service: Object) -> bool:
    status = service.get("status") or {}
    conditions = {one["type"]: one["status"] for one in status.get("conditions") or []}
    return status.get("phase") == "ScaledToZero" and conditions.get("AutoscalingReady") == "True"


def _interpreter(path: str) -> str:
    """The path of a Python that can import the packages of this one."""
    code = "import sysconfig; print(sysconfig.get_python_version())"
    try:
        version = subprocess.check_output([path, "-c", code], text=True).strip()
    except (OSError, subprocess.CalledProcessError) as error:
        raise argparse.ArgumentTypeError(str(error)) from error
    if version != sysconfig.get_python_version():
        raise argparse.ArgumentTypeError(f"must be a Python {sysconfig.get_python_version()}, like this one")
    return path


def main() -> None:
    """Measure and print."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--services", type=int, default=1000)
    parser.add_argument("--woken", type=int, default=200)
    parser.add_argument(
        "--seconds", type=float, default=SLOW_POLLING_SECONDS, help="at rest; less may miss KEDA's polls"
    )
    parser.add_argument("--python", type=_interpreter, default=sys.executable, help="runs our processes")
    options = parser.parse_args()
    with tempfile.TemporaryDirectory() as folder:
        size = {"services": options.services, "woken": options.woken, "seconds": options.seconds}
        for line in measure(Path(folder), python=options.python, **size):
            print(line, flush=True)


if __name__ == "__main__":
    main()

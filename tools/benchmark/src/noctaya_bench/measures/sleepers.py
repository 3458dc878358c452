"""K1: what many sleeping services behind one LLMGateway cost, and how soon many of them wake."""

from __future__ import annotations

import asyncio
import time
from datetime import datetime
from pathlib import Path
from typing import Final

import httpx
import psutil
from noctaya_api import names
from noctaya_apiserver.noctaya import OPERATOR
from noctaya_apiserver.users import ADMIN
from noctaya_kit import eventually, load_objects, until
from noctaya_operator.decide.autoscaling import SLOW_POLLING_SECONDS
from noctaya_parts.versions import KEDA, KUBERNETES
from noctaya_wake.fleet import MODELS, Fleet

from ..another import MESSAGES
from ..finding import Headline
from ..lab import Lab, describe_python
from ..peers import PACKAGE_PATH
from ..request import CHAT
from .keda_writes import SCALED_OBJECTS, writes_during
from .operator_scale import converged

GATEWAYS: Final = {names.LABEL_LLMGATEWAY: "all", names.LABEL_GATEWAY: ""}
SCALERS: Final = {names.LABEL_LLMGATEWAY: "all", names.LABEL_SCALER: ""}
KEDA_DEFAULT_QPS: Final = 20


def measure(lab: Lab) -> None:
    launcher = ["env", f"PYTHONPATH={PACKAGE_PATH}", lab.python]
    lab.versions |= {"Python": describe_python(lab.python), "Kubernetes": KUBERNETES, "KEDA": KEDA}
    fleet = lab.stack.enter_context(Fleet(lab.folder, gateways={MODELS: 1}, launcher=launcher))
    fleet.node.accelerators = 0
    api, world = fleet.plane.client(), fleet.world()
    api.apply_all(load_objects(Path(__file__).with_suffix(".yaml")))
    models = [f"model-{number:04d}" for number in range(lab.pick(quick=20, full=1000))]
    for name in models:
        world.create(name, runtime={"name": "gpu"}, cache={"strategy": "None"})

    def settled() -> bool:
        assert all(map(converged, api.items(f"/apis/{names.API_VERSION}/llmservices"))), "not all are asleep"
        addresses = [pod.address(names.GATEWAY_PORT) for pod in fleet.node.containers(MODELS, GATEWAYS)]
        pages = [lab.http.get(f"http://{address}/noctaya/services").json() for address in addresses]
        assert sum(len(page["services"]) for page in pages) == 2 * len(models), "a gateway lacks services"
        return {obj["spec"]["pollingInterval"] for obj in api.items(SCALED_OBJECTS)} == {SLOW_POLLING_SECONDS}

    until(settled, within=3000, what="all services asleep and polled slowly", every=5)
    time.sleep(lab.pick(quick=5, full=15))
    rest(lab, fleet, len(models))
    asyncio.run(wake(lab, fleet, models[:200]))


def rest(lab: Lab, fleet: Fleet, count: int) -> None:
    """A full run lasts one of KEDA's polling intervals, so that it includes all polls."""
    processes = {"operator": psutil.Process(fleet.operators[MODELS].child.pid)}
    for part, labels in (("gateway", GATEWAYS), ("scaler", SCALERS)):
        for number, container in enumerate(fleet.node.containers(MODELS, labels), 1):
            processes[f"{part} {number}"] = psutil.Process(container.child.pid)
    fleet.plane.requests()  # the first reading of the audit log is slow
    for process in processes.values():
        process.cpu_percent()
    writes = writes_during(fleet.plane, OPERATOR, lab.pick(quick=10, full=SLOW_POLLING_SECONDS))
    cpu = {name: process.cpu_percent() for name, process in processes.items()}
    memory = sum(process.memory_info().rss for process in processes.values()) / 2**20
    headline = Headline(f"Memory for {count:,} sleeping models behind an LLMGateway, in all")
    lab.figure(headline, memory, "MB")
    shares = ", ".join(f"{name}: {percent}" for name, percent in cpu.items())
    lab.finding.note("their CPU", f"{sum(cpu.values()):.2f} % of a core ({shares})")
    lab.at_most("the operator writes nothing but the Lease", writes, 0, "writes")


async def wake(lab: Lab, fleet: Fleet, models: list[str]) -> None:
    """Ask all at once. The audit log gives the time, because polling the busy API server would add to it."""
    url = f"http://{fleet.node.resolve(f'all.{MODELS}.svc', names.SERVICE_PORT)}{CHAT}"
    earlier, began = len(fleet.plane.requests()), time.time()

    def all_scaled_at() -> str:
        scaled: dict[str, str] = {}
        for request in fleet.plane.requests()[earlier:]:
            if request.writes and request.subresource == "scale" and request.code == 200:
                scaled.setdefault(request.name, request.answered_at)
        return max(scaled.values()) if scaled.keys() == set(models) else ""

    async with httpx.AsyncClient(trust_env=False, timeout=None, limits=httpx.Limits()) as http:
        posts = (http.post(url, json={"model": name, "messages": MESSAGES}) for name in models)
        asking = asyncio.gather(*posts, return_exceptions=True)
        ended = await eventually(all_scaled_at, within=600, what="a replica for each model", every=1)
        asking.cancel()
        await asyncio.gather(asking, return_exceptions=True)
    made = sum(
        request.user == ADMIN and request.at <= ended and request.resource in {"deployments", "scaledobjects"}
        for request in fleet.plane.requests()[earlier:]
    )
    note = f"KEDA made {made} requests, which take {made / KEDA_DEFAULT_QPS:.0f} s at its default limit"
    seconds = datetime.fromisoformat(ended).timestamp() - began
    target = f"with KEDA's limit raised, {len(models)} services are scaled within 10 s"
    lab.at_most(target, seconds, 10, "s", note)

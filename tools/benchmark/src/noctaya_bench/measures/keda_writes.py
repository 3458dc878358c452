"""K2: what KEDA writes for many services. No Pods run: a busy service has one replica and demand."""

from __future__ import annotations

import asyncio
import itertools
import time
from collections.abc import AsyncIterator
from contextlib import AsyncExitStack, asynccontextmanager
from typing import Final

from noctaya_apiserver.control_plane import ControlPlane
from noctaya_apiserver.keda import keda_crds
from noctaya_apiserver.noctaya import REPOSITORY
from noctaya_apiserver.users import MASTERS, User
from noctaya_kit import beside, load_objects, until
from noctaya_kit.kubernetes import conditions_of
from noctaya_parts.versions import KEDA
from noctaya_service.demand.signal import DemandSignal
from noctaya_service.externalscaler.server import ScalerServer
from noctaya_wake.keda import Keda

from ..lab import Lab

RENDERED: Final = REPOSITORY / "services/operator/tests/render/golden/minimal"
SCALED_OBJECTS: Final = "/apis/keda.sh/v1alpha1/scaledobjects"
PER_SCALER: Final = 20
"""Services on one scaler, which takes 64 calls at a time."""


def measure(lab: Lab) -> None:
    lab.versions["KEDA"] = KEDA
    services, busy = lab.pick(quick=60, full=1000), lab.pick(quick=40, full=200)
    users = [User("keda", (MASTERS,))]
    plane = ControlPlane(lab.folder / "plane", users=users, objects=keda_crds(), controllers=())
    api = lab.stack.enter_context(plane).client()
    ports = lab.stack.enter_context(beside(scalers(services // PER_SCALER, busy // PER_SCALER)))
    api.create({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "keda"}})
    deployment, scaled = load_objects(RENDERED / "Deployment-chat.yaml", RENDERED / "ScaledObject-chat.yaml")
    for number in range(services):
        name, port = f"model-{number:04d}", ports[number // PER_SCALER]
        deployment["spec"]["replicas"] = int(number < busy)
        scaled["spec"]["scaleTargetRef"]["name"] = name
        scaled["spec"]["triggers"][0]["metadata"]["scalerAddress"] = f"127.0.0.1:{port}"
        for obj in (deployment, scaled):
            api.create({**obj, "metadata": obj["metadata"] | {"name": name, "namespace": "keda"}})
    keda = Keda(plane.kubeconfig("keda"), lab.folder / "keda", lambda host, port: None)
    lab.stack.callback(keda.close)
    keda.start()

    def ready() -> bool:
        return all(conditions_of(obj).get("Ready") == "True" for obj in api.items(SCALED_OBJECTS))

    until(ready, within=1200, what="all ScaledObjects ready", every=2)
    time.sleep(lab.pick(quick=10, full=60))  # until the scalers rarely repeat `true`
    seconds = lab.pick(quick=30, full=60)  # whole polling intervals
    lab.at_most("writes a second <= 10", writes_during(plane, "keda", seconds) / seconds, 10, "writes")


def writes_during(plane: ControlPlane, user: str, seconds: float) -> int:
    """Wait so long, and count the user's writes except those of Leases."""
    plane.requests()  # reading a long log takes time, which would lengthen the window
    earlier = len(plane.requests())
    time.sleep(seconds)
    writes = [request for request in plane.requests()[earlier:] if request.writes and request.user == user]
    return sum(request.resource != "leases" for request in writes)


@asynccontextmanager
async def scalers(count: int, busy: int) -> AsyncIterator[list[int]]:
    """Yields their ports. Half of the `busy` first ones have steady demand, and half have short requests."""
    signals = [DemandSignal() for _ in range(count)]
    servers = [ScalerServer(signal, listen="127.0.0.1:0") for signal in signals]

    async def short_requests() -> None:
        for demand, seconds in itertools.cycle([(1, 0.5), (0, 2.5)]):
            for signal in signals[:busy:2]:
                signal.publish(demand)
            await asyncio.sleep(seconds)

    async with AsyncExitStack() as stack:
        for server in servers:
            await server.start()
            stack.push_async_callback(server.stop, 1.0)
        for signal in signals[1:busy:2]:
            signal.publish(1)
        stack.callback(asyncio.create_task(short_requests()).cancel)
        yield [server.port for server in servers]

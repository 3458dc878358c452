"""The real gateway as a child of the run, and the run's clients of it."""

import asyncio
import os
from collections.abc import AsyncGenerator, Callable, Mapping
from types import SimpleNamespace
from typing import Any, Self
from unittest.mock import patch

import httpx

# The gateway imports these on demand, which would be after the stand-ins are in place.
import noctaya_service.externalscaler.server  # noqa: F401
from noctaya_api import names
from noctaya_cli.gateway_client import Page
from noctaya_cli.local.facts.ending import Exit
from noctaya_gateway import lifecycle, wiring
from noctaya_gateway.backends.pool import Pools
from noctaya_gateway.bodies.budget import BufferBudget
from noctaya_gateway.exchange.context import ProxyContext
from noctaya_gateway.reports import status
from noctaya_gateway.settings import GatewaySettings
from noctaya_kit.simulation.fakes import FakeChild
from noctaya_kit.simulation.gateway import Door, ScalerCalls, rpc_error
from noctaya_kit.simulation.processes import Process
from noctaya_service.externalscaler import externalscaler_pb2 as pb
from noctaya_service.process.supervisor import Supervisor


class Gateway(FakeChild, Door):
    hangs = False

    def __init__(self, pid: int, env: Mapping[str, str]) -> None:
        with patch.object(os, "environ", dict(env)):
            settings = GatewaySettings()
        FakeChild.__init__(self, pid, int(settings.listen_addr.rpartition(":")[2]), term_takes=None)
        Door.__init__(self, Process())
        self._stopping = asyncio.Event()
        self._process.start(self._serve(settings))

    async def _serve(self, settings: GatewaySettings) -> None:
        context = ProxyContext(budget=BufferBudget(2**28), max_body=2**20, body_timeout=30)
        services, self._dispatcher, scaler, _ = wiring._many_services(
            settings, context, Pools(), Supervisor(), None, peers=None
        )
        services.give_address = services.let_go = lambda *_: None
        self._services = services
        self.scaler = ScalerCalls(scaler._servicer)
        await services.start()
        self.healthy = True
        try:
            await self._stopping.wait()
            await lifecycle.drain(
                settings, SimpleNamespace(services=services, listeners=self, context=context, scaler=scaler)
            )
        finally:
            self.scaler.servicer.end_streams()
        self.exit(Exit())

    def terminate(self) -> None:
        self._stopping.set()

    def close_listeners(self) -> None:
        self.healthy = False

    def exit(self, ended: Exit) -> None:
        super().exit(ended)
        self.cut_all()
        self._process.kill()

    async def read(self, page: Page[Any], only: str) -> Any:
        if not self.healthy:
            raise httpx.ConnectError("connection refused")
        chosen = [each for each in self._services if only in {"", each.key}]
        if page.path == names.PATH_ACTIVITY:
            return page.parse(await status.report_activity(chosen))
        assert page.path == names.PATH_SERVICES
        return page.parse(await status.list_services(self._services, chosen))


class ScalerClient:
    """Asks the gateway that runs at the moment."""

    def __init__(self, gateway: Callable[[], Gateway], **ref: Any) -> None:
        self._gateway = gateway
        self._ref = pb.ScaledObjectRef(**ref)

    def for_object(self, *, metadata: Mapping[str, str], name: str, namespace: str) -> Self:
        return type(self)(self._gateway, name=name, namespace=namespace, scalerMetadata=metadata)

    def _scaler(self) -> ScalerCalls:
        if not self._gateway().healthy:
            raise rpc_error("connection refused")
        return self._gateway().scaler

    async def is_active(self) -> bool:
        return await self._scaler().is_active(self._ref)

    async def metric(self) -> float:
        return await self._scaler().metric(self._ref)

    def stream_is_active(self) -> AsyncGenerator[bool, None]:
        return self._scaler().stream(self._ref)

    async def close(self) -> None:
        pass

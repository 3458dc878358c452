"""The ways into a real gateway, without HTTP and gRPC."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncGenerator
from contextlib import suppress
from typing import Any, NoReturn

import grpc
from noctaya_api import names
from noctaya_gateway.client.request import Request
from noctaya_service.externalscaler import externalscaler_pb2 as pb

from .processes import Process


class Caller:
    """The gateway's side of a client's connection."""

    def __init__(self) -> None:
        self.status = 0
        self.body = b""
        self.ended = asyncio.Event()

    def send_head(self, status: int, *_: object, **__: object) -> None:
        self.status = status

    def send_body(self, data: bytes) -> None:
        self.body += data

    def finish(self, *_: object, **__: object) -> None:
        self.ended.set()

    def send_own(self, status: int, lines: object, body: bytes, **_: object) -> None:
        self.status = status
        self.body = body
        self.ended.set()

    def abort(self) -> None:
        self.send_own(0, (), b"the connection was cut")

    def _ignore(self, *_: object, **__: object) -> None:
        pass

    belongs_to = send_interim = flush = pause_reading = resume_reading = _ignore


class Door:
    """Takes the requests of clients, in place of a gateway's listeners."""

    _dispatcher: Any

    def __init__(self, process: Process) -> None:
        self._process = process
        self._callers: list[Caller] = []

    async def post(self, path: str, headers: dict[str, str], body: bytes) -> Caller:
        """Take a client's request, and return when its answer has ended."""
        inside = self._process.context.copy().run
        caller = Caller()
        lines = [(name.encode(), value.encode()) for name, value in headers.items()]
        request = Request(b"POST", path.encode(), lines, self._dispatcher.notable)
        conversation = inside(self._dispatcher.open, caller, request)
        self._callers.append(caller)
        try:
            inside(conversation.begin)
            if not caller.ended.is_set():
                inside(conversation.body_arrived, body, True)
            await caller.ended.wait()
        finally:
            self._callers.remove(caller)
            if not caller.ended.is_set():
                inside(conversation.client_gone)
        return caller

    def cut_all(self) -> None:
        for caller in self._callers:
            if not caller.ended.is_set():
                caller.abort()

    async def settle(self, seconds: float) -> bool:
        with suppress(TimeoutError):
            async with asyncio.timeout(seconds):
                for caller in list(self._callers):
                    await caller.ended.wait()
                return True
        return False

    async def drain(self, seconds: float) -> int:
        return 0 if await self.settle(seconds) else len(self._callers)


def rpc_error(details: str, code: grpc.StatusCode = grpc.StatusCode.UNAVAILABLE) -> grpc.aio.AioRpcError:
    return grpc.aio.AioRpcError(code, grpc.aio.Metadata(), grpc.aio.Metadata(), details, None)


class _Call:
    def __init__(self) -> None:
        self.pushed = asyncio.Queue[bool | None]()

    async def abort(self, code: grpc.StatusCode, details: str) -> NoReturn:
        raise rpc_error(details, code)

    async def send_initial_metadata(self, metadata: object) -> None:
        pass

    async def write(self, response: pb.IsActiveResponse) -> None:
        self.pushed.put_nowait(response.result)


class ScalerCalls:
    """Calls an ExternalScalerServicer as KEDA does."""

    def __init__(self, servicer: Any) -> None:
        self.servicer = servicer

    async def is_active(self, ref: pb.ScaledObjectRef) -> bool:
        return bool((await self.servicer.IsActive(ref, _Call())).result)

    async def metric(self, ref: pb.ScaledObjectRef) -> float:
        request = pb.GetMetricsRequest(scaledObjectRef=ref, metricName=names.SCALER_METRIC)
        return float((await self.servicer.GetMetrics(request, _Call())).metricValues[0].metricValueFloat)

    async def stream(self, ref: pb.ScaledObjectRef) -> AsyncGenerator[bool, None]:
        call = _Call()
        serving = asyncio.create_task(self.servicer.StreamIsActive(ref, call))
        serving.add_done_callback(lambda _: call.pushed.put_nowait(None))
        try:
            while (is_active := await call.pushed.get()) is not None:
                yield is_active
        finally:
            serving.cancel()

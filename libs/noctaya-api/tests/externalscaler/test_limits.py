"""What a client without a certificate can make the gRPC port hold."""

import asyncio
import contextlib
from typing import Any

import grpc
import pytest
from noctaya_kit import WAIT_SECONDS, eventually
from noctaya_service.demand.signal import DemandSignal
from noctaya_service.externalscaler import _call_limit
from noctaya_service.externalscaler import externalscaler_pb2 as pb
from noctaya_service.externalscaler import server as server_module
from noctaya_service.externalscaler.externalscaler_pb2_grpc import ExternalScalerStub
from noctaya_service.externalscaler.server import SERVICE_NAME, ScalerServer

EXHAUSTED = grpc.StatusCode.RESOURCE_EXHAUSTED


async def ask(channel: grpc.aio.Channel, *, name: str = "a", header: str = "") -> grpc.StatusCode:
    stub: Any = ExternalScalerStub(channel)  # type: ignore[no-untyped-call]
    ref = pb.ScaledObjectRef(name=name, scalerMetadata={"targetValue": "1"})
    code: grpc.StatusCode = await stub.IsActive(ref, metadata=[("x", header)], timeout=WAIT_SECONDS).code()
    return code


@pytest.mark.parametrize("part", ["name", "header"])
async def test_message_and_metadata_may_have_4_kib(server: ScalerServer, part: str) -> None:
    async with grpc.aio.insecure_channel(f"127.0.0.1:{server.port}") as channel:
        assert await ask(channel, **{part: "a" * 3000}) is grpc.StatusCode.OK
        assert await ask(channel, **{part: "a" * 5000}) is EXHAUSTED


async def test_calls_without_a_message_count_and_the_limit_grows_with_services(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(_call_limit, "BASE_CALLS", 4)
    source, services = DemandSignal(), 0
    server = ScalerServer(sources=lambda *_: source, services=lambda: services, listen="127.0.0.1:0")
    await server.start()
    async with contextlib.AsyncExitStack() as stack:
        stack.push_async_callback(server.stop, 0)
        channel = await stack.enter_async_context(grpc.aio.insecure_channel(f"127.0.0.1:{server.port}"))

        async def answers(code: grpc.StatusCode) -> bool:
            return await ask(channel) is code

        silent: list[Any] = []

        async def open_one_more() -> bool:
            silent.append(channel.stream_unary(f"/{SERVICE_NAME}/IsActive")())
            return await answers(EXHAUSTED)

        await eventually(open_one_more)
        assert len(silent) >= 4
        services = 100
        assert await answers(grpc.StatusCode.OK)
        for call in silent:
            call.cancel()
        services = 0
        await eventually(lambda: answers(grpc.StatusCode.OK))


async def test_connections_above_the_limit_are_closed(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(server_module, "_MAX_CONNECTIONS", 3)
    server = ScalerServer(DemandSignal(), listen="127.0.0.1:0")
    await server.start()
    async with contextlib.AsyncExitStack() as stack, asyncio.timeout(WAIT_SECONDS):
        stack.push_async_callback(server.stop, 0)
        greeted = []
        for _ in range(5):
            reader, writer = await asyncio.open_connection("127.0.0.1", server.port)
            stack.callback(writer.close)
            greeted.append(bool(await reader.read(1)))
        assert greeted == [True, True, True, False, False]

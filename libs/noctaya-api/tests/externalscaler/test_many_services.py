"""One ExternalScaler for many services, asked over one connection as KEDA does."""

import asyncio
import contextlib
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from typing import Any

import grpc
import pytest
from noctaya_kit import eventually
from noctaya_service.demand.signal import DemandSignal, DemandState
from noctaya_service.externalscaler import externalscaler_pb2 as pb
from noctaya_service.externalscaler.externalscaler_pb2_grpc import ExternalScalerStub
from noctaya_service.externalscaler.server import ScalerServer
from noctaya_service.externalscaler.sources import DemandSource, ServiceSource, Sources

METADATA = {"targetValue": "5"}


def ref(name: str, namespace: str = "default") -> pb.ScaledObjectRef:
    return pb.ScaledObjectRef(name=name, namespace=namespace, scalerMetadata=METADATA)


@asynccontextmanager
async def scaler(sources: Sources, **options: Any) -> AsyncIterator[tuple[ScalerServer, Any]]:
    """A server over these sources, and KEDA's side of one connection to it."""
    server = ScalerServer(sources=sources, listen="127.0.0.1:0", **options)
    await server.start()
    try:
        async with grpc.aio.insecure_channel(f"127.0.0.1:{server.port}") as channel:
            yield server, ExternalScalerStub(channel)  # type: ignore[no-untyped-call]
    finally:
        await server.stop(30)


def table(services: dict[tuple[str, str], Any]) -> Callable[[str, str], DemandSource | None]:
    return lambda namespace, name: services.get((namespace, name))


async def metric(stub: Any, service: pb.ScaledObjectRef) -> float:
    answer = await stub.GetMetrics(pb.GetMetricsRequest(scaledObjectRef=service, metricName="pending"))
    return float(answer.metricValues[0].metricValueFloat)


async def test_a_reference_leads_to_the_demand_of_its_own_service() -> None:
    services = {
        ("default", "qwen"): DemandSignal(3),
        ("default", "llama"): DemandSignal(0),
        ("lab", "qwen"): DemandSignal(8),
    }
    async with scaler(table(services)) as (_, stub):
        assert await metric(stub, ref("qwen")) == 3
        assert await metric(stub, ref("llama")) == 0
        assert await metric(stub, ref("qwen", "lab")) == 8
        assert (await stub.IsActive(ref("llama"))).result is False


async def test_an_unknown_service_is_unavailable_by_name_and_never_zero() -> None:
    async with scaler(table({})) as (_, stub):
        for call in (stub.IsActive(ref("qwen", "lab")), metric(stub, ref("qwen", "lab"))):
            with pytest.raises(grpc.aio.AioRpcError, match="lab/qwen") as caught:
                await call
            assert caught.value.code() is grpc.StatusCode.UNAVAILABLE
        spec = await stub.GetMetricSpec(
            ref("qwen", "lab")
        )  # it needs no demand, and without it there is no HPA
        assert spec.metricSpecs[0].targetSizeFloat == 5


async def test_a_stream_waits_for_its_service_and_follows_the_one_that_replaces_it() -> None:
    services: dict[tuple[str, str], DemandSignal] = {}
    async with scaler(table(services), repeat=3600) as (server, stub):
        stream = stub.StreamIsActive(ref("qwen"))
        await stream.initial_metadata()
        services["default", "qwen"] = DemandSignal(1)
        server.look_again()
        assert (await stream.read()).result is True
        services["default", "qwen"] = replacement = DemandSignal(0)
        server.look_again()
        assert (await stream.read()).result is False
        replacement.publish(2)
        assert (await stream.read()).result is True


async def test_a_service_hears_what_concerns_it() -> None:
    heard: dict[str, list[object]] = {"qwen": [], "llama": []}

    def listening(name: str, demand: int) -> ServiceSource:
        def told(state: DemandState) -> None:
            heard[name].append(f"told {state.demand}")

        return ServiceSource(DemandSignal(demand), on_streams=heard[name].append, on_told=told)

    services = {("default", "qwen"): listening("qwen", 2), ("default", "llama"): listening("llama", 0)}
    totals: list[int] = []
    async with scaler(table(services), on_streams=totals.append) as (server, stub):
        streams = [stub.StreamIsActive(ref("qwen")), stub.StreamIsActive(ref("qwen"))]
        for stream in streams:
            await stream.read()
        await metric(stub, ref("llama"))
        assert services["default", "qwen"].streams == 2
        del services["default", "qwen"]
        server.look_again()
        await eventually(lambda: heard["qwen"][-1] == 0)
        assert server.streams == 2
        for stream in streams:
            stream.cancel()
        await eventually(lambda: server.streams == 0)
    assert [entry for entry in heard["qwen"] if isinstance(entry, int)] == [1, 2, 1, 0]
    assert heard["qwen"].count("told 2") == 2
    assert heard["llama"] == ["told 0"]
    assert totals == [1, 2, 1, 0]


# Both counts are above the 100 streams to which HTTP/2 servers usually limit a connection.
@pytest.mark.parametrize("count", [200, pytest.param(1000, marks=pytest.mark.release)])
async def test_many_services_share_one_connection_without_waiting_for_each_other(count: int) -> None:
    names = [f"model-{number}" for number in range(count)]
    services = {("default", name): DemandSignal(number) for number, name in enumerate(names)}
    async with scaler(table(services), repeat=3600) as (server, stub):
        streams = {name: stub.StreamIsActive(ref(name)) for name in names}
        first = await asyncio.gather(*(stream.read() for stream in streams.values()))
        assert [answer.result for answer in first] == [False] + [True] * (count - 1)
        assert server.streams == count
        # All streams stay open, and every unary call still comes through at the same time.
        assert await asyncio.gather(*(metric(stub, ref(name)) for name in names)) == list(range(count))
        others = [asyncio.create_task(stream.read()) for stream in list(streams.values())[1:]]
        services["default", "model-0"].publish(1)
        assert (await streams["model-0"].read()).result is True
        assert not any(task.done() for task in others)
        for task in others:
            task.cancel()
            with contextlib.suppress(asyncio.CancelledError):
                await task


def test_a_server_has_one_source_or_one_for_each_service() -> None:
    with pytest.raises(ValueError, match="source"):
        ScalerServer(listen="127.0.0.1:0")
    with pytest.raises(ValueError, match="source"):
        ScalerServer(DemandSignal(), sources=table({}), listen="127.0.0.1:0")

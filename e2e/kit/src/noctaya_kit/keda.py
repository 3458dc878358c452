"""KEDA's side of the ExternalScaler contract, for tests of anything that serves it.

It calls the methods by their paths over a plain channel, so that it judges the generated code too. Needs
`noctaya-kit[grpc]`.
"""

from __future__ import annotations

import asyncio
import time
from collections.abc import Mapping
from typing import Any, Final, Self, TypeVar

import grpc
import grpc.aio
from google.protobuf.message import Message
from noctaya_api.externalscaler import externalscaler_pb2 as pb

from .waiting import WAIT_SECONDS, eventually

Reply = TypeVar("Reply", bound=Message)
SERVICE: Final = "/externalscaler.ExternalScaler/"
METADATA: Final = {"targetValue": "10", "metricName": "pending"}


class Keda:
    """A channel to one scaler. `metadata` is the trigger's; `name` and `namespace` are the ScaledObject's."""

    def __init__(
        self,
        address: str,
        metadata: Mapping[str, str] | None = None,
        *,
        name: str = "svc",
        namespace: str = "ns",
        credentials: grpc.ChannelCredentials | None = None,
    ) -> None:
        self.ref = pb.ScaledObjectRef(
            name=name, namespace=namespace, scalerMetadata=METADATA if metadata is None else metadata
        )
        self.seen: list[tuple[float, bool]] = []
        """What StreamIsActive said, each with its monotonic moment."""
        self.ended_with: grpc.StatusCode | None = None
        options = [("grpc.enable_http_proxy", 0), ("grpc.use_local_subchannel_pool", 1)]
        self._channel = (
            grpc.aio.insecure_channel(address, options=options)
            if credentials is None
            else grpc.aio.secure_channel(address, credentials, options=options)
        )
        self._watch: asyncio.Task[None] | None = None

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        if self._watch is not None:
            self._watch.cancel()
            await asyncio.gather(self._watch, return_exceptions=True)
        await self._channel.close(grace=None)

    async def is_active(self) -> bool:
        return (await self._unary("IsActive", self.ref, pb.IsActiveResponse)).result

    async def metric_spec(self) -> pb.GetMetricSpecResponse:
        return await self._unary("GetMetricSpec", self.ref, pb.GetMetricSpecResponse)

    async def metrics(self, name: str = "pending") -> pb.GetMetricsResponse:
        request = pb.GetMetricsRequest(scaledObjectRef=self.ref, metricName=name)
        return await self._unary("GetMetrics", request, pb.GetMetricsResponse)

    async def demand(self) -> float:
        """The one value of the metric "pending", which must be the same in both of its fields."""
        (value,) = (await self.metrics()).metricValues
        assert value.metricName == "pending"
        assert value.metricValueFloat == value.metricValue
        return value.metricValueFloat

    def watch(self) -> None:
        """Open StreamIsActive; `seen` and `ended_with` keep what it says."""
        self._watch = asyncio.get_running_loop().create_task(self._follow())

    async def said(self, value: bool, *, after: float = 0.0, within: float = WAIT_SECONDS) -> float:
        """The moment at which StreamIsActive said `value` for the first time since `after`."""

        def first() -> list[float]:
            return [at for at, seen in self.seen if seen is value and at >= after][:1]

        (moment,) = await eventually(first, within=within, what=f"StreamIsActive says {value}")
        return moment

    async def stream_ended(self, within: float = WAIT_SECONDS) -> grpc.StatusCode:
        await eventually(lambda: self.ended_with is not None, within=within, what="StreamIsActive ends")
        assert self.ended_with is not None
        return self.ended_with

    async def _follow(self) -> None:
        call = self._channel.unary_stream(
            SERVICE + "StreamIsActive",
            request_serializer=pb.ScaledObjectRef.SerializeToString,
            response_deserializer=pb.IsActiveResponse.FromString,
        )(self.ref)
        try:
            async for reply in call:
                self.seen.append((time.monotonic(), reply.result))
        except grpc.aio.AioRpcError as error:
            self.ended_with = error.code()
        else:
            self.ended_with = await call.code()

    async def _unary(self, method: str, request: Message, reply: type[Reply]) -> Reply:
        call: Any = self._channel.unary_unary(SERVICE + method, None, None)
        answer = await call(request.SerializeToString(), timeout=WAIT_SECONDS, wait_for_ready=True)
        return reply.FromString(answer)

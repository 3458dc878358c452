"""The library's ExternalScaler client, with a record of what the scaler pushes."""

import asyncio
import time
from collections.abc import Mapping
from typing import Any

import grpc
from noctaya_service.externalscaler import externalscaler_pb2 as pb
from noctaya_service.externalscaler.client import ExternalScalerClient

from .waiting import WAIT_SECONDS, eventually

METADATA = {"targetValue": "10", "metricName": "pending"}


class Keda(ExternalScalerClient):
    def __init__(self, address: str, metadata: Mapping[str, str] = METADATA, **options: Any) -> None:
        options = {"name": "svc", "namespace": "ns", "timeout": WAIT_SECONDS, **options}
        super().__init__(address, metadata=metadata, **options)
        self.seen: list[tuple[float, bool]] = []
        """The monotonic time and the value of each message of StreamIsActive."""
        self._stream: asyncio.Task[grpc.StatusCode] | None = None

    async def close(self) -> None:
        if self._stream is not None:
            self._stream.cancel()
            await asyncio.wait([self._stream])
        await super().close()

    async def raw_metric_spec(self) -> Any:
        return await self._stub.GetMetricSpec(self._ref, timeout=WAIT_SECONDS)

    async def metrics(self, name: str = "pending") -> Any:
        request = pb.GetMetricsRequest(scaledObjectRef=self._ref, metricName=name)
        return await self._stub.GetMetrics(request, timeout=WAIT_SECONDS, wait_for_ready=True)

    async def demand(self) -> float:
        (value,) = (await self.metrics()).metricValues
        assert (value.metricName, value.metricValueFloat) == ("pending", value.metricValue)
        return float(value.metricValue)

    def watch(self) -> None:
        self._stream = asyncio.create_task(self._record())

    async def said(self, value: bool, *, after: float = 0.0) -> float:
        """Wait for the first message with `value` since `after`, and return its time."""
        return await eventually(
            lambda: next((at for at, active in self.seen if active is value and at >= after), 0.0),
            what=f"StreamIsActive says {value}",
        )

    async def stream_ended(self) -> grpc.StatusCode:
        assert self._stream is not None, "call watch() first"
        await eventually(self._stream.done, what="StreamIsActive ends")
        return self._stream.result()

    async def _record(self) -> grpc.StatusCode:
        try:
            async for active in self.stream_is_active():
                self.seen.append((time.monotonic(), active))
        except grpc.aio.AioRpcError as error:
            return error.code()
        return grpc.StatusCode.OK

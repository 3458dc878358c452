"""The embedded KEDA: asks the ExternalScaler over gRPC and scales the replicas, as KEDA does in a cluster.

Two sources, as with KEDA's external-push trigger: StreamIsActive wakes at once (0 -> 1), and every
`POLLING_INTERVAL` IsActive and GetMetrics decide everything else. A scaler that can't be reached or says
UNAVAILABLE changes nothing.
"""

import asyncio
from collections.abc import AsyncGenerator, Callable
from contextlib import aclosing, suppress
from typing import Protocol

import grpc
from noctaya_api.names import SCALER_METADATA_METRIC_NAME, SCALER_METADATA_TARGET_VALUE, SCALER_METRIC
from noctaya_service.externalscaler.client import ExternalScalerClient

from noctaya_cli.local.journal.events import EventKind
from noctaya_cli.local.plan.scaling_policy import Scaling
from noctaya_cli.local.plan.service_plan import ServicePlan
from noctaya_cli.local.replicas.backoff import ReconnectBackoff

POLLING_INTERVAL = 5.0
"""Seconds; what the operator writes into the ScaledObject."""


class Scaler(Protocol):
    """The ExternalScaler of one service; noctaya_service's ExternalScalerClient is one."""

    def stream_is_active(self) -> AsyncGenerator[bool, None]:
        """Pushed states until the server ends the stream; raises grpc.aio.AioRpcError when it breaks."""

    async def is_active(self) -> bool:
        """Whether there is demand; raises grpc.aio.AioRpcError."""

    async def metric(self) -> float:
        """The demand; raises grpc.aio.AioRpcError."""


def scaler_client(connection: ExternalScalerClient, plan: ServicePlan) -> ExternalScalerClient:
    """Make a client with the trigger that the operator writes into a service's ScaledObject."""
    trigger = {
        SCALER_METADATA_METRIC_NAME: SCALER_METRIC,
        SCALER_METADATA_TARGET_VALUE: str(plan.scaling.target),
        **plan.scaling.scale_out.metadata(),
    }
    return connection.for_object(metadata=trigger, name=plan.name, namespace=plan.namespace)


class Keda:
    """Scales one service: `listen` must always run, and `poll` while the service has demand or replicas.

    `scale(n)` is called whenever the wanted number of replicas may have changed. `emit(kind, details)`
    publishes.
    """

    def __init__(
        self,
        scaler: Scaler,
        *,
        scaling: Scaling,
        scale: Callable[[int], None],
        emit: Callable[..., None],
        polling_interval: float = POLLING_INTERVAL,
    ) -> None:
        self.scaler = scaler
        self._scaling = scaling
        self._scale = scale
        self._emit = emit
        self._interval = polling_interval
        self._connected: bool | None = None
        self._poll_wanted = asyncio.Event()

    def poll_now(self) -> None:
        """Ask for the demand without waiting for the next poll: the stream tells only of changes."""
        self._poll_wanted.set()

    async def listen(self) -> None:
        """Follow the stream until cancelled."""
        self._scale(self._scaling.replicas)
        backoff = ReconnectBackoff()
        while True:
            try:
                async with aclosing(self.scaler.stream_is_active()) as states:
                    async for active in states:
                        self._set_connected(True)
                        self._pushed(active)
                delay = backoff.ended_cleanly()
                self._set_connected(False)
            except grpc.aio.AioRpcError as error:
                delay = backoff.failed()
                self._set_connected(False, reason=describe(error))
            await asyncio.sleep(delay)

    def _pushed(self, active: bool) -> None:
        before = self._scaling.replicas
        after = self._scaling.pushed(active, now=asyncio.get_running_loop().time())
        if before == 0 and after > 0:
            self._emit(EventKind.ACTIVATED, by="push")
        self._scale(after)

    async def poll(self) -> None:
        """Ask for the demand until cancelled."""
        clock = asyncio.get_running_loop().time
        while True:
            due = clock() + self._interval
            self._poll_wanted.clear()
            try:
                active, demand = await self.scaler.is_active(), await self.scaler.metric()
            except grpc.aio.AioRpcError:
                self._scale(self._scaling.unavailable())
            else:
                before = self._scaling.replicas
                after = self._scaling.polled(active, demand=demand, now=clock())
                if before == 0 and after > 0:
                    self._emit(EventKind.ACTIVATED, by="poll")
                self._scale(after)
            with suppress(TimeoutError):
                async with asyncio.timeout_at(due):
                    await self._poll_wanted.wait()

    def _set_connected(self, connected: bool, *, reason: str = "") -> None:
        if connected is self._connected:
            return
        self._connected = connected
        if connected:
            self._emit(EventKind.KEDA_CONNECTED)
        elif reason:
            self._emit(EventKind.SCALER_LOST, reason=reason)
        else:
            self._emit(EventKind.KEDA_DISCONNECTED)


def describe(error: grpc.aio.AioRpcError) -> str:
    """One short line about a failed call."""
    return f"{error.code().name}: {error.details() or 'no details'}"

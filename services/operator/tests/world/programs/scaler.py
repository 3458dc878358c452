"""The real ExternalScaler without gRPC, and an aggregate scaler that sums what gateways report."""

from __future__ import annotations

from noctaya_api import names
from noctaya_kit.simulation.gateway import ScalerCalls
from noctaya_service.demand.signal import DemandSignal, DemandState
from noctaya_service.externalscaler.servicer import ExternalScalerServicer
from noctaya_service.externalscaler.sources import ServiceSource, Sources

from world.kubernetes.containers import Container, idle


class Scaler(ScalerCalls):
    """Listens at the scaler's port of a container."""

    def __init__(self, container: Container, sources: Sources) -> None:
        super().__init__(ExternalScalerServicer(sources=sources))
        self._container = container
        container.servers[names.SCALER_GRPC_PORT] = self

    async def stop(self, grace: float = 0) -> None:
        self._container.servers.pop(names.SCALER_GRPC_PORT, None)
        self.servicer.end_streams()


class Aggregate:
    """The demand by service. A gateway that has only one service reports it without a name."""

    def __init__(self, container: Container) -> None:
        self.scaler = Scaler(container, self._source)
        self._reports: dict[object, dict[str, DemandState]] = {}
        self._signals: dict[str, DemandSignal] = {}
        self._sources: dict[str, ServiceSource] = {}

    def _source(self, namespace: str, name: str) -> ServiceSource | None:
        return self._sources.get(f"{namespace}/{name}", self._sources.get(""))

    def report(self, gateway: object, demands: dict[str, DemandState]) -> None:
        self._reports[gateway] = demands
        for key in sorted(demands.keys() - self._signals.keys()):
            self._signals[key] = DemandSignal()
            self._sources[key] = ServiceSource(self._signals[key])
            self.scaler.servicer.look_again()
        for key, signal in self._signals.items():
            parts = [report[key] for report in self._reports.values() if key in report]
            signal.publish(sum(part.demand for part in parts), sum(part.load for part in parts))


async def aggregate_scaler(container: Container) -> None:
    aggregate = container.servers[names.AGGREGATOR_PORT] = Aggregate(container)
    try:
        await idle(container)
    finally:
        await aggregate.scaler.stop()

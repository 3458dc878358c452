"""The HTTP routes and the metrics of the services, which are built in this process and not started."""

import asyncio
import tempfile
from collections import Counter
from collections.abc import Iterable, Iterator
from datetime import UTC, datetime
from itertools import count, product
from pathlib import Path
from time import monotonic
from typing import Any
from unittest.mock import AsyncMock, Mock

from fastapi import FastAPI
from noctaya_aggregate_scaler.aggregate import Aggregate
from noctaya_aggregate_scaler.api import build_api
from noctaya_aggregate_scaler.metrics import ScalerCollector, ScalerMetrics
from noctaya_api import names
from noctaya_api.messages.standby import Reply, SupervisorState
from noctaya_gateway.operations import operations
from noctaya_gateway.settings import GatewaySettings
from noctaya_gateway.wiring import build_gateway
from noctaya_operator.app import build_health, build_metrics
from noctaya_operator.kube.cache import Cache
from noctaya_operator.kube.metrics import KubeMetrics
from noctaya_operator.kube.objects import Key
from noctaya_operator.metrics import OperatorMetrics
from noctaya_prewarm.process.progress import Progress
from noctaya_prewarm.process.status_server import ProgressCollector, StatusApp
from noctaya_service.demand.ledger import DemandLedger
from noctaya_service.demand.report import ServicesReport
from noctaya_service.keys.key_file import UNLIMITED, ClientKey
from noctaya_service.process.supervisor import Supervisor
from noctaya_service.usage.ledger import AlwaysOn, record, totals
from prometheus_client import CollectorRegistry, Metric
from prometheus_client.metrics import MetricWrapperBase
from starlette.routing import Route

ANY = "any"


def routes() -> Iterator[str]:
    registry = CollectorRegistry()
    scaler = build_api(version="0", reports=Mock(), registry=registry, readiness=lambda: None)
    for service, app in (
        ("aggregate-scaler", scaler),
        ("gateway", asyncio.run(_gateway())[0]),
        ("operator", build_health(lambda: [])),
        ("operator", build_metrics(registry)),
    ):
        for route in app.routes:
            if isinstance(route, Route):
                yield from (f"noctaya-{service} {method} {route.path}" for method in route.methods or ())
    agent = StatusApp(Progress(), registry)  # has no list of routes, so each known path is tried
    paths = [value for name, value in vars(names).items() if name.startswith("PATH_")]
    for method, path in product(("GET", "HEAD"), paths):
        send = AsyncMock()
        asyncio.run(agent({"type": "http", "method": method, "path": path}, None, send))
        if send.call_args_list[0].args[0]["status"] == 200:
            yield f"noctaya-prewarm {method} {path}"


def metrics() -> Iterator[str]:
    """Many series exist only after their first event, so each service gets one of every kind."""
    supervisor = Supervisor()
    supervisor.failures[ANY] += 1
    progress = Progress(clock=count(step=10).__next__)  # slow enough for an estimate
    progress.plan(total=10_000)
    progress.add(1_000)
    yield from _series("aggregate-scaler", _scaler_metrics(supervisor))
    yield from _series("gateway", asyncio.run(_gateway())[1])
    yield from _series("gateway", asyncio.run(_shared_gateway_metrics()))
    yield from _series("operator", _operator_metrics(supervisor))
    yield from _series("prewarm", ProgressCollector(progress).collect())


def _series(service: str, families: Iterable[Metric]) -> Iterator[str]:
    for family in families:
        series: list[tuple[str, Iterable[str]]] = [(sample.name, sample.labels) for sample in family.samples]
        for name, labels in series or [(family.name, getattr(family, "_labelnames", ()))]:
            if not name.endswith("_created"):
                yield f"noctaya-{service} {name}{{{', '.join(sorted(labels))}}}"


async def _gateway() -> tuple[FastAPI, list[Metric]]:
    with tempfile.NamedTemporaryFile(buffering=0) as file:
        file.write(b"a-key-that-is-long-enough name=somebody\n")
        keys = Path(file.name)
        settings = GatewaySettings(backend_url="http://localhost:1", client_api_key_file=keys, standby_port=1)
        # Only a document may name a fallback, and the copy is not validated.
        gateway = build_gateway(settings.model_copy(update={"fallback": ANY}))
        (service,) = gateway.services
        assert service.standby is not None
        service.standby.reply = Reply(revision=1, state=SupervisorState.STANDBY, device_memory_bytes=1)
        service.counts.swapped({ANY: 1.0}, full_start=False)
        service.limits.enter(ClientKey("somebody", UNLIMITED))
        service.counts.fallback_for[ANY, ANY] = service.limits.keyless
        service.counts.response(200)
        for event in ("rejection", "upstream_error", "disconnect", "report", "reconnect", "activation"):
            getattr(service.counts, event)(ANY)
        gateway.supervisor.failures[ANY] += 1
        app = operations(gateway.context, gateway.services, gateway.metrics, gateway.supervisor)
        return app, list(gateway.metrics.collect())


async def _shared_gateway_metrics() -> list[Metric]:
    with tempfile.TemporaryDirectory() as folder:
        gateway = build_gateway(GatewaySettings(backend_url="", services_dir=Path(folder)))
        return [family for family in gateway.metrics.collect() if family.samples]


def _scaler_metrics(supervisor: Supervisor) -> Iterable[Metric]:
    scaler = ScalerMetrics()
    scaler.reports = scaler.rejected = scaler.tls_reloads = Counter([ANY])
    scaler.certificate_expires = lambda: datetime.now(UTC)
    scaler.task_failures = supervisor.collect
    ledger = DemandLedger(max_members=1, max_demand=1, clock=monotonic)
    ledger.record(ServicesReport(member_id=ANY, sequence=1, services={f"{ANY}/{ANY}": 1}))
    return ScalerCollector(scaler, Aggregate(ledger, clock=monotonic)).collect()


def _operator_metrics(supervisor: Supervisor) -> Iterable[Metric]:
    registry, services, scaled_objects = CollectorRegistry(), Cache(), Cache()
    metadata: dict[str, Any] = {"namespace": ANY, "name": ANY}
    downloading = {"prewarm": {"bytesDone": 1, "bytesTotal": 2}}
    services.put(Key(ANY, ANY), {"metadata": metadata, "status": downloading})
    paused = {"labels": {names.LABEL_LLMSERVICE: ANY}, "annotations": {names.ANNOTATION_KEDA_PAUSED: "true"}}
    scaled_objects.put(Key(ANY, ANY), {"metadata": metadata | paused})
    operator = OperatorMetrics(registry)
    operator.watch_services(services)
    operator.watch_scaled_objects(scaled_objects)
    operator.watch_tasks(supervisor)
    usage = record(None, now := datetime.now(UTC), (), always_on=AlwaysOn())
    operator.watch_usage(lambda: [(Key(ANY, ANY), totals(usage, now), usage.accelerators)])
    KubeMetrics(registry)
    for collector in list(registry._collector_to_names):
        if isinstance(collector, MetricWrapperBase) and collector._labelnames:
            collector.labels(*[ANY] * len(collector._labelnames))
    return registry.collect()

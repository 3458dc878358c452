"""How a gateway is put together from its settings: every part, and who hears of what.

Nothing here acts; `lifecycle` starts and ends what runs.
"""

from __future__ import annotations

import asyncio
import sys
from collections.abc import Iterator
from dataclasses import dataclass
from functools import partial
from typing import TYPE_CHECKING

from noctaya_service.process.cgroup import memory_limit
from noctaya_service.process.http_server import HttpServer
from noctaya_service.process.supervisor import Supervisor
from noctaya_service.process.token_file import TokenFile
from prometheus_client.core import GaugeMetricFamily
from prometheus_client.metrics_core import Metric
from starlette.types import ASGIApp

from noctaya_gateway.backends.endpoint_files import EndpointFiles
from noctaya_gateway.backends.pool import Pools, UpstreamPool
from noctaya_gateway.backends.remote_pool import RemotePool
from noctaya_gateway.bodies.budget import BufferBudget, Share, body_budget
from noctaya_gateway.client.conversation import Dispatcher
from noctaya_gateway.exchange.context import ProxyContext
from noctaya_gateway.exchange.exchange import ServiceDispatcher
from noctaya_gateway.keys.web_guard import WebGuard
from noctaya_gateway.listeners import Listeners
from noctaya_gateway.operations import operations, probes_only
from noctaya_gateway.reports.access_log import NONE, AccessLog
from noctaya_gateway.reports.line_writer import LineWriter
from noctaya_gateway.reports.metrics import PREFIX, GatewayMetrics
from noctaya_gateway.reports.tracing import Tracing
from noctaya_gateway.services.service import Service
from noctaya_gateway.services.settings import ServiceSettings
from noctaya_gateway.services.single_service import Services, SingleService
from noctaya_gateway.settings import DEMAND_TOKEN_LENGTH, GatewaySettings

if TYPE_CHECKING:
    from noctaya_service.externalscaler.server import ScalerServer, TlsFiles

    from noctaya_gateway.documents.document import ServiceDocument
    from noctaya_gateway.reports.peers import Peers
    from noctaya_gateway.reports.reporter import Reported, Reporter
    from noctaya_gateway.reports.usage_saver import UsageSaver


@dataclass(frozen=True, kw_only=True)
class Gateway:
    """The parts that are started and ended; exactly one of `scaler` and `reporter` is there."""

    context: ProxyContext
    services: Services
    pools: Pools
    metrics: GatewayMetrics
    listeners: Listeners
    operations_server: HttpServer | None
    """None when the client ports serve the operational endpoints."""
    scaler: ScalerServer | None
    reporter: Reporter | None
    peers: Peers | None
    """There with `reporter`."""
    usage_saver: UsageSaver | None
    supervisor: Supervisor
    """Of every task in the background."""


def build_gateway(settings: GatewaySettings, *, tracing: Tracing | None = None) -> Gateway:
    """Build the parts in the running loop; nothing is started."""
    supervisor, pools = Supervisor(), Pools()
    context = ProxyContext(
        budget=BufferBudget(settings.max_buffered_bytes or body_budget(memory_limit())),
        max_body=settings.max_body_bytes,
        body_timeout=settings.body_timeout,
        access=open_access_log(settings.access_log),
        tracing=tracing,
        hides_metrics=settings.operations_listen_addr is not None,
    )
    guard = WebGuard() if settings.refuse_web_pages else None
    build = _one_service if settings.services_dir is None else _many_services
    peers = _peers(settings, supervisor)
    services, dispatcher, scaler, reporter = build(settings, context, pools, supervisor, guard, peers=peers)
    metrics = GatewayMetrics(
        lambda: services,
        labelled=settings.services_dir is not None,
        unrouted=context.unrouted,
        alone=lambda: len(services) == 1 and services.catch_all is not None,
    )
    _export(metrics, context, pools, scaler, supervisor)
    if settings.services_dir is not None:
        documentation = "Faults in the documents of services; what these said before stays in force."
        metrics.gauge("document_faults", documentation, lambda: len(services.problems))
    saver = _usage_saver(settings, services)
    save = None if saver is None else saver.catch_up
    pages: ASGIApp = operations(
        context, services, metrics, supervisor, gateway_id=settings.gateway_id, save_usage=save
    )
    apart = settings.operations_listen_addr
    client_pages = probes_only(context, services) if apart else pages
    if guard is not None:
        pages, client_pages = guard.around(pages, services), guard.around(client_pages, services)
    listeners = Listeners(
        context,
        client_pages,
        dispatcher,
        listen=settings.listen_addr,
        idle_timeout=settings.idle_timeout,
        lame_duck=settings.lame_duck,
        guard=guard,
    )
    services.give_address = listeners.give
    services.let_go = listeners.let_go
    return Gateway(
        context=context,
        services=services,
        pools=pools,
        metrics=metrics,
        listeners=listeners,
        operations_server=HttpServer(pages, listen=apart) if apart else None,
        scaler=scaler,
        reporter=reporter,
        peers=peers,
        usage_saver=saver,
        supervisor=supervisor,
    )


_Parts = tuple[Services, Dispatcher, "ScalerServer | None", "Reporter | None"]


def _one_service(
    settings: GatewaySettings,
    context: ProxyContext,
    pools: Pools,
    supervisor: Supervisor,
    guard: WebGuard | None,
    *,
    peers: Peers | None,
) -> _Parts:
    """The service that the environment describes."""
    models = settings.model_names
    service = Service(
        settings,
        timers=context.loop,
        name=models.listed[0],
        models=models,
        aggregated=bool(settings.demand_aggregator_url),
        local_pages=settings.refuse_web_pages,
    )
    service.connect(pool=_pool_for(settings, pools), budget=context.budget)
    service.turn.on_expiry = partial(context.end_for_turn, service)
    if peers is not None:
        peers.follow(service)
    services = SingleService(
        service,
        supervisor,
        tls=service.pool.tls,
        engine_file=settings.engine_file,
        variants_file=settings.variants_file,
    )
    # Either side brings about 10 MB of libraries that the other has no use for.
    if settings.demand_aggregator_url:
        from noctaya_gateway.reports.reporter import OneService  # noqa: PLC0415

        reporter = _reporter(settings, OneService(service), supervisor)
        return services, ServiceDispatcher(context, service, guard), None, reporter
    from noctaya_service.externalscaler.server import ScalerServer  # noqa: PLC0415

    scaler = ScalerServer(service.source, listen=settings.scaler_listen_addr, tls=_scaler_tls(settings))
    return services, ServiceDispatcher(context, service, guard), scaler, None


def _many_services(
    settings: GatewaySettings,
    context: ProxyContext,
    pools: Pools,
    supervisor: Supervisor,
    guard: WebGuard | None,
    *,
    peers: Peers | None,
) -> _Parts:
    """Those of a folder of documents."""
    # Reading documents takes libraries that a gateway with one service has no use for.
    from noctaya_service.externalscaler.sources import DemandSource  # noqa: PLC0415

    from noctaya_gateway.documents.folder import ServiceFolder  # noqa: PLC0415
    from noctaya_gateway.routing.router import RoutingDispatcher  # noqa: PLC0415
    from noctaya_gateway.routing.table import ServiceTable, model_names  # noqa: PLC0415

    files = EndpointFiles(supervisor)

    def open_service(document: ServiceDocument) -> Service:
        service = Service(
            document.settings,
            timers=context.loop,
            name=document.name,
            namespace=document.namespace,
            models=model_names(document),
            aggregated=bool(settings.demand_aggregator_url),
            local_pages=settings.refuse_web_pages,
        )
        service.demand.on_rise = risen.set
        if peers is not None:
            peers.follow(service)
        service.turn.on_expiry = partial(context.end_for_turn, service)
        service.connect(pool=_pool_for(document.settings, pools), budget=Share(context.budget))
        service.start(supervisor, tls=service.pool.tls, files=files)
        return service

    def change_service(service: Service, document: ServiceDocument) -> None:
        same = _pool_needs(service.settings) == _pool_needs(document.settings)
        pool = service.pool if same else _pool_for(document.settings, pools)
        service.change(document.settings, model_names(document), pool=pool)

    def find_source(namespace: str, name: str) -> DemandSource | None:
        service = table.get(f"{namespace}/{name}")
        return None if service is None else service.source

    risen = asyncio.Event()
    assert settings.services_dir is not None
    defaults = settings.of_one_service()
    table = ServiceTable(
        defaults,
        timers=context.loop,
        open_service=open_service,
        change_service=change_service,
        folder=ServiceFolder(settings.services_dir, defaults=defaults),
        supervisor=supervisor,
        local_pages=settings.refuse_web_pages,
    )
    table.on_removed = context.end_for_removal
    if settings.demand_aggregator_url:
        from noctaya_gateway.reports.reporter import ManyServices  # noqa: PLC0415

        reporter = _reporter(settings, ManyServices(table, risen=risen), supervisor)
        return table, RoutingDispatcher(context, table, guard), None, reporter
    from noctaya_service.externalscaler.server import ScalerServer  # noqa: PLC0415

    scaler = ScalerServer(
        sources=find_source,
        services=lambda: len(table),
        listen=settings.scaler_listen_addr,
        tls=_scaler_tls(settings),
    )
    table.changed = scaler.look_again
    return table, RoutingDispatcher(context, table, guard), scaler, None


def _reporter(settings: GatewaySettings, reported: Reported, supervisor: Supervisor) -> Reporter:
    from noctaya_gateway.reports.reporter import Reporter  # noqa: PLC0415

    assert settings.demand_auth_token_file is not None
    return Reporter(
        url=settings.demand_aggregator_url,
        gateway_id=settings.gateway_id,
        token=TokenFile(settings.demand_auth_token_file, min_length=DEMAND_TOKEN_LENGTH),
        reported=reported,
        supervisor=supervisor,
    )


def _peers(settings: GatewaySettings, supervisor: Supervisor) -> Peers | None:
    if not settings.demand_aggregator_url:
        return None
    from noctaya_gateway.reports.peers import BoardClient, Peers  # noqa: PLC0415

    assert settings.demand_auth_token_file is not None
    token = TokenFile(settings.demand_auth_token_file, min_length=DEMAND_TOKEN_LENGTH)
    return Peers(BoardClient(settings.demand_aggregator_url, token), supervisor=supervisor)


def _usage_saver(settings: GatewaySettings, services: Services) -> UsageSaver | None:
    if settings.usage_database is None:
        return None
    from noctaya_gateway.reports.usage_saver import UsageSaver  # noqa: PLC0415 - a cluster needs no SQLite

    return UsageSaver(settings.usage_database, services, run=settings.gateway_id)


def _pool_for(settings: ServiceSettings, pools: Pools) -> UpstreamPool:
    if settings.remote_url:
        return pools.add(RemotePool(pools.tls if settings.backend_tls else None, settings.remote_ca_file))
    return pools.pool(_certified_name(settings))


def _pool_needs(settings: ServiceSettings) -> tuple[object, ...]:
    """List the settings whose change calls for another pool."""
    return _certified_name(settings), settings.remote_url, settings.remote_ca_file


def _certified_name(settings: ServiceSettings) -> str | None:
    """What the certificate of an https backend has to say; None for http."""
    return settings.backend_address.host if settings.backend_tls else None


def _scaler_tls(settings: GatewaySettings) -> TlsFiles | None:
    from noctaya_service.externalscaler.server import TlsFiles  # noqa: PLC0415

    cert, key, client_ca = (
        settings.scaler_tls_cert_file,
        settings.scaler_tls_key_file,
        settings.scaler_tls_client_ca_file,
    )
    return TlsFiles(cert, key, client_ca) if cert and key and client_ca else None


def open_access_log(kind: str) -> AccessLog | None:
    """The access log on standard output; None for `none`, or when there is no standard output."""
    if kind == NONE or sys.__stdout__ is None:
        return None
    loop = asyncio.get_running_loop()
    return AccessLog(kind, LineWriter(sys.__stdout__.fileno(), loop=loop))


def _export(
    metrics: GatewayMetrics,
    context: ProxyContext,
    pools: Pools,
    scaler: ScalerServer | None,
    supervisor: Supervisor,
) -> None:
    """What belongs to the process."""
    metrics.gauge("buffered_bytes", "Request bytes held at the moment.", lambda: context.budget.used)
    metrics.gauge("upstream_connections", "Open connections to backends.", lambda: pools.open_connections)
    metrics.gauge("scaler_streams", "Open KEDA streams.", lambda: 0 if scaler is None else scaler.streams)
    metrics.families(lambda: certificate_expiry(scaler))
    metrics.families(lambda: supervisor.collect(PREFIX + "task_failures"))
    if context.access is not None:
        writer = context.access.writer
        metrics.counter("access_log_lines", "Lines written to the access log.", lambda: writer.written)
        metrics.counter(
            "access_log_lost",
            "Lines lost because the log was slow, full or closed.",
            lambda: writer.dropped + writer.failed,
        )


def certificate_expiry(scaler: ScalerServer | None) -> Iterator[Metric]:
    """When the certificate that KEDA is shown ends; without a sample when there is none."""
    family = GaugeMetricFamily(
        PREFIX + "scaler_certificate_expiry_timestamp_seconds",
        "End of validity of the certificate shown to KEDA.",
        labels=("side",),
    )
    ends = scaler.certificate_expires() if scaler is not None else None
    if ends is not None:
        family.add_metric(("server",), ends.timestamp())
    yield family

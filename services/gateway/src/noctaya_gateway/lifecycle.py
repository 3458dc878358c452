"""A gateway process from start to exit: what starts in which order, and the ordered drain (rule G8).

Start: addresses and probes first, then the scaler's port, then the HTTP port, so that the first request
finds everything in place. Stop, on SIGTERM or SIGINT: `/readyz` fails while requests are still accepted
(lame duck, for load balancers to notice); the listeners close; KEDA's streams end cleanly, so that it hears
of new requests from the gateway that takes over; waiting requests get the backlog timeout to reach a replica;
all requests then get the drain budget. They keep counting in the demand report, which is withdrawn last. Held
ones for which no replica can come are refused as soon as that is known. A further SIGINT, a person at a
terminal, ends the waiting; a further SIGTERM does not, since a kubelet that restarts repeats it. Exit code 0.
"""

from __future__ import annotations

import asyncio
import logging
import signal
from collections.abc import Callable, Coroutine
from functools import partial
from typing import TYPE_CHECKING, Any, TypeVar

from noctaya_service.process.lifecycle import Stop
from noctaya_service.process.telemetry import TracingUnusable, configure_tracing

from noctaya_gateway.activation.outlook import Outlook
from noctaya_gateway.backends.search_domains import machine_search_domains
from noctaya_gateway.demand.delivery import Delivery, watch
from noctaya_gateway.errors import Draining
from noctaya_gateway.reports.tracing import Tracing
from noctaya_gateway.settings import GatewaySettings
from noctaya_gateway.wiring import Gateway, build_gateway

if TYPE_CHECKING:
    from noctaya_service.externalscaler.server import ScalerServer

log = logging.getLogger(__name__)

T = TypeVar("T")

REFUSE_BEFORE_END = 0.5
"""Seconds before the end of the drain budget at which held requests are refused."""
READ_AFTER_END = 0.5
"""Seconds beyond the drain budget in which clients can read an error that was sent at its end."""
SCALER_GRACE = 2.0
"""Seconds that KEDA's streams get to end."""
LINE_INTERVAL = 0.25
"""Seconds between looks at the waiting requests."""


async def serve(
    settings: GatewaySettings,
    *,
    stop: Stop | None = None,
    on_listening: Callable[[], None] = lambda: None,
) -> int:
    """Run until `stop` (SIGTERM or SIGINT when None); the exit code: 0, or 1 when it could not start."""
    try:
        provider = configure_tracing("noctaya-gateway")
    except TracingUnusable as error:
        log.error("the gateway can't start: %s", error)  # noqa: TRY400  the reason says it all
        return 1
    tracing = None if provider is None else Tracing(provider)
    gateway = build_gateway(settings, tracing=tracing)
    if stop is None:
        stop = Stop()
        stop.install()
    deliveries = partial(_deliveries, gateway)
    in_use = gateway.context.in_use
    alarm = in_use if gateway.reporter is None else gateway.reporter.failing
    tasks = [gateway.supervisor.start("delivery-watch", partial(watch, deliveries, alarm))]
    try:
        await _start(gateway)
        if gateway.usage_saver is not None:
            tasks.append(gateway.supervisor.start("usage", partial(gateway.usage_saver.run, in_use)))
        on_listening()
        log.info("listening", extra={"listener": "http", "port": gateway.listeners.main.port})
        await stop.wait()
        await drain(settings, gateway)
    except OSError as error:
        log.error("the gateway can't start: %s", error)  # noqa: TRY400  the reason says it all
        return 1
    finally:
        for task in tasks:
            task.cancel()
        await _close(gateway)
    log.info("stopped")
    return 0


def _deliveries(gateway: Gateway) -> list[Delivery]:
    if gateway.reporter is not None:
        return gateway.reporter.deliveries()
    return [service.delivery for service in gateway.services]


async def drain(settings: GatewaySettings, gateway: Gateway) -> None:
    """Stop accepting, finish, then cut: lame duck, backlog, drain budget; a SIGINT shortens all three.

    Who is held until near the budget's end gets an error, who is in flight at its end too, and whose protocol
    allows none is cut. Time to read it counts from then on: were both ends fixed before, a process that the
    machine kept waiting would send and cut at once.
    """
    services, listeners = gateway.services, gateway.listeners
    gateway.context.draining = True
    for service in services:
        if service.standby is not None:
            service.standby.shutting_down = True
    log.info(
        "stopping",
        extra={
            "lame_duck": settings.lame_duck,
            "in_flight": sum(service.demand.pending for service in services),
            "held": sum(len(service.line) for service in services),
        },
    )
    hurry = Stop()
    hurry.install(signal.SIGINT)
    await _unless(hurry, asyncio.sleep(settings.lame_duck))
    listeners.close_listeners()
    outlook = Outlook(settings.public_service, search=machine_search_domains())
    handing_over = asyncio.create_task(_hand_over(gateway))
    refusing = asyncio.create_task(_refuse_stranded(gateway, outlook))
    asking = asyncio.create_task(outlook.follow(partial(_awaited, settings, gateway)))
    await _unless(hurry, _serve_backlog(gateway, settings.backlog_timeout))
    budget = settings.drain_timeout
    if not await _unless(hurry, listeners.settle(max(0.0, budget - REFUSE_BEFORE_END))):
        for service in services:
            service.line.fail_all(Draining)
        if not await _unless(hurry, listeners.settle(min(REFUSE_BEFORE_END, budget))):
            gateway.context.part()
    if cut := await listeners.drain(READ_AFTER_END):
        log.warning("connections were cut at the end of the drain", extra={"connections": cut})
    handing_over.cancel()
    refusing.cancel()
    asking.cancel()
    await asyncio.wait({handing_over, refusing, asking})


async def _serve_backlog(gateway: Gateway, seconds: float) -> None:
    """Wait up to `seconds` until no request waits, so that each answer gets the whole drain budget."""
    clock = asyncio.get_running_loop().time
    deadline = clock() + seconds
    while clock() < deadline and _has_backlog(gateway):
        if await gateway.listeners.settle(LINE_INTERVAL):
            return


def _has_backlog(gateway: Gateway) -> bool:
    # A line may be empty for a moment while the next large bodies are read.
    return bool(gateway.context.uploads.claims) or any(service.line for service in gateway.services)


def _awaited(settings: GatewaySettings, gateway: Gateway) -> list[str]:
    """Name the models that have requests and no replica, if there is a Service to ask about them."""
    if not settings.public_service:
        return []
    return [service.name for service in gateway.services if service.admission.pending and not service.ready]


async def _refuse_stranded(gateway: Gateway, outlook: Outlook) -> None:
    """Refuse the held requests that only another gateway can serve, or none. The listeners are closed by now,
    so their retries don't come back here. The others wait as long as they would at a gateway that stays."""
    while True:
        for service in gateway.services:
            service.turn.follow_peer(is_queued=outlook.is_queued(service.name))
            if not service.line or service.ready:
                continue
            operator_starts = outlook.is_under_way(service.name)
            if service.is_stranded(operator_starts=operator_starts) or outlook.is_hopeless(service.name):
                service.line.fail_all(Draining)
        await asyncio.sleep(LINE_INTERVAL)


async def _hand_over(gateway: Gateway) -> None:
    """Let KEDA go to the gateway that takes over.

    KEDA stays while a model starts or requests wait here. The other gateway knows nothing of that demand, so
    KEDA would stop the model too early. Requests at the other gateway get the same replicas.
    """
    if gateway.scaler is None:
        return
    while _has_backlog(gateway) or any(each.activation.pending for each in gateway.services):  # noqa: ASYNC110
        await asyncio.sleep(LINE_INTERVAL)
    for service in gateway.services:
        service.delivery.hand_over()
    await gateway.scaler.stop(SCALER_GRACE)


async def _start(gateway: Gateway) -> None:
    await gateway.services.start()
    if gateway.scaler is not None:
        await _start_scaler(gateway.scaler)
    if gateway.reporter is not None:
        gateway.reporter.start()
        if gateway.peers is not None:
            gateway.peers.start(gateway.reporter.member_id)
    if gateway.operations_server is not None:
        await gateway.operations_server.start()
        log.info("listening", extra={"listener": "operations", "port": gateway.operations_server.port})
    await gateway.listeners.start()


async def _start_scaler(scaler: ScalerServer) -> None:
    from noctaya_service.externalscaler.server import TlsUnusable  # noqa: PLC0415  loaded only with a scaler

    try:
        await scaler.start()
    except TlsUnusable as error:
        raise OSError(f"scaler TLS: {error}") from error
    log.info("listening", extra={"listener": "scaler", "port": scaler.port})


async def _close(gateway: Gateway) -> None:
    context = gateway.context
    if gateway.scaler is not None:
        await gateway.scaler.stop(SCALER_GRACE)
    if gateway.peers is not None:
        await gateway.peers.stop()
    if gateway.reporter is not None and not await gateway.reporter.withdraw():
        log.warning("the demand report could not be withdrawn; it expires by itself")
    if gateway.operations_server is not None:  # only now, so that metrics cover the drain
        await gateway.operations_server.drain(READ_AFTER_END)
    await gateway.services.stop()
    if gateway.usage_saver is not None:
        await gateway.usage_saver.save(last=True)
    if context.tracing is not None:
        await asyncio.to_thread(context.tracing.close)
    await gateway.pools.close()
    if context.access is not None:
        await context.access.writer.close()


async def _unless(hurry: Stop, work: Coroutine[Any, Any, T]) -> T | None:
    """The result of `work`, or None when `hurry` came first and `work` was called off."""
    task = asyncio.create_task(work)
    hurried = asyncio.create_task(hurry.wait())
    try:
        await asyncio.wait({task, hurried}, return_when=asyncio.FIRST_COMPLETED)
    finally:
        hurried.cancel()
    if task.done():
        return task.result()
    task.cancel()
    await asyncio.wait({task})
    return None

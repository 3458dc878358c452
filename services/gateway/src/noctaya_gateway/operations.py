"""The operational endpoints, with FastAPI and an OpenAPI document; model traffic never comes here.

`/healthz` says the process lives, `/readyz` that it takes requests (503 from SIGTERM on; a cold backend
is not unready: holding requests for it is the gateway's work), `/metrics` and `/noctaya/queue` are read
by monitoring and by people, `/noctaya/activations` by the operator, which puts the gateways' moments on one
line with those of the Pod, `/noctaya/activity` by the operator or a run, and `/noctaya/usage` by the command.
No authentication; GET and HEAD only. The OpenAPI document has a path of its own so that it hides nothing of
the backend's.

With an operations port, clients get `probes_only` instead: the other pages name every tenant's models and
keys.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from datetime import UTC, datetime
from typing import Annotated

from fastapi import FastAPI, Query, Request, Response
from fastapi.exceptions import HTTPException
from fastapi.responses import JSONResponse, PlainTextResponse
from noctaya_api.gateway_activations import ActivationList
from noctaya_api.gateway_services import ServiceList
from noctaya_api.messages.gateway_usage import GatewayUsage
from noctaya_api.messages.turns import ActivityReport
from noctaya_api.names import (
    PATH_ACTIVATIONS,
    PATH_ACTIVITY,
    PATH_HEALTHZ,
    PATH_METRICS,
    PATH_OPENAPI,
    PATH_QUEUE,
    PATH_READYZ,
    PATH_SERVICES,
    PATH_USAGE,
)
from noctaya_service.process.supervisor import Supervisor
from starlette.exceptions import HTTPException as StarletteHTTPException

from noctaya_gateway import __version__
from noctaya_gateway.client.responses import error_document
from noctaya_gateway.errors import GatewayError, MethodNotAllowed, PageNotFound
from noctaya_gateway.exchange.context import ProxyContext
from noctaya_gateway.reports.metrics import GatewayMetrics
from noctaya_gateway.reports.status import (
    Readiness,
    list_activations,
    list_services,
    prospect,
    readiness,
    report_activity,
    report_usage,
)
from noctaya_gateway.services.service import Service
from noctaya_gateway.services.single_service import Services

PATHS = frozenset(
    {
        PATH_HEALTHZ,
        PATH_READYZ,
        PATH_METRICS,
        PATH_QUEUE,
        PATH_ACTIVATIONS,
        PATH_ACTIVITY,
        PATH_SERVICES,
        PATH_USAGE,
        PATH_OPENAPI,
    }
)
"""Exactly these paths are the gateway's own; everything else is the model's."""
_SERVICE = "NAMESPACE/NAME; without it, all services"
_STUCK = "NAMESPACE/NAME of the service that a stopping gateway asks about"


def operations(
    context: ProxyContext,
    services: Services,
    metrics: GatewayMetrics,
    supervisor: Supervisor,
    *,
    gateway_id: str = "",
    save_usage: Callable[[], Awaitable[None]] | None = None,
) -> FastAPI:
    """The ASGI application for `PATHS`."""
    app, started = _base_app(openapi_url=PATH_OPENAPI), datetime.now(UTC)

    @app.head(PATH_READYZ, include_in_schema=False)
    @app.get(
        PATH_READYZ,
        operation_id="readyz",
        response_model=Readiness,
        responses={503: {"model": Readiness, "description": "shutting down"}},
    )
    async def readyz(service: Annotated[str | None, Query(description=_STUCK)] = None) -> Response:
        """Whether the gateway takes requests, with detail on the backend and on the delivery of demand."""
        found = await readiness(services, supervisor, draining=context.draining)
        return JSONResponse(found.model_dump() | prospect(services, service), 200 if found.ready else 503)

    @app.head(PATH_METRICS, include_in_schema=False)
    @app.get(PATH_METRICS, operation_id="metrics", response_class=PlainTextResponse)
    async def show_metrics(request: Request) -> Response:
        """Prometheus text format, or OpenMetrics with exemplars for readers that accept it."""
        body, content_type = await metrics.page(request.headers.get("accept"))
        return Response(body, media_type=content_type)

    @app.head(PATH_QUEUE, include_in_schema=False)
    @app.get(PATH_QUEUE, operation_id="queue", response_class=PlainTextResponse)
    async def queue(service: Annotated[str | None, Query(description=_SERVICE)] = None) -> Response:
        """The effective demand of this gateway."""
        demand = sum(selected.demand.effective for selected in _chosen(services, service))
        return PlainTextResponse(f'{{"pending":{demand}}}\n')

    @app.head(PATH_ACTIVATIONS, include_in_schema=False)
    @app.get(PATH_ACTIVATIONS, operation_id="activations", response_model=ActivationList)
    async def activations(service: Annotated[str | None, Query(description=_SERVICE)] = None) -> Response:
        """The last activations, the newest first, and what time it is at this gateway."""
        found = list_activations([selected.timeline for selected in _chosen(services, service)])
        return Response(found.to_json(), media_type="application/json")

    @app.head(PATH_ACTIVITY, include_in_schema=False)
    @app.get(PATH_ACTIVITY, operation_id="activity", response_model=ActivityReport)
    async def activity(service: Annotated[str | None, Query(description=_SERVICE)] = None) -> Response:
        """Running and waiting requests of the services in use, and whether they have drained for a turn."""
        return Response(await report_activity(_chosen(services, service)), media_type="application/json")

    @app.head(PATH_SERVICES, include_in_schema=False)
    @app.get(PATH_SERVICES, operation_id="services", response_model=ServiceList)
    async def show_services(service: Annotated[str | None, Query(description=_SERVICE)] = None) -> Response:
        """Every service of this gateway, with its state and its names."""
        found = await list_services(services, _chosen(services, service))
        return Response(found, media_type="application/json")

    @app.head(PATH_USAGE, include_in_schema=False)
    @app.get(PATH_USAGE, operation_id="usage", response_model=GatewayUsage)
    async def usage(service: Annotated[str | None, Query(description=_SERVICE)] = None) -> Response:
        """Requests, tokens and waits by service and key name, since this gateway started."""
        chosen = _chosen(services, service)
        if save_usage is not None:
            await save_usage()
        found = await report_usage(chosen, gateway=gateway_id, started=started, unused=service is not None)
        return Response(found, media_type="application/json")

    return app


def probes_only(context: ProxyContext, services: Services) -> FastAPI:
    """The ASGI application for `PATHS` on client ports, when the gateway has an operations port.

    Kubelets and load balancers keep their probes. The other paths get 404 and never reach an engine.
    """
    app = _base_app(openapi_url=None)

    @app.api_route(PATH_READYZ, methods=["GET", "HEAD"])
    async def readyz(service: str | None = None) -> Response:
        draining = context.draining
        page = {"ready": not draining, "draining": draining, **prospect(services, service)}
        return JSONResponse(page, 503 if draining else 200)

    async def moved() -> Response:
        raise HTTPException(404, "This page is served only on the gateway's operations port.")

    for path in PATHS - {PATH_HEALTHZ, PATH_READYZ}:
        app.add_api_route(path, moved, methods=["GET", "HEAD"])
    return app


def _base_app(*, openapi_url: str | None) -> FastAPI:
    """An application with `/healthz` and the gateway's error format."""
    app = FastAPI(
        title="Noctaya gateway: operations",
        version=__version__,
        openapi_url=openapi_url,
        docs_url=None,
        redoc_url=None,
    )

    @app.head(PATH_HEALTHZ, include_in_schema=False)
    @app.get(PATH_HEALTHZ, operation_id="healthz", response_class=PlainTextResponse)
    async def healthz() -> Response:
        """The process lives."""
        return Response(status_code=200)

    @app.exception_handler(StarletteHTTPException)
    async def refuse(_request: Request, error: HTTPException) -> Response:
        refusal = MethodNotAllowed() if error.status_code == 405 else _other(error)
        headers = {name.decode(): value.decode() for name, value in refusal.headers}
        return JSONResponse(error_document(refusal), status_code=error.status_code, headers=headers)

    return app


def _chosen(services: Services, key: str | None) -> list[Service]:
    """The service that a request asks about, or all."""
    if key is None:
        return list(services)
    service = services.get(key)
    if service is None:
        raise HTTPException(404, f"There is no service {key[:200]!r}; `service` is NAMESPACE/NAME.")
    return [service]


def _other(error: HTTPException) -> GatewayError:
    return (PageNotFound if error.status_code == 404 else GatewayError)(str(error.detail))

from __future__ import annotations

import re
from collections.abc import AsyncIterator
from datetime import UTC, datetime

import httpx
import pytest
from noctaya_gateway import __version__
from noctaya_gateway.client.operation import PATHS as OWN_PATHS
from noctaya_gateway.operations import PATHS, operations
from noctaya_gateway.services.service import Service
from noctaya_gateway.settings import GatewaySettings
from noctaya_gateway.wiring import Gateway, build_gateway

from .servers import refusing_address


@pytest.fixture
async def gateway() -> AsyncIterator[Gateway]:
    built = build_gateway(
        GatewaySettings(backend_url=f"http://{refusing_address()}", scaler_listen_addr="127.0.0.1:0")
    )
    yield built
    await built.pools.close()
    for service in built.services:
        service.close()


def service_of(gateway: Gateway) -> Service:
    (service,) = gateway.services
    return service


@pytest.fixture
async def client(gateway: Gateway) -> AsyncIterator[httpx.AsyncClient]:
    transport = httpx.ASGITransport(
        app=operations(gateway.context, gateway.services, gateway.metrics, gateway.supervisor)
    )
    async with httpx.AsyncClient(transport=transport, base_url="http://gateway") as made:
        yield made


async def test_healthz_is_200_and_empty_whatever_happens(client: httpx.AsyncClient, gateway: Gateway) -> None:
    for draining in (False, True):
        gateway.context.draining = draining
        response = await client.get("/healthz")
        assert (response.status_code, response.content) == (200, b"")


async def test_g8_readyz_fails_while_draining_and_not_while_the_backend_is_cold(
    client: httpx.AsyncClient, gateway: Gateway
) -> None:
    response = await client.get("/readyz")
    assert response.status_code == 200
    assert response.json() == {
        "ready": True,
        "draining": False,
        "backend_ready": False,
        "ready_endpoints": 0,
        "prewarming": False,
        "asleep": False,
        "activating": False,
        "held": 0,
        "demand": 0,
        "demand_delivered": None,
        "undelivered_seconds": 0.0,
        "undelivered_reason": "",
        "failing_tasks": {},
    }
    gateway.context.draining = True
    response = await client.get("/readyz")
    assert response.status_code == 503
    assert response.json()["draining"] is True


async def test_queue_shows_effective_demand(client: httpx.AsyncClient, gateway: Gateway) -> None:
    response = await client.get("/noctaya/queue")
    assert response.text == '{"pending":0}\n'
    assert response.headers["content-type"] == "text/plain; charset=utf-8"
    service_of(gateway).activation.begin()
    assert (await client.get("/noctaya/queue")).text == '{"pending":1}\n'
    slots = [service_of(gateway).admission.admit() for _ in range(3)]
    assert (await client.get("/noctaya/queue")).text == '{"pending":3}\n'
    for slot in slots:
        slot.release()


async def test_the_gauges_are_there_from_the_start(client: httpx.AsyncClient) -> None:
    response = await client.get("/metrics")
    assert response.headers["content-type"].startswith("text/plain; version=0.0.4")
    for name in (
        "pending 0.0",
        "demand 0.0",
        "held 0.0",
        "scaler_streams 0.0",
        "undelivered_demand_seconds 0.0",
        "activation_events_total 0.0",
        "activation_wait_seconds_count 0.0",
    ):
        assert f"\nnoctaya_gateway_{name}\n" in response.text


async def test_t1_the_last_activations_are_told_with_the_time_it_is(
    client: httpx.AsyncClient, gateway: Gateway
) -> None:
    assert (await client.get("/noctaya/activations")).json()["activations"] == []
    service_of(gateway).begin_activation()
    service_of(gateway).activation.fail_pending("no such image")
    service_of(gateway).timeline.begun()
    told = (await client.get("/noctaya/activations")).json()
    now = datetime.fromisoformat(told["now"])
    assert abs((datetime.now(UTC) - now).total_seconds()) < 60
    pending, failed = told["activations"]
    assert set(pending) == {"id", "requested"}
    assert pending["id"] == service_of(gateway).timeline.activation_id != failed["id"]
    assert (failed["outcome"], set(failed)) == ("failed", {"id", "requested", "ended", "outcome"})
    assert re.fullmatch(r"\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{3}Z", failed["ended"])


async def test_t1_a_reader_of_openmetrics_gets_exemplars(client: httpx.AsyncClient, gateway: Gateway) -> None:
    service_of(gateway).counts.waited(3.0, activation_id="a" * 32)
    response = await client.get("/metrics", headers={"accept": "application/openmetrics-text"})
    assert response.headers["content-type"].startswith("application/openmetrics-text; version=1.0.0")
    assert f'# {{activation_id="{"a" * 32}"}} 3.0' in response.text
    assert response.text.endswith("# EOF\n")


@pytest.mark.parametrize("path", sorted(PATHS))
async def test_head_is_answered_and_any_other_method_is_405(client: httpx.AsyncClient, path: str) -> None:
    if path != "/noctaya/openapi.json":
        head = await client.head(path)
        assert head.status_code == 200
    for method in ("POST", "PUT", "DELETE", "PATCH", "OPTIONS"):
        response = await client.request(method, path)
        assert response.status_code == 405
        assert "GET" in response.headers["allow"]
        assert response.json()["error"]["code"] == "method_not_allowed"


async def test_the_openapi_document_describes_the_endpoints(client: httpx.AsyncClient) -> None:
    document = (await client.get("/noctaya/openapi.json")).json()
    assert document["info"]["version"] == __version__
    assert set(document["paths"]) == PATHS - {"/noctaya/openapi.json"}
    assert set(document["paths"]["/readyz"]["get"]["responses"]) == {"200", "422", "503"}
    names = [operation["operationId"] for path in document["paths"].values() for operation in path.values()]
    assert len(names) == len(set(names)), names


def test_the_data_path_sends_just_these_paths_here() -> None:
    assert {path.decode() for path in OWN_PATHS} == PATHS


async def test_an_unknown_path_is_a_json_404(client: httpx.AsyncClient) -> None:
    response = await client.get("/nowhere")
    assert response.status_code == 404
    assert "error" in response.json()

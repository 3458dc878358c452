"""Only what asks for inference wakes a model, or keeps it awake; load balancers are always answered."""

from __future__ import annotations

import asyncio

import pytest
from noctaya_kit import eventually

from .conftest import Lend
from .harness.backend import Call, hold
from .harness.client import CHAT, connected, request_bytes
from .harness.rig import Rig
from .test_g2_errors import KEY, assert_retry_after, key_file

QUIET = (b"x-noctaya-wake", b"off")


async def assert_asleep(rig: Rig) -> None:
    assert await rig.gateway.demand() == 0
    assert await rig.gateway.admitted() == 0
    assert rig.backend.calls == []


async def wakes(rig: Rig, method: bytes, target: bytes) -> None:
    async with connected(rig.gateway.port) as client:
        client.request(method, target, body=b"{}")

        async def waiting() -> bool:
            return await rig.gateway.demand() == 1

        await eventually(waiting)
        rig.backend.set_healthy(True)
        assert (await client.reply()).status == 200
    assert (await rig.backend.call()).head.start_line == method + b" " + target + b" HTTP/1.1"


@pytest.mark.parametrize(
    ("method", "target"),
    [
        (b"POST", b"/api/copy"),
        (b"POST", b"/wp-login.php"),
        (b"POST", b"/"),
        (b"POST", b"/v1/models"),
        (b"POST", b"/v1/load_lora_adapter"),
        (b"PATCH", CHAT),
        (b"DELETE", CHAT),
    ],
)
async def test_what_asks_for_no_inference_is_told_what_wakes_the_model(
    cold: Rig, method: bytes, target: bytes
) -> None:
    reply = await cold.gateway.ask(method, target, body=b"{}")
    assert reply.status == 503
    assert_retry_after(reply)
    assert b'"code":"cold_start"' in reply.data
    assert b"POST /v1/chat/completions" in reply.data
    await assert_asleep(cold)


async def test_a_cold_refusal_does_not_wait_for_the_body(cold: Rig) -> None:
    async with connected(cold.gateway.port) as client:
        client.send(request_bytes(target=b"/upload", body=None, headers=[(b"Content-Length", b"5000000")]))
        assert (await client.reply()).status == 503


@pytest.mark.parametrize(
    ("method", "target"),
    [
        (b"POST", b"/v1/embeddings?x=/wp-login.php"),
        (b"POST", b"/api/chat"),
        (b"POST", b"/infill"),
        (b"PUT", b"/generate"),
        (b"POST", b"/v2/models/a/b/infer"),
    ],
)
async def test_inference_wakes_the_model(cold: Rig, method: bytes, target: bytes) -> None:
    await wakes(cold, method, target)


async def test_a_setting_adds_paths(lend: Lend) -> None:
    rig = await lend(healthy=False, NOCTAYA_WAKE_PATHS="/sdapi/v1/*, /ask")
    assert (await rig.gateway.ask(target=b"/asks")).status == 503
    assert (await rig.gateway.ask(target=b"/sdapi/v2/txt2img")).status == 503
    await assert_asleep(rig)
    await wakes(rig, b"POST", b"/sdapi/v1/txt2img")


async def test_a_fixed_model_stays_fixed_although_any_path_wakes_it(lend: Lend) -> None:
    rig = await lend(healthy=False, NOCTAYA_WAKE_PATHS="/*", NOCTAYA_FIXED_MODEL="true")
    for target in (b"/load", b"/lora-adapters", b"/api/push"):
        assert (await rig.gateway.ask(target=target)).status == 403
    await rig.gateway.ask(target=b"/api/show", body=b"{}")
    await assert_asleep(rig)
    await wakes(rig, b"POST", b"/sdapi/v1/txt2img")


async def test_other_paths_pass_when_a_backend_is_ready(warm: Rig) -> None:
    methods = [b"POST", b"PUT", b"PATCH", b"DELETE"]
    for method in methods:
        assert (await warm.gateway.ask(method, b"/api/show", body=b"{}")).status == 200
    assert [call.head.method for call in warm.backend.calls] == methods


async def test_a_short_request_elsewhere_keeps_no_model_awake_and_a_long_one_does(warm: Rig) -> None:
    """A scanner is refused by the engine at once; an unknown path that works for seconds is in use."""
    warm.backend.script = hold
    async with connected(warm.gateway.port) as client:
        rose = await warm.gateway.metric("noctaya_gateway_activation_events_total")
        client.request(target=b"/custom")
        await warm.backend.call()
        assert await warm.gateway.admitted() == 1

        async def counted() -> bool:
            return await warm.gateway.demand() == 1

        await eventually(counted)
        assert await warm.gateway.metric("noctaya_gateway_activation_events_total") == rose + 1


async def test_a_marked_request_wakes_nothing(cold: Rig) -> None:
    for target, headers in ((CHAT, [QUIET]), (b"/noctaya/no-wake" + CHAT, [])):
        reply = await cold.gateway.ask(target=target, headers=headers)
        assert (reply.status, reply.error["code"]) == (503, "cold_start")
    await assert_asleep(cold)


async def test_a_marked_request_keeps_nothing_awake(warm: Rig) -> None:
    warm.backend.script = hold
    marked = [(CHAT, [QUIET]), (b"/noctaya/no-wake" + CHAT + b"?a=b", [])]
    for number, (target, headers) in enumerate(marked, 1):
        async with connected(warm.gateway.port) as client:
            client.request(target=target, headers=headers)
            call = await warm.backend.call(number)
            assert call.head.target == target.removeprefix(b"/noctaya/no-wake")
            assert await warm.gateway.admitted() == 1
            await asyncio.sleep(1.2)  # longer than unknown paths need to count
            assert await warm.gateway.demand() == 0


CHECKS = [(b"GET", b"/"), (b"HEAD", b"/health"), (b"OPTIONS", b"/"), (b"GET", b"/ping?x=1")]


async def test_load_balancers_are_told_that_a_sleeping_service_is_there(cold: Rig) -> None:
    async with connected(cold.gateway.port) as client:
        for method, target in CHECKS:
            reply = await client.exchange(method, target, body=None)
            assert reply.status == 200
            if method != b"HEAD":
                assert reply.json() == {"status": "ok", "noctaya": {"state": "cold"}}
    await assert_asleep(cold)


async def test_haproxy_asks_without_a_host(cold: Rig) -> None:
    async with connected(cold.gateway.port) as client:
        client.request(b"OPTIONS", b"/", body=None, host=None, version=b"HTTP/1.0")
        assert (await client.reply()).status == 200
    await assert_asleep(cold)


async def test_load_balancers_need_no_key(lend: Lend, tmp_path_factory: pytest.TempPathFactory) -> None:
    rig = await lend(NOCTAYA_CLIENT_API_KEY_FILE=key_file(tmp_path_factory))
    for healthy in (True, False):
        rig.backend.set_healthy(healthy)
        assert (await rig.gateway.ask(b"GET", b"/health", body=None)).status == 200
        assert (await rig.gateway.ask(b"GET", b"/health", headers=[(b"api-key", b"x")])).status == 401
    assert rig.backend.calls == []
    rig.backend.set_healthy(True)

    async def ready() -> bool:
        return (await rig.gateway.ask(b"GET", b"/", body=None, headers=[(b"api-key", KEY)])).status == 200

    await eventually(ready)


async def test_the_gateway_stands_in_where_the_engine_has_no_such_path(warm: Rig) -> None:
    """vLLM has no `/`: a balancer that asks there must not drop the service as soon as it is awake."""

    async def missing(call: Call) -> None:
        call.reply(b'{"detail":"Not Found"}', status=b"404 Not Found")

    warm.backend.script = missing
    for method, target in CHECKS:
        assert (await warm.gateway.ask(method, target, body=None)).status == 200
    for method, target in ((b"GET", b"/v1/files"), (b"POST", b"/")):
        assert (await warm.gateway.ask(method, target, body=None)).status == 404

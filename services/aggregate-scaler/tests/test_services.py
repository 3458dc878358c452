"""Gateways with many services: KEDA gets the demand of the service that it asks about."""

import asyncio
import logging
from contextlib import aclosing
from typing import Any

import grpc
import pytest
from noctaya_service.externalscaler.client import ExternalScalerClient

KNOWN: dict[str, Any] = {"expected_gateway_members": 1}
known_after_one = pytest.mark.parametrize("overrides", [KNOWN])


async def report(scaler: Any, member: str, sequence: int, services: dict[str, int], **more: Any) -> int:
    body = {"version": 2, "memberID": member, "sequence": sequence, "services": services, **more}
    headers = {"authorization": f"Bearer {'t' * 43}"}
    return int((await scaler.http.post("/v1/demand", json=body, headers=headers)).status_code)


def keda(scaler: Any, name: str) -> ExternalScalerClient:
    """KEDA as it asks about one service of the namespace `models`."""
    return ExternalScalerClient(
        f"127.0.0.1:{scaler.app.grpc_port}",
        metadata={"targetValue": "5"},
        namespace="models",
        name=name,
        timeout=30,
    )


async def code(call: Any) -> grpc.StatusCode | None:
    try:
        await call
    except grpc.aio.AioRpcError as error:
        return error.code()
    return None


@known_after_one
async def test_a1_each_service_has_its_own_demand_over_all_gateways(scaler: Any) -> None:
    assert await report(scaler, "a", 1, {"models/x": 3}, idle=["models/y"]) == 204
    assert await report(scaler, "b", 1, {"models/x": 4}, idle=["models/y"]) == 204
    async with keda(scaler, "x") as x, keda(scaler, "y") as y:
        assert (await x.metric(), await x.is_active()) == (7, True)
        assert (await y.metric(), await y.is_active()) == (0, False)
        scaler.clock.now += 10
        assert await code(x.metric()) is grpc.StatusCode.UNAVAILABLE, "nobody knows it any more"
    assert (await scaler.metrics())["noctaya_scaler_expired_members_total"] == 2


async def test_s1_no_service_is_idle_too_early_and_an_unknown_one_never(scaler: Any) -> None:
    await report(scaler, "a", 1, {"models/x": 3}, idle=["models/y"])
    for seconds in (9.999, 0.001):
        for name in ("x", "y", "typo"):
            async with keda(scaler, name) as client:
                assert await code(client.is_active()) is grpc.StatusCode.UNAVAILABLE
                assert await code(client.metric()) is grpc.StatusCode.UNAVAILABLE
        scaler.clock.now += seconds
        await report(scaler, "a", int(scaler.clock.now), {"models/x": 3}, idle=["models/y"])
    async with keda(scaler, "x") as x, keda(scaler, "y") as y, keda(scaler, "typo") as typo:
        assert await x.metric() == 3
        assert await y.metric() == 0
        assert await code(typo.metric()) is grpc.StatusCode.UNAVAILABLE


async def test_s1_a_scaler_that_no_gateway_reaches_says_nothing(scaler: Any) -> None:
    async with keda(scaler, "x") as x, aclosing(x.stream_is_active()) as stream:
        first = asyncio.create_task(anext(stream))
        scaler.clock.now += 600
        assert await code(x.is_active()) is grpc.StatusCode.UNAVAILABLE
        assert await code(x.metric()) is grpc.StatusCode.UNAVAILABLE
        await report(scaler, "a", 1, {}, idle=["models/x"])
        assert await code(x.is_active()) is grpc.StatusCode.UNAVAILABLE, "another gateway may have a request"
        await report(scaler, "b", 1, {"models/x": 1})
        scaler.clock.now += 9
        for member in "ab":
            await report(scaler, member, 2, {"models/x": 1} if member == "b" else {})
        scaler.clock.now += 1
        assert await x.is_active() is True
        assert await asyncio.wait_for(first, 30) is True


@known_after_one
async def test_the_metric_of_a_service_is_there_while_it_has_demand(scaler: Any) -> None:
    await report(scaler, "a", 1, {"models/x": 3}, idle=["models/y"])
    await report(scaler, "b", 1, {"models/x": 4})
    name = "noctaya_scaler_service_demand"
    found = {key: value for key, value in (await scaler.metrics()).items() if key.startswith(name)}
    assert found == {f'{name}{{namespace="models",service="x"}}': 7}
    await report(scaler, "a", 2, {})
    await report(scaler, "b", 2, {})
    assert not any(key.startswith(name) for key in await scaler.metrics())


@known_after_one
async def test_a_stream_that_is_open_before_a_gateway_names_its_service_hears_of_it_at_once(
    scaler: Any,
) -> None:
    await report(scaler, "a", 1, {}, idle=["models/y"])
    async with keda(scaler, "x") as x, aclosing(x.stream_is_active()) as stream:
        first = asyncio.create_task(anext(stream))
        async with keda(scaler, "y") as y, aclosing(y.stream_is_active()) as others:
            assert await anext(others) is False
            await report(scaler, "a", 2, {"models/x": 1})
            assert await asyncio.wait_for(first, 30) is True
            await report(scaler, "a", 3, {"models/y": 1})
            assert await asyncio.wait_for(anext(others), 30) is True


@known_after_one
async def test_a_gateway_with_one_service_answers_for_every_reference(scaler: Any) -> None:
    async with keda(scaler, "x") as x, keda(scaler, "y") as y:
        await scaler.report("a", 1, 3)
        assert (await x.metric(), await y.metric()) == (3, 3)
        await report(scaler, "b", 1, {"models/x": 1})
        assert (await x.metric(), await y.metric()) == (4, 3)


@known_after_one
async def test_t1_an_activation_is_told_when_keda_hears_of_its_own_service(
    scaler: Any, caplog: pytest.LogCaptureFixture
) -> None:
    caplog.set_level(logging.INFO)
    names = {f"models/{name}": {"id": name * 32} for name in "ab"}
    await report(scaler, "gw", 1, dict.fromkeys(names, 1), activations=names)

    def told() -> list[str]:
        return [vars(line)["activation_id"][0] for line in caplog.records if "told" in line.getMessage()]

    async with keda(scaler, "b") as b, keda(scaler, "a") as a:
        assert await b.is_active()
        assert told() == ["b"]
        assert await a.is_active()
        assert told() == ["b", "a"]
    reported = [vars(line) for line in caplog.records if "reported" in line.getMessage()]
    assert [line["llmservice"] for line in reported] == ["models/a", "models/b"]


async def test_a4_a_report_with_a_service_that_has_no_namespace_is_refused_in_plain_words(
    scaler: Any,
) -> None:
    response = await scaler.post(b'{"version":2,"memberID":"a","sequence":1,"services":{"x":1}}')
    assert response.status_code == 400
    assert "NAMESPACE/NAME" in response.json()["error"]["message"]

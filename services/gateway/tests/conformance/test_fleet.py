"""Several gateways with many services each, an aggregate scaler for all, and KEDA, which asks it by name."""

from __future__ import annotations

import json
import sys
from collections.abc import AsyncIterator
from contextlib import AsyncExitStack, aclosing, asynccontextmanager
from pathlib import Path
from typing import Any

import grpc
import pytest
from noctaya_kit import Child, eventually
from noctaya_service.externalscaler.client import ExternalScalerClient

from .conftest import Start
from .harness.client import ask, connected

QWEN, LLAMA = (b"/v1/chat/completions?model=" + name for name in (b"qwen", b"llama"))


@asynccontextmanager
async def aggregate_scaler(tmp_path: Path, token: Path, *, members: int) -> AsyncIterator[dict[str, Any]]:
    """Its ports, as its log has them."""
    log = tmp_path / "scaler.log"
    child = Child(
        "aggregate scaler",
        [sys.executable, "-m", "noctaya_aggregate_scaler"],
        log=log,
        env={
            "NOCTAYA_AGGREGATOR_LISTEN_ADDR": "127.0.0.1:0",
            "NOCTAYA_SCALER_LISTEN_ADDR": "127.0.0.1:0",
            "NOCTAYA_DEMAND_AUTH_TOKEN_FILE": str(token),
            "NOCTAYA_EXPECTED_GATEWAY_MEMBERS": str(members),
        },
    )
    try:
        await eventually(lambda: '"serving"' in log.read_text())
        yield next(json.loads(line) for line in log.read_text().splitlines() if '"serving"' in line)
    finally:
        child.stop()


async def test_two_gateways_report_two_services_and_keda_gets_the_demand_of_each(
    start: Start, tmp_path: Path
) -> None:
    services = tmp_path / "services"
    services.mkdir()
    for name in ("qwen", "llama"):
        (services / f"{name}.yaml").write_text(f"name: {name}\nnamespace: models\nbackendEndpoints: none\n")
    token = tmp_path / "token"
    token.write_text("t" * 43)
    async with AsyncExitStack() as stack:
        ports = await stack.enter_async_context(aggregate_scaler(tmp_path, token, members=2))

        async def keda(name: str) -> ExternalScalerClient:
            target = f"127.0.0.1:{ports['grpc_port']}"
            client = ExternalScalerClient(
                target, metadata={"targetValue": "5"}, namespace="models", name=name, timeout=30
            )
            return await stack.enter_async_context(client)

        qwen, llama, typo = [await keda(name) for name in ("qwen", "llama", "typo")]
        with pytest.raises(grpc.aio.AioRpcError) as refused:
            await qwen.is_active()
        assert refused.value.code() is grpc.StatusCode.UNAVAILABLE

        first, second = [
            await start(
                healthy=False,
                NOCTAYA_SERVICES_DIR=str(services),
                NOCTAYA_DEMAND_AGGREGATOR_URL=f"http://127.0.0.1:{ports['http_port']}",
                NOCTAYA_DEMAND_AUTH_TOKEN_FILE=str(token),
                NOCTAYA_DRAIN_TIMEOUT="100ms",
            )
            for _ in range(2)
        ]
        stream = await stack.enter_async_context(aclosing(qwen.stream_is_active()))
        assert await anext(stream) is False
        assert await llama.metric() == 0

        for rig, target in ((first, QWEN), (second, QWEN), (second, LLAMA)):
            client = await stack.enter_async_context(connected(rig.gateway.port))
            client.request(target=target)
        assert await anext(stream) is True

        async def reported(*demands: int) -> bool:
            return (await qwen.metric(), await llama.metric()) == demands

        async def confirmed() -> bool:
            listed = (await second.gateway.get_json("/noctaya/services"))["services"]
            return {service["name"] for service in listed if "told" in service["moments"]} == {
                "qwen",
                "llama",
            }

        await eventually(lambda: reported(2, 1))
        await eventually(confirmed)

        first.gateway.terminate()
        assert await first.gateway.exit_code() == 0
        await eventually(lambda: reported(1, 1))
        metrics = (await ask(ports["http_port"], b"GET", b"/metrics", body=None)).data
        assert b"noctaya_scaler_expired_members_total 0" in metrics, "the last report withdraws the demand"
        with pytest.raises(grpc.aio.AioRpcError) as refused:
            await typo.metric()
        assert refused.value.code() is grpc.StatusCode.UNAVAILABLE

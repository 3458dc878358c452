"""G23: two gateways share a replica's room through a real aggregate scaler, and work without one."""

from __future__ import annotations

import asyncio
import json
from collections.abc import AsyncIterator
from contextlib import AsyncExitStack
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import pytest
import pytest_asyncio
from noctaya_kit import eventually

from .conftest import Backends, Start
from .harness.backend import Call, FakeBackend, hold
from .harness.client import ask, open_client
from .harness.rig import Rig
from .test_fleet import aggregate_scaler

TOKEN = "t" * 43


@dataclass
class Fleet:
    """Two gateways before one engine, which answers when the test says so."""

    engine: FakeBackend
    scaler: AsyncExitStack
    scaler_port: int
    service: str
    gateways: list[Rig] = field(default_factory=list)

    @property
    def running(self) -> list[Call]:
        return [call for call in self.engine.calls if not call.answered]

    def running_by_gateway(self) -> list[int]:
        return [sum(json.loads(call.data)["user"] == each for call in self.running) for each in (0, 1)]

    async def send(self, gateway: int, count: int, *, client: bytes = b"batch") -> None:
        body = json.dumps({"model": "m", "user": gateway}).encode()
        for _ in range(count):
            connection = await open_client(self.gateways[gateway].gateway.port)
            connection.request(body=body, headers=[(b"User-Agent", client)])

    def finish_oldest(self) -> None:
        call = self.running[0]
        call.reply()
        call.finish()

    async def loads(self) -> list[dict[str, Any]]:
        """Read the board as a third gateway does, and leave it again."""
        idle = {"waiting": 0, "clients": [], "running": {}, "pending": {}}
        replies = []
        for loads in ({self.service: idle}, {}):
            body = json.dumps({"member": "reader", "loads": loads}).encode()
            headers = [(b"Authorization", f"Bearer {TOKEN}".encode())]
            replies.append(await ask(self.scaler_port, b"POST", b"/v1/loads", body=body, headers=headers))
        return list(json.loads(replies[0].data)["peers"].get(self.service, {}).values())

    async def settle(self, expected: list[int]) -> None:
        """End one answer after another until the gateways run so many requests, and leave them so."""

        async def settled() -> bool:
            posted = sorted(sum(load["running"].values()) for load in await self.loads())
            if posted[-1:] and sum(posted) != len(self.running):
                return False
            if self.running_by_gateway() == expected:
                return True
            if len(self.running) >= sum(expected):
                self.finish_oldest()
            return False

        await eventually(settled, what=f"the gateways run {expected}")


@pytest_asyncio.fixture(loop_scope="session")
async def fleet(
    request: pytest.FixtureRequest, start: Start, backends: Backends, tmp_path: Path
) -> AsyncIterator[Fleet]:
    kind, room = request.param
    engine = backends()
    engine.script = hold
    await engine.start()
    (tmp_path / "token").write_text(TOKEN)
    env = {"NOCTAYA_BACKEND_URL": engine.url, "NOCTAYA_CONCURRENCY": str(room)}
    if kind == "shared":
        (tmp_path / "services").mkdir()
        document = {"name": "m", "namespace": "n", "backendEndpoints": engine.endpoint, "concurrency": room}
        (tmp_path / "services/m.json").write_text(json.dumps(document))
        env = {"NOCTAYA_SERVICES_DIR": str(tmp_path / "services")}
    async with AsyncExitStack() as stack:
        ports = await stack.enter_async_context(aggregate_scaler(tmp_path, tmp_path / "token", members=2))
        env["NOCTAYA_DEMAND_AGGREGATOR_URL"] = f"http://127.0.0.1:{ports['http_port']}"
        env["NOCTAYA_DEMAND_AUTH_TOKEN_FILE"] = str(tmp_path / "token")
        fleet = Fleet(engine, stack, ports["http_port"], "n/m" if kind == "shared" else "")
        fleet.gateways += await asyncio.gather(start(healthy=False, **env), start(healthy=False, **env))
        yield fleet


@pytest.mark.parametrize("fleet", [("own", 4), ("shared", 4)], ids=["own", "shared"], indirect=True)
async def test_two_backlogs_share_the_room_also_in_a_drain_and_flow_without_the_scaler(fleet: Fleet) -> None:
    assert await fleet.loads() == []
    await fleet.send(0, 60)
    await eventually(lambda: fleet.running_by_gateway() == [4, 0], what="a lone batch has all the room")
    await fleet.send(1, 60)
    await fleet.settle([2, 2])
    await fleet.gateways[0].gateway.begin_drain()
    for _ in range(8):
        fleet.finish_oldest()
        await fleet.settle([2, 2])

    async def both_tell_the_rest() -> bool:
        return sum(load["waiting"] for load in await fleet.loads()) == 120 - len(fleet.engine.calls)

    await eventually(both_tell_the_rest)

    await fleet.scaler.aclose()
    await eventually(lambda: fleet.running_by_gateway() == [4, 4], what="each gateway forgets the other")
    assert not any("loads" in line for rig in fleet.gateways for line in rig.gateway.lines)


@pytest.mark.parametrize("fleet", [("own", 20)], indirect=True)
async def test_a_batch_leaves_a_slot_for_a_chat_at_the_other_gateway(fleet: Fleet) -> None:
    async def knows_the_chat() -> bool:
        return any(load["clients"] for load in await fleet.loads())

    await fleet.send(1, 1, client=b"chat")
    await eventually(lambda: fleet.running)
    await eventually(knows_the_chat)
    await fleet.send(0, 60)
    await fleet.settle([19, 0])
    await fleet.send(1, 1, client=b"chat")
    await eventually(lambda: fleet.running_by_gateway() == [19, 1], what="the chat has the free slot")


@pytest.mark.parametrize("fleet", [("own", 1)], indirect=True)
async def test_a_single_slot_always_has_the_next_request_and_serves_both_gateways(fleet: Fleet) -> None:
    await fleet.send(0, 10)
    await fleet.send(1, 10)

    async def both_wait() -> bool:
        return [load["waiting"] for load in await fleet.loads()] == [9, 9]

    await eventually(both_wait)
    for _ in range(16):
        await eventually(lambda: fleet.running_by_gateway() == [1, 1], what="each gateway has sent one")
        fleet.finish_oldest()

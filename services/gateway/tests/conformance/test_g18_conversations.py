"""G18: a conversation stays on its replica, through any gateway, while that replica is not overloaded."""

from __future__ import annotations

import itertools
import json
from collections import Counter
from collections.abc import AsyncIterator

import pytest_asyncio
from noctaya_kit import eventually

from .conftest import COLD, Serve
from .harness.backend import Call, FakeBackend, hold
from .harness.client import open_client, request_bytes
from .harness.process import GatewayProcess
from .harness.rig import send_in_turn
from .harness.services import ServicesRig

Gateways = tuple[ServicesRig, GatewayProcess]


@pytest_asyncio.fixture(loop_scope="session")
async def gateways(serve: Serve) -> AsyncIterator[Gateways]:
    """A shared gateway, and one for this service alone, in front of the same three replicas."""
    rig = serve()
    for name in "xyz":
        backend = rig.backends[name] = FakeBackend()
        await backend.start()

        async def say_name(call: Call, name: str = name) -> None:
            call.reply(json.dumps(name).encode())

        backend.script = say_name
    endpoints = [backend.endpoint for backend in rig.backends.values()]
    rig.describe("chat", backendEndpoints=endpoints)
    settings = {"NOCTAYA_BACKEND_URL": "http://chat", "NOCTAYA_BACKEND_ENDPOINTS": ",".join(endpoints[::-1])}
    own = GatewayProcess({**COLD, **settings})
    try:
        await rig.gateway.start()
        await own.start()
        await rig.shows("chat", ready_endpoints=3)

        async def ready() -> bool:
            return (await own.get_json("/noctaya/services"))["services"][0]["readyEndpoints"] == 3

        await eventually(ready)
        yield rig, own
    finally:
        await own.stop()


def turn(conversation: int, number: int, *, filler: int = 1, system_words: int = 500) -> bytes:
    messages = [
        {"role": "system", "content": "shared " * system_words},
        {"role": "user", "content": f"on {conversation}"},
    ]
    messages += [{"role": "assistant", "content": "a" * filler}, {"role": "user", "content": "more"}] * number
    return json.dumps({"model": "chat", "messages": messages}).encode()


async def test_g18_all_turns_go_to_one_replica_and_conversations_to_all(gateways: Gateways) -> None:
    rig, own = gateways
    homes = Counter[str]()
    for conversation in range(60):
        turns = [(rig.gateway, 0), (own, 1), (rig.gateway, 2)]
        (home,) = {(await gateway.ask(body=turn(conversation, number))).json() for gateway, number in turns}
        homes[home] += 1
        if conversation < 4:
            for gateway in (rig.gateway, own):
                assert (await gateway.ask(body=turn(conversation, 1, filler=3_000_000))).json() == home
    assert set(homes) == set("xyz")


async def test_g18_an_overloaded_replica_is_passed_over(gateways: Gateways) -> None:
    """The prompts are short, because a long one outweighs several running requests while it is read."""
    rig, _ = gateways
    at_x: list[int] = []
    for conversation in itertools.count():
        if (await rig.gateway.ask(body=turn(conversation, 0, system_words=1))).json() == "x":
            at_x.append(conversation)
        if len(at_x) == 24:
            break
    loads = await held(rig, [turn(conversation, 1, system_words=1) for conversation in at_x])
    assert 8 < loads["x"] <= 1.25 * 8 + 2


async def test_g18_equal_requests_at_once_go_by_load(gateways: Gateways) -> None:
    assert await held(gateways[0], [turn(0, 0)] * 9) == {"x": 3, "y": 3, "z": 3}


async def held(rig: ServicesRig, bodies: list[bytes]) -> dict[str, int]:
    """The load of each replica once all these requests are in flight."""
    for backend in rig.backends.values():
        backend.calls.clear()
        backend.script = hold
    await send_in_turn(rig.gateway.port, bodies, rig.backends.values())
    return {name: len(backend.calls) for name, backend in rig.backends.items()}


async def test_g18_requests_without_a_conversation_take_turns(gateways: Gateways) -> None:
    _, own = gateways
    for target, body in ((b"/v1/embeddings", b'{"input":"same"}'), (b"/v1/chat/completions", b"no JSON")):
        assert {(await own.ask(target=target, body=body)).json() for _ in range(3)} == set("xyz")


async def test_g18_large_bodies_are_not_held_whole_when_memory_is_short(serve: Serve) -> None:
    rig = serve(NOCTAYA_MAX_BUFFERED_BYTES=str(80 << 20))
    other = rig.backends["other"] = FakeBackend()
    await other.start()
    first = await rig.add("chat", models=["chat"])
    first.script = other.script
    rig.describe("chat", backendEndpoints=[first.endpoint, other.endpoint])
    await rig.gateway.start()
    await rig.shows("chat", ready_endpoints=2)
    data = request_bytes(body=turn(0, 1, filler=10 << 20))
    clients = [await open_client(rig.gateway.port) for _ in range(6)]
    for part in (data[:-100], data[-100:]):
        for client in clients:
            client.send(part)
    assert [(await client.reply()).status for client in clients] == [200] * 6

"""An engine with priorities learns which requests are a heavy client's."""

from __future__ import annotations

import json

import pytest

from .harness.backend import Call
from .harness.pairs import Pair
from .test_g23_line import busy, finish, send

PLANNED = '{"ignoresClientPriorities": true}'
CHAT, EMBEDDINGS = b"/v1/chat/completions", b"/v1/embeddings"


def priorities(call: Call) -> tuple[bytes | None, list[int]]:
    members = json.loads(call.data, object_pairs_hook=list)
    return call.head.one("x-vllm-priority"), [value for name, value in members if name == "priority"]


@pytest.mark.parametrize(
    ("engine", "heavy", "light"),
    [("vllm", (b"1", []), (b"0", [])), ("sglang", (None, [0]), (None, [1])), ("", (None, []), (None, []))],
)
async def test_a_chat_comes_before_a_batch(two: Pair, engine: str, heavy: object, light: object) -> None:
    backend = await busy(two, concurrency=16, enginePriorities=engine)
    clients = await send(two, "batch", 1, 2, 3, tools=[{"priority": 5}])
    clients += await send(two, "chat", "hi")
    calls = [await backend.call(number) for number in (1, 2, 3, 4)]
    found = {finish(call): priorities(call) for call in calls}
    assert (found[3], found["hi"]) == (heavy, light)
    assert {(await client.reply()).status for client in clients} == {200}


@pytest.mark.parametrize(
    ("engine", "description", "target", "own", "expected"),
    [
        ("vllm", PLANNED, CHAT, "header", (b"0", [])),
        ("vllm", PLANNED, CHAT, "body", (b"0", [-9])),  # the header wins
        ("vllm", PLANNED, EMBEDDINGS, "body", (b"0", [0])),
        ("sglang", PLANNED, CHAT, "body", (None, [1])),
        ("vllm", "", CHAT, "header", (b"-9", [])),
        ("vllm", "", CHAT, "body", (None, [-9])),
        ("sglang", "", CHAT, "body", (None, [-9])),
    ],
)
async def test_a_clients_priority_counts_only_with_the_owners_policy(
    two: Pair, *, engine: str, description: str, target: bytes, own: str, expected: object
) -> None:
    await two.start(awake=True, enginePriorities=engine, modelDescription=description)
    body = {"model": two.model, "priority": -9} if own == "body" else {"model": two.model}
    headers = [(b"X-Vllm-Priority", b"-9")] if own == "header" else []
    await two.ask(target=target, body=json.dumps(body).encode(), headers=headers)
    assert priorities(await two.engine.call(1)) == expected


async def test_a_translated_request_has_a_priority(two: Pair) -> None:
    await two.start(awake=True, enginePriorities="sglang", modelDescription='{"engine": "sglang"}')
    body = {"model": two.model, "messages": [{"role": "user", "content": "Hi"}]}
    await two.ask(target=b"/api/chat", body=json.dumps(body).encode())
    assert priorities(two.engine.calls[-1]) == (None, [1])


@pytest.mark.parametrize("remote", [False, True])
async def test_a_fallback_gets_only_its_own_kind_of_priority(two: Pair, *, remote: bool) -> None:
    await two.start(enginePriorities="vllm", spare={"enginePriorities": "sglang"})
    if remote:
        await two.make_spare_remote()
    await two.ask()
    assert priorities(await two.other.call(1)) == (None, [] if remote else [1])

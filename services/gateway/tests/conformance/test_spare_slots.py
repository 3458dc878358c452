"""llama-server's spare slots serve the requests that surely fit in their shared context."""

from __future__ import annotations

import json
from typing import Any

import pytest
from noctaya_kit import eventually

from .harness.backend import FakeBackend, hold
from .harness.pairs import Pair
from .test_g23_line import finish, send

PROPS = {"total_slots": 4, "default_generation_settings": {"n_ctx": 4096}}


async def start(two: Pair, props: dict[str, Any] = PROPS, **fields: Any) -> FakeBackend:
    await two.start(awake=False, engineRoom=1, **fields)
    two.engine.documents["/v1/models"] = {"data": [{"id": two.model, "owned_by": "llamacpp"}]}
    two.engine.documents["/props"] = props
    two.engine.script = hold
    await two.rig.set_healthy(**{two.model: True})
    # A replica becomes ready without this read, if the read is slow.
    await eventually(lambda: any(read.head.target == b"/props" for read in two.engine.reads))
    return two.engine


async def test_a_message_joins_a_title_and_short_requests_overtake_no_long_one(two: Pair) -> None:
    engine = await start(two)
    clients = await send(two, "ui", "title", max_tokens=1000)
    await engine.call(1)
    clients += await send(two, "ui", "message")
    assert finish(await engine.call(2)) == "message"
    await two.rig.shows(two.model, pending=1)
    clients += await send(two, "agent", "long", prompt="a" * 4000)
    clients += await send(two, "batch", "short", max_tokens=1)
    for number, name, waiting in ((1, "title", 2), (3, "long", 1), (4, "short", 0)):
        await two.rig.shows(two.model, running=1, waiting=waiting)
        assert finish(await engine.call(number)) == name
    assert [(await client.reply()).status for client in clients] == [200] * 4


@pytest.mark.parametrize(("fields", "running"), [({}, 4), ({"concurrency": 1}, 1), ({"props": {}}, 1)])
async def test_short_requests_at_once(two: Pair, fields: dict[str, Any], running: int) -> None:
    engine = await start(two, **fields)
    clients = await send(two, "batch", *range(6), max_tokens=1)
    for done in range(6):
        await two.rig.shows(two.model, pending=6 - done, running=min(running, 6 - done))
        finish(await engine.call(done + 1))
    assert [(await client.reply()).status for client in clients] == [200] * 6


async def test_long_prompts_get_one_slot_with_the_concurrency_that_0_8_wrote(two: Pair) -> None:
    engine = await start(two, concurrency=1)
    (client,) = await send(two, "batch", "list", prompt=["a" * 2000] * 4, max_tokens=1)
    finish(call := await engine.call(1))
    assert (json.loads(call.data)["id_slot"], (await client.reply()).status) == (0, 200)

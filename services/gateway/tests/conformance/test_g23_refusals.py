"""G23: a stream that has waited for a busy model still learns why the engine refuses it."""

from __future__ import annotations

import time

import pytest

from .harness.client import open_client
from .harness.pairs import Pair, answers
from .harness.services import chat
from .test_g23_line import busy, finish, send

WORDS = "request (700 tokens) exceeds the available context size (256 tokens), try increasing it"
TOO_LONG = {"error": {"code": 400, "message": WORDS, "type": "exceed_context_size_error"}}


@pytest.mark.parametrize("path", [b"/v1/chat/completions", b"/v1/messages", b"/v1/responses", b"/completion"])
async def test_g23_the_status_stays_open_for_three_intervals_and_then_the_event_has_the_error(
    two: Pair, path: bytes
) -> None:
    engine = await busy(two, heartbeatInterval="50ms")
    await send(two, "batch", 1)
    running = await engine.call()
    client = await open_client(two.rig.gateway.port)
    started = time.monotonic()
    client.request(target=path, body=chat(two.model, stream=True))
    assert (await client.head()).status == 200
    assert time.monotonic() - started >= 0.15  # a slow machine only makes it longer
    engine.script = answers(TOO_LONG, b"400 Bad Request")
    finish(running)
    events = (await client.stream_to_end()).data.decode()
    assert WORDS in events
    assert "exceed_context_size_error" in events

"""Engines that stall, freeze or are only slow. The tests pass each second themselves."""

from __future__ import annotations

import asyncio
import json
from collections.abc import AsyncIterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest
from noctaya_api.gateway_services import ListedService
from noctaya_gateway.backends.probe import HttpProbe
from noctaya_gateway.client.wire import chunk
from noctaya_gateway.exchange.stalls import StallWatch
from noctaya_gateway.line.pacer import Pacer
from noctaya_gateway.reports.status import _listed
from noctaya_kit import eventually
from noctaya_service.process.supervisor import Supervisor

from .conftest import MakeBackend, MakeStage
from .servers import Server, answering, refusing_address, status
from .stage import PATIENCE, Stage, ok, post, read_request

CHAT = b"/v1/chat/completions"
HEAD = b"HTTP/1.1 200 OK\r\nContent-Type: %b\r\nTransfer-Encoding: chunked\r\n\r\n"
EVENTS = b"text/event-stream"
TOKEN = b'data: {"choices":[{"delta":{"content":"a"}}]}\n\n'
CREATED = b'event: response.created\ndata: {"response":{"id":"r"},"type":"response.created"}\n\n'
DELTA = b'event: response.output_text.delta\ndata: {"delta":"a","type":"response.output_text.delta"}\n\n'
LIMIT = 300
"""The `stallTimeout` of these tests, in seconds."""


@dataclass
class Call:
    """A request, with the client's end and the engine's."""

    client: asyncio.StreamReader
    engine: asyncio.StreamWriter

    async def relay(self, data: bytes) -> None:
        """Send one chunk, and wait until the client has it."""
        self.engine.write(chunk(data, last=False))
        await asyncio.wait_for(self.client.readuntil(data), PATIENCE)

    async def rest(self) -> bytes:
        return await asyncio.wait_for(self.client.read(), PATIENCE)


class Engine:
    """Leaves each answer to the test. While `frozen` it answers no probe either."""

    def __init__(self, backend: MakeBackend) -> None:
        self.frozen = False
        self.calls: asyncio.Queue[asyncio.StreamWriter] = asyncio.Queue()
        self.server: Server = backend(self._serve)

    async def _serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        head, _ = await read_request(reader)
        if head.startswith(b"POST"):
            self.calls.put_nowait(writer)
        elif not self.frozen:
            writer.write(status(200 if head.startswith(b"GET /health") else 404))
            return
        await reader.read()


class Scene:
    """A gateway that finds `engine` in an endpoints file and probes it."""

    def __init__(self, stage: Stage, engine: Engine, endpoints: Path) -> None:
        self.stage, self.engine, self._endpoints = stage, engine, endpoints
        self._stalls, stage.context.stalls = stage.context.stalls, StallWatch(())

    def configure(self, **settings: Any) -> None:
        self.stage.service.settings = self.stage.service.settings.model_copy(update=settings)

    async def offer(self, *engines: Engine) -> None:
        addresses = tuple(engine.server.address for engine in engines)
        new = self._endpoints.with_suffix(".new")
        new.write_text("\n".join(map(str, addresses)))
        new.rename(self._endpoints)
        await eventually(lambda: self.stage.balancer.ready_addresses == addresses)

    async def ask(self, path: bytes = CHAT) -> Call:
        reader, writer = await self.stage.connect()
        writer.write(post(path=path))
        return Call(reader, await asyncio.wait_for(self.engine.calls.get(), PATIENCE))

    async def stream(self, first: bytes = TOKEN, path: bytes = CHAT, media: bytes = EVENTS) -> Call:
        call = await self.ask(path)
        call.engine.write(HEAD % media)
        await call.relay(first)
        self._stalls.look()
        return call

    async def after(self, seconds: int) -> int:
        """Pass so many seconds; returns how many requests are still open."""
        for _ in range(seconds):
            self._stalls.look()
            await asyncio.sleep(0)
        return self.stage.admission.pending

    def look_late(self, seconds: int) -> int:
        """Pass so many seconds with one look; returns how many requests are still open."""
        self._stalls.look(seconds)
        return self.stage.admission.pending

    @property
    def listed(self) -> ListedService:
        return _listed(self.stage.service, {})


@pytest.fixture
async def scene(
    stage: MakeStage, backend: MakeBackend, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> AsyncIterator[Scene]:
    made = Scene(await stage(activation_timeout=300.0), Engine(backend), tmp_path / "endpoints")

    async def hangs(*_: object) -> bool:
        return made.engine.frozen

    monkeypatch.setattr(HttpProbe, "hangs", hangs)
    made.configure(running_replicas_file=tmp_path / "running")
    made.configure(backend_endpoints=f"file://{tmp_path}/endpoints", probe_interval=0.02, probe_timeout=0.2)
    made.stage.service.start(Supervisor())
    await made.offer(made.engine)
    yield made
    assert made.stage.service.watch is not None
    await made.stage.service.watch.close()


async def test_g20_a_late_look_counts_its_time_and_leaves_the_end_to_the_next(scene: Scene) -> None:
    scene.configure(stall_timeout=30)
    await scene.stream()
    assert scene.look_late(3600) == 1
    assert scene.listed.silent_seconds == 1, "the whole machine may have been suspended"
    assert scene.look_late(20) == scene.look_late(20) == 1
    assert scene.listed.silent_seconds == 41
    assert await scene.after(1) == 0


async def freeze(scene: Scene) -> None:
    scene.engine.frozen = True
    await eventually(lambda: not scene.stage.balancer.ready)


@pytest.mark.parametrize(
    ("path", "media", "first", "expected"),
    [
        (CHAT, EVENTS, TOKEN, [b'data: {"error":', b'"status":504', b"data: [DONE]"]),
        (b"/v1/responses", EVENTS, CREATED + DELTA, [b"event: error", b"event: response.failed"]),
        (b"/v1/messages", EVENTS, b'data: {"type":"content_block_delta"}\n\n', [b"event: error"]),
        (b"/api/chat", b"application/x-ndjson", b'{"done":false}\n', [b'{"error":"The model server sent no']),
    ],
    ids=["OpenAI", "Responses", "Anthropic", "Ollama"],
)
async def test_g20_a_stalled_stream_ends_with_the_error_of_its_api(
    scene: Scene, path: bytes, media: bytes, first: bytes, expected: list[bytes]
) -> None:
    scene.configure(stall_timeout=LIMIT)
    call = await scene.stream(first, path, media)
    assert await scene.after(LIMIT - 1) == 1
    assert (scene.listed.silent_seconds, scene.listed.progress_seconds) == (LIMIT - 1, LIMIT - 1)
    await scene.after(1)
    assert scene.stage.at_rest()
    rest = await call.rest()
    assert [part for part in (*expected, b"backend_stalled") if part not in rest] == []
    assert rest.endswith(b"0\r\n\r\n")
    assert scene.stage.service.counts.upstream_errors == {"stall": 1}
    await scene.after(1)
    assert (scene.listed.silent_seconds, scene.listed.progress_seconds) == (0, None)


async def test_g20_without_the_setting_a_silence_is_only_shown(scene: Scene) -> None:
    await scene.stream()
    assert await scene.after(4000) == 1
    assert scene.listed.silent_seconds == 4000


async def test_a_replica_is_listed_with_its_oldest_request_until_it_has_left_and_has_none(
    scene: Scene, backend: MakeBackend
) -> None:
    def listed() -> dict[str, tuple[int, int]]:
        return {each.address: (each.requests, each.oldest_seconds) for each in scene.listed.replicas}

    other = Engine(backend)
    leaving, staying = str(scene.engine.server.address), str(other.server.address)
    first = await scene.stream()
    await scene.after(30)
    second = await scene.stream()
    await scene.offer(other)
    assert listed() == {leaving: (2, 31), staying: (0, 0)}
    first.engine.close()
    await first.rest()
    await scene.after(1)
    assert listed()[leaving] == (1, 1)
    second.engine.close()
    await second.rest()
    assert listed() == {staying: (0, 0)}


async def test_g20_each_token_starts_the_time_anew_and_no_comment_does(scene: Scene) -> None:
    scene.configure(stall_timeout=LIMIT)
    call = await scene.stream()
    for data in (TOKEN, TOKEN + b": ping\n\n", TOKEN):
        assert await scene.after(LIMIT - 1) == 1
        await call.relay(data)
    assert await scene.after(LIMIT - 1) == 1
    await call.relay(b":\n\n")
    assert await scene.after(2) == 0


@pytest.mark.parametrize("first", [b":\n\n", CREATED], ids=["comment", "response.created"])
async def test_g20_a_stream_has_ten_times_as_long_for_its_first_output(scene: Scene, first: bytes) -> None:
    scene.configure(stall_timeout=LIMIT)
    call = await scene.stream(first, b"/v1/responses")
    assert await scene.after(10 * LIMIT - 2) == 1
    assert await scene.after(3) == 0
    assert b"has not begun its answer in 3000 seconds" in await call.rest()


async def test_g20_so_has_an_answer_that_is_not_streamed(scene: Scene) -> None:
    scene.configure(stall_timeout=LIMIT)
    call = await scene.ask()
    assert await scene.after(10 * LIMIT) == 1
    assert (scene.listed.silent_seconds, scene.listed.unanswered_seconds) == (0, 10 * LIMIT - 1)
    assert await scene.after(1) == 0
    head, _, body = (await call.rest()).partition(b"\r\n\r\n")
    assert head.startswith(b"HTTP/1.1 504")
    assert json.loads(body)["error"]["code"] == "backend_stalled"


async def test_g20_the_wait_behind_earlier_requests_is_no_silence(scene: Scene) -> None:
    scene.configure(stall_timeout=10)
    running, unstreamed = await scene.stream(), await scene.ask()
    await scene.stream()  # the engine has set it aside for lack of memory
    await scene.ask()
    for _ in range(30):
        await running.relay(TOKEN)
        assert await scene.after(9) == 4
    unstreamed.engine.write(ok())
    await unstreamed.rest()
    assert await scene.after(9) == 2, "later requests excuse no earlier one"
    assert b"backend_stalled" in await running.rest()
    assert await scene.after(100) == 0


async def test_g20_a_client_that_does_not_read_makes_no_silence(scene: Scene) -> None:
    scene.configure(stall_timeout=LIMIT)
    call = await scene.stream()
    (exchange,) = scene.stage.context.exchanges

    def is_blocked() -> bool:
        call.engine.write(chunk(TOKEN * 40_000, last=False))
        return exchange.transaction.answer.blocked

    await eventually(is_blocked)
    assert await scene.after(2 * LIMIT) == 1
    assert scene.listed.silent_seconds == 0
    call.engine.transport.abort()


async def test_g20_a_frozen_replica_is_listed_unless_it_still_sends(scene: Scene) -> None:
    call = await scene.stream()
    await freeze(scene)
    assert scene.listed.unresponsive == ()
    await scene.after(10)
    (replica,) = scene.listed.unresponsive
    assert (replica.address, replica.reason) == (str(scene.engine.server.address), "no answer")
    for _ in range(10):
        await call.relay(TOKEN)
        assert await scene.after(250) == 1
    scene.engine.frozen = False
    await eventually(lambda: scene.listed.unresponsive == ())


async def test_g20_requests_at_a_frozen_replica_end_by_default(scene: Scene) -> None:
    stream, whole = await scene.stream(), await scene.ask()
    await freeze(scene)
    assert await scene.after(290) == 2
    assert await scene.after(11) == 0
    assert b'"backend_interrupted"' in await stream.rest()
    assert b"has answered nothing for 300 seconds" in await whole.rest()


async def test_g20_an_unready_replica_is_not_taken_for_a_removed_one(scene: Scene) -> None:
    """The operator lists no running replicas of a runtime with a probe that is not the gateway's."""
    await scene.ask()
    await freeze(scene)
    await scene.offer()
    await eventually(lambda: not scene.stage.balancer.addresses)
    assert await scene.after(290) == 1


@pytest.mark.parametrize("frozen", [True, False])
async def test_g20_a_replaced_replica_has_a_minute_if_frozen_and_else_all_the_time(
    scene: Scene, backend: MakeBackend, frozen: bool
) -> None:
    await scene.ask()
    await scene.offer(replacement := Engine(backend))
    scene.engine.frozen = frozen
    assert await scene.after(59) == 1
    assert await scene.after(2 if frozen else 4000) == (0 if frozen else 1)
    assert replacement.calls.empty(), "what has reached an engine is not sent again"


@pytest.mark.parametrize("unlisted", [False, True])
async def test_g20_a_request_that_is_held_in_vain_is_given_the_cause(scene: Scene, unlisted: bool) -> None:
    service = scene.stage.service
    service.line.change(pacer=Pacer(0), timeout=0.01)
    await freeze(scene)
    if unlisted:  # as its own readiness probe does
        await scene.offer()
        await eventually(lambda: not service.balancer.addresses)
    assert bool(scene.listed.unresponsive) is not unlisted
    assert b"seconds: its model server does not answer." in await scene.stage.ask(post())
    await scene.engine.server.stop()
    await eventually(lambda: service.why_unready == ("" if unlisted else "its model server can't be reached"))


async def test_g20_only_a_probe_without_any_reaction_hangs() -> None:
    probe = HttpProbe(path="/health", host="h", timeout=1)
    assert not await probe.hangs(refusing_address(), PATIENCE)
    async with answering(lambda _: status(503)) as server:
        assert not await probe.hangs(server.address, PATIENCE)
        server.answer = lambda _: None
        assert await probe.hangs(server.address, 0.05)

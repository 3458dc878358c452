"""The engine's front end: as much of vLLM's and llama-server's API as the routers use.

To keep the CPU free, a stream has only its first and its last token. The first names the seconds of noise in
its wait. The sizes and times in this module are estimates.
"""

from __future__ import annotations

import asyncio
import json
from collections.abc import Callable, Iterator, Mapping
from dataclasses import asdict
from typing import Any, Final, cast

import httptools

from .cache import Block
from .profiles import Profile
from .scheduler import Job, Scheduler

TOKEN_BYTES: Final = 4
BLOCK_BYTES: Final = 512 * TOKEN_BYTES
WARM: Final = "warm"
"""A message that begins so is in the cache at its first use."""
IMAGE_TOKENS: Final = 1300
IMAGE_ENCODER: Final = 0.6
"""The encoder's arithmetic, as a share of the model's."""
REQUEST_SECONDS: Final = 0.003
TOKENIZER_SECONDS: Final = 1e-6
IMAGE_SECONDS: Final = 0.03
RESULT_SECONDS: Final = 0.0005
GRAMMAR_SECONDS: Final = {"small": 0.05, "large": 2.5}
"""The time to compile a JSON schema, by its name."""
STREAM_HEAD: Final = (
    b"HTTP/1.1 200 OK\r\ncontent-type: text/event-stream\r\ntransfer-encoding: chunked\r\n\r\n"
)

Object = Mapping[str, Any]
Write = Callable[[bytes], None]


class Engine:
    def __init__(self, profile: Profile, model: str) -> None:
        self.scheduler = Scheduler(profile)
        self._profile = profile
        self._model = model
        self._grammars: dict[str, float] = {}

    async def listen(self, port: int) -> asyncio.Server:
        loop = asyncio.get_running_loop()
        return await loop.create_server(lambda: _Connection(self), "127.0.0.1", port, backlog=1024)

    async def answer(self, path: str, body: bytes, priority: int | None, write: Write) -> None:
        if body and path == "/v1/chat/completions":
            await self._chat(json.loads(body), priority, write)
        elif body and path == "/v1/embeddings":
            await self._embed(json.loads(body), write)
        elif path == "/metrics" and self._profile.family == "vllm":
            write(_response(self._metrics(), media_type="text/plain"))
        elif (page := self._page(path)) is not None:
            write(_response(json.dumps(page)))
        else:
            write(_response("{}", status="404 Not Found"))

    def _page(self, path: str) -> Object | None:
        match path, self._profile.family:
            case "/health", _:
                return {}
            case "/v1/models", family:
                return {
                    "object": "list",
                    "data": [{"id": self._model, "object": "model", "owned_by": family}],
                }
            case "/version", "vllm":
                return {"version": "0.35.0"}
            case "/props", "llamacpp":
                return {"total_slots": self._profile.slots}
            case "/counts", _:
                self.scheduler.wake()
                return asdict(self.scheduler.counts)
        return None

    def _metrics(self) -> str:
        counts, gauges = self.scheduler.counts, self.scheduler.gauges
        samples = [
            ("num_requests_running", "", gauges.running),
            ("num_requests_waiting", "", gauges.waiting),
            ("num_requests_waiting_by_reason", ',reason="capacity"', gauges.waiting - gauges.deferred),
            ("num_requests_waiting_by_reason", ',reason="deferred"', gauges.deferred),
            ("kv_cache_usage_perc", "", gauges.cache_usage),
            ("prefix_cache_queries_total", "", counts.prompt_tokens),
            ("prefix_cache_hits_total", "", counts.cached_tokens),
            ("prompt_tokens_total", "", counts.prompt_tokens),
            ("generation_tokens_total", "", counts.generated),
            ("num_preemptions_total", "", counts.preemptions),
            ("request_success_total", ',finished_reason="length"', counts.answers),
        ]
        labels = f'engine="0",model_name="{self._model}"'
        return "".join(f"vllm:{name}{{{labels}{more}}} {float(value)}\n" for name, more, value in samples)

    async def _chat(self, asked: Object, priority: int | None, write: Write) -> None:
        noise = self.scheduler.counts.noise
        job = await self._prepare_chat(asked)
        if self._profile.has_priorities:
            job.priority = asked.get("priority", 0) if priority is None else priority
        usage = {"prompt_tokens": job.prompt_tokens, "completion_tokens": job.answer_tokens}
        self.scheduler.add(job)
        try:
            if asked.get("stream"):
                write(STREAM_HEAD)
                await job.has_begun.wait()
                write(_event(self._completion(None, delta={"content": self._first_token(noise)})))
                await job.has_ended.wait()
                last = self._completion(usage, delta={"content": "."}, finish_reason="length")
                write(_event(last) + _event("[DONE]") + b"0\r\n\r\n")
            else:
                await job.has_ended.wait()
                await self._spend(RESULT_SECONDS)
                message = {"content": self._first_token(noise)}
                write(_response(self._completion(usage, message=message, finish_reason="length")))
        finally:
            self.scheduler.remove(job)

    async def _prepare_chat(self, asked: Object) -> Job:
        blocks: list[Block] = []
        key, seconds, encoder_ms = 0, REQUEST_SECONDS, 0.0
        for part in _parts(asked):
            if "image_url" in part:
                key = hash((key, part["image_url"]["url"][:BLOCK_BYTES]))
                blocks.append(Block(key, IMAGE_TOKENS))
                seconds += IMAGE_SECONDS
                encoder_ms = IMAGE_ENCODER * self._profile.compute_ms
                continue
            text = part["text"]
            seconds += _tokens(text) * TOKENIZER_SECONDS
            for start in range(0, len(text), BLOCK_BYTES):
                piece = text[start : start + BLOCK_BYTES]
                key = hash((key, piece))
                blocks.append(Block(key, _tokens(piece), text.startswith(WARM)))
        await self._spend(seconds)
        job = Job(blocks, asked["max_tokens"], encoder_ms=encoder_ms)
        if "response_format" in asked and self._profile.family == "vllm":
            name = asked["response_format"]["json_schema"]["name"]
            job.ready_at = self._grammars.setdefault(name, job.arrived_at + GRAMMAR_SECONDS[name])
        return job

    async def _embed(self, asked: Object, write: Write) -> None:
        noise = self.scheduler.counts.noise
        lengths = [_tokens(text) for text in asked["input"]]
        await self._spend(REQUEST_SECONDS + sum(lengths) * TOKENIZER_SECONDS)
        # vLLM reads the header of priorities only where it generates.
        priority = asked.get("priority", 0) if self._profile.has_priorities else 0
        size = self._profile.embedder_size
        jobs = [Job([Block(object(), tokens)], 1, model_size=size, priority=priority) for tokens in lengths]
        for job in jobs:
            self.scheduler.add(job)
        try:
            for job in jobs:
                await job.has_ended.wait()
        finally:
            for job in jobs:
                self.scheduler.remove(job)
        await self._spend(len(jobs) * RESULT_SECONDS)
        data = [{"index": index, "embedding": [0.0]} for index in range(len(jobs))]
        usage = {"prompt_tokens": sum(lengths)}
        write(_response(json.dumps({"id": self._first_token(noise), "data": data, "usage": usage})))

    async def _spend(self, seconds: float) -> None:
        """Take time of the front end, in which the GPU goes on."""
        if self._profile.has_front_end:
            await asyncio.sleep(seconds)

    def _first_token(self, former_noise: float) -> str:
        return f"token0 noise={self.scheduler.counts.noise - former_noise:.4f}"

    def _completion(self, usage: Object | None, **choice: object) -> str:
        kind = "chat.completion.chunk" if "delta" in choice else "chat.completion"
        choices = [{"index": 0, **choice}]
        return json.dumps({"object": kind, "model": self._model, "choices": choices, "usage": usage})


class _Connection(asyncio.Protocol):
    def __init__(self, engine: Engine) -> None:
        self._engine = engine
        self._parser = httptools.HttpRequestParser(self)
        self._task: asyncio.Task[None] | None = None

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = cast(asyncio.Transport, transport)

    def connection_lost(self, exc: Exception | None) -> None:
        if self._task:
            self._task.cancel()

    def data_received(self, data: bytes) -> None:
        try:
            self._parser.feed_data(data)
        except httptools.HttpParserError:  # SMG tries gRPC too
            self._transport.close()

    def on_message_begin(self) -> None:
        self._path = ""
        self._body: list[bytes] = []
        self._priority: int | None = None

    def on_url(self, url: bytes) -> None:
        self._path += url.decode()

    def on_header(self, name: bytes, value: bytes) -> None:
        if name.lower() == b"x-vllm-priority":
            self._priority = int(value)

    def on_body(self, body: bytes) -> None:
        self._body.append(body)

    def on_message_complete(self) -> None:
        answer = self._engine.answer(self._path, b"".join(self._body), self._priority, self._transport.write)
        self._task = asyncio.create_task(answer)
        if not self._parser.should_keep_alive():
            self._task.add_done_callback(lambda _: self._transport.close())


def _parts(chat: Object) -> Iterator[Object]:
    for message in chat["messages"]:
        content = message["content"]
        yield from [{"text": content}] if isinstance(content, str) else content


def _tokens(text: str) -> int:
    return max(len(text) // TOKEN_BYTES, 1)


def _response(text: str, *, status: str = "200 OK", media_type: str = "application/json") -> bytes:
    head = f"HTTP/1.1 {status}\r\ncontent-type: {media_type}\r\ncontent-length: {len(text)}\r\n\r\n"
    return (head + text).encode()


def _event(text: str) -> bytes:
    event = f"data: {text}\n\n".encode()
    return b"%x\r\n%b\r\n" % (len(event), event)

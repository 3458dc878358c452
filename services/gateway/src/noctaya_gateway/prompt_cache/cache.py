"""The prompt cache on disk as the rest of the gateway sees it: a step before and after each request."""

import asyncio
from collections.abc import Awaitable, Callable
from contextlib import suppress
from functools import partial
from pathlib import Path
from time import monotonic
from typing import Final

from noctaya_api.messages.prompt_cache import (
    RECORD_SUFFIX,
    SAVE_SECONDS,
    SAVING_SUFFIX,
    UNSAVED_SUFFIX,
    EngineRecord,
)

from noctaya_gateway.backends.balancer import Address
from noctaya_gateway.bodies.body import RequestBody
from noctaya_gateway.bodies.conversation import LARGEST_BODY
from noctaya_gateway.keys.usage import Usage
from noctaya_gateway.line.room import Room
from noctaya_gateway.line.work import Work
from noctaya_gateway.prompt_cache.engine import POLL_SECONDS, Disk, EngineCache
from noctaya_gateway.prompt_cache.outline import BLOCK, FEW_TOKENS, Outline, read_question
from noctaya_gateway.prompt_cache.slots import Cached

LONG_PROMPT: Final = 1024
"""Tokens from which a conversation is saved."""


class Visit:
    """One request at one engine. `send` is called when the slots are ready for the request."""

    def __init__(self, engine: EngineCache, disk: Disk, send: Callable[[], None], work: Work | None) -> None:
        self._engine = engine
        self._disk = disk
        self._send: Callable[[], None] | None = send
        self._work = work
        """None for a request that takes no slot."""
        self._is_running = False
        self._outline: Outline = ()
        self._earlier: Cached | None = None

    async def prepare(self, parts: list[bytes], record_file: Path, *, share_context: bool) -> None:
        """Save and restore what the request calls for, and then send it, whatever has failed."""
        engine = self._engine
        async with engine.lock:
            try:
                if self._send is None:
                    return
                self._outline, may_scale = await asyncio.to_thread(read_question, b"".join(parts))
                if may_scale and await engine.has_adapters():
                    engine.is_off = True
                    # A gateway that restarts must know it too.
                    await asyncio.to_thread(record_file.unlink, missing_ok=True)
                    self._disk.report("a client may have set LoRA scales, which the files don't record")
                if self._may_use_disk():
                    await engine.save_before(self._outline)
                if self._may_use_disk() and len(self._outline) * BLOCK >= FEW_TOKENS:
                    await engine.restore_for(self._outline, share_context=share_context)
            finally:
                self._go()

    def _may_use_disk(self) -> bool:
        is_wanted = self._work is not None and self._send is not None
        return is_wanted and not self._engine.is_off and monotonic() >= self._disk.paused_until

    def _go(self) -> None:
        if self._send is None:
            return
        if self._work is not None:
            self._work.began_at = asyncio.get_running_loop().time()  # the engine reads from now on
            known = self._engine.slots.conversations
            self._earlier = next((each for each in known if each.is_continued_by(self._outline)), None)
            self._engine.running += 1
            self._is_running = True
        self._send()

    def end(self, usage: Usage | None, prompt_seconds: float) -> None:
        """Note what the request has left in the engine. A save that it has caused goes on."""
        self._send = None
        if not self._is_running:
            return
        self._is_running = False
        self._engine.running -= 1
        left = None
        if usage is not None and usage.complete:
            if usage.input >= LONG_PROMPT and self._outline:
                left = Cached(self._outline, usage.input, usage.output)
            if prompt_seconds and (read := usage.input - usage.cached) >= FEW_TOKENS:
                self._disk.speeds.prompt_tokens += read
                self._disk.speeds.prompt_seconds += prompt_seconds
        elif self._earlier is not None:  # the turn was cut, and its slot still has the turn before
            left = Cached(self._earlier.outline, self._earlier.tokens)
        self._engine.note_end(left)


class PromptCache:
    """The engines of one service for which the run has written a record into `folder`."""

    def __init__(
        self, folder: Path, room: Room, ask: Callable[[Address, str, object], Awaitable[bytes]]
    ) -> None:
        self._folder = folder
        self._room = room
        self._ask = ask
        self._disk = Disk()
        self._engines: dict[Address, EngineCache] = {}
        self._closing = False
        for suffix in (UNSAVED_SUFFIX, SAVING_SUFFIX):  # the run must not wait for an earlier gateway
            for mark in folder.glob(f"*{suffix}"):
                mark.unlink(missing_ok=True)

    @property
    def problem(self) -> str:
        """Why the last save or restore failed or was skipped; empty after a save."""
        return self._disk.problem

    def engine_at(self, address: Address) -> EngineCache | None:
        """Return the engine at `address`, if its conversations are followed."""
        return self._engines.get(address)

    def visit(
        self, address: Address, body: RequestBody, work: Work | None, send: Callable[[Address], None]
    ) -> Visit | None:
        """Begin to prepare the engine for a request. Return None if the caller can send it at once."""
        if (record := self._read_record(address)) is None:
            return None
        engine = self._engines.get(address)
        if engine is None or engine.record.process != record.process:
            engine = self._engines[address] = EngineCache(record, self._disk, partial(self._ask, address))
            self._disk.paused_until = 0.0
            with self._disk.attempt("a save"):
                self._file(address, UNSAVED_SUFFIX).touch()
            self._disk.start(self._save_at_stop(address, engine))
        engine.record = record
        visit = Visit(engine, self._disk, partial(send, address), work)
        parts = list(body.parts) if body.whole and body.received <= LARGEST_BODY else []
        record_file = self._file(address, RECORD_SUFFIX)
        self._disk.start(visit.prepare(parts, record_file, share_context=address in self._room.contexts))
        return visit

    async def close(self) -> None:
        """Save what the engines hold, within the deadline."""
        self._closing, tasks = True, self._disk.tasks
        with suppress(TimeoutError):
            async with asyncio.timeout(SAVE_SECONDS):
                while tasks:
                    await asyncio.wait(tasks)
        for task in tasks:
            task.cancel()

    async def _save_at_stop(self, address: Address, engine: EngineCache) -> None:
        """Follow a process until the run asks for its save, the gateway stops, or the process is replaced."""
        unsaved, saving = self._file(address, UNSAVED_SUFFIX), self._file(address, SAVING_SUFFIX)
        while self._engines.get(address) is engine and unsaved.exists() and not self._closing:  # noqa: ASYNC110
            await asyncio.sleep(POLL_SECONDS)
        try:
            async with engine.lock:
                record = self._read_record(address)
                if record and record.process == engine.record.process and (self._closing or saving.exists()):
                    engine.record = record
                    await engine.save(engine.slots.in_slots())
        finally:
            if self._engines.get(address) is engine:
                del self._engines[address]
                unsaved.unlink(missing_ok=True)
                saving.unlink(missing_ok=True)

    def _read_record(self, address: Address) -> EngineRecord | None:
        try:
            return EngineRecord.model_validate_json(self._file(address, RECORD_SUFFIX).read_bytes())
        except (OSError, ValueError):
            return None

    def _file(self, address: Address, suffix: str) -> Path:
        return self._folder / f"{address.port}{suffix}"

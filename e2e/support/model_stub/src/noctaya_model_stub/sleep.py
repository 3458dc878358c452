"""An engine's sleep and wake: their delays and faults, and what they do to answers and to the device."""

import asyncio
from collections.abc import AsyncGenerator, Callable
from contextlib import aclosing

from .connection import Request, Response
from .device import OutOfMemory
from .generator import POLL, Generator
from .memory import fail_wake

LATE_SECONDS = 1.0


class SleepFailed(Exception):
    """A sleep or a wake did not happen."""


class Sleep:
    """Whether an engine sleeps. One sleep or wake runs at a time, and goes on if its client leaves."""

    def __init__(self, generator: Generator) -> None:
        self._generator = generator
        self._awake = asyncio.Event()
        self._awake.set()
        self._one_at_a_time = asyncio.Lock()
        self._steps: set[asyncio.Task[None]] = set()
        self._weights_lost = False

    @property
    def sleeping(self) -> bool:
        """True from the beginning of a sleep until the end of the wake."""
        return not self._awake.is_set()

    async def close(self) -> None:
        for step in self._steps:
            step.cancel()
        await asyncio.gather(*self._steps, return_exceptions=True)

    async def after_wake(self, request: Request, respond: Callable[[], Response]) -> AsyncGenerator[bytes]:
        """The response to a request that reached the sleeper: it hangs until the wake."""
        self._generator.note("request_at_sleeper", f"{request.method} {request.path}")
        await self._awake.wait()
        async with aclosing(pieces_of(respond())) as pieces:
            async for piece in pieces:
                yield piece

    async def sleep(self, *, mode: str = "wait", frees: bool = True, keeps_weights: bool = True) -> None:
        """`mode` says what becomes of running answers: `wait` for them, `abort` them, or `keep` them."""
        await self._detached(asyncio.create_task(self._sleep(mode, frees, keeps_weights)))

    async def wake(self) -> None:
        await self._detached(asyncio.create_task(self._wake()))

    async def _detached(self, step: asyncio.Task[None]) -> None:
        self._steps.add(step)
        step.add_done_callback(self._steps.discard)
        await asyncio.shield(step)

    async def _sleep(self, mode: str, frees: bool, keeps_weights: bool) -> None:
        generator = self._generator
        async with self._one_at_a_time:
            if self.sleeping:
                return
            self._awake.clear()
            generator.paused, generator.aborting = mode == "keep", mode == "abort"
            if generator.aborting and generator.running:
                generator.note("abort")
                generator.scheduler.abort()
            while generator.running and not generator.paused:  # noqa: ASYNC110 - adds no cost to requests
                await asyncio.sleep(POLL)
            await asyncio.sleep(generator.behaviour.sleep_delay)
            await generator.wait_while_held("sleep")
            await _suffer(generator.behaviour.sleep_fault)
            self._weights_lost |= not keeps_weights
            if generator.allocation and frees:
                fault = generator.behaviour.sleep_fault
                generator.allocation.give_back(leaks=fault in {"leak", "late"})
                if fault == "late":
                    asyncio.get_running_loop().call_later(LATE_SECONDS, generator.allocation.free)

    async def _wake(self) -> None:
        generator = self._generator
        async with self._one_at_a_time:
            if not self.sleeping:
                return
            if generator.allocation:
                try:
                    generator.allocation.take("wake")
                except OutOfMemory as error:
                    raise SleepFailed(fail_wake(generator.allocation, generator.settings)) from error
            await asyncio.sleep(generator.behaviour.wake_delay)
            await generator.wait_while_held("wake")
            await _suffer(generator.behaviour.wake_fault)
            generator.garbled |= self._weights_lost or generator.behaviour.wake_fault == "garbage"
            generator.paused = generator.aborting = False
            self._awake.set()


async def pieces_of(response: Response) -> AsyncGenerator[bytes]:
    if isinstance(response, bytes):
        yield response
        return
    async with aclosing(response):
        async for piece in response:
            yield piece


async def _suffer(fault: str) -> None:
    if fault == "hang":
        await asyncio.Event().wait()
    if fault == "fail":
        raise SleepFailed("CUDA error: an illegal memory access was encountered")

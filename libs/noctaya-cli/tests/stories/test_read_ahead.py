"""For which model a whole simulated run reads ahead, and when."""

import asyncio
import threading
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from unittest.mock import Mock, patch

from noctaya_cli.local.weights import read_ahead
from noctaya_kit.simulation.processes import simulated
from noctaya_small_models.adapters import write_tiny_checkpoint

from .computer import FREE_MEMORY, UNUSED_MEMORY, switched_on
from .edits import Entry
from .stage import Stage

VLLM = {"source": "./base", "engine": "vllm", "program": "./python/vllm"}


@asynccontextmanager
async def behind_an_answer(**models: Entry) -> AsyncIterator[Stage]:
    """`chat` has the GPU, and answers for another 100 seconds."""
    async with switched_on(exact=False) as computer:
        stage = Stage(computer, {"chat": {}, "coder": {}} | models)
        await stage.begin()
        await stage.ask("chat")
        await stage.send("chat", 100)
        await asyncio.sleep(1)
        yield stage
        assert not computer.errors


@asynccontextmanager
async def with_vllm() -> AsyncIterator[Stage]:
    async with switched_on(exact=False) as computer:
        base = write_tiny_checkpoint(computer.home / "base")
        (base / "tokenizer.json").write_text("{}")
        stage = Stage(computer, {"small": dict(VLLM)})
        await stage.begin()
        yield stage
        assert not computer.errors


async def being_read(stage: Stage, *, after: float = 1) -> list[str]:
    await asyncio.sleep(after)
    return [file.name for each in stage.computer.readings if not each.is_stopped() for file in each.files]


@simulated
async def test_llama_server_gets_a_head_start_and_then_has_the_disk_to_itself() -> None:
    async with behind_an_answer() as stage:
        assert not stage.computer.readings
        await stage.send("coder")
        assert await being_read(stage) == ["coder.gguf"]
        assert await being_read(stage, after=90) == ["coder.gguf"]
        while not stage.engines("coder"):  # noqa: ASYNC110
            await asyncio.sleep(0.1)
        assert not await being_read(stage, after=0)
        # Once while `chat` was protected, and once while it drained.
        assert [each.budget for each in stage.computer.readings] == [UNUSED_MEMORY, FREE_MEMORY]


@simulated
async def test_no_cached_file_is_evicted_beside_a_llama_server_that_stays_awake() -> None:
    async with behind_an_answer(small={"minReplicas": 1}) as stage:
        await stage.send("coder")
        assert await being_read(stage, after=90) == ["coder.gguf"]
        assert [each.budget for each in stage.computer.readings] == [UNUSED_MEMORY] * 2


@simulated
async def test_the_setting_applies_at_once_and_restarts_no_engine() -> None:
    async with behind_an_answer(coder={"readAhead": False}) as stage:
        engines = stage.engines("chat")
        await stage.edit("chat", {"readAhead": False})
        await stage.send("coder")
        assert not await being_read(stage, after=5)
        await stage.edit("coder", {"readAhead": True})
        assert await being_read(stage, after=5) == ["coder.gguf"]
        assert [(await stage.answer("chat")).engine] == engines


@simulated
async def test_reading_ends_when_the_client_gives_up() -> None:
    async with behind_an_answer() as stage:
        await stage.answer("coder", patience=2)
        assert stage.computer.readings
        assert not await being_read(stage, after=30)


@simulated
async def test_nothing_is_read_for_a_model_whose_turn_never_comes() -> None:
    async with behind_an_answer(chat={"minReplicas": 1}) as stage:
        await stage.answer("coder", patience=5)
        assert not stage.computer.readings


@simulated
async def test_reading_waits_for_another_models_load() -> None:
    async with behind_an_answer(small={}) as stage:
        await stage.send("small")
        await asyncio.sleep(0.5)
        await stage.send("coder")
        assert not await being_read(stage)
        assert await being_read(stage, after=5) == ["coder.gguf"]


@simulated
async def test_vllm_is_read_for_during_each_start_within_the_memory_that_it_leaves() -> None:
    async with with_vllm() as stage:
        for begin in (stage.send, stage.crash):
            await begin("small")
            assert await being_read(stage) == ["model.safetensors"]
            assert 0 < stage.computer.readings[-1].budget < FREE_MEMORY
            assert not await being_read(stage, after=10)


@simulated
async def test_a_reader_that_hangs_holds_up_no_start_and_no_exit_and_gets_no_successor() -> None:
    threads = []

    class Hung(threading.Thread):
        def start(self) -> None:
            threads.append(self)

        def is_alive(self) -> bool:
            return True

    async with with_vllm() as stage:
        with patch.object(read_ahead, "threading", Mock(wraps=threading, Thread=Hung)):
            assert (await stage.answer("small")).engine
            await asyncio.sleep(10)
            await stage.crash("small")
            assert (await stage.answer("small")).engine
            assert await stage.computer.stop_run()
        assert [each.daemon for each in threads] == [True]

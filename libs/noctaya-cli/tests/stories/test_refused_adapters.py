"""Adapters that pass their check, and that vLLM then refuses."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

from noctaya_cli.weights.weights_cache import cache_directory
from noctaya_kit.simulation.processes import simulated
from noctaya_small_models.adapters import write_peft_adapter, write_tiny_checkpoint

from .computer import switched_on
from .rules import variant_statuses
from .stage import Stage

SQL = {"adapter": "./sql"}
MODEL = {"source": "./base", "engine": "vllm", "program": "./python/vllm", "variants": {"sql": SQL}}


@asynccontextmanager
async def answering() -> AsyncIterator[Stage]:
    async with switched_on(exact=False) as computer:
        base = write_tiny_checkpoint(computer.home / "base")
        (base / "tokenizer.json").write_text("{}")
        stage = Stage(computer, {"small": dict(MODEL)})
        await train(stage, "first")
        await stage.begin()
        assert await applied(stage) == "first"
        yield stage


async def train(stage: Stage, label: str) -> None:
    home = stage.computer.home
    for file in write_peft_adapter(home / "sql", home / "base", revision=label).iterdir():
        stage.computer.touch(file)
    await asyncio.sleep(10)


async def applied(stage: Stage) -> str:
    answer = await stage.answer("sql")
    await asyncio.sleep(5)
    return answer.adapter


async def state(stage: Stage) -> str:
    await asyncio.sleep(10)
    return (await variant_statuses(stage))["sql"]["state"]


def copies() -> int:
    return len(list(cache_directory().glob("adapters-*/sql-*")))


@simulated
async def test_the_last_version_that_answered_outlasts_retraining_and_restarts() -> None:
    async with answering() as stage:
        await stage.restart("SIGTERM")
        for label in ("second", "third", "refused"):
            await train(stage, label)
            assert copies() == 2
        await stage.restart("SIGTERM")
        assert await applied(stage) == "first"
        assert "could not be loaded" in (await variant_statuses(stage))["sql"]["message"]

        await stage.restart("SIGTERM")
        assert await state(stage) == "Failed"
        assert await applied(stage) == "first"

        await train(stage, "mended")
        assert await applied(stage) == "mended"
        await stage.restart("SIGTERM")
        assert (await state(stage), copies()) == ("Ready", 1)


@simulated
async def test_a_version_without_a_verdict_stays_until_a_newer_one_has_answered() -> None:
    async with answering() as stage:
        (file,) = cache_directory().glob("adapters-*/.verdicts.json")
        file.unlink()  # a cache of 0.11 has none
        await stage.restart("SIGTERM")
        assert await state(stage) == "Ready"
        await train(stage, "refused")
        await stage.restart("SIGTERM")
        assert (await state(stage), copies()) == ("Ready", 2)

        await stage.answer("sql")
        assert await state(stage) == "Failed"
        assert await applied(stage) == "first"


@simulated
async def test_another_version_or_engine_gets_another_try() -> None:
    async with answering() as stage:
        await train(stage, "refused")
        for edit in ({"variants": {"sql": SQL | {"version": "2"}}}, {"args": "--seed 1"}):
            assert await applied(stage) == "first"
            assert await state(stage) == "Failed"
            await stage.edit("small", edit)
            assert await state(stage) == "Ready"


@simulated
async def test_a_damaged_file_of_verdicts_is_written_anew() -> None:
    async with answering() as stage:
        (file,) = cache_directory().glob("adapters-*/.verdicts.json")
        file.write_text('{"sql')
        await stage.restart("SIGTERM")
        assert await applied(stage) == "first"
        assert "has_answered" in file.read_text()

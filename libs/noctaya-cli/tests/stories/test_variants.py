"""Variants in a whole simulated run, with the real agent's checks."""

import asyncio
import json
import os
import re
import shutil
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path

import pytest
from noctaya_cli.control.file.removing import remove_variants
from noctaya_cli.local.adapters.folders import Folders
from noctaya_cli.local.plan import gateway_plan
from noctaya_cli.local.reload.reloader import LONG_SETTLE_TIME
from noctaya_cli.local.service import LocalService
from noctaya_cli.models.file.reading import read_models_file
from noctaya_cli.weights.weights_cache import cache_directory
from noctaya_kit.simulation.processes import simulated

from .agent import Agent
from .computer import switched_on
from .edits import Entry
from .programs import GIB, LlamaServer, gguf_header
from .rules import variant_statuses
from .stage import Broken, Stage
from .story import play
from .test_updates import TYPO, served

SQL, LEGAL = "small-sql", "small-legal"


@asynccontextmanager
async def tuned(**entry: object) -> AsyncIterator[Stage]:
    async with served(**entry) as stage:
        await stage.add_variants("small", SQL, LEGAL)
        assert await applied(stage, SQL) == stage.trained[SQL]
        yield stage


async def applied(stage: Stage, name: str) -> str | None:
    """Ask after a while; None if no engine answers."""
    await asyncio.sleep(20)
    answer = await stage.answer(name)
    return answer.adapter if answer.engine else None


def copies() -> set[Path]:
    return set(cache_directory().glob("adapters-*/*/adapter.gguf"))


def starts(stage: Stage, kind: type = LlamaServer) -> int:
    return sum(isinstance(each, kind) for each in stage.computer.children.values())


def append(stage: Stage, text: str) -> None:
    file = stage.computer.models_file
    file.write_text(file.read_text() + text)
    stage.computer.touch(file)


@pytest.mark.parametrize("entry", [{}, {"updatePolicy": "Replace"}, {"minReplicas": 2, "maxReplicas": 2}])
@simulated
async def test_retraining_fails_no_request_and_leaves_no_folder(entry: Entry) -> None:
    async with tuned(**entry) as stage:
        await stage.train(SQL, "well")
        for _ in range(8):
            for name in (SQL, LEGAL, "small"):
                await stage.send(name, 2)
            await asyncio.sleep(1.5)
            assert {file for engine in stage.engines("small") for file in engine.adapters} <= copies()
        for answer in await asyncio.gather(*stage.requests):
            assert answer.engine, answer
            assert (answer.adapter or "small").split()[0] == answer.name
        assert await applied(stage, SQL) == stage.trained[SQL]
        assert len(copies()) == 2

        await stage.edit("small", {"variants": None})
        assert await applied(stage, "small") == ""
        assert await applied(stage, SQL) is None
        assert not copies()


@simulated
async def test_a_request_waits_if_the_gateway_still_reaches_the_former_engine(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    close, is_closing = LocalService.close, asyncio.Event()

    async def close_late(service: LocalService) -> None:
        is_closing.set()
        await asyncio.sleep(5)
        await close(service)

    async with tuned() as stage:
        with monkeypatch.context() as patch:
            patch.setattr(LocalService, "close", close_late)
            await stage.train(SQL, "well")
            await is_closing.wait()
        await asyncio.sleep(2)
        answer = await stage.answer(SQL)
        assert answer.adapter == stage.trained[SQL], answer


@pytest.mark.parametrize("how", ["halfway", "for another base"])
@simulated
async def test_the_previous_version_of_a_broken_adapter_answers_also_in_the_next_run(how: str) -> None:
    async with tuned() as stage:
        previous, before = stage.trained[SQL], starts(stage)
        await stage.train(SQL, how)
        assert await applied(stage, SQL) == previous
        assert starts(stage) == before
        await stage.restart("SIGTERM")
        assert await applied(stage, SQL) == previous
        statuses = await variant_statuses(stage)
        assert (statuses[SQL]["state"], statuses[LEGAL]["state"]) == ("Failed", "Ready")
        await stage.train(SQL, "well")
        assert await applied(stage, SQL) == stage.trained[SQL]


@pytest.mark.parametrize(("how", "error"), [("fatal", "failed to load"), ("crashing", "GGML_ASSERT")])
@pytest.mark.parametrize(
    "entry",
    [
        {},
        pytest.param({"updatePolicy": "Replace"}, marks=pytest.mark.release),
        pytest.param({"minReplicas": 2, "maxReplicas": 2}, marks=pytest.mark.release),
    ],
)
@simulated
async def test_an_adapter_that_ends_the_engine_fails_alone(entry: Entry, how: str, error: str) -> None:
    async with tuned(**entry) as stage:
        previous = stage.trained[SQL]
        await stage.train(SQL, how)
        await stage.train(LEGAL, "well")
        for _ in range(7):
            assert await applied(stage, "small") == ""
        before = starts(stage)
        assert await applied(stage, SQL) == previous
        assert await applied(stage, LEGAL) == stage.trained[LEGAL]
        assert starts(stage) == before
        assert error in (await variant_statuses(stage))[SQL]["engineError"]
        await stage.train(SQL, "well")
        assert await applied(stage, SQL) == stage.trained[SQL]


@simulated
async def test_the_first_request_of_a_run_is_answered_beside_a_fatal_adapter() -> None:
    async with tuned() as stage:
        await stage.train(SQL, "fatal")
        await stage.restart("SIGTERM")
        assert await applied(stage, LEGAL) == stage.trained[LEGAL]
        assert (await variant_statuses(stage))[SQL]["state"] == "Failed"


@simulated
async def test_a_rollback_neither_answers_for_a_new_variant_nor_brings_back_a_removed_one() -> None:
    async with tuned() as stage:
        await stage.add_variants("small", "small-new")
        await stage.remove_variant("small", LEGAL)
        await stage.edit("small", TYPO | {"source": "./small-tuned.gguf"})
        assert await applied(stage, "small-new") is None
        assert await applied(stage, LEGAL) is None
        assert await applied(stage, SQL) == stage.trained[SQL]


def take_away(stage: Stage, variant: str) -> None:
    (stage.computer.home / f"{variant}.lora.gguf").unlink()


async def assert_never_answered(stage: Stage, variant: str) -> None:
    assert await applied(stage, variant) is None
    status = (await variant_statuses(stage))[variant]
    assert (status["state"], "digest" in status) == ("Failed", False)


@pytest.mark.parametrize("source", [f"./{SQL}.lora.gguf", "./later.gguf"])
@pytest.mark.parametrize("removal", ["command", "edit before a run", "edit beside a user of the cache"])
@simulated
async def test_a_later_variant_does_not_answer_with_a_removed_adapter(
    monkeypatch: pytest.MonkeyPatch, removal: str, source: str
) -> None:
    later = {SQL: {"adapter": source}}
    async with served() as stage:
        await stage.add_variants("small", SQL)
        assert await applied(stage, SQL) == stage.trained[SQL]
        if removal == "edit beside a user of the cache":
            monkeypatch.setattr(Folders, "delete", lambda *_: None)
            await stage.remove_variant("small", SQL)
            await asyncio.sleep(LONG_SETTLE_TIME + 5)
        else:
            await stage.computer.stop_run()
            if removal == "command":
                remove_variants(read_models_file(stage.computer.models_file), [SQL], say=print)
            else:
                await stage.remove_variant("small", SQL)
                await stage.computer.start_run()
                await stage.computer.stop_run()
        take_away(stage, SQL)
        await stage.edit("small", {"variants": later})
        if removal == "edit beside a user of the cache":
            await assert_never_answered(stage, SQL)
            await stage.computer.stop_run()
        await stage.computer.start_run()
        await assert_never_answered(stage, SQL)


@pytest.mark.parametrize("is_from_an_older_release", [False, True])
@simulated
async def test_another_source_in_the_next_run_begins_a_new_variant(
    is_from_an_older_release: bool,
) -> None:
    async with tuned() as stage:
        await stage.computer.stop_run()
        if is_from_an_older_release:
            next(cache_directory().glob("adapters-*/.sources.json")).unlink()
        take_away(stage, LEGAL)
        await stage.edit("small", {"variants": stage.variants("small") | {SQL: {"adapter": "./later.gguf"}}})
        await stage.computer.start_run()
        await assert_never_answered(stage, SQL)
        assert await applied(stage, LEGAL) == stage.trained[LEGAL]


@simulated
async def test_a_mistyped_source_keeps_the_previous_version_also_in_the_next_run() -> None:
    async with tuned() as stage:
        await stage.edit("small", {"variants": stage.variants("small") | {SQL: {"adapter": "./typo.gguf"}}})
        assert await applied(stage, SQL) == stage.trained[SQL]
        await stage.restart("SIGTERM")
        assert await applied(stage, SQL) == stage.trained[SQL]


@simulated
async def test_new_files_of_the_base_are_checked_before_one_engine_starts() -> None:
    async with tuned(minReplicas=1) as stage:
        before = starts(stage)
        await stage.export("small", "mv")
        assert await applied(stage, SQL) == stage.trained[SQL]
        assert starts(stage) == before + 1

        base = stage.computer.home / "small.gguf"
        base.write_bytes(header := gguf_header("other", GIB).replace(b"attn_q", b"attn_k"))
        os.truncate(base, len(header) + GIB)
        stage.computer.touch(base)
        assert await applied(stage, SQL) is None
        assert (await stage.answer("small")).text == "other"
        assert "no tensor" in (await variant_statuses(stage))[SQL]["message"]


@pytest.mark.parametrize("entry", [{"preload": True}, {"minReplicas": 1}])
@simulated
async def test_a_restart_has_one_check_one_start_and_one_line(
    entry: Entry, capsys: pytest.CaptureFixture[str]
) -> None:
    async with served(**entry) as stage:
        await stage.add_variants("small", *(f"small-{number}" for number in range(12)))
        await applied(stage, "small-0")
        agents, engines = starts(stage, Agent), starts(stage)
        capsys.readouterr()
        await stage.restart("SIGTERM")
        await asyncio.sleep(60)
        assert (starts(stage, Agent), starts(stage)) == (agents + 1, engines + 1)
        assert len(stage.engines("small")[0].adapters) == 12
        assert capsys.readouterr().out.count("and 7 more: ready") == 1


@simulated
async def test_a_deleted_cache_is_filled_again() -> None:
    async with tuned() as stage:
        shutil.rmtree(cache_directory())
        await stage.crash("small")
        assert await applied(stage, SQL) == stage.trained[SQL]


@pytest.mark.parametrize("entry", [{}, {"command": True}])
@simulated
async def test_parameters_start_no_process(entry: Entry) -> None:
    async with served(**entry) as stage:
        before = len(stage.computer.children)
        await stage.edit("small", {"variants": {"seeded": {"overrides": {"seed": 7}}}})
        await asyncio.sleep(5)
        assert [(await stage.answer(name)).seed for name in ("seeded", "small")] == [7, None]
        assert len(stage.computer.children) == before


@simulated
async def test_a_refused_edit_still_removes_a_variant() -> None:
    async with tuned() as stage:
        await stage.remove_variant("small", SQL)
        append(stage, "nonsense: 1\n")
        assert await applied(stage, SQL) is None
        assert await applied(stage, LEGAL) == stage.trained[LEGAL]


@simulated
async def test_no_pattern_answers_for_the_variant_of_a_model_that_is_left_out() -> None:
    async with served() as stage:
        await stage.edit("chat", {"source": "./missing.gguf"})
        await stage.add_variants("chat", "chat-sql")
        append(stage, 'aliases: {"*": small}\n')
        assert await applied(stage, "anything") == ""
        assert await applied(stage, "chat-sql") is None


def test_the_rules_notice_a_base_that_answers_for_an_adapter(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(gateway_plan.VariantTable, "document", lambda _: {"variants": [{"name": SQL}]})
    with pytest.raises(Broken, match="its own adapter"):
        play({"small": {}}, [("add_variants", "small", SQL), ("check",)])


@simulated
async def test_a_half_saved_file_gives_no_adapters_name_to_the_base() -> None:
    async with tuned() as stage:
        file = stage.computer.models_file
        whole = file.read_text()
        file.write_text(re.sub(rf"adapter\W+[\w./-]*{SQL}[\w.]*", "defaults: {seed: 1}", whole))
        assert file.read_text() != whole
        stage.computer.touch(file)
        await asyncio.sleep(0.9 * LONG_SETTLE_TIME)
        assert (await stage.answer(SQL)).adapter == stage.trained[SQL]


@simulated
async def test_an_edit_beyond_the_limit_of_nesting_is_refused_and_the_run_goes_on() -> None:
    deepest = json.loads('{"a":' * 254 + "1" + "}" * 254)
    variants = {"deep": {"defaults": {"seed": 1, "metadata": deepest}}}
    too_deep = {"deep": {"defaults": {"seed": 2, "metadata": {"a": deepest}}}}
    async with switched_on(exact=False) as computer:
        stage = Stage(computer, {"small": {"variants": variants}})
        await stage.begin()
        await stage.edit("small", {"variants": too_deep})
        await asyncio.sleep(5)
        assert "metadata is nested deeper than 254 levels" in (await computer.state()).edit_refusal
        assert (await stage.answer("deep")).seed == 1

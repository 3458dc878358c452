"""`updatePolicy` and new files, in a whole simulated run."""

import asyncio
import os
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from datetime import UTC, datetime

import pytest
from noctaya_cli.views.explain import Explanation, draw_explanation
from noctaya_cli.views.service_view import ServiceView
from noctaya_kit.simulation.processes import simulated

from .computer import switched_on
from .edits import Entry
from .programs import GIB, Build, gguf_header
from .stage import Stage

TYPO = {"args": "--tmep 0.5"}


@asynccontextmanager
async def served(**entry: object) -> AsyncIterator[Stage]:
    async with switched_on(exact=False) as computer:
        stage = Stage(computer, {"small": {"updatePolicy": "Rollback", **entry}})
        await stage.begin()
        await stage.answer("small")
        await asyncio.sleep(10)
        yield stage
        assert not computer.errors


async def answers_after(stage: Stage, changes: Entry) -> bool:
    await stage.edit("small", changes)
    await asyncio.sleep(10)
    return (await stage.answer("small")).engine is not None


async def view(stage: Stage) -> ServiceView:
    await asyncio.sleep(3)
    return (await stage.computer.state()).services[0].view


def program(build: Build) -> Entry:
    return {"program": f"./{build}/llama-server"}


@pytest.mark.parametrize("entry", [{}, {"command": True}, {"updatePolicy": "Replace"}])
@simulated
async def test_a_typo_is_rolled_back_until_it_is_corrected(entry: Entry) -> None:
    async with served(**entry) as stage:
        before = len(stage.computer.children)
        assert await answers_after(stage, TYPO | {"updatePolicy": "Verify"})
        assert len(stage.computer.children) == before + 2
        (problem,) = (await view(stage)).problems
        assert "The previous settings are running" in problem.message
        assert "--tmep" in problem.message

        assert await answers_after(stage, {"args": "--temp 0.5"})
        assert stage.engines("small")[0].flags["--temp"] == "0.5"
        assert (await view(stage)).update.state == "Verified"


@simulated
async def test_without_the_policy_a_typo_takes_effect() -> None:
    async with served() as stage:
        assert not await answers_after(stage, TYPO | {"updatePolicy": None})
        assert (await view(stage)).update is None


@simulated
async def test_an_edit_that_withdraws_access_is_not_rolled_back() -> None:
    async with served(env={"HF_TOKEN": "secret"}) as stage:
        assert not await answers_after(stage, TYPO | {"env": None})
        update = (await view(stage)).update
        assert update.state == "Failed"
        assert "HF_TOKEN" in update.message


@pytest.mark.parametrize(
    ("replicas", "mistake"), [(1, program(Build.SEGFAULTS)), (2, TYPO), (2, program(Build.ANSWERS_500))]
)
@simulated
async def test_a_working_engine_stays_if_it_can(replicas: int, mistake: Entry) -> None:
    async with served(minReplicas=replicas, maxReplicas=replicas) as stage:
        before = {each.pid for each in stage.engines("small")}
        assert await answers_after(stage, mistake)
        await asyncio.sleep(60)
        after = {each.pid for each in stage.engines("small")}
        assert len(before & after) == 1
        assert len(after) == replicas
        assert (await view(stage)).update.is_rolled_back


@pytest.mark.parametrize(("entry", "state"), [({"sleepAfter": "1m"}, "Untried"), ({}, "RolledBack")])
@simulated
async def test_another_try_waits_until_the_model_sleeps(entry: Entry, state: str) -> None:
    async with served(**entry) as stage:
        assert await answers_after(stage, program(Build.ANSWERS_500))
        await asyncio.sleep(16 * 60)
        assert (await view(stage)).update.state == state


@simulated
async def test_a_model_that_never_sleeps_gives_a_failed_edit_one_more_try() -> None:
    async with served(minReplicas=1) as stage:
        assert await answers_after(stage, program(Build.ANSWERS_500))
        before = len(stage.computer.children)
        await asyncio.sleep(14 * 60)
        for _ in range(4):
            await stage.answer("small", 45)
        assert len(stage.computer.children) == before
        await asyncio.sleep(150 * 60)
        assert len(stage.computer.children) == before + 2
        assert (await stage.answer("small")).engine is not None


@pytest.mark.parametrize("build", [Build.FAILS_THE_PROBE, Build.DROPS_THE_PROBE])
@pytest.mark.parametrize("entry", [{"command": True}, {"minReplicas": 1}])
@simulated
async def test_a_probe_that_the_previous_settings_fail_too_delays_no_edit(build: Build, entry: Entry) -> None:
    async with served(**entry, **program(build)) as stage:
        for temperature in ("0.5", "0.6"):
            await stage.edit("small", {"args": f"--temp {temperature}"})
            await asyncio.sleep(2)
            assert (await stage.answer("small")).engine.flags.get("--temp") == temperature
            assert (await view(stage)).update.word == "verified"


@simulated
async def test_replicas_that_all_fail_the_probe_get_the_edit_unconfirmed() -> None:
    async with served(minReplicas=2, maxReplicas=2, **program(Build.FAILS_THE_PROBE)) as stage:
        await stage.edit("small", {"args": "--temp 0.5"})
        await asyncio.sleep(60)
        assert [each.flags.get("--temp") for each in stage.engines("small")] == ["0.5", "0.5"]
        assert "status 500" in (await view(stage)).update.doubt


@pytest.mark.parametrize("mistake", [TYPO, program(Build.DIES_AT_A_REQUEST)])
@simulated
async def test_an_edit_that_fails_otherwise_than_the_previous_settings_is_rolled_back(mistake: Entry) -> None:
    async with served(**program(Build.FAILS_THE_PROBE)) as stage:
        assert await answers_after(stage, mistake)
        assert (await view(stage)).update.is_rolled_back


@simulated
async def test_after_unlike_failures_of_the_probe_the_next_try_goes_without_it() -> None:
    async with served(sleepAfter="1m", **program(Build.FAILS_THE_PROBE)) as stage:
        assert await answers_after(stage, program(Build.DROPS_THE_PROBE))
        assert "is tried again" in (await view(stage)).update.message
        await asyncio.sleep(16 * 60)
        await stage.answer("small")
        assert (await view(stage)).update.state == "Verified"


@pytest.mark.parametrize("build", [Build.FAILS_CHATS, Build.REFUSES_THE_PROBE])
@simulated
async def test_an_edit_must_answer_what_the_sleeping_previous_settings_answer(build: Build) -> None:
    async with served(sleepAfter="1m") as stage:
        await asyncio.sleep(300)
        assert await answers_after(stage, program(build))
        update = (await view(stage)).update
        assert update.is_rolled_back
        assert "/v1/chat/completions" in update.message


async def assert_edit_takes_one_start(stage: Stage) -> None:
    before = len(stage.computer.children)
    await stage.edit("small", {"args": "--temp 0.5", "updatePolicy": "Rollback"})
    await asyncio.sleep(30)
    assert (await view(stage)).update.word == "verified"
    assert len(stage.computer.children) == before + 1


@simulated
async def test_the_first_edit_of_a_base_model_takes_one_start() -> None:
    async with served(minReplicas=1, **program(Build.REFUSES_CHATS)) as stage:
        await assert_edit_takes_one_start(stage)


@simulated
async def test_a_change_to_a_base_model_is_rolled_back_and_names_the_way_out() -> None:
    async with served(minReplicas=1) as stage:
        assert await answers_after(stage, program(Build.REFUSES_CHATS))
        assert "updatePolicy to Replace" in (await view(stage)).update.message

        await stage.edit("small", {"updatePolicy": "Replace"})
        await asyncio.sleep(30)
        assert "no chat template" in (await stage.answer("small")).text
        await assert_edit_takes_one_start(stage)


@simulated
async def test_a_load_that_hangs_is_reported_and_left_running() -> None:
    async with served(updatePolicy="Replace", minReplicas=1) as stage:
        await stage.edit("small", program(Build.NEVER_LOADS))
        await asyncio.sleep(100)
        assert not (await view(stage)).problems
        engines = stage.engines("small")
        await asyncio.sleep(60)
        slow = await view(stage)
        assert (slow.state, slow.problem.reason) == ("starting", "SlowLoad")
        page = "\n".join(draw_explanation(Explanation(service=slow, now=datetime.now(UTC)), width=200))
        assert "which usually takes" in page
        assert "noctaya stop small --now" in page
        assert "Nothing is wrong" not in page
        assert stage.engines("small") == engines


@simulated
async def test_an_edit_that_refuses_the_probe_as_before_is_unconfirmed_until_it_answers() -> None:
    async with served(minReplicas=1, **program(Build.REFUSES_THE_PROBE)) as stage:
        await stage.edit("small", {"args": "--temp 0.5"})
        await asyncio.sleep(30)
        update = (await view(stage)).update
        assert update.word == "unconfirmed"
        assert "status 400" in update.doubt

        await stage.answer("small")
        update = (await view(stage)).update
        assert (update.word, update.limitation) == ("verified", "")


@simulated
async def test_an_entry_that_cannot_be_planned_is_not_called_left_out() -> None:
    async with served() as stage:
        await stage.edit("chat", {"source": "./missing.gguf"})
        assert await answers_after(stage, {"source": "./missing.gguf"})
        state = await stage.computer.state()
        assert state.fate_of("small").startswith("keeps its previous settings")
        assert state.fate_of("chat").startswith("is left out")


@simulated
async def test_a_sleeping_model_is_planned_for_its_new_file() -> None:
    async with served(sleepAfter="1m") as stage:
        await asyncio.sleep(300)
        path, header = stage.computer.home / "small.gguf", gguf_header("grown", 5 * GIB)
        path.write_bytes(header)
        assert "incomplete" in (await stage.answer("small")).text
        problem = (await view(stage)).problem
        assert problem.reason == "FilesIncomplete"
        assert "cut off" in problem.message

        os.truncate(path, len(header) + 5 * GIB)
        stage.computer.touch(path)
        await asyncio.sleep(10)
        assert (await stage.answer("small")).text == "grown"
        assert (await stage.computer.state()).services[0].planned_size.device > 5 * GIB


@pytest.mark.parametrize("entry", [{}, {"command": True}, {"updatePolicy": "Replace"}])
@simulated
async def test_a_touch_cuts_no_answer(entry: Entry) -> None:
    async with served(**entry) as stage:
        await stage.send("small", 60)
        await asyncio.sleep(1)
        stage.computer.touch(stage.computer.home / "small.gguf")
        await asyncio.sleep(5)
        later = await stage.answer("small")
        running = await stage.requests[0]
        assert running.text == later.text == stage.label("small.gguf")
        assert later.engine is not running.engine, "the samples may have missed a small write"


@pytest.mark.parametrize("is_touched_before", [False, True])
@simulated
async def test_a_write_that_keeps_the_size_and_the_header_stops_the_engine(is_touched_before: bool) -> None:
    async with served() as stage:
        path = stage.computer.home / "small.gguf"
        (engine,) = stage.engines("small")
        await stage.send("small", 60)
        await asyncio.sleep(1)
        if is_touched_before:
            stage.computer.touch(path)
            await asyncio.sleep(10)
        assert engine.running

        with path.open("r+b") as file:
            file.seek(-4, os.SEEK_END)
            file.write(b"last")
        stage.computer.touch(path)
        await asyncio.sleep(1)
        assert not engine.running

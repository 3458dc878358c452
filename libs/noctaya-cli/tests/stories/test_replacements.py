"""Engines that pass their health checks and stop answering, in a whole simulated run."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from datetime import UTC, datetime
from itertools import cycle, islice

import pytest
from noctaya_cli.views.explain import Explanation, draw_explanation
from noctaya_cli.views.hint import Target
from noctaya_kit.simulation.clock import now
from noctaya_kit.simulation.processes import simulated

from .computer import switched_on, wall
from .edits import Entry
from .programs import POISON, Build, Fault
from .stage import Answer, Stage

STALL_TIMEOUT = 600
WITH_FALLBACK = {"fallback": "small", "fallbackAfter": "10s"}
OUT_OF_MEMORY = "ggml_gallocr_reserve_n: failed to allocate CUDA0 buffer of size 536870912"
AWAKE = {"minReplicas": 1}


@asynccontextmanager
async def served(**models: Entry) -> AsyncIterator[Stage]:
    async with switched_on(exact=False) as computer:
        stage = Stage(computer, models)
        await stage.begin()
        await stage.answer(next(iter(models)))
        await asyncio.sleep(10)
        yield stage
        assert not computer.errors


async def keep_asking(stage: Stage, seconds: float, *, until: str = "", every: float = 5) -> Answer:
    """Ask `chat` as clients that leave after 30 s, for so long or `until` that model answers."""
    deadline = now() + seconds
    while now() < deadline:
        answer = await stage.answer("chat", patience=30)
        if answer.engine and answer.engine.service == until:
            return answer
        await asyncio.sleep(every)
    assert not until, answer
    return answer


async def explain(stage: Stage) -> str:
    await asyncio.sleep(2)
    (view,) = (each.view for each in (await stage.computer.state()).services if each.name == "chat")
    found = Explanation(service=view, now=datetime.fromtimestamp(wall(), UTC), target=Target(local=True))
    return "\n".join(draw_explanation(found, width=1000))


@pytest.mark.parametrize("entry", [{}, {"command": True}])
@simulated
async def test_an_engine_that_gives_only_errors_is_replaced(entry: Entry) -> None:
    async with served(chat=entry) as stage:
        await stage.poison("chat")  # so that the command has answered a probe
        await stage.go_bad("chat", Fault.ERRORS)
        await keep_asking(stage, 45, until="chat")
        page = await explain(stage)
        assert "ago, engine chat-1 was replaced because it answered a test request with status 500" in page
        assert "failed to decode" in page
        assert "Nothing is wrong" in page


@simulated
async def test_the_fallback_answers_until_a_stuck_engine_is_replaced() -> None:
    async with served(chat=WITH_FALLBACK, small=AWAKE) as stage:
        (stuck,) = stage.engines("chat")
        await stage.go_bad("chat", Fault.STUCK)
        await keep_asking(stage, 180, until="small")
        page = await explain(stage)
        assert "✖ EngineSilent" in page
        assert "requests go to its fallback" in page
        await keep_asking(stage, STALL_TIMEOUT + 60, until="chat", every=20)
        assert stage.computer.replaced_engines() == [stuck]
        assert not stuck.running


@pytest.mark.parametrize(
    ("fault", "reason"), [(Fault.ERRORS, "RequestsFailing"), (Fault.STUCK, "EngineSilent")]
)
@simulated
async def test_a_command_is_only_reported_if_it_is_silent_or_never_answered_the_probe(
    fault: Fault, reason: str
) -> None:
    entry = {"command": True, "memory": "8Gi", **WITH_FALLBACK}
    async with served(chat=entry, small=AWAKE) as stage:
        if fault is Fault.STUCK:
            await stage.poison("chat")  # even a command that has answered a probe may be silent
        await stage.go_bad("chat", fault)
        assert not (await keep_asking(stage, 200, every=10)).engine
        page = await explain(stage)
        assert f"✖ {reason}" in page
        assert "leaves it alone, and `noctaya stop chat --now" in page
        assert "requests go to its fallback" not in page
        assert not stage.computer.replaced_engines()


@simulated
async def test_bad_requests_and_slow_answers_replace_no_engine() -> None:
    async with served(chat={}) as stage:
        (engine,) = stage.engines("chat")
        await stage.poison("chat")
        assert "Nothing is wrong" in await explain(stage)
        await stage.go_bad("chat", Fault.SLOW)
        await keep_asking(stage, STALL_TIMEOUT + 300, every=20)
        assert (await stage.answer("chat")).engine is engine


@pytest.mark.parametrize("pattern", ["bbbbbbg", "bgg", "bg"])
@simulated
async def test_a_client_with_bad_and_good_requests_gets_neither_of_two_engines_replaced(pattern: str) -> None:
    async with served(small={"minReplicas": 2, "maxReplicas": 2}) as stage:
        for letter in islice(cycle(pattern), 18):
            await stage.answer("small", prompt=POISON if letter == "b" else "Hi")
            await asyncio.sleep(12)
        assert not stage.computer.replaced_engines()


@simulated
async def test_an_engine_that_answers_only_the_probe_is_replaced_if_another_answers_its_clients() -> None:
    async with served(small={"minReplicas": 2, "maxReplicas": 2}) as stage:
        failing = (await stage.answer("small")).engine
        failing.fails_clients = True
        for _ in range(20):
            await asyncio.gather(stage.answer("small"), stage.answer("small"))
            await asyncio.sleep(5)
        assert stage.computer.replaced_engines() == [failing]


@simulated
async def test_a_running_answer_ends_before_its_engine_is_replaced() -> None:
    async with served(chat={}) as stage:
        (engine,) = stage.engines("chat")
        await stage.send("chat", 200)
        await stage.go_bad("chat", Fault.ERRORS)
        await keep_asking(stage, 150)
        assert engine.running
        await keep_asking(stage, 90, until="chat")


@pytest.mark.parametrize("entry", [{}, {"command": True}])
@simulated
async def test_a_proven_edit_is_not_rolled_back_when_its_engine_goes_bad(entry: Entry) -> None:
    async with served(chat={"updatePolicy": "Rollback", **entry}) as stage:
        await stage.edit("chat", {"args": "--temp 0.5"})
        await keep_asking(stage, 30)
        await stage.go_bad("chat", Fault.ERRORS)
        answer = await keep_asking(stage, 45, until="chat")
        assert answer.engine.flags["--temp"] == "0.5"


@simulated
async def test_the_pauses_grow_while_the_fault_returns_and_an_edit_ends_them() -> None:
    async with served(chat={"program": f"./{Build.ANSWERS_500}/llama-server", **AWAKE}) as stage:
        answer = await keep_asking(stage, 330, every=10)
        assert len(stage.computer.replaced_engines()) == 3  # with 60 and 120 s between them
        assert answer.status == 503
        assert "after a pause" in answer.text
        assert "✖ RequestsFailing" in await explain(stage)
        await stage.edit("chat", {"program": None})
        await keep_asking(stage, 30, until="chat")


@simulated
async def test_replicas_that_go_bad_together_are_replaced_without_a_pause_and_count_once() -> None:
    async with served(small={"minReplicas": 3, "maxReplicas": 3}) as stage:
        await asyncio.sleep(60)
        engines = stage.engines("small")
        assert len(engines) == 3
        await stage.go_bad("small", Fault.ERRORS)
        deadline = now() + 55
        while now() < deadline:
            await asyncio.gather(*(stage.answer("small", patience=5) for _ in engines))
            await asyncio.sleep(2)
        assert set(stage.computer.replaced_engines()) == set(engines)
        (service,) = (await stage.computer.state()).services
        assert service.object["status"]["repair"]["replaced"]["count"] == 1


@simulated
async def test_an_engine_that_keeps_failing_for_lack_of_memory_gets_the_gpu_to_itself() -> None:
    async with served(chat={}, small={}) as stage:
        await stage.answer("small")
        for _ in range(2):
            assert stage.engines("small")
            stage.engines("chat")[0].say(OUT_OF_MEMORY)
            await stage.go_bad("chat", Fault.ERRORS)
            await keep_asking(stage, 120, until="chat")
        assert not stage.engines("small")


@simulated
async def test_a_stuck_engine_gives_way_to_a_model_that_waits_for_its_turn() -> None:
    async with served(chat={}, coder={}) as stage:
        await stage.go_bad("chat", Fault.STUCK)
        await keep_asking(stage, 180)
        assert (await stage.answer("coder", patience=120)).engine
        assert (await stage.answer("chat")).engine

"""Running requests keep a closed replica only while its engine makes progress, or can't show that."""

import asyncio
from itertools import count

import pytest

from .sick_engines import Scene, hangs, replies

pytestmark = pytest.mark.looptime

STALL = 20
MAINLINE = replies(200, {"build_info": "b1-3c585b3", "total_slots": 1})
FORK = replies(200, {"system_prompt": "", "total_slots": 1})
SLOT = {"id": 0, "is_processing": True, "id_task": 7}


def counting(slot_at):
    numbers = count()

    async def script(wire):
        await replies(200, [SLOT | slot_at(next(numbers))])(wire)

    return script


def with_steps_that_end_at(*moments):
    clock = asyncio.get_running_loop().time
    ends = [clock() + each for each in moments]

    async def script(wire):
        if later := [each for each in ends if each > clock()]:
            await replies(200, [SLOT], after=later[0] - clock())(wire)

    return script


def decoded(number):
    return {"n_prompt_tokens_processed": 9, "next_token": [{"n_decoded": number}]}


@pytest.fixture
async def scene(tmp_path):
    made = Scene(tmp_path)
    yield made
    await made.service.stop()


async def close_with_a_request(scene, engine, pages, stall_timeout=STALL):
    scene.engine.documents["/v1/models"] = {"data": [{"id": "m", "owned_by": engine}]}
    await scene.start(stall_timeout=stall_timeout)
    scene.engine.script = hangs
    scene.engine.pages = pages
    scene.ask(stream=True)
    await asyncio.sleep(1)
    scene.notify(scene.engine)


async def is_stuck_within(scene, seconds):
    for _ in range(seconds // 2):
        await asyncio.sleep(2)
        (suspect,) = scene.report().suspects
        assert suspect.stage == "closed", "to an older operator, failedAlone means that no request runs"
        if suspect.stuck:
            return True
    return False


@pytest.mark.parametrize(
    ("engine", "pages"),
    [
        ("llamacpp", {"/slots": hangs, "/props": MAINLINE}),
        ("llamacpp", {"/slots": replies(200, [SLOT | decoded(3)])}),
        ("vllm", {"/health_generate": hangs}),
    ],
    ids=["silent slots", "counters that stand", "silent core"],
)
async def test_an_engine_without_progress_is_stuck(scene, engine, pages):
    await close_with_a_request(scene, engine, pages)
    assert not await is_stuck_within(scene, STALL)
    assert await is_stuck_within(scene, 14)
    assert scene.report().suspects[0].symptom == "silence"


@pytest.mark.parametrize(
    ("engine", "pages"),
    [
        ("llamacpp", {"/slots": replies(200, [SLOT], after=15), "/props": MAINLINE}),
        ("llamacpp", {"/slots": counting(lambda number: {"n_prompt_tokens_processed": number // 3})}),
        ("llamacpp", {"/slots": counting(decoded)}),
        ("llamacpp", {"/slots": replies(501), "/props": MAINLINE}),
        ("llamacpp", {"/slots": replies(401), "/props": MAINLINE}),
        ("llamacpp", {"/slots": replies(200, {"slots": 1}), "/props": MAINLINE}),
        ("llamacpp", {"/slots": hangs, "/props": FORK}),
        ("llamacpp", {"/slots": hangs, "/props": hangs}),
        ("vllm", {"/health_generate": replies(200, after=15)}),
        ("vllm", {}),
        ("sglang", {"/health_generate": hangs}),
    ],
    ids=[
        "answers between batches",
        "counts its prompt",
        "counts its answer",
        "no slots",
        "another key",
        "another document",
        "ik_llama.cpp",
        "no free thread",
        "answers between steps",
        "older vLLM",
        "no known sign",
    ],
)
async def test_an_engine_that_moves_or_can_not_show_it_is_not_stuck(scene, engine, pages):
    await close_with_a_request(scene, engine, pages)
    assert not await is_stuck_within(scene, 3 * STALL)


async def test_steps_that_grow_beyond_the_timeout_are_progress_until_they_end(scene):
    slots = with_steps_that_end_at(20, 60)
    await close_with_a_request(scene, "llamacpp", {"/slots": slots, "/props": MAINLINE})
    assert not await is_stuck_within(scene, 120)
    assert await is_stuck_within(scene, 60)


async def test_without_a_stall_timeout_no_engine_is_stuck(scene):
    await close_with_a_request(scene, "llamacpp", {"/slots": hangs, "/props": MAINLINE}, stall_timeout=0)
    assert not await is_stuck_within(scene, 3 * STALL)


async def test_the_reading_ends_with_the_case(scene):
    reads = []

    async def is_silent(wire):
        reads.append(wire)

    await close_with_a_request(scene, "vllm", {"/health_generate": is_silent})
    assert await is_stuck_within(scene, 2 * STALL)
    scene.notify()
    await asyncio.sleep(STALL)
    assert [each.is_closing() for each in reads] == [True]

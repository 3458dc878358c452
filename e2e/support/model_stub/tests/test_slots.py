import asyncio
import sys
from contextlib import ExitStack

import httpx
import pytest
from noctaya_kit import eventually
from noctaya_model_stub import Settings, Stub
from noctaya_model_stub.kv_cache import BLOCK, KvCache, blocks_of
from noctaya_model_stub.options import parse_options, settings_of
from noctaya_model_stub.scheduler import Scheduler
from noctaya_model_stub.server import CHAT


def blocks(letters: str) -> list[object]:
    return blocks_of([letter for letter in letters for _ in range(BLOCK)], len(letters) * BLOCK)


@pytest.mark.parametrize("stream", [False, True])
@pytest.mark.parametrize(
    ("family", "running", "waiting"),
    [
        ("vllm", "vllm:num_requests_running", "vllm:num_requests_waiting"),
        ("llamacpp", "llamacpp:requests_processing", "llamacpp:requests_deferred"),
    ],
)
async def test_requests_wait_for_a_slot(family: str, running: str, waiting: str, stream: bool) -> None:
    question = {"messages": [{"role": "user", "content": "Hello"}], "stream": stream}
    async with (
        Stub(Settings(family=family, slots=2, stall_after=1, chunk_tokens=4)) as stub,
        httpx.AsyncClient(base_url=stub.url, trust_env=False) as client,
    ):
        asked = [asyncio.create_task(client.post(CHAT, json=question)) for _ in range(5)]
        await eventually(lambda: (stub.working, stub.waiting) == (2, 3), what="three requests wait")
        metrics = (await client.get("/metrics")).text
        assert f'{running}{{model_name="stub"}} 2\n' in metrics
        assert f'{waiting}{{model_name="stub"}} 3\n' in metrics
        if family == "llamacpp":
            assert (await client.get("/props")).json()["total_slots"] == 2
        asked.pop().cancel()
        await eventually(lambda: (stub.working, stub.waiting) == (2, 2), what="a client has left")
        stub.behaviour.stall_after = None
        assert [answer.text.count("token15 ") for answer in await asyncio.gather(*asked)] == [1] * 4
        assert stub.completed == 4


async def test_a_step_takes_time_for_its_requests_and_for_the_prompts_that_it_reads() -> None:
    settings = Settings(slots=3, request_delay=1, prompt_rate=10, step_tokens=100)
    scheduler = Scheduler(settings, lambda: 1000, lambda: 99)
    with ExitStack() as stack:
        jobs = [stack.enter_context(scheduler.job(["word"] * size, 9)) for size in (10, 150, 20, 20)]
        steps = []
        for _ in range(3):  # the first request has begun a step of its own
            scheduler.finish_step()
            steps.append(scheduler.plan_step())
        assert steps == [1000 + 2 + 10, 1000 + 3 + 7, 1000 + 3]
        assert [job.tokens for job in jobs] == [3, 1, 1, 0]


def test_the_cache_keeps_recent_prefixes_in_the_space_that_running_requests_leave() -> None:
    cache = KvCache(4 * BLOCK)
    assert cache.take(blocks("abc")) == 0
    assert cache.usage == 0.75
    assert cache.fits(blocks("abx"))
    assert not cache.fits(blocks("xb"))
    cache.release(blocks("abc"))
    assert cache.usage == 0
    assert cache.take(blocks("xb")) == 0
    cache.release(blocks("xb"))
    assert cache.take(blocks("abc")) == 2 * BLOCK


@pytest.mark.parametrize(
    ("command", "slots"),
    [
        ("vllm serve m --max-num-seqs 64", 64),
        ("llama-server -np 2", 2),
        ("llama-server --parallel -1", 4),
        ("ollama serve", 3),
    ],
)
def test_the_engines_own_setting_counts_when_asked_for(
    command: str, slots: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(sys, "argv", command.split())
    monkeypatch.setenv("OLLAMA_NUM_PARALLEL", "3")
    assert settings_of(parse_options()).slots == 0
    monkeypatch.setenv("STUB_SLOTS", "auto")
    assert settings_of(parse_options()).slots == slots

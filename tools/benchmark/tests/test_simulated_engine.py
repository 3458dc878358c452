import asyncio
from dataclasses import replace

import pytest
from noctaya_bench.busy.engine.cache import Block
from noctaya_bench.busy.engine.profiles import Profile
from noctaya_bench.busy.engine.scheduler import ANSWER_WEIGHT, Gauges, Job, Scheduler

pytestmark = pytest.mark.looptime

ONE_SLOT = Profile(slots=1, step_ms=1000, step_tokens=100)


def job(prompt: int, answer: int, *, priority: int = 0, ready_at: float = 0) -> Job:
    return Job([Block(object(), prompt)], answer, priority=priority, ready_at=ready_at)


async def seconds_until_ends(scheduler: Scheduler, *jobs: Job) -> list[int]:
    async def finish(each: Job) -> int:
        scheduler.add(each)
        await each.has_ended.wait()
        return round(asyncio.get_running_loop().time() - each.arrived_at)

    return await asyncio.gather(*map(finish, jobs))


async def test_a_long_prompt_takes_several_steps_and_the_lower_priority_goes_first() -> None:
    jobs = job(250, 2, priority=1), job(1, 1, priority=1), job(1, 1)
    assert await seconds_until_ends(Scheduler(ONE_SLOT), *jobs) == [4, 6, 5]


async def test_a_deferred_job_is_counted_apart_and_holds_up_no_other() -> None:
    scheduler = Scheduler(ONE_SLOT)
    scheduler.add(deferred := job(1, 1, ready_at=asyncio.get_running_loop().time() + 10))
    assert await seconds_until_ends(scheduler, job(1, 2)) == [2]
    assert scheduler.gauges == Gauges(waiting=1, deferred=1)
    await deferred.has_ended.wait()


async def test_a_full_cache_preempts_the_newest_job_whose_prompt_counts_once() -> None:
    scheduler = Scheduler(replace(ONE_SLOT, slots=2, kv_tokens=100))
    first, second = await seconds_until_ends(scheduler, job(40, 30), job(40, 30))
    assert first == 30
    assert second > 45
    assert scheduler.counts.preemptions == 1
    assert scheduler.counts.work == 80 + ANSWER_WEIGHT * 60

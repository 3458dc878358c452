import asyncio

import pytest
from noctaya_kit import eventually
from noctaya_service.process.supervisor import Supervisor


async def end(task: asyncio.Task[None]) -> None:
    task.cancel()
    await asyncio.wait({task})


async def test_a_task_that_fails_is_reported_and_starts_again(caplog: pytest.LogCaptureFixture) -> None:
    supervisor = Supervisor(first_pause=0.01)
    goes_on = asyncio.Event()
    begun = 0

    async def work() -> None:
        nonlocal begun
        begun += 1
        if begun < 3:
            raise KeyError("port")
        goes_on.set()
        await asyncio.Event().wait()

    task = supervisor.start("reports", work)
    await eventually(goes_on.is_set)
    assert supervisor.failures == {"reports": 2}
    assert supervisor.failing == {"reports": "KeyError: 'port'"}
    assert caplog.text.count("a background task failed and starts again") == 2
    (family,) = supervisor.collect("noctaya_test_task_failures")
    assert [(sample.name, sample.labels, sample.value) for sample in family.samples] == [
        ("noctaya_test_task_failures_total", {"task": "reports"}, 2)
    ]
    await end(task)
    assert task.cancelled()


@pytest.mark.looptime
async def test_pauses_grow_to_their_limit_and_are_short_again_after_a_recovery() -> None:
    clock = asyncio.get_running_loop().time
    lasts = iter([0, 0, 0, 0, 100, 0])
    pauses: list[float] = []
    failed_at = clock()

    async def work() -> None:
        nonlocal failed_at
        pauses.append(clock() - failed_at)
        seconds = next(lasts, None)
        if seconds is None:
            return
        await asyncio.sleep(seconds)
        failed_at = clock()
        raise RuntimeError("bug")

    supervisor = Supervisor(first_pause=1, longest_pause=4)
    await supervisor.start("reports", work)
    assert pauses == pytest.approx([0, 1, 2, 4, 4, 1, 2])
    assert supervisor.failing
    await asyncio.sleep(10)
    assert not supervisor.failing


async def test_a_cancellation_from_within_is_a_failure_and_one_from_outside_the_end() -> None:
    supervisor = Supervisor(first_pause=0.01)
    runs = 0

    async def work() -> None:
        nonlocal runs
        runs += 1
        if runs == 1:
            raise asyncio.CancelledError
        await asyncio.Event().wait()

    task = supervisor.start("reports", work)
    await eventually(lambda: runs == 2)
    assert supervisor.failing == {"reports": "RuntimeError: cancelled from within"}
    await end(task)
    assert task.cancelled()


async def test_work_that_returns_is_done() -> None:
    supervisor = Supervisor()

    async def work() -> None:
        return

    await supervisor.start("once", work)
    assert not supervisor.failures
    assert not list(supervisor.collect("noctaya_test_task_failures"))

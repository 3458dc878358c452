"""What the cache of reads logs about a slow API server."""

import asyncio

import pytest
from noctaya_operator.observe.read_cache import ReadCache

pytestmark = pytest.mark.looptime


async def answered() -> tuple[str, int]:
    return "node", 1


async def never_answered() -> tuple[str, int]:
    await asyncio.Event().wait()
    return await answered()


async def test_the_warning_names_a_read_that_got_no_answer(caplog: pytest.LogCaptureFixture) -> None:
    await ReadCache().refresh({"Node a": answered, "Node b": never_answered}, max_age=0)
    assert "such as Node b" in caplog.text


async def test_a_read_that_ends_at_the_time_limit_gives_no_warning(caplog: pytest.LogCaptureFixture) -> None:
    async def just_in_time() -> tuple[str, int]:
        try:
            return await never_answered()
        except asyncio.CancelledError:
            return await answered()

    await ReadCache().refresh({"Node a": just_in_time}, max_age=0)
    assert "did not answer" not in caplog.text

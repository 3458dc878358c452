"""A callback only wakes the service, and its looks never nest."""

import asyncio
from unittest.mock import Mock

import pytest
from noctaya_cli.local.facts.facts import News
from noctaya_cli.local.observe.inbox import MOST_LOOKS, Inbox

from .facts import OPEN


async def test_the_wakes_of_one_moment_get_one_look_after_their_callbacks() -> None:
    seen: list[News] = []
    inbox = Inbox(OPEN, lambda: seen.append(inbox.take_news()))
    inbox.replicas_changed()
    inbox.numbers_read()
    assert not seen
    await asyncio.sleep(0)
    assert seen == [News(replicas_changed=True, has_reading=True)]
    await inbox.heard()
    assert seen[1:] == [News()]


async def test_a_look_that_wakes_its_service_neither_nests_nor_blocks_other_tasks() -> None:
    steps = []

    def look() -> None:
        steps.append("(")
        if len(steps) < 4 * MOST_LOOKS:
            inbox.wake()
        steps.append(")")

    inbox = Inbox(OPEN, look)
    inbox.wake()
    await asyncio.sleep(0)
    assert "".join(steps) == "()" * MOST_LOOKS
    await inbox.settled()
    assert "".join(steps) == "()" * (2 * MOST_LOOKS + 1)


async def test_the_error_of_a_look_reaches_the_service_and_leaves_no_replica_waiting() -> None:
    inbox = Inbox(OPEN, Mock(side_effect=OSError("no port is left")))
    await inbox.heard()
    with pytest.raises(OSError, match="no port is left"):
        inbox.raise_failure()


async def test_a_closed_service_makes_its_last_look_and_no_further_one() -> None:
    inbox = Inbox(OPEN, look := Mock())
    inbox.wake()
    inbox.close()
    assert look.call_count == 1
    await inbox.heard()
    await asyncio.sleep(0)
    assert look.call_count == 1


async def test_the_errors_of_looks_during_a_close_are_logged_and_do_not_end_it() -> None:
    logged = []
    asyncio.get_running_loop().set_exception_handler(lambda _, context: logged.append(context["exception"]))
    errors = [OSError("during the drain"), OSError("in the last look")]
    inbox = Inbox(OPEN, Mock(side_effect=errors))
    await inbox.heard()
    inbox.wake()
    inbox.close()
    assert set(logged) == set(errors)

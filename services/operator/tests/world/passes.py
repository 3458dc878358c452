"""Counts the operator's passes by how soon each asks for the next, which shows a timer that is missing."""

from __future__ import annotations

from collections import Counter
from collections.abc import Awaitable, Callable
from contextlib import AbstractContextManager
from typing import Any
from unittest.mock import patch

from noctaya_operator.kube.controller import Controller, Result
from noctaya_operator.kube.objects import Key

_LIMITS = (2.5, 12.5, 35.5, 100.5, 400.5, 2000.5)
"""Seconds. None is a whole number, so that rounding moves no pass across one."""


def counting_passes(counts: Counter[str]) -> AbstractContextManager[object]:
    initialise = Controller.__init__

    def with_counter(
        controller: Controller[Key], name: str, reconcile: Callable[[Key], Awaitable[Result]], **options: Any
    ) -> None:
        async def counted(key: Key) -> Result:
            result = await reconcile(key)
            counts[f"{name} {_timer(result.requeue_after)}"] += 1
            return result

        initialise(controller, name, counted, **options)

    return patch.object(Controller, "__init__", with_counter)


def _timer(delay: float | None) -> str:
    if delay is None:
        return "with no requeue"
    return next((f"requeued within {int(limit)} s" for limit in _LIMITS if delay <= limit), "requeued later")

"""Answers to our own writes, kept until the watch has caught up with them.

A watch lags behind by milliseconds, and at times runs ahead: it shows a later change, or the end of an
object, before the answer to the write is read. An object that was shown to be gone never comes back; another
one under its name has another uid.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Hashable
from typing import Final, Generic, TypeVar

from noctaya_operator.kube.objects import Object, resource_version_of, uid_of

MAX_AGE: Final = 60.0
"""Seconds an answer is believed that the watch never shows: the object came and went between two lists."""

K = TypeVar("K", bound=Hashable)


class Answers(Generic[K]):
    """The newest answers by key.

    Args:
        clock: seconds that only grow.
    """

    def __init__(self, *, clock: Callable[[], float] = time.monotonic) -> None:
        self._clock = clock
        self._answers: dict[K, tuple[Object, float]] = {}
        self._gone: dict[str, float] = {}

    def get(self, key: K) -> Object | None:
        """The answer that the watch has not caught up with, if there is one."""
        kept = self._answers.get(key)
        if kept is None:
            return None
        answer, since = kept
        if self._clock() - since <= MAX_AGE:
            return answer
        del self._answers[key]
        return None

    def keep(self, key: K, answer: Object, *, shown: Object | None) -> None:
        """Keep an answer unless it is old news; `shown` is the object as the watch has it."""
        if uid_of(answer) in self._gone or (shown is not None and _as_new(shown, answer)):
            self._answers.pop(key, None)
        else:
            self._answers[key] = (answer, self._clock())

    def forget(self, key: K) -> None:
        """The object is known to be gone or to have changed."""
        self._answers.pop(key, None)

    def caught_up(self, key: K, old: Object | None, new: Object | None) -> None:
        """The watch shows a change of an object, or with `new` None its end."""
        if new is None and old is not None:
            self._remember_end(uid_of(old))
        kept = self._answers.get(key)
        if kept is None:
            return
        answer, _ = kept
        if (new is None and old is not None and uid_of(old) == uid_of(answer)) or (
            new is not None and _as_new(new, answer)
        ):
            del self._answers[key]

    def _remember_end(self, uid: str) -> None:
        now = self._clock()
        while self._gone and now - self._gone[oldest := next(iter(self._gone))] > MAX_AGE:
            del self._gone[oldest]
        self._gone[uid] = now


def _as_new(shown: Object, answer: Object) -> bool:
    """Whether the watch shows at least the state that our write led to."""
    theirs, ours = resource_version_of(shown), resource_version_of(answer)
    if theirs.isdigit() and ours.isdigit():
        return int(theirs) >= int(ours)
    return uid_of(shown) == uid_of(answer) and theirs == ours

"""Answers to our own writes, kept until the watch has caught up with them.

A watch lags behind by milliseconds, and at times runs ahead: it shows a later change, or the end of an
object, before the answer to the write is read. An object that was shown to be gone never comes back; another
one under its name has another uid.
"""

from __future__ import annotations

import time
from collections.abc import Callable
from typing import Final

from noctaya_operator.kube.objects import Key, Object, key_of, resource_version_of, uid_of
from noctaya_operator.kube.reflector import Reflector

MAX_AGE: Final = 60.0
"""Seconds an answer is believed that the watch never shows: the object came and went between two lists."""


class Answers:
    """The objects of one reflector, with the answers that it lacks. `clock` gives seconds that only grow."""

    def __init__(self, reflector: Reflector, *, clock: Callable[[], float] = time.monotonic) -> None:
        self._cache = reflector.cache
        self._clock = clock
        self._answers: dict[Key, tuple[Object, float]] = {}
        self._gone: dict[str, float] = {}
        reflector.subscribe(self._shown)

    def newest(self, key: Key) -> Object | None:
        """The answer that the watch has not caught up with, or else the cached object."""
        if key in self._answers:
            answer, since = self._answers[key]
            if self._clock() - since <= MAX_AGE:
                return answer
            self.forget(key)
        return self._cache.get(key)

    def keep(self, answer: Object) -> None:
        """Keep an answer unless it is old news."""
        key = key_of(answer)
        shown = self._cache.get(key)
        if uid_of(answer) in self._gone or (shown is not None and _as_new(shown, answer)):
            self.forget(key)
        else:
            self._answers[key] = (answer, self._clock())

    def forget(self, key: Key) -> None:
        """The object is known to be gone or to have changed."""
        self._answers.pop(key, None)

    def _shown(self, old: Object | None, new: Object | None) -> None:
        """The watch shows a change of an object, or with `new` None its end."""
        shown = new or old or {}
        if new is None:
            self._remember_end(uid_of(shown))
        if (key := key_of(shown)) in self._answers:
            answer, _ = self._answers[key]
            has_caught_up = _as_new(new, answer) if new else uid_of(shown) == uid_of(answer)
            if has_caught_up:
                self.forget(key)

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

"""Remembers when each service last lost a replica's Pod, which no object records."""

from __future__ import annotations

from collections.abc import Callable
from datetime import datetime, timedelta
from typing import Final

from noctaya_api import names

from noctaya_operator.kube.objects import Key, Object, labels_of
from noctaya_operator.kube.reflector import Reflector
from noctaya_operator.observe.caches import service_of

MAX_AGE: Final = timedelta(minutes=5)


class Removals:
    """Follows the reflector of the Pods."""

    def __init__(self, pods: Reflector, now: Callable[[], datetime]) -> None:
        self._now = now
        self._started = now()
        self._times: dict[Key, datetime] = {}
        """Oldest first."""
        pods.subscribe(self._changed)

    def last(self, service: Key) -> datetime:
        """The time of a recent removal, or else the operator's start, before which it saw none."""
        return self._times.get(service, self._started)

    def _changed(self, old: Object | None, new: Object | None) -> None:
        if old is None or new is not None or names.LABEL_RUNTIME not in labels_of(old):
            return
        if (service := service_of(old)) is None:
            return
        now = self._now()
        self._times.pop(service, None)
        self._times[service] = now
        while now - self._times[oldest := next(iter(self._times))] > MAX_AGE:
            del self._times[oldest]

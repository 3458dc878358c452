"""Lets the services of each runtime have their trials one at a time, in the order in which they came."""

from __future__ import annotations

from collections.abc import Callable
from datetime import datetime, timedelta
from typing import Final

from noctaya_operator.decide.update.trial import is_due, verifies
from noctaya_operator.facts.facts import FrontendFacts
from noctaya_operator.kube.objects import Key, Object, key_of
from noctaya_operator.kube.reflector import Reflector
from noctaya_operator.plan.trial import is_on_trial

LONGEST_HOLD: Final = timedelta(hours=1)
"""How long one trial keeps the others waiting. Tenants share runtimes, and each sets its own time limits."""


class Trials:
    """The queue is in memory, and the statuses tell a new operator who is first."""

    def __init__(self, services: Reflector) -> None:
        self._services = services
        self._queue: dict[Key, str] = {}
        """The runtime of each service that has a trial or waits for one, oldest first."""
        self._enqueue: Callable[[Key], None] = lambda service: None

    def begin(self, enqueue: Callable[[Key], None]) -> None:
        """Take over the recorded trials. `enqueue` is called with each service that may have a next step."""
        for service in filter(is_on_trial, self._services.cache):
            self._queue[key_of(service)] = service["status"].get("resolvedRuntime", "")
        self._enqueue = enqueue
        self._services.subscribe(self._service_changed)

    def may_begin(self, facts: FrontendFacts) -> bool:
        """Bring the queue up to date with a service, and tell whether that is first in it."""
        key = key_of(facts.service)
        runtime = facts.status.resolved_runtime or ""
        trial = facts.status.trial
        if trial is not None and is_on_trial(facts.service):
            if facts.now - datetime.fromisoformat(trial.since) > LONGEST_HOLD:
                self.forget(key)
        elif not is_due(facts):
            self.forget(key)
        elif self._queue.get(key) != runtime:
            self.forget(key)
            self._queue[key] = runtime

        return key in self._queue and self._first(runtime) == key

    def forget(self, service: Key) -> None:
        """Take a service out of the queue, and tell the one that is first then."""
        runtime = self._queue.pop(service, None)
        if runtime is not None and (first := self._first(runtime)) is not None:
            self._enqueue(first)

    def _first(self, runtime: str) -> Key | None:
        return next((service for service, used in self._queue.items() if used == runtime), None)

    def _service_changed(self, old: Object | None, new: Object | None) -> None:
        """A trial acts on the stored status, whose changes cause no pass otherwise."""
        if old is not None and new is not None and verifies(new) and _progress(old) != _progress(new):
            self._enqueue(key_of(new))


def _progress(service: Object) -> tuple[object, ...]:
    status = service.get("status") or {}
    return status.get("phase"), status.get("update"), status.get("trial")

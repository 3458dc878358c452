"""Lets the services of each runtime have their trials one at a time, in the order in which they came."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from datetime import datetime, timedelta
from typing import Final, TypeVar

from noctaya_operator.decide.update.trial import decide_trial, is_due, verifies
from noctaya_operator.kube.objects import Key, Object, key_of
from noctaya_operator.kube.reflector import Reflector
from noctaya_operator.plan.trial import is_on_trial
from noctaya_operator.snapshot import FrontendSnapshot, soonest

LONGEST_HOLD: Final = timedelta(hours=1)
"""How long one trial keeps the others waiting. Tenants share runtimes, and each sets its own time limits."""

S = TypeVar("S", bound=FrontendSnapshot)


class Trials:
    """Adds trials to snapshots. The queue is in memory, and the statuses tell a new operator who is first."""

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

    def add_to(self, snapshot: S) -> S:
        """The snapshot with the next step of the service's trial."""
        key = key_of(snapshot.service)
        runtime = snapshot.status.resolved_runtime or ""
        trial = snapshot.status.trial
        if trial is not None and is_on_trial(snapshot.service):
            if snapshot.now - datetime.fromisoformat(trial.since) > LONGEST_HOLD:
                self.forget(key)
        elif not is_due(snapshot):
            self.forget(key)
        elif self._queue.get(key) != runtime:
            self.forget(key)
            self._queue[key] = runtime

        orders = decide_trial(snapshot, may_begin=key in self._queue and self._first(runtime) == key)
        requeue_after = soonest(snapshot.requeue_after, orders.requeue_after)
        return replace(snapshot, trial=orders, requeue_after=requeue_after)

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

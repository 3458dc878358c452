"""Polling Pods over HTTP in the background, so that no pass waits for a Pod.

The last answer is kept for the next pass, and a new answer queues one. Pods may be out of reach: the operator
runs outside the cluster, or a NetworkPolicy is in the way. The status then lacks what only they know.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Coroutine
from functools import partial
from typing import Any, Final, Generic, TypeVar

import aiohttp
from noctaya_api.gateway_services import (
    FAILING_ERRORS,
    FAILING_SECONDS,
    REPLACE_AFTER,
    SILENT_AFTER,
    UNRESPONSIVE_AFTER,
    FailingReplica,
    ListedReplica,
    ListedService,
    UnresponsiveReplica,
)
from noctaya_core.replacement import UNANSWERED_AFTER
from noctaya_core.scaling.stop_order import rough_age
from noctaya_service.process.supervisor import Supervisor

from noctaya_operator.facts.facts import NO_CONNECTION
from noctaya_operator.kube.objects import Key

TIMEOUT: Final = 2.0
"""Seconds that an answer may take."""
CONCURRENCY: Final = 8
"""Requests of one poller at a time."""
ANSWER_LIMIT: Final = 256 * 1024
"""Bytes of an answer that are read; enough for the activity of 2,000 services."""

Fetch = Callable[[str], Awaitable[bytes]]
"""Gets a URL; raises `Unanswered`."""
T = TypeVar("T")


class Unanswered(Exception):
    """A Pod gave no usable answer."""


class ErrorStatus(Unanswered):
    """A Pod answered with another status than 200."""


class Poller(Generic[T]):
    """Runs at most one polling task a service, with a state of type T."""

    def __init__(self, fetch: Fetch, *, supervisor: Supervisor | None = None) -> None:
        self._fetch = fetch
        self._supervisor = supervisor or Supervisor()
        self._targets: dict[Key, T] = {}
        self._tasks: dict[Key, asyncio.Task[None]] = {}
        self._slots = asyncio.Semaphore(CONCURRENCY)
        self._changed: Callable[[Key], None] = lambda service: None

    def subscribe(self, changed: Callable[[Key], None]) -> None:
        """Call `changed(service)` after every answer that differs from the one before."""
        self._changed = changed

    def forget(self, service: Key) -> None:
        """Stop polling for one service."""
        if self._targets.pop(service, None) is not None:
            self._tasks.pop(service).cancel()

    async def close(self) -> None:
        """Stop polling."""
        tasks = list(self._tasks.values())
        for service in list(self._targets):
            self.forget(service)
        await asyncio.gather(*tasks, return_exceptions=True)

    def _start(
        self, kind: str, poll: Callable[[Key, T], Coroutine[Any, Any, None]], service: Key, target: T
    ) -> None:
        self.forget(service)
        self._targets[service] = target
        run = partial(poll, service, target)
        self._tasks[service] = self._supervisor.start(kind, run, name=f"{kind} of {service}")

    async def _get(self, url: str) -> bytes:
        async with self._slots:
            return await self._fetch(url)


def pod_url(address: str, port: int, path: str) -> str:
    """The URL of a path at an IPv4 or IPv6 address."""
    host = f"[{address}]" if ":" in address else address
    return f"http://{host}:{port}{path}"


async def fetch_from_pod(url: str) -> bytes:
    """The answer of a Pod, over a connection of its own. Raises Unanswered."""
    timeout = aiohttp.ClientTimeout(total=TIMEOUT)
    try:
        async with (
            aiohttp.ClientSession(timeout=timeout, trust_env=False) as session,
            session.get(url, allow_redirects=False) as response,
        ):
            if response.status != 200:
                raise ErrorStatus(f"status {response.status}")
            body = b""
            async for chunk in response.content.iter_any():
                body += chunk
                if len(body) > ANSWER_LIMIT:
                    raise Unanswered(f"more than {ANSWER_LIMIT} bytes")
    except (aiohttp.ClientError, TimeoutError, OSError) as error:
        raise Unanswered(str(error) or type(error).__name__) from error
    return body


def health_of(entry: ListedService) -> ListedService:
    """A gateway's entry reduced to what a pass reads, without what changes with each request."""
    unresponsive = tuple(
        UnresponsiveReplica(
            address=replica.address,
            seconds=UNRESPONSIVE_AFTER,
            reason=NO_CONNECTION if replica.reason == NO_CONNECTION else "",
        )
        for replica in entry.unresponsive
        if replica.seconds >= UNRESPONSIVE_AFTER
    )
    failing = tuple(
        FailingReplica(
            address=replica.address,
            errors=FAILING_ERRORS,
            seconds=REPLACE_AFTER if replica.seconds >= REPLACE_AFTER else FAILING_SECONDS,
            answered_elsewhere=replica.answered_elsewhere,
        )
        for replica in entry.failing
        if replica.lasting
    )
    answering = tuple(
        ListedReplica(address=replica.address, oldest_seconds=seconds)
        for replica in entry.replicas
        if len(entry.replicas) > 1 and (seconds := rough_age(replica.oldest_seconds))
    )
    is_overdue = any(replica.answered_elsewhere and replica.seconds >= REPLACE_AFTER for replica in failing)
    sends = entry.progress_seconds is not None and entry.progress_seconds < UNRESPONSIVE_AFTER
    is_quiet = entry.progress_seconds is None or entry.progress_seconds >= SILENT_AFTER
    is_unanswered = is_quiet and entry.unanswered_seconds >= UNANSWERED_AFTER
    return ListedService(
        namespace=entry.namespace,
        name=entry.name,
        state=entry.state,
        ready_endpoints=entry.ready_endpoints,
        adapters=entry.adapters,
        unresponsive=unresponsive,
        failing=failing,
        suspects=entry.suspects,
        can_examine=entry.can_examine,
        answered_probe=entry.answered_probe,
        client_paths=entry.client_paths,
        unanswered_seconds=UNANSWERED_AFTER if is_unanswered else 0,
        replicas=answering,
        answered_at=entry.answered_at // 10 * 10 if is_overdue else 0,
        # It matters only without a ready replica; otherwise each pause in the traffic would cause a pass.
        progress_seconds=0 if sends and not entry.ready_endpoints else None,
        silent_seconds=SILENT_AFTER if entry.silent_seconds >= SILENT_AFTER else 0,
    )

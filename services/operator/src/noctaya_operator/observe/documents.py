"""The documents of an LLMGateway's services: what is not written yet, and which Pods have what.

A pass over a service puts its files here, and a pass over the LLMGateway writes them. Only the ConfigMaps
store what was written, so a new operator leaves a service's files alone until its first pass.
"""

from __future__ import annotations

import asyncio
import logging
import math
from collections.abc import Awaitable, Callable, Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from typing import Final

from noctaya_operator.cluster.model_names import EMPTY_SHARD, NameClaims, Rival, ShardSummary, summarize
from noctaya_operator.kube.cache import Cache
from noctaya_operator.kube.objects import Key
from noctaya_operator.kube.resources import SERVICES
from noctaya_operator.object_names import ObjectRef, documents_ref
from noctaya_operator.observe.key_files import KeyFiles
from noctaya_operator.observe.live_objects import LiveObjects
from noctaya_operator.ownership import is_ownerless
from noctaya_operator.plan.error import PlanError, StepFailed
from noctaya_operator.render.shards import (
    DOCUMENT,
    ENDINGS,
    REMOTE,
    SHARDS,
    Files,
    revision_of,
    services_of,
    shard_of,
    with_changes,
    without_growth,
    without_room,
)

log = logging.getLogger(__name__)

DELIVERY_TIMEOUT: Final = 60.0
"""Seconds after which documents count as delivered to a Pod that can't be asked; no kubelet needs longer."""
MAX_REVISIONS: Final = 64
"""Revisions remembered of each ConfigMap; a Pod with an older one counts as having none."""
POLL_INTERVALS: Final = (0.1, 0.1, 0.2, 0.3, 0.5, 1.0, 2.0, 5.0)
"""Seconds between polls; the last value repeats."""

BATCH_DELAY: Final = 0.05
"""Seconds that changes wait for each other."""
MIN_WRITE_INTERVAL: Final = 0.25
"""Seconds between two writes, even for urgent changes."""
MAX_WRITE_INTERVAL: Final = 8.0
"""Seconds between two writes while many services come or change."""


@dataclass
class _Shard:
    """The revisions of one ConfigMap in the order in which they were written."""

    numbers: dict[str, int] = field(default_factory=dict)
    last: int = 0


@dataclass
class _Pod:
    revisions: Mapping[str, str] = field(default_factory=dict)
    silent_since: float | None = None
    """When a poll first failed; None when it answers."""
    failed_at: float = -math.inf
    """When a poll last failed."""


class Delivery:
    """The revisions that the Pods of one LLMGateway have reported."""

    def __init__(self) -> None:
        self._shards = [_Shard() for _ in range(SHARDS)]
        self._since: dict[str, tuple[int, float]] = {}
        """The revision number and time of the last change of each service's document."""
        self._pods: dict[str, _Pod] = {}
        self.waiting: set[str] = set()
        """Services to queue once all Pods have their documents."""
        self.nudges: dict[str, tuple[float, int]] = {}
        """When each Pod was last annotated, and how often for the same documents."""
        self.asked = 0
        """Polls since the last change."""

    def wrote(self, shard: int, revision: str, services: Iterable[str] = (), *, now: float) -> None:
        """Record a ConfigMap's new revision, in which the documents of these services changed."""
        known = self._shards[shard]
        if not known.last or known.numbers.get(revision) != known.last:
            known.last += 1
            known.numbers.pop(revision, None)
            known.numbers[revision] = known.last
            if len(known.numbers) > MAX_REVISIONS:
                del known.numbers[next(iter(known.numbers))]
            self.asked = 0
        for service in services:
            self._since[service] = (known.last, now)

    def heard(self, pod: str, revisions: Mapping[str, str]) -> None:
        """Record the revisions that a Pod reported."""
        self._pods[pod] = _Pod(revisions)

    def silent(self, pod: str, *, now: float) -> None:
        """Record that a Pod gave no valid answer."""
        known = self._pods.setdefault(pod, _Pod())
        known.silent_since = known.silent_since if known.silent_since is not None else now
        known.failed_at = now

    def keep(self, pods: Iterable[str]) -> None:
        """Forget the Pods that are gone."""
        kept = set(pods)
        self._pods = {uid: pod for uid, pod in self._pods.items() if uid in kept}

    def known(self, service: str, pods: Iterable[str], *, now: float) -> bool:
        """Whether all of these Pods have a service's document as it is now."""
        shard = shard_of(service)
        numbers, last = self._shards[shard].numbers, self._shards[shard].last
        least, written_at = self._since.get(service, (last, -math.inf))

        def has(uid: str) -> bool:
            pod = self._pods.get(uid)
            if pod is None:
                return False
            if numbers.get(pod.revisions.get(f"services-{shard}", ""), -1) >= least:
                return True
            return (
                pod.silent_since is not None and now - max(pod.silent_since, written_at) >= DELIVERY_TIMEOUT
            )

        return all(map(has, pods))

    def behind(self, pods: Iterable[str], *, now: float) -> list[str]:
        """The Pods that lack the last revision of any ConfigMap."""
        return [uid for uid in pods if not self._is_current(uid, now)]

    def _is_current(self, uid: str, now: float) -> bool:
        pod = self._pods.get(uid)
        if pod is None:
            return False
        if pod.silent_since is not None and now - pod.silent_since >= DELIVERY_TIMEOUT:
            return now - pod.failed_at < DELIVERY_TIMEOUT  # it may answer again, but each poll delays notices
        return all(
            shard.numbers.get(pod.revisions.get(f"services-{number}", "")) == shard.last
            for number, shard in enumerate(self._shards)
            if shard.last
        )

    def next_poll(self) -> float:
        """Seconds until Pods that are behind are asked again."""
        pause = POLL_INTERVALS[min(self.asked, len(POLL_INTERVALS) - 1)]
        self.asked += 1
        return pause


class Documents:
    """The documents of one LLMGateway. `enqueue` asks for a pass over it after a delay."""

    def __init__(self, gateway: Key, live: LiveObjects, enqueue: Callable[[Key, float], None]) -> None:
        self._gateway = gateway
        self._live = live
        self._enqueue = enqueue
        self._changes: dict[str, Files] = {}
        self.unplaced: dict[str, Files] = {}
        """The files of services whose variants wait for room. Each write tries them again."""
        self.failure: PlanError | StepFailed | None = None
        """Why the last write left out a ConfigMap."""
        self._urgent: set[str] = set()
        self._written_at = -MAX_WRITE_INTERVAL
        self._pause = MIN_WRITE_INTERVAL
        self._opened = False
        self._summaries: dict[int, tuple[str, ShardSummary]] = {}
        self._claims = NameClaims()
        self._dependents: dict[str, set[str]] = {}
        """The services that have asked whether their fallback is served, by the fallback's name."""
        self._borrowers: dict[str, dict[str, Rival | None]] = {}
        """The names that each service has asked about, and which other service had them."""
        self.outdated: set[str] = set()
        """Services to queue: their fallback, their room or another owner of a name has come or gone."""
        self.delivery = Delivery()
        self.key_files = KeyFiles()

    def files(self, service: str) -> Files:
        """The files of a service, with changes that are not written yet."""
        if service in self._changes:
            return self._changes[service]
        return self.unplaced.get(service) or self.written(service)

    def written(self, service: str) -> Files:
        """The files of a service in its ConfigMap."""
        data = self._data(shard_of(service))
        return {ending: data[name] for ending in ENDINGS if (name := f"{service}.{ending}") in data}

    def services(self) -> Iterator[str]:
        """The services whose documents are written."""
        return (service for shard in range(SHARDS) for service in services_of(self._data(shard)))

    def remote_models(self) -> set[str]:
        """List the remote models whose documents are written."""
        return {name for summary in self.summaries() for name in summary.remote_models}

    def unwritten_remote_models(self) -> set[str]:
        """List the remote models whose documents have changed since."""
        return {stem.removesuffix(REMOTE) for stem in self._changes if stem.endswith(REMOTE)}

    def serves_fallback(self, fallback: str, *, of: str) -> bool:
        """Tell whether a service or remote model has a document. When that changes, `of` is outdated."""
        self._dependents.setdefault(fallback, set()).add(of)
        return bool(self.files(fallback) or self.files(fallback + REMOTE)) and not fallback.endswith(REMOTE)

    def taken_names(self, names: Iterable[str], *, by_others_than: str) -> dict[str, Rival]:
        """Select the names that other services have. When that changes, the asking service is outdated."""
        answers = self._borrowers[by_others_than] = self._are_taken(names, by_others_than)
        return {name: rival for name, rival in answers.items() if rival}

    def _are_taken(self, names: Iterable[str], asker: str) -> dict[str, Rival | None]:
        self.summaries()
        return {name: self._claims.rival(name, of=asker) for name in names}

    def _outdate_borrowers(self) -> None:
        for service, answers in list(self._borrowers.items()):
            if self._are_taken(answers, service) != answers:
                del self._borrowers[service]
                self.outdated.add(service)

    def revisions(self) -> list[str]:
        """The revision of each ConfigMap, empty for one that does not exist."""
        return [revision_of(shard, self._data(shard)) for shard in range(SHARDS)]

    def summaries(self) -> list[ShardSummary]:
        """The summary of each ConfigMap. Only changed ones are read again."""
        for shard, revision in enumerate(self.revisions()):
            former_revision, former = self._summaries.get(shard, ("", EMPTY_SHARD))
            if former_revision != revision:
                summary = summarize(self._data(shard), former)
                self._claims.change(former.services, summary.services)
                self._summaries[shard] = (revision, summary)
        return [summary for _, summary in self._summaries.values()]

    def unreachable_names(self, aliases: Mapping[str, object]) -> Mapping[str, str]:
        """Names that lead nowhere or to another service than one may expect, with why."""
        self.summaries()
        return self._claims.unreachable_names(aliases)

    def put(self, service: str, files: Files, *, urgent: bool = False) -> None:
        """Set the files of a service; none remove it. An `urgent` change does not wait for others."""
        if files == (before := self.files(service)):
            return
        if not (files and before):
            self.outdated |= self._dependents.pop(service.removesuffix(REMOTE), set())
        if not files:
            self._borrowers.pop(service, None)
        self._changes[service] = dict(files)
        if urgent:
            self._urgent.add(service)
        self._enqueue(self._gateway, max(BATCH_DELAY, self.seconds_until_write()))

    def seconds_until_write(self) -> float:
        """Seconds until the next write, 0 for now."""
        pause = MIN_WRITE_INTERVAL if self._urgent else self._pause
        return max(0.0, self._written_at + pause - loop_time()) if self._changes else 0.0

    def open(self, services: Cache) -> None:
        """Once: note the revisions that exist, and remove services deleted while no operator ran."""
        if self._opened:
            return
        self._opened = True
        for shard in range(SHARDS):
            if data := self._data(shard):
                self.delivery.wrote(shard, revision_of(shard, data), now=loop_time())
        for service in self.services():
            key = Key(self._gateway.namespace, service)
            public = self._live.cached(ObjectRef(SERVICES, key))
            # A restore brings the LLMService last, and only its document says which keys it had inherited.
            awaited = public is not None and is_ownerless(public)
            if not service.endswith(REMOTE) and services.get(key) is None and not awaited:
                self.put(service, {})

    async def flush(self, write: Callable[[ObjectRef, dict[str, str]], Awaitable[None]]) -> None:
        """Write the changed ConfigMaps if that is due. The pause doubles while changes keep coming.

        One that can't be written holds up no other, and is tried again after the pause.
        """
        if not self._changes or self.seconds_until_write() > 0:
            return
        pending: dict[int, dict[str, Files]] = {}
        for service, files in (self.unplaced | self._changes).items():
            pending.setdefault(shard_of(service), {})[service] = files
        is_retry = self.failure is not None
        self.failure = None
        for shard, changes in sorted(pending.items()):
            before = self._data(shard)
            placed = dict(changes)
            for service in without_room(before, changes):
                placed[service] = without_growth(changes[service], self.written(service))
            waiting = {service for service in changes if placed[service] != changes[service]}
            data = with_changes(shard, before, placed)
            try:
                if data != before:
                    await write(documents_ref(self._gateway, shard), data)
            except (PlanError, StepFailed) as failure:
                log.warning("LLMGateway %s can't write its documents: %s", self._gateway, failure)
                self.failure = failure
                self._changes = changes | self._changes
                if is_retry:
                    self._urgent -= changes.keys()
                continue
            new = [name for name in placed if before.get(f"{name}.{DOCUMENT}") != placed[name].get(DOCUMENT)]
            self.delivery.wrote(shard, revision_of(shard, data), new, now=loop_time())
            self._note_unplaced(changes, waiting)
            for service, files in changes.items():
                if self._changes.get(service) == files:  # it may have changed during the write
                    del self._changes[service]
                    self._urgent.discard(service)
        self._outdate_borrowers()
        busy = loop_time() - self._written_at < 2 * self._pause
        self._pause = min(MAX_WRITE_INTERVAL, 2 * self._pause) if busy else MIN_WRITE_INTERVAL
        self._written_at = loop_time()
        if self.failure is not None:
            self._enqueue(self._gateway, self.seconds_until_write())

    def _note_unplaced(self, changes: Mapping[str, Files], waiting: set[str]) -> None:
        waited = {service for service in changes if self.unplaced.pop(service, None)}
        self.unplaced |= {service: changes[service] for service in waiting}
        self.outdated |= waited ^ waiting

    def _data(self, shard: int) -> Mapping[str, str]:
        data = (self._live.cached(documents_ref(self._gateway, shard)) or {}).get("data")
        return data if isinstance(data, Mapping) else {}


def loop_time() -> float:
    """The monotonic time of the event loop."""
    return asyncio.get_running_loop().time()

"""Which Pods of a shared gateway have which documents, by their own answers."""

from __future__ import annotations

import math
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from typing import Final

from noctaya_operator.render.shards import SHARDS, shard_of

SILENCE: Final = 60.0
"""Seconds after which documents count as delivered to a Pod that can't be asked; no kubelet needs longer."""
REMEMBERED: Final = 64
"""Revisions of a ConfigMap; a Pod that has an older one has none that counts."""
PAUSES: Final = (0.1, 0.1, 0.2, 0.3, 0.5, 1.0, 2.0, 5.0)
"""Seconds between questions; the last one goes on."""


@dataclass
class _Shard:
    """The revisions of one ConfigMap in the order in which they were written."""

    numbers: dict[str, int] = field(default_factory=dict)
    last: int = 0


@dataclass
class _Pod:
    revisions: Mapping[str, str] = field(default_factory=dict)
    silent_since: float | None = None
    """When it was first asked in vain; None when it answers."""


class Delivery:
    """What the Pods of one gateway have."""

    def __init__(self) -> None:
        self._shards = [_Shard() for _ in range(SHARDS)]
        self._since: dict[str, tuple[int, float]] = {}
        """From which number of its ConfigMap on a service's document is as it is now, and since when."""
        self._pods: dict[str, _Pod] = {}
        self.waiting: set[str] = set()
        """Services that go on once all Pods know them."""
        self.nudges: dict[str, tuple[float, int]] = {}
        """When each Pod was last annotated, and how often for the same documents."""
        self.asked = 0
        """Questions since the last change."""

    def wrote(self, shard: int, revision: str, services: Iterable[str] = (), *, now: float) -> None:
        """A ConfigMap has this revision now, and in it other documents of these services."""
        known = self._shards[shard]
        if not known.last or known.numbers.get(revision) != known.last:
            known.last += 1
            known.numbers.pop(revision, None)
            known.numbers[revision] = known.last
            if len(known.numbers) > REMEMBERED:
                del known.numbers[next(iter(known.numbers))]
            self.asked = 0
        for service in services:
            self._since[service] = (known.last, now)

    def heard(self, pod: str, revisions: Mapping[str, str]) -> None:
        """A Pod said which revisions it has."""
        self._pods[pod] = _Pod(revisions)

    def silent(self, pod: str, *, now: float) -> None:
        """A Pod does not say what it has, or somebody else answers for it."""
        known = self._pods.setdefault(pod, _Pod())
        known.silent_since = known.silent_since if known.silent_since is not None else now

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
            return pod.silent_since is not None and now - max(pod.silent_since, written_at) >= SILENCE

        return all(map(has, pods))

    def behind(self, pods: Iterable[str], *, now: float) -> list[str]:
        """Those of these Pods that lack the last revision of any ConfigMap."""
        return [uid for uid in pods if not self._is_current(uid, now)]

    def _is_current(self, uid: str, now: float) -> bool:
        pod = self._pods.get(uid)
        if pod is None:
            return False
        if pod.silent_since is not None and now - pod.silent_since >= SILENCE:
            return True
        return all(
            shard.numbers.get(pod.revisions.get(f"services-{number}", "")) == shard.last
            for number, shard in enumerate(self._shards)
            if shard.last
        )

    def pause(self) -> float:
        """Seconds until Pods that are behind are asked again."""
        pause = PAUSES[min(self.asked, len(PAUSES) - 1)]
        self.asked += 1
        return pause

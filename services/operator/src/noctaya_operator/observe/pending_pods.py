"""Watches the unschedulable Pods of all workloads, while some service has `scaling.keepWarm`.

Equal Pods are examined as a group, a batch of groups at a time, and ever less often while no turn helps them.

`KeepWarm` follows those services, and picks the waiting Pods that they may have to yield to.
"""

from __future__ import annotations

import asyncio
import heapq
import logging
import math
import random
from collections.abc import Callable, Collection, Mapping
from dataclasses import dataclass, field
from datetime import datetime
from itertools import islice
from typing import Final

from noctaya_core.turns import Contender
from noctaya_core.turns.messages import OTHER_WORKLOAD
from noctaya_service.process.supervisor import Supervisor

from noctaya_operator.kube.client import KubeClient
from noctaya_operator.kube.errors import ApiError, Forbidden
from noctaya_operator.kube.listwatch import ListWatch, Timing
from noctaya_operator.kube.objects import Key, Object, annotations_of, key_of, uid_of
from noctaya_operator.kube.pods import finished
from noctaya_operator.kube.resources import PODS
from noctaya_operator.observe import pruning
from noctaya_operator.observe.caches import service_of
from noctaya_operator.observe.contenders import Contenders
from noctaya_operator.plan.trial import is_on_trial
from noctaya_operator.room.accounts import ClusterRoom, WarmRoom, lacks_room
from noctaya_operator.room.pods import is_replica

log = logging.getLogger(__name__)

MAX_PODS: Final = 50_000
MAX_SIZE: Final = 6_000_000
"""Characters of the groups' pruned Pods. Beyond either limit the oldest Pods are forgotten."""
BATCH: Final = 100
"""Groups in one decision."""
PODS_OF_GROUP: Final = 8
"""Pods of one group in a decision. The others follow as these are placed."""
FIRST_DELAY: Final = 0.5
LONGEST_DELAY: Final = 30.0
"""Seconds until a group is examined again: other workloads may have left a node meanwhile."""
GROUPS_PER_SECOND: Final = 10.0
"""Lengthens that delay where there are many groups."""

BATCH_PAUSE: Final = 0.1
"""Seconds between two batches of waiting Pods."""


@dataclass(eq=False)
class Group:
    """Unschedulable Pods with equal requirements."""

    shape: str
    pod: Object
    """One of them, pruned."""
    service: Key | None
    """The service that they are replicas of."""
    members: dict[str, None] = field(default_factory=dict)
    """Their names in turns, oldest first."""
    due: float = 0.0
    delay: float = 0.0
    fits: bool = False
    """Whether they would fit a node if all models stopped."""

    def first(self, takers: Collection[str]) -> list[str]:
        """The members that take part in a decision: the oldest, and those that a turn is going on for."""
        return sorted({*islice(self.members, PODS_OF_GROUP), *(self.members.keys() & takers)})


class PendingPods:
    """The groups, and when each is to be examined. It is the sink of its own watch."""

    def __init__(self, client: KubeClient, supervisor: Supervisor, timing: Timing | None = None) -> None:
        self._supervisor = supervisor
        self._watch = ListWatch(
            client,
            PODS,
            namespace=None,
            sink=self,
            rng=random.Random(),  # noqa: S311 - jitter, not a secret
            timing=timing or Timing(),
            field_selector="spec.nodeName=",
        )
        self._task: asyncio.Task[None] | None = None
        self._groups: dict[str, Group] = {}
        self._group_of: dict[str, Group] = {}
        self._size = 0
        self._overflowed = False
        self.settled = True
        """False until the first list has been answered."""
        self.forbidden = False
        self.notify: Callable[[], None] = lambda: None

    def __len__(self) -> int:
        return len(self._group_of)

    async def follow(self, *, wanted: bool) -> None:
        """Start or end the watch."""
        if wanted and self._task is None:
            self.settled = False
            self._task = self._supervisor.start("reflector", self._watch.run, name="unscheduled Pods")
        elif not wanted and self._task is not None:
            task, self._task = self._task, None
            task.cancel()
            await asyncio.wait([task])
            self.vanished()

    def of(self, names: Collection[str]) -> list[Group]:
        """The groups of those among these takers that still wait."""
        return [self._group_of[name] for name in names if name in self._group_of]

    def due(self, now: float) -> list[Group]:
        """The next batch. New groups come first, so that hopeless ones don't delay them."""
        due = (group for group in reversed(self._groups.values()) if group.due <= now)
        return heapq.nsmallest(BATCH, due, key=lambda group: group.due)

    def next_due(self, *, besides: Collection[Group]) -> float:
        """When the next of the other groups is to be examined."""
        return min((group.due for group in self._groups.values() if group not in besides), default=math.inf)

    def postpone(self, group: Group, now: float) -> None:
        """Note that no turn helps a group now."""
        sweep = len(self._groups) / GROUPS_PER_SECOND
        group.delay = min(4 * group.delay or FIRST_DELAY, max(LONGEST_DELAY, sweep))
        # Rounded, so that groups come due together and share their reads.
        group.due = (now // group.delay + 1) * group.delay

    def hurry(self, now: float) -> None:
        """Examine the groups again that more warm replicas could help."""
        for group in self._groups.values():
            if group.fits:
                group.due = min(group.due, now)

    def kept(self, obj: Object) -> Object | None:
        """Take in a Pod of a list at once, so that the limits hold during the list too."""
        self.changed("ADDED", obj)
        return {"name": _name(obj)} if _name(obj) in self._group_of else None

    def listed(self, items: list[Object]) -> None:
        """Forget the Pods that the list lacks."""
        for name in self._group_of.keys() - {item["name"] for item in items}:
            self._remove(name)
        self.settled, self.forbidden = True, False
        self.notify()

    def changed(self, event_type: str, obj: Object) -> None:
        """Take in one event."""
        # A nominated Pod gets its room by the scheduler's own preemption.
        gone = event_type == "DELETED" or (obj.get("status") or {}).get("nominatedNodeName")
        if gone or finished(obj) or not lacks_room(obj):
            self._remove(_name(obj))
            return
        try:
            self._add(obj)
        except Exception:  # one Pod must not hide the others
            log.exception("ignoring the unscheduled Pod %s", key_of(obj))

    def vanished(self) -> None:
        """Forget all Pods."""
        self.listed([])

    def failed(self, error: ApiError) -> None:
        """Note a missing right. What was seen before can't be trusted then."""
        if isinstance(error, Forbidden):
            self.vanished()
            self.forbidden = True

    def _add(self, obj: Object) -> None:
        name, pod = _name(obj), pruning.keep_foreign_pod(obj)
        service = service_of(obj) if is_replica(obj) else None
        status = {key: value for key, value in pod["status"].items() if key != "conditions"}
        shape = repr((key_of(pod).namespace, service, pod["spec"], annotations_of(pod), status))
        if name in self._group_of and self._group_of[name].shape == shape:
            return
        self._remove(name)
        if shape not in self._groups:
            # The room knows Pods by name, and the group may outlast this one, whose name is then free.
            pod["metadata"]["name"] = f"{OTHER_WORKLOAD}{hash(shape)}"
            self._groups[shape] = Group(shape, pod, service)
            self._size += len(repr(pod))
        group = self._group_of[name] = self._groups[shape]
        group.members[name], group.due, group.delay = None, 0.0, 0.0
        while len(self) > MAX_PODS or self._size > MAX_SIZE:
            if not self._overflowed:
                log.warning("too many Pods are unschedulable: warm models yield only to the newest")
            self._overflowed = True
            self._remove(next(iter(self._group_of)))
        self.notify()

    def _remove(self, name: str) -> None:
        if (group := self._group_of.pop(name, None)) is None:
            return
        del group.members[name]
        if not group.members:
            del self._groups[group.shape]
            self._size -= len(repr(group.pod))
        self.notify()


def _name(pod: Object) -> str:
    """A Pod's name in turns. The tenant that yields can read it, so it tells nothing about the Pod."""
    return f"{OTHER_WORKLOAD}{uid_of(pod)}"


class KeepWarm:
    """For each decision, call `select`, read the room for its Pods, and call `examine`."""

    def __init__(self, contenders: Contenders, pending: PendingPods) -> None:
        self._contenders = contenders
        self._pending = pending
        self._warm: set[Key] = set()
        self._batch: list[Group] = []
        self._takers: Collection[str] = ()
        self.services: set[Key] = set()
        """Those that have the field, and those on trial, whose replicas yield in the same way."""
        self.in_the_way: set[Key] = set()
        """Those that KEDA finds idle for long enough, and whose room a Pod waits for."""
        self.look_again = math.inf

    def update(self, old: Object | None, new: Object | None) -> bool:
        """Take note of an LLMService. Returns whether it has joined or left `services`."""
        key, scaling = key_of(new or old or {}), ((new or {}).get("spec") or {}).get("scaling")
        yields = (isinstance(scaling, dict) and "keepWarm" in scaling) or is_on_trial(new)
        changed = yields != (key in self.services)
        if changed:
            self.services ^= {key}
        return changed

    def select(self, unplaced: Collection[Key], takers: Collection[str], now: datetime) -> list[Object]:
        """The Pods to examine now, besides those of the `unplaced` services."""
        pending, time = self._pending, now.timestamp()
        running = self.services & self._contenders.placed.keys() if unplaced or len(pending) else ()
        times = {key: self._contenders.warm_at(key, now) for key in running}
        warm = {key for key, since in times.items() if since <= time}
        if warm - self._warm:
            pending.hurry(time)
        self._warm, self._takers, self._batch = warm, takers, []
        self.look_again = min((since for since in times.values() if since > time), default=math.inf)
        for group in dict.fromkeys([*pending.of(takers), *(pending.due(time) if warm else ())]):
            # An unplaced service contends itself, and a warm one has no claim to more room.
            if group.service in unplaced or group.service in warm:
                pending.postpone(group, time)
            else:
                self._batch.append(group)
        return [group.pod for group in self._batch]

    def examine(self, room: ClusterRoom, unplaced: Mapping[Key, Object], now: float) -> list[Contender]:
        """The selected Pods that a turn may help, or is going on for."""
        self.in_the_way, hopeful = set(), dict[Group, list[Contender]]()
        if self._batch or (unplaced and self._warm):
            warm = WarmRoom(room, self._contenders.placed, self._warm)
            for options in {id(each): each for each in map(room.options, unplaced.values())}.values():
                self.in_the_way |= warm.in_the_way(options)
            for group in self._batch:
                options = room.options(group.pod)
                group.fits, services = bool(options), warm.in_the_way(options)
                if not services and group.members.keys().isdisjoint(self._takers):
                    self._pending.postpone(group, now)
                    continue
                self.in_the_way |= services
                group.delay = 0.0
                hopeful[group] = [
                    Contender(name=name, resource="", replicas=(), options=options, takes_warm=True)
                    for name in group.first(self._takers)
                ]
        if self._warm:
            due = max(now + BATCH_PAUSE, self._pending.next_due(besides=hopeful))
            self.look_again = min(self.look_again, due)
        return [contender for contenders in hopeful.values() for contender in contenders]

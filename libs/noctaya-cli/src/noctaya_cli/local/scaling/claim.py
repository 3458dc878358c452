"""One service's part in the turns on this machine: its facts for the rules, and the actions that follow."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import UTC, datetime
from typing import Final

from noctaya_api.keep import time_text
from noctaya_api.messages.turns import Activity, TurnNotice
from noctaya_api.v1alpha1.llmservice_status import TURN_SERVICES, TurnState, TurnStatus
from noctaya_api.v1alpha1.vendor import Vendor
from noctaya_core.turns import Contender, Obstacle, Option, Replica, Turn, Wait
from noctaya_core.turns.messages import (
    MAX_NAMES,
    describe_turn,
    describe_wait,
    expected_at,
    turn_id,
    waiting_notice,
    yielding_notice,
)

from noctaya_cli.fit.size import Size
from noctaya_cli.local.plan.scaling_policy import Keeper, Scaling
from noctaya_cli.local.plan.service_plan import TurnPolicy
from noctaya_cli.local.replicas.accelerators import Accelerators
from noctaya_cli.local.replicas.replica import ReplicaPhase
from noctaya_cli.local.replicas.replica_set import ReplicaSet
from noctaya_cli.local.scaling.room import HERE, RESOURCE, Holding, MachineRoom, Need, Portion, devices_of
from noctaya_cli.text.status_text import turn_text

NO_TURNS: Final = "waits for a free accelerator, and takes no turns (scaling.turns: false)"
BUSY_SECONDS: Final = 30.0
"""How long after its last request a service counts as busy when another is placed."""
ACCELERATORS: Final = "accelerators"
MEMORY: Final = "memory"


@dataclass(frozen=True, slots=True, kw_only=True)
class Cause:
    """What a wait is about, beyond what the rules of turns know."""

    shortage: str = ""
    """The memory that is missing, such as `6.1 GiB more on GPU 0`."""
    kept_by: Mapping[str, Keeper] = field(default_factory=dict)
    """What keeps each of the services that it waits for."""
    start: str = ""
    """Why its replica has room and does not start yet; empty for a wait for room."""


@dataclass(slots=True)
class Stopwatch:
    """The total time for which a condition has held."""

    seconds: float = 0.0
    _since: float | None = None

    def follow(self, now: float, *, runs: bool) -> None:
        """Add the time since the last call if it ran then."""
        self.seconds += 0.0 if self._since is None else now - self._since
        self._since = now if runs else None


class Claim:
    """Stands between KEDA and a service's replicas, and starts a replica only when it is granted room.

    Args:
        name: of the service.
        policy: its settings.
        scaling: KEDA's state, which forgets past demand when the service yields.
        replicas: its replicas.
        changed: called when the next decision may differ.
        activated: called when a waiting request, and not KEDA, wakes the service.
        announce: called with the notice for its gateway whenever that changes; empty for none.
        refuse: called with the reason why its waiting requests will get no replica.
        apportion: called with each replica's portion, by its name, before it starts and after each decision.
    """

    def __init__(
        self,
        name: str,
        policy: TurnPolicy,
        *,
        scaling: Scaling,
        replicas: ReplicaSet,
        changed: Callable[[], None],
        activated: Callable[[], None],
        announce: Callable[[str], None],
        refuse: Callable[[str], None],
        apportion: Callable[[Mapping[str, Portion]], None] = lambda portions: None,
    ) -> None:
        self.name = name
        self.amount = policy.accelerators
        self.vendor = policy.vendor
        self.among = frozenset[int]()
        """The accelerators that its replicas may have; empty for all."""
        self.wanted = 0
        """Replicas that KEDA asks for, without those that could not start and are no longer needed."""
        self.turn: Turn | None = None
        self.wait: Wait | None = None
        self.cause = Cause()
        self.on_standby = False
        """Whether it is a resident whose engine holds only its remains."""
        self.stalled = False
        """Whether its engine is unresponsive, or a stream is silent."""
        self.apportion = apportion
        self.replicas = replicas
        self._policy = policy
        self._size = policy.size
        self._former_needs: dict[str, Need] = {}
        """What each outdated replica takes, by its name."""
        self._wake: Option | None = None
        """What its resident lacks to wake."""
        self._options: Sequence[Option] = ()
        self._start_waits = Stopwatch()
        self._idle: float | None = None
        self._busy = self._is_heard = False
        self._scaling = scaling
        self._changed = changed
        self._activated = activated
        self._announce = announce
        self._refuse = refuse
        self._took_part = False
        self._closed = False
        self._retired = False
        self._activity = Activity()
        self._notice = ""
        self._held_since: float | None = None
        self._serving_since: float | None = None
        self._waiting_since: float | None = None
        self._start_seconds: float | None = None
        self._epoch = time.time() - asyncio.get_running_loop().time()

    @property
    def need(self) -> Need:
        """What each of its replicas takes."""
        policy = self._policy
        return Need(
            service=self.name,
            amount=self.amount,
            size=self._size,
            resident=policy.resident,
            host=policy.memory,
            share=policy.share,
            among=self.among,
        )

    @property
    def holdings(self) -> dict[str, Holding]:
        """What each replica that is not gone has, by its name."""
        need, devices = self.need, self.replicas.devices
        return {
            replica.name: Holding(
                need=self._former_needs.get(replica.name, need),
                devices=devices[replica.name],
                pinned=self.pinned,
                kept=self.keeper is not None and not need.resident,
                held=replica.queued or bool(replica.hold_reason),
                unlisted=not (need.resident or replica.has_hold),
                busy=self._busy,
            )
            for replica in self.replicas.replicas
        }

    def has_stated_size(self, *, on_host: bool) -> bool:
        """Tell whether the user has stated what it is counted with, on the host or on its accelerators."""
        size, planned = self._size or Size(), self._policy.size or Size()
        if not self._policy.has_given_size:
            return size.is_stated
        # `memory` says nothing of the host memory beside an accelerator.
        return (size.host == planned.host and not size.device) if on_host else size.device == planned.device

    @property
    def start_limit(self) -> float:
        """Seconds that a start may take."""
        return self._policy.start_limit

    @property
    def room_name(self) -> str:
        """What it takes, for messages."""
        return ACCELERATORS if self._size is None and self.vendor != Vendor.CPU else MEMORY

    @property
    def live(self) -> int:
        """Replicas that have not been told to stop."""
        return len(self.replicas.live)

    @property
    def staying(self) -> int:
        """Live replicas that no turn drains."""
        return self.turn.keeps if self.turn is not None and self.draining else self.live

    @property
    def further(self) -> int:
        """Live replicas beyond the first, and beyond those that it keeps without demand."""
        return max(0, self.live - max(1, self.minimum))

    @property
    def without_room(self) -> int:
        """Replicas that it wants beside those that it has."""
        return max(0, self.wanted - self.live) if self.live else 0

    @property
    def minimum(self) -> int:
        """Replicas that it keeps without demand."""
        return self._scaling.minimum

    @property
    def pinned(self) -> bool:
        """Whether a pin keeps its engine awake."""
        return self._scaling.pinned

    @property
    def keeper(self) -> Keeper | None:
        """Why it would not yield, if it wouldn't."""
        yields = self._policy.takes_turns or self._scaling.preloaded
        return self._scaling.keeper if yields else Keeper.NO_TURNS

    @property
    def draining(self) -> bool:
        """Whether its turn waits for the gateway to confirm the drain."""
        return self.turn is not None and self.turn.drain and self.turn.stopped_at is None

    @property
    def pending(self) -> bool:
        """Whether it would start a replica in free room, although that replica starts no turn."""
        return (
            self.wanted > self.live and self.turn is None and self._waiting_since is None and not self._closed
        )

    @property
    def needs_free_room(self) -> bool:
        """Whether it needs its first replica, and takes no turns to get one."""
        return self.pending and not self.live and not self._policy.takes_turns

    @property
    def needs_polling(self) -> bool:
        """Whether the decision depends on requests of which KEDA's stream would not tell."""
        # The stream reports only changes, so a request is no news while a lease or the last answer counts.
        waits = self.turn is not None or self.wait is not None or self._wake is not None
        return waits or (self._scaling.active and not self.live)

    @property
    def takes_part(self) -> bool:
        """Whether it has or wants room, or did so at the last decision."""
        return bool(self._took_part or self.wanted or self.replicas.replicas)

    def keep_to_its_cards(self, accelerators: Accelerators) -> None:
        """Limit its replicas to the accelerators that suit its model."""
        self.among = accelerators.among(self._policy.cards, self.vendor)

    def scale(self, wanted: int) -> None:
        """Take KEDA's count: surplus replicas stop at once, and missing ones wait for room."""
        least = 2 if self.replicas.outdated else 1  # the last outdated replica needs a successor beside it
        self.wanted = wanted = min(wanted, max(self.live, self._scaling.needed, least))
        if wanted < self.live:
            self.replicas.scale(wanted)
        if wanted != self.live or self.needs_polling:
            self._changed()

    def update(self, policy: TurnPolicy) -> None:
        """Take other settings, with the same number of accelerators."""
        if policy.size != self._policy.size:
            self._size = policy.size
        self._policy = policy
        self._changed()

    def keep_sizes(self) -> None:
        """Count the present replicas as now until they are gone, whatever size the next replicas have."""
        self._former_needs = {name: holding.need for name, holding in self.holdings.items()}

    def resize(self, size: Size) -> None:
        """Count its replicas with another size than the manifest's, until that is edited."""
        if self._size is not None:
            self._size = size

    def retire(self) -> None:
        """Ask for nothing any more. Waiting requests are left to a successor of the same name."""
        self._closed = self._retired = True
        self.wanted = 0

    def close(self) -> None:
        """Take no more turns. A gateway that is stopping can't confirm a drain, so none would end."""
        self._closed = True
        if not self.live and not self._retired:
            self._refuse("noctaya run is stopping, and starts no more models")

    def start_replica(self, node: str = HERE) -> None:
        """Start one more replica. `node` must have room for it."""
        self.replicas.scale(self.live + 1, devices=devices_of(node))

    @property
    def warm(self) -> bool:
        """Whether it is idle, and runs only because it is kept warm."""
        return self._scaling.warm and self._idle is not None

    def contender(self, now: float, room: MachineRoom, *, any_warm: bool) -> Contender:
        """The facts for the rules, after `observe`. `any_warm` says whether some service is `warm`."""
        policy, turn, holdings = self._policy, self.turn, self.holdings
        self._wake = next((room.wake_option(holdings[each.name]) for each in self.replicas.live), None)
        wakes = self._wake is not None and self._needs_engine
        waits = policy.takes_turns and (self._needs_replica or wakes) and not self._closed
        self._waiting_since = _since(self._waiting_since, now, holds=waits)
        if self._wake is not None:
            self._options = (self._wake,)
        else:
            self._options = room.options(self.need) if self.wanted > self.live else ()
        asked = (self._activity.wanted and not self.live) or self._scaling.scheduled > self.live or wakes
        # A further replica takes only free room.
        may_take_warm = self.live < max(1, self.minimum) and not (self._closed or self._scaling.preloaded)
        costs = {replica: cost for cost, replica in enumerate(self.replicas.in_stop_order)}
        return Contender(
            name=self.name,
            resource=RESOURCE,
            amount=self.amount,
            priority=policy.priority,
            waiting_since=self._waiting_since,
            asked=asked and not self._retired,
            pending=self.pending,
            takes_warm=any_warm and self.pending and may_take_warm,
            replicas=[
                Replica(
                    name=replica.name,
                    node=HERE,
                    uses=room.uses(holdings[replica.name]),
                    ready=replica.phase is ReplicaPhase.READY,
                    gone_by=replica.gone_by,
                    cost=costs.get(replica, 0),
                )
                for replica in self.replicas.replicas
            ],
            options=self._options,
            held_since=now if self._held_since is None else self._held_since,
            serving_since=self._serving_since,
            device_wait=self._start_waits.seconds,
            idle_since=self._idle,
            drained=self._is_heard and turn is not None and self._activity.drained == turn_id(turn),
            stalled=self.stalled,
            pinned=not (policy.takes_turns or self._scaling.preloaded) or self._scaling.scheduled > 0,
            warm=self.warm,
            minimum=self._scaling.minimum,
            borrowed=self.further if policy.takes_turns else 0,
            min_run=policy.min_run,
            yield_after_idle=0.0 if self._scaling.preloaded else policy.yield_after_idle,
            yield_timeout=policy.yield_timeout,
            max_wait=policy.max_wait,
            start_limit=policy.start_limit + self._start_waits.seconds,
        )

    def shortage(self, room: MachineRoom, node: str = "") -> str:
        """The memory that its next replica lacks, in words; empty for whole accelerators."""
        return "" if self._size is None else room.shortage(self._options, node)

    def follow(self, turn: Turn | None, wait: Wait | None, now: float) -> None:
        """Carry out its part of a decision: stop the replicas that have drained, and tell the gateway."""
        self.turn, self.wait = turn, wait
        self._took_part = bool(turn or wait or self.wanted or self.replicas.replicas or self._activity.wanted)
        if turn is None:
            self._scaling.resume()
        elif turn.drain and turn.stopped_at is not None:
            drained = [each for each in self.replicas.live if not turn.keeps or each.name in turn.replicas]
            if drained:
                self.wanted = self._scaling.yielded(keeps=turn.keeps)
                self.replicas.stop_drained(drained)
        notice = self._gateway_notice(now)
        if (text := "" if notice is None else notice.text()) != self._notice:
            self._notice = text
            self._announce(text)

    def status(self) -> TurnStatus | None:
        """Describe its turn or wait, as `status.turn` does in a cluster; None if it has neither."""
        turn, wait = self.turn, self.wait
        if turn is not None and turn.drain:
            return TurnStatus(
                state=TurnState.GIVING,
                services=[turn.taker],
                since=self._timestamp(turn.since),
                message=describe_turn(turn, room=self.room_name),
            )
        if wait is None:
            return None
        expected = expected_at(wait, start_seconds=self._start_seconds)
        return TurnStatus(
            state=TurnState.WAITING,
            services=list(wait.givers or wait.blockers)[:TURN_SERVICES],
            since=self._timestamp(wait.since),
            message=self._explain(wait, remedy=True),
            reason=wait.reason,
            expected_at=None if expected is None else self._timestamp(expected),
        )

    def explanation(self) -> str:
        """For whom and why it waits or yields, and about how long; empty if it does neither."""
        if (status := self.status()) is not None:
            now = datetime.fromtimestamp(self._epoch + asyncio.get_running_loop().time(), UTC)
            return turn_text(status.manifest(), now)
        if self.needs_free_room and self.cause.shortage:
            return f"needs {self.cause.shortage}, and takes no turns (scaling.turns: false)"
        return NO_TURNS if self.needs_free_room and self._size is None else ""

    @property
    def _needs_replica(self) -> bool:
        """Whether a waiting request, its minimum or a schedule needs a replica that it does not have."""
        needed = max(self._scaling.minimum, int(self._activity.wanted))
        return self.live < min(needed, self.wanted)

    @property
    def _needs_engine(self) -> bool:
        """Whether a request, a pin or a first start needs its resident awake, and it is not."""
        unready = not self.replicas.ready
        wanted = self._activity.wanted or self._scaling.scheduled > 0 or (unready and self.minimum > 0)
        return wanted and (self._activity.standby or self.on_standby or unready)

    def observe(self, activity: Activity | None, now: float) -> None:
        """Take the gateway's reading. Without one, the service counts as neither idle nor drained."""
        activity = None if self._retired else activity
        self._is_heard = activity is not None
        if activity is not None:
            self._activity = activity
            if activity.wanted and not self.wanted:
                self._scaling.resume()
                self.wanted = self._scaling.pushed(True, now=now)
                if self.wanted:
                    self._activated()
            elif not (self.live or activity.wanted or self._scaling.active or self._scaling.preloaded):
                self.wanted = self._scaling.start_anew()  # a cooldown keeps replicas, but starts none
        live, serves = self.live > 0, self.replicas.ready > 0
        self._held_since = _since(self._held_since, now, holds=live)
        if serves and self._serving_since is None and self._held_since is not None:
            self._serving_since, self._start_seconds = now, now - self._held_since
        elif not live:
            self._serving_since = None
        waits = self._waiting_since is not None or any(
            each.queued or each.hold_reason for each in self.replicas.live
        )
        if not live:
            self._start_waits = Stopwatch()
        self._start_waits.follow(now, runs=live and waits and self._serving_since is None)
        self._idle = self._idle_since(activity, now)
        self._busy = self._idle is None or now < self._idle + BUSY_SECONDS
        # The clock of the event loop stands still while the machine is suspended.
        if abs((epoch := time.time() - now) - self._epoch) > 1:
            self._epoch = epoch

    def _idle_since(self, activity: Activity | None, now: float) -> float | None:
        if activity is None or activity.busy:
            return None
        ended = None if activity.idle_seconds is None else now - activity.idle_seconds
        if self._held_since is None:
            return now if ended is None else ended
        if ended is not None and ended > self._held_since:
            return ended
        return self._held_since if self._serving_since is None else self._serving_since

    def _gateway_notice(self, now: float) -> TurnNotice | None:
        turn = self.turn
        if turn is not None and turn.drain:
            addresses = self.replicas.addresses(turn.replicas)
            # A drain without addresses would hold the requests for the replicas that stay.
            if turn.keeps and not addresses:
                return None
            return yielding_notice(turn, now, addresses=addresses, room=self.room_name)
        if self.wait is None or (self.replicas.ready and self._wake is None):
            return None
        if self.live and self._wake is None and not self.cause.start:
            return None
        notice = waiting_notice(self.wait, now, start_seconds=self._start_seconds, epoch=self._epoch)
        return notice.model_copy(update={"message": f"the model {self._explain(self.wait, remedy=False)}"})

    def _explain(self, wait: Wait, *, remedy: bool) -> str:
        cause, room = self.cause, self.room_name
        if cause.start:
            return cause.start
        text = describe_wait(wait, room=room)
        if remedy and wait.obstacle is Obstacle.KEPT and cause.kept_by:
            shown = list(cause.kept_by.items())[:MAX_NAMES]
            text = f"waits for the {room} of " + ", ".join(f"{name} (kept by {by})" for name, by in shown)
            remedies = [f"`noctaya unpin {name} --local`" for name, by in shown if by is Keeper.PIN][:1]
            remedies += ["a run with more --accelerators"] if self._size is None else []
            text += f"; {' or '.join(remedies)} makes room" if remedies else ""
        return f"needs {cause.shortage}, and {text}" if cause.shortage else text

    def _timestamp(self, moment: float) -> str:
        return time_text(datetime.fromtimestamp(round(self._epoch + moment), UTC))


def _since(since: float | None, now: float, *, holds: bool) -> float | None:
    """Since when a condition has held; None if it does not hold."""
    return (now if since is None else since) if holds else None

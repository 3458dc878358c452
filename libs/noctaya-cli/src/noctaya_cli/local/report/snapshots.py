"""Snapshots of one service for people and commands, from the same facts and judgment as a look."""

from dataclasses import dataclass
from typing import Any

from noctaya_api.v1alpha1.llmservice_repair import RepairState, RepairStep

from noctaya_cli.local.facts.facts import Facts, News, Repair
from noctaya_cli.local.journal.timeline import TimelineRecorder
from noctaya_cli.local.judge.judgment import judge
from noctaya_cli.local.memory.gauge import Gauge
from noctaya_cli.local.observe.observer import Observer
from noctaya_cli.local.report.status import ServiceStatus
from noctaya_cli.local.report.usage import UsageRecorder
from noctaya_cli.local.scaling.rotation import Rotation
from noctaya_cli.local.scaling.supervision import Supervision


@dataclass(slots=True, kw_only=True)
class Snapshots:
    """Adds to the facts what only people want to know: history, sizes and usage."""

    url: str
    observer: Observer
    timelines: TimelineRecorder
    usage: UsageRecorder
    rotation: Rotation | None
    gauge: Gauge | None
    supervision: Supervision | None
    _kept: ServiceStatus | None = None
    _kept_at: int = 0
    """The number of wakes before that snapshot."""

    def take(self) -> ServiceStatus:
        """Return the present state. While the service rests, that is the same object."""
        inbox, kept = self.observer.inbox, self._kept
        if kept is not None and self._kept_at == inbox.wakes and not self._has_other_capacity(kept):
            return kept
        status = self._status(self.observer.facts(News()))
        self._kept, self._kept_at = status if inbox.rests else None, inbox.wakes
        return status

    def forget(self) -> None:
        """Take the next snapshot anew, although nothing has woken the service."""
        self._kept = None

    def _has_other_capacity(self, status: ServiceStatus) -> bool:
        if self.rotation is None or status.needs is None:
            return False
        return status.needs.capacity is not self.rotation.limits.capacity

    def _status(self, facts: Facts) -> ServiceStatus:
        judgment, claim = judge(facts), self.observer.claim
        name, live, stats = facts.plan.name, facts.live, facts.gateway.stats
        without_room = 0 if claim is None else claim.without_room
        asked_at = self.observer.watch.asked_at
        return ServiceStatus(
            plan=facts.plan,
            url=self.url,
            phase=judgment.phase,
            reason=judgment.reason,
            ready=len(facts.ready),
            wanted=len(live) + without_room,
            listed=stats,
            activation=self.timelines.last(name),
            schedule=facts.override.schedule_status,
            turn=None if claim is None else claim.status(),
            needs=self.rotation.needs(claim) if self.rotation and claim else None,
            measured_size=None if self.gauge is None else self.gauge.measured,
            replica_names=tuple(each.name for each in facts.replicas),
            pids=tuple(each.pid for each in facts.replicas if each.pid is not None),
            without_room=without_room,
            load_seconds={each.name: each.load_seconds for each in live},
            routed=facts.orders.has_opened,
            keep=facts.override.keep,
            stop=facts.stop.state if facts.stop else None,
            prewarm=facts.prewarm,
            failure=facts.failure,
            trouble=judgment.trouble,
            cpu_line=next((each.cpu_line for each in live if each.cpu_line), ""),
            standby=facts.gateway.standby if live else None,
            policy_pending=bool(self.supervision and stats and asked_at < self.supervision.policy_from),
            former=self.timelines.former(name),
            events=self.timelines.events(name),
            update=facts.orders.update,
            repair=_repair_fields(facts.repair),
            usage=self.usage.manifest(name),
        )


def _repair_fields(repair: Repair) -> dict[str, Any] | None:
    """`status.repair` as JSON; None before the first replacement."""
    if (last := repair.last) is None:
        return None
    return {
        "state": RepairState.REPAIRED if repair.awaits_answer_since is None else RepairState.STARTING,
        "steps": [RepairStep.POD],
        "since": last.time,
        "message": last.message,
        "replaced": last.manifest(),
    }

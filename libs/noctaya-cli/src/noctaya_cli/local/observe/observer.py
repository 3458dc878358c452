"""Reads the facts of a look from the running parts of a service. It waits for nothing and changes nothing."""

from dataclasses import dataclass
from datetime import UTC, datetime

from noctaya_cli.local.directory.request_files import RequestFiles
from noctaya_cli.local.facts.facts import (
    Demand,
    Facts,
    FileFacts,
    GatewayFacts,
    News,
    ReplicaFacts,
    Stop,
    TurnFacts,
)
from noctaya_cli.local.gateway.process import Gateway
from noctaya_cli.local.observe.failures import FailureWatch
from noctaya_cli.local.observe.file_watch import FileWatch
from noctaya_cli.local.observe.gateway_watch import GatewayWatch
from noctaya_cli.local.observe.inbox import Inbox
from noctaya_cli.local.plan.scaling_policy import Scaling
from noctaya_cli.local.replicas.replica import Replica, ReplicaPhase
from noctaya_cli.local.replicas.replica_set import ReplicaSet
from noctaya_cli.local.scaling.claim import Claim
from noctaya_cli.local.scaling.overrides import OverrideClock, Stopper


@dataclass(frozen=True, slots=True, kw_only=True)
class Observer:
    """The sources of one service's facts."""

    inbox: Inbox
    replicas: ReplicaSet
    failures: FailureWatch
    gateway: Gateway
    watch: GatewayWatch
    file_watch: FileWatch
    scaling: Scaling
    claim: Claim | None
    clock: OverrideClock
    stopper: Stopper
    requests: RequestFiles
    stall_timeout: str | None

    def facts(self, news: News) -> Facts:
        """Read the present state."""
        replicas = tuple(map(facts_of, self.replicas.replicas))
        files, scaling, stopper = self.file_watch, self.scaling, self.stopper
        return Facts(
            now=datetime.now(UTC),
            orders=self.inbox.orders,
            override=self.clock.override,
            news=news,
            replicas=replicas,
            gateway=self._gateway(),
            files=FileFacts(holds=files.holds, problem=files.problem, awaits_adapters=files.awaits_adapters),
            demand=Demand(is_active=scaling.active, replicas=scaling.replicas, minimum=scaling.minimum),
            turn=self._turn(),
            stop=None if stopper.state is None else Stop(stopper.state, stopper.notice),
            failure=self.failures.last,
            repair=self.failures.repair,
            has_command_files=not replicas and self.requests.are_waiting(),
        )

    def _gateway(self) -> GatewayFacts:
        return GatewayFacts(
            stats=self.watch.stats,
            standby=self.watch.standby,
            had_device=self.watch.had_device,
            silent_seconds=self.gateway.slow_seconds,
            is_stopping=self.gateway.stopping,
            stall_timeout=self.stall_timeout,
        )

    def _turn(self) -> TurnFacts:
        if (claim := self.claim) is None:
            return TurnFacts()
        return TurnFacts(
            takes_part=claim.takes_part,
            is_giving=claim.turn is not None,
            is_draining=claim.draining,
            explanation=claim.explanation(),
            notice=self.inbox.turn_notice,
        )


def facts_of(replica: Replica) -> ReplicaFacts:
    """Read the present state of a replica."""
    return ReplicaFacts(
        name=replica.name,
        address=replica.address,
        pid=replica.pid,
        is_live=not replica.stopping,
        is_ready=replica.phase is ReplicaPhase.READY,
        was_ready=replica.was_ready,
        ready_at=replica.ready_at,
        is_routable=replica.routable,
        is_outdated=replica.is_outdated,
        is_backing_off=replica.phase is ReplicaPhase.BACKOFF,
        is_crash_looping=replica.crash_looping,
        load_seconds=replica.load_seconds,
        unresponsive=replica.unresponsive,
        busy_limit=replica.busy_limit,
        case=replica.case,
        cpu_line=replica.cpu_line,
    )

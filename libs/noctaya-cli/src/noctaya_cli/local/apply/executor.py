"""Carries a decision out: on the gateway's files, the supervisor, KEDA, the turns and the replicas."""

from dataclasses import dataclass, replace

from noctaya_cli.local.decide.decision import Bounds, Decision
from noctaya_cli.local.decide.repair import Replacement
from noctaya_cli.local.directory.gateway_files import GatewayFiles
from noctaya_cli.local.facts.facts import Facts
from noctaya_cli.local.judge.examination import Examination
from noctaya_cli.local.judge.judgment import Judgment
from noctaya_cli.local.memory.gauge import Gauge
from noctaya_cli.local.observe.failures import FailureWatch
from noctaya_cli.local.observe.inbox import Inbox
from noctaya_cli.local.plan.scaling_policy import Scaling
from noctaya_cli.local.plan.service_plan import ServicePlan
from noctaya_cli.local.replicas.replica_set import ReplicaSet
from noctaya_cli.local.scaling.claim import Claim
from noctaya_cli.local.scaling.keda import Keda, Scaler
from noctaya_cli.local.scaling.rotation import Rotation
from noctaya_cli.local.scaling.supervision import Holds, Supervision


@dataclass(frozen=True, slots=True, kw_only=True)
class Executor:
    """The parts of one service that a look changes. `rotation` and `claim` are None if no room is counted."""

    inbox: Inbox
    files: GatewayFiles
    replicas: ReplicaSet
    failures: FailureWatch
    scaling: Scaling
    keda: Keda
    rotation: Rotation | None
    claim: Claim | None
    gauge: Gauge | None
    supervision: Supervision | None
    holds: Holds

    @property
    def is_written(self) -> bool:
        """Whether no file waits for another try."""
        return self.files.are_written and (self.supervision is None or self.supervision.is_settled)

    @property
    def waits_for_room(self) -> bool:
        """Whether the service needs a replica for which there is no room yet."""
        return self.rotation is not None and self.claim is not None and self.rotation.waits(self.claim)

    def outdate_replicas(self, plan: ServicePlan) -> None:
        """Mark the replicas that don't run the engine of an edit, and forget how they have failed."""
        self.files.forget_failures()
        self.failures.engine_changed()
        for replica in self.replicas.replicas:
            replica.is_outdated = not replica.runs(plan.container)
        if self.claim is not None:
            self.claim.keep_sizes()

    def adopt(self, plan: ServicePlan, *, scaler: Scaler) -> None:
        """Give the parts the plan of an edit. The next look sets the bounds that follow from it."""
        self.replicas.update(plan.container)
        self.scaling.update(plan.scaling)
        self.keda.scaler = scaler
        if self.supervision is not None and plan.standby is not None:
            self.supervision.plan = plan.standby

    def give_back(self) -> None:
        """Leave the turns and free the supervisor's port, when all replicas are gone."""
        if self.rotation is not None and self.claim is not None:
            self.rotation.leave(self.claim)
        if self.supervision is not None:
            self.supervision.close()

    def apply(self, facts: Facts, judgment: Judgment, decision: Decision) -> None:
        """Make the changes, beginning with those that requests wait for. Raises PortUnavailable."""
        self._tell_gateway(decision)
        self._tell_scaling(facts, judgment, decision)
        if decision.bounds is not None:
            self._set_bounds(facts.plan, decision.bounds)
        if judgment.examination is not None:
            self._note_verdicts(judgment.examination)
        if decision.repair is not None:
            self.failures.repair = decision.repair.remembered
            if decision.repair.replacement is not None:
                self._replace(decision.repair.replacement)
        if decision.refills:
            self._scale(self.scaling.replicas)
        if decision.rolls:
            self.replicas.stop_outdated(
                awaits_replica=facts.orders.awaits_proof or self._successor_has_room()
            )
        if facts.news.has_reading:
            self._catch_up(facts)

    def _tell_gateway(self, decision: Decision) -> None:
        self.files.endpoints(decision.endpoints)
        if decision.notice is not None:
            self.files.notice(decision.notice)
        if decision.ends_pause:
            self.files.end_pause()
        if decision.forgets_failures:
            self.files.forget_failures()
        for refusal in decision.refusals:
            self.files.refuse(refusal.reason, restart_in=refusal.restart_in)

    def _tell_scaling(self, facts: Facts, judgment: Judgment, decision: Decision) -> None:
        self.scaling.resident = bool(facts.ready)
        if self.claim is not None:
            self.claim.on_standby = judgment.is_on_standby
            self.claim.stalled = judgment.trouble is not None and judgment.trouble.stalls
        if decision.asks_for_turns and self.rotation is not None:
            self.rotation.changed()

    def _set_bounds(self, plan: ServicePlan, bounds: Bounds) -> None:
        if self.supervision is not None:
            self.supervision.preload = plan.preload
            self.supervision.write_policy(bounds.override)
        if self.claim is not None:
            memory = self.supervision.host_memory() if self.supervision else plan.turns.memory
            self.claim.update(replace(plan.turns, memory=memory))
        wanted_before = self.scaling.replicas
        wanted = self.scaling.schedule(
            bounds.minimum, asleep=bounds.is_held, pinned=bounds.pinned, yielding=bounds.is_yielding
        )
        self._scale(wanted)
        self.keda.poll_now()
        if wanted or wanted_before:
            self.inbox.wake()  # the phase depends on what is wanted

    def _note_verdicts(self, examination: Examination) -> None:
        self.replicas.note_answers(examination.stats)
        self.files.close_replicas(examination.closed)
        for replica in self.replicas.replicas:
            if (verdict := examination.verdicts.get(replica.name)) is None:
                continue
            if verdict.case != replica.case:
                self.inbox.wake()
            replica.case, replica.is_broken = verdict.case, verdict.is_broken

    def _replace(self, replacement: Replacement) -> None:
        replica = next(each for each in self.replicas.replicas if each.name == replacement.record.pod)
        self.failures.keep_replaced(replica, replacement.record)
        if replacement.suspects_memory and self.gauge is not None:
            self.gauge.retry_with_more_room(replica)
        replica.stop(drain=replacement.drain)

    def _scale(self, wanted: int) -> None:
        (self.claim or self.replicas).scale(wanted)

    def _successor_has_room(self) -> bool:
        """A successor that has no room needs that of the outdated replica, which then can't wait for it."""
        if self.claim is None or self.rotation is None or not self.claim.without_room:
            return False
        return self.rotation.free_node(self.claim) is not None

    def _catch_up(self, facts: Facts) -> None:
        """Write what a full disk has refused, and count the engines with what was measured."""
        self.files.retry()
        (self.supervision or self.holds).retry()
        if self.gauge is not None:
            self.gauge.look(facts.gateway.standby)

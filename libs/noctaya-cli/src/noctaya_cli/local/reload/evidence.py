"""What the replicas of one revision show, in the terms of `noctaya_core.update.states`."""

import secrets
from typing import Final

from noctaya_api.conditions import ObservationReason
from noctaya_api.messages import probe
from noctaya_api.messages.probe import Finding, Mode, Outcome, ProbeNotice
from noctaya_api.v1alpha1.llmservice_status import EngineFailure
from noctaya_core.turns import Obstacle
from noctaya_core.update.failure import FINAL_CRASHES, PROBE_FAILED, SILENT, Failure, describe_finding
from noctaya_core.update.states import Seen

from noctaya_cli.local.facts.ending import describe_ending, exit_code_of
from noctaya_cli.local.facts.failure import Failure as ProcessFailure
from noctaya_cli.local.plan.ports import LOOPBACK
from noctaya_cli.local.plan.service_plan import ServicePlan
from noctaya_cli.local.replicas.replica import Replica, ReplicaPhase
from noctaya_cli.local.report.status import failure_fields
from noctaya_cli.local.service import LocalService

ANSWER_LIMIT: Final = 600.0
"""The most seconds from ready to the probe's answer. It must end before the gateway lifts its bar."""
ROOM_GRACE: Final = 15.0
"""Seconds for which a revision may wait for memory that no model will give up."""
NO_ROOM: Final = "Unschedulable"


class Try:
    """One try of the revision that a service has now. Its outdated replicas are no part of it."""

    def __init__(self, service: LocalService) -> None:
        self.service = service
        self.plan = service.plan
        self._id = secrets.token_hex(8)
        self._earlier_failure = service.failures.last
        self._already_serving = {each.name for each in self.replicas if each.was_ready}
        self._names: set[str] = set()
        self._running_since: dict[str, float] = {}
        self._ready_since: dict[str, float] = {}

    @property
    def replicas(self) -> list[Replica]:
        """Its live replicas."""
        return [each for each in self.service.replicas.live if not each.is_outdated]

    @property
    def new_replicas(self) -> list[Replica]:
        """Those of its replicas that have not been serving since before it."""
        return [each for each in self.replicas if each.name not in self._already_serving]

    @property
    def finding(self) -> Finding:
        """The most telling outcome of its probes."""
        report = self.service.stats.probe if self.service.stats else None
        findings = report.findings.values() if report and report.id == self._id else ()
        order = Outcome.ANSWERED, Outcome.REFUSED, Outcome.FAILED, Outcome.PENDING, Outcome.SKIPPED
        return min(findings, key=lambda each: order.index(each.outcome), default=Finding())

    @property
    def client_paths(self) -> set[str]:
        """The probe's paths at which its replicas have answered clients."""
        reported = self.service.stats.client_paths if self.service.stats else {}
        return {path for each in self.replicas for path in reported.get(each.address, ())}

    def notice(self, mode: Mode, baseline: tuple[str, ...]) -> ProbeNotice:
        """Ask the gateway to probe its replicas."""
        endpoint = self.plan.endpoint
        # Clients wait until the run has seen the answer, so that no crash by their requests counts.
        barred = self.replicas if mode is Mode.PROVE else []
        if mode is Mode.COMPARE:
            barred = self.new_replicas  # the outcome decides which revision the waiting requests get
        return ProbeNotice(
            id=self._id,
            mode=mode,
            model=endpoint.served.name or self.plan.name,
            task=endpoint.served.task,
            baseline=baseline,
            hold_seconds=endpoint.activation_timeout,
            replicas=tuple(
                probe.Replica(id=each.name, host=LOOPBACK, port=each.port, ready=each.was_ready)
                for each in self.replicas
            ),
            proven=tuple(each.address for each in self.service.replicas.replicas if each.is_outdated),
            barred={each.name: each.address for each in barred},
        )

    def judge(self, now: float, *, needs_answer: bool, good: ServicePlan | None) -> Seen:
        """Say how far it has come. `good` is the last good revision."""
        replicas, finding = self.replicas, self.finding
        self._names.update(each.name for each in replicas)
        if needs_answer:
            has_served = finding.outcome not in {Outcome.PENDING, Outcome.FAILED}
        else:
            has_served = any(each.phase is ReplicaPhase.READY for each in replicas)
        if has_served:
            return Seen(served=True)
        if failure := self._crash() or _failed_probe(finding) or self._silence(now):
            return Seen(starting=True, failure=failure, held_accelerator=True)
        if good is not None and (failure := self._lack_of_room(good)):
            has_stopped_replica = self.service.plan.scaling.minimum > 0
            return Seen(starting=True, failure=failure, held_accelerator=has_stopped_replica)
        return Seen(starting=bool(replicas))

    def _crash(self) -> Failure | None:
        last = self.service.failures.last
        if last is None or last is self._earlier_failure or last.replica not in self._names:
            return None
        return _failure_of(last)

    def _silence(self, now: float) -> Failure | None:
        """Fail a start that has used up its time. A wait for a turn or a device doesn't count."""
        running = [each for each in self.replicas if each.pid is not None and not each.hold_reason]
        if self.service.preloadable.awaits_device:
            running = []
        self._running_since = {each.name: self._running_since.get(each.name, now) for each in running}
        limit = self.service.plan.endpoint.activation_timeout
        ready = (each.name for each in running if each.was_ready)
        self._ready_since = {name: self._ready_since.get(name, now) for name in ready}
        if now >= min(self._ready_since.values(), default=now) + ANSWER_LIMIT:
            message = "the new engine did not answer a test request"
            return Failure(PROBE_FAILED, message, may_pass=True, probe_status=SILENT)
        for replica in running:
            if now >= self._running_since[replica.name] + limit:
                message = f"the new engine did not answer within {limit:g} s"
                if replica.was_ready:
                    return Failure(PROBE_FAILED, message, may_pass=True, probe_status=SILENT)
                return Failure(ObservationReason.START_FAILED, message, may_pass=True)
        return None

    def _lack_of_room(self, good: ServicePlan) -> Failure | None:
        claim = self.service.preloadable.claim
        if claim is None or claim.live or _need(good) == _need(self.plan):
            return None
        is_kept_out = claim.wait is not None and claim.wait.obstacle is Obstacle.KEPT
        if not (is_kept_out or claim.needs_free_room):
            return None
        message = f"the new engine needs {claim.room_name} that other models keep"
        return Failure(NO_ROOM, message, may_pass=True, grace=ROOM_GRACE)


def _need(plan: ServicePlan) -> tuple[object, ...]:
    return plan.turns.size, plan.turns.accelerators, plan.turns.cards


def _failed_probe(finding: Finding) -> Failure | None:
    if finding.outcome is not Outcome.FAILED:
        return None
    return Failure(
        PROBE_FAILED,
        describe_finding(finding),
        may_pass=True,
        probe_status=finding.status,
        missed=finding.missed,
    )


def _failure_of(ended: ProcessFailure) -> Failure:
    verb = "failed:" if exit_code_of(ended.ending) is None else "ended with"
    return Failure(
        ObservationReason.CRASH_LOOP_BACK_OFF,
        f"the new engine {verb} {describe_ending(ended.ending)}",
        engine=EngineFailure.model_validate(failure_fields(ended)) if ended.said else None,
        may_pass=ended.cause is None or ended.cause.name not in FINAL_CRASHES,
    )

"""One pass over one service. `_pass` makes four values, and no stage changes an earlier one.

    intent     the revision that should run, and its plan      intent/intent.py
    facts      what was read                                   facts/facts.py, read by observe/observer.py
    judgment   what the facts mean                             judge/judgment.py
    decision   the writes, and then the status and notices     decide/decision.py, report/report.py

A pass that fails names its step in the status. After an error of the API server it is retried with backoff;
after a refusal it runs again when the service, a runtime or the object in the way changes. In both cases
`_frontend_pass` keeps the gateways up to date in front of the engine as it is.
"""

from __future__ import annotations

import logging
from collections import Counter
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Final

from noctaya_api.conditions import ConditionType
from noctaya_api.v1alpha1.llmservice_status import LLMServiceStatus

from noctaya_operator.apply.admission import Admission
from noctaya_operator.apply.executor import Executor
from noctaya_operator.apply.orphans import adopt_for_service
from noctaya_operator.cluster.conditions import stalls_in, stored_status
from noctaya_operator.decide.decision import (
    FOREIGN_RETRY,
    Changes,
    ClaimChange,
    Decision,
    Refusal,
    decide,
    decide_frontend,
)
from noctaya_operator.decide.standby import turning_on
from noctaya_operator.decide.writes import leave_dns, new_jobs
from noctaya_operator.facts.facts import Facts
from noctaya_operator.intent.choice import UpdateRefused
from noctaya_operator.intent.intent import Intent, intend, intend_frontend
from noctaya_operator.intent.planner import Planner
from noctaya_operator.judge.admission import PodRefusal
from noctaya_operator.judge.judgment import judge, judge_frontend
from noctaya_operator.kube.controller import DONE, Result
from noctaya_operator.kube.errors import AlreadyExists, ApiError
from noctaya_operator.kube.objects import Key, Object, condition_of, deleting, key_of
from noctaya_operator.observe.catalogs import RuntimeChanges
from noctaya_operator.observe.observer import Observer
from noctaya_operator.plan.error import PlanError, StepFailed
from noctaya_operator.plan.frontend import FrontendPlan
from noctaya_operator.plan.revision import Update
from noctaya_operator.plan.service import ServicePlan
from noctaya_operator.plan.turns import TurnOrders
from noctaya_operator.report.report import PassReport, report_decision, report_refusal
from noctaya_operator.report.status import unforeseen
from noctaya_operator.stops import Stops
from noctaya_operator.trials import Trials
from noctaya_operator.watched import Watched, soonest

log = logging.getLogger(__name__)

MAX_FAILED_PASSES: Final = 3
"""Failed passes in a row before the status reports a transient error or a bug."""


@dataclass(frozen=True, kw_only=True)
class ServiceReconciler:
    """Reconciles LLMServices."""

    planner: Planner
    observer: Observer
    executor: Executor
    admission: Admission
    referee: Callable[[Key], TurnOrders]
    stops: Stops
    trials: Trials
    changes: RuntimeChanges
    _failures: Counter[Key] = field(default_factory=Counter)

    async def reconcile(self, key: Key) -> Result:
        """Make one pass. Raises `ApiError` when it is to be retried."""
        service = self.executor.reporter.writer.newest(key)
        if service is None or deleting(service):
            return self._forget(key)
        try:
            with self.changes.reporting(key):
                return await self._pass(service)
        except ApiError:
            raise
        except Exception as error:
            await self._report_bug(service, error)
            raise

    async def _pass(self, service: Object) -> Result:
        update = None
        held = None
        try:
            await adopt_for_service(service, self.observer.caches, self.observer.live, self.executor.writer)
            watched = self.observer.watched(service)
            if await self.observer.is_namespace_deleted(watched):
                await self.executor.write(Changes(dry_runs=(), writes=leave_dns(watched), held=None))
                return DONE

            # The spec's revision should run, or the last good one while an update can't.
            intent = intend(watched, self.planner)
            update = intent.update
            self._track_move(watched, intent)

            # All reads from nodes, Events, logs and gateways happen here.
            facts = await self.observer.facts(watched, intent, self._turn_orders(watched))

            # Failures are recognised here, and each gets its sentence in the file that recognises it:
            #   the state of a container, a Pod or a claim    cluster/symptoms.py
            #   a line in the log of an engine that crashed   noctaya_core/engine/errors.py
            #   a replica that runs, but doesn't serve        judge/outage.py
            #   a replica that fails a probe after errors     judge/examination.py
            #   a new revision that is too slow or silent     judge/start.py
            #   a copy of the cache that is not made          judge/copies/filling.py
            # judge/diagnosis.py blames a failed start on the weights, the kernels or the node.
            judgment = judge(facts)

            # Remedies are chosen here:
            #   a repair of what is blamed                    decide/repair/steps.py
            #   a new Pod for one in `judgment.broken`        decide/repair/broken.py
            #   another copy of the cache                     decide/copies/steps.py
            #   a rollback                                    decide/update/evidence.py
            #   a start or a stop by KEDA                     decide/precedence.py
            may_begin_trial = self.trials.may_begin(facts)
            decision = decide(facts, judgment, may_begin_trial=may_begin_trial)
            held = decision.held
            self.observer.census.expect(new_jobs(decision.writes), facts.now)
            await self.executor.write(decision)

            # Admission can only be asked about workloads that are written. So its refusal is judged late,
            # and of that second decision only the report counts, on which the next pass acts.
            denied, ask_again = await self._ask_admission(facts, decision)
            if denied is not None:
                decision = decide(facts, judge(facts, denied), may_begin_trial=may_begin_trial)
            if isinstance(decision, Refusal):
                raise decision.error
            if isinstance(decision, ClaimChange):
                return Result(requeue_after=0)  # the next pass plans with the other claim, and reports

            # The list in report/status.py picks the sentence for each condition, and the lists in
            # report/notices.py pick what waiting clients hear.
            report = report_decision(facts, decision)
            await self.executor.publish(report)
            return self._result(report, ask_again)
        except PlanError as error:
            update = error.update if isinstance(error, UpdateRefused) else update
            return self._result(await self._frontend_pass(service, error, update, held=held))
        except StepFailed as failure:
            return await self._step_failed(service, failure, update, held=held)

    async def _frontend_pass(
        self, service: Object, error: PlanError | StepFailed, update: Update | None, *, held: bool | None
    ) -> PassReport:
        """Report a step that can't be done, and bring keys, moves, pauses and turns to the service anyway."""
        watched = self.observer.watched(service)
        _, document = self.observer.gateways.document(service)
        intent = intend_frontend(watched, document, self.planner, error)
        self._track_move(watched, intent)
        facts = await self.observer.frontend_facts(watched, intent, self._turn_orders(watched))
        self.trials.may_begin(facts)  # a refused service leaves the queue
        decision = decide_frontend(facts, judge_frontend(facts), error, update, held=held)
        transient = await self.executor.write_each(decision)
        report = report_refusal(facts, decision, error)
        await self.executor.publish(report)
        if transient is not None:
            raise transient
        return report

    def _track_move(self, watched: Watched, intent: Intent[ServicePlan] | Intent[FrontendPlan]) -> None:
        """Note the step between gateways before anything is awaited, so that no delivery goes unnoticed."""
        if (gateway := watched.membership.gateway) is not None:
            self.observer.gateways.track(
                key_of(watched.service),
                gateway.name,
                servable=intent.move.servable,
                awaits_delivery=intent.move.awaits_delivery or turning_on(watched, intent.plan),
            )

    def _turn_orders(self, watched: Watched) -> TurnOrders:
        return self.stops.orders(watched, self.referee(key_of(watched.service)))

    async def _ask_admission(self, facts: Facts, decision: Changes) -> tuple[PodRefusal | None, float | None]:
        return await self.admission.of_service(facts) if isinstance(decision, Decision) else (None, None)

    def _result(self, report: PassReport, ask_again: float | None = None) -> Result:
        """End a pass. A status that the API server has refused must not make the next pass spin."""
        key = key_of(report.service)
        del self._failures[key]
        stored = self.executor.reporter.writer.newest(key) or {}
        delay = soonest(report.requeue_after, ask_again)
        if delay == 0 and report.status.update is not None:
            update = stored_status(LLMServiceStatus, stored).update
            delay = 0 if update and update.state is report.status.update.state else FOREIGN_RETRY
        if condition_of(stored, ConditionType.STALLED):
            delay = soonest(delay, stalls_in(report.status.conditions, self.observer.now()))
        return Result(requeue_after=delay)

    async def _step_failed(
        self, service: Object, failure: StepFailed, update: Update | None, *, held: bool | None
    ) -> Result:
        error = failure.error
        if any(cause.get("reason") == "NamespaceTerminating" for cause in error.details.get("causes") or ()):
            return DONE
        if self._keeps_failing(service) or not (error.transient or isinstance(error, AlreadyExists)):
            await self._frontend_pass(service, failure, update, held=held)
        raise error

    async def _report_bug(self, service: Object, error: Exception) -> None:
        if not self._keeps_failing(service):
            return
        try:
            status = unforeseen(service, error, now=self.observer.now())
            await self.executor.publish(PassReport(service=service, status=status))
        except Exception:
            log.exception("the status of %s can't report an error", key_of(service))

    def _keeps_failing(self, service: Object) -> bool:
        """Count a failed pass; True from `MAX_FAILED_PASSES` in a row on."""
        self._failures[key_of(service)] += 1
        return self._failures[key_of(service)] >= MAX_FAILED_PASSES

    def _forget(self, key: Key) -> Result:
        del self._failures[key]
        for part in (self.changes, self.stops, self.trials, self.observer, self.executor.reporter):
            part.forget(key)
        return DONE

"""One pass over one service: observe, decide, carry out.

A pass that fails names its step in the status. After an error of the API server it is retried with backoff;
after a refusal it runs again when the service, a runtime or the object in the way changes. In both cases a
second, smaller pass keeps the frontend up to date in front of the engine as it is.
"""

from __future__ import annotations

import logging
from collections import Counter
from dataclasses import replace
from typing import Final, TypeVar

from noctaya_api.conditions import ConditionType, StepReason
from noctaya_api.v1alpha1.llmservice_status import LLMServiceStatus

from noctaya_operator.apply.executor import Executor
from noctaya_operator.apply.orphans import adopt_for_service
from noctaya_operator.decide.move import decide_move
from noctaya_operator.decide.standby import turning_on
from noctaya_operator.decide.update.choice import UpdateRefused
from noctaya_operator.decision import (
    FOREIGN_RETRY,
    Decision,
    decide,
    decide_frontend,
    refuse,
    with_refused_update,
)
from noctaya_operator.judge.conditions import stalls_in, stored_status
from noctaya_operator.kinds import SCALED_OBJECTS
from noctaya_operator.kube.controller import DONE, Result
from noctaya_operator.kube.errors import AlreadyExists, ApiError, BadRequest, Forbidden, Invalid
from noctaya_operator.kube.objects import Key, Object, condition_of, deleting, key_of
from noctaya_operator.observe.admission import Admission
from noctaya_operator.observe.observer import Observer
from noctaya_operator.observe.runtime_changes import RuntimeChanges
from noctaya_operator.plan.error import BeingRecreated, PlanError, StepFailed
from noctaya_operator.plan.revision import Update
from noctaya_operator.report.status import unforeseen
from noctaya_operator.snapshot import FrontendSnapshot, Snapshot, soonest

log = logging.getLogger(__name__)

MAX_FAILED_PASSES: Final = 3
"""Failed passes in a row before the status reports a transient error or a bug."""

S = TypeVar("S", bound=FrontendSnapshot)


class ServiceReconciler:
    """Reconciles LLMServices."""

    def __init__(
        self, observer: Observer, executor: Executor, admission: Admission, changes: RuntimeChanges
    ) -> None:
        self._changes = changes
        self._admission = admission
        self._observer = observer
        self._executor = executor
        self._failures: Counter[Key] = Counter()

    async def reconcile(self, key: Key) -> Result:
        """One pass. Raises `ApiError` when it is to be retried."""
        service = self._executor.reporter.newest(key)
        if service is None or deleting(service):
            return self._forget(key)
        try:
            with self._changes.reporting(key):
                return await self._pass(service)
        except ApiError:
            raise
        except Exception as error:
            await self._report_bug(service, error)
            raise

    async def _pass(self, service: Object) -> Result:
        held = None
        update = None
        try:
            await adopt_for_service(
                service, self._observer.caches, self._observer.live, self._executor.writer
            )
            cached = self._moved(self._observer.from_caches(service))
            update = cached.update
            snapshot = await self._observer.complete(cached)
            decision = decide(snapshot)
            held = decision.held
            await self._executor.write(decision)
            if not decision.refused:
                decision = await self._with_admission(snapshot, decision)
                await self._executor.carry_out(decision)
        except PlanError as error:
            update = error.update if isinstance(error, UpdateRefused) else update
            decision = self._refusal(service, error.reason, error.message, held=held)
            decision = replace(decision, awaits_deletion=isinstance(error, BeingRecreated))
        except StepFailed as failure:
            return await self._step_failed(service, failure, update, held=held)
        if decision.refused:
            decision = await self._keep_frontend(decision, update, is_final=not decision.awaits_deletion)
        del self._failures[key_of(service)]
        return Result(requeue_after=soonest(self._requeue_after(decision), self._stalls_in(decision)))

    def _requeue_after(self, decision: Decision) -> float | None:
        """A new state of an update asks for a pass at once, which would spin if its status was refused."""
        update = decision.status.update
        if update is None or decision.requeue_after != 0:
            return decision.requeue_after
        stored = stored_status(
            LLMServiceStatus, self._executor.reporter.newest(key_of(decision.service)) or {}
        )
        return 0 if stored.update and stored.update.state is update.state else FOREIGN_RETRY

    async def _with_admission(self, snapshot: Snapshot, written: Decision) -> Decision:
        """Decide the rest of the pass, with what admission says about the stored workloads."""
        refusal, due = await self._admission.of_service(snapshot)
        decision = written if refusal is None else decide(replace(snapshot, pod_refusal=refusal))
        return replace(decision, dry_runs=(), writes=(), requeue_after=soonest(decision.requeue_after, due))

    def _stalls_in(self, decision: Decision) -> float | None:
        """Seconds until the service is Stalled; None also if the API server has refused its status."""
        stored = condition_of(self._executor.reporter.newest(key_of(decision.service)), ConditionType.STALLED)
        return stalls_in(decision.status.conditions, self._observer.now()) if stored else None

    def _moved(self, cached: S) -> S:
        """The snapshot with the next step between gateways.

        The step is tracked before anything is awaited, so that no delivery of a document goes unnoticed.
        """
        move, gateway = decide_move(cached), cached.membership.gateway
        if gateway is not None:
            self._executor.gateways.track(
                key_of(cached.service),
                gateway.name,
                servable=move.servable,
                awaits_delivery=move.awaits_delivery or turning_on(cached),
            )
        return move.snapshot

    async def _step_failed(
        self, service: Object, failure: StepFailed, update: Update | None, *, held: bool | None
    ) -> Result:
        error = failure.error
        if any(cause.get("reason") == "NamespaceTerminating" for cause in error.details.get("causes") or ()):
            return DONE
        if self._keeps_failing(service) or not (error.transient or isinstance(error, AlreadyExists)):
            refusal = self._refusal(service, failure.reason, str(failure), held=held)
            is_final = isinstance(error, BadRequest | Forbidden | Invalid)
            await self._keep_frontend(refusal, update, is_final=is_final)
        raise error

    def _refusal(self, service: Object, reason: StepReason, message: str, *, held: bool | None) -> Decision:
        attached = self._observer.caches.get(SCALED_OBJECTS, key_of(service)) is not None
        return replace(
            refuse(service, reason, message, attached=attached, now=self._observer.now()), held=held
        )

    async def _keep_frontend(self, refusal: Decision, update: Update | None, *, is_final: bool) -> Decision:
        """Report a refusal, and bring keys, moves, pauses and turns to the service all the same."""
        cached = self._moved(self._observer.frontend_from_caches(refusal.service))
        decision = decide_frontend(await self._observer.complete_frontend(cached), refusal)
        decision = with_refused_update(decision, update, is_final=is_final, now=cached.now)
        await self._executor.carry_out_each(decision)
        return decision

    async def _report_bug(self, service: Object, error: Exception) -> None:
        if not self._keeps_failing(service):
            return
        try:
            status = unforeseen(service, error, now=self._observer.now())
            await self._executor.carry_out(Decision(service=service, status=status))
        except Exception:
            log.exception("the status of %s can't report an error", key_of(service))

    def _keeps_failing(self, service: Object) -> bool:
        """Count a failed pass; True from `MAX_FAILED_PASSES` in a row on."""
        self._failures[key_of(service)] += 1
        return self._failures[key_of(service)] >= MAX_FAILED_PASSES

    def _forget(self, key: Key) -> Result:
        del self._failures[key]
        self._changes.forget(key)
        observer = self._observer
        observer.stops.forget(key)
        observer.trials.forget(key)
        observer.meter.forget(key)
        observer.key_files.forget(key)
        observer.probes.forget(key)
        for part in (observer.progress, observer.activations, observer.gateways, self._executor.reporter):
            part.forget(key)
        return DONE

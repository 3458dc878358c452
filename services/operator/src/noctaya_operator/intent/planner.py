"""Parses and plans services. Most passes follow a change of Pods, so they reuse the last plan."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Final, NamedTuple, Protocol

from noctaya_api.conditions import StepReason
from noctaya_api.v1alpha1 import InferenceRuntime, LLMService
from noctaya_core.scaling.override import Override
from pydantic import ValidationError

from noctaya_operator.defaults import Defaults
from noctaya_operator.intent.choice import Choice, caught_up, choose
from noctaya_operator.intent.jobs import with_own_job
from noctaya_operator.kube.objects import Key, Object, key_of, metadata_of
from noctaya_operator.plan.adapter_record import AdapterRecord, stored_record
from noctaya_operator.plan.download import JobState, job_state
from noctaya_operator.plan.error import PlanError, explain
from noctaya_operator.plan.frontend import override_of
from noctaya_operator.plan.prewarm import Precedent, find_precedent
from noctaya_operator.plan.revision import Record, has_update_policy, record_of
from noctaya_operator.plan.service import ServicePlan, plan_service
from noctaya_operator.watched import Watched, pods_of

MAX_PLANS: Final = 256
"""Most services rest, so keeping more would cost memory and save little."""


class Runtimes(Protocol):
    """The cluster's InferenceRuntimes."""

    def all(self) -> Sequence[InferenceRuntime]:
        """List those that can be used."""

    @property
    def broken(self) -> Mapping[str, str]:
        """Why the others can't be parsed, by name."""


class _Planned(NamedTuple):
    manifest: Object
    service: LLMService
    arguments: tuple[object, ...]
    plan: ServicePlan


class Planner:
    """Keeps the newest plans until an argument of `plan_service` changes."""

    def __init__(self, runtimes: Runtimes, defaults: Defaults) -> None:
        self.runtimes = runtimes
        self.defaults = defaults
        self._planned: dict[Key, _Planned] = {}

    def forget_plans(self) -> None:
        """Drop all plans, because a runtime has changed."""
        self._planned.clear()

    def plan(self, watched: Watched) -> Choice:
        """Plan the revision that is to run. Raises PlanError when the spec can't be read."""
        service = watched.service
        status = watched.status
        job = watched.objects.get(watched.names.prewarm_job)
        second_job = watched.objects.get(watched.names.spare_job)
        adapters = stored_record(watched.objects.get(watched.names.adapter_record))
        manifest = {**service, "metadata": {**metadata_of(service), "resourceVersion": None}, "status": None}
        last = self._planned.get(key_of(service))
        parsed = last.service if last and last.manifest == manifest else _parse(manifest)
        override = override_of(parsed, now=watched.now)
        if not has_update_policy(service) and job_state(second_job) is not JobState.COMPLETE:
            second_job = None  # the usual Job takes over, because only it may make room

        def precedent_of(revision: LLMService, good: Record | None, own: Object | None) -> Precedent:
            pods = pods_of(own, watched.pods)
            found = find_precedent(revision, status, job=own, pods=pods, backend=watched.deployment)
            is_downloaded = job_state(own) is JobState.COMPLETE
            return good.pin(found, revision, is_downloaded=is_downloaded) if good else found

        def plan_former(former: LLMService, runtime: InferenceRuntime, good: Record) -> ServicePlan:
            def plan_with(own: Object | None) -> ServicePlan:
                precedent = precedent_of(former, good, own)
                return plan_service(
                    former,
                    runtimes=[runtime],
                    defaults=self.defaults,
                    precedent=precedent,
                    override=override,
                    adapter_record=adapters,
                    remembered_launch=good.inputs.adapters,
                )

            return with_own_job(plan_with, usual=job, second=second_job)

        def plan_spec(own: Object | None) -> ServicePlan:
            precedent = precedent_of(parsed, record_of(status.update), own)
            return self._plan_spec(manifest, parsed, precedent, override, adapters)

        planned: ServicePlan | PlanError
        try:
            planned = with_own_job(plan_spec, usual=job, second=second_job)
        except PlanError as error:
            planned = error
        if not has_update_policy(service):
            return Choice(planned)
        runtimes = list(self.runtimes.all())
        choice = choose(watched, parsed, planned, runtimes=runtimes, plan_former=plan_former)
        return caught_up(watched, choice, parsed, runtimes=runtimes, plan_former=plan_former)

    def _plan_spec(
        self,
        manifest: Object,
        parsed: LLMService,
        precedent: Precedent,
        override: Override,
        adapters: AdapterRecord,
    ) -> ServicePlan:
        last = self._planned.get(key_of(manifest))
        arguments = (manifest, precedent, override, adapters)
        if last and last.arguments == arguments:
            return last.plan
        pinned = parsed.spec.runtime.name
        if pinned and (why := self.runtimes.broken.get(pinned)):
            raise PlanError(StepReason.RUNTIME_RESOLUTION, f"InferenceRuntime {pinned!r} is not valid: {why}")
        plan = plan_service(
            parsed,
            runtimes=self.runtimes.all(),
            defaults=self.defaults,
            precedent=precedent,
            override=override,
            adapter_record=adapters,
        )
        self._planned[key_of(manifest)] = _Planned(manifest, parsed, arguments, plan)
        if len(self._planned) > MAX_PLANS:
            del self._planned[next(iter(self._planned))]
        return plan


def _parse(manifest: Object) -> LLMService:
    try:
        return LLMService.model_validate(manifest)
    except ValidationError as error:
        raise PlanError(StepReason.INVALID_SPEC, explain(error)) from error

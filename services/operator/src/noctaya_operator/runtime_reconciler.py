"""The status of an InferenceRuntime: how many services use it, and what is wrong with it.

What is wrong is found out by planning: a runtime is usable when a service that asks for nothing special can
be planned with it.
"""

from __future__ import annotations

import logging
from collections.abc import Callable
from datetime import datetime

from noctaya_api.conditions import RuntimeConditionType, RuntimeReason, StepReason
from noctaya_api.v1alpha1 import InferenceRuntime, LLMService
from noctaya_api.v1alpha1.inference_runtime import InferenceRuntimeStatus
from pydantic import ValidationError

from noctaya_operator.apply.publish import StatusWriter
from noctaya_operator.defaults import Defaults
from noctaya_operator.kinds import LLM_SERVICES
from noctaya_operator.kube.controller import DONE, Result
from noctaya_operator.kube.errors import Invalid
from noctaya_operator.kube.objects import Key, Object, deleting, generation_of
from noctaya_operator.observe.caches import BY_RUNTIME, Caches
from noctaya_operator.plan.error import explain
from noctaya_operator.plan.service import PlanError, plan_service
from noctaya_operator.report.conditions import Verdict, set_conditions, stored_status

log = logging.getLogger(__name__)


class RuntimeReconciler:
    """Writes the status of runtimes.

    Args:
        caches: services and runtimes.
        writer: writes the status.
        defaults: of the operator, for planning.
        now: wall clock.
    """

    def __init__(
        self, caches: Caches, writer: StatusWriter, *, defaults: Defaults, now: Callable[[], datetime]
    ) -> None:
        self._services = caches.reflectors[LLM_SERVICES].cache
        self._writer = writer
        self._defaults = defaults
        self._now = now

    async def reconcile(self, key: Key) -> Result:
        """Bring the status of one runtime up to date. Raises `ApiError`."""
        runtime = self._writer.newest(key)
        if runtime is None or deleting(runtime):
            return DONE
        count = len(self._services.by_index(BY_RUNTIME, key.name))
        problem = find_problem(runtime, self._defaults)
        try:
            await self._writer.publish(
                runtime, runtime_status(runtime, count, problem, now=self._now()).manifest()
            )
        except Invalid as error:
            # Stored before the API server had the rules it can't evaluate on it; services name it and say so.
            log.warning("InferenceRuntime %s takes no status: %s", key.name, error.message)
        return DONE


def find_problem(runtime: Object, defaults: Defaults) -> tuple[str, str] | None:
    """Reason and message of what makes a runtime unusable, None when nothing does."""
    try:
        parsed = InferenceRuntime.model_validate({**runtime, "status": None})
    except ValidationError as error:
        return StepReason.INVALID_SPEC, explain(error)
    try:
        plan_service(_anything(parsed.name), runtimes=[parsed], defaults=defaults)
    except PlanError as error:
        return error.reason, error.message
    return None


def runtime_status(
    runtime: Object, services: int, problem: tuple[str, str] | None, *, now: datetime
) -> InferenceRuntimeStatus:
    """The status a runtime should have."""
    reason, message = problem or (RuntimeReason.VALID, "services can be served by this runtime")
    verdicts = {RuntimeConditionType.USABLE: Verdict(problem is None, reason, message)}
    before = stored_status(InferenceRuntimeStatus, runtime).conditions
    return InferenceRuntimeStatus(
        observed_generation=generation_of(runtime),
        services=services,
        conditions=set_conditions(runtime, before, verdicts, now),
    )


def _anything(runtime: str) -> LLMService:
    return LLMService.model_validate(
        {
            "metadata": {"name": "any", "namespace": "any"},
            "spec": {"model": {"source": {"uri": "hf://any/model"}}, "runtime": {"name": runtime}},
        }
    )

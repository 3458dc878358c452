"""An InferenceRuntime's kept image, and its status: how many services use it, and what is wrong with it.

What is wrong is found out by planning: a runtime is usable when a service that asks for nothing special can
be planned with it.

A change of a runtime gives its services no new generation, so Helm and Flux take their old status for the
result. They do wait for the runtime's `observedGeneration`, which therefore follows those services.
"""

from __future__ import annotations

import logging
from collections.abc import Callable
from dataclasses import dataclass, field
from datetime import datetime
from typing import Final

from noctaya_api.conditions import RuntimeConditionType, RuntimeReason, StepReason
from noctaya_api.v1alpha1 import InferenceRuntime, LLMService
from noctaya_api.v1alpha1.inference_runtime import InferenceRuntimeStatus, SharingMethod
from pydantic import ValidationError

from noctaya_operator.apply.kept_image import ImageKeeper, starting
from noctaya_operator.apply.publish import StatusWriter
from noctaya_operator.cluster.conditions import Verdict, find_condition, set_conditions, stored_status
from noctaya_operator.defaults import Defaults
from noctaya_operator.kube.cache import Cache
from noctaya_operator.kube.controller import DONE, Result
from noctaya_operator.kube.errors import Forbidden, Invalid
from noctaya_operator.kube.objects import Key, Object, deleting, generation_of
from noctaya_operator.observe.caches import BY_RUNTIME
from noctaya_operator.observe.catalogs import RuntimeChanges
from noctaya_operator.observe.documents import loop_time
from noctaya_operator.plan.error import PlanError, explain
from noctaya_operator.plan.service import ServicePlan, plan_service
from noctaya_operator.render.kept_image import daemon_set_ref, render_daemon_set

log = logging.getLogger(__name__)

RECHECK: Final = 60.0
"""Seconds between two reads of a kept image's DaemonSet."""
RECHECK_PULLING: Final = 5.0
RECHECK_SERVICES: Final = 1.0
WATCH_DELAY: Final = 2.0
"""Seconds by which the services' status precedes the runtime's, since two watches have no order."""
LONGEST_WAIT: Final = 120.0
"""Seconds after which a service whose passes keep failing no longer holds up its runtime's status."""


@dataclass
class _Wait:
    """The wait of a runtime's generation for its services, in the time of the event loop."""

    generation: int
    until: float


@dataclass(frozen=True, kw_only=True)
class RuntimeReconciler:
    """Keeps the images of runtimes, and writes their status.

    Args:
        caches: services and runtimes.
        writer: writes the status.
        changes: says which services have reported on a runtime.
        defaults: of the operator, for planning.
        now: wall clock.
    """

    services: Cache
    writer: StatusWriter
    images: ImageKeeper
    changes: RuntimeChanges
    defaults: Defaults
    now: Callable[[], datetime]
    _waits: dict[Key, _Wait] = field(default_factory=dict)

    async def reconcile(self, key: Key) -> Result:
        """Bring one runtime up to date. Raises `ApiError`."""
        runtime = self.writer.newest(key)
        if runtime is None or deleting(runtime):
            self.images.forget(daemon_set_ref(key.name, self.defaults))
            self._waits.pop(key, None)
            return DONE
        if self._awaits_services(key, runtime):
            return Result(requeue_after=RECHECK_SERVICES)
        plan, usable = _try_plan(runtime, self.defaults)
        before = stored_status(InferenceRuntimeStatus, runtime).conditions
        recorded = find_condition(before, RuntimeConditionType.IMAGE_KEPT) is not None
        kept = await self._image(runtime, key.name, plan, usable, recorded=recorded)
        verdicts = {RuntimeConditionType.USABLE: usable, RuntimeConditionType.IMAGE_KEPT: kept}
        status = InferenceRuntimeStatus(
            observed_generation=generation_of(runtime),
            services=len(self.services.by_index(BY_RUNTIME, key.name)),
            conditions=set_conditions(runtime, before, verdicts, self.now()),
        )
        try:
            await self.writer.publish(runtime, status.manifest())
        except Invalid as error:
            # Stored before the API server had the rules it can't evaluate on it; services name it and say so.
            log.warning("InferenceRuntime %s takes no status: %s", key.name, error.message)
            return DONE
        if kept is None:
            return DONE
        delay = RECHECK_PULLING if kept.reason == RuntimeReason.PULLING else RECHECK
        return Result(requeue_after=delay if recorded else 0.1)

    def _awaits_services(self, key: Key, runtime: Object) -> bool:
        """Tell whether it is too early to say that an edit of the runtime has been observed."""
        generation = generation_of(runtime)
        observed = stored_status(InferenceRuntimeStatus, runtime).observed_generation
        is_edited = observed not in {None, generation}
        reported = self.changes.have_reported(runtime) if is_edited else []
        if not reported:
            self._waits.pop(key, None)
            return False
        now = loop_time()
        wait = self._waits.get(key)
        if wait is None or wait.generation != generation:
            wait = self._waits[key] = _Wait(generation, until=now + LONGEST_WAIT)
        if all(reported):
            wait.until = min(wait.until, now + WATCH_DELAY)
        return now < wait.until

    async def _image(
        self, runtime: Object, name: str, plan: ServicePlan | None, usable: Verdict, *, recorded: bool
    ) -> Verdict | None:
        """Act on `keepImage`, and return its condition.

        The condition is `recorded` before the DaemonSet is made and until it is deleted, so a runtime without
        it has nothing to clean up, whenever the operator was killed.
        """
        ref = daemon_set_ref(name, self.defaults)
        if not (runtime.get("spec") or {}).get("keepImage"):
            if recorded:
                try:
                    await self.images.release(runtime, ref)
                except Forbidden as error:
                    log.warning("%s stays, if it exists: %s", ref, error.message)
            return None
        if plan is None:
            return usable
        return await self.images.keep(runtime, ref, render_daemon_set(plan)) if recorded else starting(ref)


def _try_plan(runtime: Object, defaults: Defaults) -> tuple[ServicePlan | None, Verdict]:
    """The plan of a plain service on the runtime, if there is one, and the condition Usable."""
    try:
        parsed = InferenceRuntime.model_validate({**runtime, "status": None})
    except ValidationError as error:
        return None, Verdict(False, StepReason.INVALID_SPEC, explain(error))
    try:
        plan = plan_service(_anything(parsed), runtimes=[parsed], defaults=defaults)
    except PlanError as error:
        return None, Verdict(False, error.reason, error.message)
    return plan, Verdict(True, RuntimeReason.VALID, "services can be served by this runtime")


def _anything(runtime: InferenceRuntime) -> LLMService:
    spec: Object = {"model": {"source": {"uri": "hf://any/model"}}, "runtime": {"name": runtime.name}}
    if runtime.spec.accelerator.method is SharingMethod.EXTENDED_RESOURCE:
        spec["resources"] = {"fraction": {"memory": "1Gi"}}  # which that method asks of each service
    return LLMService.model_validate({"metadata": {"name": "any", "namespace": "any"}, "spec": spec})

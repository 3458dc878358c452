"""Chooses the inputs that a pass plans from: those of the spec, or those of the last good revision."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace

from noctaya_api.conditions import StepReason
from noctaya_api.v1alpha1 import InferenceRuntime, LLMService
from noctaya_api.v1alpha1.llmservice import RuntimeRef
from noctaya_api.v1alpha1.llmservice_update import UpdateState, UpdateStatus
from noctaya_core.runtime_selection import RuntimeSelectionError, select_runtime
from noctaya_core.update.access import NoWayBack
from noctaya_core.update.failure import Failure
from noctaya_core.update.states import Wanted, follow_spec

from noctaya_operator.cluster.symptoms import pod_symptom
from noctaya_operator.intent.access import way_back
from noctaya_operator.intent.jobs import limitation_of, needs_download
from noctaya_operator.kube.objects import Object
from noctaya_operator.kube.pods import active, is_ready
from noctaya_operator.plan.error import PlanError
from noctaya_operator.plan.revision import (
    Inputs,
    Record,
    Update,
    attempt_of,
    inputs_of,
    record_of,
    revision_of,
)
from noctaya_operator.plan.service import ServicePlan
from noctaya_operator.render.backend import can_surge
from noctaya_operator.watched import Watched, engines


@dataclass(frozen=True)
class Choice:
    """What a pass works from."""

    plan: ServicePlan | PlanError
    update: Update | None = None


class UpdateRefused(PlanError):
    """A service with an update policy has no revision that can be planned."""

    def __init__(self, cause: PlanError, update: Update) -> None:
        super().__init__(cause.reason, cause.message)
        self.update = update


def choose(
    watched: Watched,
    service: LLMService,
    planned: ServicePlan | PlanError,
    *,
    runtimes: Sequence[InferenceRuntime],
    plan_former: Callable[[LLMService, InferenceRuntime, Record], ServicePlan],
    revision: str = "",
) -> Choice:
    """Choose for a service with an update policy. `planned` is the plan of its spec, or why there is none."""
    stored = watched.status.update
    wanted_plan = planned if isinstance(planned, ServicePlan) else None
    good = record_of(stored)
    former_adapters = good.inputs.adapters if good else ""
    adapters = wanted_plan.launch_id if wanted_plan else former_adapters
    inputs = inputs_of(service, _selected(service, runtimes), adapters)
    wanted = Wanted(
        revision=revision or revision_of(inputs, stored),
        attempt=attempt_of(service, is_refused=wanted_plan is None),
        limitation=limitation_of(wanted_plan) if wanted_plan else "",
        refusal=Failure(planned.reason, planned.message) if isinstance(planned, PlanError) else None,
        may_retry=stored is not None and _is_retry_harmless(stored, wanted_plan, watched.pods),
    )
    if stored is not None and good is None:
        if stored.last_good is not None:
            stored = None  # its record can't be read
        elif stored.state is UpdateState.VERIFIED:
            wanted = replace(wanted, limitation="the service and its runtime are too large to be remembered")

    if good is not None and good.excuses == wanted.revision:
        wanted = replace(wanted, fails_probe_alike=good.failed_alike)

    if good is not None and good.unprobed:
        unprobed = f"the last update was accepted when its replica was ready, because {good.unprobed}"
        wanted = replace(wanted, limitation="; ".join(filter(None, (unprobed, wanted.limitation))))

    good_plan = None
    barred_plan = None
    if good is not None and stored and stored.last_good and stored.last_good.revision != wanted.revision:
        runtime = next((each for each in runtimes if each.name == good.inputs.runtime_name), None)
        try:
            good_plan = plan_former(*way_back(good.inputs, inputs, service, runtime), good)
        except NoWayBack as error:
            wanted = replace(wanted, obstacle=str(error))
            if wanted_plan is not None:
                with suppress(PlanError):
                    barred_plan = plan_former(
                        *_as_remembered(good.inputs, service, wanted_plan.runtime), good
                    )
        except PlanError as error:
            if wanted.refusal and wanted.refusal.message == error.message:
                return Choice(planned)  # the fault is in neither revision, so the state stays as it is
            wanted = replace(wanted, obstacle=f"the last good revision is refused now: {error.message}")

    if wanted_plan is not None and good_plan is not None:
        wanted = replace(
            wanted, downloads=needs_download(wanted_plan, good_plan) or wanted_plan.awaits_adapters
        )

    update = Update(
        status=follow_spec(stored, wanted, watched.now),
        wanted=inputs,
        wanted_plan=wanted_plan,
        good=good,
        good_plan=good_plan,
        barred_plan=barred_plan,
    )
    return Choice(good_plan if good_plan is not None and update.runs_former else planned, update)


def _as_remembered(
    good: Inputs, service: LLMService, runtime: InferenceRuntime
) -> tuple[LLMService, InferenceRuntime]:
    engine = {
        "model": good.model,
        "runtime": RuntimeRef(name=runtime.name, args_override=good.args_override, files=good.files),
        "resources": good.resources,
        "cache": good.cache,
        "pod_template": good.pod_template,
    }
    former = service.model_copy(update={"spec": service.spec.model_copy(update=engine)})
    return former, runtime.model_copy(update={"spec": good.runtime or runtime.spec})


def _selected(service: LLMService, runtimes: Sequence[InferenceRuntime]) -> InferenceRuntime | None:
    try:
        return select_runtime(service, runtimes)
    except RuntimeSelectionError:
        return None


def _is_retry_harmless(stored: UpdateStatus, plan: ServicePlan | None, pods: Sequence[Object]) -> bool:
    """Tell whether another try would stop neither a serving replica nor the start of the first one."""
    if stored.retry_at is None or plan is None:
        return False
    if stored.reason == StepReason.PREWARM_FAILED:
        return True  # only the download is repeated
    sound = [pod for pod in engines(pods) if active(pod) and not pod_symptom(pod).hard]
    if not sound:
        return True
    return any(map(is_ready, sound)) and can_surge(plan) and not stored.retry_when_asleep

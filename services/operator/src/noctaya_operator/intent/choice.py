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
from noctaya_core.update.states import RETRY_PAUSE, Wanted, follow_spec, has_second_chance

from noctaya_operator.cluster.symptoms import pod_symptom
from noctaya_operator.intent.access import way_back
from noctaya_operator.intent.jobs import limitation_of, needs_download
from noctaya_operator.kube.pods import active, is_ready
from noctaya_operator.plan.error import PlanError
from noctaya_operator.plan.hashes import short_hash
from noctaya_operator.plan.revision import (
    OF_THE_DOWNLOAD,
    Inputs,
    Record,
    Update,
    attempt_of,
    inputs_of,
    record_of,
    revision_of,
)
from noctaya_operator.plan.service import ServicePlan
from noctaya_operator.render.backend import surges
from noctaya_operator.room.shared_card import can_overlap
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
        may_retry=stored is not None and _may_retry(stored, good, wanted_plan, watched),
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


def caught_up(
    watched: Watched,
    of_spec: Choice,
    service: LLMService,
    *,
    runtimes: Sequence[InferenceRuntime],
    plan_former: Callable[[LLMService, InferenceRuntime, Record], ServicePlan],
) -> Choice:
    """Return the choice for the spec, or the one that tries a change of the runtime that it would miss.

    A spec misses it if it is refused, or has failed on another runtime. The last good revision with today's
    runtime is then tried like any other update, so a bad runtime is rolled back here too. Once it has served,
    it is the last good revision, and the state is about the spec again.
    """
    stored = watched.status.update
    update = of_spec.update
    if update is None or update.good is None or stored is None:
        return of_spec
    try:
        plan = _plan_with_missed_change(update, update.good, service, runtimes, plan_former)
    except (NoWayBack, PlanError):
        return of_spec
    if plan is None:
        return of_spec

    # Any edit of the spec changes this hash, and so gets its own try first.
    inputs = inputs_of(plan.service, plan.runtime)
    revision = short_hash([inputs.revision, update.status.revision, update.status.attempt])
    has_begun = stored.revision == revision
    has_failed = update.wanted_plan is None or update.status.state is UpdateState.ROLLED_BACK
    if not (has_begun or has_failed):
        return of_spec
    choice = choose(
        watched, plan.service, plan, runtimes=[plan.runtime], plan_former=plan_former, revision=revision
    )
    return choice if has_begun else _still_degraded(choice, update.status, plan.runtime.name)


def _plan_with_missed_change(
    update: Update,
    good: Record,
    service: LLMService,
    runtimes: Sequence[InferenceRuntime],
    plan_former: Callable[[LLMService, InferenceRuntime, Record], ServicePlan],
) -> ServicePlan | None:
    """Plan the last good revision with today's runtime, if that differs. Raises NoWayBack or PlanError."""
    name = good.inputs.runtime_name
    if update.wanted_plan is not None and update.wanted.runtime_name == name:
        return None  # the spec's own try has the change
    runtime = next((each for each in runtimes if each.name == name), None)
    if runtime is None:
        return None
    patched = good.inputs.model_copy(update={"runtime": runtime.spec})
    former, todays = way_back(patched, update.wanted, service, runtime)
    if good.inputs.revision in {patched.revision, inputs_of(former, todays, patched.adapters).revision}:
        return None
    return plan_former(former, todays, good)


def _still_degraded(choice: Choice, failed: UpdateStatus, runtime: str) -> Choice:
    """Keep the spec's failure in the status."""
    if choice.update is None:
        return choice
    news = f"The previous revision gets the changes of the InferenceRuntime {runtime} first."
    fields = {
        "reason": StepReason.RUNTIME_RESOLUTION.value,
        "cause": f"{failed.cause or failed.message} {news}",
    }
    status = choice.update.status.model_copy(update=fields)
    return replace(choice, update=replace(choice.update, status=status))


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


def _may_retry(stored: UpdateStatus, good: Record | None, plan: ServicePlan | None, watched: Watched) -> bool:
    """Tell whether another try would leave the replicas alone, or may take the place of one that serves."""
    if stored.retry_at is None or plan is None:
        return False
    if stored.reason in OF_THE_DOWNLOAD:
        return True  # only the download is repeated
    sound = [pod for pod in engines(watched.pods) if active(pod) and not pod_symptom(pod).hard]
    if not sound:
        return True
    # No node has been read yet, but on a shared card the Deployment already stops its old replica first.
    stops_first = watched.deployment is not None and not surges(watched.deployment)
    can_start_beside = can_overlap(plan, sound, nodes={}) and not stops_first
    # A try that is long overdue, as after an upgrade of the operator, would stop a replica unannounced.
    is_on_time = watched.age(stored.retry_at) < RETRY_PAUSE.total_seconds()
    is_probed = good is None or good.trusts_probe(stored)
    has_chance = has_second_chance(stored, plan.scaling.min, is_busy=watched.is_busy, is_probed=is_probed)
    may_take_place = is_on_time and has_chance
    has_room = can_start_beside and not stored.retry_when_asleep
    return any(map(is_ready, sound)) and (has_room or may_take_place)

"""Standby in the plan of a service, from its manifest or from `--standby`. Pure."""

from pathlib import Path

from noctaya_api._shared.engine.options import options
from noctaya_api._shared.standby.plan import memory_flag, standby_problems
from noctaya_api.duration import format_duration
from noctaya_api.engine.plan import EnginePlan
from noctaya_api.v1alpha1 import InferenceRuntime, LLMService
from noctaya_api.v1alpha1.vendor import Vendor

from noctaya_cli.local.plan.service_plan import StandbyPlan
from noctaya_cli.manifests.rendering import PlanError, subject_of


def with_standby(service: LLMService, seconds: float) -> LLMService:
    """The service with this standby period, unless it has one."""
    scaling = service.spec.scaling
    if scaling.standby is not None:
        return service
    # Without the defaults, because a time slice that was not written follows the swap.
    written = scaling.model_dump(mode="json", exclude_none=True, exclude_unset=True)
    scaling = type(scaling).model_validate(written | {"standby": format_duration(seconds)})
    return service.model_copy(update={"spec": service.spec.model_copy(update={"scaling": scaling})})


def obstacle(service: LLMService, runtime: InferenceRuntime) -> str:
    """Why the service's standby can't work here, with the remedy; empty if it can."""
    return "; ".join(
        f"{each.field}: {each.message}" for each in standby_problems(service, runtime, local=True)
    )


def check_standby(service: LLMService, runtime: InferenceRuntime) -> None:
    """Raise PlanError if the service asks for a standby that can't work here."""
    for problem in standby_problems(service, runtime, local=True):
        owner = runtime if problem.of_runtime else service
        raise PlanError(subject_of(owner), problem.field, problem.message)


def plan_standby(
    service: LLMService, runtime: InferenceRuntime, engine: EnginePlan, *, weights: str
) -> StandbyPlan | None:
    """None for a service without standby. `weights` is their folder, empty if the engine fetches them."""
    if engine.standby is None:
        return None
    family, memory, share = runtime.spec.family, service.spec.resources.memory, 0.0
    if runtime.spec.vendor is not Vendor.CPU:
        for flag, value in options((*engine.command, *engine.args)):
            if flag == memory_flag(family) and value.replace(".", "", 1).isdecimal():
                share = float(value)
    return StandbyPlan(
        settings=engine.standby,
        service=service,
        family=family,
        vendor=runtime.spec.vendor,
        share=share,
        memory=0 if memory is None else int(memory.amount),
        weights=Path(weights) if weights else None,
    )

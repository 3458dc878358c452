"""Which edits replace replicas one after the other, and what the gateway knows meanwhile. Pure."""

from dataclasses import replace

from noctaya_api.messages.model_description import NO_DESCRIPTION

from noctaya_cli.local.plan.service_plan import LinePlan, ServicePlan
from noctaya_cli.local.reload.reloader import with_engine_of
from noctaya_cli.models.on_disk.model_files import as_known


def can_serve_together(running: ServicePlan, wanted: ServicePlan) -> bool:
    """Tell whether a request may go to an engine of either plan, and both take the same accelerators."""
    files = as_known(wanted.files, running.files)
    same_devices = replace(running, container=wanted.container, files=files).engine == wanted.engine
    return same_devices and running.standby is None and _common(running) == _common(wanted)


def _common(plan: ServicePlan) -> tuple[object, ...]:
    endpoint = plan.endpoint
    served = replace(endpoint.served, description=NO_DESCRIPTION)
    model = plan.model, plan.weights, plan.engine_store, plan.family
    access = endpoint.health_path, endpoint.engine_key_file, endpoint.sends_run_key
    return model, access, served, plan.turns.device_names


def during_rollout(former: ServicePlan, wanted: ServicePlan) -> ServicePlan:
    """Return the gateway's plan while both engines serve. Neither may get more than its room."""
    plan = with_engine_of(former, wanted)
    line = _line_for_both(former.endpoint.line, wanted.endpoint.line)
    return replace(plan, endpoint=replace(plan.endpoint, line=line))


def _line_for_both(former: LinePlan, wanted: LinePlan) -> LinePlan:
    concurrency = 0
    if former.concurrency or wanted.concurrency:
        # A gateway's concurrency overrides the room that the other engine states.
        concurrency = _lowest(former.concurrency or former.room, wanted.concurrency or wanted.room)
    return LinePlan(
        concurrency=concurrency,
        room=_lowest(former.room, wanted.room),
        priorities=former.priorities if wanted.priorities else None,
    )


def _lowest(*limits: int) -> int:
    """Return the lowest limit, where 0 stands for none."""
    return min(filter(None, limits), default=0)

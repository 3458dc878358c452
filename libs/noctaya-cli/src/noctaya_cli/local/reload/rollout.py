"""Which edits replace replicas one after the other, and what the gateway knows meanwhile. Pure."""

from dataclasses import replace

from noctaya_api import names

from noctaya_cli.local.plan.service_plan import ServicePlan
from noctaya_cli.local.reload.reloader import ENGINE_SETTINGS, with_engine_of
from noctaya_cli.models.on_disk.model_files import as_known


def can_serve_together(running: ServicePlan, wanted: ServicePlan) -> bool:
    """Tell whether a request may go to an engine of either plan, and both take the same accelerators."""
    files = as_known(wanted.files, running.files)
    same_devices = replace(running, container=wanted.container, files=files).engine == wanted.engine
    return same_devices and running.standby is None and _common(running) == _common(wanted)


def _common(plan: ServicePlan) -> tuple[object, ...]:
    endpoint = plan.endpoint
    settings = {name: endpoint.optional.get(name) for name in ENGINE_SETTINGS - {names.ENV_MODEL_DESCRIPTION}}
    model = plan.model, plan.weights, plan.engine_store, plan.family
    access = endpoint.health_path, endpoint.engine_key_file, endpoint.sends_run_key
    return model, access, settings, plan.turns.device_names


def during_rollout(former: ServicePlan, wanted: ServicePlan) -> ServicePlan:
    """Return the gateway's plan while both engines serve. Neither may get more than its room."""
    plan = with_engine_of(former, wanted)
    optional = dict(plan.endpoint.optional)
    both = former.endpoint.optional, wanted.endpoint.optional
    for name in (names.ENV_ENGINE_ROOM, names.ENV_CONCURRENCY):
        if any(name in each for each in both):
            # A gateway's concurrency overrides the room that the other engine states.
            limits = (each.get(name) or each.get(names.ENV_ENGINE_ROOM) for each in both)
            optional[name] = min(filter(None, limits), key=int)
    if names.ENV_ENGINE_PRIORITIES not in wanted.endpoint.optional:
        optional.pop(names.ENV_ENGINE_PRIORITIES, None)
    return replace(plan, endpoint=replace(plan.endpoint, optional=optional))

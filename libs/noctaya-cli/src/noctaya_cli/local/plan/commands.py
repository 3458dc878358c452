"""Plans the process of a model with a `command`."""

from dataclasses import replace
from typing import Final

from noctaya_api.v1alpha1 import LLMService
from noctaya_api.v1alpha1.inference_runtime import Family
from noctaya_core.engine.families import FAMILIES

from noctaya_cli.local.plan.loopback import ALL_INTERFACES, CONTAINER_RISKS, UNCONFINED
from noctaya_cli.local.plan.planning import plan_service
from noctaya_cli.local.plan.provisions import Provisions
from noctaya_cli.local.plan.service_plan import ServicePlan
from noctaya_cli.models.file.command import PORT
from noctaya_cli.planner.commands import CommandModel
from noctaya_cli.text.notes import note, warning

EXIT_SECONDS: Final = 10.0
"""From SIGTERM to SIGKILL, as with `docker stop`. The first process of a container often ignores SIGTERM."""
_OPEN: Final = "the server listens on all addresses, where it answers without an API key; write 127.0.0.1"
_START_ADVICE: Final = f"check `healthPath`, and that the server listens on {PORT}"


def plan_command(model: CommandModel, service: LLMService, here: Provisions) -> ServicePlan:
    """Plan the model's process. `service` is its own, with what an LLMGateway adds. Raises PlanError."""
    spec = model.spec
    here = replace(here, volumes={spec.name: model.folder}, path=spec.env.get("PATH", here.path))
    plan = _with_own_name(plan_service(service, model.runtime, here), model)
    # The other notes are about manifests, which the owner has not written.
    notes = [warning("container", each.text) for each in plan.notes if each.text in CONTAINER_RISKS]
    is_unconfined = any(each.text == UNCONFINED for each in plan.notes)
    if is_unconfined and any(map(ALL_INTERFACES.search, (*model.words, *spec.env.values()))):
        notes.append(warning("engine", _OPEN))
    if here.capacity and not spec.memory:
        notes.append(note("turns", "it runs alone; with `memory`, other models can run beside it"))
    probes = replace(plan.container.probes, spares_busy=True, start_advice=_START_ADVICE)
    return replace(
        plan,
        model=spec.uri,
        container=replace(plan.container, probes=probes, exit_limit=EXIT_SECONDS),
        turns=replace(plan.turns, has_given_size=bool(spec.memory)),
        context=spec.context_length or None,
        preload=spec.preload,
        notes=tuple(notes),
    )


def _with_own_name(plan: ServicePlan, model: CommandModel) -> ServicePlan:
    """Keep the model's name in the lists of models, which otherwise show what its server calls it."""
    served = plan.endpoint.served.name or plan.name
    if served == plan.name:
        return plan
    llama_server = FAMILIES[Family.LLAMACPP].program
    if served.startswith(str(model.folder)) and llama_server and any(map(llama_server.search, model.words)):
        # It answers to any name, and only some builds list the whole path of the weights.
        unnamed = replace(plan.endpoint.served, name="")
        return replace(plan, endpoint=replace(plan.endpoint, served=unnamed))
    return replace(plan, aliases={plan.name: (plan.name,)})

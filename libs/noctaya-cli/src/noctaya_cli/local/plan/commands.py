"""Plans the process of a model with a `command`."""

from dataclasses import replace
from typing import Final

from noctaya_api.v1alpha1 import LLMService

from noctaya_cli.local.plan.loopback import CONTAINER_RISKS
from noctaya_cli.local.plan.planning import Provisions, plan_service
from noctaya_cli.local.plan.service_plan import ServicePlan
from noctaya_cli.models.file.command import PORT
from noctaya_cli.planner.commands import CommandModel
from noctaya_cli.text.notes import note, warning

EXIT_SECONDS: Final = 10.0
"""From SIGTERM to SIGKILL, as with `docker stop`. The first process of a container often ignores SIGTERM."""
_START_ADVICE: Final = f"check `healthPath`, and that the server listens on {PORT}"


def plan_command(model: CommandModel, service: LLMService, here: Provisions) -> ServicePlan:
    """Plan the model's process. `service` is its own, with what an LLMGateway adds. Raises PlanError."""
    spec = model.spec
    here = replace(here, volumes={spec.name: model.folder}, path=spec.env.get("PATH", here.path))
    plan = plan_service(service, model.runtime, here)
    # The other notes are about manifests, which the owner has not written.
    notes = [warning("container", each.text) for each in plan.notes if each.text in CONTAINER_RISKS]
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

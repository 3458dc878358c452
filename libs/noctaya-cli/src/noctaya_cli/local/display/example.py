"""A first request that a user can paste into a shell. Pure."""

from noctaya_api._shared.engine.settings import CommandLine
from noctaya_api._shared.engine.tasks import stated_task
from noctaya_api.engine.families import FAMILIES
from noctaya_api.v1alpha1.inference_runtime import Family
from noctaya_api.v1alpha1.task import Task

from noctaya_cli.local.plan.service_plan import ServicePlan
from noctaya_cli.text.first_request import curl_arguments


def curl_line(plan: ServicePlan, *, url: str, keyed: bool) -> str:
    """A request for this service at the gateway's `url`. With `keyed`, it takes the key from $API_KEY."""
    line = " ".join((*plan.container.command, *plan.container.arguments))
    programs = (
        family for family, traits in FAMILIES.items() if traits.program and traits.program.search(line)
    )
    family = next(programs, Family.CUSTOM)
    task = stated_task(plan.endpoint.optional) or _likely_task(line.replace("=", " ").split(), family)
    return f"curl {curl_arguments(plan.name, task, url=url, keyed=keyed, family=family)}"


def _likely_task(words: list[str], family: Family) -> Task | None:
    """The task that an engine's command line suggests, for a manifest that states none."""
    # A wrapper hides the family, but not its flags.
    flagged = [traits.settings(CommandLine(words)).tasks for traits in FAMILIES.values()]
    if {Task.RERANK} in flagged:
        return Task.RERANK
    served = {task for tasks in FAMILIES[family].ranks.values() for task in tasks}
    return Task.EMBED if any(flagged) or (served and Task.GENERATE not in served) else None

"""The tasks whose requests a gateway passes on to an engine."""

from collections.abc import Mapping

from noctaya_api import names
from noctaya_api.v1alpha1.inference_runtime import Family
from noctaya_api.v1alpha1.task import Task

from noctaya_core.engine.families import FAMILIES
from noctaya_core.engine.plan import EnginePlan
from noctaya_core.engine.settings import CommandLine


def command_line(engine: EnginePlan) -> CommandLine:
    """Return the arguments and variables of a planned engine."""
    env = {entry["name"]: str(entry.get("value", "")) for entry in engine.env}
    return CommandLine((*engine.command, *engine.args), env)


def served_tasks(task: Task | None, family: Family, line: CommandLine) -> tuple[Task, ...]:
    """List the model's task, then those that its engine may answer too, by itself or by a flag such as
    `--embeddings`. Empty if the task is unknown."""
    if task is None:
        return ()
    traits = FAMILIES[family]
    flagged = traits.settings(line).tasks
    tasks = (task, *traits.side_tasks.get(task, ()), *(() if task in flagged else sorted(flagged)))
    return tuple(dict.fromkeys(tasks))


def task_environment(task: Task | None, family: Family, line: CommandLine) -> dict[str, str]:
    """Return the gateway's variable with the `served_tasks`; empty if the task is unknown."""
    tasks = served_tasks(task, family, line)
    return {names.ENV_TASKS: ",".join(tasks)} if tasks else {}


def stated_task(variables: Mapping[str, str]) -> str:
    """The model's task in a gateway's variables; empty if they have none."""
    return variables.get(names.ENV_TASKS, "").partition(",")[0]

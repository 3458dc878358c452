"""Whether a gateway can order an engine's queue by priorities."""

from collections.abc import Callable

from noctaya_api import names
from noctaya_api.v1alpha1.inference_runtime import Family
from noctaya_api.v1alpha1.task import Task

from noctaya_core.engine.families import FAMILIES
from noctaya_core.engine.settings import CommandLine


def follows_priorities(
    task: Task | None, family: Family, line: CommandLine, read_version: Callable[[], tuple[int, ...]]
) -> bool:
    """Tell whether an engine follows a gateway's priorities. An unknown version counts as the newest."""
    traits = FAMILIES[family]
    return traits.has_priorities(line, task) and not () < read_version() < traits.priorities_since


def priority_environment(
    task: Task | None, family: Family, line: CommandLine, read_version: Callable[[], tuple[int, ...]]
) -> dict[str, str]:
    """Return the gateway's variable for an engine that follows its priorities; else nothing."""
    if follows_priorities(task, family, line, read_version):
        return {names.ENV_ENGINE_PRIORITIES: str(family)}
    return {}

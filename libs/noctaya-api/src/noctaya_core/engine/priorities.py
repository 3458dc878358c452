"""Whether a gateway can order an engine's queue by priorities."""

from collections.abc import Callable

from noctaya_api import names
from noctaya_api.v1alpha1.inference_runtime import Family
from noctaya_api.v1alpha1.task import Task

from noctaya_core.engine.families import FAMILIES
from noctaya_core.engine.settings import CommandLine


def priority_environment(
    task: Task | None, family: Family, line: CommandLine, read_version: Callable[[], tuple[int, ...]]
) -> dict[str, str]:
    """Return the gateway's variable for an engine that follows its priorities; else nothing.

    An unknown version counts as the newest.
    """
    traits = FAMILIES[family]
    if not traits.has_priorities(line, task) or () < read_version() < traits.priorities_since:
        return {}
    return {names.ENV_ENGINE_PRIORITIES: str(family)}

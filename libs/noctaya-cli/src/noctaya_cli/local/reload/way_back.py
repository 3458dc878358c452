"""What a revision is on one machine, and when the last good one may not run again. Pure."""

from collections.abc import Iterator
from dataclasses import replace
from itertools import pairwise
from pathlib import Path
from typing import Final

from noctaya_core.update.access import (
    Access,
    NoWayBack,
    access_by,
    access_of_flags,
    access_of_setting,
    check_access,
)

from noctaya_cli.local.plan.engine_environment import VARIABLE
from noctaya_cli.local.plan.loopback import ALL_INTERFACES
from noctaya_cli.local.plan.service_plan import ServicePlan
from noctaya_cli.models.on_disk.model_files import as_known

FILES_GONE: Final = "the previous files are gone"
_CONTAINER_PROGRAMS: Final = frozenset({"docker", "podman", "nerdctl"})
_GRANTING: Final = frozenset({"-v", "--volume", "--mount", "-p", "--publish", "--cap-add"})
_GUARDING: Final = frozenset({"-u", "--user", "--network", "--net", "--cap-drop", "--env-file"})


def is_same_revision(one: ServicePlan, other: ServicePlan) -> bool:
    """Tell whether two plans run the same engine on the same weights."""
    return (one.engine, one.weights) == (other.engine, other.weights)


def find_obstacle(good: ServicePlan, wanted: ServicePlan) -> str:
    """Say why `good` can't run in place of `wanted`; empty if it can."""
    if is_same_revision(good, wanted):
        return ""
    if is_same_revision(replace(good, files=as_known(good.files, wanted.files)), wanted):
        return FILES_GONE
    try:
        check_access(_access_of(good), _access_of(wanted))
    except NoWayBack as error:
        return str(error)
    return ""


def _access_of(plan: ServicePlan) -> Iterator[Access]:
    words = (*plan.container.command, *plan.container.arguments)
    variables = dict(plan.container.environment)
    if plan.endpoint.sends_run_key:
        variables.pop(VARIABLE, None)  # it comes and goes with the engine, and not by the owner's wish
    assignments = (word.partition("=") for word in words if "=" in word)
    variables |= {name: value for name, _, value in assignments if name.isidentifier()}
    yield from access_of_flags(" ".join(words))
    for name, value in variables.items():
        yield from access_of_setting(f"the variable {name}", name, value)
    if any(map(ALL_INTERFACES.search, (*words, *variables.values()))):
        yield access_by("the engine's address", None)
    if any(Path(word).name in _CONTAINER_PROGRAMS for word in words):
        yield from _of_container([part for word in words for part in word.split("=", 1)])


def _of_container(words: list[str]) -> Iterator[Access]:
    for flag, value in pairwise(words):
        if flag == "--privileged":
            yield access_by(flag, None)
        elif flag in _GRANTING | _GUARDING:
            yield access_by(flag, value, guards=flag in _GUARDING)

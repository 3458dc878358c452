"""What a revision is on one machine, and when the last good one may not run again. Pure."""

import re
import shlex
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
from noctaya_cli.models.file.container import CONTAINER_PROGRAMS
from noctaya_cli.models.on_disk.model_files import as_known

FILES_GONE: Final = "the previous files are gone"
_LOOPBACK_NAMES: Final = frozenset({"127.0.0.1", "localhost", "::1"})
_JOINED_VALUE: Final = re.compile(r"^(-[vpue])(?=[^a-z=])")
_GRANTING: Final = frozenset(
    {"-v", "--volume", "--volumes-from", "--mount", "-p", "--publish", "--cap-add", "--group-add", "--pid"}
)
_GUARDING: Final = frozenset(
    {"-u", "--user", "--userns", "--network", "--net", "--cap-drop", "--security-opt", "--env-file"}
)
_GRANTING_SWITCHES: Final = frozenset({"--privileged", "-P", "--publish-all", "--env-host"})


def is_same_revision(one: ServicePlan, other: ServicePlan) -> bool:
    """Tell whether two plans run the same engine on the same weights."""
    return one is other or (one.engine, one.weights) == (other.engine, other.weights)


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
    variables = dict(plan.container.environment)
    if plan.endpoint.sends_run_key:
        variables.pop(VARIABLE, None)  # it comes and goes with the engine, and not by the owner's wish
    return access_of_process((*plan.container.command, *plan.container.arguments), variables)


def access_of_process(given: tuple[str, ...], environment: dict[str, str]) -> Iterator[Access]:
    """Yield the access that a command line and its variables grant or guard."""
    line = " ".join(given)
    words = [part for word in _with_scripts(given) for part in _flag_and_value(word)]
    assignments = (word.partition("=") for word in words if "=" in word)
    variables = environment | {name: value for name, _, value in assignments if name.isidentifier()}
    yield from access_of_flags(line)
    for name, value in variables.items():
        yield from access_of_setting(f"the variable {name}", name, value)

    options = list(pairwise(words))
    if any(map(ALL_INTERFACES.search, (line, *variables.values()))):
        yield access_by("the engine's address", None)
    for flag, value in options:
        if flag == "--host" and value not in _LOOPBACK_NAMES:
            yield access_by("the engine's address", value)
    if any(Path(word).name in CONTAINER_PROGRAMS for word in words):
        yield from _of_container(options)


def _with_scripts(words: tuple[str, ...]) -> Iterator[str]:
    """Yield the words, each followed by its own words if it may be a shell's script."""
    for word in words:
        yield word
        if " " in word:
            try:
                yield from shlex.split(word)
            except ValueError:
                yield from word.split()


def _flag_and_value(word: str) -> list[str]:
    return _JOINED_VALUE.sub(r"\1=", word).split("=", 1) if word.startswith("-") else [word]


def _of_container(options: list[tuple[str, str]]) -> Iterator[Access]:
    """Read the whole line, since an unknown option could hide where the container's own options end."""
    for flag, value in options:
        if flag in _GRANTING_SWITCHES:
            yield access_by(flag, None)
        elif flag == "--read-only":
            yield access_by(flag, None, guards=True)
        elif flag in {"-e", "--env"}:
            name = value.partition("=")[0]
            yield from access_of_setting(f"the variable {name}", name, None)
        elif flag in _GRANTING | _GUARDING and not value.startswith("-"):  # an engine's -v has no value
            yield access_by(flag, value, guards=flag in _GUARDING)

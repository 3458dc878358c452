"""The engines that are installed on this machine, what each can do, and what is wrong with it."""

import re
import shutil
import subprocess
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from noctaya_api._shared.engine.description import Build, Device
from noctaya_api.engine.families import FAMILIES
from noctaya_api.v1alpha1.inference_runtime import Family
from noctaya_api.v1alpha1.vendor import Vendor

from noctaya_cli.models.engines import PROGRAMS

VERSION_TIMEOUT: Final = 10.0
_PACKAGE_VERSION: Final = re.compile(r"\w+-(\d+)\.(\d+)\.(\d+)")


@dataclass(frozen=True, slots=True)
class Problem:
    """Something that is wrong with an installed engine. It does not keep a run from trying the engine."""

    code: str
    """One of `too-old`, `no-accelerator` and `no-answer`."""
    text: str
    remedy: str

    def __str__(self) -> str:
        return f"{self.text}. {self.remedy}"


@dataclass(frozen=True, slots=True)
class EngineReport:
    """One engine of this machine, for `noctaya doctor`."""

    family: Family
    build: Build | None
    """None if the engine is not installed."""
    problems: tuple[Problem, ...]
    install: str
    """Its makers' command for this machine, or the address of their instructions."""


def check_engines(environment: Mapping[str, str], cards: Sequence[Device]) -> list[EngineReport]:
    """Ask every installed engine, and report on those that are missing too. `cards` are the machine's."""
    builds = {
        family: installed_build(family, environment) for family in installed_families(environment["PATH"])
    }
    return [
        EngineReport(
            family,
            builds.get(family),
            build_problems(family, builds[family], cards) if family in builds else (),
            FAMILIES[family].install_hint,
        )
        for family in PROGRAMS
    ]


def installed_families(path: str) -> list[Family]:
    """List the families whose program is in one of the folders of `path`."""
    return [family for family, program in PROGRAMS.items() if shutil.which(program, path=path)]


def installed_build(family: Family, environment: Mapping[str, str]) -> Build:
    """Ask a family's program what it can do. Call it again for the devices' free memory of the moment."""
    program = shutil.which(PROGRAMS[family], path=environment["PATH"])
    if program is None:
        return Build()
    return Build(
        command=(program, *FAMILIES[family].command[1:]), version=_version(family, program, environment)
    )


def usable_cards(family: Family, build: Build, cards: Sequence[Device]) -> tuple[Device, ...]:
    """Choose the accelerators on which a build can run, of the `cards` that a run may use. Pure."""
    # Of the engines for accelerators, only those that place layers by themselves use Apple's.
    usable = [each for each in cards if FAMILIES[family].splits_layers or each.vendor is not Vendor.CPU]
    return () if build.devices == () else tuple(usable)


def build_problems(family: Family, build: Build, cards: Sequence[Device]) -> tuple[Problem, ...]:
    """List what is wrong with an installed build on a machine with these accelerators. Pure."""
    if not cards or build.devices != ():
        return ()
    text = f"this build of {FAMILIES[family].title} can't use the GPU, so its models run on the CPU"
    return (Problem("no-accelerator", text, f"To install another: {FAMILIES[family].install_hint}"),)


def _version(family: Family, program: str, environment: Mapping[str, str]) -> tuple[int, ...]:
    traits = FAMILIES[family]
    if traits.printed_version is not None:
        # Ollama would ask the user's own server, whose version may differ.
        own = {name: value.format(address="127.0.0.1:0") for name, value in traits.env.items()}
        text = _output(program, "--version", {**environment, **own})
        if printed := traits.printed_version.search(text):
            return tuple(int(number) for number in printed.groups() if number)
        if traits.version_by_help is None or "version:" not in text:
            return ()
        return traits.version_by_help(_output(program, "--help", environment))
    # A Python engine takes many seconds to print its version, but its package's folder is named after it.
    packages = Path(program).resolve().parent.parent.glob(f"lib/python*/*-packages/{family}-*.dist-info")
    found = [version for each in packages if (version := _PACKAGE_VERSION.match(each.name))]
    return tuple(map(int, found[0].groups())) if len(found) == 1 else ()


def _output(program: str, flag: str, environment: Mapping[str, str]) -> str:
    """What a program prints for one flag; empty if it hangs or can't be started."""
    try:
        return subprocess.run(  # noqa: S603 - fixed arguments
            [program, flag],
            env=environment,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            errors="replace",
            timeout=VERSION_TIMEOUT,
            check=False,
        ).stdout
    except (OSError, subprocess.SubprocessError):
        return ""

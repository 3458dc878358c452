"""The engines that are installed on this machine, what each can do, and what is wrong with it."""

import contextlib
import os
import re
import shutil
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from importlib.metadata import distributions
from pathlib import Path
from typing import Final

from noctaya_api.v1alpha1.inference_runtime import Family
from noctaya_api.v1alpha1.vendor import Vendor
from noctaya_core.engine.description import Build, Device
from noctaya_core.engine.families import FAMILIES, EngineTraits
from noctaya_core.engine.families.vllm import BITSANDBYTES_PLUGIN_SINCE
from noctaya_core.engine.settings import CommandLine

from noctaya_cli.devices.amd import is_integrated_by_kernel
from noctaya_cli.devices.products import find_product
from noctaya_cli.devices.tools import printable
from noctaya_cli.devices.visibility import is_engines_name, names_in_build
from noctaya_cli.machine.answers import TIMEOUT, Questions, own_files
from noctaya_cli.models.engines import PROGRAMS, install_command

_FLAG: Final = re.compile(r"(?<![\w-])--[a-z][\w-]*")
_INSTALLERS_FOLDER: Final = ".llama-app"
_RELEASE: Final = re.compile(r"(?!0\.0\.)(\d{1,9})\.(\d{1,9})\.(\d{1,9})")
"""A checkout without tags builds a package of the version 0.0.0 or 0.1.dev1."""
_LABEL: Final = re.compile(r"version: ([\d.]{1,20}(?:-dev)? \((?:build \d{1,9}, commit )?[0-9a-f]{7,40}\))")
_CPU_LIBRARY: Final = re.compile(r"libggml(?:-base|-cpu[\w-]*|-blas)?\.so[\d.]*")
_HEADING: Final = "Available devices:"
_ROW: Final = re.compile(r" +(\w{1,30}): (.{1,200}) \((\d{1,9}) MiB, (\d{1,20}) MiB free\)\s*")
_UNIFIED: Final = re.compile(r"^ggml_vulkan: (\d{1,3}) = .{1,300}? \| uma: ([01])", re.MULTILINE)
"""In the log that many builds print before the list."""
_NO_ACCELERATOR: Final = re.compile(r"(?:BLAS|CPU|RPC|AMX)\w*:|.*(?:llvmpipe|SwiftShader)")
_VENDORS: Final = {
    Vendor.NVIDIA: re.compile(r"CUDA\d|NVIDIA|GeForce|Quadro|Tesla"),
    Vendor.AMD: re.compile(r"ROCm\d|AMD|Radeon"),
    Vendor.INTEL: re.compile(r"SYCL\d|Intel"),
    Vendor.ASCEND: re.compile(r"CANN\d"),
}
_INTEGRATED: Final = re.compile(
    r"Intel(?!.*\b(?:[AB]\d{2,3}M?|Max|Flex)\b)"
    r"|Radeon(?:\(TM\))? (?:Vega \d+ )?Graphics(?! \(RADV (?:NAVI|VEGA|GFX12))"
    r"|Ryzen|Athlon|-Core Processor|Radeon(?:\(TM\))? \d{3}M\b"
    r"|RADV (?:RAVEN|RENOIR|VANGOGH|REMBRANDT|RAPHAEL|PHOENIX|STRIX|KRACKAN)"
)
"""Integrated GPUs that the table of products lacks, since their names state no model."""


@dataclass(frozen=True, slots=True)
class Problem:
    """Something that is wrong with an installed engine. It does not keep a run from trying the engine."""

    code: str
    """One of `crash`, `too-old`, `no-accelerator` and `no-answer`."""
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
    reports = []
    for family in PROGRAMS:
        build, install = installed_build(family, environment), install_command(family, cards)
        problems = build_problems(family, build, cards)
        is_silent = not (build.version or build.flags or build.crash)
        if build.command and FAMILIES[family].printed_version and is_silent:
            question = " ".join((*build.command, "--version"))
            text = f"`{question}` printed no version within {TIMEOUT:g} s, so the newest is assumed"
            problems += (Problem("no-answer", text, "Run that command to see why."),)
        reports.append(EngineReport(family, build if build.command else None, problems, install))
    return reports


def installed_families(path: str) -> list[Family]:
    """List the families whose program is in one of the folders of `path`."""
    return [family for family in PROGRAMS if find_command(family, path)]


def find_command(family: Family, path: str) -> tuple[str, ...]:
    """Find a family's program in the folders of `path`, and add the words before its arguments."""
    traits = FAMILIES[family]
    if traits.command and (program := shutil.which(traits.command[0], path=path)):
        return (program, *traits.command[1:])
    if not traits.other_command or not (program := shutil.which(traits.other_command[0], path=path)):
        return ()
    # Other projects have programs of the same name.
    command = (program, *traits.other_command[1:])
    is_installers = Path(program).resolve().parent.name == _INSTALLERS_FOLDER
    return (
        command if is_installers or _flags(traits, Questions(command, {**os.environ, "PATH": path})) else ()
    )


def is_replaced(family: Family, build: Build, path: str) -> bool:
    """Tell whether `path` now leads to another program, or to other files, than a build's. It runs none."""
    traits = FAMILIES[family]
    names = build.command[:1] if build.is_own else (*traits.command[:1], *traits.other_command[:1])
    programs = (shutil.which(name, path=path) for name in names)
    program = next(filter(None, programs), None)
    if not (program and build.command):
        return False
    return program != build.command[0] or own_files(Path(program)) != build.files


def installed_build(family: Family, environment: Mapping[str, str], cards: Sequence[Device] = ()) -> Build:
    """Ask a family's program what it can do; `Build()` if it is not installed.

    Its devices are listed anew at each call, with their free memory. If it could use all `cards` when it was
    last asked beside the same cards, that list is taken, since asking wakes each card.
    """
    if not (command := find_command(family, environment.get("PATH", ""))):
        return Build()
    return ask_build(family, command, environment, cards)


def lacks_bitsandbytes(environment: Mapping[str, str]) -> bool:
    """Tell whether the installed vLLM needs a plugin for weights in bitsandbytes, and has none."""
    build = installed_build(Family.VLLM, environment)
    if build.version < BITSANDBYTES_PLUGIN_SINCE:
        return False
    for prefix in _prefixes(Path(build.command[0]).resolve()):
        for package in prefix.glob("lib*/python*/*-packages/*vllm*.dist-info"):
            if re.search("bnb|bitsandbytes", package.name):
                return False
    return True


def ask_build(
    family: Family, command: tuple[str, ...], environment: Mapping[str, str], cards: Sequence[Device]
) -> Build:
    """Ask the program of this command what it can do."""
    files = own_files(Path(command[0]))
    return replace(_ask_program(family, command, environment, cards), files=files)


def _ask_program(
    family: Family, command: tuple[str, ...], environment: Mapping[str, str], cards: Sequence[Device]
) -> Build:
    traits = FAMILIES[family]
    program = Path(command[0]).resolve()
    if traits.printed_version is None:
        return replace(_python_build(family, program), command=command)
    # Ollama would ask the user's own server, whose version may differ.
    own = {name: value.format(address="127.0.0.1:0") for name, value in traits.env.items()}
    questions = Questions(command, {**environment, **own})
    text = questions.recall("--version")
    if questions.crash:
        return Build(command=command, crash=questions.crash)
    printed = traits.printed_version.search(text)
    build = Build(command=command, version=tuple(map(int, printed.groups())) if printed else ())
    if label := _LABEL.search(text):
        build = replace(build, label=label[1])
    if not traits.devices_flag:
        return replace(build, devices=() if _has_only_cpu_libraries(program, environment) else None)
    if "version" not in text:  # a wrapper that ignores its arguments might start a model for each question
        return build
    build = replace(
        build, version=build.version or _conda_version(traits, program), flags=_flags(traits, questions)
    )
    return (
        replace(build, devices=_devices(traits, questions, cards))
        if traits.devices_flag in build.flags
        else build
    )


def usable_cards(family: Family, build: Build, cards: Sequence[Device]) -> tuple[Device, ...]:
    """Choose the accelerators on which a build can run, of the `cards` that a run may use. Pure."""
    if build.devices is not None:
        names = names_in_build(build, cards)
        return tuple(each for each in cards if each.id in names)
    traits = FAMILIES[family]
    has_vulkan = traits.splits_layers and not () < build.version < traits.vulkan_since

    def can_use(card: Device) -> bool:
        if is_engines_name(card.id):  # unasked, Ollama leaves integrated GPUs out
            return has_vulkan and not card.shares_host_memory
        # Only the engines on ggml use Apple's GPU.
        return traits.splits_layers or card.vendor is not Vendor.CPU

    return tuple(filter(can_use, cards))


def device_names(
    family: Family, build: Build, cards: Sequence[Device], line: CommandLine
) -> tuple[tuple[str, str], ...]:
    """Pair the id of each card that no vendor's variable can give to an engine with its name for it. Pure."""
    names = {} if line.has(FAMILIES[family].devices_option) else names_in_build(build, cards)
    return tuple((card, name) for card, name in names.items() if name)


def build_problems(family: Family, build: Build, cards: Sequence[Device]) -> tuple[Problem, ...]:
    """List what is wrong with an installed build on a machine with these accelerators."""
    traits, problems = FAMILIES[family], []
    remedy = f"To get a better build: {install_command(family, cards)}"
    if build.is_own:
        remedy = f"The model's `program` or `env` chooses this build, {build.command[0]}"
    elif traits.other_command and build.command and Path(build.command[0]).name == PROGRAMS[family]:
        remedy += f" (then remove {build.command[0]} from the PATH, or Noctaya keeps using it)"
    if build.crash:
        return (Problem("crash", f"{traits.title} can't run on this machine: {build.crash}", remedy),)
    by_help = traits.version_by_help(" ".join(build.flags)) if traits.version_by_help else ()
    if () < (build.version or by_help) < traits.oldest_version:
        text = (
            f"{traits.title} {version_text(build.version) or 'on this machine'} is older than "
            f"{version_text(traits.oldest_version)}, the oldest version that is supported, so models may fail"
        )
        problems.append(Problem("too-old", text, remedy))
    # An engine that does not use Apple's GPU has no other build for it.
    wanted = usable_cards(family, replace(build, devices=None), cards)
    if wanted and not usable_cards(family, build, cards):
        card = wanted[0].product or "this machine's GPU"
        text = f"this build of {traits.title} can't use {card}, so its models run on the CPU"
        problems.append(Problem("no-accelerator", text, remedy))
    return tuple(problems)


def version_text(version: tuple[int, ...]) -> str:
    """Write a version with dots. llama.cpp has one number, that of its build."""
    return ".".join(map(str, version))


def _flags(traits: EngineTraits, questions: Questions) -> frozenset[str]:
    """Read the flags in a program's help; none if the text is not the help of this engine."""
    # Another project's program fails each time, and may take seconds for that.
    text = questions.recall("--help", lasts=lambda answer: bool(answer) or not questions.is_paused)
    flags = frozenset(_FLAG.findall(text))
    known = {traits.sizing.context.flags[0], traits.sizing.max_sequences.flags[0], traits.host_flag}
    return flags if known <= flags else frozenset()


def _devices(
    traits: EngineTraits, questions: Questions, cards: Sequence[Device]
) -> tuple[Device, ...] | None:
    if not cards:
        return listed_devices(questions.ask(traits.devices_flag))

    def has_all(text: str) -> bool:
        return len(names_in_build(Build(devices=listed_devices(text)), cards)) == len(cards)

    given = repr([replace(each, free_memory=0) for each in cards])
    devices = listed_devices(questions.recall(traits.devices_flag, given=given, lasts=has_all))
    return devices and tuple(replace(each, free_memory=0) for each in devices)


def _conda_version(traits: EngineTraits, program: Path) -> tuple[int, ...]:
    """Read the build's number from its package, since the programs of conda-forge print a wrong one."""
    records = program.parent.parent.glob(f"conda-meta/{traits.title}-*.json")
    numbers = (re.fullmatch(r".*-(\d{4,9})-\w+", each.stem) for each in records)
    return next(((int(number[1]),) for number in numbers if number), ())


def _has_only_cpu_libraries(program: Path, environment: Mapping[str, str]) -> bool:
    """Tell whether Ollama was packaged without a back end for GPUs, as Arch and conda-forge offer it."""
    if "OLLAMA_LIBRARY_PATH" in environment:
        return False
    try:
        files = [each.name for each in (program.parent.parent / "lib" / program.name).iterdir()]
    except OSError:
        return False
    return bool(files) and all(map(_CPU_LIBRARY.fullmatch, files))


def _python_build(package: str, program: Path) -> Build:
    """Read a package's metadata, since an engine in Python takes many seconds to print its version."""
    versions = next(
        filter(None, (_package_versions(package, each) for each in _prefixes(program))), set[str]()
    )
    if len(versions) != 1:
        return Build()
    (version,) = versions
    release = _RELEASE.match(version)
    is_for_cpus = "cpu" in version.partition("+")[2].split(".")
    return Build(
        version=tuple(map(int, release.groups())) if release else (), devices=() if is_for_cpus else None
    )


def _prefixes(program: Path) -> Iterator[Path]:
    """Yield the environment that holds a program, then those of the programs that it starts as a script."""
    yield program.parent.parent
    with contextlib.suppress(OSError), program.open("rb") as file:
        if (start := os.fsdecode(file.read(4096))).startswith("#!"):
            pattern = rf"""(/[^\s"']*)/bin/(?:python[\d.]*|{re.escape(program.name)})\b"""
            yield from map(Path, re.findall(pattern, start))


def _package_versions(package: str, prefix: Path) -> set[str]:
    """Collect a package's versions in an environment. Links such as lib64 show the same folder twice."""
    versions = set()
    for folder in prefix.glob("lib*/python*/*-packages"):
        versions |= {each.stem.removeprefix(f"{package}-") for each in folder.glob(f"{package}-*.dist-info")}
        with contextlib.suppress(OSError, ValueError):  # `setup.py develop` leaves a link to the sources
            sources = (folder / f"{package}.egg-link").read_text().partition("\n")[0]
            versions |= {each.version for each in distributions(name=package, path=[sources]) if each.version}
    return versions


def listed_devices(text: str) -> tuple[Device, ...] | None:
    """Read the output of `--list-devices`; None if it is no such list.

    A device of any other maker, such as Apple, has the vendor `cpu`.
    """
    log, heading, rows = text.partition(_HEADING)
    lines = [
        line for line in rows.splitlines() if line.startswith(" ") and line.strip() not in {"", "(none)"}
    ]
    found = [_ROW.fullmatch(line) for line in lines if not _NO_ACCELERATOR.match(line.strip())]
    # A row in another form must not pass for the lack of a GPU.
    if not heading or (found and not any(found)):
        return None
    unified = {f"Vulkan{index}": value == "1" for index, value in _UNIFIED.findall(log + rows)}
    return tuple(_device(row, unified) for row in found if row)


def _device(row: re.Match[str], unified: dict[str, bool]) -> Device:
    name, description, memory = row[1], printable(row[2]), int(row[3]) << 20
    product = find_product(description)
    vendor = next((each for each, sign in _VENDORS.items() if sign.search(row[0])), Vendor.CPU)
    is_integrated = unified.get(name)
    if is_integrated is None and vendor is Vendor.AMD:
        is_integrated = is_integrated_by_kernel(memory)
    if is_integrated is None:
        is_integrated = product.shares_host_memory or _INTEGRATED.search(description) is not None
    return Device(
        vendor=vendor,
        id=name,
        product=description,
        memory=memory,
        free_memory=max(1, min(memory, int(row[4]) << 20)),
        shares_host_memory=is_integrated,
    )

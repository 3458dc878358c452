"""`noctaya doctor` on one machine: its devices, engines, models file, cache and runs. It starts no model."""

import os
import shutil
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import Final

from noctaya_api.v1alpha1.inference_runtime import Family
from noctaya_core.engine.description import Device
from noctaya_core.engine.families import FAMILIES

from noctaya_cli.control.local import LocalControl
from noctaya_cli.devices.host import HOST_MEMORY_VARIABLE, host_memory
from noctaya_cli.devices.visibility import VARIABLES
from noctaya_cli.errors import ModelUnavailable, OptionError
from noctaya_cli.local.given.own_engines import own_engines
from noctaya_cli.machine.builds import EngineReport, check_engines, usable_cards, version_text
from noctaya_cli.machine.hardware import Hardware, detect_hardware
from noctaya_cli.machine.own_builds import OwnBuilds, has_own_build
from noctaya_cli.models.file.key_file import content_of, keys_in
from noctaya_cli.models.file.reading import Entry, ModelsFile, default_path, read_models_file, settings_here
from noctaya_cli.models.file.sources import EntryModels, Located
from noctaya_cli.nodes.offers import Pool
from noctaya_cli.planner.downloads import machine_download_size
from noctaya_cli.planner.engines import installed_engine
from noctaya_cli.planner.families import choose_families
from noctaya_cli.planner.spec import ModelSpec, entry_spec
from noctaya_cli.planner.target import Target
from noctaya_cli.text.sizes import GIB, size_text
from noctaya_cli.text.words import counted, listed
from noctaya_cli.validation import validate
from noctaya_cli.views.finding import Finding, good, problem, unknown, warning
from noctaya_cli.views.service_advice import advice_on, local_findings
from noctaya_cli.weights.contents import Contents
from noctaya_cli.weights.lookups import PENDING, Lookups
from noctaya_cli.weights.weights_cache import cache_directory, list_entries, marked_files

SOURCE_WAIT: Final = 10.0
"""Seconds for the sources of the models that are not downloaded to list their files."""
LITTLE_ROOM: Final = 5 * GIB
"""Free bytes below which a model of a usual size can't be downloaded."""
_OUT_OF_REACH: Final = frozenset({PENDING.reason, "NetworkFault", "DeadlineExceeded"})
_CORRECT: Final = "Correct the models file. `noctaya validate` checks it again."


def examine_machine(
    environment: Mapping[str, str], runs: Sequence[LocalControl], file: Path | None
) -> Iterator[Finding]:
    """Run every check, causes before effects. Without `file`, take those of the runs, or the default one."""
    try:
        ram = host_memory(environment)
    except OptionError as error:
        yield problem("memory", str(error), remedy=f"Correct or unset {HOST_MEMORY_VARIABLE}.")
        environment = {**environment, HOST_MEMORY_VARIABLE: ""}
        ram = host_memory(environment)
    source = f"as {HOST_MEMORY_VARIABLE} states" if ram.is_stated else f"{size_text(ram.free)} free"
    yield good("memory", f"{size_text(ram.total)} of RAM, {source}")
    hardware = detect_hardware(environment)
    yield from _check_accelerators(hardware, has_run=bool(runs))
    engines = check_engines(environment, hardware.cards)
    has_others = bool(runs) or _names_programs(file or default_path())
    yield from _check_engines(engines, hardware.cards, has_others=has_others)

    followed = [Path(name) for each in runs if (name := each.run.state.models_file)]
    downloads: dict[Path, int] = {}
    for path in [file] if file else dict.fromkeys(followed or [default_path()]):
        if not file and not os.path.lexists(path) and not followed:
            yield good("models", f"there is no {path} yet; `noctaya add MODEL` makes it")
            continue
        try:
            models = read_models_file(path)
        except OptionError as error:
            yield from (problem("models", line, remedy=_CORRECT) for line in str(error).splitlines())
            continue
        yield good("models", f"{path} has {counted(len(models.models), 'model')}")
        yield from (warning("models", text, remedy=_CORRECT) for text in models.warnings)
        yield from _check_keys(models.keys)
        # A run may have another PATH and other variables than this shell, so its own state counts.
        if path.resolve() not in map(Path.resolve, followed):
            yield from (problem("models", text, remedy=_CORRECT) for text in validate([path]).problems)
            yield from _check_models(models, engines, hardware.cards, downloads, environment)
    yield from _check_cache(sum(downloads.values()))
    for run in runs:
        yield from _check_run(run)
    if not runs:
        yield good("run", "no run is going on; `noctaya run` starts one")


def _check_keys(path: Path | None) -> Iterator[Finding]:
    with suppress(OptionError):  # the check of the models or of the run reports it
        for mistake in keys_in(content_of(path)).errors if path else ():
            yield warning("keys", f"{path}, {mistake}", remedy="Correct the line and save the file.")


def _check_accelerators(hardware: Hardware, *, has_run: bool) -> Iterator[Finding]:
    for card in hardware.cards:
        facts = [size_text(card.memory) if card.memory else "unknown memory"]
        if card.shares_host_memory:
            facts.append("shared with the RAM")
        if card.free_memory:
            facts.append(f"{size_text(card.free_memory)} free")
        if card.driver:
            facts.append(f"driver {version_text(card.driver)}")
        what = f"{_name(card)}: {', '.join(facts)}"
        if 0 < card.free_memory < card.memory // 2 and not (has_run or card.shares_host_memory):
            remedy = "Other programs hold most of its memory. End them, or models get shorter contexts."
            yield warning("accelerators", what, remedy=remedy)
        else:
            yield good("accelerators", what)
    for note in hardware.notes:
        yield warning(
            "accelerators", note, remedy="Check the driver: the vendor's tool must list your cards."
        )
    if hardware.cards:
        return
    if hidden := [VARIABLES[vendor] for vendor in hardware.devices]:
        what = "the environment hides every accelerator, so models run on the CPU"
        yield warning("accelerators", what, remedy=f"Unset {hidden[0]} to use them.")
    else:
        yield good("accelerators", "none was found, so models run on the CPU")


def _names_programs(path: Path) -> bool:
    """Tell whether a models file has a model that needs no engine on the PATH."""
    with suppress(OptionError):  # the check of the models reports it
        file = read_models_file(path)
        return bool(file.commands) or any(has_own_build(entry.settings) for entry in file.entries)
    return False


def _check_engines(
    engines: Sequence[EngineReport], cards: Sequence[Device], *, has_others: bool
) -> Iterator[Finding]:
    for engine in engines:
        if (build := engine.build) is not None and build.crash:
            yield from (problem("engines", each.text, remedy=each.remedy) for each in engine.problems)
            continue
        if build is not None:
            usable = usable_cards(engine.family, build, cards)
            # Only llama.cpp lists its devices; the others are taken to work with those of the machine.
            verb = "runs" if build.devices is not None or not usable else "should run"
            yield good(
                "engines",
                f"{_title(engine.family)} {version_text(build.version) or 'of an unknown version'} at "
                f"{build.command[0]} {verb} on {', '.join(map(_name, usable)) or 'the CPU'}",
            )
        yield from (warning("engines", each.text, remedy=each.remedy) for each in engine.problems)
    missing = [each for each in engines if each.build is None]
    if len(missing) == len(engines):
        first = next(each for each in engines if each.family is Family.LLAMACPP)
        remedy = f"To install {_title(first.family)}: {first.install}"
        yield (warning if has_others else problem)(
            "engines", "no engine is on this shell's PATH", remedy=remedy
        )
    elif missing:
        yield good("engines", f"not installed: {', '.join(_title(each.family) for each in missing)}")


def _check_models(
    file: ModelsFile,
    engines: Sequence[EngineReport],
    cards: Sequence[Device],
    downloads: dict[Path, int],
    environment: Mapping[str, str],
) -> Iterator[Finding]:
    """Check that each model has an engine. Adds the bytes that are still to be fetched to `downloads`."""
    sources, models = EntryModels(file), list[tuple[Entry, Located]]()
    for entry in file.entries:
        with suppress(OptionError):  # the validation has reported it
            models += ((entry, each) for each in sources.of(entry))
    pool = Pool(name="", cards=tuple(cards))
    installed = (installed_engine(each.family, each.build, pool, ()) for each in engines if each.build)
    own = partial(own_engines, OwnBuilds(environment, cards), pool, ())
    target = Target(is_machine=True, pools=(pool,), engines=tuple(installed), own_engines=own)
    served: dict[Family, list[str]] = {}
    listings = Lookups().read((model for _, model in models), wait=SOURCE_WAIT)
    for (entry, model), found in zip(models, listings, strict=True):
        name = model.name if model.is_one_of_many else entry.name
        settings = settings_here(file, entry)
        if not isinstance(found, Contents):
            yield _unavailable(name, model, found)
            continue
        if found.source is not None and marked_files(found.directory) is None:
            downloads.setdefault(found.directory, found.listing.size)
        spec = entry_spec(
            ModelSpec(uri="", name="", contents=found), settings, uri=model.label, name=model.name
        )
        try:
            best, *_ = choose_families(spec, target)
        except OptionError as error:
            what, _, remedy = str(error).partition("\n")
            yield problem("models", f"{name}: {what}", remedy=remedy.replace("\n", " ") or _CORRECT)
        else:
            served.setdefault(best, []).append(name)
            if size := downloads.get(found.directory):  # several models may share it
                downloads[found.directory] = max(size, machine_download_size(spec, best, target))
    broken = {each.family for each in engines if each.build and each.build.crash}
    for family, names in served.items():
        if family not in broken:  # the check of the engines has reported those
            yield good("models", f"{_title(family)} can load {listed(names)}")


def _unavailable(name: str, model: Located, error: ModelUnavailable) -> Finding:
    what = f"{name}: {model.label}: {error.message}"
    if error.reason in _OUT_OF_REACH:
        return unknown(
            "models", what, remedy="Check the network and any proxy. The model is not downloaded yet."
        )
    return problem("models", what, remedy=f"Correct its source, or run `noctaya rm {name}`.")


def _check_cache(needed: int) -> Iterator[Finding]:
    """Check the disk of the cache, to which so many bytes are still to be downloaded."""
    root = cache_directory()
    elsewhere = "set XDG_CACHE_HOME to another folder"
    existing = next(each for each in (root, *root.parents) if os.path.lexists(each))
    try:
        free, used = shutil.disk_usage(existing).free, sum(each.size for each in list_entries(root))
        is_writable = existing.is_dir() and os.access(existing, os.W_OK | os.X_OK)
    except OSError as error:
        yield problem(
            "cache", f"{root} can't be read: {error.strerror}", remedy=f"Repair it, or {elsewhere}."
        )
        return
    what = f"{root} holds {size_text(used)}, and its disk has {size_text(free)} free"
    if needed:
        what += f"; up to {size_text(needed)} are still to be downloaded"
    if not is_writable:
        what = f"{existing} is no folder that you can write to, so no model can be downloaded"
        yield (problem if needed else warning)("cache", what, remedy=f"Change its rights, or {elsewhere}.")
    elif free < max(needed, LITTLE_ROOM):
        remedy = f"`noctaya cache --clean` deletes the weights that no model uses. Or {elsewhere}."
        yield (problem if free < needed else warning)("cache", what, remedy=remedy)
    else:
        yield good("cache", what)


def _check_run(control: LocalControl) -> Iterator[Finding]:
    state, services = control.run.state, control.fleet().services
    address = state.url or next((each.url for each in state.services), "")
    doing = "is stopping" if state.stopping else f"serves {counted(len(services), 'model')}"
    yield good("run", f"process {state.pid} {doing}" + (f" at {address}" if address else ""))
    if state.edit_refusal:
        yield problem("run", f"the last edit was refused: {state.edit_refusal}", remedy=_CORRECT)
    for name in state.left_out:
        remedy = "Remove the cause and save the models file again, or restart the run."
        yield problem("run", f"{name} {' '.join(state.fate_of(name).split())}", remedy=remedy)
    for service in services:
        for each in local_findings(service):
            advice = advice_on(each, service, control.target)
            remedy = (
                advice.action if advice else control.target.hint(f"Run `noctaya explain {service.name}`.")
            )
            yield problem("run", f"{service.name}: {' '.join(each.message.split())}", remedy=remedy)


def _name(card: Device) -> str:
    label = f"GPU {card.id}" if card.id.isdecimal() else card.id
    return f"{label} ({card.product})" if label and card.product else label or card.product


def _title(family: Family) -> str:
    return FAMILIES[family].title or family

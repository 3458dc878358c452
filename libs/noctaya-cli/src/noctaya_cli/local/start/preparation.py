"""From the arguments of `noctaya run` to its options: the models, their engines and the accelerators."""

import os
import re
from collections.abc import Collection, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from functools import partial
from itertools import pairwise
from pathlib import Path
from typing import Final

from noctaya_api.duration import parse_duration
from noctaya_api.v1alpha1.vendor import Vendor
from noctaya_core.engine.settings import CommandLine
from noctaya_core.manifests.loading import ManifestError, Manifests, load_manifests

from noctaya_cli.devices.host import host_memory
from noctaya_cli.errors import PER_MODEL, IsAdapter, OptionError
from noctaya_cli.local.directory.runs import read_runs
from noctaya_cli.local.given.adapters import on_their_bases
from noctaya_cli.local.given.arguments import locate_arguments
from noctaya_cli.local.given.lineup import Lineup, warnings_here, with_named_files
from noctaya_cli.local.given.target import MachineReader, capacity_of
from noctaya_cli.local.inputs.options import RunOptions, check_key_file
from noctaya_cli.local.inputs.snapshot import take_snapshot
from noctaya_cli.local.plan.engine_environment import new_engine_key
from noctaya_cli.local.plan.loading import plan_run
from noctaya_cli.local.plan.remote import FALLBACK
from noctaya_cli.local.plan.service_plan import ServicePlan
from noctaya_cli.machine.binding import CardFinder
from noctaya_cli.machine.hardware import Hardware, detect_hardware
from noctaya_cli.machine.own_builds import builds_in
from noctaya_cli.models.engines import GGUF_FAMILIES
from noctaya_cli.models.file.reading import Entry, ModelsFile, default_path, is_models_file, read_models_file
from noctaya_cli.models.file.sources import Located, former_names, resolve_source
from noctaya_cli.models.naming import unique_name
from noctaya_cli.models.settings.declared import SETTINGS, GivenSettings
from noctaya_cli.planner.families import may_load
from noctaya_cli.planner.placement import Placement
from noctaya_cli.planner.spec import ModelSpec
from noctaya_cli.text.notes import warning
from noctaya_cli.weights.contents import Contents
from noctaya_cli.weights.lookups import Lookups

START_WAIT: Final = 15.0
"""Seconds for which a start waits for the sources in a models file. A model that is later joins then."""
_MODEL: Final = re.compile(r"(hf|modelscope|ollama)://\S+|[^-=\s][^=\s]*\.gguf")
_OUT_OF_REACH: Final = frozenset({"NetworkFault", "DeadlineExceeded"})
"""The prewarm agent's reasons that are no mistake in the command."""


def with_arguments(
    options: RunOptions,
    arguments: Sequence[str],
    *,
    settings: GivenSettings,
    engine_arguments: Sequence[str],
    environment: Mapping[str, str],
    wait: float | None = None,
) -> RunOptions:
    """The options with the manifests, models and models file among the arguments. Raises OptionError.

    Asks the source of each model that is not in the cache for its files, and downloads nothing.
    A model whose source can't be reached is left out, if there is another one to serve.
    `wait` limits the seconds for the sources in the models file.
    """
    paths, models = locate_arguments(arguments)
    if not models:
        # Among files, `--` only ends the options.
        if not all(map(os.path.exists, engine_arguments)):
            raise OptionError(
                f"arguments after -- apply to models that are given by URI or path; "
                f"a manifest has spec.runtime for them. {PER_MODEL}"
            )
        paths, engine_arguments = [*paths, *map(Path, engine_arguments)], ()
    if stray := _stray_model(engine_arguments):
        raise OptionError(f"{stray} comes after --, so the engine would get it as an argument. {PER_MODEL}")
    path, file = _models_file(paths) if arguments else _default_file(), None
    options = replace(options, files=[each for each in paths if each != path])
    if path is not None:
        snapshot, file = take_snapshot([path]), read_models_file(path)
        options = replace(options, models_file=path, file_snapshot=snapshot)
        options = replace(
            options, file_keys=file.keys, file_is_open=file.is_open, file_warnings=warnings_here(file)
        )
    check_key_file(options, file)
    # These two also apply to manifests.
    standby = parse_duration(settings.standby) if settings.standby else None
    options = replace(options, standby=standby, preload=settings.preload)
    defaults = ModelSpec(uri="", name="", engine_args=tuple(engine_arguments)).taking(
        settings, settings.given
    )
    if models and defaults.replicas_problem:
        raise OptionError(defaults.replicas_problem)
    if models or file:
        return _with_models(options, models, file, defaults, environment=environment, wait=wait)
    for name, each in SETTINGS.items():
        if each.in_manifest and settings.has(name):
            advice = f". {PER_MODEL}" if name == "engine" else ""
            raise OptionError(
                f"{each.flag('run')} does not apply to manifests, which have {each.in_manifest}{advice}"
            )
    return _counted_for_manifests(options, environment)


def plan_entry(
    file: ModelsFile, entry: Entry, environment: Mapping[str, str], *, newest: bool = True
) -> list[ServicePlan]:
    """Plan an entry's models alone, in their `newest` or their cached version. Raises OptionError."""
    detect = partial(detect_hardware, environment, own_builds=partial(builds_in, file, environment))
    hardware, written = detect(), load_manifests([])
    if any(run.live for run in read_runs()):  # its engines would pass for other programs
        hardware = replace(hardware, cards=tuple(replace(card, free_memory=0) for card in hardware.cards))
    options = RunOptions(files=[], models_file=file.path)
    lineup = Lineup(
        machine=MachineReader(options, hardware, environment, detect=detect),
        asked=options,
        defaults=ModelSpec(uri="", name=""),
        lookups=Lookups(newest=newest),
    ).planned(replace(file, aliases={}, remotes=(), commands=()), written, wait=None, entries=[entry])
    reasons = list(lineup.plan.failures.values() or lineup.left_out.values())
    if not lineup.plan.models:
        if any(spec.as_adapter for spec in lineup.specs):
            raise IsAdapter(reasons[0])
        kept_weights = "the newest version can't be used, so the earlier weights stay"
        stay = [kept_weights] if lineup.lookups.has_updates else []
        raise OptionError("\n".join((*reasons, *stay)))
    *plans, last = plan_run(written, _on_machine(options, lineup), path=environment["PATH"])
    warnings = (warning("left-out", f"left out: {each}") for each in reasons)
    plans.append(replace(last, notes=(*last.notes, *warnings)))
    # The fallback is among the models that were not planned.
    return [
        replace(plan, notes=tuple(each for each in plan.notes if each.code != FALLBACK)) for plan in plans
    ]


def on_hardware(options: RunOptions, hardware: Hardware, running: Collection[str]) -> RunOptions:
    """Plan a run's given models anew for other devices, except the `running`. Raises OptionError."""
    lineup = options.lineup
    assert isinstance(lineup, Lineup)
    old = lineup.machine
    machine = MachineReader(
        lineup.asked, hardware, old.environment, detect=old.detect, standby=old.has_standby
    )
    asked = replace(options, accelerators=options.asked_accelerators)
    return _on_machine(asked, lineup.on_machine(machine, running))


def _stray_model(arguments: Sequence[str]) -> str:
    """A model among the engine's arguments that follows a flag's value, and so is the value of none."""
    for before, word in pairwise(arguments):
        if not before.startswith("-") and _MODEL.fullmatch(word):
            return word
    return ""


def _default_file() -> Path:
    if not os.path.lexists(path := default_path()):
        raise OptionError(
            f"there are no models yet: {path} does not exist\n"
            "`noctaya add MODEL` adds one to it, and `noctaya add` lists those on this machine.\n"
            "Or give a model or manifests: noctaya run MODEL_OR_FILE"
        )
    return path


def _models_file(paths: Sequence[Path]) -> Path | None:
    files = list(filter(is_models_file, dict.fromkeys(paths)))
    if len(files) > 1:
        raise OptionError(f"{files[0]} and {files[1]} are both models files, and a run follows one")
    return files[0] if files else None


def _with_models(
    options: RunOptions,
    models: Sequence[Located],
    file: ModelsFile | None,
    defaults: ModelSpec,
    *,
    environment: Mapping[str, str],
    wait: float | None,
) -> RunOptions:
    written, entries = _readable(options.files), file.entries if file else ()
    taken = {*options.aliases, *(each.name for each in written.services)}
    taken.update(each.service for each in (file.models if file else ()))
    taken.update((*file.aliases, *file.bases) if file else ())
    named = _named(models, taken)
    specs, optional, left_out = _look_up(named, defaults)
    specs = on_their_bases(specs, partial(_look_up_base, {*taken, *named}, defaults))
    standby = bool(options.standby) or _has_standby(written) or any(each.settings.standby for each in entries)
    may_be_gguf = file is not None or any(may_load(each, spec) for spec in specs for each in GGUF_FAMILIES)
    detect = partial(
        detect_hardware,
        environment,
        standby=standby,
        asks_engine=may_be_gguf,
        own_builds=partial(builds_in, file, environment),
    )
    lineup = Lineup(
        machine=MachineReader(options, detect(), environment, detect=detect, standby=standby),
        asked=replace(options, left_out=left_out),
        defaults=defaults,
        given=tuple(specs),
        former=former_names(named, taken),
    ).planned(file, written, wait=wait)
    failures = {
        spec.name: lineup.plan.failures[spec.name] for spec in specs if spec.name in lineup.plan.failures
    }
    if reason := next((reason for name, reason in failures.items() if name not in optional), None):
        raise OptionError(reason)
    if not (lineup.plan.models or written.services or file):
        raise OptionError("\n".join(lineup.left_out.values()))
    # Only a models file is read again, so the command line's models that fail now stay out.
    served = tuple(spec for spec in specs if spec.name not in failures)
    lineup = replace(lineup, given=served, asked=replace(options, left_out=left_out | failures))
    return _on_machine(options, lineup)


def _named(models: Sequence[Located], taken: Collection[str]) -> dict[str, Located]:
    """Give the command line's models free names, which don't depend on whether the others can be reached."""
    used, named = set(taken), {}
    for model in models:
        used.add(name := unique_name(model.name, used))
        named[name] = model
    return named


def _look_up(
    models: Mapping[str, Located], defaults: ModelSpec
) -> tuple[list[ModelSpec], set[str], dict[str, str]]:
    """Make specs of the command line's models. Raises OptionError.

    Also returns the names of those that merely lie in a given folder, and why others are out of reach.
    """
    specs, optional, left_out = list[ModelSpec](), set[str](), dict[str, str]()
    defaults = with_named_files(defaults)
    results = Lookups().read(list(models.values()), wait=None)
    for (name, model), result in zip(models.items(), results, strict=True):
        if isinstance(result, Contents):
            specs.append(replace(defaults, uri=model.label, name=name, contents=result))
            if model.is_one_of_many:
                optional.add(name)
        elif result.reason in _OUT_OF_REACH or model.is_one_of_many:
            left_out[name] = f"{model.label}: {result.message}"
        else:
            raise OptionError(f"{model.label}: {result.message}") from result
    return specs, optional, left_out


def _look_up_base(taken: set[str], defaults: ModelSpec, source: str) -> ModelSpec:
    """Make the spec of the model that an adapter names, and add its name to `taken`. Raises OptionError."""
    named = _named(resolve_source(source), taken)
    taken.update(named)
    specs, _, left_out = _look_up(named, defaults)
    if len(specs) != 1:
        raise OptionError("\n".join(left_out.values()) or f"the adapter's base {source} has several models")
    return specs[0]


def _on_machine(options: RunOptions, lineup: Lineup) -> RunOptions:
    """Return the options with the lineup, and with the accelerators and the memory that its models share."""
    hardware, placements = lineup.machine.hardware, [each.alone for each in lineup.plan.models.values()]
    written, standby = lineup.written, lineup.machine.has_standby
    count = _usable(options, hardware, shares=not (standby or any(map(_claims_memory, placements))))
    # A display card that no model uses does not limit the residents of the others.
    memories = [device.memory for each in placements for device in each.fit.choice.devices]
    if memories and not written.services:
        hardware = replace(hardware, memory=min(memories))
    counted = _with_hardware(options, hardware, count)
    counted = replace(counted, capacity=lineup.machine.capacity, shell=frozenset(lineup.machine.environment))
    counted = replace(counted, card_finder=lineup.machine.card_finder)
    return lineup.applied_to(replace(counted, engine_key=options.engine_key or new_engine_key(options)))


def _counted_for_manifests(options: RunOptions, environment: Mapping[str, str]) -> RunOptions:
    """Manifests with standby or a size count accelerators, so that no model starts where there is no room.

    With `--accelerators`, the devices are looked up so that engines get only those that exist.
    """
    written = _readable(options.files)
    standby = options.standby is not None or _has_standby(written)
    has_sizes = any(each.spec.resources.fraction is not None for each in written.services)
    if not standby and not has_sizes and options.accelerators is None:
        return options
    only_cpus = {each.spec.vendor for each in written.runtimes} == {Vendor.CPU}
    # Also for CPUs alone, since an edit may add a model on an accelerator.
    found = detect_hardware(environment, standby=standby, asks_engine=False)
    hardware = Hardware(devices=found.devices) if only_cpus else found
    finder = CardFinder(hardware, environment, most=options.accelerators, standby=standby)
    options = replace(options, card_finder=finder)
    if options.accelerators is None:
        options = replace(options, capacity=capacity_of(hardware, host_memory(environment)))
    return _with_hardware(options, hardware, _usable(options, hardware, shares=not standby))


def _has_standby(written: Manifests) -> bool:
    return any(each.spec.scaling.standby is not None for each in written.services)


def _claims_memory(placement: Placement) -> bool:
    """Whether the engine takes most of an accelerator's memory, however small its model is."""
    share = placement.traits.sizing.memory_fraction
    return bool(share.flags) and not CommandLine(placement.arguments).has(share)


def _usable(options: RunOptions, hardware: Hardware, *, shares: bool) -> int:
    """The run's number of accelerators: more than were found only if models can share one."""
    count = options.accelerators or hardware.count
    return count if shares or hardware.vendor is Vendor.CPU else min(count, hardware.count)


def _with_hardware(options: RunOptions, hardware: Hardware, count: int) -> RunOptions:
    return replace(
        options,
        accelerators=count,
        asked_accelerators=options.accelerators,
        devices=hardware.devices,
        hardware_notes=hardware.notes,
        counted=None if options.accelerators else hardware.vendor,
        accelerator_memory=0 if hardware.vendor is Vendor.CPU else hardware.memory,
    )


def _readable(files: Sequence[Path]) -> Manifests:
    """The manifests, if they are valid. Pipes are left out, as they can be read only once."""
    regular = [path for path in files if path.is_file() or path.is_dir()]
    with suppress(ManifestError):  # the planning reports it
        return load_manifests(regular)
    return load_manifests([])

"""From the arguments of `noctaya run` to its options: the models, their engines and the accelerators."""

import os
import re
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from dataclasses import replace
from functools import cache
from itertools import pairwise
from pathlib import Path
from typing import Final

from noctaya_api._shared.engine.settings import CommandLine
from noctaya_api.engine.families import FAMILIES
from noctaya_api.manifests import ManifestError, Manifests, load_manifests
from noctaya_api.v1alpha1.vendor import Vendor

from noctaya_cli.local.given.arguments import locate_arguments
from noctaya_cli.local.given.fitting import Circumstances, Fitted, fit_best
from noctaya_cli.local.given.lineup import Chosen, Lineup
from noctaya_cli.local.given.lookups import Lookups
from noctaya_cli.local.given.sizes import capacity_of
from noctaya_cli.local.given.wanted import Wanted, without
from noctaya_cli.local.options import PER_MODEL, RunOptions
from noctaya_cli.local.plan.engine_key import new_engine_key
from noctaya_cli.local.plan.loading import plan_run
from noctaya_cli.local.plan.protection import check_key_file
from noctaya_cli.local.plan.service_plan import ServicePlan
from noctaya_cli.local.runs import read_runs
from noctaya_cli.local.snapshot import take_snapshot
from noctaya_cli.models.builds import installed_build, installed_families
from noctaya_cli.models.contents import Contents
from noctaya_cli.models.devices.host import host_memory
from noctaya_cli.models.engines import (
    PROGRAMS,
    find_candidates,
    parse_engine,
)
from noctaya_cli.models.errors import OptionError
from noctaya_cli.models.file.fields import Settings
from noctaya_cli.models.file.reading import Entry, ModelsFile, default_path, is_models_file, read_models_file
from noctaya_cli.models.formats import gguf_models
from noctaya_cli.models.hardware import Hardware, detect_hardware
from noctaya_cli.models.naming import unique_name
from noctaya_cli.models.on_disk.sources import Located

START_WAIT: Final = 15.0
"""Seconds for which a start waits for the sources in a models file. A model that is later joins then."""
_MODEL: Final = re.compile(r"(hf|modelscope|ollama)://\S+|[^-=\s][^=\s]*\.gguf")
_OUT_OF_REACH: Final = frozenset({"NetworkFault", "DeadlineExceeded"})
"""The prewarm agent's reasons that are no mistake in the command."""


def with_arguments(
    options: RunOptions,
    arguments: Sequence[str],
    *,
    engine: str | None,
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
            options, file_keys=file.keys, file_is_open=file.is_open, file_warnings=file.warnings
        )
    check_key_file(options, file)
    settings = Settings.model_construct(
        engine=None if engine is None else parse_engine(engine),
        args=tuple(engine_arguments),
        sleep_after=options.sleep_after,
        standby=options.standby,
        preload=options.preload,
    )
    if models or file:
        return _with_models(options, models, file, settings, environment=environment, wait=wait)
    if engine is not None:
        raise OptionError(f"--engine does not apply to manifests, which have spec.runtime. {PER_MODEL}")
    if options.sleep_after is not None:
        raise OptionError(
            "--sleep-after applies to models that are given by URI or path, or in the models file; "
            "a manifest has scaling.scaleDownStabilization and scaling.keepWarm for it"
        )
    return _counted_for_manifests(options, environment)


def plan_entry(
    file: ModelsFile, entry: Entry, environment: Mapping[str, str], *, newest: bool = False
) -> list[ServicePlan]:
    """The plans of an entry's models, without the file's others. Raises OptionError if none can be served.

    With `newest`, they are for the version that the source has now, even if the cache has another.
    """
    hardware, written = detect_hardware(environment), load_manifests([])
    if any(run.live for run in read_runs()):  # its engines would pass for other programs
        hardware = replace(hardware, cards=tuple(replace(card, free_memory=0) for card in hardware.cards))
    options = RunOptions(files=[], models_file=file.path)
    lineup = Lineup(run=_circumstances(options, hardware, environment), asked=options, defaults=Settings())
    lineup = replace(lineup, lookups=Lookups(newest=newest))
    lineup = lineup.with_file(replace(file, aliases={}), written, wait=None, entries=[entry])
    reasons = [reason.removeprefix(f"{entry.place}: ") for reason in lineup.left_out.values()]
    if not lineup.chosen:
        raise OptionError("\n".join(reasons))
    *plans, last = plan_run(written, _on_machine(options, lineup, written), path=environment["PATH"])
    return [*plans, replace(last, notes=(*last.notes, *(f"warning: left out: {each}" for each in reasons)))]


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
    settings: Settings,
    *,
    environment: Mapping[str, str],
    wait: float | None,
) -> RunOptions:
    written, entries = _readable(options.files), file.entries if file else ()
    taken = {*options.aliases, *(each.name for each in written.services)}
    found, left_out = _read(
        models, taken.union((each.service for each in entries), file.aliases if file else ())
    )
    standby = bool(options.standby) or _has_standby(written) or any(each.settings.standby for each in entries)
    may_be_gguf = file is not None or any(
        gguf_models(each.path for each in contents.listing.files) or contents.listing.model_file
        for _, contents in found
    )
    hardware = detect_hardware(environment, standby=standby, asks_engine=may_be_gguf)
    run = _circumstances(options, hardware, environment)
    installed, candidates, chosen = installed_families(environment["PATH"]), {}, {}
    for model, contents in found:
        with _leaving_out(model, left_out):
            candidates[model.name] = find_candidates(
                contents, installed=installed, wanted=settings.engine, cards=run.cards
            )
    programs = sorted({PROGRAMS[each[0].family] for each in candidates.values()})
    if settings.args and len(programs) > 1:
        raise OptionError(f"the arguments after -- would go to {' and '.join(programs)}. {PER_MODEL}")
    has_neighbours = file is not None or len(found) + len(written.services) > 1
    run = replace(
        run,
        tasks={each[0].model.task for each in candidates.values()},
        shares_cards=(options.accelerators or 0) > run.hardware.count and has_neighbours,
    )
    for model, contents in found:
        with _leaving_out(model, left_out):
            if engines := candidates.get(model.name):
                fitted = fit_best(contents, engines, run, settings)
                chosen[model.name] = Chosen(Wanted(model, settings), contents, fitted)
    if not (chosen or written.services or file):
        raise OptionError("\n".join(left_out.values()))
    lineup = Lineup(
        run=run,
        asked=replace(options, left_out=left_out),
        defaults=settings,
        chosen=chosen,
        left_out=left_out,
        aliases=without(options.aliases, left_out),
    )
    if file is not None:
        lineup = lineup.with_file(file, written, wait=wait)
    return _on_machine(options, lineup, written, standby=standby)


@contextmanager
def _leaving_out(model: Located, left_out: dict[str, str]) -> Iterator[None]:
    """Note the failure of a model that merely lies in a given folder; raise that of any other."""
    try:
        yield
    except OptionError as error:
        if not model.is_one_of_many:
            raise
        left_out[model.name] = str(error)


def _circumstances(options: RunOptions, hardware: Hardware, environment: Mapping[str, str]) -> Circumstances:
    return Circumstances(
        hardware=hardware,
        cards=hardware.cards[: options.accelerators],
        environment=environment,
        build_of=cache(lambda family: installed_build(family, environment, hardware.cards)),
    )


def _on_machine(
    options: RunOptions, lineup: Lineup, written: Manifests, *, standby: bool = False
) -> RunOptions:
    """The options with the lineup, and with the accelerators and the memory that its models share."""
    hardware, environment = lineup.run.hardware, lineup.run.environment
    fitted = [each.alone for each in lineup.chosen.values()]
    count = _usable(options, hardware, shares=not (standby or any(map(_claims_memory, fitted))))
    if options.accelerators is None:
        options = replace(options, capacity=capacity_of(hardware, host_memory(environment)))
    # A display card that no model uses does not limit the residents of the others.
    memories = [device.memory for each in fitted for device in each.fit.choice.devices]
    if memories and not written.services:
        hardware = replace(hardware, memory=min(memories))
    options = replace(_with_hardware(options, hardware, count), engine_key=new_engine_key(options))
    return lineup.applied_to(options, written)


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
    if options.accelerators is None:
        options = replace(options, capacity=capacity_of(hardware, host_memory(environment)))
    return _with_hardware(options, hardware, _usable(options, hardware, shares=not standby))


def _has_standby(written: Manifests) -> bool:
    return any(each.spec.scaling.standby is not None for each in written.services)


def _claims_memory(fitted: Fitted) -> bool:
    """Whether the engine takes most of an accelerator's memory, however small its model is."""
    share = FAMILIES[fitted.family].sizing.memory_fraction
    return bool(share.flags) and not CommandLine(fitted.arguments).has(share)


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


def _read(
    models: Sequence[Located], taken: set[str]
) -> tuple[list[tuple[Located, Contents]], dict[str, str]]:
    """The command line's models under free names, and why some are out of reach. Raises OptionError."""
    found, left_out = [], {}
    for model, result in zip(models, Lookups().read(models, wait=None), strict=True):
        # A model's name must not depend on whether the others can be reached.
        taken.add(name := unique_name(model.name, taken))
        if isinstance(result, Contents):
            found.append((replace(model, name=name), result))
        elif result.reason in _OUT_OF_REACH or model.is_one_of_many:
            left_out[name] = f"{model.label}: {result.message}"
        else:
            raise OptionError(f"{model.label}: {result.message}") from result
    return found, left_out


def _readable(files: Sequence[Path]) -> Manifests:
    """The manifests, if they are valid. Pipes are left out, as they can be read only once."""
    regular = [path for path in files if path.is_file() or path.is_dir()]
    with suppress(ManifestError):  # the planning reports it
        return load_manifests(regular)
    return load_manifests([])

"""`noctaya validate`: what is wrong with models files and manifests. Starts no model."""

import os
import shlex
from collections.abc import Iterator
from dataclasses import dataclass
from datetime import UTC, datetime
from pathlib import Path

from noctaya_api.v1alpha1 import InferenceRuntime, LLMService
from noctaya_api.v1alpha1.inference_runtime import Family
from noctaya_core.engine.probes import startup_budget
from noctaya_core.engine.storage import cluster_storage
from noctaya_core.manifests.loading import ManifestError, Manifests, load_manifests, printable
from noctaya_core.scaling.keep_warm import warm_stay
from noctaya_core.scaling.schedules import agenda_at, parse_schedules
from noctaya_core.variants import adapter_format

from noctaya_cli.errors import OptionError
from noctaya_cli.local.plan.planning import local_command, plan_probes
from noctaya_cli.machine.foresight import Foresight
from noctaya_cli.machine.own_builds import find_program
from noctaya_cli.manifests.gateway_validation import (
    describe_gateway,
    gateway_problems,
    key_warnings,
    override_warnings,
)
from noctaya_cli.manifests.mistakes import likely_mistakes, one_node_notes, service_mistakes
from noctaya_cli.manifests.pod_template import resolve_templates
from noctaya_cli.manifests.recovery import recovery_notes
from noctaya_cli.manifests.rendering import (
    PlanError,
    resolve_engine,
    resolve_keep,
    resolve_runtime,
    resolve_source,
    subject_of,
)
from noctaya_cli.manifests.shared_gateway import gateway_of
from noctaya_cli.manifests.standby import standby_errors
from noctaya_cli.manifests.variants import size_warnings, variant_lines, variant_mistakes
from noctaya_cli.models.bases import names_gguf, not_a_model
from noctaya_cli.models.file.key_file import keys_in, read_key_file
from noctaya_cli.models.file.reading import (
    Entry,
    ModelsFile,
    command_here,
    is_models_file,
    read_models_file,
    settings_here,
)
from noctaya_cli.models.file.remote import read_remote_key
from noctaya_cli.models.file.sources import EntryModels, Located, command_problem, run_path
from noctaya_cli.models.on_disk.adapters import adapter_at
from noctaya_cli.planner.arguments import check_arguments, masked
from noctaya_cli.planner.cache_copies import copy_doubts
from noctaya_cli.planner.spec import ModelSpec, entry_spec
from noctaya_cli.text.status_text import schedule_lines

UNFINISHED = "note: runtimes, arguments and aliases are checked once the files have no errors"


@dataclass(frozen=True, slots=True)
class Report:
    """Result of a validation: problems, and one line per object and per remark."""

    problems: tuple[str, ...]
    summary: tuple[str, ...] = ()


def validate(paths: list[Path], *, recursive: bool = False) -> Report:
    """Check each models file, and the manifests together."""
    files = list(filter(is_models_file, paths))
    reports = list(map(_validate_models_file, files))
    if (manifests := [path for path in paths if path not in files]) or not files:
        reports.append(_validate_manifests(manifests, recursive=recursive))
    return Report(
        problems=tuple(line for each in reports for line in each.problems),
        summary=tuple(line for each in reports for line in each.summary),
    )


def _validate_commands(file: ModelsFile) -> Report:
    problems = (
        printable(f"{entry.place}: {entry.name}: {problem}")
        for entry in file.commands
        if (problem := command_problem(file, entry))
    )
    summary = []
    for entry in file.commands:
        summary.append(f"{entry.service}: {shlex.join(masked(command_here(file, entry)))}")
        summary += _validate_variants(file, entry, entry.source).summary
    return Report(problems=tuple(problems), summary=tuple(summary))


def _validate_entry(file: ModelsFile, entry: Entry, models: list[Located], foresight: Foresight) -> Report:
    problems, summary = list[str](), list[str]()
    spec = entry_spec(
        ModelSpec(uri="", name=""), settings_here(file, entry), uri=entry.source, name=entry.service
    )
    try:
        check_arguments(spec)
    except OptionError as error:
        problems.append(printable(f"{entry.place}: {entry.name}: {error}"))
    words = f" -- {shlex.join(spec.engine_args)}" if spec.engine_args else ""
    summary += (f"{each.name}: {each.label}{words}" for each in models)
    doubts = dict.fromkeys(doubt for each in models for doubt in foresight.doubts(spec, each))
    doubts |= dict.fromkeys(copy_doubts(spec.taking(entry.settings, {"cache_copies"})))
    summary += (f"warning: {entry.place}: {entry.name}: {doubt}" for doubt in doubts)
    if spec.min_replicas or spec.max_replicas > 1:
        summary.append(f"  replicas: {spec.min_replicas or 0} to {spec.max_replicas or 1}")
    summary += [f"  fallback: {spec.fallback}"] if spec.fallback else []
    variants = _validate_variants(file, entry, models[0].label)
    return Report(problems=(*problems, *variants.problems), summary=(*summary, *variants.summary))


def _validate_variants(file: ModelsFile, entry: Entry, source: str) -> Report:
    """Check which of an entry's paths hold adapters, and which APIs take its variants' parameters."""
    settings, problems = settings_here(file, entry), []
    if adapter := adapter_at(Path(source)):
        problems.append(not_a_model(adapter))
    for variant in settings.variants:
        if variant.is_local and not os.path.exists(variant.adapter):  # noqa: PTH110 - never raises
            problems.append(f"{variant.name}: there is no file or folder {variant.adapter}")
        elif variant.is_local and Path(variant.adapter).is_file() and not adapter_at(Path(variant.adapter)):
            problems.append(
                f"{variant.name}: {variant.adapter} is no GGUF adapter; for PEFT's, name the folder"
            )
    if (
        settings.engine
        and not adapter_format(settings.engine)
        and any(each.adapter for each in settings.variants)
    ):
        problems.append(f"the engine {settings.engine} can't apply the adapters of `variants`")
    engine = settings.engine or (Family.LLAMACPP if names_gguf(source) else "")
    lines = variant_lines(
        {each.name: {**each.defaults, **each.overrides} for each in settings.variants}, engine
    )
    return Report(
        problems=tuple(printable(f"{entry.place}: {entry.name}: {each}") for each in problems),
        summary=tuple(f"  {each}" for each in (*lines, *size_warnings(entry.name, settings.variants))),
    )


def _describe_variants(service: LLMService, manifests: Manifests) -> Iterator[str]:
    """Say which APIs lack a variant's parameter. Raises PlanError for a mistake."""
    for field, reason in variant_mistakes(service):
        raise PlanError(subject_of(service), field, reason)
    engine = resolve_runtime(service, manifests.runtimes).spec.family if manifests.runtimes else ""
    parameters = {each.name: each.defaults | each.overrides for each in service.spec.variants}
    lines = (*variant_lines(parameters, engine), *size_warnings(service.name, service.spec.variants))
    return (f"{subject_of(service)}: {line}" for line in lines)


def _recovery_warnings(service: LLMService, manifests: Manifests) -> Iterator[str]:
    runtime = resolve_runtime(service, manifests.runtimes) if manifests.runtimes else None
    return (f"{subject_of(service)}: {each}" for each in recovery_notes(service.spec.manifest(), runtime))


def _program_warnings(file: ModelsFile) -> list[str]:
    """Name each `program` that is missing. That is no error, since the file may be for another machine."""
    warnings = []
    for entry in file.entries:
        settings = settings_here(file, entry)
        try:
            if settings.program:
                find_program(settings.program, settings.env.get("PATH", run_path()))
        except OptionError as error:
            warnings.append(printable(f"warning: {entry.place}: {entry.name}: {error}"))
    return warnings


def _validate_models_file(path: Path) -> Report:
    """Check the fields, the sources and the keys, without asking a hub."""
    try:
        file = read_models_file(path)
    except OptionError as error:
        return Report(problems=(str(error),))
    problems, summary, names = list[str](), list[str](), set[str]()
    sources, foresight = EntryModels(file), Foresight(run_path())
    for entry in file.entries:
        try:
            models = sources.of(entry)
        except OptionError as error:
            problems.append(printable(f"{entry.place}: {entry.name}: {error}"))
            names.add(entry.service)
            continue
        report = _validate_entry(file, entry, models, foresight)
        problems += report.problems
        summary += report.summary
        names.update(name for each in models for name in (each.name, *each.former))
    commands = _validate_commands(file)
    names.update(entry.service for entry in file.commands)
    problems += commands.problems
    summary += commands.summary
    for remote in file.remotes:
        names.add(remote.service)
        summary.append(f"{remote.service}: the remote model {remote.model} at {remote.url}")
        try:
            read_remote_key(remote)
        except OptionError as error:
            problems.append(printable(f"{remote.place}: {remote.name}: {error}"))
    summary += (f"warning: {each}" for each in file.warnings)
    summary += _program_warnings(file)
    written = {entry.name for entry in file.models}
    for alias, targets in file.aliases.items():
        if not (missing := set(targets) - names):
            summary.append(f"{alias}: alias of {', '.join(targets)}")
        elif alias not in written:
            problems.append(printable(f"{path}: aliases.{alias}: there is no model {min(missing)}"))
    try:
        if file.keys is not None:
            summary += (f"warning: {file.keys}, {each}" for each in keys_in(read_key_file(file.keys)).errors)
    except OptionError as error:
        problems.append(str(error))
    # The words `keys: none` open remote models to everyone, so they are shown only if the file has them.
    without = "none" if file.is_open else "not set"
    summary.append(f"keys: {file.keys or f'{without}; `noctaya keys add NAME` makes one'}")
    return Report(problems=tuple(problems), summary=tuple(summary))


def _validate_manifests(paths: list[Path], *, recursive: bool) -> Report:
    """Check every object by itself, and those of the same files against each other."""
    try:
        manifests = load_manifests(paths, recursive=recursive)
    except ManifestError as error:
        was_read = any(problem.line for problem in error.problems)
        return Report(problems=tuple(map(str, error.problems)), summary=(UNFINISHED,) if was_read else ())
    problems: list[str] = []
    summary: list[str] = []
    for runtime in manifests.runtimes:
        try:
            summary.append(describe_runtime(runtime))
        except PlanError as error:
            problems.append(error.located(manifests.places))
    for service in manifests.services:
        try:
            summary += describe_service(service, manifests)
            summary += (f"{subject_of(service)}: note: {text}" for text in one_node_notes(service))
            summary += _describe_variants(service, manifests)
            summary += _recovery_warnings(service, manifests)
            summary += describe_schedules(service, datetime.now(UTC))
            problems += [error.located(manifests.places) for error in standby_errors(service, manifests)]
        except PlanError as error:
            problems.append(error.located(manifests.places))
    problems += [str(problem) for problem in gateway_problems(manifests)]
    summary += [describe_gateway(gateway, manifests) for gateway in manifests.gateways]
    summary += key_warnings(manifests)
    summary += override_warnings(manifests)
    summary += [str(note) for note in manifests.notes]
    if not problems and not (manifests.services or manifests.runtimes or manifests.gateways):
        problems.append("no LLMService, LLMGateway or InferenceRuntime in " + ", ".join(map(str, paths)))
    return Report(problems=tuple(problems), summary=tuple(summary))


def describe_runtime(runtime: InferenceRuntime) -> str:
    """One line about a runtime; raises PlanError for a probe of a port that it doesn't have."""
    plan_probes(runtime)
    spec = runtime.spec
    return f"{subject_of(runtime)}: {spec.family} on {spec.vendor}, image {spec.container.image}"


def describe_schedules(service: LLMService, now: datetime) -> Iterator[str]:
    """Which window would hold now, and warnings about windows that may not do what was meant."""
    windows = parse_schedules(service.spec.scaling.schedules)
    if (status := agenda_at(windows, now).status()) is not None:
        yield f"{subject_of(service)}: schedules: {'; '.join(schedule_lines(status.manifest()))}"
    for window in windows:
        if warning := window.irregularity(now):
            yield f"{subject_of(service)}: warning: schedule {window.name}: {warning}"


def describe_service(service: LLMService, manifests: Manifests) -> list[str]:
    """Lines about a service and its names, rendered on its runtime when that is known; raises PlanError."""
    source = resolve_source(service)
    scaling = service.spec.scaling
    line = f"{subject_of(service)}: {source.uri}, {scaling.min} to {scaling.max} replicas"
    if scaling.standby is not None:
        line += f", standby for {scaling.standby}"
    if warm_stay(scaling):
        line += f", kept warm for {scaling.keep_warm}"
    if service.spec.endpoint.public:
        line += ", public"
    if (keep := resolve_keep(service)) is not None:
        line += f", kept {keep.text}"
    gateways = shared.spec.replicas if (shared := gateway_of(service, manifests.gateways)) else 1
    if not manifests.runtimes:
        wanted = service.spec.runtime
        vendors = " or ".join(wanted.selector.vendor) if wanted.selector is not None else ""
        line += f", runtime {wanted.name or f'of vendor {vendors}'} (not among these files)"
        mistakes = service_mistakes(service, gateways=gateways)
        return [line, *(f"{subject_of(service)}: warning: {text}" for text in mistakes)]
    runtime = resolve_runtime(service, manifests.runtimes)
    engine = resolve_engine(service, runtime, cluster_storage(service, runtime, source))
    resolve_templates(service, runtime, engine)
    words = " ".join((*engine.command, *engine.args))
    notes = "".join(f" (note: {note})" for note in (*engine.notes, *start_limit_notes(service, runtime)))
    lines = [f"{line}, runtime {runtime.name}: {words or runtime.spec.container.image}{notes}"]
    if (local := " ".join(local_command(service, runtime))) not in {"", words}:
        lines.append(f"{subject_of(service)}: noctaya run starts: {local}")
    if engine.models:
        lines.append(printable(f"{subject_of(service)}: the engine serves {', '.join(engine.models)}"))
    warnings = filter(
        None, (engine.models_warning, *likely_mistakes(service, runtime, engine, gateways=gateways))
    )
    if engine.adapter_support.obstacle and any(each.adapter for each in service.spec.variants):
        raise PlanError(subject_of(service), "spec.variants", engine.adapter_support.obstacle)
    return [*lines, *(f"{subject_of(service)}: warning: {text}" for text in warnings)]


def start_limit_notes(service: LLMService, runtime: InferenceRuntime) -> Iterator[str]:
    """A note when one limit of a slow start was raised and the other one still has its default."""
    scaling, health, budget = service.spec.scaling, runtime.spec.health, startup_budget(runtime)
    timeout = scaling.activation_timeout.seconds
    kept = timeout + scaling.scale_down_stabilization.seconds
    if health is None or health.startup is None:
        if timeout > budget:
            yield f"an engine that loads for over {budget} s is restarted; set the runtime's health.startup"
    elif budget > kept and scaling.min == 0 and "activation_timeout" not in scaling.model_fields_set:
        yield (
            f"the engine may load for {budget} s, but one request keeps it for only {kept:g} s; "
            "set scaling.activationTimeout"
        )

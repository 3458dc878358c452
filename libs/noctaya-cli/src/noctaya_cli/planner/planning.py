"""The one way from specs to manifests: choose an engine, fit, size beside the others, write, and check."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from itertools import chain

from noctaya_api.v1alpha1 import InferenceRuntime, LLMService
from noctaya_api.v1alpha1.inference_runtime import Family
from noctaya_core.engine.description import Model
from noctaya_core.engine.storage import cluster_storage
from noctaya_core.remote_models import fallback_problem
from noctaya_core.standby.plan import memory_flag, standby_notes, standby_problems
from pydantic import ValidationError

from noctaya_cli.errors import PER_MODEL, OptionError
from noctaya_cli.manifests.mistakes import likely_mistakes, one_node_notes
from noctaya_cli.manifests.recovery import recovery_notes
from noctaya_cli.manifests.rendering import PlanError, resolve_engine, resolve_source
from noctaya_cli.models.settings.declared import FALLBACK_SETTINGS
from noctaya_cli.planner.cache_copies import copy_notes
from noctaya_cli.planner.choice import choose_placement
from noctaya_cli.planner.downloads import cache_size, with_cluster_download
from noctaya_cli.planner.engines import placed_engine
from noctaya_cli.planner.families import choose_families
from noctaya_cli.planner.integrated import with_proven_cards
from noctaya_cli.planner.manifests import (
    runtime_manifest_for,
    service_manifest,
    with_former_engine,
    with_labels,
)
from noctaya_cli.planner.namespace_rules import resource_changes, with_exemption
from noctaya_cli.planner.notes import (
    cluster_notes,
    machine_notes,
    no_standby,
    not_resized,
    unshared_notes,
    with_former_fit,
)
from noctaya_cli.planner.placement import Placement, beside_sleepers
from noctaya_cli.planner.read_ahead import read_ahead_fields
from noctaya_cli.planner.readings import best_reading, within_stated_memory
from noctaya_cli.planner.replicas import NO_ROOM, cluster_minimum_warnings, machine_warnings, replica_notes
from noctaya_cli.planner.requests import least_memory, working_cores
from noctaya_cli.planner.schedulers import check_scheduler
from noctaya_cli.planner.sizing import Placements, as_stored, size_models, stand_in
from noctaya_cli.planner.spare import with_spare_memory
from noctaya_cli.planner.spec import ModelSpec, engine_settings, short_digest
from noctaya_cli.planner.standby import NoStandby
from noctaya_cli.planner.target import Object, StoredModel, Target, engine_args_of, value_at
from noctaya_cli.text.notes import Level, Note, note


@dataclass(frozen=True, kw_only=True)
class PlannedModel:
    """The objects that serve one model, and what to tell its user."""

    spec: ModelSpec
    alone: Placement
    """As it would run by itself. A later plan starts from this."""
    sized: Placement
    """With its part of the memory."""
    placement: Placement
    """As the objects have it, with room for other models on standby."""
    service: LLMService
    runtime: InferenceRuntime
    manifest: Object
    """The service as it is to be written."""
    new_runtime: Object | None
    """The runtime as it is to be written; None if it exists."""
    pool_scales: bool
    """Whether an autoscaler adds its nodes."""
    notes: tuple[Note, ...]
    cache_changes: Object = field(default_factory=dict)
    """For a new source, the fields of the existing cache to set, or with None to remove."""
    may_prune: bool = False
    """Whether a new source may cost the old weights, and edits of the model or the runtime."""

    @property
    def new_runtimes(self) -> list[Object]:
        """`new_runtime` as a list, which is empty if the runtime exists."""
        return [self.new_runtime] if self.new_runtime else []


@dataclass(frozen=True, kw_only=True)
class Plan:
    """What becomes of each model, by the name of its service."""

    models: Mapping[str, PlannedModel] = field(default_factory=dict)
    """Those to serve or write. A model of the previous plan that fails now keeps its engine."""
    failures: Mapping[str, str] = field(default_factory=dict)
    """Why each spec can't be served as it is."""
    stored: Mapping[str, StoredModel] = field(default_factory=dict)
    """The services that a cluster has. Those that stay as they are have no entry in `models`."""
    notes: tuple[Note, ...] = ()
    """On several models."""
    may_sleep: int = 0
    """The most models that could have standby so far. If it fell, the others would restart."""


def plan(specs: Sequence[ModelSpec], target: Target, previous: Plan | None = None) -> Plan:
    """Plan models that were looked up. What `previous` has is fitted again only if its spec has changed.

    One model's failure stops no other. Raises OptionError only for a mistake that concerns all.
    """
    previous, wanted = previous or Plan(), {spec.name: spec for spec in specs}
    alone, failures = _place_all(specs, target, previous)
    while True:
        # A model that fails keeps its engine.
        kept = {name: previous.models[name] for name in failures if name in previous.models}
        alone |= {name: model.alone for name, model in kept.items()}
        current = {
            name: _kept_spec(kept[name], spec) if name in kept else spec for name, spec in wanted.items()
        }
        result = _size_and_write(current, alone, target, previous)
        if not (new := {name: reason for name, reason in result.failures.items() if name not in failures}):
            break
        # The others are sized again, without the room that these would have taken.
        failures |= new
        alone = {name: each for name, each in alone.items() if name not in new}
    # A stored model that could not be placed matters only if it may be in the way.
    current_services = _current(previous)
    stay = {name: failures.pop(name) for name in current_services if name in failures}
    is_shared = any(alone[name].unshared for name in alone.keys() - current_services.keys())
    warnings = (not_resized(name, reason) for name, reason in stay.items() if is_shared)
    failures = {name: failures[name] for name in wanted if name in failures}
    result = replace(result, failures=failures, notes=(*warnings, *result.notes))
    return _with_machine_room(result, target) if target.is_machine else _with_cluster_room(result, target)


def _with_machine_room(result: Plan, target: Target) -> Plan:
    """Warn of replicas that don't fit. That depends on all models, so earlier warnings go."""
    models = dict(result.models)
    found = machine_warnings([(each.spec, each.sized) for each in models.values()], target)
    for name, model in result.models.items():
        notes = [each for each in model.notes if each.code != NO_ROOM]
        notes += [found[name]] if name in found else []
        if tuple(notes) != model.notes:
            models[name] = replace(model, notes=tuple(notes))
    return replace(result, models=models)


def _with_cluster_room(result: Plan, target: Target) -> Plan:
    """Warn of minimums that don't fit together, with those of the services that stay as they are."""
    services = {
        name: (engine, each.service["spec"])
        for name, each in result.stored.items()
        if value_at(each.service, "spec.scaling.min", 0)
        and (engine := placed_engine(_runtime_of(each), target))
    }
    services |= {name: (each.placement.engine, each.manifest["spec"]) for name, each in result.models.items()}
    return replace(result, notes=(*result.notes, *cluster_minimum_warnings(services)))


def _kept_spec(kept: PlannedModel, wanted: ModelSpec) -> ModelSpec:
    """Give a model's former spec the fallback that is wanted now, since prompts must not go to another."""
    if fallback_problem(wanted.name, wanted.fallback, [kept.alone.model.task or ""], [wanted.fallback]):
        return kept.spec.without(FALLBACK_SETTINGS)
    return kept.spec.taking(wanted, FALLBACK_SETTINGS)


def _current(previous: Plan) -> dict[str, Object]:
    return {name: each.service for name, each in previous.stored.items() if each.is_current}


def _place_all(
    specs: Sequence[ModelSpec], target: Target, previous: Plan
) -> tuple[dict[str, Placement], dict[str, str]]:
    """Place each model as if it were alone, and return the reasons of those that can't be placed."""
    placed, failures, choices = dict[str, Placement](), dict[str, str](), dict[str, dict[Family, Model]]()
    for spec in specs:
        if spec.replicas_problem:
            failures[spec.name] = spec.replicas_problem
            continue
        if (before := previous.models.get(spec.name)) and _for_fit(before.spec) == _for_fit(spec):
            placed[spec.name] = before.alone
            continue
        try:
            choices[spec.name] = choose_families(spec, target)
        except OptionError as error:
            failures[spec.name] = str(error)
    # The models of a command line all get its arguments.
    firsts = {name: next(iter(each.items())) for name, each in choices.items()}
    firsts |= {name: (each.family, each.model) for name, each in placed.items()}
    together = [
        firsts[spec.name] for spec in specs if spec.engine_args and not spec.from_file and spec.name in firsts
    ]
    if len(programs := sorted({target.name_of(family) for family, _ in together})) > 1:
        raise OptionError(f"the arguments after -- would go to {' and '.join(programs)}. {PER_MODEL}")
    shared_tasks = {model.task for _, model in together}
    for spec in (each for each in specs if each.name in choices):
        stored, tasks = (
            previous.stored.get(spec.name),
            {firsts[spec.name][1].task} if spec.from_file else shared_tasks,
        )
        former = _runtime_of(stored)
        try:
            own_target = with_proven_cards(with_exemption(target, spec, stored), spec, stored)
            best = choose_placement(spec, choices[spec.name], own_target, tasks=tasks, former=former)
            best = within_stated_memory(best, target)
        except OptionError as error:
            failures[spec.name] = str(error)
            continue
        # Another runtime may select other nodes than the one that has the model's weights.
        if stored and stored.is_current and best.engine.runtime.name != former:
            failures[spec.name] = f"it stays on the runtime {former}; to move it, remove it and deploy again"
        else:
            placed[spec.name] = best
    return placed, failures


def _for_fit(spec: ModelSpec) -> tuple[ModelSpec, bool]:
    """Leave out the settings that don't change a model's fit."""
    return replace(engine_settings(spec), standby=""), bool(spec.standby)


def _runtime_of(stored: StoredModel | None) -> str:
    return value_at(stored.service, "spec.runtime.name", "") if stored else ""


def _may_keep_size(placement: Placement, stored: StoredModel) -> bool:
    return stored.has_same_engine and placement.engine.runtime.name == _runtime_of(stored)


def _size_and_write(
    specs: Mapping[str, ModelSpec], placed: Mapping[str, Placement], target: Target, previous: Plan
) -> Plan:
    """Size the placed models together, and write the objects of each that is new or has changed."""
    current, alone, before = _current(previous), dict[str, Placement](), dict[str, Placement]()
    for name in specs:
        each = placed.get(name) or (
            stand_in(current[name], placed.values(), target) if name in current else None
        )
        if each is None:
            continue
        alone[name] = each
        stored = previous.stored.get(name)
        if stored and (name in current or _may_keep_size(each, stored)):
            before[name] = as_stored(each, stored.service)
        elif (model := previous.models.get(name)) and model.alone is each:
            before[name] = model.sized.lean or model.sized
    sized, notes = _sized(alone, before, specs, target, previous)
    if len(specs) > 1 and not target.is_machine:
        notes[:0] = unshared_notes({name: each for name, each in alone.items() if name not in current})
    may_sleep = target.other_services + sum(bool(memory_flag(each.family)) for each in alone.values())
    result = Plan(stored=previous.stored, notes=tuple(notes), may_sleep=max(may_sleep, previous.may_sleep))
    resized = [
        name for name in sized if name in current and name in placed and sized[name].size != before[name].size
    ]
    models, failures, runtimes = dict[str, PlannedModel](), dict[str, str](), dict[str, Object]()
    # Models that make room are written first.
    for name in (*resized, *(name for name in sized if name not in current)):
        spec, model = specs[name], previous.models.get(name)
        has_same_room = not spec.standby or result.may_sleep == previous.may_sleep
        try:
            if not (model and model.sized is sized[name] and model.spec == spec and has_same_room):
                model = replace(_with_standby(spec, sized[name], target, result, runtimes), alone=alone[name])
            models[name] = model
        except OptionError as error:
            failures[name] = str(error)
    return replace(result, models=models, failures=failures)


def _sized(
    alone: Placements, before: Placements, specs: Mapping[str, ModelSpec], target: Target, previous: Plan
) -> tuple[Placements, list[Note]]:
    """Give the models their cards, their sizes and the spare memory. `before` has the unchanged ones."""
    former = {name: model.sized for name, model in previous.models.items()}
    edited = alone.keys() - _current(previous).keys()
    moved_before = {name: each.reading for name, each in before.items() if each.reading}

    def size(moved: Placements) -> tuple[Placements, list[Note]]:
        staying = {name: each for name, each in before.items() if name not in moved}
        readings = {name: replace(each, reading=each) for name, each in {**moved_before, **moved}.items()}
        sized, notes = size_models({**alone, **readings}, staying, target, edited=edited)
        return with_spare_memory(sized, former, specs, target), notes

    if not any(each.is_bound for each in alone.values()):
        return size({})
    new = {name: each for name, each in alone.items() if name not in before}
    kept = {name: alone[name] for name, each in before.items() if each.is_bound}
    return best_reading(new, kept, target, lambda moved: size(moved)[0]), []  # only a cluster has such notes


def _with_standby(
    spec: ModelSpec,
    sized: Placement,
    target: Target,
    whole: Plan,
    runtimes: dict[str, Object],
) -> PlannedModel:
    """Write a model's objects. On a machine, a model that can't have its standby runs without."""
    stored = whole.stored.get(spec.name)
    if not (spec.standby and target.is_machine):
        return _write(spec, sized, target, stored, runtimes)
    try:
        placement, said = beside_sleepers(sized, target, max(0, whole.may_sleep - 1))
        model = _write(spec, placement, target, stored, runtimes)
    except NoStandby as reason:
        model = _write(replace(spec, standby=""), sized, target, stored, runtimes)
        said = no_standby(str(reason))
    return replace(model, spec=spec, sized=sized, notes=(*model.notes, said))


def _write(
    spec: ModelSpec,
    placement: Placement,
    target: Target,
    stored: StoredModel | None,
    runtimes: dict[str, Object],
) -> PlannedModel:
    """Write and check the objects of a placement. Raises OptionError and NoStandby.

    `runtimes` collects the plan's new runtimes by name, since on a cluster two that differ need two names.
    """
    launch, runtime = placement.launch(), placement.engine.runtime
    new, name = runtime_manifest_for(placement, launch), runtime.name
    if new and not target.is_machine and runtimes.setdefault(name, new) != new:
        name = f"{name[:54]}-{short_digest(new, 6)}"
        new = new | {"metadata": new["metadata"] | {"name": name}}
    if new:  # only now, since models that differ in their labels can share a runtime
        new = with_labels(new, placement.spec.common_labels)
    scales = _pool_scales(placement, stored, runtime=name)
    planned = service_manifest(spec, placement, launch, target, runtime=name, stored=stored, scales=scales)
    manifest = with_former_engine(planned, placement, stored)
    manifest, fitted = _within_rules(manifest, placement, with_exemption(target, spec, stored), stored)
    try:
        service = LLMService.model_validate(manifest)
        runtime = (
            runtime
            if new is None or new == placement.engine.manifest
            else InferenceRuntime.model_validate(new)
        )
    except ValidationError as error:
        raise OptionError(f"its settings can't be used: {error.errors()[0]['msg']}") from None
    if target.is_machine:
        _check_for_machine(service, runtime)
        notes = [*machine_notes(placement, launch, target), *spec.notes]
    else:
        checked = list(_check_for_cluster(service, runtime, placement))
        # Only the finished service shows which copies of the weights its engine needs.
        downloaded = with_cluster_download(spec, service, runtime)
        if "size" in manifest["spec"]["cache"]:
            manifest["spec"]["cache"]["size"] = cache_size(downloaded, placement.traits)
            service = LLMService.model_validate(manifest)
        shown = replace(placement, spec=replace(placement.spec, contents=downloaded.contents))
        said = cluster_notes(shown, launch, manifest, target, _runtime_of(stored))
        if engine_args_of(manifest) != engine_args_of(planned):
            said = with_former_fit(said, placement)
        said = chain(said, replica_notes(downloaded, placement, manifest["spec"]))
        cache = manifest["spec"]["cache"]
        said = chain(said, copy_notes(spec, placement.engine, cache, target, is_new=stored is None))
        said = chain(said, check_scheduler(spec, service, runtime, target), spec.notes)
        notes = sorted(said, key=lambda each: each.level is not Level.CHOICE)
        # The manifest leaves out a limit that the stored service's owner has set.
        endpoint = value_at(stored.service if stored else {}, "spec.endpoint", Object())
        applied = manifest["spec"] | {"endpoint": endpoint | manifest["spec"].get("endpoint", {})}
        notes += (*recovery_notes(applied, runtime), *fitted, *checked)
        if not target.has_old_crds and _keeps_kernels(service, placement, stored):
            manifest["spec"]["cache"]["kernels"] = True
        read_ahead, read_ahead_notes = read_ahead_fields(spec, service, runtime, target, stored)
        manifest["spec"]["cache"] |= read_ahead
        notes += read_ahead_notes
    return PlannedModel(
        spec=spec,
        alone=placement,
        sized=placement,
        placement=placement,
        service=service,
        runtime=runtime,
        manifest=manifest,
        new_runtime=new,
        pool_scales=scales,
        notes=tuple(sorted(dict.fromkeys(notes), key=lambda each: each.level is Level.WARNING)),
    )


def _within_rules(
    manifest: Object, placement: Placement, target: Target, stored: StoredModel | None
) -> tuple[Object, list[Note]]:
    """Fit a service's resources to the namespace's quotas and LimitRanges. Raises OptionError."""
    if not (target.quotas or target.limit_ranges):
        return manifest, []
    resources, by_hand = manifest["spec"]["resources"], Object()
    if stored:
        live, written = (
            value_at(each, "spec.resources", Object()) for each in (stored.service, stored.written)
        )
        by_hand = {name: value for name, value in live.items() if value != written.get(name)}
    changes = resource_changes(
        resources | by_hand,
        placement.engine.runtime,
        target,
        replicas=manifest["spec"]["scaling"]["max"],
        least_memory=least_memory(placement),
        cores=0 if "cpu" in by_hand else working_cores(placement),
    )
    amounts = ", ".join(f"{name} {amount}" for name, amount in changes.items())
    notes = [note("rules", f"for the namespace's limits, the engine gets {amounts}")] if changes else []
    return manifest | {"spec": manifest["spec"] | {"resources": resources | changes}}, notes


def _pool_scales(placement: Placement, stored: StoredModel | None, *, runtime: str) -> bool:
    """Tell whether an autoscaler adds a model's nodes.

    Without a NodePool, a pool shows that it scales only by being empty. So a deployed model keeps the first
    answer while it stays on its runtime.
    """
    scales = any(pool.scales for pool in placement.engine.pools)
    if scales and not placement.engine.assumed:
        return True
    if stored and value_at(stored.written, "spec.runtime.name", "") == runtime:
        return stored.pool_scales(placement.model.weights)
    return scales


def _check_for_machine(service: LLMService, runtime: InferenceRuntime) -> None:
    """Refuse what a run would. The run gives the warnings itself."""
    if problems := standby_problems(service, runtime, local=True):
        raise NoStandby("; ".join(f"{each.field}: {each.message}" for each in problems))
    try:
        resolve_engine(
            service, runtime, cluster_storage(service, runtime, resolve_source(service)), local=True
        )
    except PlanError as error:
        raise OptionError(error.message) from error


def _check_for_cluster(
    service: LLMService, runtime: InferenceRuntime, placement: Placement
) -> Iterator[Note]:
    """Refuse what `noctaya validate` would, and note its warnings."""
    try:
        engine = resolve_engine(service, runtime, cluster_storage(service, runtime, resolve_source(service)))
    except PlanError as error:
        raise OptionError(str(error)) from error
    if problems := standby_problems(service, runtime, local=False):
        owners = {True: f"the runtime {runtime.name}", False: "the service"}
        lines = (f"  {each.field} of {owners[each.of_runtime]}: {each.message}" for each in problems)
        raise OptionError(
            "\n".join(
                (f"{placement.spec.option('standby')} can't work like this; nothing was created", *lines)
            )
        )
    yield from (note("mistake", text) for text in likely_mistakes(service, runtime, engine))
    yield from (note("one-node", text) for text in one_node_notes(service))
    yield from (note("standby", text) for text in standby_notes(service, runtime, local=False))
    if (drain := engine.drain) is None:
        yield note(
            "drain",
            f"the runtime {runtime.name} has no lifecycle.preStopDrain, so a stop cuts running answers",
        )
    elif not (drain.watch or drain.finish):
        held = "accelerator" if placement.count else "RAM"
        yield note(
            "drain",
            f"this engine always takes {drain.wait} s to stop, and no other model can use its {held} "
            "meanwhile. To let it stop after its last answer, set spec.lifecycle.shell: true in the runtime "
            f"{runtime.name}; that needs a shell in the image",
        )


def _keeps_kernels(service: LLMService, placement: Placement, stored: StoredModel | None) -> bool:
    """Tell whether the engine compiles for an accelerator and can write to a new cache."""
    if stored:
        return value_at(stored.service, "spec.cache.kernels", default=False)
    storage = cluster_storage(service, placement.engine.runtime, resolve_source(service))
    return bool(placement.count and placement.traits.compile_cache_variable and storage.permitted)

"""Compares models with their services and plans the changes, for both forms of `deploy`. Writes nothing."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace

from noctaya_cli.cluster.access import Cluster
from noctaya_cli.deploy.adapters import with_adapters
from noctaya_cli.deploy.applying import check_plan, is_deployed, lacks_token
from noctaya_cli.deploy.last_run import LastRun, dropped, keeping, last_run
from noctaya_cli.deploy.local_files import file_warnings, with_local_files
from noctaya_cli.deploy.lookup import look_up, stored_model
from noctaya_cli.deploy.new_weights import with_larger_cache, with_new_weights
from noctaya_cli.deploy.ownership import PRELOADED, annotations_of, has_new_source, record_of
from noctaya_cli.deploy.run import Run
from noctaya_cli.errors import OptionError
from noctaya_cli.manifests.recovery import recovery_notes
from noctaya_cli.models.settings.declared import CLUSTER_SETTINGS, FILE_SETTINGS
from noctaya_cli.planner.card_notes import service_card_notes
from noctaya_cli.planner.engines import may_share_memory
from noctaya_cli.planner.manifests import idle_times
from noctaya_cli.planner.notes import not_resized
from noctaya_cli.planner.planning import Plan, PlannedModel, plan
from noctaya_cli.planner.rented import stored_warnings
from noctaya_cli.planner.spec import ModelSpec
from noctaya_cli.planner.target import StoredModel, Target, value_at
from noctaya_cli.planner.variants import variant_fields
from noctaya_cli.views.objects import Object


@dataclass(frozen=True, kw_only=True)
class Wanted:
    """A model with its local files, its adapters and the options that it keeps, beside its service."""

    spec: ModelSpec
    live: Object | None
    last: LastRun | None
    is_current: bool = False
    """Whether the service needs no change. A dry run plans every model."""
    refusal: str = ""
    """Why this run may not change the service."""


@dataclass(frozen=True, kw_only=True)
class DeployPlan:
    """What becomes of each model. Names are those of services."""

    changes: dict[str, PlannedModel] = field(default_factory=dict)
    unchanged: dict[str, ModelSpec] = field(default_factory=dict)
    failed: dict[str, str] = field(default_factory=dict)
    """The reason for each model that can't be deployed."""
    replaced: list[str] = field(default_factory=list)
    """Those of `changes` with a new source."""
    drops: list[str] = field(default_factory=list)
    """The options of earlier runs that this one leaves out."""
    notes: list[str] = field(default_factory=list)
    """Lines that say which models fit together, and what is wrong with the unchanged ones."""


def compare(run: Run, given: ModelSpec, live: Object | None, target: Target) -> Wanted:
    """Complete a model's spec, and compare it with its service. Raises ClusterError."""
    last = _last_options(given.name, live, target) if live else None
    spec = with_local_files(given, target)
    spec = keeping(last, spec) if last and run.keep else spec
    spec = with_adapters(run, spec, live, keeps_secret=spec.secret != given.secret)
    wanted = Wanted(spec=spec, live=live, last=last)
    if run.is_dry or not (run.cluster and live):
        return wanted
    try:
        return replace(wanted, is_current=_is_current(spec, live, target, run.cluster, run.namespace))
    except OptionError as error:
        return replace(wanted, refusal=str(error))


def plan_changes(
    run: Run, models: Sequence[Wanted], target: Target, *, server: Cluster | None = None
) -> DeployPlan:
    """Plan the models together. Raises OptionError and ClusterError for what concerns all of them.

    With a `server`, a model fails here if that would refuse its objects.
    """
    wanted = {each.spec.name: each for each in models if not each.refusal}
    planned = _look_up_and_plan(run, wanted, target)
    refused = {each.spec.name: each.refusal for each in models if each.refusal}
    result = DeployPlan(
        unchanged={name: each.spec for name, each in wanted.items() if each.is_current},
        failed={**refused, **planned.failures},
        notes=[
            each.text if each.code == "together" else f"{each.level}: {each.text}" for each in planned.notes
        ],
    )
    for name, each in wanted.items():
        if each.live and each.is_current and name not in planned.models:
            result.notes.extend(f"{name}: {line}" for line in unchanged_notes(each.spec, each.live, target))
    for name, model in planned.models.items():
        try:
            with_cache = _with_cache(run, model, wanted[name].live, target)
            if server:
                check_plan(server, with_cache, model.new_runtimes, wanted[name].live)
        except OptionError as error:
            if name in result.unchanged:
                result.notes.append(str(not_resized(name, str(error))))
            else:
                result.failed[name] = str(error)
        else:
            _add_change(result, with_cache, wanted[name], run.namespace)
        if model.spec.is_fallback and model.placement.count and not model.spec.min_replicas:
            result.notes.append(
                f"note: the fallback {name} takes an accelerator, so it sleeps when it is idle; "
                "`preload: true` with `sleepAfter: never` keeps it awake"
            )
    return result


def unchanged_notes(spec: ModelSpec, live: Object, target: Target) -> Iterator[str]:
    """Say what is wrong with a service that stays as it is, and so gets no notes from the planner."""
    engine = target.engine(value_at(live, "spec.runtime.name", ""))
    yield from map(str, recovery_notes(live["spec"], engine.runtime if engine else None))
    yield from map(str, stored_warnings(spec, live, target))
    yield from map(str, service_card_notes(engine, live, target) if engine else ())
    yield from map(str, file_warnings(spec))


def _last_options(name: str, live: Object, target: Target) -> LastRun | None:
    """The last run without the file's settings: one that was taken out of the file is meant to go."""
    last, record = last_run(name, live, target), record_of(live)
    if last and record and record.file_gateway:
        from_options = CLUSTER_SETTINGS.difference(record.stated or ())
        return replace(last, spec=last.spec.without(FILE_SETTINGS.keys() - from_options))
    return last


def _is_current(spec: ModelSpec, live: Object, target: Target, cluster: Cluster, namespace: str) -> bool:
    if not is_deployed(spec, live, target):
        return False
    # The digest can't tell the default idle time from a stated one, which differ on rented nodes.
    if (record := record_of(live)) and record.stated is not None and {*record.stated} != {*spec.stated}:
        return False
    if record and not record.has_variants(variant_fields(spec)):  # as after retraining
        return False
    # The digest lacks a file's `preload`, for which a service must be kept warm.
    if spec.from_file and spec.preload and PRELOADED not in annotations_of(live) and record:
        is_warm = value_at(record.fields, "spec.scaling.keepWarm", "")
        if "keepWarm" in idle_times(spec, target) and not is_warm:
            return False
    return not lacks_token(cluster, spec, live, namespace)


def _look_up_and_plan(run: Run, wanted: Mapping[str, Wanted], target: Target) -> Plan:
    # Unchanged models are listed at their hubs only if they may have to make room.
    may_resize = any(not each.is_current and may_share_memory(each.spec, target) for each in wanted.values())
    specs: list[ModelSpec] = []
    stored: dict[str, StoredModel] = {}
    for name, each in wanted.items():
        if each.live:
            stored[name] = stored_model(each.spec, each.live, is_current=each.is_current)
        if may_resize or not each.is_current:
            specs.append(look_up(run, each.spec, each.live))
        else:
            specs.append(replace(each.spec, problem="it was not looked up"))
    return plan(specs, target, Plan(stored=stored))


def _with_cache(run: Run, model: PlannedModel, live: Object | None, target: Target) -> PlannedModel:
    """Plan what becomes of an existing service's cache. Raises OptionError."""
    if not (run.cluster and live):
        return model
    if has_new_source(model.spec, live):
        return with_new_weights(model, live, target, run.cluster, prune=run.prune)
    return with_larger_cache(model, live, target, run.cluster)


def _add_change(result: DeployPlan, model: PlannedModel, wanted: Wanted, namespace: str) -> None:
    name = model.spec.name
    result.changes[name] = model
    if wanted.is_current:
        del result.unchanged[name]
        result.notes.append(f"{name} is resized to make room, which restarts it if it runs")
    if wanted.live and has_new_source(model.spec, wanted.live):
        result.replaced.append(name)
    if wanted.last:
        for drop in dropped(wanted.last, model.spec, model.manifest, namespace):
            result.drops.append(f"{drop} ({name})" if model.spec.from_file else drop)

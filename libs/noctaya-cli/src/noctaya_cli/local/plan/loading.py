"""From the options of a run to its plans. Starts nothing, and may be called again to reload."""

import os
from collections import Counter, defaultdict
from collections.abc import Sequence
from dataclasses import replace
from functools import cache
from pathlib import Path

from noctaya_api.aliases import Targets
from noctaya_api.v1alpha1 import InferenceRuntime, LLMService
from noctaya_api.v1alpha1.vendor import Vendor
from noctaya_core.engine.families import FAMILIES
from noctaya_core.manifests.loading import Manifests, load_manifests, printable

from noctaya_cli.devices.visibility import VARIABLES
from noctaya_cli.errors import OptionError
from noctaya_cli.local.inputs.manifest_cards import manifest_binding
from noctaya_cli.local.inputs.open_files import check_open_files
from noctaya_cli.local.inputs.options import RunOptions
from noctaya_cli.local.plan.cards import counted_on, with_binding
from noctaya_cli.local.plan.commands import plan_command
from noctaya_cli.local.plan.disk_cache import SharedFacts, with_disk_cache
from noctaya_cli.local.plan.engine_environment import (
    has_own_key,
    inherits_key,
    naming_inherited,
    naming_own_key,
    with_engine_key,
    without_inherited,
)
from noctaya_cli.local.plan.planning import plan_service, standby_obstacle, with_standby
from noctaya_cli.local.plan.protection import check_keys, key_warnings
from noctaya_cli.local.plan.provisions import Provisions
from noctaya_cli.local.plan.remote import plan_remotes, with_alias_notes, with_fallbacks
from noctaya_cli.local.plan.service_plan import ServicePlan
from noctaya_cli.local.plan.sharing import fallback_warnings
from noctaya_cli.local.plan.threads import with_thread_limit
from noctaya_cli.local.plan.variants import check_variant_names
from noctaya_cli.machine.builds import device_names, version_text
from noctaya_cli.machine.hardware import describe_shortage
from noctaya_cli.manifests.rendering import PlanError, resolve_runtime
from noctaya_cli.manifests.shared_gateway import aliases_of, behind_gateways, ignored_aliases
from noctaya_cli.planner.commands import CommandModel
from noctaya_cli.planner.manifests import hub_aliases
from noctaya_cli.planner.notes import NO_STANDBY, no_standby
from noctaya_cli.planner.planning import PlannedModel
from noctaya_cli.text.notes import Level, Note, note
from noctaya_cli.views.origin import Origin
from noctaya_cli.weights.weights_cache import OLLAMA_COPY, hold

_UNTIL_RESTART = "is not served until you start the run again"


def make_plans(options: RunOptions, *, path: str) -> list[ServicePlan]:
    """Plans of the services in the files, then of the given models. Raises ManifestError or OptionError.

    From here on, `noctaya cache` leaves the weights of these plans alone, until the run releases them.
    """
    plans = plan_run(load_manifests(options.files), options, path=path)
    check_open_files(len(plans))
    hold_weights(plans)
    return plans


def plan_run(written: Manifests, options: RunOptions, *, path: str) -> list[ServicePlan]:
    """The same for manifests that were read already, without touching the cache. Raises OptionError."""
    manifests = replace(written, services=(*written.services, *(model.service for model in options.given)))
    remotes = [name for each in written.gateways for name in each.spec.remote_models]
    remotes += (each.service for each in options.remotes)
    if not (manifests.services or remotes):
        if options.models_file is not None:
            return []
        raise OptionError("no LLMService in " + ", ".join(map(str, options.files)))
    _check_names(written, options, remotes)
    taken = {*remotes, *(model.spec.name for model in options.commands)}
    on_hubs = hub_aliases({model.spec.name: model.spec.uri for model in options.models})
    aliases = {
        **{alias: targets for alias, targets in on_hubs.items() if alias not in taken},
        **aliases_of(manifests.services, manifests.gateways),
        **options.aliases,
    }
    try:
        plans = with_fallbacks([*_plan_all(written, options, path=path), *plan_remotes(written, options)])
    except PlanError as error:
        raise OptionError(error.located(manifests.places)) from error
    check_variant_names(plans, aliases)
    apart = any(gateway.spec.operations_port for gateway in manifests.gateways)
    leading_to = aliases_by_target(aliases)
    given = {model.service.name for model in options.given}
    origin = Origin.MODELS_FILE if options.models_file else Origin.OPTIONS
    places = _places(written, options)
    plans = [
        replace(
            plan,
            aliases={**plan.aliases, **leading_to[plan.name]},
            operations_apart=apart,
            listed_as=options.listed_as.get(plan.name, ()),
            origin=origin if plan.name in given else plan.origin,
            place=places.get(plan.name, ""),
        )
        for plan in plans
    ]
    plans = with_alias_notes(plans, aliases)
    ignored = (note("alias", text) for text in ignored_aliases(manifests.gateways))
    plans[0] = replace(plans[0], notes=(*plans[0].notes, *ignored))
    return check_keys(plans, manifests, options)


def _places(written: Manifests, options: RunOptions) -> dict[str, str]:
    """Find each service's `ServicePlan.place`. Links stay as they are, since an update may swap them."""
    absolute = cache(os.path.abspath)
    places = {}
    for service in written.services:
        file, _, _line = written.places.get(f"LLMService/{service.name}", "").rpartition(":")
        places[service.name] = absolute(file)
    for model in options.given:
        if options.models_file and (isinstance(model, CommandModel) or model.spec.from_file):
            places[model.service.name] = absolute(options.models_file)
        elif path := model.spec.files.path:
            places[model.service.name] = absolute(path)
        else:
            places[model.service.name] = model.spec.uri
    return places


def aliases_by_target(aliases: Targets) -> defaultdict[str, dict[str, tuple[str, ...]]]:
    """Sort the aliases by the services that they lead to."""
    found = defaultdict[str, dict[str, tuple[str, ...]]](dict)
    for alias, targets in aliases.items():
        for service in targets:
            found[service][alias] = targets
    return found


def check_standby_applies(plans: Sequence[ServicePlan], options: RunOptions) -> None:
    """Raise OptionError if `--standby` or `--residents` would do nothing."""
    if options.models_file or any(plan.standby for plan in plans):  # an edit may add such a model
        return
    if options.standby is not None:
        reasons = [
            f"  {plan.name} {each.text}" for plan in plans for each in plan.notes if each.code == NO_STANDBY
        ]
        raise OptionError("\n".join(["--standby: no model of this run can have standby", *reasons]))
    if options.residents is not None:
        raise OptionError("--residents needs --standby, or scaling.standby in a manifest")


def start_warnings(plans: Sequence[ServicePlan], options: RunOptions) -> list[str]:
    """Models that are left out or open, tools that failed, and vendors with too few devices."""
    used = options.accelerators or 0
    asked = options.asked_accelerators or used
    vendors = {plan.turns.vendor for plan in plans if plan.turns.accelerators}
    served = {plan.name for plan in plans}
    given = options.lineup.asked.left_out if options.lineup else options.left_out
    left_out = []
    for name, reason in options.left_out.items():
        fate = "keeps its previous engine" if name in served else "is left out, and will be tried again"
        left_out.append(f"{name} {_UNTIL_RESTART if name in given else fate}: {' '.join(reason.split())}")
    if not (plans or left_out):
        left_out.append(f"{options.models_file} has no model to serve yet; `noctaya add MODEL` adds one")
    shortages = (
        describe_shortage(vendor, options.devices.get(vendor), asked=asked, used=used)
        for vendor in VARIABLES
        if vendor in vendors
    )
    of_file = (*left_out, *options.file_warnings, *key_warnings(plans, options))
    of_file += tuple(fallback_warnings(plans, options))
    return [*of_file, *options.hardware_notes, *filter(None, shortages)]


def _check_names(written: Manifests, options: RunOptions, remotes: Sequence[str]) -> None:
    names = Counter(service.name for service in written.services)
    for name, count in names.items():
        if count > 1:
            raise OptionError(f"LLMService {name} exists in two namespaces; run one of them at a time")
    for model in options.given:
        if model.service.name in names:
            raise OptionError(f"LLMService {model.service.name}: {model.spec.uri} has this name already")
        names[model.service.name] = 1
    for name in remotes:
        if name in names:
            raise OptionError(printable(f"the remote model {name} has the name of another model of this run"))
        names[name] = 1
    for alias, targets in options.aliases.items():
        if alias in names and alias not in targets:
            raise OptionError(f"--alias {alias}: the service {alias} has this name already")
        if missing := [
            service for service in targets if service not in names and service not in options.left_out
        ]:
            raise OptionError(
                f"--alias {alias}={','.join(targets)}: there is no service {missing[0]}; "
                f"choose from {', '.join(names)}"
            )


def _plan_all(written: Manifests, options: RunOptions, *, path: str) -> list[ServicePlan]:
    """Raises PlanError for the first service that can't be run."""
    here = Provisions(
        volumes=options.volumes,
        secrets=options.secrets,
        path=path,
        accelerators=options.accelerators,
        expose_engines=options.expose_engines,
        capacity=options.capacity,
        models_file=options.models_file,
    )
    services = behind_gateways(written.services, written.gateways)
    runtimes = [resolve_runtime(service, written.runtimes) for service in services]
    given_runtimes = [model.runtime for model in options.given]
    only_cpus = all(runtime.spec.vendor is Vendor.CPU for runtime in (*runtimes, *given_runtimes))
    plans = [
        _plan_written(service, runtime, here, options, only_cpus=only_cpus)
        for service, runtime in zip(services, runtimes, strict=True)
    ]
    said_of_engines: set[Note] = set()
    shared = SharedFacts(options.models_file)
    for model in options.models:
        (service,) = behind_gateways([model.service], written.gateways)
        plan = with_disk_cache(_plan_given(model, service, here, options), model, shared)
        # What is wrong with an engine's build is said once, with its first model.
        plan = replace(plan, notes=tuple(each for each in plan.notes if each not in said_of_engines))
        said_of_engines.update(model.placement.engine.notes)
        # Where models share the memory by size, the planner has said which of them run alone.
        takes_cpus = options.counted is Vendor.CPU and options.capacity is None and plan.turns.size is None
        if takes_cpus and len(options.models) > 1 and model is options.models[-1]:
            limited = "in memory" if options.standby is None else "awake"
            said = note("turns", f"one model is {limited} at a time; --accelerators N allows N")
            plan = replace(plan, notes=(*plan.notes, said))
        plans.append(plan)
    for command in options.commands:
        (service,) = behind_gateways([command.service], written.gateways)
        plan = _with_fixed_model(plan_command(command, service, here))
        plan = naming_own_key(plan, options)
        plans.append(_on_named_cards(plan, service, command.runtime, options))
    return plans


def volumes_of(model: PlannedModel | CommandModel) -> dict[str, Path]:
    """Return the claims that stand for a given model's weights and adapters, if they need no download."""
    if isinstance(model, CommandModel):
        return {model.spec.name: model.folder}
    contents = model.spec.files
    weights = {} if contents.source else {model.spec.name: contents.directory}
    return weights | model.spec.adapter_claims


def _plan_given(
    model: PlannedModel, service: LLMService, here: Provisions, options: RunOptions
) -> ServicePlan:
    """Plan the processes of a model that the planner has written the objects for. Raises PlanError."""
    placement, traits, fit = model.placement, model.placement.traits, model.placement.fit
    here = replace(
        here,
        volumes=volumes_of(model),
        build=placement.engine.build,
        source=model.spec.files.path,
        models_file=options.models_file if model.spec.from_file else None,
    )
    plan = plan_service(service, model.runtime, here)
    plan = without_inherited(_with_fixed_model(plan), traits, options, shell=options.shell)
    plan = with_thread_limit(plan, placement.family, shell=options.shell, given=placement)
    has_key = has_own_key(placement.line.words, placement.line.env, placement.family)
    has_key = has_key or inherits_key(plan, traits, shell=options.shell)
    if options.engine_key and not has_key and traits.allows_any_origin:
        plan = with_engine_key(plan, options.engine_key)
    plan = with_binding(plan, placement.binding)
    if (build := placement.engine.build).is_own:
        version = version_text(build.version) or build.label or "of an unknown version"
        plan = replace(plan, engine_version=version)
    if build.crash:
        plan = replace(plan, defect=f"the new engine can't run on this machine: {build.crash}")
    names = device_names(placement.family, placement.engine.build, placement.pool.cards, placement.line)
    turns = replace(plan.turns, memory=fit.estimate.host.total, has_given_size=bool(model.spec.memory))
    return replace(
        plan,
        model=model.spec.uri,
        container=replace(plan.container, probes=replace(plan.container.probes, spares_busy=True)),
        turns=replace(turns, cards=placement.possible_cards, device_names=names),
        weights=plan.weights and replace(plan.weights, revision=model.spec.files.listing.revision),
        preload=model.spec.preload,
        reads_ahead=model.spec.read_ahead is not False,
        # The other notes are about differences between manifests and this machine.
        notes=(*model.notes, *(each for each in plan.notes if each.level is Level.WARNING)),
    )


def _with_fixed_model(plan: ServicePlan) -> ServicePlan:
    """Make the gateway refuse the requests that would change what the models file defines."""
    return replace(plan, endpoint=replace(plan.endpoint, has_fixed_model=True))


def _plan_written(
    service: LLMService,
    runtime: InferenceRuntime,
    here: Provisions,
    options: RunOptions,
    *,
    only_cpus: bool,
) -> ServicePlan:
    """The plan of a manifest, with `--standby` if it can have that. Raises PlanError."""
    warnings = []
    if options.standby is not None and service.spec.scaling.standby is None:
        if reason := standby_obstacle(wanted := with_standby(service, options.standby), runtime):
            warnings.append(no_standby(reason))
        else:
            service = wanted
    # Without standby or a size, manifests take turns unasked only on accelerators that were found.
    has_size = runtime.spec.vendor is Vendor.CPU and service.spec.resources.fraction is not None
    if options.counted is Vendor.CPU and service.spec.scaling.standby is None and not has_size:
        here = replace(here, accelerators=None)
    plan = plan_service(service, runtime, here, only_cpus=only_cpus)
    plan = naming_inherited(plan, FAMILIES[runtime.spec.family], options, shell=os.environ)
    plan = with_thread_limit(plan, runtime.spec.family, shell=os.environ)
    plan = _on_named_cards(plan, service, runtime, options)
    return replace(plan, preload=options.preload, notes=(*plan.notes, *warnings))


def _on_named_cards(
    plan: ServicePlan, service: LLMService, runtime: InferenceRuntime, options: RunOptions
) -> ServicePlan:
    """Count a service with the size that its owner has stated, on the cards that they have named."""
    binding = manifest_binding(service, runtime, options.card_finder, options.secrets)
    plan = with_binding(replace(plan, turns=counted_on(plan.turns, binding)), binding)
    size = plan.turns.size and replace(plan.turns.size, is_stated=True)
    return replace(plan, turns=replace(plan.turns, size=size))


def hold_weights(plans: Sequence[ServicePlan]) -> None:
    """Protect the plans' entries in the cache from removal. Raises OptionError."""
    try:
        for plan in plans:
            if plan.weights is not None:
                files = plan.weights.files
                chosen = [*files.include, *(f"not {pattern}" for pattern in files.exclude)]
                hold(plan.weights.directory, plan.model + (f" ({', '.join(chosen)})" if chosen else ""))
            if plan.engine_store is not None:
                hold(plan.engine_store, plan.model + OLLAMA_COPY)
            if plan.adapter_base is not None:
                hold(plan.adapter_base.directory, plan.adapters_label)
    except OSError as error:
        raise OptionError(
            f"{error.filename or 'the cache'}: {error.strerror or error}; XDG_CACHE_HOME moves the cache"
        ) from error

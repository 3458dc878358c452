"""The variants in a plan. Their adapters are checked later, and `with_adapters` then gives them to it."""

import os
from collections.abc import Mapping, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Final

from noctaya_api.messages.adapters import Location, WantedAdapter
from noctaya_api.messages.variant_parameters import parameter_problems
from noctaya_api.model_source import ModelSourceError, Scheme
from noctaya_api.v1alpha1 import LLMService
from noctaya_api.v1alpha1.inference_runtime import Family
from noctaya_api.v1alpha1.llmservice_delivery import InlineSource
from noctaya_core.engine.adapter_limits import unmet_needs
from noctaya_core.engine.adapters import AdapterSupport, EngineAdapters
from noctaya_core.engine.late_adapters import Process
from noctaya_core.engine.settings import Option

from noctaya_cli.errors import OptionError
from noctaya_cli.local.plan.provisions import Provisions
from noctaya_cli.local.plan.service_plan import AdapterBase, ContainerPlan, ServicePlan
from noctaya_cli.machine.builds import installed_build
from noctaya_cli.manifests.rendering import PlanError, subject_of
from noctaya_cli.models.file.container import CONTAINER_PROGRAMS
from noctaya_cli.planner.spec import short_digest
from noctaya_cli.weights.weights_cache import cache_directory

_MODEL: Final = Option("--model", "--model-path", "-m", variable="LLAMA_ARG_MODEL")
_IN_CONTAINER: Final = "an engine in a container can't see this machine's adapters; install the engine here"


def with_variants(
    plan: ServicePlan, service: LLMService, support: AdapterSupport, here: Provisions
) -> ServicePlan:
    """Add the service's variants, and where their adapters come from. Raises PlanError."""
    sources = {}
    for variant in service.spec.variants:
        name, place = variant.name, f"spec.variants[{variant.name}]"
        for problem in (*parameter_problems(variant.defaults), *parameter_problems(variant.overrides)):
            raise PlanError(subject_of(service), place, problem)
        if variant.adapter is not None:
            source = _locate(service, variant.adapter, here, place=f"{place}.adapter.uri")
            sources[name] = WantedAdapter(name=name, source=source, version=variant.version or "")
    base = _plan_base(plan, service, support, here) if sources else None
    return replace(plan, variants=tuple(service.spec.variants), adapter_sources=sources, adapter_base=base)


def with_adapters(plan: ServicePlan, adapters: EngineAdapters | None) -> ServicePlan:
    """Return the plan of an engine that starts with these adapters."""
    if adapters is None or plan.adapter_base is None:
        return plan
    base = plan.adapter_base
    command, args, env = _process(plan.container).with_adapters(adapters, base.family, base.version)
    container = replace(
        plan.container, command=tuple(command), arguments=tuple(args), environment=tuple(env.items())
    )
    return replace(plan, container=container, adapters=adapters)


def only_variants(plan: ServicePlan, names: frozenset[str]) -> ServicePlan:
    """Take all other variants out of a plan."""
    variants = tuple(each for each in plan.variants if each.name in names)
    sources = {name: each for name, each in plan.adapter_sources.items() if name in names}
    return replace(plan, variants=variants, adapter_sources=sources)


def check_variant_names(plans: Sequence[ServicePlan], aliases: Mapping[str, object]) -> None:
    """Raise OptionError if something else could answer under a variant's name."""
    owners = dict.fromkeys(aliases, "an alias") | {plan.name: "a model" for plan in plans}
    for plan in plans:
        for variant in plan.variants:
            if owner := owners.get(variant.name):
                raise OptionError(f"{variant.name} is both a variant of {plan.name} and {owner}")
            owners[variant.name] = f"a variant of {plan.name}"


def _process(container: ContainerPlan) -> Process:
    return Process(container.command, container.arguments, dict(container.environment))


def _plan_base(
    plan: ServicePlan, service: LLMService, support: AdapterSupport, here: Provisions
) -> AdapterBase:
    family, location = Family(plan.family), _locate_base(plan, service, here)
    if Path(plan.container.command[0]).name in CONTAINER_PROGRAMS:
        support = replace(support, obstacle=_IN_CONTAINER)
    version = (here.build or installed_build(family, os.environ)).version
    support = replace(support, lacks=unmet_needs(family, _process(plan.container).engine_line, version))
    identity = [_owner(plan, service, here), plan.name, family, location.uri, support.base_name]
    return AdapterBase(
        directory=cache_directory() / f"adapters-{short_digest(identity, 16)}",
        location=location,
        family=family,
        version=version,
        support=support,
        models_file=os.path.realpath(here.models_file) if here.models_file else "",
    )


def _owner(plan: ServicePlan, service: LLMService, here: Provisions) -> object:
    """Say whose variants these are. A name's last good version must not answer for another's variant."""
    if here.models_file:
        return os.path.realpath(here.models_file)
    if here.build is None:  # a manifest's
        return plan.namespace
    # Arguments are named after their folders, and many of those are called `final`.
    return sorted(variant.adapter.uri for variant in service.spec.variants if variant.adapter)


def _locate_base(plan: ServicePlan, service: LLMService, here: Provisions) -> Location:
    """The engine's own argument comes first, since a folder may hold several GGUF files."""
    if (argument := _process(plan.container).engine_line.value(_MODEL)).startswith("/"):
        return Location(uri=argument)
    if plan.weights is not None:
        return Location(uri=str(plan.weights.directory))
    assert service.spec.model.source is not None
    return _locate(service, service.spec.model.source, here, place="spec.model.source.uri")


def _locate(service: LLMService, given: InlineSource, here: Provisions, *, place: str) -> Location:
    try:
        source = given.parsed()
    except ModelSourceError as error:
        raise PlanError(subject_of(service), place, str(error)) from error
    uri = given.uri
    if source.scheme is Scheme.PVC:
        if source.claim not in here.volumes:
            remedy = f"say where the claim {source.claim} is: --volume {source.claim}=DIR"
            raise PlanError(subject_of(service), place, remedy)
        uri = str(here.volumes[source.claim].absolute() / source.subpath)
    secret = here.secrets.get(given.secret_ref.name) if given.secret_ref else None
    return Location(
        uri=uri,
        include=given.file_filter.include,
        exclude=given.file_filter.exclude,
        endpoint=given.endpoint or "",
        region=given.region or "",
        secret_dir=str(secret or ""),
    )

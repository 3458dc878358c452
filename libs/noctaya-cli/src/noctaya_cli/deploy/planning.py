"""From a request to the objects that serve it. Reads the hub and the cluster, and writes nothing."""

from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass, field, replace
from functools import partial
from typing import Any

from noctaya_api import names
from noctaya_api._shared.standby.plan import standby_notes, standby_problems
from noctaya_api.engine.storage import cluster_storage
from noctaya_api.v1alpha1 import LLMGateway, LLMService
from pydantic import ValidationError

from noctaya_cli.cluster.access import NotAllowed, NotThere, Reader, core_path, gateways_path
from noctaya_cli.deploy.aliases import alias_values, hub_aliases
from noctaya_cli.deploy.inventory import Inventory, choose_storage_class
from noctaya_cli.deploy.manifests import (
    engine_launch,
    gateway_labels,
    gateway_manifest,
    service_manifest,
    token_secret_name,
)
from noctaya_cli.deploy.model import ListedModel, read_model
from noctaya_cli.deploy.offers import nodes_left, with_variables
from noctaya_cli.deploy.ownership import ENV_LABEL, engine_args_of, is_ours, value_at
from noctaya_cli.deploy.placement import Placement
from noctaya_cli.deploy.recovery import recovery_notes, with_endpoint_limits
from noctaya_cli.deploy.refusal import choose_placement
from noctaya_cli.deploy.request import DeployError, Request
from noctaya_cli.deploy.sharing import with_stated_size
from noctaya_cli.deploy.standby import refuse_namespace
from noctaya_cli.deploy.summary import doubts, summary
from noctaya_cli.manifests.mistakes import likely_mistakes
from noctaya_cli.manifests.rendering import PlanError, resolve_engine, resolve_source
from noctaya_cli.models.fit import Fit
from noctaya_cli.views.objects import Object


@dataclass(frozen=True, kw_only=True)
class Plan:
    """What to create, and what to tell the user."""

    model: ListedModel
    service: Object
    new_objects: tuple[Object, ...]
    """A runtime and an LLMGateway, where the cluster lacks them."""
    earlier_objects: tuple[Object, ...]
    """Those that an earlier run made; manifests for Git need them too."""
    summary: tuple[str, ...]
    notes: tuple[str, ...]
    warnings: tuple[str, ...]
    """Why the model may fail to start, or be slow."""
    placement: Placement
    placed: Callable[[Placement], "Plan"] = field(compare=False, repr=False)
    """The same plan with another placement. Raises DeployError."""


def find(cluster: Reader, path: str) -> Object | None:
    """An object, or None if there is none."""
    try:
        return cluster.get(path)
    except NotThere:
        return None


def make_plan(
    request: Request,
    inventory: Inventory,
    cluster: Reader | None,
    namespace: str,
    *,
    live: Object | None = None,
    dry_run: bool = False,
) -> Plan:
    """Raises DeployError and ClusterError. `live` is the service to update. A dry run may have no cluster."""
    secret = earlier = gateway = None
    if cluster is not None and live is not None and not request.secret:
        with suppress(NotAllowed):
            earlier = find(cluster, f"{core_path('secrets', namespace)}/{token_secret_name(request.name)}")
    if cluster is not None and request.secret:
        # The user's own token can stand in for a Secret that only the cluster may read.
        with suppress(NotAllowed):
            secret = find(cluster, f"{core_path('secrets', namespace)}/{request.secret}")
            if secret is None and not dry_run:
                raise DeployError(f"there is no Secret {request.secret} in namespace {namespace}")
    if cluster is not None and request.gateway:
        gateway = find(cluster, f"{gateways_path(namespace)}/{request.gateway}")
    unchecked = _check_namespace(cluster, namespace) if cluster is not None and request.standby else ()
    # Other files would be downloaded anew, into a cache that can't grow.
    adds_files = live is None or bool(value_at(live, "spec.model.source.files.include", list[object]()))
    model = read_model(request, secret, earlier, adds_files=adds_files)
    hub_names = tuple(hub_aliases({request.name: request.uri}))
    # A file's models get them as aliases, and further names are no reason to restart an engine.
    if request.from_file or (live and set(hub_names).isdisjoint(engine_args_of(live))):
        hub_names = ()
    return plan_model(request, model, inventory, gateway, live=live, hub_names=hub_names, unchecked=unchecked)


def _check_namespace(cluster: Reader, namespace: str) -> tuple[str, ...]:
    """Raises DeployError if its Pod Security level rules standby out. Returns a note if it can't be read."""
    try:
        found = find(cluster, f"{core_path('namespaces')}/{namespace}") or {}
    except NotAllowed as error:
        return (f"standby needs the Pod Security level privileged, which was not checked: {error}",)
    refuse_namespace(namespace, (found.get("metadata") or {}).get("labels") or {})
    return ()


def plan_model(
    request: Request,
    model: ListedModel,
    inventory: Inventory,
    gateway: Object | None = None,
    *,
    live: Object | None = None,
    hub_names: tuple[str, ...] = (),
    unchecked: tuple[str, ...] = (),
    placement: Placement | None = None,
) -> Plan:
    """The plan for a listed model; `gateway` is the LLMGateway of --gateway, if it exists. Pure."""
    again = partial(
        plan_model, request, model, inventory, gateway, live=live, hub_names=hub_names, unchecked=unchecked
    )
    former = value_at(live or {}, "spec.runtime.name", "")
    if placement is None:
        best, alone = choose_placement(request, model, inventory, former if request.from_file else "")
        placement = with_stated_size(replace(best, result=alone), request.memory)
    if not isinstance(fit := placement.result, Fit):
        raise DeployError(fit.reason)
    runtime, notes = placement.offer.runtime, [*doubts(model, placement, fit, inventory)]
    written = runtime.model_dump(mode="json", exclude_unset=True, exclude_none=True)
    new, earlier = [], [essentials(written)] if is_ours(written) else []
    if manifest := placement.offer.manifest:
        variables = {**engine_launch(placement, fit).env, **request.env}
        new.append(manifest | {"spec": with_variables(manifest["spec"], variables)})
        if request.env:
            notes.append("`env` is stored in the runtime, which users of other namespaces may read")
    if request.from_file:  # its gateway is planned once for all models
        gateway = gateway or gateway_manifest(request)
    elif request.gateway and gateway is None:
        new.append(gateway := gateway_manifest(request))
        if aliases := hub_aliases({request.name: request.uri}):
            gateway["spec"]["aliases"] = alias_values(aliases)
    elif gateway is not None and is_ours(gateway):
        earlier.append(essentials(gateway))
    try:
        labels = gateway_labels(LLMGateway.model_validate(gateway)) if gateway else {}
        storage_class = choose_storage_class(request, inventory)
        service = service_manifest(
            request,
            model,
            placement,
            fit,
            storage_class=storage_class,
            labels=labels,
            hub_names=hub_names,
            can_keep_warm=not inventory.has_old_crds,
        )
        service = with_endpoint_limits(service, live)
        notes += recovery_notes(service, runtime)
        notes += _check(parsed := LLMService.model_validate(service), placement)
        if not inventory.has_old_crds and _keeps_kernels(parsed, placement, live):
            service["spec"]["cache"]["kernels"] = True
    except ValidationError as error:
        raise DeployError("; ".join(each["msg"] for each in error.errors())) from None
    return Plan(
        model=model,
        service=service,
        new_objects=tuple(new),
        earlier_objects=tuple(earlier),
        summary=tuple(summary(request, model, placement, fit, service["spec"])),
        notes=(*notes, *unchecked),
        warnings=(*fit.warnings, *_move_warnings(nodes_left(placement.offer, former, inventory))),
        placement=placement,
        placed=lambda other: again(placement=other),
    )


def _move_warnings(left: list[str]) -> list[str]:
    if not left:
        return []
    where = f"node {left[0]}" + f" and {len(left) - 1} more" * (len(left) > 1)
    remedy = "if its weights are on a disk there, it won't start until you remove it and deploy again"
    return [f"the model can no longer run on {where}; {remedy}"]


def _keeps_kernels(service: LLMService, placement: Placement, live: Object | None) -> bool:
    """Whether the engine compiles for an accelerator and can write to the cache. An existing cache stays."""
    if live:
        return value_at(live, "spec.cache.kernels", default=False)
    storage = cluster_storage(service, placement.offer.runtime, resolve_source(service))
    return bool(placement.count and placement.traits.compile_cache_variable and storage.permitted)


def _check(service: LLMService, placement: Placement) -> list[str]:
    """What `noctaya validate` would warn of. Raises DeployError for what it would refuse."""
    runtime = placement.offer.runtime
    try:
        engine = resolve_engine(service, runtime, cluster_storage(service, runtime, resolve_source(service)))
    except PlanError as error:
        raise DeployError(str(error)) from error
    if problems := standby_problems(service, runtime, local=False):
        owners = {True: f"the runtime {runtime.name}", False: "the service"}
        lines = (f"  {each.field} of {owners[each.of_runtime]}: {each.message}" for each in problems)
        raise DeployError("\n".join(("--standby can't work like this; nothing was created", *lines)))
    drains = f"the runtime {runtime.name} has no lifecycle.preStopDrain, so a stop cuts running answers"
    notes = [*likely_mistakes(service, runtime, engine), *standby_notes(service, runtime, local=False)]
    if placement.count and (drain := engine.drain) and not (drain.watch or drain.finish):
        notes.append(
            f"each stop holds the accelerator for {drain.wait} s, even when idle, while other models wait; "
            "if the image has a shell, set the runtime's spec.lifecycle.shell: true"
        )
    return [*notes, *([] if engine.drain else [drains])]


def essentials(obj: Object) -> Object:
    """A stored object without what the server added."""
    metadata: dict[str, Any] = {"name": obj["metadata"]["name"]}
    if namespace := obj["metadata"].get("namespace"):
        metadata["namespace"] = namespace
    if digest := (obj["metadata"].get("labels") or {}).get(ENV_LABEL):
        metadata["labels"] = {ENV_LABEL: digest}
    return {"apiVersion": names.API_VERSION, "kind": obj["kind"], "metadata": metadata, "spec": obj["spec"]}

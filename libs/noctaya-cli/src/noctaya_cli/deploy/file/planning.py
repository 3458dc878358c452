"""Plans all models of a file together. Reads the hubs and the cluster, and writes nothing."""

import copy
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass, field, replace
from itertools import product

from noctaya_api.v1alpha1.task import Task

from noctaya_cli.cluster.access import Cluster
from noctaya_cli.cluster.doctor.platform_checks import condition
from noctaya_cli.deploy.applying import check_plan, has_new_source, is_deployed, lacks_token
from noctaya_cli.deploy.file.requests import FileRequest, in_file_words
from noctaya_cli.deploy.file.sizing import size_models, unshared_notes
from noctaya_cli.deploy.inventory import (
    Inventory,
    choose_storage_class,
    may_create_runtimes,
    named_runtime,
    require_runtimes,
)
from noctaya_cli.deploy.last_run import LastRun, dropped, keeping, last_run
from noctaya_cli.deploy.manifests import idle_times
from noctaya_cli.deploy.node_access import resource_of
from noctaya_cli.deploy.ownership import PRELOADED, annotations_of, record_of, value_at
from noctaya_cli.deploy.placement import Placement
from noctaya_cli.deploy.planning import Plan, make_plan
from noctaya_cli.deploy.removal import weights_on_deletion
from noctaya_cli.deploy.request import DeployError, Request, short_digest
from noctaya_cli.deploy.sharing import deployed_size
from noctaya_cli.views.objects import Object


@dataclass(frozen=True, kw_only=True)
class FilePlan:
    """What becomes of each model. Names are those of services."""

    changes: list[tuple[Request, Plan]] = field(default_factory=list)
    unchanged: list[str] = field(default_factory=list)
    failed: dict[str, str] = field(default_factory=dict)
    """The reason for each model that can't be deployed as the file has it."""
    replaced: list[str] = field(default_factory=list)
    """Those of `changes` with a new source. They are made anew, since a cache is sized for its model."""
    waiting: dict[str, str] = field(default_factory=dict)
    """The services that are not replaced yet, each with the new name under which its model is not ready."""
    ready: frozenset[str] = frozenset()
    """The services that are ready with the source that the file gives them."""
    leftovers: list[str]
    """The services that this gateway's file made and no longer has."""
    drops: list[str] = field(default_factory=list)
    """The options of earlier runs that this one leaves out."""
    sharing: list[str] = field(default_factory=list)
    """Lines that say which models fit together."""


def plan_file(
    asked: FileRequest,
    inventory: Inventory,
    cluster: Cluster | None,
    namespace: str,
    services: Mapping[str, Object],
    *,
    keep: bool,
    prune: bool = False,
    dry_run: bool = False,
) -> FilePlan:
    """`services` are those of the namespace. A dry run plans unchanged models too.

    Raises DeployError and ClusterError for what concerns all models.
    """
    _check_options(asked.options, inventory, dry_run=dry_run)
    if (
        cluster
        and not dry_run
        and any(each.method for node in inventory.nodes for each in node.accelerators.values())
    ):
        inventory = replace(inventory, may_add_sharing=may_create_runtimes(cluster))
    result = FilePlan(leftovers=_leftovers(asked, services), ready=_ready(asked, services))
    planner = _Planner(inventory, cluster, namespace, services, dry_run, result)
    for written in asked.models:
        with planner.noting_errors(written.name):
            planner.draft(written, keep=keep, prune=prune)
    sized = planner.size() if len(asked.models) > 1 else {}
    # Models that make room are written first.
    for name in sorted(planner.drafts, key=lambda each: each not in planner.result.unchanged):
        if name in sized or name not in planner.result.unchanged:
            with planner.noting_errors(name):
                planner.finish(name, sized.get(name))
    if not dry_run:
        uris = {each.name: each.uri for each in asked.models}
        planner.spare_sources(uris)
        planner.await_successors(uris)
    return planner.result


@dataclass
class _Planner:
    """Plans each model alone, sizes them together, and has the server check the outcome."""

    inventory: Inventory
    cluster: Cluster | None
    namespace: str
    services: Mapping[str, Object]
    dry_run: bool
    result: FilePlan
    drafts: dict[str, Plan] = field(default_factory=dict)
    _models: dict[str, tuple[Request, Object | None, LastRun | None]] = field(default_factory=dict)
    """Each model's request, the service to update, and its last run."""
    _runtimes: dict[str, Object] = field(default_factory=dict)

    @contextmanager
    def noting_errors(self, name: str) -> Iterator[None]:
        """Keeps one model's DeployError from stopping the others."""
        try:
            yield
        except DeployError as error:
            reason = in_file_words(str(error))
            if name in self.result.unchanged:
                line = f"warning: {name} can't be resized, so others may not fit beside it"
                self.result.sharing.append(f"{line}: {reason.splitlines()[0]}")
            else:
                self.result.failed[name] = reason

    def draft(self, written: Request, *, keep: bool, prune: bool) -> None:
        """Plan a model alone, unless it is deployed as the file has it."""
        live = self.services.get(written.name)
        last = _last_options(written.name, live, self.inventory) if live else None
        request = keeping(last, written) if last and keep else written
        if live and has_new_source(request, live):
            if not self.dry_run:
                _check_replacement(live, self.namespace, prune=prune)
            live = None
        self._models[request.name] = request, live, last
        if live and self._is_current(request, live):
            self.result.unchanged.append(request.name)
        else:
            self._draft(request.name)

    def size(self) -> dict[str, Placement]:
        """The models that get a new size. Unchanged ones are listed at their hub only if that may be them."""
        self.result.sharing.extend(unshared_notes(self.drafts))
        if not any(each.placement.unshared for each in self.drafts.values()):
            return {}
        deployed, placements = {}, {name: each.placement for name, each in self.drafts.items()}
        for name in self.result.unchanged:
            with self.noting_errors(name):
                self._draft_in_place(name)
            if placement := (self.drafts[name].placement if name in self.drafts else self._fixed(name)):
                placements[name], deployed[name] = placement, deployed_size(self.services[name], placement)
        sizing = size_models(
            {name: placements[name] for name in self._models if name in placements}, deployed
        )
        self.result.sharing.extend(sizing.lines)
        return sizing.placements

    def finish(self, name: str, sized: Placement | None) -> None:
        """Add a model's plan to the changes."""
        (request, live, last), plan, result = self._models[name], self.drafts[name], self.result
        plan = _with_distinct_runtime(plan.placed(sized) if sized else plan, self._runtimes)
        replaces = live is None and name in self.services
        if self.cluster and not self.dry_run:
            check_plan(self.cluster, request, _with_free_name(plan) if replaces else plan, live)
        if name in result.unchanged:
            result.unchanged.remove(name)
            result.sharing.append(f"{name} is resized to make room, which restarts it if it runs")
        result.changes.append((request, plan))
        if replaces:
            result.replaced.append(name)
        self._runtimes |= {each["metadata"]["name"]: each for each in plan.new_objects}
        drops = dropped(last, request, plan.service, self.namespace) if last else ()
        result.drops.extend(f"{drop} ({name})" for drop in drops)

    def spare_sources(self, uris: Mapping[str, str]) -> None:
        """Replace no service whose model has failed under its new name. `uris` are the file's sources."""
        result, failed = self.result, list(self.result.failed)
        while failed:
            successor = failed.pop()
            for name in tuple(result.replaced):
                if value_at(self.services[name], "spec.model.source.uri", "") == uris[successor]:
                    result.replaced.remove(name)
                    result.failed[name] = f"it keeps {uris[successor]} until {successor} can be deployed"
                    failed.append(name)
        result.changes[:] = [change for change in result.changes if change[0].name not in result.failed]

    def await_successors(self, uris: Mapping[str, str]) -> None:
        """Replace no service before its model is ready under its new name, since a download may fail."""
        result, names = self.result, {uri: name for name, uri in uris.items()}
        names |= {uris[name]: name for name in result.ready}
        old = {name: value_at(self.services[name], "spec.model.source.uri", "") for name in result.replaced}
        successors = {name: names[uri] for name, uri in old.items() if uri in names}
        for name, successor in successors.items():
            if successor not in result.ready and not _is_in_circle(name, successors):
                result.replaced.remove(name)
                result.waiting[name] = successor
        result.changes[:] = [change for change in result.changes if change[0].name not in result.waiting]

    def _draft(self, name: str) -> None:
        request, live, _ = self._models[name]
        self.drafts[name] = make_plan(
            request, self.inventory, self.cluster, self.namespace, live=live, dry_run=self.dry_run
        )

    def _draft_in_place(self, name: str) -> None:
        """Another runtime may select other nodes than the one that has the model's weights."""
        self._draft(name)
        used = value_at(self.services[name], "spec.runtime.name", "")
        if self.drafts[name].placement.offer.runtime.name != used:
            del self.drafts[name]
            raise DeployError(f"it stays on the runtime {used}; to move it, remove it and deploy again")

    def _fixed(self, name: str) -> Placement | None:
        """Holds the room of a deployed model without a draft, beside a model on the same accelerator."""
        service = self.services[name]
        used = value_at(service, "spec.runtime.name", "")
        runtimes = (each for each in self.inventory.runtimes if each.name == used)
        others = (each.placement for each in self.drafts.values() if each.placement.unshared)
        for runtime, other in product(runtimes, others):
            selects = runtime.spec.accelerator.node_selector.items() <= other.node.labels.items()
            task = Task(value_at(service, "spec.model.task", "") or Task.GENERATE)
            count = value_at(service, "spec.resources.accelerators", 1)
            own = replace(other, count=count, model=replace(other.model, task=task))
            if (
                selects
                and resource_of(runtime) == other.offer.resource
                and (size := deployed_size(service, own))
            ):
                return replace(own, size=size)
        return None

    def _is_current(self, request: Request, live: Object) -> bool:
        if self.dry_run or not self.cluster or not is_deployed(request, live, self.inventory):
            return False
        # The digest lacks `preload`, for which a service must be kept warm.
        if request.preload and PRELOADED not in annotations_of(live) and (record := record_of(live)):
            times = idle_times(request, can_keep_warm=not self.inventory.has_old_crds)
            if "keepWarm" in times and not value_at(record.fields, "spec.scaling.keepWarm", ""):
                return False
        return not lacks_token(self.cluster, request, live, self.namespace)


def _is_in_circle(name: str, successors: Mapping[str, str]) -> bool:
    """Tell whether a service trades its model with others, which would then wait for each other."""
    current, seen = name, set[str]()
    while current in successors and current not in seen:
        seen.add(current)
        current = successors[current]
    return current == name


def _ready(asked: FileRequest, services: Mapping[str, Object]) -> frozenset[str]:
    return frozenset(
        each.name
        for each in asked.models
        if (live := services.get(each.name))
        and condition(live, "Ready") == "True"
        and not has_new_source(each, live)
    )


def _check_options(options: Request, inventory: Inventory, *, dry_run: bool) -> None:
    if not dry_run:
        if inventory.missing:
            raise DeployError("\n".join(inventory.missing))
        require_runtimes(inventory)
    if options.runtime:
        named_runtime(options.runtime, inventory)
    if options.storage_class:
        choose_storage_class(options, inventory)


def _check_replacement(live: Object, namespace: str, *, prune: bool) -> None:
    name, uri = live["metadata"]["name"], value_at(live, "spec.model.source.uri", "")
    for part, setting in (("endpoint", "authentication"), ("cache", "retain")):
        if (live["spec"].get(part) or {}).get(setting):
            raise DeployError(
                f"it serves {uri}, and a new service would lack its spec.{part}.{setting}; "
                f"choose another name, or delete it first: `noctaya remove {name} -n {namespace}`"
            )
    if not prune:
        raise DeployError(f"it serves {uri}; --prune replaces it, and {weights_on_deletion(live)}")


def _with_free_name(plan: Plan) -> Plan:
    """The plan for the server's check of a service whose name is still taken."""
    metadata = plan.service["metadata"] | {"name": f"new-{short_digest(plan.service, 8)}"}
    return replace(plan, service=plan.service | {"metadata": metadata})


def _leftovers(asked: FileRequest, services: Mapping[str, Object]) -> list[str]:
    return [
        name
        for name in sorted(services.keys() - {each.name for each in asked.models})
        if (record := record_of(services[name]))
        and record.file_gateway == asked.gateway
        and not services[name]["metadata"].get("deletionTimestamp")
    ]


def _last_options(name: str, live: Object, inventory: Inventory) -> LastRun | None:
    """The last run without the file's settings: one that was taken out of the file is meant to go."""
    last, record = last_run(name, live, inventory), record_of(live)
    if last and record and record.file_gateway:
        options = replace(
            last.request, engine=None, context_length=0, standby="", preload=False, engine_args=()
        )
        return replace(last, request=options)
    return last


def _with_distinct_runtime(plan: Plan, planned: Mapping[str, Object]) -> Plan:
    """The plan with its new runtime renamed, if another model needs a different one of that name."""
    for runtime in plan.new_objects:
        if planned.get(old := runtime["metadata"]["name"], runtime) != runtime:
            name, service = f"{old[:54]}-{short_digest(runtime, 6)}", copy.deepcopy(plan.service)
            service["spec"]["runtime"]["name"] = name
            return replace(
                plan,
                service=service,
                new_objects=(runtime | {"metadata": runtime["metadata"] | {"name": name}},),
                summary=tuple(line.replace(f" {old},", f" {name},") for line in plan.summary),
            )
    return plan

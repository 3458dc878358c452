"""The steps of `noctaya deploy`, and what each prints."""

import sys
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from dataclasses import replace
from functools import partial
from typing import Final, TypeVar

from noctaya_api.v1alpha1.inference_runtime import Family
from noctaya_api.v1alpha1.task import Task
from noctaya_core.manifests.loading import printable

from noctaya_cli.cluster.access import WRITE_ATTEMPTS, Cluster, core_path, gateways_path, service_path
from noctaya_cli.cluster.explain import cpu_line
from noctaya_cli.deploy.applying import apply_plan, is_deployed, lacks_token, tokens_of
from noctaya_cli.deploy.commits import commit_notes
from noctaya_cli.deploy.describing import add_description
from noctaya_cli.deploy.following import WaitTimeout, follow, follow_all, preload, usage
from noctaya_cli.deploy.gateways import (
    add_hub_names,
    alias_values,
    final_gateway,
    gateway_labels,
    gateway_manifest,
)
from noctaya_cli.deploy.isolation import isolation_notes
from noctaya_cli.deploy.labels import old_operator_warnings
from noctaya_cli.deploy.last_run import dropped, keeping, last_run
from noctaya_cli.deploy.local_files import file_warnings, with_local_files
from noctaya_cli.deploy.lookup import find, look_up, stored_model
from noctaya_cli.deploy.network_paths import cut_paths
from noctaya_cli.deploy.new_weights import with_larger_cache, with_new_weights
from noctaya_cli.deploy.operator_progress import OperatorProgress
from noctaya_cli.deploy.ownership import essentials, has_new_source, is_ours, record_of
from noctaya_cli.deploy.target import may_create_runtimes, read_target, readable_items, with_rules
from noctaya_cli.errors import ClusterError, OptionError, Outdated
from noctaya_cli.planner.engines import require_runtimes
from noctaya_cli.planner.manifests import hub_aliases, with_labels
from noctaya_cli.planner.notes import recovery_notes
from noctaya_cli.planner.planning import Plan, PlannedModel, plan
from noctaya_cli.planner.rented import stored_warnings
from noctaya_cli.planner.spec import ModelSpec
from noctaya_cli.planner.target import Target, value_at
from noctaya_cli.text.notes import Level
from noctaya_cli.text.yaml_text import yaml_text
from noctaya_cli.views.objects import Object
from noctaya_cli.views.service_view import view_of

LOG_SECONDS: Final = 15.0
"""Between two lines of download progress."""
_KEPT_CHOICES: Final = (
    "note: the last deploy did not record its options, so its runtime and arguments are kept"
)

T = TypeVar("T")
Approve = Callable[[list[str]], None]
"""Gets what a run is about to drop of the last one's options, and raises to prevent that."""


def print_manifests(spec: ModelSpec, target: Target, cluster: Cluster | None, *, keep: bool) -> None:
    """The dry run: manifests on stdout, and the reasons on stderr."""
    namespace = spec.namespace or (cluster.namespace if cluster else "default")
    target = with_rules(target, cluster, namespace) if cluster else target
    spec = with_local_files(spec, target)
    live = find(cluster, service_path(namespace, spec.name)) if keep and cluster else None
    if live and (last := last_run(spec.name, live, target)):
        spec = keeping(last, spec)
        is_deployed(spec, live, target)  # refuses the options of another model
    model, gateway = _plan_one(spec, target, cluster, live, namespace=namespace, dry_run=True)
    for line in (
        *explanation(model),
        *(f"note: {each}" for each in target.missing),
        *token_notes(model.spec),
        *(_existing_notes(cluster, namespace, spec.name) if cluster and not keep else ()),
    ):
        print(printable(line), file=sys.stderr)
    earlier = [essentials(gateway)] if gateway and is_ours(gateway) else []
    objects = [*earlier_runtime(model), *earlier, *_new_objects(model, gateway), model.manifest]
    print(yaml_text(objects), end="")


def deploy(spec: ModelSpec, cluster: Cluster, *, timeout: float | None, keep: bool, approve: Approve) -> None:
    """Deploy the model and follow it for `timeout` seconds; None for not at all."""
    namespace = spec.namespace or cluster.namespace
    spec = with_retries(partial(_plan_and_apply, spec, cluster, keep=keep), cluster, approve)
    asked, preloads = spec.gateway, [spec.name] if spec.preload else []
    if errors := await_services(cluster, namespace, [spec.name], asked, timeout, preloads=preloads):
        raise errors[spec.name]
    service = cluster.get(service_path(namespace, spec.name))
    if spec.common_labels and timeout is not None:
        tell(cluster, *old_operator_warnings(cluster, namespace, spec.name))
    _, has_keys = final_gateway(cluster, service, asked)
    tell(cluster, *isolation_notes([service], gateway_has_keys=has_keys, from_file=False))
    tell(cluster, "", *usage_lines(cluster, service, asked))


def tell(cluster: Cluster, *lines: str) -> None:
    """Print lines, with the cluster's options added to the commands in them."""
    for line in lines:
        print(printable(cluster.target.hint(line)), flush=True)


def with_retries(attempt: Callable[[Approve], T], cluster: Cluster, approve: Approve) -> T:
    """Repeat an attempt that another writer has overtaken, without asking the same question twice."""

    def approve_once(drops: list[str]) -> None:
        if not approved.issuperset(drops):
            approve(drops)
            approved.update(drops)

    approved: set[str] = set()
    for _ in range(WRITE_ATTEMPTS - 1):
        with suppress(Outdated):
            return attempt(approve_once)
        tell(cluster, "the cluster's objects changed meanwhile; planning again")
    return attempt(approve_once)


def await_services(
    cluster: Cluster,
    namespace: str,
    services: Sequence[str],
    gateway: str,
    timeout: float | None,
    *,
    preloads: Sequence[str],
) -> dict[str, Exception]:
    """Print the services' progress until all are ready, then start `preloads` in turn. Returns the errors."""
    tell(cluster, *dict.fromkeys(_network_warnings(cluster, namespace, services, gateway)))
    if timeout is None:
        tell(cluster, f"`noctaya status -n {namespace}` shows the download")
        if preloads:
            tell(cluster, "note: nothing is preloaded, since --no-wait was given")
        return {}
    progress = OperatorProgress(cluster, namespace, time.monotonic)
    followers = {
        name: follow(
            partial(cluster.get, service_path(namespace, name)),
            timeout=timeout,
            clock=time.monotonic,
            pause=time.sleep,
            gateway_of=lambda service: final_gateway(cluster, service, gateway)[0],
            download_interval=LOG_SECONDS,
            operator_worked_at=progress.worked_at,
        )
        for name in services
    }
    begun, errors = time.monotonic(), {}
    for name, line in follow_all(followers, time.sleep):
        if isinstance(line, Exception):
            errors[name] = line
            continue
        elapsed = time.monotonic() - begun
        tell(cluster, f"{elapsed:5.0f} s  {f'{name}: ' if len(services) > 1 else ''}{line}")
    for name in (each for each in preloads if each not in errors):
        try:
            preload(
                cluster, namespace, name, max(0, begun + timeout - time.monotonic()), partial(tell, cluster)
            )
        except (OptionError, WaitTimeout) as error:
            errors[name] = error
        else:
            tell(cluster, *_cpu_warnings(cluster, namespace, name))
    return errors


def _network_warnings(cluster: Cluster, namespace: str, services: Sequence[str], asked: str) -> Iterator[str]:
    policies = readable_items(cluster, core_path("networkpolicies", namespace, group="networking.k8s.io/v1"))
    for name in services if policies else ():
        if service := find(cluster, service_path(namespace, name)):
            yield from cut_paths(service, final_gateway(cluster, service, asked)[0], policies)


def _cpu_warnings(cluster: Cluster, namespace: str, name: str) -> Iterator[str]:
    with suppress(ClusterError):  # a deploy needs no right to read logs
        if line := cpu_line(cluster, namespace, name):
            explain = f"`noctaya explain {name} -n {namespace}`"
            yield f"warning: {name} has a GPU but serves from the CPU ({line}); {explain} says what to do"


def usage_lines(cluster: Cluster, service: Object, asked: str, models: Sequence[str] = ()) -> Iterator[str]:
    """Where a service is, and how to call it. `asked` is the LLMGateway that it should be behind."""
    gateway, has_keys = final_gateway(cluster, service, asked)
    if asked not in {"", gateway}:
        reason = f"the older {gateway} selects it too" if gateway else "its selector skips the service"
        yield f"note: {service['metadata']['name']} is not behind the LLMGateway {asked}: {reason}"
    family, record = _reranker_family(cluster, service), record_of(service)
    yield from usage(
        service,
        embeds=record is not None and record.embeds,
        gateway=gateway,
        gateway_has_keys=has_keys,
        family=family,
        models=models,
    )


def explanation(model: PlannedModel) -> Iterator[str]:
    """Show a model's choices as a table, and then its notes and warnings."""
    width = max(10, *(len(each.code) for each in model.notes if each.level is Level.CHOICE))
    for each in model.notes:
        is_choice = each.level is Level.CHOICE
        yield f"{each.code.capitalize():<{width}} {each.text}" if is_choice else f"{each.level}: {each.text}"


def token_notes(spec: ModelSpec) -> Iterator[str]:
    """Tell the user of a dry run how to make the Secret with the hub's token, if the model needs one."""
    for secret in tokens_of(spec):
        where = f" -n {spec.namespace}" if spec.namespace else ""
        command = f"kubectl create secret generic {secret}{where}"
        command += " --from-literal=token=TOKEN"
        yield f"note: the model needs your token, which is not printed; store it with `{command}`"


def _existing_notes(cluster: Cluster, namespace: str, name: str) -> Iterator[str]:
    """Tell the user of a dry run if the service exists, since the manifests are those of a new service."""
    with suppress(ClusterError):  # a dry run needs no right to read services
        if find(cluster, service_path(namespace, name)):
            yield (
                f"note: the LLMService {name} exists, but these manifests are for a new one; "
                "with --keep, a dry run starts from the existing service"
            )


def earlier_runtime(model: PlannedModel) -> list[Object]:
    """List the model's runtime if an earlier run made it, since manifests for Git need it too."""
    written = model.runtime.model_dump(mode="json", exclude_unset=True, exclude_none=True)
    return [with_labels(essentials(written), model.spec.common_labels)] if is_ours(written) else []


def _plan_and_apply(spec: ModelSpec, cluster: Cluster, approve: Approve, *, keep: bool) -> ModelSpec:
    """Return the spec with the kept options. Raises Outdated if another writer was faster."""
    namespace = spec.namespace or cluster.namespace
    target, say = with_rules(read_target(cluster), cluster, namespace), partial(tell, cluster)
    if target.missing:
        raise OptionError("\n".join(target.missing))
    spec = with_local_files(spec, target)
    live = find(cluster, service_path(namespace, spec.name))
    last = last_run(spec.name, live, target) if live else None
    if last and keep:
        spec = keeping(last, spec)
    if live and is_deployed(spec, live, target) and not lacks_token(cluster, spec, live, namespace):
        lines = list(add_description(cluster, spec, live, target))
        outcome = "its settings stay as they are" if lines else "nothing was changed"
        say(f"{spec.name} is already deployed in {namespace} with these options; {outcome}", *lines)
        if engine := target.engine(value_at(live, "spec.runtime.name", "")):
            say(*(f"note: {each}" for each in recovery_notes(live, engine.runtime)))
        say(*map(str, stored_warnings(spec, live, target)))
        say(*map(str, file_warnings(spec)))
        say(*commit_notes(cluster, [spec], {spec.name: live}))
        return spec
    if "runtimes" in target.unreadable and not may_create_runtimes(cluster):
        require_runtimes(target)
    model, gateway = _plan_one(spec, target, cluster, live, namespace=namespace, dry_run=False)
    say(*explanation(model), *([_KEPT_CHOICES] if keep and last and not last.exact else []), "")
    drops = list(dropped(last, spec, model.manifest, namespace)) if last else []
    apply_plan(
        cluster, model, _new_objects(model, gateway), live, report=say, before_writing=lambda: approve(drops)
    )
    say(*commit_notes(cluster, [model.spec], {spec.name: live or {}}))
    if spec.gateway:
        say(*add_hub_names(cluster, namespace, spec))
    return spec


def _plan_one(
    spec: ModelSpec,
    target: Target,
    cluster: Cluster | None,
    live: Object | None,
    *,
    namespace: str,
    dry_run: bool,
) -> tuple[PlannedModel, Object | None]:
    """Plan a model, and return its LLMGateway too if that exists. Raises OptionError and ClusterError."""
    if spec.replicas_problem:  # before the hub is asked
        raise OptionError(spec.replicas_problem)
    gateway = (
        find(cluster, f"{gateways_path(namespace)}/{spec.gateway}") if cluster and spec.gateway else None
    )
    if spec.gateway:
        target = replace(target, labels=gateway_labels(gateway or gateway_manifest(spec.gateway, namespace)))
    previous = Plan(stored={spec.name: stored_model(spec, live)} if live else {})
    result = plan([look_up(spec, cluster, namespace, live, dry_run=dry_run)], target, previous)
    if result.failures:
        raise OptionError(result.failures[spec.name])
    model = result.models[spec.name]
    if cluster and live is None:
        _refuse_remote_name(cluster, model, namespace)
    if cluster and live and has_new_source(spec, live):
        model = with_new_weights(model, live, target, cluster, prune=False)
    elif cluster and live:
        model = with_larger_cache(model, live, target, cluster)
    return model, gateway


def _refuse_remote_name(cluster: Cluster, model: PlannedModel, namespace: str) -> None:
    """Raise OptionError if a new service would displace a remote model of its LLMGateway."""
    name, metadata = model.spec.name, model.manifest["metadata"] | {"namespace": namespace}
    with suppress(ClusterError):  # a deploy needs no right to read LLMGateways
        owner, _ = final_gateway(cluster, {"metadata": metadata}, model.spec.gateway)
        gateway = cluster.get(f"{gateways_path(namespace)}/{owner}") if owner else {}
        if name in value_at(gateway, "spec.remoteModels", dict[str, Object]()):
            raise OptionError(
                f"the LLMGateway {owner} has a remote model with the name {name}; choose another name with "
                f"--name, or delete the remote model first with `noctaya remove {name} -n {namespace}`"
            )


def _new_objects(model: PlannedModel, gateway: Object | None) -> list[Object]:
    """List the runtime and the LLMGateway, where the cluster lacks them."""
    spec, objects = model.spec, [model.new_runtime] if model.new_runtime else []
    if spec.gateway and gateway is None:
        objects.append(new := with_labels(gateway_manifest(spec.gateway, spec.namespace), spec.common_labels))
        if aliases := hub_aliases({spec.name: spec.uri}):
            new["spec"]["aliases"] = alias_values(aliases)
    return objects


def _reranker_family(cluster: Cluster, service: Object) -> Family:
    """The family of a reranker's engine, which decides its API; `custom` for other models, or if unknown."""
    view = view_of(service)
    engine = read_target(cluster).engine(view.runtime) if view.task == Task.RERANK else None
    return engine.family if engine else Family.CUSTOM

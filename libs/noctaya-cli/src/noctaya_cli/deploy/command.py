"""`noctaya deploy MODEL`: the shared steps for one model, and its optional LLMGateway."""

from collections.abc import Iterator
from contextlib import suppress
from dataclasses import replace
from functools import partial
from typing import Final

from noctaya_cli.cluster.access import Cluster, gateways_path, service_path
from noctaya_cli.deploy import steps
from noctaya_cli.deploy.applying import check_plan, is_deployed
from noctaya_cli.deploy.changes import DeployPlan, Wanted, compare, plan_changes, unchanged_notes
from noctaya_cli.deploy.commits import commit_notes
from noctaya_cli.deploy.describing import add_description
from noctaya_cli.deploy.gateways import (
    add_hub_names,
    alias_values,
    final_gateway,
    gateway_labels,
    gateway_manifest,
)
from noctaya_cli.deploy.isolation import isolation_notes
from noctaya_cli.deploy.labels import old_operator_warnings
from noctaya_cli.deploy.lookup import find
from noctaya_cli.deploy.ownership import essentials, is_ours
from noctaya_cli.deploy.run import RealRun, Run
from noctaya_cli.deploy.target import may_create_runtimes, namespace_target, with_sharing_right
from noctaya_cli.errors import ClusterError, OptionError
from noctaya_cli.planner.engines import require_runtimes
from noctaya_cli.planner.manifests import hub_aliases, with_labels
from noctaya_cli.planner.planning import PlannedModel
from noctaya_cli.planner.spec import ModelSpec
from noctaya_cli.planner.target import Target, value_at
from noctaya_cli.views.objects import Object

_KEPT_CHOICES: Final = (
    "note: the last deploy did not record its options, so its runtime and arguments are kept"
)


def print_manifests(spec: ModelSpec, run: Run, target: Target) -> None:
    """The dry run. It starts from the existing service only with --keep."""
    live = find(run.cluster, service_path(run.namespace, spec.name)) if run.keep and run.cluster else None
    wanted = compare(run, spec, live, target)
    if live and wanted.last:
        is_deployed(wanted.spec, live, target)  # refuses the options of another model
    plan, gateway = _plan(run, wanted, target)
    model = plan.changes[spec.name]
    reasons = (
        *steps.explanation(model),
        *(f"note: {each}" for each in target.missing),
        *steps.token_notes(model.spec),
        *_existing_notes(run, spec.name),
    )
    earlier = steps.earlier_runtime(model)
    earlier += [essentials(gateway)] if gateway and is_ours(gateway) else []
    new = [*model.new_runtimes, *_new_gateway(model.spec, gateway)]
    steps.print_dry_run(reasons, [*earlier, *new, model.manifest])


def deploy(spec: ModelSpec, run: RealRun) -> None:
    """Deploy the model and follow it. Raises OptionError and WaitTimeout."""
    spec = steps.with_retries(run, partial(_plan_and_apply, spec))
    if errors := steps.await_services(run, [spec], spec.gateway):
        raise errors[spec.name]
    service = run.cluster.get(service_path(run.namespace, spec.name))
    run.say(*old_operator_warnings(run, spec))
    _, has_keys = final_gateway(run.cluster, service, spec.gateway)
    run.say(*isolation_notes([service], gateway_has_keys=has_keys, from_file=False))
    run.say("", *steps.usage_lines(run.cluster, service, spec.gateway))


def _plan_and_apply(given: ModelSpec, run: RealRun) -> ModelSpec:
    """Return the spec with the kept options. Raises Outdated if another writer was faster."""
    target = namespace_target(run.cluster, run.namespace)
    live = find(run.cluster, service_path(run.namespace, given.name))
    wanted = compare(run, given, live, target)
    spec = wanted.spec
    if wanted.refusal:
        raise OptionError(wanted.refusal)
    if live and wanted.is_current:
        lines = list(add_description(run, spec, live, target))
        outcome = "its settings stay as they are" if lines else "nothing was changed"
        run.say(f"{spec.name} is already deployed in {run.namespace} with these options; {outcome}", *lines)
        run.say(*unchanged_notes(spec, live, target))
        run.say(*commit_notes(run.cluster, [spec], {spec.name: live}))
        return spec
    if "runtimes" in target.unreadable and not may_create_runtimes(run.cluster):
        require_runtimes(target)
    if target.has_declared_cards:
        target = with_sharing_right(target, run.cluster)
    plan, gateway = _plan(run, wanted, target)
    model = plan.changes[spec.name]
    keeps_choices = run.keep and wanted.last and not wanted.last.exact
    run.say(*steps.explanation(model), *([_KEPT_CHOICES] if keeps_choices else []), "")
    new_gateway = _new_gateway(spec, gateway)
    if plan.drops:  # the user is asked only about a plan that the server accepts
        check_plan(run.cluster, model, [*model.new_runtimes, *new_gateway], live)
        run.approve(plan.drops)
    steps.write_changes(run, plan, {spec.name: live} if live else {}, target, *new_gateway)
    if spec.gateway:
        run.say(*add_hub_names(run.cluster, run.namespace, spec))
    return spec


def _plan(run: Run, wanted: Wanted, target: Target) -> tuple[DeployPlan, Object | None]:
    """Plan a model, and return its LLMGateway too if that exists. Raises OptionError and ClusterError."""
    spec = wanted.spec
    if spec.replicas_problem:  # before the hub is asked
        raise OptionError(spec.replicas_problem)
    gateway = None
    if spec.gateway:
        gateway = find(run.cluster, f"{gateways_path(run.namespace)}/{spec.gateway}") if run.cluster else None
        labels = gateway_labels(gateway or gateway_manifest(spec.gateway, run.namespace))
        target = replace(target, labels=labels)
    plan = plan_changes(run, [wanted], target)
    if plan.failed:
        raise OptionError(plan.failed[spec.name])
    if run.cluster and wanted.live is None:
        _refuse_remote_name(run.cluster, plan.changes[spec.name], run.namespace)
    return plan, gateway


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


def _new_gateway(spec: ModelSpec, live: Object | None) -> list[Object]:
    """List the model's LLMGateway, if the cluster lacks it."""
    if live or not spec.gateway:
        return []
    gateway = with_labels(gateway_manifest(spec.gateway, spec.namespace), spec.common_labels)
    if aliases := hub_aliases({spec.name: spec.uri}):
        gateway["spec"]["aliases"] = alias_values(aliases)
    return [gateway]


def _existing_notes(run: Run, name: str) -> Iterator[str]:
    """Tell the user of a dry run if the service exists, since the manifests are those of a new service."""
    with suppress(ClusterError):  # a dry run needs no right to read services
        if run.cluster and not run.keep and find(run.cluster, service_path(run.namespace, name)):
            yield (
                f"note: the LLMService {name} exists, but these manifests are for a new one; "
                "with --keep, a dry run starts from the existing service"
            )

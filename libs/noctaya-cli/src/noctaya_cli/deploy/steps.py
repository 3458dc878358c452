"""The steps after planning that `deploy MODEL` and `deploy FILE` share, and what each prints."""

import sys
import time
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from functools import partial
from typing import Final, TypeVar

from noctaya_api.v1alpha1.inference_runtime import Family
from noctaya_api.v1alpha1.task import Task
from noctaya_service.text.printable import printable

from noctaya_cli.cluster.access import WRITE_ATTEMPTS, Cluster, core_path, service_path
from noctaya_cli.cluster.explain import cpu_line
from noctaya_cli.deploy.applying import apply_plan, tokens_of
from noctaya_cli.deploy.changes import DeployPlan
from noctaya_cli.deploy.commits import commit_notes
from noctaya_cli.deploy.describing import add_description
from noctaya_cli.deploy.fallbacks import dropped_fallback
from noctaya_cli.deploy.following import WaitTimeout, follow, follow_all, preload, usage
from noctaya_cli.deploy.gateways import final_gateway
from noctaya_cli.deploy.lookup import find
from noctaya_cli.deploy.network_paths import cut_paths
from noctaya_cli.deploy.operator_progress import OperatorProgress
from noctaya_cli.deploy.ownership import essentials, is_ours
from noctaya_cli.deploy.run import RealRun
from noctaya_cli.deploy.scale_out import scale_out_warnings
from noctaya_cli.deploy.target import read_target, readable_items
from noctaya_cli.errors import ClusterError, OptionError, Outdated
from noctaya_cli.planner.manifests import with_labels
from noctaya_cli.planner.planning import PlannedModel
from noctaya_cli.planner.spec import ModelSpec
from noctaya_cli.planner.target import Target
from noctaya_cli.text.notes import Level
from noctaya_cli.text.yaml_text import yaml_text
from noctaya_cli.views.objects import Object
from noctaya_cli.views.service_view import view_of

LOG_SECONDS: Final = 15.0
"""Between two lines of download progress."""

T = TypeVar("T")


def print_dry_run(reasons: Iterable[str], manifests: Iterable[Object]) -> None:
    """Print the reasons on stderr, and the manifests on stdout."""
    for line in reasons:
        print(printable(line), file=sys.stderr)
    print(yaml_text(manifests), end="")


def with_retries(run: RealRun, attempt: Callable[[RealRun], T]) -> T:
    """Repeat an attempt that another writer has overtaken, without asking the same question twice."""

    def approve_once(drops: list[str]) -> None:
        if not approved.issuperset(drops):
            run.approve(drops)
            approved.update(drops)

    approved: set[str] = set()
    for _ in range(WRITE_ATTEMPTS - 1):
        with suppress(Outdated):
            return attempt(replace(run, approve=approve_once))
        run.say("the cluster's objects changed meanwhile; planning again")
    return attempt(replace(run, approve=approve_once))


def write_changes(
    run: RealRun, plan: DeployPlan, services: Mapping[str, Object], target: Target, *needed: Object
) -> None:
    """Write each changed model with its runtime. `needed` are further new objects of a single model."""
    created: set[str] = set()
    for name, model in plan.changes.items():
        runtimes = [] if model.runtime.name in created else model.new_runtimes
        apply_plan(run, model, [*runtimes, *needed], services.get(name))
        run.say(*dropped_fallback(model.spec, services.get(name)))
        created.add(model.runtime.name)
    if plan.unchanged:
        run.say(f"unchanged: {', '.join(plan.unchanged)}")
    for name, spec in plan.unchanged.items():
        run.say(*add_description(run, spec, services[name], target))
    specs = [*plan.unchanged.values(), *(model.spec for model in plan.changes.values())]
    run.say(*commit_notes(run.cluster, specs, services))


def await_services(run: RealRun, specs: Sequence[ModelSpec], gateway: str) -> dict[str, Exception]:
    """Print the services' progress until all are ready, then preload them in turn. Returns the errors."""
    services = [each.name for each in specs]
    preloads = [each.name for each in specs if each.preload]
    run.say(*dict.fromkeys(_network_warnings(run, services, gateway)))
    run.say(*scale_out_warnings(run.cluster, run.namespace, services))
    if run.timeout is None:
        run.say(f"`noctaya status -n {run.namespace}` shows the download")
        if preloads:
            run.say("note: nothing is preloaded, since --no-wait was given")
        return {}
    progress = OperatorProgress(run.cluster, run.namespace, time.monotonic)
    followers = {
        name: follow(
            partial(run.cluster.get, service_path(run.namespace, name)),
            timeout=run.timeout,
            clock=time.monotonic,
            pause=time.sleep,
            gateway_of=lambda service: final_gateway(run.cluster, service, gateway)[0],
            download_interval=LOG_SECONDS,
            operator_worked_at=progress.worked_at,
        )
        for name in services
    }

    def say(name: str, line: str) -> None:
        elapsed = time.monotonic() - begun
        run.say(f"{elapsed:5.0f} s  {f'{name}: ' if len(services) > 1 else ''}{line}")

    begun = time.monotonic()
    errors = follow_all(followers, say, time.sleep)
    for name in (each for each in preloads if each not in errors):
        seconds_left = max(0, begun + run.timeout - time.monotonic())
        try:
            preload(run, name, seconds_left)
        except (OptionError, WaitTimeout) as error:
            errors[name] = error
        else:
            run.say(*_cpu_warnings(run, name))
    return errors


def _network_warnings(run: RealRun, services: Sequence[str], asked: str) -> Iterator[str]:
    path = core_path("networkpolicies", run.namespace, group="networking.k8s.io/v1")
    policies = readable_items(run.cluster, path)
    for name in services if policies else ():
        if service := find(run.cluster, service_path(run.namespace, name)):
            yield from cut_paths(service, final_gateway(run.cluster, service, asked)[0], policies)


def _cpu_warnings(run: RealRun, name: str) -> Iterator[str]:
    with suppress(ClusterError):  # a deploy needs no right to read logs
        if line := cpu_line(run.cluster, run.namespace, name):
            explain = f"`noctaya explain {name} -n {run.namespace}`"
            yield f"warning: {name} has a GPU but serves from the CPU ({line}); {explain} says what to do"


def usage_lines(cluster: Cluster, service: Object, asked: str, models: Sequence[str] = ()) -> Iterator[str]:
    """Where a service is, and how to call it. `asked` is the LLMGateway that it should be behind."""
    gateway, has_keys = final_gateway(cluster, service, asked)
    if asked not in {"", gateway}:
        reason = f"the older {gateway} selects it too" if gateway else "its selector skips the service"
        yield f"note: {service['metadata']['name']} is not behind the LLMGateway {asked}: {reason}"
    view = view_of(service)
    # Only a reranker's API depends on its engine.
    engine = read_target(cluster).engine(view.runtime) if view.task == Task.RERANK else None
    family = engine.family if engine else Family.CUSTOM
    yield from usage(service, gateway=gateway, gateway_has_keys=has_keys, family=family, models=models)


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
        command = f"kubectl create secret generic {secret}{where} --from-literal=token=TOKEN"
        yield f"note: the model needs your token, which is not printed; store it with `{command}`"


def earlier_runtime(model: PlannedModel) -> list[Object]:
    """List the model's runtime if an earlier run made it, since manifests for Git need it too."""
    written = model.runtime.model_dump(mode="json", exclude_unset=True, exclude_none=True)
    return [with_labels(essentials(written), model.spec.common_labels)] if is_ours(written) else []

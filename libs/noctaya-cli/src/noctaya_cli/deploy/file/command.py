"""`noctaya deploy FILE`: the shared steps for its models, and its LLMGateway, aliases and pruning."""

import shlex
import time
from collections.abc import Iterator, Mapping
from contextlib import suppress
from dataclasses import replace
from functools import partial

from noctaya_api import names
from noctaya_api.aliases import Targets

from noctaya_cli.cluster.access import services_path
from noctaya_cli.cluster.keys import secret_of
from noctaya_cli.deploy import steps
from noctaya_cli.deploy.applying import delete_service, remove_service, weights_on_deletion
from noctaya_cli.deploy.fallbacks import withdraw_fallback
from noctaya_cli.deploy.file import gateway, remote
from noctaya_cli.deploy.file.planning import FilePlan, FileRequest, plan_file
from noctaya_cli.deploy.following import WaitTimeout, is_public, needs_key, open_warning
from noctaya_cli.deploy.gateways import final_gateway
from noctaya_cli.deploy.isolation import isolation_notes
from noctaya_cli.deploy.labels import old_operator_warnings
from noctaya_cli.deploy.run import RealRun, Run
from noctaya_cli.deploy.target import namespace_target
from noctaya_cli.deploy.variants import await_variants
from noctaya_cli.errors import NotAllowed, NotThere, OptionError
from noctaya_cli.planner.target import Target, value_at
from noctaya_cli.views.objects import Object


def print_manifests(asked: FileRequest, run: Run, target: Target) -> None:
    """The dry run. Raises OptionError after the manifests, if a model was left out."""
    live = gateway.read_gateway(run, asked)
    services = dict[str, Object]()
    with suppress(NotAllowed):
        services = _services(run)
    remote.check(asked, live, (), has_keys=gateway.has_keys(asked, live))
    target = replace(target, labels=gateway.member_labels(asked, live))
    plan = plan_file(run, asked, target, services)
    aliases = gateway.wanted_aliases(asked, plan, live, services)
    objects, lines = [gateway.gateway_object(asked, live, aliases)], list[str]()
    runtimes: dict[str, Object] = {}
    for name, model in plan.changes.items():
        lines += [f"{name}:", *steps.explanation(model), *steps.token_notes(model.spec), ""]
        for runtime in model.new_runtimes or steps.earlier_runtime(model):
            runtimes[model.runtime.name] = runtime
    lines += plan.notes
    lines += [f"note: {note}" for note in target.missing]
    lines += [*gateway.gateway_notes(asked, live, aliases), *_leftover_notes(plan, services)]
    lines += [f"note: {name} gets a new source" for name in plan.replaced]
    lines += map(_remote_leftover_note, remote.leftovers(asked, live))
    lines += remote.dry_run_notes(asked, run.namespace, live)
    if asked.file.keys:
        secret = secret_of(asked.gateway, live)
        source = shlex.quote(f"--from-file={secret.key}={asked.file.keys}")
        create = f"kubectl create secret generic {secret.name} -n {run.namespace} {source}"
        lines.append(f"note: the keys are not printed; store them with `{create}`")
    elif not gateway.key_secret(live):
        lines.append(open_warning(run.namespace, asked.gateway))
    manifests = [each.manifest for each in plan.changes.values()]
    lines += isolation_notes(manifests, gateway_has_keys=gateway.has_keys(asked, live), from_file=True)
    steps.print_dry_run(lines, [*objects, *runtimes.values(), *manifests])
    _raise_failures(asked, plan.failed)


def deploy(asked: FileRequest, run: RealRun) -> None:
    """Deploy and follow the models. Raises OptionError or WaitTimeout at the end, unless all are ready."""
    begun = time.monotonic()
    plan, unmoved, errors = _apply_in_steps(asked, run)
    run.say(*_waiting_notes(plan, unmoved))
    unserved = {*plan.failed, *errors}
    if run.timeout is not None:
        skipped = {*unserved, *plan.waiting}
        bases = [each.name for each in asked.models if each.variants and each.name not in skipped]
        errors |= await_variants(run, bases, begun + run.timeout)
    failed = plan.failed | {name: str(error) for name, error in errors.items()}
    services = _services(run)
    if run.prune:
        _prune_services(asked, run, replace(plan, failed=failed), services, unmoved)
    else:
        run.say(*_leftover_notes(plan, services))
    live = gateway.read_gateway(run, asked)
    run.say(*remote.dropped_contexts(asked, live))
    _prune_remote_models(asked, run, live, services, unmoved)
    working = [
        each for each in asked.file.entries if each.service in services and each.service not in unserved
    ]
    for spec in asked.models:
        if spec.name not in {*failed, *plan.waiting}:
            run.say(*old_operator_warnings(run, spec))
    for entry in working:
        if is_public(services[entry.service]):
            run.say(f"warning: {entry.name} needs no API key, since its spec.endpoint.public is set")
    deployed = [services[each.service] for each in working]
    run.say(*isolation_notes(deployed, gateway_has_keys=gateway.has_keys(asked, live), from_file=True))
    run.say(*_usage_lines(asked, run, {each.name: services[each.service] for each in working}, live))
    if errors and not plan.failed and all(isinstance(each, WaitTimeout) for each in errors.values()):
        raise WaitTimeout("; ".join(failed.values()))
    _raise_failures(asked, failed)


def _usage_lines(
    asked: FileRequest, run: RealRun, services: Mapping[str, Object], live: Object | None
) -> Iterator[str]:
    """Say how to call the models. Only those with the same URL and the same need of a key share a line."""
    groups: dict[tuple[str, bool, bool], list[str]] = {}
    for name, service in services.items():
        host, has_keys = final_gateway(run.cluster, service, asked.gateway)
        access = (host or name, needs_key(service, gateway_has_keys=has_keys), is_public(service))
        groups.setdefault(access, []).append(name)
    has_keys = bool(gateway.key_secret(live))
    if beside_remotes := groups.get((asked.gateway, has_keys, False)):
        beside_remotes.extend(each.name for each in asked.file.remotes)
    elif asked.remotes and live:
        url = names.endpoint_url(asked.gateway, run.namespace)
        yield ""
        yield f"{url} serves {', '.join(asked.remotes)}, with{'' if has_keys else 'out'} an API key"
    for models in groups.values():
        yield ""
        yield from steps.usage_lines(run.cluster, services[models[0]], asked.gateway, models)


def _prune_services(
    asked: FileRequest, run: RealRun, plan: FilePlan, services: Mapping[str, Object], unmoved: Targets
) -> None:
    """Delete the leftover services, unless their model or an alias has yet to arrive at another service."""
    proven = plan.ready.intersection(plan.unchanged)
    unproven_sources = {each.uri for each in asked.models if each.name not in proven}
    for name in filter(services.__contains__, plan.leftovers):
        service = services[name]
        if plan.failed:  # one of them may be its successor
            remove = f"`noctaya remove {name} -n {run.namespace}`"
            run.say(f"note: {name} stays until all models of the file work; {remove} deletes it now")
        elif run.timeout is None and value_at(service, "spec.model.source.uri", "") in unproven_sources:
            run.say(f"note: {name} stays; deploy again once its model is ready under the new name")
        elif name in asked.remotes:  # the remote model takes over its aliases
            run.say(delete_service(run.cluster, run.namespace, service))
        elif any(name in targets for targets in unmoved.values()):
            run.say(f"note: {name} stays as long as an alias leads to it")
        else:
            remove_service(run.cluster, run.namespace, name, say=run.say)


def _prune_remote_models(
    asked: FileRequest, run: RealRun, live: Object | None, services: Mapping[str, Object], unmoved: Targets
) -> None:
    """Delete the remote models that have left the file, or say that they are still there."""
    own = services.keys() & {each.name for each in asked.models}
    for name in remote.leftovers(asked, live):
        # Behind a service of its name, a remote model would get the prompts again when that is deleted.
        if name in own or (run.prune and not any(name in targets for targets in unmoved.values())):
            run.say(*remote.remove(run.cluster, run.namespace, asked.gateway, name, is_replaced=name in own))
        else:
            run.say(_remote_leftover_note(name))


def _apply_in_steps(asked: FileRequest, run: RealRun) -> tuple[FilePlan, Targets, dict[str, Exception]]:
    """Write and follow the models, and then whatever had to wait until they are ready.

    Returns the last plan, the aliases that have not moved, and the errors of the followed services.
    """
    begun = time.monotonic()
    followed, errors = set[str](), dict[str, Exception]()
    while True:
        plan, unmoved = steps.with_retries(run, partial(_plan_and_apply, asked))
        skipped = {*plan.failed, *plan.waiting, *followed}
        served = {each.name: each for each in asked.models if each.name not in skipped}
        if served:
            left = run.timeout
            if run.timeout and followed:
                left = max(0.0, begun + run.timeout - time.monotonic())
            errors |= steps.await_services(replace(run, timeout=left), list(served.values()), asked.gateway)
            followed.update(served)
        if run.timeout is None or not (plan.waiting or unmoved) or errors.keys() >= set(served):
            return plan, unmoved, errors


def _plan_and_apply(asked: FileRequest, run: RealRun) -> tuple[FilePlan, Targets]:
    """Return the plan and the aliases that wait for a model. Raises Outdated if another writer was faster."""
    live = gateway.read_gateway(run, asked)
    services = _services(run)
    asked = gateway.keeping_labels(asked, live) if run.keep else asked
    gateway.require_consent(asked, live)
    if asked.gateway in services:
        raise OptionError(f"an LLMService has the name {asked.gateway}; give another --gateway")
    target = replace(namespace_target(run.cluster, run.namespace), labels=gateway.member_labels(asked, live))
    plan = plan_file(run, asked, target, services)
    taken = services.keys() - (plan.leftovers if run.prune else ())
    remote.check(asked, live, taken, has_keys=gateway.has_keys(asked, live))
    if not (asked.file.models or plan.leftovers or remote.leftovers(asked, live)):
        raise OptionError(f"{asked.file.path} has no models; `noctaya add` adds one")
    for name, model in plan.changes.items():
        run.say(f"{name}:", *steps.explanation(model), "")
    if not (live or plan.changes or plan.unchanged or asked.remotes):
        return plan, {}
    run.say(*(f"{name} is left out: {reason.splitlines()[0]}" for name, reason in plan.failed.items()))
    run.say(*plan.notes)
    run.approve(plan.drops)
    aliases = gateway.wanted_aliases(asked, plan, live, services)
    # Without waiting, aliases move at once, unless their former models are to be deleted.
    holds_aliases = run.prune or run.timeout is not None
    unmoved = gateway.unmoved_aliases(asked, aliases, plan, live, services) if holds_aliases else {}
    aliases = {**aliases, **unmoved}
    for spec in (each for each in asked.models if each.name in {*plan.failed, *plan.waiting}):
        run.say(*withdraw_fallback(run, spec, services.get(spec.name)))
    # The gateway comes first: a service without one would get its own, which asks for no key.
    for line in gateway.write_gateway(run, asked, live, aliases):
        run.say(line)
    steps.write_changes(run, plan, services, target)
    run.say(*gateway.gateway_notes(asked, live, aliases))
    return plan, unmoved


def _services(run: Run) -> dict[str, Object]:
    try:
        listed = run.cluster.items(services_path(run.namespace)) if run.cluster else []
        return {each["metadata"]["name"]: each for each in listed}
    except NotThere:
        return {}


def _waiting_notes(plan: FilePlan, unmoved: Targets) -> Iterator[str]:
    for name, successor in plan.waiting.items():
        yield f"note: {name} keeps its model; deploy again once that model is ready as {successor}"
    for alias, targets in unmoved.items():
        yield f"note: the alias {alias} stays with {', '.join(targets)}; deploy again once all are ready"


def _leftover_notes(plan: FilePlan, services: Mapping[str, Object]) -> Iterator[str]:
    for name in filter(services.__contains__, plan.leftovers):
        weights = weights_on_deletion(services[name])
        yield f"note: {name} is no longer in the file; --prune deletes it, and {weights}"


def _remote_leftover_note(name: str) -> str:
    return (
        f"note: the remote model {name} is no longer in the file, but still gets prompts; "
        "--prune deletes it and its key"
    )


def _raise_failures(asked: FileRequest, failed: Mapping[str, str]) -> None:
    entries = [each for each in asked.file.entries if each.service in failed]
    if entries:
        raise OptionError("\n".join(f"{each.place}: {each.name}: {failed[each.service]}" for each in entries))

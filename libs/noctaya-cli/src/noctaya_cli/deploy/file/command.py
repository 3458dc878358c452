"""The steps of `noctaya deploy FILE`, and what each prints."""

import shlex
import sys
import time
from collections.abc import Iterator, Mapping
from contextlib import suppress
from dataclasses import replace
from functools import partial

from noctaya_api import names
from noctaya_api.aliases import Targets
from noctaya_core.manifests.loading import printable

from noctaya_cli.cluster.access import Cluster, services_path
from noctaya_cli.cluster.keys import secret_of
from noctaya_cli.deploy import command
from noctaya_cli.deploy.applying import apply_plan, free_name, remove_service, weights_on_deletion
from noctaya_cli.deploy.commits import commit_notes
from noctaya_cli.deploy.describing import add_description
from noctaya_cli.deploy.fallbacks import dropped_fallback, withdraw_fallback
from noctaya_cli.deploy.file import gateway, remote
from noctaya_cli.deploy.file.planning import FilePlan, FileRequest, plan_file
from noctaya_cli.deploy.following import WaitTimeout, is_public, needs_key, open_warning
from noctaya_cli.deploy.gateways import final_gateway
from noctaya_cli.deploy.isolation import isolation_notes
from noctaya_cli.deploy.labels import old_operator_warnings
from noctaya_cli.deploy.target import read_target
from noctaya_cli.deploy.variants import await_variants
from noctaya_cli.errors import NotAllowed, NotThere, OptionError
from noctaya_cli.planner.target import Target, value_at
from noctaya_cli.text.yaml_text import yaml_text
from noctaya_cli.views.objects import Object


def print_manifests(
    asked: FileRequest, target: Target, cluster: Cluster | None, *, keep: bool, prune: bool
) -> None:
    """The dry run: manifests on stdout, and the reasons on stderr. Raises OptionError after them."""
    namespace = asked.options.namespace or (cluster.namespace if cluster else "default")
    live, services = gateway.read_gateway(cluster, namespace, asked), dict[str, Object]()
    with suppress(NotAllowed):
        services = _services(cluster, namespace) if cluster else {}
    remote.check(asked, live, (), has_keys=gateway.has_keys(asked, live))
    target = replace(target, labels=gateway.member_labels(asked, live))
    plan = plan_file(asked, target, cluster, namespace, services, keep=keep, prune=prune, dry_run=True)
    aliases = gateway.wanted_aliases(asked, plan, live, services)
    objects, lines = [gateway.gateway_object(asked, live, aliases)], list[str]()
    runtimes: dict[str, Object] = {}
    for name, model in plan.changes.items():
        lines += [f"{name}:", *command.explanation(model), *command.token_notes(model.spec), ""]
        for runtime in [model.new_runtime] if model.new_runtime else command.earlier_runtime(model):
            runtimes[model.runtime.name] = runtime
    lines += plan.sharing
    lines += [f"note: {note}" for note in target.missing]
    lines += [*gateway.gateway_notes(asked, live, aliases), *_leftover_notes(plan, services)]
    lines += [f"note: {name} gets a new source" for name in plan.replaced]
    lines += [
        *map(_remote_leftover_note, remote.leftovers(asked, live)),
        *remote.dry_run_notes(asked, namespace, live),
    ]
    if asked.file.keys:
        secret = secret_of(asked.gateway, live)
        source = shlex.quote(f"--from-file={secret.key}={asked.file.keys}")
        create = f"kubectl create secret generic {secret.name} -n {namespace} {source}"
        lines.append(f"note: the keys are not printed; store them with `{create}`")
    elif not gateway.key_secret(live):
        lines.append(open_warning(namespace, asked.gateway))
    manifests = [each.manifest for each in plan.changes.values()]
    lines += isolation_notes(manifests, gateway_has_keys=gateway.has_keys(asked, live), from_file=True)
    for line in lines:
        print(printable(line), file=sys.stderr)
    print(yaml_text([*objects, *runtimes.values(), *manifests]), end="")
    _raise_failures(asked, plan.failed)


def deploy(
    asked: FileRequest,
    cluster: Cluster,
    *,
    timeout: float | None,
    keep: bool,
    prune: bool,
    approve: command.Approve,
) -> None:
    """Deploy the models and follow them for `timeout` seconds; None for not at all.

    Raises OptionError or WaitTimeout at the end, if a model was left out or is not ready.
    """
    namespace, say = asked.options.namespace or cluster.namespace, partial(command.tell, cluster)
    begun = time.monotonic()
    plan, unmoved, errors = _apply_in_steps(asked, cluster, approve, timeout=timeout, keep=keep, prune=prune)
    say(*_waiting_notes(plan, unmoved))
    unserved = {*plan.failed, *errors}
    if timeout is not None:
        bases = [
            each.name
            for each in asked.models
            if each.variants and each.name not in {*unserved, *plan.waiting}
        ]
        errors |= await_variants(cluster, namespace, bases, begun + timeout, say)
    failed = plan.failed | {name: str(error) for name, error in errors.items()}
    services = _services(cluster, namespace)
    if prune:
        needed = _unproven_sources(asked, plan) if timeout is None else set()
        leftovers = {name: services[name] for name in plan.leftovers if name in services}
        _prune_services(asked, cluster, leftovers, needed, unmoved, has_failures=bool(failed))
    else:
        say(*_leftover_notes(plan, services))
    live = gateway.read_gateway(cluster, namespace, asked)
    say(*remote.dropped_contexts(asked, live))
    _prune_remote_models(asked, cluster, live, services, unmoved, prune=prune)
    working = [
        each for each in asked.file.entries if each.service in services and each.service not in unserved
    ]
    for spec in asked.models:
        if spec.common_labels and timeout is not None and spec.name not in {*failed, *plan.waiting}:
            say(*old_operator_warnings(cluster, namespace, spec.name))
    for entry in working:
        if is_public(services[entry.service]):
            say(f"warning: {entry.name} needs no API key, since its spec.endpoint.public is set")
    deployed = [services[each.service] for each in working]
    say(*isolation_notes(deployed, gateway_has_keys=gateway.has_keys(asked, live), from_file=True))
    say(*_usage_lines(asked, cluster, {each.name: services[each.service] for each in working}, live))
    if errors and not plan.failed and all(isinstance(each, WaitTimeout) for each in errors.values()):
        raise WaitTimeout("; ".join(failed.values()))
    _raise_failures(asked, failed)


def _usage_lines(
    asked: FileRequest, cluster: Cluster, services: Mapping[str, Object], live: Object | None
) -> Iterator[str]:
    """Say how to call the models. Only those with the same URL and the same need of a key share a line."""
    groups: dict[tuple[str, bool, bool], list[str]] = {}
    for name, service in services.items():
        host, has_keys = final_gateway(cluster, service, asked.gateway)
        access = (host or name, needs_key(service, gateway_has_keys=has_keys), is_public(service))
        groups.setdefault(access, []).append(name)
    has_keys = bool(gateway.key_secret(live))
    if beside_remotes := groups.get((asked.gateway, has_keys, False)):
        beside_remotes.extend(each.name for each in asked.file.remotes)
    elif asked.remotes and live:
        url = names.endpoint_url(asked.gateway, asked.options.namespace or cluster.namespace)
        yield ""
        yield f"{url} serves {', '.join(asked.remotes)}, with{'' if has_keys else 'out'} an API key"
    for models in groups.values():
        yield ""
        yield from command.usage_lines(cluster, services[models[0]], asked.gateway, models)


def _prune_services(
    asked: FileRequest,
    cluster: Cluster,
    leftovers: Mapping[str, Object],
    needed: set[str],
    unmoved: Targets,
    *,
    has_failures: bool,
) -> None:
    """Delete the leftover services, except those with a `needed` source or an alias that has not moved."""
    namespace, say = asked.options.namespace or cluster.namespace, partial(command.tell, cluster)
    for name, service in leftovers.items():
        if has_failures:  # one of them may be its successor
            remove = f"`noctaya remove {name} -n {namespace}`"
            say(f"note: {name} stays until all models of the file work; {remove} deletes it now")
        elif value_at(service, "spec.model.source.uri", "") in needed:
            say(f"note: {name} stays; deploy again once its model is ready under the new name")
        elif name in asked.remotes:  # the remote model takes over its aliases
            free_name(cluster, namespace, service, say=say)
        elif any(name in targets for targets in unmoved.values()):
            say(f"note: {name} stays as long as an alias leads to it")
        else:
            remove_service(cluster, namespace, name, say=say)


def _prune_remote_models(
    asked: FileRequest,
    cluster: Cluster,
    live: Object | None,
    services: Mapping[str, Object],
    unmoved: Targets,
    *,
    prune: bool,
) -> None:
    """Delete the remote models that have left the file, or say that they are still there."""
    namespace, say = asked.options.namespace or cluster.namespace, partial(command.tell, cluster)
    own = services.keys() & {each.name for each in asked.models}
    for name in remote.leftovers(asked, live):
        # Behind a service of its name, a remote model would get the prompts again when that is deleted.
        if name in own or (prune and not any(name in targets for targets in unmoved.values())):
            say(*remote.remove(cluster, namespace, asked.gateway, name, is_replaced=name in own))
        else:
            say(_remote_leftover_note(name))


def _apply_in_steps(
    asked: FileRequest,
    cluster: Cluster,
    approve: command.Approve,
    *,
    timeout: float | None,
    keep: bool,
    prune: bool,
) -> tuple[FilePlan, Targets, dict[str, Exception]]:
    """Write and follow the models, and then whatever had to wait until they are ready.

    Returns the last plan, the aliases that have not moved, and the errors of the followed services.
    """
    namespace, begun = asked.options.namespace or cluster.namespace, time.monotonic()
    # Without waiting, aliases move at once, unless their former models are to be deleted.
    holds_aliases = prune or timeout is not None
    attempt = partial(_plan_and_apply, asked, cluster, keep=keep, prune=prune, holds_aliases=holds_aliases)
    followed, errors = set[str](), dict[str, Exception]()
    while True:
        plan, unmoved = command.with_retries(attempt, cluster, approve)
        skipped = {*plan.failed, *plan.waiting, *followed}
        served = [each.name for each in asked.models if each.name not in skipped]
        if served:
            preloads = [each.name for each in asked.models if each.preload and each.name in served]
            left = max(0.0, begun + timeout - time.monotonic()) if timeout and followed else timeout
            errors |= command.await_services(
                cluster, namespace, served, asked.gateway, left, preloads=preloads
            )
            followed.update(served)
        if timeout is None or not (plan.waiting or unmoved) or errors.keys() >= set(served):
            return plan, unmoved, errors


def _plan_and_apply(
    asked: FileRequest,
    cluster: Cluster,
    approve: command.Approve,
    *,
    keep: bool,
    prune: bool,
    holds_aliases: bool,
) -> tuple[FilePlan, Targets]:
    """Return the plan and the aliases that wait for a model. Raises Outdated if another writer was faster."""
    namespace, say = asked.options.namespace or cluster.namespace, partial(command.tell, cluster)
    live, services = gateway.read_gateway(cluster, namespace, asked), _services(cluster, namespace)
    asked = gateway.keeping_labels(asked, live) if keep else asked
    gateway.require_consent(asked, live)
    if asked.gateway in services:
        raise OptionError(f"an LLMService has the name {asked.gateway}; give another --gateway")
    target = replace(read_target(cluster), labels=gateway.member_labels(asked, live))
    plan = plan_file(asked, target, cluster, namespace, services, keep=keep, prune=prune)
    taken = services.keys() - (plan.leftovers if prune else ())
    remote.check(asked, live, taken, has_keys=gateway.has_keys(asked, live))
    if not (asked.file.models or plan.leftovers or remote.leftovers(asked, live)):
        raise OptionError(f"{asked.file.path} has no models; `noctaya add` adds one")
    for name, model in plan.changes.items():
        say(f"{name}:", *command.explanation(model), "")
    if not (live or plan.changes or plan.unchanged or asked.remotes):
        return plan, {}
    say(*(f"{name} is left out: {reason.splitlines()[0]}" for name, reason in plan.failed.items()))
    say(*plan.sharing)
    approve(plan.drops)
    aliases = gateway.wanted_aliases(asked, plan, live, services)
    unmoved = gateway.unmoved_aliases(asked, aliases, plan, live, services) if holds_aliases else {}
    aliases = {**aliases, **unmoved}
    for spec in (each for each in asked.models if each.name in {*plan.failed, *plan.waiting}):
        say(*withdraw_fallback(cluster, spec, services.get(spec.name)))
    # The gateway comes first: a service without one would get its own, which asks for no key.
    for line in gateway.write_gateway(cluster, namespace, asked, live, aliases):
        say(line)
    created: set[str] = set()
    for name, model in plan.changes.items():
        runtimes = [model.new_runtime] if model.new_runtime and model.runtime.name not in created else []
        apply_plan(cluster, model, runtimes, services.get(name), report=say)
        say(*dropped_fallback(model.spec, services.get(name)))
        created.add(model.runtime.name)
    if plan.unchanged:
        say(f"unchanged: {', '.join(plan.unchanged)}")
    for name, spec in plan.unchanged.items():
        say(*add_description(cluster, spec, services[name], target))
    specs = [*plan.unchanged.values(), *(model.spec for model in plan.changes.values())]
    say(*commit_notes(cluster, specs, services))
    say(*gateway.gateway_notes(asked, live, aliases))
    return plan, unmoved


def _services(cluster: Cluster, namespace: str) -> dict[str, Object]:
    try:
        return {each["metadata"]["name"]: each for each in cluster.items(services_path(namespace))}
    except NotThere:
        return {}


def _unproven_sources(asked: FileRequest, plan: FilePlan) -> set[str]:
    """The sources of the models that have just been written, or are not ready."""
    ready = plan.ready.intersection(plan.unchanged)
    return {each.uri for each in asked.models if each.name not in ready}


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

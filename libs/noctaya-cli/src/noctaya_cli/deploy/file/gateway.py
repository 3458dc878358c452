"""The LLMGateway of a models file, with its aliases and keys."""

from collections.abc import Iterator, Mapping
from dataclasses import replace

from noctaya_api import names
from noctaya_api.aliases import Targets

from noctaya_cli.cluster.access import gateways_path
from noctaya_cli.cluster.keys import deploy_keys, label_secret, secret_of
from noctaya_cli.deploy.file import remote
from noctaya_cli.deploy.file.planning import FilePlan, FileRequest
from noctaya_cli.deploy.gateways import (
    alias_patch,
    final_gateway,
    gateway_labels,
    gateway_manifest,
    merge_aliases,
    recorded_aliases,
    update_gateway,
)
from noctaya_cli.deploy.labels import label_patch, recorded_labels
from noctaya_cli.deploy.lookup import find
from noctaya_cli.deploy.ownership import CREATOR, LABEL, annotations_of, essentials, is_ours
from noctaya_cli.deploy.run import RealRun, Run
from noctaya_cli.deploy.updates import good_source
from noctaya_cli.errors import OptionError
from noctaya_cli.models.file.remote import alias_notes
from noctaya_cli.models.settings.selector import selector_text
from noctaya_cli.planner.manifests import hub_aliases, hub_names, with_labels, without_absent
from noctaya_cli.planner.target import value_at
from noctaya_cli.views.objects import Object


def read_gateway(run: Run, asked: FileRequest) -> Object | None:
    """The file's LLMGateway, if it exists. Raises OptionError if the models can't be put behind it."""
    name = asked.gateway
    live = find(run.cluster, f"{gateways_path(run.namespace)}/{name}") if run.cluster else None
    if live and live["metadata"].get("deletionTimestamp"):
        raise OptionError(f"the LLMGateway {name} is being deleted; deploy again when it is gone")
    labels = asked.labels | member_labels(asked, live) | {LABEL: CREATOR}
    member = {"metadata": {"namespace": run.namespace, "labels": labels}}
    if run.cluster and (older := final_gateway(run.cluster, member, name)[0]) not in {"", name}:
        raise OptionError(
            f"the older LLMGateway {older} would serve these models, without the file's aliases and keys; "
            f"give --gateway {older}, or narrow its spec.serviceSelector"
        )
    return live


def member_labels(asked: FileRequest, live: Object | None) -> dict[str, str]:
    """Find the labels that put a service behind the file's LLMGateway. Raises OptionError."""
    return gateway_labels(_base(asked, live))


def require_consent(asked: FileRequest, live: Object | None) -> None:
    """Raise OptionError for another owner's gateway that merely has the default name."""
    if live and not (is_ours(live) or asked.options.gateway or recorded_aliases(live)):
        raise OptionError(
            f"the LLMGateway {asked.gateway} was not made by `noctaya deploy`; to give it the file's models, "
            f"aliases and keys add --gateway {asked.gateway}, or name another"
        )


def wanted_aliases(
    asked: FileRequest, plan: FilePlan, live: Object | None, services: Mapping[str, Object]
) -> Targets:
    """The file's aliases and the hubs' names. Services that stay as they are keep their names."""
    staying = {*plan.leftovers, *plan.waiting, *(plan.failed.keys() & services.keys())}
    staying.update(remote.leftovers(asked, live))
    taken = {each.name for each in asked.models}.union(asked.remotes)
    unwritten = {*plan.failed, *plan.waiting}
    # The file still has these models, so an alias that it lacks has been deleted, unless a hub gave it.
    on_hubs = {
        name: hub_names(value_at(services[name], "spec.model.source.uri", ""))
        + hub_names(good_source(services[name]))
        for name in unwritten & services.keys()
    }
    kept = {
        alias: targets
        for alias, targets in recorded_aliases(live or {}).items()
        if staying.issuperset(targets)
        and alias not in taken
        and all(alias in on_hubs[name] for name in targets if name in on_hubs)
    }
    uris = {each.name: each.uri for each in asked.models if each.name not in unwritten}
    missing, present = plan.failed.keys() - staying, {*services, *remote.entries_of(live)}
    # Without its failed target, an alias would send its clients to a fallback.
    postponed = {
        alias: targets
        for alias, targets in _held_aliases(asked, live).items()
        if missing.intersection(asked.file.aliases.get(alias, ())) and present.issuperset(targets)
    }
    stated = without_absent(asked.file.aliases, missing, remotes=(*asked.remotes, *remote.entries_of(live)))
    # Clients keep the hub's name of the old weights for as long as those may answer.
    old = {name: value_at(services[name], "spec.model.source.uri", "") for name in plan.replaced}
    former = hub_aliases({name: good_source(services.get(name, {})) or old.get(name, "") for name in uris})
    former = {alias: targets for alias, targets in former.items() if alias not in taken}
    return former | kept | hub_aliases(uris) | stated | postponed


def unmoved_aliases(
    asked: FileRequest, wanted: Targets, plan: FilePlan, live: Object | None, services: Mapping[str, Object]
) -> Targets:
    """Return the present targets of each alias that would gain a target which is not ready yet."""
    staying = {*services, *remote.entries_of(live)}.difference(plan.replaced)
    return {
        alias: targets
        for alias, targets in _held_aliases(asked, live).items()
        if staying.issuperset(targets)
        and set(wanted.get(alias, ())).difference(targets, plan.ready, asked.remotes)
    }


def _held_aliases(asked: FileRequest, live: Object | None) -> Targets:
    """Return the targets that aliases may keep for now: no remote model that the file takes from them."""
    remotes, held = remote.entries_of(live), dict[str, tuple[str, ...]]()
    for alias, targets in recorded_aliases(live or {}).items():
        wanted = asked.file.aliases.get(alias, ())
        if rest := tuple(name for name in targets if name not in remotes or name in wanted):
            held[alias] = rest
    return held


def gateway_object(asked: FileRequest, live: Object | None, aliases: Targets) -> Object:
    """The manifest of the gateway as it will be. It names the Secret of the keys, and holds none."""
    base, merged = _base(asked, live), merge_aliases(live or {}, aliases)[0]
    spec = {name: value for name, value in base["spec"].items() if name != "aliases"}
    spec |= alias_patch({}, merged, {})[0].get("spec", {}) | _authentication(asked, live)
    if entries := remote.wanted_entries(asked, live):
        spec["remoteModels"] = entries
    return with_labels(base | {"spec": spec}, asked.labels if live is None or is_ours(live) else {})


def keeping_labels(asked: FileRequest, live: Object | None) -> FileRequest:
    """Add the labels that the last `--label` gave the gateway."""
    labels = recorded_labels(live)[0] | asked.options.common_labels
    return replace(asked, options=replace(asked.options, label=selector_text(labels)))


def _relabel(run: RealRun, asked: FileRequest, live: Object) -> Iterator[str]:
    """Change the labels of a gateway that `deploy` made, and of the Secrets that the file fills."""
    patch = label_patch(live, asked.options.common_labels, asked.file_labels)
    if not patch or not is_ours(live):
        return
    secrets = [secret_of(asked.gateway, live).name] if asked.keys is not None else []
    secrets += [names.remote_keys_name(asked.gateway)] if asked.remote_keys else []
    for name in secrets:
        label_secret(run.cluster, run.namespace, name, patch["metadata"]["labels"])
    run.cluster.merge(f"{gateways_path(run.namespace)}/{asked.gateway}", patch)
    yield f"updated the labels of the LLMGateway {asked.gateway}"


def write_gateway(run: RealRun, asked: FileRequest, live: Object | None, aliases: Targets) -> Iterator[str]:
    """Store the keys, then create or update the gateway. Yields what has changed."""

    def change(gateway: Object) -> tuple[Object, list[str]]:
        patch, lines = alias_patch(gateway, merge_aliases(gateway, aliases)[0], aliases)
        if authentication := _authentication(asked, gateway):
            patch["spec"] = patch.get("spec", {}) | authentication
            lines.append(f"the LLMGateway {asked.gateway} now asks for an API key")
        return patch, remote.add_to_patch(patch, asked, gateway) + lines

    new, (patch, lines) = gateway_object(asked, None, aliases), alias_patch({}, aliases, aliases)
    lines = remote.add_to_patch(patch, asked, None) + lines
    new["metadata"] |= patch.get("metadata", {}) | {"labels": asked.labels | {LABEL: CREATOR}}
    if record := annotations_of(label_patch(None, asked.options.common_labels, asked.file_labels)):
        new["metadata"]["annotations"] = annotations_of(new) | record
    if live is None:
        run.cluster.create(gateways_path(run.namespace), new, dry_run=True)
    else:
        yield from _relabel(run, asked, live)
    if asked.keys is not None:
        secret = secret_of(asked.gateway, live)
        yield from deploy_keys(run.cluster, run.namespace, secret, asked.keys, labels=asked.labels)
    yield from remote.store_keys(run, asked, live)
    if live is None:
        run.cluster.create(gateways_path(run.namespace), new)
        yield from (f"created LLMGateway {asked.gateway}", *lines)
    else:
        yield from update_gateway(run.cluster, run.namespace, asked.gateway, change)
        entries = remote.wanted_entries(asked, live)
        remote.drop_keys(run.cluster, run.namespace, asked.gateway, remote.entries_of(live), entries)


def gateway_notes(asked: FileRequest, live: Object | None, aliases: Targets) -> Iterator[str]:
    """Where the gateway stays different from the file."""
    yield from remote.notes(asked)
    urls = {name: each.url for name, each in asked.remotes.items()}
    for model in (each for each in asked.models if each.fallback in urls):
        url = urls[model.fallback]
        yield f"note: {model.name} has the fallback {model.fallback}, so prompts may go to {url}"
    yield from (f"note: {text}" for _, text in alias_notes(asked.file.aliases, urls))
    for alias in merge_aliases(live or {}, aliases)[1]:
        yield f"note: the alias {alias} was changed on the cluster, and stays as it is there"
    if asked.keys is None and (secret := key_secret(live)):
        said = "says `keys: none`" if asked.file.is_open else "has no `keys`"
        yield f"note: the file {said}, but the URL still asks for the keys in the Secret {secret}"


def has_keys(asked: FileRequest, live: Object | None) -> bool:
    """Tell whether the gateway will ask for an API key."""
    return asked.keys is not None or bool(key_secret(live))


def key_secret(gateway: Object | None) -> str:
    """The name of the Secret with a gateway's API keys; empty if it asks for none."""
    return value_at(gateway or {}, "spec.authentication.secretRef.name", "")


def _base(asked: FileRequest, live: Object | None) -> Object:
    return essentials(live) if live else gateway_manifest(asked.gateway, asked.options.namespace)


def _authentication(asked: FileRequest, live: Object | None) -> Object:
    """The field to add to the spec. One that is there is never replaced or removed."""
    if asked.keys is None or key_secret(live):
        return {}
    secret = secret_of(asked.gateway, live)
    return {"authentication": {"secretRef": {"name": secret.name, "key": secret.key}}}

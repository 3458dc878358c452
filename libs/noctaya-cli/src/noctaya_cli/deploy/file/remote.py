"""The remote models of a models file: their entries in the LLMGateway, and the Secret with their keys."""

import shlex
import time
from collections.abc import Collection, Iterator, Mapping
from typing import Final
from urllib.parse import urlsplit

from noctaya_api import names

from noctaya_cli.cluster.access import Cluster
from noctaya_cli.cluster.keys import store_entries
from noctaya_cli.deploy.fallbacks import lost_fallback_notes
from noctaya_cli.deploy.file.planning import FileRequest
from noctaya_cli.deploy.gateways import alias_patch, aliases_of, recorded_aliases, update_gateway
from noctaya_cli.deploy.ownership import annotations_of
from noctaya_cli.deploy.run import RealRun
from noctaya_cli.errors import OptionError
from noctaya_cli.models.file.reading import Entry
from noctaya_cli.models.file.remote import RemoteEntry, is_loopback
from noctaya_cli.planner.manifests import without_services
from noctaya_cli.planner.spec import short_digest
from noctaya_cli.planner.target import value_at
from noctaya_cli.views.objects import Object

RECORD: Final = f"{names.GROUP}/deployed-remote-models"
"""The LLMGateway's annotation with the names of the remote models that its models file made."""
KEY_OVERLAP: Final = 3.0
"""Seconds for which a key outlives its entry, since Pods may get the Secret before the changed entry."""
_FIELDS: Final = ("url", "model", "context", "keyRef", "public")
"""The fields of an entry that the file decides. Other fields stay as they are on the cluster."""


def entries_of(gateway: Object | None) -> dict[str, Object]:
    """Read the remote models of an LLMGateway."""
    return value_at(gateway or {}, "spec.remoteModels", dict[str, Object]())


def recorded(gateway: Object | None) -> set[str]:
    """Name the remote models of an LLMGateway that a models file made."""
    return entries_of(gateway).keys() & annotations_of(gateway or {}).get(RECORD, "").split()


def leftovers(asked: FileRequest, gateway: Object | None) -> list[str]:
    """Name the remote models that the file made and no longer has as remote models."""
    return sorted(recorded(gateway) - asked.remotes.keys())


def check(asked: FileRequest, live: Object | None, taken: Collection[str], *, has_keys: bool) -> None:
    """Raise OptionError if the remote models would be open by mistake, or their names are taken."""
    if asked.remotes and not (has_keys or asked.file.is_open):
        raise OptionError(
            f"anyone who can reach this URL could use {', '.join(asked.remotes)} at your cost; "
            "`noctaya keys add NAME` makes an API key, and `keys: none` in the file says that an open "
            "URL is meant"
        )
    others = entries_of(live).keys() - recorded(live)
    for entry in asked.file.entries:
        if entry.service in others and entry.service not in taken:
            raise _not_ours(entry, asked)
    for name, remote in asked.remotes.items():
        if name in taken:
            raise OptionError(
                f"{remote.place}: an LLMService has the name {name}; choose another name, or delete the "
                "service first (--prune does so if this file made it)"
            )
        # The output of a dry run has no record, and may have been applied by hand.
        if name in others and entries_of(live)[name].get("url") != remote.url:
            raise _not_ours(remote, asked)


def _not_ours(entry: Entry | RemoteEntry, asked: FileRequest) -> OptionError:
    return OptionError(
        f"{entry.place}: the remote model {entry.service} of the LLMGateway {asked.gateway} was not made by "
        "`noctaya deploy`; choose another name"
    )


def wanted_entries(asked: FileRequest, gateway: Object | None) -> dict[str, Object]:
    """Return `spec.remoteModels` as it will be."""
    entries = dict(entries_of(gateway))
    for name, remote in asked.remotes.items():
        entry = {field: value for field, value in entries.get(name, {}).items() if field not in _FIELDS}
        entry |= {"url": remote.url, "model": remote.model}
        if remote.context:
            entry["context"] = remote.context
        if remote.key_file:
            entry["keyRef"] = {
                "name": names.remote_keys_name(asked.gateway),
                "key": _secret_key(remote, gateway),
            }
        entries[name] = entry | ({"public": True} if asked.file.is_open else {})
    return entries


def add_to_patch(patch: Object, asked: FileRequest, gateway: Object | None) -> list[str]:
    """Add the file's remote models and their record to a merge patch. Returns a line for each change."""
    now = entries_of(gateway)
    changed = {
        name: entry for name, entry in wanted_entries(asked, gateway).items() if entry != now.get(name)
    }
    if changed:
        patch.setdefault("spec", {})["remoteModels"] = {
            name: dict.fromkeys(now.get(name, ())) | entry for name, entry in changed.items()
        }
    if not recorded(gateway).issuperset(asked.remotes):
        _record(patch, recorded(gateway).union(asked.remotes))
    return [
        f"remote model {name} leads to {each['model']} at {each['url']}" for name, each in changed.items()
    ]


def store_keys(run: RealRun, asked: FileRequest, live: Object | None) -> Iterator[str]:
    """Write the keys that differ from those in the Secret. Yields a line for each."""
    owners = {_secret_key(asked.remotes[name], live): name for name in asked.remote_keys}
    keys = {key: asked.remote_keys[name] for key, name in owners.items()}
    secret = names.remote_keys_name(asked.gateway)
    for key in store_entries(run.cluster, run.namespace, secret, keys, labels=asked.labels):
        yield f"stored the key for {owners[key]} in the Secret {secret}"


def drop_keys(cluster: Cluster, namespace: str, gateway: str, before: Object, after: Object) -> None:
    """Delete the keys that the remote models `before` named, and those `after` don't."""
    secret = names.remote_keys_name(gateway)

    def named(entries: Mapping[str, Object]) -> set[str]:
        return {
            each["keyRef"]["key"] for each in entries.values() if value_at(each, "keyRef.name", "") == secret
        }

    if unused := named(before) - named(after):
        time.sleep(KEY_OVERLAP)
        store_entries(cluster, namespace, secret, dict.fromkeys(unused))


def remove(
    cluster: Cluster, namespace: str, owner: str, name: str, *, is_replaced: bool = False
) -> list[str]:
    """Delete a remote model of the LLMGateway `owner`, with its aliases and the key that `deploy` stored.

    A service that has replaced it keeps the aliases. Returns what to say.
    """
    before: dict[str, Object] = {}
    gone = set[str]() if is_replaced else {name}

    def change(gateway: Object) -> tuple[Object, list[str]]:
        before.update(entries_of(gateway))
        aliases, record = (without_services(each(gateway), gone) for each in (aliases_of, recorded_aliases))
        patch, lines = alias_patch(gateway, aliases, record)
        patch.setdefault("spec", {})["remoteModels"] = {name: None}
        _record(patch, recorded(gateway) - {name})
        return patch, [f"deleted remote model {name}", *lines]

    lines = update_gateway(cluster, namespace, owner, change)
    drop_keys(cluster, namespace, owner, before, {each: before[each] for each in before.keys() - {name}})
    return lines if is_replaced else [*lines, *lost_fallback_notes(cluster, namespace, name, owner)]


def notes(asked: FileRequest) -> Iterator[str]:
    """Warn of addresses that mean something else on a cluster."""
    for name, remote in asked.remotes.items():
        if is_loopback(urlsplit(remote.url).hostname or ""):
            yield f"warning: on a cluster, the url of {name} leads to the gateway's Pod, not to this machine"


def dropped_contexts(asked: FileRequest, written: Object | None) -> Iterator[str]:
    """Warn of each `context` that the cluster has not stored, since its CRDs lack the field."""
    for name, entry in entries_of(written).items():
        if name in asked.remotes and asked.remotes[name].context and "context" not in entry:
            yield f"warning: the cluster has dropped the context of {name}; upgrade its chart and CRDs"


def dry_run_notes(asked: FileRequest, namespace: str, live: Object | None) -> Iterator[str]:
    """Tell the user of a dry run how to store the keys."""
    remotes = (asked.remotes[name] for name in asked.remote_keys)
    if files := shlex.join(f"--from-file={_secret_key(each, live)}={each.key_file}" for each in remotes):
        create = (
            f"kubectl create secret generic {names.remote_keys_name(asked.gateway)} -n {namespace} {files}"
        )
        yield f"note: the keys for remote models are not printed; store them with `{create}`"


def _record(patch: Object, models: Collection[str]) -> None:
    patch.setdefault("metadata", {}).setdefault("annotations", {})[RECORD] = " ".join(sorted(models)) or None


def _secret_key(remote: RemoteEntry, gateway: Object | None) -> str:
    """Name a key after its server too. A Pod gets a new URL and a new key at different moments, and one
    provider must never get the key for another."""
    server, live = urlsplit(remote.url)[:2], entries_of(gateway).get(remote.service, {})
    of_server = f"{remote.service}-{short_digest(server, 8)}"
    of_url = f"{remote.service}-{short_digest(remote.url, 8)}"
    former_url = value_at(live, "url", "")
    # One server may lead to several providers, each under a path of its own.
    has_new_path = former_url != remote.url and former_url.startswith("://".join(server))
    return of_url if has_new_path or value_at(live, "keyRef.key", "") == of_url else of_server

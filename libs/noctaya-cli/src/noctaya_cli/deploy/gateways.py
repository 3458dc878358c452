"""A service's LLMGateway, and the aliases that `deploy` gives it, whose record tells them from hand edits."""

import json
from collections.abc import Callable
from contextlib import suppress
from typing import Any, Final

from noctaya_api.aliases import Targets, parse_aliases
from noctaya_api.v1alpha1 import LLMGateway
from pydantic import ValidationError

from noctaya_cli.cluster.access import WRITE_ATTEMPTS, Cluster, Reader, gateways_path
from noctaya_cli.deploy.ownership import ANNOTATION, is_ours
from noctaya_cli.errors import ClusterError, NotAllowed, NotThere, OptionError, Outdated
from noctaya_cli.planner.manifests import DRAIN, hub_aliases, object_manifest
from noctaya_cli.planner.spec import ModelSpec
from noctaya_cli.planner.target import value_at
from noctaya_cli.views.objects import Object
from noctaya_cli.views.service_view import view_of

GATEWAY_LABEL: Final = "gateway"
"""By which an LLMGateway that `deploy` makes selects its services."""


def final_gateway(cluster: Reader, service: Object, asked: str) -> tuple[str, bool]:
    """The name of the oldest LLMGateway that selects the service, and whether it has API keys.

    The name is empty if there is none. `status.gateway` has it only when a move is over. `asked` is that of
    --gateway.
    """
    view, labels = view_of(service), service["metadata"].get("labels") or {}
    try:
        stored = _gateways(cluster, view.namespace, {asked, view.gateway} - {""})
    except NotAllowed:
        return asked or view.gateway, False
    selecting = []
    for raw in stored:
        with suppress(ValidationError):  # the operator ignores it too
            gateway = LLMGateway.model_validate({**raw, "status": None})
            if gateway.metadata.deletion_timestamp is None and gateway.selects(labels):
                selecting.append(gateway)
    oldest = min(
        selecting, key=lambda each: (each.metadata.creation_timestamp or "", each.name), default=None
    )
    return (oldest.name, oldest.spec.authentication is not None) if oldest else ("", False)


def update_gateway(
    cluster: Cluster, namespace: str, name: str, change: Callable[[Object], tuple[Object, list[str]]]
) -> list[str]:
    """Apply the merge patch that `change` makes of the current gateway, and return the lines beside it."""
    path = f"{gateways_path(namespace)}/{name}"
    for _ in range(WRITE_ATTEMPTS):
        patch, lines = change(gateway := cluster.get(path))
        version = {"resourceVersion": gateway["metadata"].get("resourceVersion")}
        with suppress(Outdated):
            if patch:
                cluster.merge(path, patch | {"metadata": patch.get("metadata", {}) | version})
            return lines
    raise Outdated(f"the LLMGateway {name} keeps being changed by somebody else; try again")


def add_hub_names(cluster: Cluster, namespace: str, spec: ModelSpec) -> list[str]:
    """Make a model's names on its hub aliases, if `deploy` made its gateway. Returns what to say."""

    def change(gateway: Object) -> tuple[Object, list[str]]:
        aliases = {**hub_aliases({spec.name: spec.uri}), **aliases_of(gateway)}
        return alias_patch(gateway, aliases, recorded_aliases(gateway)) if is_ours(gateway) else ({}, [])

    try:
        return update_gateway(cluster, namespace, spec.gateway, change)
    except ClusterError as error:
        return [f"note: the model's name on its hub did not become an alias: {error}"]


def _gateways(cluster: Reader, namespace: str, known: set[str]) -> list[Object]:
    """The namespace's LLMGateways, or only the `known` ones for a user who may not list them."""
    with suppress(NotAllowed, NotThere):
        return cluster.items(gateways_path(namespace))
    found = []
    for name in known:
        with suppress(NotThere):
            found.append(cluster.get(f"{gateways_path(namespace)}/{name}"))
    return found


def gateway_labels(manifest: Object) -> dict[str, str]:
    """Find the labels that make an LLMGateway select a service. Raises OptionError if there are none."""
    try:
        gateway = LLMGateway.model_validate(manifest)
    except ValidationError as error:
        raise OptionError(
            f"the LLMGateway {manifest['metadata']['name']}: {error.errors()[0]['msg']}"
        ) from None
    selector = gateway.spec.service_selector
    if selector is None:
        return {}
    labels = {each.key: each.values[0] for each in selector.match_expressions if each.operator == "In"}
    labels |= selector.match_labels
    if not selector.matches(labels):
        raise OptionError(
            f"the selector of the LLMGateway {gateway.name} names no labels to use; deploy without --gateway "
            "and label the service"
        )
    return labels


def gateway_manifest(name: str, namespace: str) -> Object:
    """Make a new LLMGateway. Without a selector it would take over every service of the namespace."""
    fields = {"serviceSelector": {"matchLabels": {GATEWAY_LABEL: name}}, "drainTimeout": DRAIN}
    return object_manifest("LLMGateway", name, namespace, fields)


def aliases_of(gateway: Object) -> Targets:
    """The valid aliases of an LLMGateway."""
    return parse_aliases(value_at(gateway, "spec.aliases", dict[str, Any]())).targets


def recorded_aliases(gateway: Object) -> Targets:
    """The aliases that a models file last asked for."""
    try:
        return parse_aliases(json.loads(gateway["metadata"]["annotations"][ANNOTATION])["aliases"]).targets
    except (AttributeError, KeyError, TypeError, ValueError, RecursionError):
        return {}


def merge_aliases(gateway: Object, wanted: Targets) -> tuple[Targets, list[str]]:
    """The gateway's aliases with the file's changes, and those in which a hand edit overrules the file."""
    before, merged, edited = recorded_aliases(gateway), dict(aliases_of(gateway)), []
    for alias in {**before, **wanted}:
        if merged.get(alias) not in (before.get(alias), wanted.get(alias)):
            edited.append(alias)
        elif alias in wanted:
            merged[alias] = wanted[alias]
        else:
            merged.pop(alias, None)
    return merged, edited


def alias_patch(gateway: Object, aliases: Targets, record: Targets) -> tuple[Object, list[str]]:
    """The merge patch that leads to these aliases and this record, and a line for each changed alias."""
    now, patch = aliases_of(gateway), dict[str, Any]()
    changed = {
        alias: aliases.get(alias, ()) for alias in {**now, **aliases} if now.get(alias) != aliases.get(alias)
    }
    if changed:
        patch["spec"] = {"aliases": alias_values(changed)}
    if record != recorded_aliases(gateway):
        patch["metadata"] = {"annotations": {ANNOTATION: json.dumps({"aliases": alias_values(record)})}}
    return patch, [
        f"alias {alias} leads to {', '.join(targets)}" if targets else f"removed alias {alias}"
        for alias, targets in changed.items()
    ]


def alias_values(aliases: Targets) -> dict[str, str | list[str] | None]:
    """The aliases as `spec.aliases` has them. None, for one without targets, removes it in a patch."""
    return {alias: each[0] if len(each) == 1 else list(each) or None for alias, each in aliases.items()}

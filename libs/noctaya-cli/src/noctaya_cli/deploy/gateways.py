"""Finds or makes the LLMGateway that will serve a service, and updates one beside other writers."""

from collections.abc import Callable
from contextlib import suppress
from typing import Final

from noctaya_api.v1alpha1 import LLMGateway
from pydantic import ValidationError

from noctaya_cli.cluster.access import (
    WRITE_ATTEMPTS,
    Cluster,
    ClusterError,
    NotAllowed,
    NotThere,
    Outdated,
    Reader,
    gateways_path,
)
from noctaya_cli.deploy.aliases import alias_patch, aliases_of, recorded_aliases
from noctaya_cli.deploy.ownership import is_ours
from noctaya_cli.models.errors import OptionError
from noctaya_cli.planner.manifests import DRAIN, hub_aliases, object_manifest
from noctaya_cli.planner.spec import ModelSpec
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

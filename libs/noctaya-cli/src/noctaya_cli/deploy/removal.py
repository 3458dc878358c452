"""Deletes a service from a cluster, for `noctaya remove` and `deploy --prune`."""

from collections.abc import Callable
from contextlib import suppress

from noctaya_api.v1alpha1.llmservice_delivery import CacheStrategy

from noctaya_cli.cluster.absent import read_service
from noctaya_cli.cluster.access import (
    Cluster,
    ClusterError,
    NotAllowed,
    NotThere,
    core_path,
    gateways_path,
    service_path,
)
from noctaya_cli.deploy.aliases import alias_patch, aliases_of, recorded_aliases, without_services
from noctaya_cli.deploy.gateways import update_gateway
from noctaya_cli.deploy.ownership import is_ours
from noctaya_cli.planner.manifests import token_secret_name
from noctaya_cli.planner.target import value_at
from noctaya_cli.views.objects import Object


def is_alias_of(cluster: Cluster, namespace: str, alias: str, *, service: str) -> bool:
    """Tell whether an LLMGateway has this alias for this service alone. Raises ClusterError."""
    with suppress(NotThere, NotAllowed):
        gateways = cluster.items(gateways_path(namespace))
        return any(aliases_of(gateway).get(alias) == (service,) for gateway in gateways)
    return False


def remove_service(cluster: Cluster, namespace: str, name: str, *, say: Callable[[str], None]) -> None:
    """Delete an LLMService and take it out of all aliases. Raises ClusterError."""

    def mended(gateway: Object) -> tuple[Object, list[str]]:
        aliases, record = aliases_of(gateway), recorded_aliases(gateway)
        return alias_patch(gateway, without_services(aliases, {name}), without_services(record, {name}))

    say(_delete(cluster, namespace, read_service(cluster, namespace, name)))
    try:
        with suppress(NotThere):
            for gateway in cluster.items(gateways_path(namespace)):
                for line in update_gateway(cluster, namespace, gateway["metadata"]["name"], mended):
                    say(line)
    except ClusterError as error:
        say(f"note: aliases may still name {name}: {error}")


def free_name(cluster: Cluster, namespace: str, service: Object, *, say: Callable[[str], None]) -> None:
    """Delete a service and its hub token for a successor, which takes over its aliases."""
    name = service["metadata"]["name"]
    say(_delete(cluster, namespace, service))
    # The garbage collector could otherwise take the Secret after the successor has found it.
    path = f"{core_path('secrets', namespace)}/{token_secret_name(name)}"
    with suppress(NotThere, NotAllowed):
        if is_ours(secret := cluster.get(path)):
            cluster.delete(path, uid=secret["metadata"]["uid"])


def _delete(cluster: Cluster, namespace: str, service: Object) -> str:
    name = service["metadata"]["name"]
    cluster.delete(service_path(namespace, name), uid=service["metadata"]["uid"])
    return f"deleted LLMService {name} in {namespace}; {weights_on_deletion(service)}"


def weights_on_deletion(service: Object) -> str:
    """What deleting a service does to its weights."""
    strategy = value_at(service, "spec.cache.strategy", "")
    if (uri := value_at(service, "spec.model.source.uri", "")).startswith("pvc://"):
        return f"its weights stay in {uri}"
    if claim := value_at(service, "spec.cache.claimName", ""):
        return f"its weights stay in the PVC {claim}"
    if strategy == CacheStrategy.HOST_PATH:
        return "its weights stay on the nodes"
    if strategy in {CacheStrategy.NONE, CacheStrategy.BAKED_IMAGE}:
        return "it has no cached weights"
    if value_at(service, "spec.cache.retain", default=False):
        return f"its weights stay in the PVC {service['metadata']['name']}-cache"
    return "its downloaded weights are deleted with it"

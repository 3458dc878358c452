"""What to say of a service that is not there: where there is one of that name, or what else there is.

A service in another namespace than the kubeconfig's context names is what newcomers look for most.
"""

from __future__ import annotations

from contextlib import suppress
from difflib import get_close_matches
from typing import Final

from noctaya_cli.cluster.access import Reader, gateways_path, service_path, services_path
from noctaya_cli.errors import ClusterError, NotAllowed, NotThere
from noctaya_cli.text.words import listed
from noctaya_cli.views.objects import Object, key_of
from noctaya_cli.views.remote import no_engine, remotes_of
from noctaya_cli.views.variants import (
    variants_of,
)

NOT_INSTALLED: Final = "this cluster has no LLMServices: the CRDs of Noctaya are not installed"
SHOWN: Final = 5
"""Names at most; more are no help."""


def read_service(cluster: Reader, namespace: str, name: str) -> Object:
    """An LLMService. If there is none, the error has a hint."""
    try:
        return cluster.get(service_path(namespace, name))
    except NotThere as error:
        raise absent(cluster, namespace, name) from error


def read_gateways(cluster: Reader, namespace: str | None) -> list[Object]:
    """List the LLMGateways of a namespace, or of all with None."""
    try:
        return cluster.items(gateways_path(namespace))
    except (NotThere, NotAllowed):  # an operator from before LLMGateways, or its roles
        return []


def read_model(cluster: Reader, namespace: str, name: str) -> Object:
    """Read an LLMService, or else a remote model in that form. If there is neither, the error has a hint."""
    try:
        return cluster.get(service_path(namespace, name))
    except NotThere as error:
        if (remote := find_remote(cluster, namespace, name)) is None:
            raise absent(cluster, namespace, name) from error
        return remote


def find_remote(cluster: Reader, namespace: str, name: str) -> Object | None:
    """Look for a remote model among the LLMGateways of a namespace."""
    remotes = remotes_of(read_gateways(cluster, namespace))
    return next((each for each in remotes if key_of(each) == (namespace, name)), None)


def absent(cluster: Reader, namespace: str, name: str) -> ClusterError:
    """The error for a service that was not found, with as much of a hint as the user's rights allow."""
    with suppress(ClusterError):
        if remote := find_remote(cluster, namespace, name):
            owner = remote["status"]["gateway"]
            return ClusterError(f"{no_engine(name)}; it is in spec.remoteModels of the LLMGateway {owner}")
        for service in cluster.items(services_path(namespace)):
            if any(each.name == name for each in variants_of(service)):
                return ClusterError(
                    f"{name} is no LLMService, but one of the variants of {key_of(service)[1]}"
                )
    said = f"there is no LLMService {name} in namespace {namespace}"
    everywhere, here = _looked(cluster, None), _looked(cluster, namespace)
    if everywhere is None and here is None:
        return ClusterError(NOT_INSTALLED)
    if _is_gateway(cluster, namespace, name):
        return ClusterError(f"{name} is an LLMGateway, not an LLMService: `noctaya status` shows both")
    known = everywhere or here or []
    if elsewhere := sorted({space for space, each in known if each == name and space != namespace}):
        return ClusterError(f"{said}; there is one in {listed(elsewhere)}: add -n {elsewhere[0]}")
    names = sorted({each for space, each in known if space == namespace})
    close = get_close_matches(name, names, n=SHOWN)
    return ClusterError(f"{said}; there is {listed(close or names)}" if names else said)


def elsewhere(cluster: Reader) -> str:
    """Give a hint for a namespace without services; empty when there is none to give."""
    count = len(_looked(cluster, None) or ())
    if not count:
        return ""
    return f" There {'is 1' if count == 1 else f'are {count}'} elsewhere: add -A."


def _is_gateway(cluster: Reader, namespace: str, name: str) -> bool:
    try:
        return (namespace, name) in map(key_of, cluster.items(gateways_path(namespace)))
    except ClusterError:
        return False


def _looked(cluster: Reader, namespace: str | None) -> list[tuple[str, str]] | None:
    """Namespace and name of services, as far as they may be listed; None where the kind is not known."""
    try:
        return [key_of(each) for each in cluster.items(services_path(namespace))]
    except NotThere:
        return None
    except ClusterError:
        # Only a hint is lost: the error says already that the service is not there.
        return []

"""Finds the keys that gateway Pods really read, which a manifest may no longer name."""

from collections.abc import Iterator
from contextlib import suppress
from typing import Final, NamedTuple

from noctaya_api import names
from noctaya_api.v1alpha1.llmservice_scaling import SecretKeyRef

from noctaya_cli.cluster.access import Cluster, core_path
from noctaya_cli.errors import ClusterError

_VOLUME: Final = "client-auth"
"""The same in a service's own gateway and in the gateway's chart."""


class KeyReader(NamedTuple):
    """A gateway Pod, and the keys that it asks for."""

    pod: str
    ref: SecretKeyRef


def key_readers(cluster: Cluster, namespace: str) -> Iterator[KeyReader]:
    """Yield the running Pods of gateways that serve one model; none if Pods can't be listed."""
    pods = []
    with suppress(ClusterError):
        pods = cluster.items(core_path("pods", namespace), labels=names.LABEL_GATEWAY)
    for pod in pods:
        if (pod.get("status") or {}).get("phase") != "Running":
            continue
        for volume in pod["spec"].get("volumes") or ():
            if volume["name"] == _VOLUME and (items := (volume.get("secret") or {}).get("items")):
                ref = SecretKeyRef(name=volume["secret"]["secretName"], key=items[0]["key"])
                yield KeyReader(pod["metadata"]["name"], ref)

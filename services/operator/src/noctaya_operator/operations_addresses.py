"""Where gateway Pods answer the operator's questions."""

from __future__ import annotations

from collections.abc import Iterable

from noctaya_api._shared.gateway.operations_port import operations_port

from noctaya_operator.kube.objects import Object
from noctaya_operator.kube.pods import address_of


def operations_addresses(gateways: Iterable[Object]) -> list[tuple[str, int]]:
    """IP address and port at which each running gateway Pod serves `/noctaya/*`."""
    return [(address, operations_port(pod)) for pod in gateways if (address := address_of(pod))]

"""The port on which a gateway Pod serves `/metrics` and `/noctaya/*`."""

from collections.abc import Mapping
from typing import Any, Final

from noctaya_api import names

LOWEST: Final = 1024
"""Gateways don't run as root."""
HIGHEST: Final = 65535
RESERVED: Final = (names.GATEWAY_PORT, names.SCALER_GRPC_PORT)
RESERVED_MESSAGE: Final = (
    f"must not be {names.GATEWAY_PORT} or {names.SCALER_GRPC_PORT}, which gateways use for clients and KEDA"
)


def operations_port(pod: Mapping[str, Any]) -> int:
    """The gateway container's port named `operations`, or else the client port.

    It is read from each Pod, because old and new Pods differ during the rollout that changes the setting.
    """
    for container in _mappings((pod.get("spec") or {}).get("containers")):
        if container.get("name") == names.CONTAINER_GATEWAY:
            for port in _mappings(container.get("ports")):
                number = port.get("containerPort")
                if port.get("name") == names.OPERATIONS_PORT_NAME and isinstance(number, int):
                    return number
    return names.GATEWAY_PORT


def _mappings(entries: object) -> list[Mapping[str, Any]]:
    return [entry for entry in entries if isinstance(entry, Mapping)] if isinstance(entries, list) else []

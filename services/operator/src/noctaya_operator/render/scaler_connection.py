"""How KEDA gets a new connection when the node of the scaler is lost.

KEDA has one connection for each address of a scaler, and asks without a deadline. When the node behind it
dies, the kernel goes on trying for a quarter of an hour, and until then no request wakes the model. So the
address is written in another form, which KEDA takes for another scaler.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final

from noctaya_api import names

from noctaya_operator.kube.objects import Object, annotations_of, condition_of, deleting, key_of
from noctaya_operator.kube.pods import is_ready

OTHER_FORM: Final = "dns:///"
"""gRPC takes an address with and without it for the same."""
LOST: Final = "DeletionByTaintManager"
"""Why Kubernetes stops the Pods of a node that is unreachable."""


@dataclass(frozen=True, kw_only=True)
class ScalerConnection:
    """The form of the scaler's address."""

    prefix: str = ""
    lost: str = ""
    """The Pod on a lost node for which it was changed last."""


def plan_connection(scaled_object: Object | None, pods: Sequence[Object]) -> ScalerConnection:
    """The form in use, or the other one if one of the scaler `pods` was lost and another is ready."""
    if scaled_object is None:
        return ScalerConnection()
    addresses = _addresses(scaled_object)
    written = ScalerConnection(
        prefix=OTHER_FORM if any(address.startswith(OTHER_FORM) for address in addresses) else "",
        lost=annotations_of(scaled_object).get(names.ANNOTATION_LOST_SCALER, ""),
    )
    disruptions = {key_of(pod).name: condition_of(pod, "DisruptionTarget") for pod in pods if deleting(pod)}
    lost = {name for name, condition in disruptions.items() if condition.get("reason") == LOST}
    if not lost or written.lost in lost or not any(map(is_ready, pods)):
        return written
    return ScalerConnection(prefix="" if written.prefix else OTHER_FORM, lost=max(lost))


def asked_gateway(scaled_object: Object | None) -> str:
    """The LLMGateway whose scaler a ScaledObject names; empty when it names none."""
    for address in _addresses(scaled_object or {}):
        host = address.removeprefix(OTHER_FORM).partition(".")[0]
        gateway = host.removesuffix(names.shared_scaler_name(""))
        if gateway != host:
            return gateway
    return ""


def _addresses(scaled_object: Object) -> list[str]:
    triggers = (scaled_object.get("spec") or {}).get("triggers") or ()
    return [str((trigger.get("metadata") or {}).get("scalerAddress")) for trigger in triggers]

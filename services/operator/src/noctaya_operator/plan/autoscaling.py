"""The settings of a service's ScaledObject that depend on more than its spec."""

from __future__ import annotations

import math
from collections.abc import Mapping
from dataclasses import dataclass, field
from datetime import datetime
from typing import Final

from noctaya_api import names
from noctaya_core.scaling.keep_warm import warm_stay

from noctaya_operator.kube.objects import Object, annotations_of, condition_holds, condition_of, time_of
from noctaya_operator.plan.frontend import FrontendPlan
from noctaya_operator.plan.turns import own_pause

POLLING_SECONDS: Final = 5
SAFE_COOLDOWN: Final = POLLING_SECONDS + 3
"""Seconds. KEDA notes at each poll that a service is in use, and a poll may be late."""
MAX_POLLING_SECONDS: Final = 30
POLLS_PER_COOLDOWN: Final = 10
DNS_SCHEME: Final = "dns:///"
"""gRPC resolves an address in the same way with and without this prefix."""
UID_QUERY: Final = "?uid="
"""gRPC ignores the query of an address."""
RECONNECTED: Final = "reconnectedAt"
"""The key of `Autoscaling.reconnected` in a trigger's metadata. KEDA and the scaler ignore it."""
_SWITCHES: Final = (
    names.ANNOTATION_KEDA_PAUSED,
    names.ANNOTATION_KEDA_PAUSED_SCALE_OUT,
    names.ANNOTATION_KEDA_PAUSED_SCALE_IN,
)
_OFF: Final = frozenset({"false", "f", "0"})


@dataclass(frozen=True, kw_only=True)
class ScalerConnection:
    """The form of the scaler's address.

    KEDA keeps one connection for each address, and asks without a deadline. When the node behind it dies, the
    kernel retries for 15 minutes and no request wakes the model. Another form makes KEDA connect again.

    The connection also outlives the scaler's Service, and may take two minutes to find a new Service of the
    same name. An address with that Service's uid has a connection of its own.
    """

    prefix: str = ""
    lost: str = ""
    """The Pod on a lost node that caused the last change."""
    uids: Mapping[str, str] = field(default_factory=dict)
    """The uid that an address has, by the name of the scaler's Service."""

    def address(self, service: str, namespace: str) -> str:
        """Write the address of a scaler's Service."""
        query = UID_QUERY + self.uids[service] if service in self.uids else ""
        return f"{self.prefix}{service}.{namespace}.svc:{names.SCALER_GRPC_PORT}{query}"


@dataclass(frozen=True, kw_only=True)
class Autoscaling:
    """The decided inputs of a ScaledObject. Times are seconds."""

    min_replicas: int
    cooldown: int
    polling: int
    linger: int
    """How long the scaler reports a finished request, so that a poll can't miss a short one."""
    paused_at: int | None = None
    """The replicas that KEDA keeps whatever the demand; None for no pause."""
    force_activation: bool = False
    """Whether KEDA takes the service for active, and so starts it, without an answer from the scaler."""
    connection: ScalerConnection = field(default_factory=ScalerConnection)
    turn: str | None = None
    """The record of a turn, for the next operator."""
    scaler_started: str = ""
    """When the shared scaler started; set only during slow polling. A new value ends KEDA's reconnect
    backoff, which grows to a minute."""
    reconnected: str = ""
    """When KEDA last needed a new connection with mTLS. A new value makes it read its certificates again."""


def usual_autoscaling(plan: FrontendPlan) -> Autoscaling:
    """The settings that follow from the plan alone.

    A request wakes a model by a push, whatever the polling interval. But KEDA writes the status of each busy
    ScaledObject at every poll, and all of them share 20 requests a second. A model may also outlast its
    cooldown by one interval, so the interval is a small part of the cooldown.
    """
    cooldown = plan.cooldown_seconds
    polling = max(POLLING_SECONDS, min(MAX_POLLING_SECONDS, cooldown // POLLS_PER_COOLDOWN))
    cooldown = max(cooldown, math.ceil(warm_stay(plan.scaling)))
    return Autoscaling(
        min_replicas=plan.min_replicas,
        cooldown=cooldown,
        polling=polling,
        linger=min(polling, cooldown),
        paused_at=0 if plan.override.asleep else None,
    )


def last_active(scaled_object: Object | None) -> datetime | None:
    """Read when KEDA last saw demand."""
    return time_of(((scaled_object or {}).get("status") or {}).get("lastActiveTime"))


def lacks_only_metric(scaled_object: Object | None) -> bool:
    """Whether KEDA calls a ScaledObject not ready just because its autoscaler gets no metric.

    KEDA 2.20.0 and 2.20.1 do so, while their polls work and they start and stop the service as usual.
    """
    return condition_of(scaled_object, "Ready").get("reason") == "HPAMetricsUnavailable"


def keda_works(scaled_object: Object | None) -> bool:
    """Whether KEDA says that it can start and stop the service."""
    return condition_holds(scaled_object, "Ready") or lacks_only_metric(scaled_object)


def keda_fails(scaled_object: Object | None) -> bool:
    """Whether KEDA says that it can't, as when the scaler doesn't answer."""
    is_unready = condition_of(scaled_object, "Ready").get("status") == "False"
    return is_unready and not lacks_only_metric(scaled_object)


def trigger_metadata(scaled_object: Object | None) -> list[Object]:
    """The metadata of each trigger of a ScaledObject."""
    triggers = ((scaled_object or {}).get("spec") or {}).get("triggers") or ()
    return [trigger.get("metadata") or {} for trigger in triggers]


def scaler_addresses(scaled_object: Object | None) -> list[str]:
    """The addresses of the scalers that a ScaledObject names."""
    return [
        str(entry["scalerAddress"]) for entry in trigger_metadata(scaled_object) if "scalerAddress" in entry
    ]


def service_in(address: str) -> str:
    """Read the name of the Service in a scaler's address."""
    return address.removeprefix(DNS_SCHEME).partition(".")[0]


def asked_gateway(scaled_object: Object | None) -> str:
    """The LLMGateway whose scaler a ScaledObject names; empty when it names none."""
    for address in scaler_addresses(scaled_object):
        host = service_in(address)
        gateway = host.removesuffix(names.shared_scaler_name(""))
        if gateway != host:
            return gateway
    return ""


def paused_above_zero(scaled_object: Object) -> bool:
    """Whether a user holds it at some replicas. The operator does so only in a turn."""
    replicas = annotations_of(scaled_object).get(names.ANNOTATION_KEDA_PAUSED_REPLICAS, "0")
    return replicas not in {"0", own_pause(scaled_object)}


def paused_by_user(scaled_object: Object) -> bool:
    """Whether a ScaledObject is paused for another reason than a turn."""
    in_turn = names.ANNOTATION_TURN in annotations_of(scaled_object)
    return paused_above_zero(scaled_object) if in_turn else bool(paused_by(scaled_object))


def paused_by(scaled_object: Object) -> str:
    """The annotation that pauses a ScaledObject, with its value; empty when it is not paused.

    KEDA's condition `Paused` says the same, but later, and may stay when the pause is over.
    """
    annotations = annotations_of(scaled_object)
    replicas = names.ANNOTATION_KEDA_PAUSED_REPLICAS
    if replicas in annotations:
        return f"{replicas}={annotations[replicas]}"
    for switch in _SWITCHES:
        if switch in annotations and annotations[switch].lower() not in _OFF:
            return f"{switch}={annotations[switch]}"
    return ""

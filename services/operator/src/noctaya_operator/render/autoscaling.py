"""The ScaledObject: what KEDA is asked to do."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from typing import Final

from noctaya_api import names
from noctaya_api.turns import Turn
from noctaya_api.v1alpha1.llmservice_schedule import Schedule

from noctaya_operator.kube.objects import Object, annotations_of, condition_of, deleting, key_of
from noctaya_operator.kube.pods import is_ready
from noctaya_operator.plan.frontend import FrontendPlan
from noctaya_operator.plan.turns import turn_text
from noctaya_operator.render.metadata import backend_selector, manifest

POLLING_SECONDS: Final = 5
LONGEST_POLLING_SECONDS: Final = 30
POLLS_A_COOLDOWN: Final = 10
YIELDING_POLLING_SECONDS: Final = 1
"""How often KEDA looks at a service for whose accelerators another one waits."""
OTHER_FORM: Final = "dns:///"
"""gRPC takes an address with and without it for the same."""
LOST: Final = "DeletionByTaintManager"
"""Why Kubernetes stops the Pods of a node that is unreachable."""


@dataclass(frozen=True, kw_only=True)
class ScalerConnection:
    """The form of the scaler's address.

    KEDA keeps one connection for each address, and asks without a deadline. When the node behind it dies, the
    kernel retries for 15 minutes and no request wakes the model. Another form makes KEDA connect again.
    """

    prefix: str = ""
    lost: str = ""
    """The Pod on a lost node for which it was changed last."""


def polling_seconds(cooldown_seconds: int) -> int:
    """How often KEDA looks by itself.

    A request wakes a model by a push, whatever this is. But KEDA writes the status of each busy ScaledObject
    at every look, and all of them share 20 requests a second. It is also by how much a model may outlast its
    cooldown, so it is a small part of that.
    """
    return max(POLLING_SECONDS, min(LONGEST_POLLING_SECONDS, cooldown_seconds // POLLS_A_COOLDOWN))


def cron_triggers(schedules: Iterable[Schedule]) -> list[Object]:
    """One trigger for each schedule that keeps replicas. KEDA follows them even while no operator runs."""
    return [
        {
            "type": "cron",
            "name": schedule.name,
            "metadata": {
                "start": schedule.start,
                "end": schedule.end,
                "timezone": schedule.time_zone,
                "desiredReplicas": str(schedule.min),
            },
        }
        for schedule in schedules
        if not schedule.asleep
    ]


def render_scaled_object(
    plan: FrontendPlan,
    *,
    hold_at_zero: bool,
    start: bool = False,
    connection: ScalerConnection = ScalerConnection(),
    turn: Turn | None = None,
    giving_cooldown: int = 0,
) -> Object:
    """The ScaledObject.

    `hold_at_zero` keeps the backend at no replicas whatever the demand, as does a service that is to sleep.
    `start` has KEDA start the least number of replicas without an answer of the scaler. `connection` is the
    form of the scaler's address. With a `turn` the service ends as soon as KEDA, which asks the scaler
    before, finds it idle, or at once if it is to drain, and does not start before the turn is over;
    `giving_cooldown` is how long it must have been idle.
    """
    scaling = plan.scaling
    watched = turn is not None and not turn.drain
    cooldown = 0 if watched else plan.cooldown_seconds
    polling = YIELDING_POLLING_SECONDS if watched else polling_seconds(cooldown)
    # Each poll finds the requests since the one before, however short they were.
    triggers = _push_triggers(plan, connection, linger=min(polling, cooldown))
    behavior = {"scaleDown": {"stabilizationWindowSeconds": plan.cooldown_seconds}}
    spec = {
        "scaleTargetRef": {"name": plan.names.backend.key.name},
        "minReplicaCount": 0 if watched else plan.min_replicas,
        "maxReplicaCount": scaling.max,
        "pollingInterval": polling,
        "cooldownPeriod": giving_cooldown if watched else cooldown,
        "advanced": {"horizontalPodAutoscalerConfig": {"behavior": behavior}},
        "triggers": [*triggers, *cron_triggers(scaling.schedules)],
    }
    annotations = {names.ANNOTATION_LOST_SCALER: connection.lost} if connection.lost else {}
    if turn is not None:
        annotations[names.ANNOTATION_TURN] = turn_text(turn)
    if hold_at_zero or plan.override.asleep or (turn is not None and turn.drain):
        annotations[names.ANNOTATION_KEDA_PAUSED_REPLICAS] = "0"
    elif turn is not None:
        annotations[names.ANNOTATION_KEDA_PAUSED_SCALE_OUT] = "true"
    elif start:
        annotations[names.ANNOTATION_KEDA_FORCE_ACTIVATION] = "true"
    return manifest(
        plan.names.scaled_object, labels=backend_selector(plan), annotations=annotations, spec=spec
    )


def _push_triggers(plan: FrontendPlan, connection: ScalerConnection, *, linger: int) -> Iterator[Object]:
    """Triggers for the service's own scaler and for that of its LLMGateway; both while it moves."""
    step, gateway = plan.placement.step, plan.placement.gateway
    scalers = [(plan.names.scaler_service.key.name, plan.scaling.external_scaler)] if step.own_scaler else []
    if gateway is not None and (step.shared_scaler or not scalers):
        scalers.append((names.shared_scaler_name(gateway.name), gateway.spec.external_scaler))
    for name, settings in scalers:
        metadata = {
            "scalerAddress": f"{connection.prefix}{name}.{plan.names.namespace}.svc:{names.SCALER_GRPC_PORT}",
            names.SCALER_METADATA_METRIC_NAME: names.SCALER_METRIC,
            names.SCALER_METADATA_TARGET_VALUE: str(plan.scaling.target),
            names.SCALER_METADATA_LINGER: str(linger),
        }
        trigger: Object = {"type": "external-push", "metadata": metadata}
        if settings is not None and settings.tls is not None:
            reference = settings.tls.authentication_ref
            trigger["authenticationRef"] = {"name": reference.name, "kind": str(reference.kind)}
        yield trigger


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

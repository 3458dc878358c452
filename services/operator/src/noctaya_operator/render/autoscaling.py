"""The ScaledObject: what KEDA is asked to do."""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from noctaya_api import names
from noctaya_api.v1alpha1.llmservice_schedule import Schedule
from noctaya_service.demand.need import scale_out_of

from noctaya_operator.kube.objects import Object
from noctaya_operator.plan.autoscaling import RECONNECTED, Autoscaling
from noctaya_operator.plan.frontend import FrontendPlan
from noctaya_operator.render.metadata import backend_selector, manifest


def render_scaled_object(plan: FrontendPlan, autoscaling: Autoscaling) -> Object:
    """The complete ScaledObject of a service."""
    behavior = {"scaleDown": {"stabilizationWindowSeconds": plan.stabilization_seconds}}
    spec = {
        "scaleTargetRef": {"name": plan.names.backend.key.name},
        "minReplicaCount": autoscaling.min_replicas,
        "maxReplicaCount": plan.max_replicas,
        "pollingInterval": autoscaling.polling,
        "cooldownPeriod": autoscaling.cooldown,
        "advanced": {"horizontalPodAutoscalerConfig": {"behavior": behavior}},
        "triggers": render_triggers(plan, autoscaling),
    }
    return manifest(
        plan.names.scaled_object,
        labels=backend_selector(plan),
        annotations=_annotations(autoscaling),
        spec=spec,
    )


def render_triggers(plan: FrontendPlan, autoscaling: Autoscaling) -> list[Object]:
    """The triggers of the scalers, then those of the schedules."""
    return [*_push_triggers(plan, autoscaling), *_cron_triggers(plan.scaling.schedules)]


def _annotations(autoscaling: Autoscaling) -> dict[str, str]:
    annotations = {}
    if autoscaling.connection.lost:
        annotations[names.ANNOTATION_LOST_SCALER] = autoscaling.connection.lost
    if autoscaling.turn is not None:
        annotations[names.ANNOTATION_TURN] = autoscaling.turn
    if autoscaling.paused_at is not None:
        annotations[names.ANNOTATION_KEDA_PAUSED_REPLICAS] = str(autoscaling.paused_at)
    if autoscaling.force_activation:
        annotations[names.ANNOTATION_KEDA_FORCE_ACTIVATION] = "true"
    return annotations


def _push_triggers(plan: FrontendPlan, autoscaling: Autoscaling) -> Iterator[Object]:
    """Triggers for the service's own scaler and for that of its LLMGateway; both while it moves."""
    step, gateway = plan.placement.step, plan.placement.gateway
    scalers = [(plan.names.scaler_service.key.name, plan.scaling.external_scaler)] if step.own_scaler else []
    if gateway is not None and (step.shared_scaler or not scalers):
        scalers.append((names.shared_scaler_name(gateway.name), gateway.spec.external_scaler))
    for name, settings in scalers:
        metadata = {
            "scalerAddress": autoscaling.connection.address(name, plan.names.namespace),
            names.SCALER_METADATA_METRIC_NAME: names.SCALER_METRIC,
            names.SCALER_METADATA_TARGET_VALUE: str(plan.scaling.target),
            names.SCALER_METADATA_LINGER: str(autoscaling.linger),
            **scale_out_of(plan.scaling).metadata(),
        }
        if autoscaling.scaler_started:
            metadata[names.SCALER_METADATA_SLOW_POLLING] = str(autoscaling.polling)
            metadata[names.SCALER_METADATA_READY_SINCE] = autoscaling.scaler_started
        trigger: Object = {"type": "external-push", "metadata": metadata}
        if settings is not None and settings.tls is not None:
            reference = settings.tls.authentication_ref
            trigger["authenticationRef"] = {"name": reference.name, "kind": str(reference.kind)}
            if autoscaling.reconnected:
                metadata[RECONNECTED] = autoscaling.reconnected
        yield trigger


def _cron_triggers(schedules: Iterable[Schedule]) -> list[Object]:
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

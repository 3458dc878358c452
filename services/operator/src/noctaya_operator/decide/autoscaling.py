"""Decides the inputs of a service's ScaledObject: pause, turn, cooldown, polling and connection."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from typing import Final

from noctaya_api import names
from noctaya_api._shared.scaling.keep_warm import warm_stay

from noctaya_operator.decide.contenders import changed_at
from noctaya_operator.decide.cooldown import safe_cooldown
from noctaya_operator.decide.slow_polling import slow_polling
from noctaya_operator.kube.objects import (
    Object,
    annotations_of,
    condition_holds,
    condition_of,
    deleting,
    key_of,
    labels_of,
)
from noctaya_operator.kube.pods import is_ready
from noctaya_operator.plan.autoscaling import (
    DNS_SCHEME,
    Autoscaling,
    ScalerConnection,
    scaler_addresses,
    usual_autoscaling,
)
from noctaya_operator.plan.turns import TurnOrders, turn_text
from noctaya_operator.report.autoscaling_state import paused_above_zero
from noctaya_operator.report.engine_failure import failed_to_start
from noctaya_operator.snapshot import FrontendSnapshot, soonest

WATCHED_POLLING_SECONDS: Final = 1
"""The polling interval while a turn depends on KEDA to find a service idle."""
UNREADY_GRACE: Final = 15.0
"""Seconds for which an unready replica is still kept warm: a probe may fail once, and KEDA report late."""
NODE_LOST: Final = "DeletionByTaintManager"
"""The reason with which Kubernetes stops the Pods of an unreachable node."""


def decide_autoscaling(
    snapshot: FrontendSnapshot, *, hold: bool, replicas: int
) -> tuple[Autoscaling, float | None]:
    """The inputs of the ScaledObject, and the seconds after which time alone may change them.

    `hold` keeps the backend at zero for its weights. `replicas` is what its Deployment asks for now.
    """
    plan, live = snapshot.plan, snapshot.scaled_object
    wanted = replace(usual_autoscaling(plan), connection=decide_connection(live, _scaler_pods(snapshot)))
    wanted = _during_turn(wanted, snapshot.turns)
    if hold or plan.override.asleep:
        wanted = replace(wanted, paused_at=0)
    if wanted.paused_at is None and wanted.min_replicas > 0 and replicas == 0:
        # KEDA does not start the minimum while the scaler does not answer.
        wanted = replace(wanted, force_activation=True)
    unfit_in = _seconds_until_unfit(snapshot, replicas) if warm_stay(plan.scaling) else None
    if plan.engine.supervised or warm_stay(plan.scaling):
        wanted = _with_long_stay(wanted, snapshot, unfit=unfit_in == 0)
    wanted = replace(wanted, cooldown=safe_cooldown(plan, wanted, live, snapshot.now))
    wanted, requeue_after = slow_polling(wanted, snapshot)
    if wanted.paused_at is not None and live is not None and paused_above_zero(live):
        # An apply would take the annotation over from its user, and remove it when our pause ends.
        wanted = replace(wanted, paused_at=None)
    return wanted, soonest(requeue_after, unfit_in or None)


def _with_long_stay(wanted: Autoscaling, snapshot: FrontendSnapshot, *, unfit: bool) -> Autoscaling:
    """The inputs with standby or `keepWarm`. `unfit` says that no replica is worth keeping warm."""
    plan, stay = snapshot.plan, wanted.cooldown
    if plan.engine.supervised and any(map(failed_to_start, snapshot.backend_pods)):
        stay = plan.stabilization_seconds  # each attempt takes the device from models that work
    elif unfit:
        stay = plan.cooldown_seconds
    # Two polls outlast a change; see `cooldown`.
    wanted = replace(wanted, cooldown=min(wanted.cooldown, max(stay, 2 * wanted.polling)))
    if plan.override.keep is not None and wanted.paused_at is None:
        # KEDA counts the cooldown from the last activity, and a minimum is none.
        wanted = replace(wanted, force_activation=True)
    return wanted


def _seconds_until_unfit(snapshot: FrontendSnapshot, replicas: int) -> float | None:
    """Time until a service without demand or a working replica is no longer kept warm; None for any other."""
    pods = snapshot.backend_pods
    if not replicas or condition_holds(snapshot.scaled_object, "Active") or any(map(is_ready, pods)):
        return None
    if not pods:
        backend = snapshot.objects.get(snapshot.plan.names.backend)
        return 0.0 if condition_holds(backend, "ReplicaFailure") else None
    # A resident on standby is not ready.
    if snapshot.plan.engine.supervised and any(pod["status"].get("phase") == "Running" for pod in pods):
        return None
    since = max(changed_at(pod, "Ready") for pod in pods)
    return max(0.0, since + UNREADY_GRACE - snapshot.now.timestamp())


def _during_turn(usual: Autoscaling, orders: TurnOrders) -> Autoscaling:
    wanted = replace(usual, turn=turn_text(orders), paused_at=orders.paused_at)
    if orders.watched:
        return replace(
            wanted, polling=WATCHED_POLLING_SECONDS, linger=min(usual.linger, WATCHED_POLLING_SECONDS)
        )
    # After the handover, the service's last request must not start it again.
    return replace(wanted, linger=0) if orders.turn is not None and not orders.turn.drain else wanted


def decide_connection(scaled_object: Object | None, pods: Sequence[Object]) -> ScalerConnection:
    """The address form in use, or the other one if one of the scaler `pods` was lost and another is ready."""
    if scaled_object is None:
        return ScalerConnection()
    prefixed = any(address.startswith(DNS_SCHEME) for address in scaler_addresses(scaled_object))
    written = ScalerConnection(
        prefix=DNS_SCHEME if prefixed else "",
        lost=annotations_of(scaled_object).get(names.ANNOTATION_LOST_SCALER, ""),
    )
    disruptions = {key_of(pod).name: condition_of(pod, "DisruptionTarget") for pod in pods if deleting(pod)}
    lost = {name for name, condition in disruptions.items() if condition.get("reason") == NODE_LOST}
    if not lost or written.lost in lost or not any(map(is_ready, pods)):
        return written
    return ScalerConnection(prefix="" if prefixed else DNS_SCHEME, lost=max(lost))


def _scaler_pods(snapshot: FrontendSnapshot) -> list[Object]:
    """The Pods that KEDA may be connected to for this service, in any phase."""
    plan = snapshot.plan
    label = names.LABEL_SCALER if plan.aggregated else names.LABEL_GATEWAY
    own = [pod for pod in snapshot.pods if labels_of(pod).get(label) == plan.names.service]
    return [*own, *snapshot.membership.scalers]

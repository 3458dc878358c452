"""A long polling interval for services that sleep behind an LLMGateway. Pure.

Each poll costs the shared scaler three calls, and a request wakes its service by a push anyway. Every change
of a ScaledObject makes KEDA poll at once and open a new stream. See docs/decisions/0032.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import replace
from datetime import datetime
from typing import Final

from noctaya_api import names
from noctaya_api.conditions import ConditionType

from noctaya_operator.kube.objects import Object, annotations_of, condition_of, metadata_of
from noctaya_operator.kube.pods import is_ready
from noctaya_operator.render import Rendered
from noctaya_operator.render.autoscaling import asked_gateway
from noctaya_operator.snapshot import FrontendSnapshot

SLOW_POLLING_SECONDS: Final = 180
SHORTEST_COOLDOWN: Final = 30
"""Seconds. With less, the return to the usual interval could stop a busy engine; see `decide.cooldown`."""
QUIET: Final = 60.0
"""Seconds for which a service must sleep with working autoscaling, so that the interval can't flap."""


def slow_polling(
    objects: Sequence[Rendered], snapshot: FrontendSnapshot
) -> tuple[Sequence[Rendered], float | None]:
    """The objects with the interval that is due, and the seconds after which time alone may change it."""
    live, ref = snapshot.scaled_object, snapshot.plan.names.scaled_object
    if live is None or not snapshot.plan.placement.selected:
        return objects, None
    usual = next(rendered.object for rendered in objects if rendered.ref == ref)
    timeout = snapshot.plan.scaling.activation_timeout.seconds
    if not _only_requests_wake(usual) or timeout <= SLOW_POLLING_SECONDS:
        return objects, None
    started, written = ready_since(snapshot.shared_scalers), _written_start(live)
    if written:
        due = _until_usual(snapshot, usual)
        # Only a poll clears KEDA's error, and KEDA can't apply a change without a scaler.
        failed = bool(started) and condition_of(live, "Ready").get("status") == "False"
        slow = due != 0 and not failed
    else:
        due = _until_slow(snapshot, live, usual) if started else None
        slow = due == 0
    if slow:
        slowed = _slowed(usual, started or written)
        objects = [replace(old, object=slowed) if old.ref == ref else old for old in objects]
    return objects, due or None


def ready_since(pods: Iterable[Object]) -> str:
    """When the last of these Pods became ready or restarted its container; empty when none is ready."""
    times = []
    for pod in filter(is_ready, pods):
        times += [
            metadata_of(pod).get("creationTimestamp"),
            condition_of(pod, "Ready").get("lastTransitionTime"),
        ]
        for container in pod["status"].get("containerStatuses") or ():
            times.append(((container.get("state") or {}).get("running") or {}).get("startedAt"))
    return str(max(filter(None, times), default=""))


def _only_requests_wake(scaled_object: Object) -> bool:
    """Whether no schedule, minimum, turn, pause or move between gateways depends on KEDA's polls."""
    spec = scaled_object["spec"]
    return (
        len(spec["triggers"]) == 1
        # A stream keeps its client certificate; once that is rejected, only polls wake the service.
        and "authenticationRef" not in spec["triggers"][0]
        and bool(asked_gateway(scaled_object))
        and spec["minReplicaCount"] == 0
        and spec["cooldownPeriod"] >= SHORTEST_COOLDOWN
        and annotations_of(scaled_object).keys() <= {names.ANNOTATION_LOST_SCALER}
    )


def _written_start(live: Object) -> str:
    trigger, *_ = live["spec"].get("triggers") or [{}]
    return str((trigger.get("metadata") or {}).get(names.SCALER_METADATA_READY_SINCE, ""))


def _until_usual(snapshot: FrontendSnapshot, usual: Object) -> float | None:
    """Seconds until a woken service needs its first poll. An earlier write would compete with the wake."""
    pods, interval = snapshot.active_pods(names.LABEL_LLMSERVICE), usual["spec"]["pollingInterval"]
    created = (metadata_of(pod).get("creationTimestamp") for pod in pods)
    return min((_left(interval, since, snapshot.now) for since in created), default=None)


def _until_slow(snapshot: FrontendSnapshot, live: Object, usual: Object) -> float | None:
    """Seconds until the service has been quiet for long enough; None while it is awake or KEDA fails."""
    ready, active = (condition_of(live, kind).get("status") for kind in ("Ready", "Active"))
    if (ready, active) != ("True", "False") or snapshot.active_pods(names.LABEL_LLMSERVICE):
        return None
    autoscaling = condition_of(snapshot.service, ConditionType.AUTOSCALING_READY)
    if autoscaling.get("status") != "True":
        return QUIET
    return max(
        _left(QUIET, autoscaling.get("lastTransitionTime"), snapshot.now),
        _left(usual["spec"]["cooldownPeriod"] + QUIET, live["status"].get("lastActiveTime"), snapshot.now),
    )


def _left(seconds: float, since: str | None, now: datetime) -> float:
    return max(0.0, seconds - (now - datetime.fromisoformat(since)).total_seconds()) if since else 0.0


def _slowed(usual: Object, scaler_ready_since: str) -> Object:
    (trigger,) = usual["spec"]["triggers"]
    metadata = {
        **trigger["metadata"],
        names.SCALER_METADATA_SLOW_POLLING: str(SLOW_POLLING_SECONDS),
        # A new value ends KEDA's reconnect backoff, which grows to a minute.
        names.SCALER_METADATA_READY_SINCE: scaler_ready_since,
    }
    changes = {"pollingInterval": SLOW_POLLING_SECONDS, "triggers": [{**trigger, "metadata": metadata}]}
    return {**usual, "spec": {**usual["spec"], **changes}}

"""Makes the input of the rules of turns from what is known about one service."""

from __future__ import annotations

import math
from collections import Counter
from typing import Final

from noctaya_api import names
from noctaya_api.turn_limits import YIELD_TIMEOUT
from noctaya_core.scaling.keep_warm import usual_stay
from noctaya_core.turns import Contender, Place, Replica
from noctaya_core.turns.messages import turn_id

from noctaya_operator.facts.contenders import Observed, gone_by, last_active_time, warm_at
from noctaya_operator.facts.replica_download import download_time
from noctaya_operator.judge.activation_record import device_seconds
from noctaya_operator.kube.objects import (
    Object,
    annotations_of,
    changed_at,
    condition_holds,
    key_of,
    labels_of,
)
from noctaya_operator.kube.pods import ip_of
from noctaya_operator.plan.autoscaling import paused_by_user
from noctaya_operator.plan.turns import FIRST_TO_STOP, deletion_cost
from noctaya_operator.room.accounts import ClusterRoom
from noctaya_operator.room.requests import main_resource

KEDA_SETTLE: Final = 1.0
"""Seconds for which KEDA must find a service idle. After a ScaledObject changes it may do so wrongly."""
NOTICE_DELAY: Final = 2.0
"""Seconds in which a notice is taken to reach a gateway that can't confirm it."""
NODE_WAIT: Final = 900.0
"""The least `maxWait` of a service for which a node is coming. Node autoscalers give a node this long."""


def confirmed_warm_at(observed: Observed, now: float) -> float:
    """The same by the gateways' view too, which may know of a later request."""
    since = warm_at(observed.policy, observed.scaled_object, observed.live)
    if since == math.inf or (idle_since := _idle_since(observed, 0.0, now)) is None:
        return math.inf
    if observed.policy.on_trial:
        return since
    return max(since, idle_since + usual_stay(observed.policy.scaling))


def contender_of(
    observed: Observed,
    room: ClusterRoom,
    *,
    waiting_since: float | None,
    now: float,
    takes_warm: bool = False,
) -> Contender:
    """The input of the rules for one service. `takes_warm` offers its unplaced Pod the room of warm ones."""
    scaling, live, unplaced, turn = observed.policy.scaling, observed.live, observed.unplaced, observed.turn
    pods = [*([unplaced] if unplaced else []), *observed.placed]
    resource, amount = next(map(main_resource, pods), (turn.resource if turn else "", 1))
    held_since = min((changed_at(pod, "PodScheduled") for pod in live), default=now)
    start = observed.policy.last_start
    timed = start is not None and any(key_of(pod).name == start.pod for pod in live)
    return Contender(
        name=observed.name,
        resource=resource,
        amount=amount,
        priority=scaling.priority,
        tenant=observed.tenant,
        waiting_since=waiting_since,
        asked=observed.asked,
        pending=scaling.turns and unplaced is not None,
        takes_warm=takes_warm
        and unplaced is not None
        and len(live) < max(1, scaling.min, observed.policy.awake)
        and now < warm_at(observed.policy, observed.scaled_object, live),
        replicas=_replicas(observed, room),
        options=() if unplaced is None else room.options(unplaced),
        held_since=held_since,
        serving_since=observed.serving_since,
        device_wait=device_seconds(start) if start is not None and timed else 0.0,
        idle_since=_idle_since(observed, held_since, now) if live else now,
        drained=has_drained(observed, now),
        stalled=observed.policy.stalled,
        pinned=not scaling.turns or observed.policy.awake > 0 or paused_by_user(observed.scaled_object),
        warm=confirmed_warm_at(observed, now) <= now,
        minimum=scaling.min,
        min_run=scaling.min_run_time.seconds,
        yield_after_idle=None if scaling.yield_after_idle is None else scaling.yield_after_idle.seconds,
        yield_timeout=YIELD_TIMEOUT if scaling.yield_timeout is None else scaling.yield_timeout.seconds,
        max_wait=max(scaling.max_wait.seconds, NODE_WAIT if observed.policy.awaits_node else 0.0),
        start_limit=scaling.activation_timeout.seconds
        + max((download_time(pod, now) for pod in live), default=0.0),
    )


def _expected_gone(pod: Object) -> float | None:
    """Until when others wait for the room of a terminating Pod, however long its owner lets it drain."""
    latest, grace = gone_by(pod), pod["metadata"].get("deletionGracePeriodSeconds") or 0
    return None if latest is None else latest - max(0.0, grace - YIELD_TIMEOUT)


def _replicas(observed: Observed, room: ClusterRoom) -> list[Replica]:
    replicas = [
        Replica(
            name=key_of(pod).name,
            node=pod["spec"]["nodeName"],
            uses=room.uses(pod),
            ready=condition_holds(pod, "Ready"),
            gone_by=_expected_gone(pod),
            cost=deletion_cost(pod),
        )
        for pod in observed.placed
    ]
    if len({labels_of(pod).get("pod-template-hash") for pod in observed.live}) <= 1:
        return replicas
    # During a rollout Kubernetes chooses the ReplicaSet that shrinks, so only all replicas can stop.
    live, uses = [replica for replica in replicas if replica.gone_by is None], Counter[Place]()
    for replica in live:
        uses.update(replica.uses)
    whole = Replica(name="", node=live[0].node, uses=uses)
    return [whole, *(replica for replica in replicas if replica.gone_by is not None)]


def _idle_since(observed: Observed, held_since: float, now: float) -> float | None:
    requests = observed.requests
    if requests.busy or (requests.incomplete and not _keda_finds_idle(observed, now)):
        return None
    active_at = last_active_time(observed.scaled_object) if requests.incomplete else 0.0
    return max(held_since, requests.idle_since, active_at)


def has_drained(observed: Observed, now: float) -> bool:
    """Whether the replicas of a service's turn can stop without cutting an answer."""
    turn = observed.turn
    if turn is None or not turn.drain:
        return False
    if turn.keeps:
        pods = [pod for pod in observed.live if key_of(pod).name in turn.replicas]
        if any(annotations_of(pod).get(names.ANNOTATION_POD_DELETION_COST) != FIRST_TO_STOP for pod in pods):
            return False
        if not any(map(ip_of, pods)):
            return True
    # While all replicas drain, gateways report only running answers as demand.
    others_idle = now >= turn.since + NOTICE_DELAY and _keda_finds_idle(observed, now)
    return observed.requests.drained == turn_id(turn) and (others_idle or not observed.requests.incomplete)


def _keda_finds_idle(observed: Observed, now: float) -> bool:
    return observed.inactive_since is not None and now >= observed.inactive_since + KEDA_SETTLE

"""Compares where a new revision's Pod fits with where the last good revision's would. Pure."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Final

from noctaya_api import names
from noctaya_core.turns import Option, Place

from noctaya_operator.defaults import PodTemplates
from noctaya_operator.facts.objects import ServiceObjects
from noctaya_operator.kube.objects import Object, annotations_of, deleting, key_of
from noctaya_operator.kube.pods import active, is_ready, node_of, template_of
from noctaya_operator.plan.service import ServicePlan
from noctaya_operator.render.backend import render_backend, surges
from noctaya_operator.render.order import customized
from noctaya_operator.room.accounts import ClusterRoom, pod_of_template
from noctaya_operator.room.placement import can_run
from noctaya_operator.room.pods import placement_of
from noctaya_operator.room.quotas import REFUSED_BY
from noctaya_operator.room.requests import KUEUE_GATE, gates_of, main_resource
from noctaya_operator.room.shared_card import can_overlap

_AMOUNTS: Final = ("requests", "limits")
_ALSO_PLACING: Final = ("nodeName", "runtimeClassName", "topologySpreadConstraints")


@dataclass(frozen=True, kw_only=True)
class UpdateFit:
    """What nodes, quotas and queues say about a new revision's Pod that has no node."""

    asks_no_more: bool = False
    """Whether it fits wherever a Pod of the last good revision fits."""
    room_can_be_made: bool = False
    """Whether it would be placed once an old replica has stopped, and other models have yielded."""
    former_would_fit: bool = False
    """Whether a Pod of the last good revision would be placed then."""
    shortage: str = ""
    """Why it would not fit even if all models stopped; empty if it would, or if that is unknown."""


def waiting_successor(service: ServiceObjects) -> Object | None:
    """Find the new revision's Pod if none has a node, or a stand-in if a quota refuses it."""
    pods = service.stamped_pods(service.live_stamp)
    if not pods:
        return pod_of_template(service.deployment or {})
    return None if node_of(pods) else min(pods, key=key_of)


def planned_successor(service: ServiceObjects, nodes: Mapping[str, Object]) -> Object | None:
    """Make a stand-in for a Pod that would be created only after a working replica has stopped."""
    update = service.update
    if update is None or service.live_stamp == update.status.revision:
        return None
    if can_overlap(service.plan, service.engines, nodes):
        return None
    working = next(filter(is_ready, service.engines), None)
    return stand_in(service.plan, working) if working else None


def stand_in(plan: ServicePlan, like: Object) -> Object:
    """Make the Pod that a plan would have in another Pod's place."""
    template = _template(plan)
    # What admission has added to the one, it would add to the other.
    admitted = {name: like["spec"][name] for name in (REFUSED_BY, "tolerations") if name in like["spec"]}
    key = key_of(like)
    return like | {
        "metadata": template["metadata"] | {"namespace": key.namespace, "name": f"{key.name}-stand-in"},
        "spec": {"nodeName": None, "containers": [], **admitted, **placement_of(template)},
    }


def checkable(pod: Object) -> Object:
    """Leave out the requirements that can't be evaluated, so that the others still give an answer."""
    return pod | {"spec": {name: value for name, value in pod["spec"].items() if name != "unchecked"}}


def asks_no_more(new: ServicePlan, former: ServicePlan) -> bool:
    """Tell whether the new Pod has the former's placement, and needs no more of any resource."""
    asked = _demands(_template(new))
    had = _demands(_template(former))
    is_no_larger = all(Counter(asked.pop(name, {})) <= Counter(had.pop(name, {})) for name in _AMOUNTS)
    return is_no_larger and asked == had


def update_fit(
    service: ServiceObjects,
    room: ClusterRoom,
    *,
    waiting: Object,
    former: Object | None,
    placed: Sequence[Object],
    kept: Sequence[Object],
    rivals: Sequence[Object],
    is_modest: bool,
) -> UpdateFit:
    """Judge the `waiting` Pod. `placed` are all replicas, and `kept` those of others that never yield.

    `rivals` are the waiting Pods of others that would never give a place back.
    """
    own = [pod for pod in service.engines if node_of([pod])]
    running = list(filter(active, own))
    deployment = service.deployment
    # A rollout stops one replica before the first new one has served.
    staying = [running]
    can_stop_one = deployment is not None and surges(deployment)
    if can_stop_one:
        staying += ([pod for pod in running if pod is not stopped] for stopped in running)

    def would_fit(pod: Object) -> bool:
        return any(_fits(room, room.options(pod), [*kept, *each], own) for each in staying)

    # What can't be worked out is tried, as long as a rollback can undo it.
    can_go_back = service.can_roll_back
    if can_go_back and can_stop_one and _has_heir(room, rivals, placed, running):
        shortage = "another model that is kept awake waits for the old replica's place, and would take it"
        return UpdateFit(former_would_fit=True, shortage=shortage)
    is_worth_a_try = can_go_back and _is_unknown(room, waiting)
    is_worth_a_try |= would_fit(waiting) and _has_hidden_limit(room, waiting, can_go_back=can_go_back)
    leaving = own if can_stop_one else filter(deleting, own)
    takes_over = (is_modest or is_worth_a_try) and any(_makes_way(room, pod, waiting) for pod in leaving)
    # A Pod that has room already waits for something else, which no turn would bring.
    can_be_made = would_fit(waiting) and not _fits(room, room.options(waiting), placed, ())
    return UpdateFit(
        asks_no_more=is_modest,
        room_can_be_made=takes_over or can_be_made,
        former_would_fit=former is not None and would_fit(former),
        shortage=room.shortage(waiting) if room.nodes.candidates.nodes else "",
    )


def _has_heir(
    room: ClusterRoom, rivals: Sequence[Object], placed: Sequence[Object], running: Sequence[Object]
) -> bool:
    """Tell whether only the working replicas among the `running` ones keep a rival out."""
    working = {key_of(pod) for pod in running if is_ready(pod)}
    others = [pod for pod in placed if key_of(pod) not in working]
    return any(
        _fits(room, options, others, ()) and not _fits(room, options, placed, ())
        for options in map(room.options, rivals)
    )


def _fits(
    room: ClusterRoom, options: Iterable[Option], beside: Sequence[Object], own: Sequence[Object]
) -> bool:
    # A node that can't be read has at least what the service's own replicas use of it.
    free = Counter({**_used(room, own), **room.capacity})
    free.subtract(_used(room, beside))
    return any(all(amount <= free[place] for place, amount in option.needs.items()) for option in options)


def _used(room: ClusterRoom, pods: Iterable[Object]) -> Counter[Place]:
    used = Counter[Place]()
    for pod in pods:
        used.update(room.uses(pod))
    return used


def _has_hidden_limit(room: ClusterRoom, waiting: Object, *, can_go_back: bool) -> bool:
    """Tell whether an old replica may be in a Pod's way, although the accounts have room for both."""
    if KUEUE_GATE in gates_of(waiting):
        return True  # Kueue's quotas can't be seen
    if "unchecked" in waiting["spec"]:
        return can_go_back  # a host port or a spread constraint may just as well be mistyped
    return any(option.node not in room.nodes.loads for option in room.options(waiting))


def _is_unknown(room: ClusterRoom, waiting: Object) -> bool:
    """Tell whether the operator can't read what may hold a Pod back."""
    if REFUSED_BY in waiting["spec"] and key_of(waiting).namespace not in room.quotas:
        return True
    return not room.nodes.candidates.nodes


def _makes_way(room: ClusterRoom, replica: Object, waiting: Object) -> bool:
    """Tell whether a replica has the waiting Pod's kind of resource, on a node that isn't cordoned."""
    if main_resource(replica)[0] != main_resource(waiting)[0]:
        return False
    node = room.nodes.candidates.nodes.get(node_of([replica]))
    return node is None or can_run(replica["spec"], node)


def _template(plan: ServicePlan) -> Object:
    # Only the running plan knows the namespace's limits, so they are left out of both.
    templates = replace(plan.pod_templates, bounds=PodTemplates().bounds)
    return template_of(customized(render_backend(plan), plan.defaults, templates))


def _demands(template: Object) -> Object:
    spec = template["spec"]
    return {
        **placement_of(template),
        **{name: spec.get(name) for name in _ALSO_PLACING},
        "devices": None,  # they are among the requests
        "volumes": [volume for volume in spec.get("volumes") or () if "ephemeral" in volume],
        "queue": annotations_of(template).get(names.ANNOTATION_VOLCANO_QUEUE),
    }

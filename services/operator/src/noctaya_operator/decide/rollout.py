"""Decides whether a rollout starts the new Pod beside the old one, or stops the old one first.

It surges, so that a bad image leaves the old replica serving. If the new Pod finds no room, the rest of that
rollout replaces one replica at a time. The Deployment's strategy is the only record of that, and it is not
part of the Pod template, so changing it restarts nothing.

Under an update policy, a working replica stops only if that can help its successor, or once the successor has
answered.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from copy import deepcopy
from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from typing import Final

from noctaya_api import names
from noctaya_api.conditions import StepReason
from noctaya_api.messages.probe import Mode
from noctaya_core.cluster.quotas import is_quota_full

from noctaya_operator.cluster.symptoms import BackendState
from noctaya_operator.decide.image_pull import JOB_DELAY, pull_progress
from noctaya_operator.decide.writes import SHORTEST_GRACE, Verb, Write
from noctaya_operator.defaults import MAX_INT32
from noctaya_operator.facts.facts import Facts
from noctaya_operator.facts.pod_wait import is_node_coming
from noctaya_operator.intent.adoption import restore_bytecode_folder, restore_long_wait
from noctaya_operator.judge.judgment import Judgment
from noctaya_operator.judge.stamp import with_stamp
from noctaya_operator.judge.verdict import Failed, Progressing, Serving, StartVerdict, Waiting
from noctaya_operator.kube.objects import (
    Object,
    condition_of,
    created_at,
    deleted_at,
    deleting,
    key_of,
    labels_of,
    metadata_of,
)
from noctaya_operator.kube.pods import active, ip_of, node_of, template_of
from noctaya_operator.kube.resources import CLAIM_TEMPLATES, PODS
from noctaya_operator.object_names import ObjectRef
from noctaya_operator.plan.accelerators import claimed_template
from noctaya_operator.plan.frontend import Obsolete
from noctaya_operator.plan.revision import Update
from noctaya_operator.plan.service import ServicePlan
from noctaya_operator.render import Rendered
from noctaya_operator.render.backend import REPLACE, SURGE, surges
from noctaya_operator.render.read_ahead import restore_running_reader
from noctaya_operator.room.shared_card import can_overlap

PLACEMENT_TIMEOUT: Final = timedelta(seconds=20)
"""How long a new Pod may go without room. The scheduler tries again at most 10 s after room became free."""
TERMINATION_TIMEOUT: Final = timedelta(seconds=30)
"""How long after its grace period a terminating Pod is still expected to free its room."""


@dataclass(frozen=True)
class Rollout:
    """The strategy of the backend's Deployment."""

    surge: bool
    requeue_after: float | None = None
    awaits_answer: bool = False
    """Whether old replicas stay although a new one is ready."""
    pull: StartVerdict | None = None
    """The verdict on the pull of the new image, while the Deployment has to stay as it is for that."""

    def applied_to(self, objects: Sequence[Rendered], facts: Facts, stamp: str) -> Iterator[Rendered]:
        """Give the backend among these objects this strategy and a stamp, or leave it out during a pull."""
        for each in objects:
            if each.ref != facts.names.backend:
                yield each
            elif self.pull is None:
                yield self._with_strategy(with_stamp(_as_it_runs(each, facts, stamp), stamp))

    def _with_strategy(self, backend: Rendered) -> Rendered:
        limits = SURGE if self.surge else REPLACE
        changes: Object = {"strategy": {"type": "RollingUpdate", "rollingUpdate": dict(limits)}}
        if self.awaits_answer:
            # Only the newest ReplicaSet gets this time, and the deadline has to be longer.
            changes |= {"minReadySeconds": MAX_INT32 - 1, "progressDeadlineSeconds": MAX_INT32}
        return replace(backend, object=backend.object | {"spec": backend.object["spec"] | changes})


def decide_rollout(facts: Facts, judgment: Judgment, plan: ServicePlan) -> Rollout:
    """Choose the strategy. One that would stop a working replica waits until its node has the new image."""
    rollout = _strategy(facts, judgment)
    pull = None if rollout.surge or isinstance(judgment.verdict, Failed) else pull_progress(facts, plan)
    return rollout if pull is None else replace(rollout, pull=pull, requeue_after=JOB_DELAY)


def _strategy(facts: Facts, judgment: Judgment) -> Rollout:
    backend = judgment.backend
    verdict = judgment.verdict
    rollout = _by_room(facts, backend)
    update = facts.update
    may_overlap = can_overlap(facts.plan, facts.engines, facts.usage.nodes)
    if update is None or not update.runs_successor or not backend.serving or isinstance(verdict, Serving):
        return replace(rollout, surge=rollout.surge and may_overlap)
    is_new = judgment.stamp != facts.live_stamp
    has_begun_to_replace = backend.deployment is not None and not surges(backend.deployment)
    if is_new:
        # A Pod that fits no node can't land on the old replica's shared device either.
        surge = may_overlap or bool(facts.update_fit.shortage)
    elif has_begun_to_replace:
        surge = rollout.surge and may_overlap
    else:
        surge = rollout.surge or not _stop_helps(facts, update, verdict)
    return replace(rollout, surge=surge, awaits_answer=judgment.probe.purpose is Mode.PROVE)


def quick_removals(facts: Facts, writes: Sequence[Write]) -> Iterator[Write]:
    """Yield the deletions that free the accelerators of abandoned Pods, which have no requests to drain.

    They go before the write of the Deployment, because a kubelet may not shorten a drain that has begun.
    """
    is_replaced = any(write.ref == facts.plan.names.backend for write in writes)
    for pod in facts.abandoned:
        drains = (metadata_of(pod).get("deletionGracePeriodSeconds") or 0) > SHORTEST_GRACE
        if drains or (is_replaced and not deleting(pod)):
            ref = ObjectRef(PODS, key_of(pod))
            yield Write(Verb.DELETE_NOW, ref, StepReason.DELETE_FAILING_POD, pod, optional=True)


def _as_it_runs(backend: Rendered, facts: Facts, stamp: str) -> Rendered:
    """Go back to the very template of a replica that has run since before an upgrade, so that it stays."""
    good = facts.update.good if facts.update else None
    if good is None or stamp != good.stamp:
        return backend
    if stamp == facts.live_stamp or not facts.stamped_pods(stamp):
        return backend
    deployment = deepcopy(backend.object)
    for container in template_of(deployment)["spec"].get("initContainers", ()):
        container["image"] = good.agent_images.get(container["name"], container["image"])
    running = facts.stamped_pods(stamp)[0]["spec"]
    restore_running_reader(template_of(deployment)["spec"], running)
    restore_bytecode_folder(template_of(deployment)["spec"], running, facts.plan)
    if good.waits_long:
        restore_long_wait(template_of(deployment)["spec"])
    return replace(backend, object=deployment)


def _stop_helps(facts: Facts, update: Update, verdict: StartVerdict | None) -> bool:
    if update.spares_replicas(is_busy=facts.is_busy):
        return False  # a revision that has failed doesn't get a working replica's place again
    match verdict:
        case Waiting():
            return facts.update_fit.room_can_be_made
        case Progressing():
            return facts.volume_contested
    return False


def _by_room(facts: Facts, backend: BackendState) -> Rollout:
    """Surge, unless the rollout in progress has no room for it or no replica to protect."""
    if any(map(active, facts.abandoned)) and not backend.serving:
        return Rollout(surge=False)
    if backend.deployment is None or not backend.rolling:
        return Rollout(surge=True)
    if not surges(backend.deployment) or not backend.serving:
        return Rollout(surge=False)
    pods = [pod for pod in facts.pods if names.LABEL_RUNTIME in labels_of(pod)]
    blocked = min(_blocked_since(facts, backend.deployment, list(filter(active, pods))), default=None)
    if blocked is None or is_node_coming(facts.pod_wait):
        return Rollout(surge=True)
    # The room of a Pod that is leaving, or has just left, may be all that the new one needs.
    freed = [end + TERMINATION_TIMEOUT for end in filter(None, map(deleted_at, pods))]
    deadline = max(blocked, facts.replica_removed or blocked, *freed) + PLACEMENT_TIMEOUT
    remaining = (deadline - facts.now).total_seconds()
    return Rollout(surge=True, requeue_after=remaining) if remaining > 0 else Rollout(surge=False)


def unused_claim_templates(facts: Facts) -> Iterator[Obsolete]:
    """The templates of former specs, once no ReplicaSet can need them for a new Pod."""
    templates = [ref for ref in facts.objects if ref.resource == CLAIM_TEMPLATES]
    if not templates or (backend := facts.backend).rolling:
        return
    used = set(map(claimed_template, (backend.deployment or {}, *filter(active, facts.pods))))
    for ref in templates:
        if ref.key.name not in used and ref not in facts.plan.wanted():
            yield Obsolete(ref, StepReason.DEVICE_CLAIM)


def _blocked_since(facts: Facts, deployment: Object, pods: list[Object]) -> Iterator[datetime]:
    """Since when each obstacle exists: a full quota, a Pod without a node, or a volume on another node."""
    failure = condition_of(deployment, "ReplicaFailure")
    if failure.get("status") == "True" and is_quota_full(str(failure.get("message"))):
        yield datetime.fromisoformat(failure.get("lastTransitionTime") or facts.now.isoformat())
    for pod in pods:
        # A Pod gets its address only after its volumes are mounted.
        if not node_of([pod]) or (facts.volume_contested and not ip_of(pod)):
            yield created_at(pod, facts.now)

"""The Deployment controller, with its ReplicaSets."""

from __future__ import annotations

import hashlib
import json
import math
from collections.abc import Callable
from dataclasses import dataclass, field

from noctaya_operator.kube.objects import Object
from noctaya_operator.kube.resources import DEPLOYMENTS

from world.kubernetes.admission import Forbidden, create_pod
from world.kubernetes.state import Pod, State, condition, new_condition
from world.machine import moment_of, monotonic

_HASH = "pod-template-hash"


@dataclass(eq=False)
class _ReplicaSet:
    name: str
    digest: str
    template: Object
    size: int = 0
    pods: list[Pod] = field(default_factory=list)
    refusal: str = ""
    pause: float = 0
    retry_at: float = 0
    min_ready_seconds: int = 0
    proven: int = 0
    """The Pods that have been ready for that long."""

    @property
    def available(self) -> int:
        return min(self.size, self.proven)


@dataclass
class _Rollout:
    sets: list[_ReplicaSet] = field(default_factory=list)
    """The newest is the last."""
    progress: tuple[int, ...] = (0, 0, 0)
    progressed_at: float = 0
    is_complete: bool = False
    settled: list[Object] = field(default_factory=list)
    """The objects of the last look, if it found nothing to wait for."""


class Deployments:
    def __init__(self, state: State) -> None:
        self._state = state
        self._rollouts: dict[str, _Rollout] = {}

    def sync(self) -> None:
        for deployment in self._state.store.all(DEPLOYMENTS):
            if "spec" not in deployment:
                continue  # it stands for a program that runs outside the simulated nodes
            if "deletionTimestamp" not in deployment["metadata"]:
                self._sync(deployment, self._rollouts.setdefault(deployment["metadata"]["uid"], _Rollout()))

    def _sync(self, deployment: Object, rollout: _Rollout) -> None:
        seen = [deployment, *(pod.stored for pod in self._state.pods_of(deployment))]
        if seen == rollout.settled:
            return
        _follow_template(deployment, rollout)
        rollout.sets[-1].min_ready_seconds = deployment["spec"].get("minReadySeconds", 0)
        for each in rollout.sets:
            ready = [pod for pod in each.pods if pod.is_ready]
            each.proven = sum(self._state.is_due(_ready_since(pod) + each.min_ready_seconds) for pod in ready)
        sizes = [each.size for each in rollout.sets]
        if deployment["spec"]["strategy"].get("type") == "Recreate":
            _recreate(deployment["spec"], rollout.sets, self._state.pods_of(deployment))
        else:
            _resize(deployment["spec"], rollout.sets)
        for replica_set in rollout.sets:
            self._fill(deployment, replica_set)
        self._state.put(DEPLOYMENTS, deployment["metadata"], status=self._status(deployment, rollout))
        if sizes != [each.size for each in rollout.sets]:
            self._state.stale.set()
        elif rollout.is_complete and not rollout.sets[-1].refusal:
            rollout.settled = seen

    def _fill(self, deployment: Object, replica_set: _ReplicaSet) -> None:
        pods = replica_set.pods = sorted((pod for pod in replica_set.pods if pod.is_active), key=_worth)
        while len(pods) > replica_set.size:
            self._state.delete_pod(pods.pop(0))
        if len(pods) < replica_set.size and not self._state.is_due(replica_set.retry_at):
            return
        replica_set.refusal = ""
        while len(pods) < replica_set.size:
            metadata = replica_set.template["metadata"]
            labels = metadata["labels"] | {_HASH: replica_set.digest}
            template = replica_set.template | {"metadata": metadata | {"labels": labels}}
            reference = {"apiVersion": "apps/v1", "kind": "ReplicaSet", "controller": True}
            reference |= {"name": replica_set.name, "uid": f"uid-{replica_set.name}"}
            try:
                pods.append(create_pod(self._state, template, owner=deployment, reference=reference))
            except Forbidden as error:
                replica_set.refusal = str(error)
                replica_set.pause = 2 * replica_set.pause or self._state.replica_set_backoff
                replica_set.retry_at = monotonic() + replica_set.pause
                self._state.is_due(replica_set.retry_at)
                return
        replica_set.pause = replica_set.retry_at = 0

    def _status(self, deployment: Object, rollout: _Rollout) -> Object:
        counts = {
            "replicas": sum(len(each.pods) for each in rollout.sets),
            "updatedReplicas": len(rollout.sets[-1].pods),
            "readyReplicas": sum(pod.is_ready for each in rollout.sets for pod in each.pods),
            "availableReplicas": sum(each.available for each in rollout.sets),
        }
        conditions = [self._progressing(deployment, rollout, counts)]
        if refusals := [each.refusal for each in rollout.sets if each.refusal]:
            details = {"reason": "FailedCreate", "message": refusals[-1]}
            conditions.append(new_condition(deployment, "ReplicaFailure", True, **details))
        status = {"observedGeneration": deployment["metadata"]["generation"], "conditions": conditions}
        return status | {name: number for name, number in counts.items() if number}

    def _progressing(self, deployment: Object, rollout: _Rollout, counts: dict[str, int]) -> Object:
        """The deadline counts only during a rollout, and not when a complete Deployment is scaled."""
        spec = deployment["spec"]
        updated = counts["updatedReplicas"]
        progress = (updated, counts["readyReplicas"], updated - counts["replicas"])
        if any(now > before for now, before in zip(progress, rollout.progress, strict=True)):
            rollout.progressed_at = monotonic()
        rollout.progress = progress
        rollout.is_complete |= set(counts.values()) == {spec.get("replicas", 1)}
        if rollout.is_complete:
            holds, reason, words = True, "NewReplicaSetAvailable", "has successfully progressed"
        elif self._state.is_due(rollout.progressed_at + spec["progressDeadlineSeconds"]):
            holds, reason, words = False, "ProgressDeadlineExceeded", "has timed out progressing"
        else:
            holds, reason, words = True, "ReplicaSetUpdated", "is progressing"
        message = f'ReplicaSet "{rollout.sets[-1].name}" {words}.'
        return new_condition(deployment, "Progressing", holds, reason=reason, message=message)


def _follow_template(deployment: Object, rollout: _Rollout) -> None:
    template = deployment["spec"]["template"]
    if rollout.sets and rollout.sets[-1].template == template:
        return
    digest = hashlib.sha256(json.dumps(template, sort_keys=True).encode()).hexdigest()[:10]
    sets = {each.digest: each for each in rollout.sets if each.size}
    new = sets.pop(digest, _ReplicaSet(f"{deployment['metadata']['name']}-{digest}", digest, template))
    rollout.sets = [*sets.values(), new]
    rollout.is_complete = False
    rollout.progressed_at = monotonic()


def _recreate(spec: Object, sets: list[_ReplicaSet], pods: list[Pod]) -> None:
    *old, new = sets
    for each in old:
        each.size = 0
    if all(pod.has_ended or pod.labels[_HASH] == new.digest for pod in pods):
        new.size = spec.get("replicas", 1)


def _resize(spec: Object, sets: list[_ReplicaSet]) -> None:
    """Take one step of a rolling update."""
    *old, new = sets
    desired = spec.get("replicas", 1)
    limits = spec["strategy"]["rollingUpdate"]
    most = desired + _number(limits["maxSurge"], desired, math.ceil)
    least = max(0, desired - _number(limits["maxUnavailable"], desired, math.floor))
    new.size = min(desired, new.size + max(0, most - sum(each.size for each in sets)))
    spare = sum(each.size for each in old) + new.available - least
    if spare <= 0:
        return
    for each in old:
        unready = min(spare, each.size - each.available)
        each.size -= unready
        spare -= unready
    for each in old:
        each.size -= min(each.size, max(0, sum(other.available for other in sets) - least))


def _number(limit: int | str, desired: int, rounded: Callable[[float], int]) -> int:
    return limit if isinstance(limit, int) else rounded(desired * int(limit.rstrip("%")) / 100)


def _ready_since(pod: Pod) -> float:
    return moment_of(condition(pod.stored, "Ready")["lastTransitionTime"])


def _worth(pod: Pod) -> tuple[object, ...]:
    cost = int(pod.annotations.get("controller.kubernetes.io/pod-deletion-cost", 0))
    return pod.node is not None, pod.phase == "Running", pod.is_ready, cost, -pod.number

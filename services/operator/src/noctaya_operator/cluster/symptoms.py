"""What the backend's Deployment, Pods and claim say about why it is not ready, in one reason.

The reasons and their precedence are contract; the lowest one over all Pods counts, ties are broken by the
message, so the same cluster always gives the same answer. Messages hold nothing that changes by itself, such
as a growing back-off: each change would be a write of the status.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Final, NamedTuple

from noctaya_api import names
from noctaya_api.conditions import ObservationReason
from noctaya_core.cluster.pull_failure import (
    FOR_THE_NODES,
    OTHER_PROCESSOR,
    OURS,
    is_for_other_processor,
    pull_failure,
)
from noctaya_core.cluster.quotas import exceeded_quota
from noctaya_core.standby.problems import LOCKS_VOLUME

from noctaya_operator.kube.objects import Object, condition_holds, condition_of, key_of
from noctaya_operator.kube.pods import (
    INIT,
    MAIN,
    container_status,
    container_statuses,
    node_of,
    state_of,
    template_of,
)
from noctaya_operator.object_names import ObjectNames
from noctaya_operator.render.pod_parts import CACHE_VOLUME

_ORDER: Final = {reason: number for number, reason in enumerate(ObservationReason)}
RESTARTS: Final = 2
"""Restarts from which a container counts as failing even between two crashes."""
_CREATION_ERRORS: Final = frozenset(
    {"CreateContainerConfigError", "CreateContainerError", "RunContainerError"}
)
_POD: Final = re.compile(r'^pods "[^"]*" is forbidden: ')
_QUOTA: Final = re.compile(r"failed quota: (?P<quota>[^:]+): must specify (?P<what>.*)", re.DOTALL)
_POD_SECURITY: Final = re.compile(
    r'violates PodSecurity "(?P<level>[^":]*)[^"]*":?\s*(?P<what>.*)', re.DOTALL
)
_HOST_PATH_REMEDY: Final = (
    "host paths (cache.strategy HostPath, Ascend drivers) need a namespace that enforces privileged; or set "
    "cache.strategy to NodeLocalPVC, SharedPVC or None"
)
_VOLUME_ADVICE: Final = (
    " A volume ties the Pod to one node or zone. If the cache is where no accelerator is, set "
    "the runtime's accelerator.nodeSelector, use a StorageClass with WaitForFirstConsumer, and "
    "create the service again with a new cache."
)
_LOCKS_REMEDY: Final = (
    "the device locks of scaling.standby are a host path, which needs a namespace that enforces privileged; "
    "or remove scaling.standby"
)
_LEVEL_REMEDY: Final = (
    "set podSecurity.level of the InferenceRuntime to restricted, and runAsUser if its image starts as "
    "root, or let the namespace enforce baseline"
)
_QUOTA_REMEDY: Final = (
    "set resources.cpu, resources.cpuLimit and resources.memory of the service, or give the namespace a "
    "LimitRange with defaults"
)


class Finding(NamedTuple):
    """One observation; the lesser one is the more urgent."""

    rank: int
    message: str
    reason: ObservationReason
    for_clients: str
    """The message without the names of pools, queues and nodes, which a wait may quote."""

    @property
    def hard(self) -> bool:
        """Whether it needs a repair, and not only time."""
        return self.reason.hard

    def with_remark(self, remark: str) -> Finding:
        """Add a clause that clients may read too."""
        return finding(self.reason, f"{self.message}; {remark}", f"{self.for_clients}; {remark}")


def finding(reason: ObservationReason, message: str, for_clients: str = "") -> Finding:
    """An observation with its rank."""
    return Finding(rank=_ORDER[reason], message=message, reason=reason, for_clients=for_clients or message)


@dataclass(frozen=True, kw_only=True)
class BackendState:
    """The backend as the caches show it."""

    names: ObjectNames
    deployment: Object | None
    pods: Sequence[Object]
    """Active Pods of the runtime in use."""
    claim: Object | None
    storage_classes: Mapping[str, bool] | None
    """Names of the classes, and whether each is the default; None when they can't be read."""
    started: int = 0
    """Pods whose engine has loaded a model, also of a runtime that is no longer in use, and also while a
    probe fails: they have requests in flight."""
    answering: int | None = None
    """Ready Pods that clients may reach, while an update keeps them from others."""

    @property
    def desired(self) -> int:
        """Replicas the Deployment is to have."""
        return _count(self.deployment, "spec", "replicas")

    @property
    def replicas(self) -> int:
        """Replicas it has."""
        return _count(self.deployment, "status", "replicas")

    @property
    def ready(self) -> int:
        """Replicas that take requests."""
        ready = _count(self.deployment, "status", "readyReplicas")
        return ready if self.answering is None else min(ready, self.answering)

    @property
    def rolling(self) -> bool:
        """Whether it still has Pods of a former template."""
        return self.replicas > _count(self.deployment, "status", "updatedReplicas")

    @property
    def claim_names(self) -> list[str]:
        """The claims that its template mounts."""
        volumes = (template_of(self.deployment).get("spec") or {}).get("volumes") or ()
        claims = [(volume.get("persistentVolumeClaim") or {}).get("claimName") for volume in volumes]
        return list(filter(None, claims))

    @property
    def may_use_claim(self) -> bool:
        """Whether its template mounts the service's own claim, or Pods of a former template remain."""
        return self.rolling or self.names.cache_claim.key.name in self.claim_names

    @property
    def serving(self) -> int:
        """Replicas that must not be stopped for something that can wait."""
        return max(self.ready, self.started)

    @property
    def trying(self) -> bool:
        """Whether an engine runs, or has just ended and is started again: it may load this time."""
        engines = [container_status(pod, names.CONTAINER_SERVING) for pod in self.pods]
        # A kubelet may show a container as terminated for the whole of its back-off.
        return any(
            _runs(status) or (state_of(status, "terminated") and status.get("restartCount", 0) < RESTARTS)
            for status in engines
        )

    @property
    def present(self) -> bool:
        """Whether there is anything of a backend."""
        return self.replicas > 0 or self.ready > 0 or bool(self.pods)

    @property
    def busy(self) -> bool:
        """Whether a replica runs or is wanted."""
        return self.present or self.desired > 0


def backend_symptom(state: BackendState, of_pods: Iterable[Finding]) -> Finding:
    """Find the most urgent among the symptoms of the Deployment, the claim and the Pods."""
    found = min([*_of_deployment(state), *_of_claim(state), *of_pods], default=None)
    name, progress = state.names.backend.key.name, condition_of(state.deployment, "Progressing")
    stalled = progress.get("status") == "False" and progress.get("reason") == "ProgressDeadlineExceeded"
    if stalled and state.present:
        cause = f": {found.message}" if found is not None and found.hard else ""
        message = f"Deployment {name} made no progress within its deadline{cause}"
        return finding(ObservationReason.PROGRESS_DEADLINE_EXCEEDED, message)
    return found or finding(ObservationReason.ACTIVATING, f"Deployment {name} has no Pod yet")


def pod_symptom(pod: Object, *, container: str = names.CONTAINER_SERVING, advises: bool = True) -> Finding:
    """Read an active Pod with this main container. `advises` adds general advice on a volume's node."""
    name = key_of(pod).name
    if condition_holds(pod, "Ready"):
        # What once went wrong is over.
        return finding(ObservationReason.STARTING, f"Pod {name} is ready")
    found = list(_of_container(pod, container_status(pod, container), init=False))
    for status in container_statuses(pod, INIT):
        found += _of_container(pod, status, init=True)
    scheduled = condition_of(pod, "PodScheduled")
    if scheduled.get("status") == "False" and scheduled.get("reason") == "Unschedulable":
        why = scheduled.get("message") or "no node fits"
        if advises and re.search("volume node affinity conflict|PersistentVolume's node affinity", why):
            why += _VOLUME_ADVICE
        found.append(finding(ObservationReason.SCHEDULING_DELAYED, f"Pod {name} can't be scheduled: {why}"))
    found.append(finding(ObservationReason.STARTING, f"Pod {name} is being started{_failing_sidecars(pod)}"))
    return min(found)


def unreported(pod: Object) -> bool:
    """Whether the control plane has marked a Pod unready. A kubelet would also update ContainersReady."""
    ready = condition_of(pod, "Ready")
    gated = ready.get("reason") == "ReadinessGatesNotReady"
    return ready.get("status") == "False" and condition_holds(pod, "ContainersReady") and not gated


def _failing_sidecars(pod: Object) -> str:
    """Containers that keep a Pod from getting ready, as the end of a message."""
    reasons = {
        entry.get("name"): (state_of(entry, "waiting") or {}).get("reason")
        for entry in container_statuses(pod, MAIN)
    }
    return "".join(
        f"; container {name} waits with {reason}"
        for name, reason in reasons.items()
        if reason not in (None, "ContainerCreating", "PodInitializing")
    )


def _of_deployment(state: BackendState) -> Iterator[Finding]:
    failure = condition_of(state.deployment, "ReplicaFailure")
    if failure.get("status") != "True" or state.desired == 0:
        return
    if state.ready >= state.desired and not state.rolling:
        return
    cause = str(failure.get("message") or failure.get("reason") or "the API server refused its Pods")
    reason, message = refusal(cause)
    yield finding(reason, f"Pods of Deployment {state.names.backend.key.name} can't be created: {message}")


def _of_claim(state: BackendState) -> Iterator[Finding]:
    claim, classes = state.claim, state.storage_classes
    if classes is None or not (state.desired or state.pods):
        return
    volumes = (template_of(state.deployment).get("spec") or {}).get("volumes") or ()
    cache: Object = next((volume for volume in volumes if volume["name"] == CACHE_VOLUME), {})
    if "ephemeral" in cache:
        wanted = cache["ephemeral"]["volumeClaimTemplate"]["spec"].get("storageClassName")
        if wanted not in classes and not all(node_of([pod]) for pod in state.pods):
            why = f"each replica's volume needs the StorageClass {wanted}, which does not exist"
            yield finding(ObservationReason.STORAGE_CLASS_MISSING, why)
    if claim is None or (cache and "persistentVolumeClaim" not in cache):
        return
    if state.ready:  # a Pod that serves has its volume: what was wrong with the claim is over (O7)
        return
    if (claim.get("status") or {}).get("phase") != "Pending":
        return
    spec, name = claim.get("spec") or {}, key_of(claim).name
    wanted = spec.get("storageClassName")
    if wanted is None and not any(classes.values()):
        why = "names no StorageClass and the cluster has no default one; set cache.storageClassName"
        yield finding(ObservationReason.STORAGE_CLASS_MISSING, f"claim {name} {why}")
    elif wanted and wanted not in classes and not spec.get("volumeName"):
        why = f"waits for the StorageClass {wanted}, which does not exist"
        yield finding(ObservationReason.STORAGE_CLASS_MISSING, f"claim {name} {why}")


def _of_container(pod: Object, status: Mapping[str, Any], *, init: bool) -> Iterator[Finding]:
    name, container = key_of(pod).name, str(status.get("name"))
    trouble = ""
    if (why := pull_failure(state_of(status, "waiting") or {}, container=container)) is not None:
        trouble = f"can't be pulled{why}"
    elif container in OURS and is_for_other_processor(status):
        trouble = f"can't run: {OTHER_PROCESSOR}; {FOR_THE_NODES}"
    if trouble:
        containers = (pod.get("spec") or {}).get("containers") or ()
        images = {entry.get("name"): entry.get("image") for entry in containers}
        image = images.get(container) or status.get("image") or "its image"
        message = f"image {image} of container {container} in Pod {name} {trouble}"
        yield finding(ObservationReason.IMAGE_PULL_FAILED, message)
    for reason, symptom in _symptoms(status, init=init):
        yield finding(reason, f"{'init ' if init else ''}container {container} of Pod {name} {symptom}")


def _symptoms(status: Mapping[str, Any], *, init: bool) -> Iterator[tuple[ObservationReason, str]]:
    waiting = state_of(status, "waiting") or {}
    last = state_of(status, "terminated") or state_of(status, "terminated", "lastState") or {}
    code, restarts = last.get("exitCode"), status.get("restartCount")
    ending = f" (last exit code {code})" if isinstance(code, int) else ""
    restarted = isinstance(restarts, int) and restarts >= RESTARTS
    reason, cause = waiting.get("reason"), str(waiting.get("message") or waiting.get("reason"))
    if init:
        if reason == "CrashLoopBackOff" or (restarted and not _runs(status) and code != 0):
            yield ObservationReason.INIT_CONTAINER_FAILED, f"fails{ending}"
        elif reason in _CREATION_ERRORS:
            yield ObservationReason.INIT_CONTAINER_FAILED, f"can't be created: {cause}"
        return
    ending += "; see its previous log"
    if last.get("reason") == "OOMKilled":
        yield ObservationReason.OOM_KILLED, "ran out of memory; raise resources.memory"
    if reason == "CrashLoopBackOff":
        yield ObservationReason.CRASH_LOOP_BACK_OFF, f"keeps crashing{ending}"
    elif reason in _CREATION_ERRORS and "runAsNonRoot" in cause:
        remedy = "set podSecurity.runAsUser of the InferenceRuntime to a user that can run its image"
        yield ObservationReason.POD_SECURITY_DENIED, f"can't be created: {cause}; {remedy}"
    elif reason in _CREATION_ERRORS:
        yield ObservationReason.CRASH_LOOP_BACK_OFF, f"can't be created: {cause}"
    if restarted:
        yield ObservationReason.CONTAINER_RESTARTING, f"was restarted repeatedly{ending}"
    if _runs(status) and not status.get("ready"):
        yield ObservationReason.MODEL_LOADING, "runs and is not ready yet"


def _count(obj: Object | None, part: str, field: str) -> int:
    section = (obj or {}).get(part)
    value = section.get(field) if isinstance(section, Mapping) else None
    return value if isinstance(value, int) else 0


def _runs(status: Mapping[str, Any]) -> bool:
    return state_of(status, "running") is not None


def refusal(message: str, *, is_engine: bool = True) -> tuple[ObservationReason, str]:
    """Reason and words for what the API server says when it does not create a Pod."""
    cause = _POD.sub("", message)  # each attempt has another Pod name
    if exceeded_quota(cause):
        return ObservationReason.QUOTA_EXCEEDED, cause
    if (wanting := _QUOTA.search(cause)) is not None:
        cause = f"the quota {wanting['quota']} of the namespace requires {wanting['what']}"
        return ObservationReason.QUOTA_EXCEEDED, f"{cause}; {_QUOTA_REMEDY}" if is_engine else cause
    found = _POD_SECURITY.search(cause)
    if found is None:
        return ObservationReason.ADMISSION_DENIED, cause
    level, what = found["level"], found["what"] or "the Pod as a whole"
    remedy = _HOST_PATH_REMEDY if "hostPath" in what else _LEVEL_REMEDY
    remedy = _LOCKS_REMEDY if f'"{LOCKS_VOLUME}"' in what else remedy
    cause = f"the namespace enforces Pod Security {level!r}, which forbids {what}"
    helps = is_engine or "hostPath" in what  # the runtime's settings reach only the engine
    return ObservationReason.POD_SECURITY_DENIED, f"{cause}; {remedy}" if helps else cause

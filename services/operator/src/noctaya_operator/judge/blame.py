"""What a failed start may be blamed on, among the things that can be made again.

The verdict is about a revision, which serves as soon as one replica does. A repair is also for the replica
that fails beside it, so this module reads the same crashes Pod by Pod.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime
from enum import Flag, auto
from typing import Final

from noctaya_api import names
from noctaya_api.v1alpha1.llmservice_status import ActivationOutcome

from noctaya_operator.judge.activation_record import records_of
from noctaya_operator.judge.engine_failure import PERMANENT, failed_to_start, last_crash
from noctaya_operator.judge.pod_wait import created_at
from noctaya_operator.judge.state import backend_state
from noctaya_operator.kube.objects import Object, key_of, time_of
from noctaya_operator.kube.pods import container_status, is_ready, node_of, state_of
from noctaya_operator.plan.download import completion_time
from noctaya_operator.snapshot import Snapshot

_GAVE_UP: Final = 15
"""The agent's exit code when the weights have not appeared."""


class Suspect(Flag):
    """What may have made a start fail."""

    NOTHING = 0
    EMPTY_CACHE = auto()
    WEIGHTS = auto()
    KERNELS = auto()
    NODE = auto()


_BY_CAUSE: Final[Mapping[str | None, Suspect]] = {
    None: Suspect.WEIGHTS | Suspect.KERNELS | Suspect.NODE,
    "BrokenWeights": Suspect.WEIGHTS,
    "MissingWeights": Suspect.WEIGHTS,
    "UnknownArchitecture": Suspect.WEIGHTS,
    "AcceleratorInUse": Suspect.NODE,
    "AcceleratorTooOld": Suspect.NODE,
    "NoAccelerator": Suspect.NODE,
    "OtherProcessor": Suspect.NODE,
}
"""Every other known cause lies in the settings."""


@dataclass(frozen=True, kw_only=True)
class Blame:
    """One replica that has failed to start."""

    node: str
    suspects: Suspect
    may_pass: bool = False
    """Whether the kubelet's first restart may still overcome it."""


def blame(snapshot: Snapshot, pods: Sequence[Object]) -> Blame | None:
    """Judge the failed start among these Pods; None if there is none, or if a rollback answers it."""
    for pod in filter(misses_weights, pods):
        if is_after_download(pod, snapshot):
            return Blame(node=node_of([pod]), suspects=Suspect.EMPTY_CACHE)

    said = snapshot.failure
    if said is None or can_roll_back(snapshot):
        return None
    failed = [pod for pod in pods if key_of(pod).name == said.pod and failed_to_start(pod)]
    if (crash := last_crash(failed)) is None:
        return None
    suspects = _BY_CAUSE.get(said.cause, Suspect.NOTHING)
    if not has_served(snapshot):
        suspects &= Suspect.WEIGHTS
    may_pass = crash.is_first and said.cause not in PERMANENT
    return Blame(node=node_of(failed), suspects=suspects, may_pass=may_pass)


def misses_weights(pod: Object) -> bool:
    """Tell whether a Pod has looked for the weights in vain.

    Only the exit code shows that: while the kubelet pulls the engine's image, a wait seems to go on.
    """
    status = container_status(pod, names.CONTAINER_WAIT_FOR_PREWARM)
    end = state_of(status, "terminated") or state_of(status, "terminated", "lastState") or {}
    return end.get("exitCode") == _GAVE_UP


def is_after_download(pod: Object, snapshot: Snapshot) -> bool:
    """Tell whether the download was complete when a Pod was created."""
    done = completion_time(snapshot.job)
    return done is not None and created_at(pod, snapshot.now) >= done


def can_roll_back(snapshot: Snapshot) -> bool:
    """Tell whether a new revision runs, and the last good one can take its place."""
    update = snapshot.update
    return update is not None and update.runs_successor and update.good_plan is not None


def has_served(snapshot: Snapshot) -> bool:
    """Tell whether the planned revision has served. Without an update policy, any earlier start counts."""
    if snapshot.update is not None:
        return snapshot.update.runs_good
    backend = backend_state(snapshot)
    if backend.serving:
        return not backend.rolling
    return any(start.outcome is ActivationOutcome.SUCCEEDED for start in records_of(snapshot.status))


def last_load(snapshot: Snapshot) -> datetime | None:
    """Find when an engine last began to read the cache, and went on to serve; None if that is unknown."""
    starts = (each for each in records_of(snapshot.status) if each.outcome is ActivationOutcome.SUCCEEDED)
    times = [time_of(start.started) for start in starts if not start.resident]
    times += [created_at(pod, snapshot.now) for pod in filter(is_ready, snapshot.backend_pods)]
    return max(filter(None, times), default=None)

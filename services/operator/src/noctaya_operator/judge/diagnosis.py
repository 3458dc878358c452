"""One diagnosis for each Pod of the backend. The verdict, the finding and the blame all follow from these.

A verdict is about a revision, which serves as soon as one replica does. Blame is about one replica, since a
repair is also for the replica that fails beside it.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from datetime import datetime
from enum import Flag, auto
from typing import Final

from noctaya_api import names
from noctaya_api.v1alpha1.llmservice_status import ActivationOutcome, EngineFailure
from noctaya_core.engine.errors import CAUSES

from noctaya_operator.cluster.conditions import records_of
from noctaya_operator.cluster.crashes import Crash, creation_failure, failed_to_start, last_crash
from noctaya_operator.cluster.symptoms import Finding, pod_symptom
from noctaya_operator.facts.facts import Facts
from noctaya_operator.facts.pod_wait import cache_advice
from noctaya_operator.kube.objects import Object, created_at, key_of, time_of
from noctaya_operator.kube.pods import container_status, is_ready, node_of, state_of
from noctaya_operator.plan.download import completion_time

_GAVE_UP: Final = 15
"""The agent's exit code when the weights have not appeared."""
_PERMANENT: Final = frozenset(cause.name for cause in CAUSES if cause.permanent)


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
    "BrokenDriver": Suspect.NODE,
    "DriverTooOld": Suspect.NODE,
    "NoAccelerator": Suspect.NODE,
    "OtherProcessor": Suspect.NODE,
    # The revision has fitted before, so something else may occupy the memory. Only vLLM says that.
    "AcceleratorMemory": Suspect.NODE,
    "ContextTooLarge": Suspect.NODE,
    "HostMemory": Suspect.NODE,
}
"""Every other known cause lies in the settings."""


@dataclass(frozen=True, kw_only=True)
class Blame:
    """One replica that has failed to start."""

    node: str
    suspects: Suspect
    may_pass: bool = False
    """Whether the kubelet's first restart may still overcome it."""


@dataclass(frozen=True, kw_only=True)
class Diagnosis:
    """What is known of one active Pod."""

    pod: Object
    symptom: Finding
    """What Kubernetes shows. A hard one makes the service Degraded, and fails an update."""
    crash: Crash | None
    """The last end of its engine, unless that has loaded since."""
    said: EngineFailure | None
    """What the engine has logged, if that crash is the service's latest."""
    is_hopeless: bool
    """Whether it has failed to start for a cause that a restart would meet again."""
    came_early: bool
    """Whether it has looked for the weights in vain, because their download was not complete."""
    blame: Blame | None
    """What a repair could make again; None if no start has failed, or if a rollback answers that."""


def diagnose(pod: Object, facts: Facts) -> Diagnosis:
    """Diagnose one active Pod."""
    crash = last_crash([pod])
    said = facts.failure if facts.failure and facts.failure.pod == key_of(pod).name else None
    is_hopeless = said is not None and said.cause in _PERMANENT and failed_to_start(pod)
    misses_weights = _misses_weights(pod)
    downloaded = completion_time(facts.job) if misses_weights else None
    found_empty_cache = downloaded is not None and created_at(pod, facts.now) >= downloaded

    blame = None
    if found_empty_cache:
        blame = Blame(node=node_of([pod]), suspects=Suspect.EMPTY_CACHE)
    elif (cause := creation_failure(pod)) and not facts.can_roll_back:
        blame = Blame(node=node_of([pod]), suspects=_suspects(cause.name, facts))
    elif crash and said and failed_to_start(pod) and not facts.can_roll_back:
        suspects = _suspects(said.cause, facts)
        blame = Blame(node=node_of([pod]), suspects=suspects, may_pass=crash.is_first and not is_hopeless)
    return Diagnosis(
        pod=pod,
        symptom=pod_symptom(pod, advises=not cache_advice(facts)),
        crash=crash,
        said=said,
        is_hopeless=is_hopeless,
        came_early=misses_weights and not found_empty_cache,
        blame=blame,
    )


def blame_among(pods: Iterable[Diagnosis]) -> Blame | None:
    """Pick the failed start to repair. An empty cache goes first."""
    blames = (each.blame for each in pods if each.blame)
    return min(blames, key=lambda blame: Suspect.EMPTY_CACHE not in blame.suspects, default=None)


def has_served(facts: Facts) -> bool:
    """Tell whether the planned revision has served. Without an update policy, any earlier start counts."""
    if facts.update is not None:
        return facts.update.runs_good
    backend = facts.backend
    if backend.serving:
        return not backend.rolling
    return any(start.outcome is ActivationOutcome.SUCCEEDED for start in records_of(facts.status))


def last_load(facts: Facts) -> datetime | None:
    """Find when an engine last began to read the cache, and went on to serve; None if that is unknown."""
    starts = (each for each in records_of(facts.status) if each.outcome is ActivationOutcome.SUCCEEDED)
    times = [time_of(start.started) for start in starts if not start.resident]
    times += [created_at(pod, facts.now) for pod in filter(is_ready, facts.backend_pods)]
    return max(filter(None, times), default=None)


def _suspects(cause: str | None, facts: Facts) -> Suspect:
    suspects = _BY_CAUSE.get(cause, Suspect.NOTHING)
    return suspects if has_served(facts) else suspects & Suspect.WEIGHTS


def _misses_weights(pod: Object) -> bool:
    """Tell whether a Pod has looked for the weights in vain.

    Only the exit code shows that: while the kubelet pulls the engine's image, a wait seems to go on.
    """
    status = container_status(pod, names.CONTAINER_WAIT_FOR_PREWARM)
    end = state_of(status, "terminated") or state_of(status, "terminated", "lastState") or {}
    return end.get("exitCode") == _GAVE_UP

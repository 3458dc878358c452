"""What admission says about our Pods, from dry runs and from the controllers that create the Pods. Pure.

A dry run is made as the operator, and a policy may treat Kubernetes' controllers differently. So a dry run
alone changes only the status. Requests fail for a refusal only once a real Pod has met it.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Sequence
from typing import Final

from noctaya_api.conditions import ObservationReason
from noctaya_api.quantity import parse_quantity

from noctaya_operator.kube.objects import Object, condition_of, key_of, labels_of, owner_reference
from noctaya_operator.kube.pods import active, template_of
from noctaya_operator.render.common_metadata import recorded_metadata
from noctaya_operator.report.diagnose import refusal
from noctaya_operator.snapshot import PodRefusal, pods_of

ENGINE: Final = "engine"
DOWNLOAD: Final = "download"
GATEWAY: Final = "gateway"
SCALER: Final = "scaler"

_MESSAGE: Final = re.compile(r"the \w+'s Pod (is|would be) refused: ")
_EXCEEDED: Final = re.compile(r"requested: (?P<requested>\S+), used: \S+, limited: (?P<limited>\S+)")
_USED: Final = re.compile(r" used: \S+,(?= limited: )")


def trial_pod(workload: Object) -> Object:
    """Build the Pod of a stored Deployment or Job. It has an owner, because policies forbid bare Pods."""
    key, template = key_of(workload), template_of(workload)
    metadata = {
        **(template.get("metadata") or {}),
        "name": f"{key.name}-trial",
        "namespace": key.namespace,
        # Blocking would take a right to the owner's finalizers.
        "ownerReferences": [owner_reference(workload) | {"blockOwnerDeletion": False}],
    }
    # A running engine's template gets a new commonMetadata as soon as a policy denies a Pod.
    before, after = recorded_metadata(template).manifest(), recorded_metadata(workload).manifest()
    for field in before | after:
        others = (metadata.get(field) or {}).items() - before.get(field, {}).items()
        metadata[field] = after.get(field, {}) | dict(others)
    return {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": template.get("spec")}


def active_pods_of(workload: Object, pods: Sequence[Object]) -> list[Object]:
    """Select the active Pods of a Deployment or Job."""
    if workload["kind"] == "Job":
        return list(filter(active, pods_of(workload, pods)))
    selector = (workload["spec"].get("selector") or {}).get("matchLabels") or {}
    # The selector of the engines may also match the Pods of our Jobs.
    replicas = (pod for pod in pods if "batch.kubernetes.io/job-name" not in labels_of(pod))
    return [pod for pod in replicas if active(pod) and selector.items() <= labels_of(pod).items()]


def replica_failure(deployment: Object) -> str:
    """Read why a Deployment can't create a Pod that it needs; empty if it can."""
    failure = condition_of(deployment, "ReplicaFailure")
    fails = failure.get("status") == "True" and deployment.get("spec", {}).get("replicas") != 0
    return str(failure.get("message") or "") if fails else ""


def is_only_full(cause: str) -> bool:
    """Tell whether a quota refuses a Pod that would fit once other Pods have gone."""
    if (found := _EXCEEDED.search(cause)) is None:
        return "exceeded quota" in cause
    requested, limited = (dict(re.findall(r"([^,=]+)=([^,]+)", part)) for part in found.groups())
    try:
        return all(parse_quantity(requested[name]) <= parse_quantity(limited[name]) for name in limited)
    except (KeyError, ValueError):
        return True


def pod_refusal(part: str, *, foreseen: str, met: str, certain: bool, has_pods: bool) -> PodRefusal | None:
    """Judge one workload by the refusal that a dry run has `foreseen`, and the one that a real Pod has `met`.

    `certain` says that the dry run's answer is the same for every user.
    """
    if is_only_full(met) and (has_pods or part in {ENGINE, DOWNLOAD}):
        met = ""
    # `diagnose_backend` reports what only the engine's real Pods meet.
    if not foreseen and (not met or part == ENGINE):
        return None
    reason, cause = refusal(_USED.sub("", foreseen or met))
    if part != ENGINE and reason is not ObservationReason.ADMISSION_DENIED and "hostPath" not in cause:
        cause = cause.partition("; set ")[0]  # these settings reach only the engine
    return PodRefusal(
        reason=reason,
        message=f"the {part}'s Pod {'is' if met else 'would be'} refused: {cause}",
        blocks=not has_pods and (certain or bool(met)),
        fails_requests=not has_pods and bool(met) and part in {ENGINE, DOWNLOAD},
    )


def gravest(refusals: Iterable[PodRefusal | None]) -> PodRefusal | None:
    """Pick the refusal to report; of equal refusals, the first."""
    return max(filter(None, refusals), key=lambda each: (each.fails_requests, each.blocks), default=None)


def is_pod_refusal(message: str) -> bool:
    """Tell whether a condition's message comes from `pod_refusal`."""
    return _MESSAGE.match(message) is not None

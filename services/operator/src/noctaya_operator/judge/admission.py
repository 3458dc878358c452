"""The Pod of a dry run, the real Pods beside it, and the words for a refusal of either. Pure."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Final

from noctaya_api import names
from noctaya_api.conditions import ObservationReason
from noctaya_core.cluster.queues import Queue, queue_trouble

from noctaya_operator.cluster.symptoms import refusal
from noctaya_operator.facts.facts import Facts
from noctaya_operator.kube.objects import (
    Object,
    annotations_of,
    condition_of,
    key_of,
    labels_of,
    owner_reference,
)
from noctaya_operator.kube.pods import active, node_of, template_of
from noctaya_operator.render.common_metadata import recorded_metadata
from noctaya_operator.room.pods import describe, requests_of
from noctaya_operator.room.queues import is_under_volcano
from noctaya_operator.watched import pods_of

ENGINE: Final = "engine"
DOWNLOAD: Final = "download"
GATEWAY: Final = "gateway"
SCALER: Final = "scaler"

_USED: Final = re.compile(r" used: \S+,(?= limited: )")


@dataclass(frozen=True, kw_only=True)
class PodRefusal:
    """Why admission refuses one of our Pods, or would refuse it."""

    part: str
    """Whose Pod it is: the engine's, the download's, the gateway's or the scaler's."""
    reason: ObservationReason
    message: str
    is_real: bool
    """Whether a real Pod was refused, and not only a dry run."""
    blocks: bool
    """Whether no such Pod runs, and surely none can be created."""
    fails_requests: bool
    """Whether a real Pod was refused that requests wait for."""


def trial_name(workload: Object) -> str:
    """Name the Pod of a workload's dry runs."""
    return f"{key_of(workload).name}-trial"


def trial_pod(workload: Object) -> Object:
    """Build the Pod of a stored Deployment or Job. It has an owner, because policies forbid bare Pods."""
    key, template = key_of(workload), template_of(workload)
    metadata = {
        **(template.get("metadata") or {}),
        "name": trial_name(workload),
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


def describe_refusal(part: str, denial: str, *, is_real: bool) -> tuple[ObservationReason, str]:
    """Give a condition's reason and message for the API server's denial of a real Pod, or of a dry run."""
    reason, cause = refusal(_USED.sub("", denial), is_engine=part == ENGINE)
    return reason, refusal_message(part, cause, is_real=is_real)


def refusal_message(part: str, cause: str, *, is_real: bool) -> str:
    """Say that a real Pod is refused, or that the next one would be."""
    return f"the {part}'s Pod {'is' if is_real else 'would be'} refused: {cause}"


def named_queue(template: Object) -> str:
    """Read the Volcano queue that a Pod template names; empty for none."""
    return (
        annotations_of(template).get(names.ANNOTATION_VOLCANO_QUEUE, "") if is_under_volcano(template) else ""
    )


def queue_refusal(facts: Facts, template: Object, queues: Mapping[str, Queue]) -> PodRefusal | None:
    """Check the queue of the engine's template. The download runs in the same queue."""
    name = named_queue(template)
    is_running = bool(node_of(facts.backend_pods))
    unusable = queue_trouble(name, queues)
    requests = {
        resource: describe(resource, amount) for resource, amount in requests_of(template["spec"]).items()
    }
    # Only some of Volcano's plugins enforce a capability, so a real Pod has the last word on that.
    trouble = unusable if is_running else queue_trouble(name, queues, requests)
    if not trouble:
        return None
    pods = filter(active, [*facts.backend_pods, *facts.job_pods])
    is_real = bool(unusable) and any(not node_of([pod]) for pod in pods)
    return PodRefusal(
        part=ENGINE,
        reason=ObservationReason.QUEUE_REFUSED,
        message=refusal_message(ENGINE, str(trouble), is_real=is_real),
        is_real=is_real,
        blocks=not is_running,
        fails_requests=is_real and not is_running,
    )

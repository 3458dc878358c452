"""The writes that give restored objects back to their LLMService or LLMGateway.

A restore creates every object anew, without owner references. Kubernetes adopts ReplicaSets and their Pods by
their labels, and the operator adopts its objects likewise. KEDA and the Job controller adopt nothing.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Sequence
from typing import Final

from noctaya_api import names
from noctaya_api.conditions import StepReason

from noctaya_operator.cluster.drift import managers, owned_fields
from noctaya_operator.decide.writes import Verb, Write
from noctaya_operator.kube.objects import Object, annotations_of, key_of, labels_of, owner_reference
from noctaya_operator.kube.pods import finished
from noctaya_operator.kube.resources import HPAS, JOBS, PODS, PVCS
from noctaya_operator.object_names import ObjectNames, ObjectRef
from noctaya_operator.ownership import is_orphan_of, is_ownerless, merge_patch
from noctaya_operator.plan.prewarm import mentions
from noctaya_operator.render.agent_containers import STAGING
from noctaya_operator.render.pod_parts import CACHE_VOLUME

_JOB_NAME: Final = "batch.kubernetes.io/job-name"
_OUR_KEYS: Final = (
    f"f:{names.GROUP}/",
    f"f:{names.ANNOTATION_KEDA_PAUSED_REPLICAS}",
    f"f:{names.ANNOTATION_KEDA_FORCE_ACTIVATION}",
)
"""Prefixes of the labels and annotations that the operator sets and later removes."""


def adoption(ref: ObjectRef, live: Object, owner: Object, step: StepReason) -> Write:
    """Build the patch that makes `owner` the controller. `live` needs all its `managedFields`."""
    metadata: Object = {"ownerReferences": [owner_reference(owner)]}
    if ref.resource != JOBS and not owned_fields(live) and managers(live):
        metadata["managedFields"] = _with_our_fields(live)
    return Write(Verb.PATCH, ref, step, merge_patch(live, metadata))


def _with_our_fields(live: Object) -> list[Object]:
    """Take the fields over from the tool that restored an object, or no apply could remove a pause."""
    entries = [dict(entry) for entry in managers(live)]
    for entry in entries:
        fields = dict(entry.get("fieldsV1") or {})
        metadata = fields.get("f:metadata", {})
        if f"f:{names.LABEL_MANAGED_BY}" not in metadata.get("f:labels", ()):
            continue
        fields["f:metadata"] = {
            part: ours
            for part in ("f:labels", "f:annotations")
            if (
                ours := {
                    key: leaf for key, leaf in metadata.get(part, {}).items() if key.startswith(_OUR_KEYS)
                }
            )
        }
        if "f:spec" in fields:  # an apply that gave up the replicas would start a sleeping engine
            fields["f:spec"] = {key: inner for key, inner in fields["f:spec"].items() if key != "f:replicas"}
        entry.update(manager=names.FIELD_MANAGER, operation="Apply", fieldsV1=fields)
        break
    return entries


def leftovers(service: Object, hpa: Object | None, pods: Iterable[Object]) -> Iterator[Write]:
    """Yield the deletions of a restored HPA and of the restored Pods of Jobs.

    KEDA refuses a ScaledObject whose Deployment has such an HPA, and a finished Pod keeps its claim for ever.
    """
    name = key_of(service).name
    # KEDA copies the labels of the ScaledObject, but some versions keep their own managed-by.
    if hpa and is_ownerless(hpa) and labels_of(hpa).get(names.LABEL_LLMSERVICE) == name:
        ref = ObjectRef(HPAS, key_of(hpa))
        yield Write(Verb.DELETE, ref, StepReason.APPLY_SCALED_OBJECT, hpa, optional=True)
    named = ObjectNames(service=name, namespace=key_of(service).namespace)
    jobs = {ref.key.name for ref in named.all() if ref.resource == JOBS}
    for pod in pods:
        if labels_of(pod).get(_JOB_NAME) in jobs and finished(pod) and is_orphan_of(pod, service):
            ref = ObjectRef(PODS, key_of(pod))
            yield Write(Verb.DELETE, ref, StepReason.APPLY_PREWARM_JOB, pod, optional=True)


def leftover_claims(service: Object, claims: Iterable[Object], services: Sequence[Object]) -> Iterator[Write]:
    """Yield the deletions of restored claims that were to go with a replica's Pod.

    Kubernetes gives a Pod no such claim that the Pod doesn't own, and creates a new one once the name is
    free. A claim stays if it is a copy under another name, is retained, or is named by one of `services`.
    """
    name = key_of(service).name
    for claim in claims:
        if labels_of(claim).get(names.LABEL_REPLICA_CACHE) != name or not is_ownerless(claim):
            continue
        key = key_of(claim)
        is_of_a_pod = re.fullmatch(rf"{re.escape(name)}-[a-z0-9-]{{5,}}-({CACHE_VOLUME}|{STAGING})", key.name)
        is_named = any(mentions(each.get("spec"), key.name) for each in services)
        if is_of_a_pod and not is_named and names.ANNOTATION_RETAIN not in annotations_of(claim):
            yield Write(Verb.DELETE, ObjectRef(PVCS, key), StepReason.APPLY_CACHE_PVC, claim, optional=True)

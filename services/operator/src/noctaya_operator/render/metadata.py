"""Labels, selectors and the frame of every object.

Selectors can't be changed after creation: they are those of the v0.4 alpha, letter by letter, so that its
objects can be taken over.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Final

from noctaya_api import names

from noctaya_operator.kube.objects import Object
from noctaya_operator.object_names import ObjectRef
from noctaya_operator.plan.frontend import FrontendPlan

Labels = dict[str, str]
MARKS: Final = {
    "karpenter.sh/do-not-disrupt": "true",
    "cluster-autoscaler.kubernetes.io/safe-to-evict": "false",
}
SAFE_VOLUMES: Final = "cluster-autoscaler.kubernetes.io/safe-to-evict-local-volumes"
"""The Cluster Autoscaler evicts no Pod with a host path that this annotation does not name."""


def workload_labels(ref: ObjectRef, role: str, owner: str) -> Labels:
    """Labels of a Deployment or Job and its Pods. The label `role` names their owner."""
    return {names.LABEL_NAME: ref.key.name, names.LABEL_MANAGED_BY: names.MANAGED_BY, role: owner}


def backend_selector(plan: FrontendPlan) -> Labels:
    """Labels that find the backend's Pods, whatever their runtime. Claim, Job and Secret carry them too."""
    return workload_labels(plan.names.backend, names.LABEL_LLMSERVICE, plan.names.service)


def manifest(ref: ObjectRef, *, labels: Labels, annotations: Labels | None = None, **body: Any) -> Object:
    """One complete object. Its parts are copied, so that nothing is shared."""
    metadata = {"name": ref.key.name, "namespace": ref.key.namespace, "labels": dict(labels)}
    if annotations:
        metadata["annotations"] = dict(annotations)
    head = {"apiVersion": ref.resource.api_version, "kind": ref.resource.kind, "metadata": metadata}
    return {**head, **_copied(body)}


def _copied(value: Any) -> Any:
    if isinstance(value, (str, int)):
        return value
    if isinstance(value, (dict, Mapping)):
        return {name: item if isinstance(item, str) else _copied(item) for name, item in value.items()}
    return [_copied(item) for item in value] if isinstance(value, (list, tuple)) else value


def service_port(name: str, port: int, target: int | str) -> Object:
    """A port of a Service."""
    return {"name": name, "port": port, "targetPort": target, "protocol": "TCP"}

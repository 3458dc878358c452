"""Builds node affinities, and joins the affinities of a Pod."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from copy import deepcopy
from typing import Final

from noctaya_core.pod_template.merge import merge_templates
from noctaya_core.pod_template.shape import REQUIRED

from noctaya_operator.kube.objects import Object

_NAME: Final = "metadata.name"


def on_labels(lists: Mapping[str, Sequence[str]]) -> Object:
    """Affinity to the nodes that have one of the listed values for each label; empty without labels."""
    expressions = [{"key": key, "operator": "In", "values": sorted(lists[key])} for key in sorted(lists)]
    if not expressions:
        return {}
    return {"nodeAffinity": {REQUIRED: {"nodeSelectorTerms": [{"matchExpressions": expressions}]}}}


def off_node(deployment: Object, node: str, labels: Mapping[str, str] | None) -> Object:
    """Keep a Deployment's Pods off a node, or off all nodes with its `labels`, within their own affinity."""
    deployment = deepcopy(deployment)
    pod = deployment["spec"]["template"]["spec"]
    required = pod.setdefault("affinity", {}).setdefault("nodeAffinity", {}).setdefault(REQUIRED, {})
    field = "matchExpressions" if labels else "matchFields"
    # Karpenter tries the terms in order, and another zone costs less than another instance type.
    excluded = sorted(labels.items(), reverse=True) if labels else [(_NAME, node)]
    required["nodeSelectorTerms"] = [
        term | {field: [*term.get(field, ()), _other_than(key, value)]}
        for term in required.get("nodeSelectorTerms", [{}])
        for key, value in excluded
    ]
    return deployment


def avoids_by_name(pod: Object, node: str) -> bool:
    """Tell whether a Pod spec has the affinity that `off_node` makes without labels."""
    required = ((pod.get("affinity") or {}).get("nodeAffinity") or {}).get(REQUIRED) or {}
    terms = required.get("nodeSelectorTerms") or ()
    return any(_other_than(_NAME, node) in term.get("matchFields", ()) for term in terms)


def _other_than(key: str, value: str) -> Object:
    return {"key": key, "operator": "NotIn", "values": [value]}


def with_affinity(pod: Object, affinity: Object) -> Object:
    """Add an affinity to a Pod spec. What the Pod requires already stays in force."""
    joined: Object = merge_templates({"spec": pod}, [{"spec": {"affinity": affinity}}])["spec"]
    return joined


def on_ordinary_nodes(pod: Object) -> Object:
    """Take from a Pod spec what leads it to the runtime's nodes."""
    return {
        name: value for name, value in pod.items() if name not in {"nodeSelector", "affinity", "tolerations"}
    }

"""Builds node affinities, and joins the affinities of a Pod."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from noctaya_core.pod_template.merge import merge_templates
from noctaya_core.pod_template.shape import REQUIRED

from noctaya_operator.kube.objects import Object


def on_labels(lists: Mapping[str, Sequence[str]]) -> Object:
    """Affinity to the nodes that have one of the listed values for each label; empty without labels."""
    expressions = [{"key": key, "operator": "In", "values": sorted(lists[key])} for key in sorted(lists)]
    if not expressions:
        return {}
    return {"nodeAffinity": {REQUIRED: {"nodeSelectorTerms": [{"matchExpressions": expressions}]}}}


def with_affinity(pod: Object, affinity: Object) -> Object:
    """Add an affinity to a Pod spec. What the Pod requires already stays in force."""
    joined: Object = merge_templates({"spec": pod}, [{"spec": {"affinity": affinity}}])["spec"]
    return joined


def on_ordinary_nodes(pod: Object) -> Object:
    """Take from a Pod spec what leads it to the runtime's nodes."""
    return {
        name: value for name, value in pod.items() if name not in {"nodeSelector", "affinity", "tolerations"}
    }

"""Tells the Pods of the intended revision from those of another.

An annotation of the Pod template, the stamp, names the revision. It changes only when the template changes
anyway, so setting or removing the policy restarts no engine.
"""

from __future__ import annotations

from dataclasses import replace

from noctaya_api import names

from noctaya_operator.cluster.drift import pod_hash, stored_pod_hash
from noctaya_operator.facts.facts import Facts
from noctaya_operator.intent.common_metadata import backend_to_apply
from noctaya_operator.intent.kueue import kueue_labels
from noctaya_operator.intent.repair import plan_in_repair, stored_repair
from noctaya_operator.kube.objects import Object, annotations_of
from noctaya_operator.kube.pods import template_of
from noctaya_operator.render.order import Rendered, render_deployment


def intended_stamp(facts: Facts) -> str:
    """Find the stamp that the Pods of the intended revision have, or will get."""
    update = facts.update
    if update is not None and update.good is not None and update.runs_good:
        return update.good.stamp
    new = update.status.revision if update else ""
    live = facts.deployment
    if live is None or new == facts.live_stamp:
        return new
    plan = plan_in_repair(facts.plan, stored_repair(facts))
    backend = with_stamp(render_deployment(plan, kueue_labels(facts)), facts.live_stamp)
    is_unchanged = pod_hash(backend_to_apply(backend, live, plan)) == stored_pod_hash(live)
    return facts.live_stamp if is_unchanged else new


def with_stamp(backend: Rendered, stamp: str) -> Rendered:
    """Put a stamp on the Pod template of a rendered Deployment."""

    def annotated(deployment: Object) -> Object:
        template = template_of(deployment)
        annotations = {**annotations_of(template), names.ANNOTATION_REVISION: stamp}
        template = template | {"metadata": template["metadata"] | {"annotations": annotations}}
        return deployment | {"spec": deployment["spec"] | {"template": template}}

    if not stamp:
        return backend
    return replace(backend, object=annotated(backend.object), bare=backend.bare and annotated(backend.bare))

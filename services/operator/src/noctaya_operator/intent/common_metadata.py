"""Decides how a change of `spec.commonMetadata` reaches existing objects without a restart. Pure."""

from __future__ import annotations

import re

from noctaya_api.v1alpha1._common_metadata import RECORD
from noctaya_core.cluster.quotas import exceeded_quota

from noctaya_operator.cluster.drift import differs, pod_hash, stored_pod_hash
from noctaya_operator.intent.adoption import keep_running_template, runs
from noctaya_operator.kube.objects import Object, annotations_of, condition_of
from noctaya_operator.kube.pods import template_of
from noctaya_operator.plan.service import ServicePlan
from noctaya_operator.render.common_metadata import has_same_record, recorded_metadata, with_common_metadata
from noctaya_operator.render.order import Rendered


def backend_to_apply(rendered: Rendered, live: Object, plan: ServicePlan) -> Object:
    """Keep the running Pod template if only its commonMetadata is outdated, and admission still takes it."""
    desired, running = rendered.object, template_of(live)
    is_outdated = not has_same_record(template_of(desired), running)
    if is_outdated and rendered.bare and runs(live) and not _needs_new_metadata(live, desired):
        former = {"template": template_of(with_common_metadata(rendered.bare, recorded_metadata(running)))}
        kept = keep_running_template(desired | {"spec": desired["spec"] | former}, live, plan)
        stored = stored_pod_hash(live)
        is_unchanged = pod_hash(kept) == stored if stored else not differs(template_of(kept), running)
        if is_unchanged:
            return kept
    return keep_running_template(desired, live, plan)


def _needs_new_metadata(live: Object, desired: Object) -> bool:
    """Tell whether a policy denies a Pod for a changed key, or denies one while no replica is ready.

    Under a denial for another cause, a rollout would stop a replica that it can't replace.
    """
    failure = condition_of(live, "ReplicaFailure")
    _, denied, cause = str(failure.get("message")).lower().partition("denied")
    if failure.get("status") != "True" or not denied or exceeded_quota(failure["message"]):
        return False
    old, new = recorded_metadata(template_of(live)), recorded_metadata(desired)
    changed = (old.labels.items() ^ new.labels.items()) | (old.annotations.items() ^ new.annotations.items())
    words = {word.strip("./") for word in re.findall(r"[\w./-]+", cause)}
    return not live["status"].get("readyReplicas") or any(
        f"/{word}".endswith(f"/{key.lower()}") for key, _ in changed for word in words
    )


def metadata_changes(wanted: Object, live: Object, *fields: str) -> Object:
    """Make the merge patch for these fields of an object's metadata. A value that others have set stays."""
    if has_same_record(wanted, live):
        return {}
    before, after = recorded_metadata(live).manifest(), recorded_metadata(wanted).manifest()
    changes: Object = {"annotations": {RECORD: annotations_of(wanted).get(RECORD)}}
    for field in fields:
        old, present = before.get(field, {}), live["metadata"].get(field) or {}
        for key in old | after.get(field, {}):
            if present.get(key) in {None, old.get(key)}:
                changes.setdefault(field, {})[key] = wanted["metadata"].get(field, {}).get(key)
    return changes

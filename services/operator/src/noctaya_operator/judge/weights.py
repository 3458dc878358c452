"""Judges what a finished download has left: which commit, and whether its claim is still there."""

from __future__ import annotations

from datetime import datetime

from noctaya_operator.facts.facts import Facts
from noctaya_operator.kube.objects import Object, created_at, deleted_at
from noctaya_operator.plan.copy_record import CopyRecord, mount_of
from noctaya_operator.plan.download import completion_time
from noctaya_operator.plan.prewarm import only_resolves


def downloaded_commit(facts: Facts) -> str:
    """Name the commit of the planned weights; empty without an update policy, or if no download has told."""
    plan = facts.plan
    if facts.update is None or plan.prewarm is None:
        return ""
    if plan.prewarm.per_replica:
        return plan.prewarm.revision
    model = facts.status.model
    if model is not None and model.uri == plan.source.uri:
        return model.revision or ""
    # The status forgets the commit while other weights are tried.
    good = facts.update.good
    if good is None or good.inputs.model.source is None:
        return ""
    return good.commit if good.inputs.model.source.uri == plan.source.uri else ""


def claim_lost_at(claim: Object | None, job: Object | None, copies: CopyRecord | None) -> datetime | None:
    """Find when the claim that a Job has filled was deleted or replaced; None if it is still there."""
    done = completion_time(job)
    if claim is None or done is None or only_resolves(job or {}):
        return None
    made = created_at(claim, done)
    return made if made > done and not mount_of(copies, claim) else deleted_at(claim)

"""Replaces the broken replicas of a refused service. Every other step of a repair needs a plan of its Pod."""

from __future__ import annotations

from noctaya_api.keep import time_text
from noctaya_api.v1alpha1.llmservice_repair import RepairState, RepairStatus, RepairStep
from noctaya_core.replacement import pause_left, replacements_in_a_row

from noctaya_operator.decide.repair import words
from noctaya_operator.decide.repair.broken import came_after, next_broken, ready_at, record_of
from noctaya_operator.decide.repair.retry import is_retrying, without_retry
from noctaya_operator.facts.facts import FrontendFacts
from noctaya_operator.intent.repair import stored_repair
from noctaya_operator.judge.examination import awaits_answer
from noctaya_operator.judge.judgment import Judgment
from noctaya_operator.kube.objects import controlled_by
from noctaya_operator.kube.pods import is_ready


def next_replacement(facts: FrontendFacts, judgment: Judgment) -> RepairStatus | None:
    """Begin or follow the replacement of a replica; None while there is none."""
    if not controlled_by(facts.objects.get(facts.names.backend_service, {}), facts.service):
        return None  # a step that can't be recorded could be repeated for ever
    before = stored_repair(facts)
    if before is not None and is_retrying(before):
        return without_retry(before)  # nothing would follow it to its end
    replica = next_broken(judgment, before)
    if replica is None:
        return _followed(before, facts)
    last = before.replaced if before and replacements_in_a_row(before.replaced, facts.now) else None
    if pause_left(last, facts.now, ready_at=ready_at(replica.pod)):
        return _followed(before, facts)
    replaced = record_of(replica, last, facts)
    return RepairStatus(
        state=RepairState.STARTING,
        steps=[RepairStep.POD],
        since=replaced.time,
        message=replaced.message,
        revision=before.revision if before else "",
        weights=before.weights if before else "",
        avoided_node=before.avoided_node if before else None,
        avoided_labels=before.avoided_labels if before else None,
        replaced=replaced,
    )


def _followed(repair: RepairStatus | None, facts: FrontendFacts) -> RepairStatus | None:
    """End a replacement once its successor answers. Other repairs rest until the spec is corrected."""
    if repair is None or repair.replaced is None or repair.state is RepairState.REPAIRING:
        return None
    has_successor = any(came_after(pod, repair.replaced) for pod in filter(is_ready, facts.backend_pods))
    if repair.state is not RepairState.STARTING or not has_successor or awaits_answer(repair, facts):
        return repair
    changes = {
        "state": RepairState.REPAIRED,
        "message": words.repaired(repair),
        "since": time_text(facts.now),
    }
    return repair.model_copy(update=changes)

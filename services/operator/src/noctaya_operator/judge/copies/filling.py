"""Follows the Job that fills a copy."""

from __future__ import annotations

from collections.abc import Sequence
from datetime import timedelta
from typing import Final

from noctaya_api import names

from noctaya_operator.facts.copies import has_placed_replica
from noctaya_operator.facts.facts import Facts
from noctaya_operator.judge.copies.inventory import Inventory
from noctaya_operator.judge.copies.targets import is_awaited
from noctaya_operator.judge.prewarm import prewarm_status
from noctaya_operator.kube.objects import (
    Object,
    annotations_of,
    controlled_by,
    deleting,
    generation_of,
    uid_of,
)
from noctaya_operator.kube.pods import (
    INIT,
    MAIN,
    active,
    container_status,
    container_statuses,
    node_of,
    state_of,
)
from noctaya_operator.plan.copy_record import FIRST, RECORD, FailedFill, Fill
from noctaya_operator.plan.download import JobState, job_state, parse_report
from noctaya_operator.render.backend import BEFORE_START
from noctaya_operator.watched import pods_of

TIME_TO_CREATE: Final = 45.0
"""Seconds after which a claim, a Job or a Pod that is still missing counts as refused."""
TIME_TO_PLACE: Final = 120.0
"""Seconds in which the Pod gets its volume and one of the running nodes."""
PAUSES: Final = (60, 300, 900, 3600)
"""Seconds after each failure in a row."""
_REMEMBERED_NODES: Final = 16


def follow_fill(inventory: Inventory) -> Inventory:
    """Enter the result of the Job, or give up a copy that is no longer wanted."""
    facts = inventory.facts
    failure = inventory.record.failure
    if failure is not None and failure.generation != generation_of(facts.service):
        inventory = inventory.with_record(failure=None)
    fill = inventory.record.fill
    if fill is None:
        return inventory
    job = job_of(fill, facts)
    pods = pods_of(job, facts.pods)
    if _is_unwanted(inventory, fill, job):
        return inventory.with_record(fill=None)
    if job_state(job) is JobState.COMPLETE:
        filled = inventory.with_copy(fill.number, content=fill.content, is_new=False)
        return filled.with_record(fill=None, failure=None)
    if why := _why_failed(inventory, fill, job, pods):
        return inventory.with_record(fill=None, failure=_failure(inventory, fill, why, node_of(pods)))
    return inventory


def job_of(fill: Fill | None, facts: Facts) -> Object | None:
    """Find the Job that does this work."""
    job = facts.objects.get(facts.names.copy_job)
    if fill is None or job is None or deleting(job) or not controlled_by(job, facts.service):
        return None
    return job if annotations_of(job).get(RECORD) == fill.id else None


def _is_unwanted(inventory: Inventory, fill: Fill, job: Object | None) -> bool:
    facts = inventory.facts
    before = facts.copies.copies.get(fill.number) if facts.copies else None
    if before is not None and before.uid != uid_of(inventory.claims.get(fill.number, {})):
        return True  # its claim was deleted, or is from a backup
    if inventory.content is not None and inventory.content.id != fill.content:
        return True
    if inventory.limit == 1 and fill.number != FIRST:
        return True
    has_node = job_state(job) is JobState.COMPLETE or node_of(pods_of(job, facts.pods))
    would_rent = not fill.hosts and not has_node
    return would_rent and (has_placed_replica(facts) or not is_awaited(facts))


def _why_failed(inventory: Inventory, fill: Fill, job: Object | None, pods: Sequence[Object]) -> str:
    facts = inventory.facts
    if job is None:
        missing = (
            facts.names.copy_job if fill.number in inventory.claims else facts.names.claim_of(fill.number)
        )
        is_overdue = (facts.now - fill.since).total_seconds() >= TIME_TO_CREATE
        return (
            f"{missing} was deleted or refused, as by a quota; see the operator's log" if is_overdue else ""
        )
    cause = _adapter_failure(pods) or prewarm_status(job, pods).message
    if job_state(job) is JobState.FAILED:
        return cause or "its Job has failed"
    if not pods and facts.age_of(job) >= TIME_TO_CREATE:
        return "its Pod was evicted or refused, as by a quota; see the Events of its Job"
    if any(_is_stuck(pod, fill, facts) for pod in filter(active, pods)):
        return f"its Pod has not started: {cause or 'no cause is known'}"
    return ""


def _is_stuck(pod: Object, fill: Fill, facts: Facts) -> bool:
    if not node_of([pod]):
        return facts.age_of(pod) >= (TIME_TO_PLACE if fill.hosts else BEFORE_START)
    steps = list(container_statuses(pod, INIT, MAIN))
    if any(state_of(step, "running") for step in steps):
        return False
    ends = filter(None, (state_of(step, "terminated") for step in steps))
    return min([facts.age_of(pod), *(facts.age(end.get("finishedAt")) for end in ends)]) >= BEFORE_START


def _adapter_failure(pods: Sequence[Object]) -> str:
    for pod in pods:
        ended = state_of(container_status(pod, names.CONTAINER_ADAPTERS), "terminated") or {}
        if ended.get("exitCode") and (report := parse_report(ended.get("message"))):
            return report.message
    return ""


def _failure(inventory: Inventory, fill: Fill, why: str, node: str) -> FailedFill:
    before = inventory.record.failure
    tries = before.tries if before else 0
    nodes = (*(before.nodes if before else ()), node)
    return FailedFill(
        number=fill.number,
        message=why,
        nodes=tuple(filter(None, nodes))[-_REMEMBERED_NODES:],
        tries=tries + 1,
        retry_at=inventory.facts.now + timedelta(seconds=PAUSES[min(tries, len(PAUSES) - 1)]),
        generation=generation_of(inventory.facts.service),
    )

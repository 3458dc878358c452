"""Judges the copies of a cache: what they hold, which one would help, and whether a Pod waits for one."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import timedelta
from typing import Final

from noctaya_api.conditions import WaitCause
from noctaya_api.v1alpha1.llmservice_repair import RepairState

from noctaya_operator.facts.copies import uses_copies, waiting_download, waiting_pod
from noctaya_operator.facts.facts import Facts
from noctaya_operator.facts.pod_wait import is_passing
from noctaya_operator.intent.repair import stored_repair
from noctaya_operator.judge.copies import targets
from noctaya_operator.judge.copies.filling import follow_fill
from noctaya_operator.judge.copies.inventory import Inventory, take_inventory
from noctaya_operator.kube.objects import Object, controlled_by, created_at
from noctaya_operator.plan.copy_record import FIRST, Fill, copy_of

AWAITS_COPY: Final = "the model gets no accelerator where its weights are, and will start at a copy of them"
PATIENCE: Final = 60.0
"""Seconds for which a Pod waits in vain before a copy is made for it."""
AFTER_MOUNT: Final = timedelta(seconds=15)
"""In this time the Pod of the former claim is replaced, and the referee has seen the new one."""
TOGETHER: Final = timedelta(minutes=1)
"""A claim and a Job that are deleted within this time count as deleted together."""


@dataclass(frozen=True, kw_only=True)
class CopyJudgment:
    """How the copies of a cache are doing. The defaults describe a service without any."""

    inventory: Inventory | None = None
    needed: Fill | None = None
    """A copy that would help, and that no Job makes yet."""
    due_in: float = 0
    """Seconds for which the Pod may still get a node without it."""
    is_awaited: bool = False
    """Whether a Pod without a node is about to get one at another copy."""
    for_download: int | None = None
    """The claim at which a download that gets no node would get one. It may not exist yet."""


def judge_copies(facts: Facts) -> CopyJudgment:
    """Compare the record with the claims and the Job, and with what the waiting Pod needs."""
    if not uses_copies(facts) or not facts.keda_installed:
        return CopyJudgment()
    if not controlled_by(facts.objects.get(facts.names.backend_service, {}), facts.service):
        return CopyJudgment()  # nothing could be recorded
    inventory = _with_request_to_start_over(follow_fill(take_inventory(facts)))
    needed, due_in = _needed_copy(inventory)
    return CopyJudgment(
        inventory=inventory,
        needed=needed,
        due_in=due_in,
        is_awaited=_awaits_copy(inventory, has_copy_coming=bool(needed or inventory.record.fill)),
        for_download=targets.for_download(inventory) if _is_download_shut_out(inventory) else None,
    )


def pod_at_mounted(inventory: Inventory) -> Object | None:
    """Find the waiting Pod, unless it is still that of a former claim."""
    pod = waiting_pod(inventory.facts)
    return pod if pod is not None and copy_of(pod) == inventory.record.mounted else None


def is_shut_out(inventory: Inventory) -> bool:
    """Tell whether a Pod gets no accelerator at any copy, and no node is coming for it."""
    facts = inventory.facts
    waits = pod_at_mounted(inventory) is not None
    return waits and facts.turn_orders.shut_out and not is_passing(facts.pod_wait)


def _is_download_shut_out(inventory: Inventory) -> bool:
    """Tell whether weights that no claim has yet have waited in vain for a node at the mounted one."""
    facts = inventory.facts
    pod = waiting_download(facts)
    if pod is None or inventory.limit == 1 or not facts.plan.has_local_claim or facts.can_roll_back:
        return False
    repair = stored_repair(facts)
    if repair is not None and repair.state is RepairState.REPAIRING:
        return False  # its steps are about the files of this claim
    is_node_coming = facts.pod_wait is not None and facts.pod_wait.cause == WaitCause.NODE_COMING
    return not is_node_coming and facts.age_of(pod) >= PATIENCE


def _needed_copy(inventory: Inventory) -> tuple[Fill | None, float]:
    """Find the copy that would help, and count the seconds until it is due."""
    facts = inventory.facts
    record = inventory.record
    if inventory.content is None or record.fill is not None or inventory.is_paused:
        return None, 0
    if inventory.limit == 1:
        return (None if record.mounted == FIRST else targets.for_return(inventory)), 0
    pod = pod_at_mounted(inventory)
    if pod is None:
        return None, 0
    if not facts.turn_orders.shut_out:
        return targets.for_next_time(inventory), 0
    if not is_shut_out(inventory):
        return None, 0
    repair = stored_repair(facts)
    delay = 0 if repair and repair.avoided_node else PATIENCE - facts.age_of(pod)
    return targets.for_waiting_pod(inventory), delay


def _with_request_to_start_over(inventory: Inventory) -> Inventory:
    """Notice that SERVICE-cache was deleted with the download's Job, which may be back already."""
    facts = inventory.facts
    deleted = inventory.record.first_deleted_at
    if deleted is None or inventory.record.mounted == FIRST or facts.now > deleted + TOGETHER:
        return inventory
    if facts.job is None or created_at(facts.job, facts.now) > deleted - TOGETHER:
        return inventory.with_record(starts_over=True)
    return inventory


def _awaits_copy(inventory: Inventory, *, has_copy_coming: bool) -> bool:
    facts = inventory.facts
    if waiting_pod(facts) is None:
        return False
    mount = inventory.record.mount
    has_just_changed = mount is not None and facts.now < mount.since + AFTER_MOUNT
    return has_just_changed or (has_copy_coming and facts.turn_orders.shut_out)

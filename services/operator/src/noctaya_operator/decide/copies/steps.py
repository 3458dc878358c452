"""Takes the next step for the copies of a cache. See docs/decisions/0091.

    1. Only a complete copy is mounted.
    2. Updates, repairs and adapters use only the mounted claim, and so make the others incomplete.
    3. The claim changes only while no replica has a node.

The referee says where a waiting Pod has or gets room, because it knows the other Pods.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from datetime import timedelta
from typing import Final

from noctaya_operator.decide.copies import effects, targets
from noctaya_operator.decide.copies.filling import follow_fill, job_of
from noctaya_operator.decide.copies.inventory import Inventory, take_inventory
from noctaya_operator.decide.writes import Write
from noctaya_operator.facts.copies import has_placed_replica, uses_copies, waiting_pod
from noctaya_operator.facts.facts import Facts
from noctaya_operator.facts.pod_wait import is_passing
from noctaya_operator.intent.repair import stored_repair
from noctaya_operator.kube.objects import Object, controlled_by, created_at, uid_of
from noctaya_operator.kube.pods import template_of
from noctaya_operator.plan.adapter_record import Presence
from noctaya_operator.plan.copy_record import FIRST, Fill, Mount, adapter_volume, copy_of

PATIENCE: Final = 60.0
"""Seconds for which a Pod waits in vain before a copy is made for it."""
RECHECK: Final = 10.0
"""Seconds between passes while a Job or a Pod waits."""
AFTER_MOUNT: Final = timedelta(seconds=15)
"""In this time the Pod of the former claim is replaced, and the referee has seen the new one."""
ZONE_PAUSE: Final = timedelta(minutes=5)
"""After this time, an autoscaler is asked again for the zone of a copy that was left."""
TOGETHER: Final = timedelta(minutes=1)
"""A claim and a Job that are deleted within this time count as deleted together."""


@dataclass(frozen=True, kw_only=True)
class CopyStep:
    """What a pass does about copies. The defaults describe a service without any."""

    inventory: Inventory | None = None
    writes: Sequence[Write] = ()
    changes_claim: bool = False
    """If so, the pass ends after these writes, because its plan and its facts are about the former claim."""
    holds_requests: bool = False
    """Whether a Pod without a node is about to get one at another copy."""
    requeue_after: float | None = None


NO_COPIES: Final = CopyStep()


def decide_copies(facts: Facts) -> CopyStep:
    """Mount another copy, fill one, or delete those that are not wanted."""
    if not uses_copies(facts) or not facts.keda_installed:
        return NO_COPIES
    if not controlled_by(facts.objects.get(facts.names.backend_service, {}), facts.service):
        return NO_COPIES  # nothing could be recorded
    inventory = _with_request_to_start_over(follow_fill(take_inventory(facts)))
    if step := _reset(inventory):
        return step

    fill, delay = _next_fill(inventory)
    number = next((each for each in _better_copies(inventory) if each in inventory.spares), None)
    if number is not None:
        return _mount(inventory, number)
    if fill is not None and delay <= 0:
        inventory = inventory.with_copy(fill.number, content="").with_record(fill=fill)
    return CopyStep(
        inventory=inventory,
        writes=[*effects.remember(inventory), *effects.upkeep(inventory)],
        holds_requests=_holds_requests(inventory, has_copy_coming=bool(fill or inventory.record.fill)),
        requeue_after=_next_look(inventory, delay),
    )


def _better_copies(inventory: Inventory) -> Iterator[int]:
    """List the copies to mount, if they are complete. The upper one wins."""
    facts = inventory.facts
    record = inventory.record
    if has_placed_replica(facts):
        # The Pod got a node between the write of the record and that of the Deployment.
        yield copy_of(template_of(facts.deployment))
        return

    # The Pod has room there, or gets it in a turn.
    if _pod_at_mounted(inventory) is not None:
        named = facts.turn_orders.claim
        yield from (number for number in inventory.others if facts.names.claim_of(number).key.name == named)

    # Any copy is better than a new download.
    if inventory.has_lost_mounted:
        yield from reversed(inventory.others)

    # It was made for this Pod, or to replace another copy.
    is_successor = 1 < inventory.limit < len(inventory.claims)
    if facts.copies and facts.copies.fill and (is_successor or _is_shut_out(inventory)):
        yield facts.copies.fill.number

    # No node runs in its zone, so only the Pod can find out whether one can be had.
    if _is_shut_out(inventory) and record.fill is None and targets.may_rent(facts):
        for number in filter(inventory.zones, inventory.others):
            left = record.copies[number].last_used
            if left is None or facts.now >= left + ZONE_PAUSE:
                yield number

    # Only SERVICE-cache may stay.
    if inventory.limit == 1 and not facts.backend.desired and targets.nodes_at_first(inventory):
        yield FIRST


def _next_fill(inventory: Inventory) -> tuple[Fill | None, float]:
    """Plan the next copy, and count the seconds until it is due."""
    facts = inventory.facts
    record = inventory.record
    is_paused = record.failure is not None and facts.now < record.failure.retry_at
    if inventory.content is None or record.fill is not None or is_paused:
        return None, 0
    if inventory.limit == 1:
        return (None if record.mounted == FIRST else targets.for_return(inventory)), 0
    pod = _pod_at_mounted(inventory)
    if pod is None:
        return None, 0
    if not facts.turn_orders.shut_out:
        return targets.for_next_time(inventory), 0
    if not _is_shut_out(inventory):
        return None, 0
    repair = stored_repair(facts)
    delay = 0 if repair and repair.avoided_node else PATIENCE - facts.age_of(pod)
    return targets.for_waiting_pod(inventory), delay


def _pod_at_mounted(inventory: Inventory) -> Object | None:
    pod = waiting_pod(inventory.facts)
    return pod if pod is not None and copy_of(pod) == inventory.record.mounted else None


def _is_shut_out(inventory: Inventory) -> bool:
    """Tell whether a Pod gets no accelerator at any copy, and no node is coming for it."""
    facts = inventory.facts
    waits = _pod_at_mounted(inventory) is not None
    return waits and facts.turn_orders.shut_out and not is_passing(facts.pod_wait)


def _mount(inventory: Inventory, number: int) -> CopyStep:
    facts = inventory.facts
    content = inventory.content
    assert content is not None
    base = content.plan.adapters.key if content.plan.adapters else ""
    mount = Mount(
        uid=uid_of(inventory.claims[number]),
        since=facts.now,
        adapter_base=base,
        adapter_volume=adapter_volume(inventory.record, facts.backend.claim or {}, base),
    )
    changed = _left(inventory).with_record(mounted=number, mount=mount)
    writes = [*effects.void_jobs(facts, keeps_download=True), *effects.remember(changed)]
    return CopyStep(writes=writes, changes_claim=True)


def _left(inventory: Inventory) -> Inventory:
    """Record what the mounted claim holds, because nothing will change it from now on."""
    number = inventory.record.mounted
    content = inventory.content if inventory.is_complete(number) else None
    if content and any(each.presence is Presence.UNSURE for each in content.adapters):
        content = None
    return inventory.with_copy(number, content=content.id if content else "", last_used=inventory.facts.now)


def _with_request_to_start_over(inventory: Inventory) -> Inventory:
    """Notice that SERVICE-cache was deleted with the download's Job, which may be back already."""
    facts = inventory.facts
    deleted = inventory.record.first_deleted_at
    if deleted is None or inventory.record.mounted == FIRST or facts.now > deleted + TOGETHER:
        return inventory
    if facts.job is None or created_at(facts.job, facts.now) > deleted - TOGETHER:
        return inventory.with_record(starts_over=True)
    return inventory


def _reset(inventory: Inventory) -> CopyStep | None:
    """Go back to SERVICE-cache whatever it holds, for a new download or for a cache without copies."""
    facts = inventory.facts
    if inventory.record.mounted == FIRST:
        return None
    is_local = facts.plan.has_local_claim
    if is_local:
        engine_downloads = facts.plan.prewarm is None and not facts.can_roll_back
        is_due = (inventory.record.starts_over or engine_downloads) and not has_placed_replica(facts)
    else:
        is_due = effects.serves_without_copies(inventory)
    if not is_due:
        return None
    changed = _left(inventory).with_copy(FIRST, is_new=False)
    changed = changed.with_record(mounted=FIRST, mount=None, fill=None, starts_over=False)
    jobs = effects.void_jobs(facts, keeps_download=False) if is_local else ()
    return CopyStep(writes=[*jobs, *effects.remember(changed)], changes_claim=True)


def _holds_requests(inventory: Inventory, *, has_copy_coming: bool) -> bool:
    facts = inventory.facts
    if waiting_pod(facts) is None:
        return False
    mount = inventory.record.mount
    has_just_changed = mount is not None and facts.now < mount.since + AFTER_MOUNT
    return has_just_changed or (has_copy_coming and facts.turn_orders.shut_out)


def _next_look(inventory: Inventory, delay: float) -> float | None:
    fill = inventory.record.fill
    if fill is not None:
        return RECHECK if job_of(fill, inventory.facts) else 1
    if waiting_pod(inventory.facts) is not None:
        return min(delay, RECHECK) if delay > 0 else RECHECK
    # Nodes are not watched, and that of SERVICE-cache may return.
    return PATIENCE if len(inventory.claims) > inventory.limit else None

"""Takes the next step for the copies of a cache. See docs/decisions/0091.

    1. Replicas mount only a complete copy. They wait for a download, so it may move to any claim.
    2. Updates, repairs and adapters use only the mounted claim, and so make the others incomplete.
    3. The claim changes only while no replica has a node.

The referee says where a waiting Pod has or gets room, because it knows the other Pods.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from datetime import timedelta
from typing import Final

from noctaya_operator.decide.copies import effects
from noctaya_operator.decide.writes import Write
from noctaya_operator.facts.copies import has_placed_replica, waiting_pod
from noctaya_operator.judge.copies import targets
from noctaya_operator.judge.copies.filling import job_of
from noctaya_operator.judge.copies.inventory import Inventory
from noctaya_operator.judge.copies.judgment import CopyJudgment, is_shut_out, pod_at_mounted
from noctaya_operator.kube.objects import uid_of
from noctaya_operator.kube.pods import template_of
from noctaya_operator.plan.adapter_record import Presence
from noctaya_operator.plan.copy_record import FIRST, Mount, adapter_volume, copy_of

RETURN_RECHECK: Final = 60.0
"""Seconds between looks at the nodes while there are more claims than allowed."""
RECHECK: Final = 10.0
"""Seconds between passes while a Job or a Pod waits."""
ZONE_PAUSE: Final = timedelta(minutes=5)
"""After this time, an autoscaler is asked again for the zone of a copy that was left."""


@dataclass(frozen=True, kw_only=True)
class CopyStep:
    """What a pass does about copies. The defaults describe a service without any."""

    inventory: Inventory | None = None
    """With the record as these writes leave it."""
    writes: Sequence[Write] = ()
    changes_claim: bool = False
    """If so, the pass ends after these writes, because its plan and its facts are about the former claim."""
    requeue_after: float | None = None


def decide_copies(judged: CopyJudgment) -> CopyStep:
    """Mount another copy, fill one, or delete those that are not wanted."""
    inventory = judged.inventory
    if inventory is None:
        return CopyStep()
    if step := _reset(inventory):
        return step
    if judged.for_download is not None:
        return _move_download(inventory, judged.for_download)

    number = next((each for each in _better_copies(inventory) if each in inventory.spares), None)
    if number is not None:
        return _mount(inventory, number)
    if (fill := judged.needed) is not None and judged.due_in <= 0:
        inventory = inventory.with_copy(fill.number, content="").with_record(fill=fill)
    return CopyStep(
        inventory=inventory,
        writes=[*effects.remember(inventory), *effects.upkeep(inventory)],
        requeue_after=_next_look(inventory, judged.due_in),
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
    if pod_at_mounted(inventory) is not None:
        named = facts.turn_orders.claim
        yield from (number for number in inventory.others if facts.names.claim_of(number).key.name == named)

    # Any copy is better than a new download.
    if inventory.has_lost_mounted:
        yield from reversed(inventory.others)

    # It was made for this Pod, or to replace another copy.
    is_successor = 1 < inventory.limit < len(inventory.claims)
    if facts.copies and facts.copies.fill and (is_successor or is_shut_out(inventory)):
        yield facts.copies.fill.number

    # No node runs in its zone, so only the Pod can find out whether one can be had.
    if is_shut_out(inventory) and record.fill is None and targets.may_rent(facts):
        for number in filter(inventory.zones, inventory.others):
            left = record.copies[number].last_used
            if left is None or facts.now >= left + ZONE_PAUSE:
                yield number

    # Only SERVICE-cache may stay.
    if inventory.limit == 1 and not facts.backend.desired and targets.nodes_at_first(inventory):
        yield FIRST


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


def _move_download(inventory: Inventory, number: int) -> CopyStep:
    """Begin the download anew in another claim, once that is seen to be ours."""
    facts = inventory.facts
    if number not in inventory.claims:
        writes = [*effects.remember(inventory), *effects.new_claim(facts, number)]
        return CopyStep(inventory=inventory, writes=writes, requeue_after=RECHECK)
    changed = _left(inventory).with_copy(number, content="", is_new=False)
    changed = changed.with_record(mounted=number, mount=None, fill=None)
    writes = [*effects.void_jobs(facts, keeps_download=False), *effects.remember(changed)]
    return CopyStep(writes=writes, changes_claim=True)


def _left(inventory: Inventory) -> Inventory:
    """Record what the mounted claim holds, because nothing will change it from now on."""
    number = inventory.record.mounted
    content = inventory.content if inventory.is_complete(number) else None
    if content and any(each.presence is Presence.UNSURE for each in content.adapters):
        content = None
    return inventory.with_copy(number, content=content.id if content else "", last_used=inventory.facts.now)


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


def _next_look(inventory: Inventory, delay: float) -> float | None:
    fill = inventory.record.fill
    if fill is not None:
        return RECHECK if job_of(fill, inventory.facts) else 1
    if waiting_pod(inventory.facts) is not None:
        return min(delay, RECHECK) if delay > 0 else RECHECK
    # Nodes are not watched, and that of SERVICE-cache may return.
    return RETURN_RECHECK if len(inventory.claims) > inventory.limit else None

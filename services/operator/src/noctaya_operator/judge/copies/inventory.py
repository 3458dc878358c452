"""The copies that a service has, and what they should hold."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any

from noctaya_api.v1alpha1.llmservice_repair import RepairState

from noctaya_operator.facts.copies import own_claims
from noctaya_operator.facts.facts import Facts
from noctaya_operator.facts.stranded import homes_of, why_stranded, zones_of
from noctaya_operator.intent.jobs import brings
from noctaya_operator.intent.repair import stored_repair
from noctaya_operator.judge.weights import claim_lost_at, downloaded_commit
from noctaya_operator.kube.objects import Object, uid_of
from noctaya_operator.plan.adapter_record import Presence
from noctaya_operator.plan.cache import claim_conflicts
from noctaya_operator.plan.chosen_files import kept_by
from noctaya_operator.plan.copy_record import FIRST, Copy, CopyRecord, copy_limit
from noctaya_operator.plan.download import JobState, job_state, last_report
from noctaya_operator.plan.prewarm import Way
from noctaya_operator.plan.service import ServicePlan
from noctaya_operator.render.copies import Content, render_copy_claim
from noctaya_operator.room.placement import can_mount
from noctaya_operator.watched import pods_of


@dataclass(frozen=True, kw_only=True)
class Inventory:
    """A service's claims, and the record so far."""

    facts: Facts
    record: CopyRecord
    claims: Mapping[int, Object]
    content: Content | None
    """None while the mounted claim is being filled or repaired. No other claim is complete then."""

    @property
    def limit(self) -> int:
        """How many claims there may be."""
        return copy_limit(self.facts.service)

    @property
    def others(self) -> list[int]:
        """The copies that are not mounted, beginning with the one that was used longest ago."""
        times = {number: copy.last_used for number, copy in self.record.copies.items()}
        seconds = {number: time.timestamp() if time else 0 for number, time in times.items()}
        return sorted(sorted(seconds.keys() - {self.record.mounted}), key=seconds.__getitem__)

    @property
    def spares(self) -> list[int]:
        """Those of them that could be mounted now."""
        return list(filter(self.is_complete, self.others))

    @property
    def has_lost_mounted(self) -> bool:
        """Whether the mounted claim was deleted, or has gone with its node."""
        facts = self.facts
        claim = self.claims.get(self.record.mounted)
        if claim is None or facts.cache.stranded or facts.cache.node_lost:
            return True
        return claim_lost_at(claim, facts.job, facts.copies) is not None

    @property
    def is_paused(self) -> bool:
        """Whether a copy has failed, and the next one may not be tried yet."""
        failure = self.record.failure
        return failure is not None and self.facts.now < failure.retry_at

    def is_complete(self, number: int) -> bool:
        """Tell whether a copy has the weights and the adapters that serve."""
        if self.content is None or number not in self.claims:
            return False
        if number == self.record.mounted:
            return not self.has_lost_mounted
        return self.record.copies[number].content == self.content.id and not self.defect(number)

    def defect(self, number: int) -> str:
        """Say why no Job could make a claim usable; empty if one could."""
        return self.stranded(number) or self.conflict(number)

    def stranded(self, number: int) -> str:
        """Say that a claim's node has left; empty if it hasn't, or if the nodes were not read."""
        if not (nodes := self.facts.copy_places.nodes):
            return ""
        return why_stranded(self.claims[number], self.volumes(number), nodes, devices=(), now=self.facts.now)

    def conflict(self, number: int) -> str:
        """Name the settings that a claim can't follow."""
        plan = self.facts.plan
        if not plan.has_local_claim:
            return "cache.strategy has changed"
        wanted = render_copy_claim(plan, number).object
        growing = self.facts.growing_classes
        larger = plan.consent.larger_claim
        return ", ".join(claim_conflicts(wanted, self.claims[number], growing=growing, larger=larger))

    def volumes(self, number: int) -> Sequence[Object]:
        """List a copy's PersistentVolume, if it was read."""
        return self.facts.copy_places.volumes.get(number, ())

    def homes(self, number: int) -> set[str]:
        """Name the only nodes that can mount a copy; empty if it isn't tied to nodes."""
        return homes_of(self.claims[number], self.volumes(number))

    def zones(self, number: int) -> list[str]:
        """Name the zones in which any node can mount a copy."""
        return [] if self.homes(number) else sorted(zones_of(self.volumes(number)))

    def reaches(self, number: int, node: Object) -> bool:
        """Tell whether a node can mount a copy."""
        return can_mount(node, self.volumes(number))

    def with_record(self, **changes: Any) -> Inventory:
        """Change fields of the record."""
        return replace(self, record=replace(self.record, **changes))

    def with_copy(self, number: int, **changes: Any) -> Inventory:
        """Change the entry of a claim, if it exists."""
        copies = self.record.copies
        if number not in copies:
            return self
        return self.with_record(copies=copies | {number: replace(copies[number], **changes)})


def take_inventory(facts: Facts) -> Inventory:
    """Compare the record with the claims. Nothing is known of a claim that was restored or made anew."""
    record = facts.copies or CopyRecord()
    claims = own_claims(facts)
    copies = {}
    for number, claim in claims.items():
        known = record.copies.get(number)
        is_new = known is None and record.fill is not None and record.fill.number == number
        uid = uid_of(claim)
        copies[number] = known if known and known.uid == uid else Copy(uid=uid, is_new=is_new)
    if FIRST in claims:
        record = replace(record, first_deleted_at=None)
    elif FIRST in record.copies:
        record = replace(record, first_deleted_at=facts.now)
    return Inventory(
        facts=facts, record=replace(record, copies=copies), claims=claims, content=_content(facts)
    )


def copied_plan(facts: Facts) -> ServicePlan:
    """Find the revision that copies hold. During an update, that is the last good one."""
    if facts.update is None or facts.update.good_plan is None or facts.update.runs_good:
        return facts.plan
    good = facts.update.good_plan
    return replace(good, pod_templates=replace(good.pod_templates, bounds=facts.bounds))


def _content(facts: Facts) -> Content | None:
    plan = copied_plan(facts)
    prewarm = plan.prewarm
    job = facts.job_of(plan)
    if (
        prewarm is None
        or prewarm.way is Way.HUB_CACHE
        or not (plan.has_local_claim and facts.plan.has_local_claim)
    ):
        return None
    if job is None or job_state(job) is not JobState.COMPLETE or not brings(job, plan) or plan.unpinned:
        return None
    if (repair := stored_repair(facts)) and repair.state is RepairState.REPAIRING:
        return None
    commit = "" if prewarm.staged else _commit(facts, plan, job)  # an artifact's directory names its digest
    if not commit and not prewarm.staged:
        return None
    versions = plan.adapters.base.versions if plan.adapters else ()
    return Content(
        plan=plan,
        prewarm=replace(prewarm, revision=commit, served_revision=""),
        # A later edit may rely on any file that the Job has kept.
        download_args=tuple(sorted({*plan.serving.download_args, *kept_by(job)})),
        adapters=[each for each in versions if each.presence is not Presence.MISSING],
    )


def _commit(facts: Facts, plan: ServicePlan, job: Object) -> str:
    """Find what a complete Job has downloaded. The status knows it a pass later, and outlasts the Pod."""
    pods = [pod for pod in pods_of(job, facts.pods) if pod["status"].get("phase") != "Failed"]
    if pods:
        report = last_report(pods)
        return report.revision if report and not report.failure else ""
    if facts.can_roll_back and facts.update and facts.update.good:
        return facts.update.good.commit
    model = facts.status.model
    if model is not None and model.uri == plan.source.uri:
        return model.revision or ""
    return downloaded_commit(facts)

"""`updatePolicy` on one machine: which revision a service runs. The states are those of a cluster."""

import time
from collections.abc import Callable
from dataclasses import replace
from datetime import UTC, datetime
from itertools import count
from typing import Final, NamedTuple

from noctaya_api.conditions import ObservationReason
from noctaya_api.keep import time_text
from noctaya_api.messages.probe import Mode, Outcome, ProbeNotice
from noctaya_api.v1alpha1.llmservice_update import GoodRevision, UpdateState, UpdateStatus
from noctaya_core.update.baseline import baseline_for_update, is_missed_too, probed_path
from noctaya_core.update.failure import PROBE_FAILED, Failure, describe_finding, is_same_failure
from noctaya_core.update.states import (
    FAILED,
    Seen,
    Wanted,
    advance,
    follow_spec,
    has_second_chance,
    next_look,
    with_outcome,
)

from noctaya_cli.local.journal.events import EventKind
from noctaya_cli.local.plan.service_plan import ServicePlan
from noctaya_cli.local.reload.evidence import Try
from noctaya_cli.local.reload.reloader import with_engine_of
from noctaya_cli.local.reload.way_back import FILES_GONE, find_obstacle, is_same_revision
from noctaya_cli.local.replicas.replica import Replica, ReplicaPhase
from noctaya_cli.local.service import LocalService
from noctaya_cli.planner.spec import short_digest
from noctaya_cli.views.update import UpdateView

PREVIOUS_SETTINGS: Final = "The previous settings are running."


class _Good(NamedTuple):
    plan: ServicePlan
    record: GoodRevision


class Update:
    """Remembers the last plan of a service that has served, for as long as the run lasts.

    Without the policy it only remembers, since one edit may bring both the policy and a mistake.
    `say` gets the lines for the log.
    """

    def __init__(self, plan: ServicePlan, say: Callable[[EventKind, str], None]) -> None:
        self._say = say
        self._wanted = plan
        self._numbers = map(str, count(1))
        self._revision = next(self._numbers)
        self._status: UpdateStatus | None = None
        self._good: _Good | None = None
        self._probed_path: str | None = None
        """Where the last good revision answers the probe: empty for nowhere, None if that is unknown."""
        self._client_paths: set[str] = set()
        """The probe's paths at which it has answered clients."""
        self._obstacle = ""
        self._downloads = False
        self._try: Try | None = None
        self._given_up: list[Replica] = []
        self._to_compare: Failure | None = None
        """The update's failure, for as long as the last good revision is to get the same probe."""
        self._excuse = ""
        """Why the update counts once it is ready; empty unless both revisions have failed the probe."""
        self._fails_probe_alike = False

    @property
    def last_good(self) -> ServicePlan | None:
        """The last plan that has served, whatever the policy is."""
        return self._good.plan if self._good else None

    @property
    def way_back(self) -> ServicePlan | None:
        """The plan whose weights must stay."""
        return self.last_good if self._wanted.rolls_back else None

    @property
    def stand_in(self) -> ServicePlan | None:
        """The plan that runs if the wanted one fails."""
        good = self.way_back
        return None if good is None or self._obstacle or is_same_revision(good, self._wanted) else good

    @property
    def is_rolled_back(self) -> bool:
        """Whether the last good revision runs in place of the wanted one."""
        return self._status is not None and self._status.state is UpdateState.ROLLED_BACK

    def choose(self, wanted: ServicePlan, service: LocalService, *, downloads: bool) -> ServicePlan:
        """Return the plan to run. If it `downloads`, the weights of `wanted` are not there yet."""
        good = self._good
        if not is_same_revision(wanted, self._wanted):
            is_undone = good is not None and is_same_revision(wanted, good.plan)
            self._revision = good.record.revision if good and is_undone else next(self._numbers)
            self._obstacle = find_obstacle(good.plan, wanted) if good else ""
            self._to_compare = None
            self._excuse = ""
        self._wanted, self._downloads = wanted, downloads
        self._follow_spec(service)
        return with_engine_of(good.plan, wanted) if good and self.is_rolled_back else wanted

    def review(self, service: LocalService) -> None:
        """Learn from the replicas, and tell the gateway. If `is_rolled_back` changes, `choose` again."""
        tried = self._try
        if tried is None or tried.service is not service or not is_same_revision(tried.plan, service.plan):
            tried = self._try = Try(service)
        if self._good is not None and is_same_revision(service.plan, self._good.plan):
            self._client_paths |= tried.client_paths
        runs_wanted = is_same_revision(service.plan, self._wanted)
        mode = None
        if runs_wanted and not self.is_rolled_back:
            self._judge_wanted(tried)
            mode = self._mode
        elif self.is_rolled_back and not runs_wanted:
            self._judge_former(tried)
            mode = Mode.COMPARE if self._to_compare is not None else None
        self._follow_spec(service)
        self._given_up = [each for each in self._given_up if each.phase is not ReplicaPhase.GONE]
        notice = tried.notice(mode, self._baseline) if mode else ProbeNotice()
        barred = {each.name: each.address for each in self._given_up}
        service.set_probe(notice.model_copy(update={"barred": notice.barred | barred}))

    @property
    def _mode(self) -> Mode | None:
        """How the wanted revision is probed; None if it is not."""
        if self._status is None:
            return None
        if self._excuse or (self._status.state is UpdateState.VERIFIED and self._unanswered):
            return Mode.WATCH
        if self._status.state in {UpdateState.UNPROVEN, UpdateState.VERIFIED, UpdateState.ROLLED_BACK}:
            return None
        return Mode.PROVE_OR_SERVE if self._obstacle else Mode.PROVE

    @property
    def _baseline(self) -> tuple[str, ...]:
        """The paths at which the revision that runs must not fail or refuse the probe."""
        if self._good is None or self.is_rolled_back:
            return ()
        tasks = {plan.endpoint.served.task for plan in (self._good.plan, self._wanted)}
        return baseline_for_update(
            self._probed_path,
            self._client_paths,
            has_same_task=len(tasks) == 1,
            can_go_back=not self._obstacle,
        )

    @property
    def _unanswered(self) -> str:
        """Why the last good revision was accepted without an answer; empty if it has given one."""
        return (self._good.record.unanswered or "") if self._good else ""

    def _follow_spec(self, service: LocalService) -> None:
        plan, now = self._wanted, datetime.now(UTC)
        if not plan.rolls_back:
            self._status = None
            service.set_update(None, next_look=None)
            return
        wanted = Wanted(
            revision=self._revision,
            attempt=short_digest([plan.defect, plan.engine_version, plan.endpoint.activation_timeout], 8),
            obstacle=self._obstacle,
            limitation=self._unanswered,
            downloads=self._downloads,
            refusal=self._refusal(service),
            may_retry=self._may_retry(service),
            fails_probe_alike=self._fails_probe_alike,
        )
        status = follow_spec(self._status or self._first_status(now), wanted, now)
        self._enter(status)
        service.set_update(_in_local_words(status), next_look=next_look(status, now))

    def _may_retry(self, service: LocalService) -> bool:
        if all(each.phase is ReplicaPhase.BACKOFF for each in service.replicas.live):
            return True
        if self._status is None or not service.replicas.ready:
            return False
        stats = service.stats
        is_busy = stats is None or bool(stats.demand or stats.pending)
        is_probed = not self._excuse and self._to_compare is None
        minimum = self._wanted.scaling.minimum
        return has_second_chance(self._status, minimum, is_busy=is_busy, is_probed=is_probed)

    def _first_status(self, now: datetime) -> UpdateStatus | None:
        if self._good is None:
            return None
        record = self._good.record
        unproven = follow_spec(None, Wanted(revision=record.revision, attempt=""), now)
        return advance(unproven, Seen(served=True, record=record), can_go_back=False, now=now)

    def _refusal(self, service: LocalService) -> Failure | None:
        """A working engine doesn't stop for a program that is known to crash."""
        defect = self._wanted.defect
        if not defect or not service.replicas.ready or service.plan.defect:
            return None
        return Failure(ObservationReason.START_FAILED, defect, may_pass=True)

    def _judge_wanted(self, tried: Try) -> None:
        good = self._good
        if good is not None and good.record.revision == self._revision:
            record = good.record
            if record.unanswered and tried.finding.outcome is Outcome.ANSWERED:
                record = record.model_copy(update={"unanswered": None})
                self._advance(Seen(former=record))
            self._good = _Good(self._wanted, record)
            return
        needs_answer = self._mode in {Mode.PROVE, Mode.PROVE_OR_SERVE}
        seen = tried.judge(time.monotonic(), needs_answer=needs_answer, good=self.way_back)
        if seen.served:
            record = self._record(tried)
            self._probed_path = "" if self._excuse else probed_path(tried.finding)
            self._client_paths = set()
            self._good = _Good(self._wanted, record)
            self._obstacle = ""
            self._excuse = ""
            seen = replace(seen, record=record)
        self._advance(seen)
        if self.is_rolled_back and seen.failure is not None:
            self._given_up = tried.replicas
            was_ready = any(each.was_ready for each in self._given_up)
            was_probed = was_ready or seen.failure.reason == PROBE_FAILED
            self._to_compare = seen.failure if was_probed else None
            self._fails_probe_alike = False
            for replica in self._given_up:
                replica.stop(drain=0)

    def _judge_former(self, tried: Try) -> None:
        has_other_files = tried.plan.files.keys() - self._wanted.files.keys()
        if has_other_files and tried.service.file_watch.problem:
            self._obstacle = FILES_GONE
        failed = self._to_compare
        seen = tried.judge(time.monotonic(), needs_answer=failed is not None, good=None)
        if failed is not None and (seen.served or seen.failure):
            self._to_compare = None
            was_ready = any(each.was_ready for each in tried.replicas)
            self._probed_path = probed_path(tried.finding, self._probed_path)
            if is_missed_too(failed.missed, tried.finding):
                self._excuse_update(failed, is_alike=True, former=tried)
            elif seen.failure and (was_ready or tried.finding.outcome is Outcome.FAILED):
                is_alike = (
                    failed.probe_status is not None and failed.probe_status == seen.failure.probe_status
                )
                self._excuse_update(failed, is_alike=is_alike, former=tried)
        elif seen.failure is not None and not any(each.was_ready for each in tried.replicas):
            self._advance(
                Seen(is_shared=self._status is not None and is_same_failure(seen.failure, self._status))
            )

    def _excuse_update(self, failed: Failure, *, is_alike: bool, former: Try) -> None:
        """Spare the update's next try the probe, which the last good revision has failed too."""
        self._excuse = failed.message
        if not is_alike:
            self._advance(Seen(is_shared=True))  # it may have a fault of its own, so that try keeps its pause
            return
        self._say(EventKind.NOTE, "the previous settings fail the test request too, so the edit applies")
        self._fails_probe_alike = True
        if not former.service.can_roll:
            self._given_up += former.new_replicas

    def _record(self, tried: Try) -> GoodRevision:
        plan = self._wanted
        return GoodRevision(
            revision=self._revision,
            source=plan.model,
            runtime=plan.runtime,
            image=plan.container.command[0],
            served_at=time_text(datetime.now(UTC)),
            unanswered=self._excuse or describe_finding(tried.finding) or None,
            inputs="",
        )

    def _advance(self, seen: Seen) -> None:
        if self._status is not None:
            self._enter(advance(self._status, seen, can_go_back=not self._obstacle, now=datetime.now(UTC)))

    def _enter(self, status: UpdateStatus) -> None:
        before, self._status = self._status, status
        if before is not None and (before.state, before.revision) == (status.state, status.revision):
            return
        view = UpdateView(_in_local_words(status).manifest(), {})
        if status.state in FAILED:
            self._say(EventKind.WARNING, view.cause)
        elif view.doubt:
            self._say(EventKind.WARNING, view.doubt)
        elif before is not None and before.reason and status.state is UpdateState.VERIFIED:
            self._say(EventKind.NOTE, "its settings are in force as they are written")


def _in_local_words(status: UpdateStatus) -> UpdateStatus:
    if status.state is not UpdateState.ROLLED_BACK:
        return status
    if status.shared_failure:
        # Its usual message doesn't say which revision runs.
        return status.model_copy(update={"message": f"{status.message} {PREVIOUS_SETTINGS}"})
    return with_outcome(status, PREVIOUS_SETTINGS)

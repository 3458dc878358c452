"""Replaces the engines of a service that pass their health checks and have stopped answering.

The gateway gathers the evidence, and `noctaya_core.examination` judges it, as on a cluster.
"""

from collections.abc import Callable
from datetime import UTC, datetime
from typing import Any, Final

from noctaya_api import names
from noctaya_api.conditions import ObservationReason
from noctaya_api.duration import parse_duration_ns
from noctaya_api.gateway_services import ListedService
from noctaya_api.keep import time_text
from noctaya_api.messages.suspects import Symptom
from noctaya_api.v1alpha1.inference_runtime import Family
from noctaya_api.v1alpha1.llmservice_repair import RepairState, RepairStep, ReplacedEngine
from noctaya_core import replacement
from noctaya_core.engine.errors import log_excerpt
from noctaya_core.examination import Case, Standing, examine, symptoms_that_count, to_close

from noctaya_cli.local.directory.gateway_files import GatewayFiles
from noctaya_cli.local.directory.machine import Machine, failed_log
from noctaya_cli.local.journal.events import EventKind, EventLog
from noctaya_cli.local.memory.gauge import Gauge
from noctaya_cli.local.observe.failures import keep_output
from noctaya_cli.local.plan.service_plan import ServicePlan
from noctaya_cli.local.replicas.replica import Replica
from noctaya_cli.local.replicas.replica_set import ReplicaSet

_KEEPS_FAILING: Final = "each new engine has stopped answering, so the next one starts after a pause"


class Examiner:
    """Keeps the `case` of each replica, and acts on it. `plan` returns the service's current plan."""

    def __init__(
        self,
        plan: Callable[[], ServicePlan],
        replicas: ReplicaSet,
        files: GatewayFiles,
        *,
        machine: Machine,
        events: EventLog,
        gauge: Gauge | None,
    ) -> None:
        self._plan = plan
        self._replicas = replicas
        self._files = files
        self._machine = machine
        self._events = events
        self._gauge = gauge
        self._has_answered_probe = False
        self._last: ReplacedEngine | None = None
        self._awaits_answer_since: float | None = None
        """The Unix time of the last replacement, until a client gets an answer."""
        self._refuses_requests = False

    @property
    def repair(self) -> dict[str, Any] | None:
        """`status.repair` as JSON; None before the first replacement."""
        if self._last is None:
            return None
        return {
            "state": RepairState.REPAIRED if self._awaits_answer_since is None else RepairState.STARTING,
            "steps": [RepairStep.POD],
            "since": self._last.time,
            "message": self._last.message,
            "replaced": self._last.manifest(),
        }

    def forget_revision(self) -> None:
        """Start afresh, because an edit has changed the engine."""
        self._has_answered_probe = False
        self._last = None

    def look(self, stats: ListedService) -> bool:
        """Act on the gateway's report. Returns whether a replica was stopped, and needs a successor."""
        now = datetime.now(UTC)
        self._follow_cases(stats)
        if self._awaits_answer_since is not None and stats.answered_at > self._awaits_answer_since:
            self._awaits_answer_since = None

        outdone = self._replicas.judge(stats, now=now.timestamp())
        live = self._replicas.live
        broken = [(each, each.case) for each in live if each.case and each.case.standing is Standing.BROKEN]
        pauses = {each: self._pause_left(each, now) for each, _ in broken}
        self._announce_pause(min(pauses.values()) if broken and len(broken) == len(live) else 0.0)

        if due := [(each, case) for each, case in broken if not pauses[each]]:
            self._replace_broken(*due[0], now)
            return True
        if broken or outdone is None or self._pause_left(outdone, now):
            return False
        self._record(outdone, ObservationReason.REQUESTS_FAILING, replacement.FAILED_BY_COMPARISON, now)
        outdone.stop(drain=self._plan().endpoint.drain_timeout)
        return True

    def _pause_left(self, replica: Replica, now: datetime) -> float:
        return replacement.pause_left(self._last, now, ready_at=replica.ready_at)

    def _recent(self, now: datetime) -> ReplacedEngine | None:
        """Return the last replacement, unless it is too long ago to be for the same fault."""
        return self._last if replacement.replacements_in_a_row(self._last, now) else None

    def _follow_cases(self, stats: ListedService) -> None:
        busy = {each.address for each in stats.replicas if each.requests}
        # A replica that stops keeps its case, so that no waiting request reaches it on its way out.
        for replica in self._replicas.live:
            if replica.pid is None or not replica.was_ready:
                continue
            if replica.address in stats.answered_probe and not replica.is_outdated:
                self._has_answered_probe = True
            if replica.case or stats.suspects:
                replica.case = self._examine(replica, stats)
            standing = replica.case.standing if replica.case else None
            is_closed_and_idle = standing is Standing.CLOSED and replica.address not in busy
            replica.is_broken = standing is Standing.BROKEN or is_closed_and_idle
        self._files.close_replicas(to_close([each.case for each in self._replicas.replicas if each.case]))

    def _examine(self, replica: Replica, stats: ListedService) -> Case | None:
        cases = examine(
            [stats],
            replicas=[replica.address],
            closed=to_close([replica.case] if replica.case else []),
            counting=self._symptoms_that_count(replica),
            has_all_gateways=True,
        )
        return next(iter(cases), None)

    def _symptoms_that_count(self, replica: Replica) -> set[Symptom]:
        plan = self._plan()
        given = self._machine.gateway_overrides.get(names.ENV_STALL_TIMEOUT)
        planned = plan.endpoint.options.stall_timeout_ns
        stall_timeout = planned if given is None else parse_duration_ns(given or "0s")
        has_answered = self._has_answered_probe and not replica.is_outdated
        return symptoms_that_count(
            knows_probe=has_answered or plan.family not in {"", Family.CUSTOM},
            limits_silence=stall_timeout > 0 and not plan.is_command,
        )

    def _announce_pause(self, seconds: float) -> None:
        """Spare clients a long wait while no engine can answer, as between the restarts after crashes."""
        if seconds > replacement.FIRST_PAUSE and not self._refuses_requests:
            self._refuses_requests = True
            self._files.refuse(_KEEPS_FAILING, restart_in=seconds)
        elif not seconds and self._refuses_requests:
            self._refuses_requests = False
            self._files.forget_failures()

    def _replace_broken(self, replica: Replica, case: Case, now: datetime) -> None:
        last = self._recent(now)
        has_returned = last is not None and replacement.turned_ready_after(last, replica.ready_at)
        self._record(replica, replacement.reason_of(case), replacement.cause_of(case), now)
        if has_returned and self._gauge is not None:
            self._gauge.retry_with_more_room(replica)
        replica.stop(drain=0)
        self._files.forget_failures()  # waits that have timed out at this engine say nothing of the next

    def _record(self, replica: Replica, reason: str, cause: str, now: datetime) -> None:
        service = self._plan().name
        count = replacement.count_with(self._recent(now), ready_at=replica.ready_at)
        message = replacement.describe_replacement(f"engine {replica.name}", cause, count)
        output = keep_output(replica, failed_log(self._machine.directory, service))
        self._last = ReplacedEngine(
            pod=replica.name,
            time=time_text(now),
            reason=reason,
            message=message,
            count=count,
            log=log_excerpt(output) or None,
        )
        self._awaits_answer_since = now.timestamp()
        details = {"reason": reason, "count": count, "text": message}
        self._events.emit(EventKind.ENGINE_REPLACED, details, service=service, replica=replica.name)

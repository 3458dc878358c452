"""One look at one service. `Look.once` makes three values, and no step changes an earlier one.

    facts      what is true now        facts/facts.py, read by observe/observer.py
    judgment   what the facts mean     judge/judgment.py
    decision   the effects             decide/decision.py, carried out by apply/executor.py

Whatever happens to a service only wakes it, in observe/inbox.py. The look then runs by itself and waits for
nothing. An effect that changes a fact wakes the service again, and the next look follows at once.

As on a cluster, others start and stop replicas beside it: scaling/keda.py by demand, within the bounds that a
look sets, and scaling/rotation.py by the room on the machine. scaling/overrides.py ends them for
`noctaya stop`, and observe/file_watch.py when their weights are overwritten.
"""

from collections.abc import Callable
from dataclasses import dataclass

from noctaya_cli.local.apply.executor import Executor
from noctaya_cli.local.apply.reporter import Reporter
from noctaya_cli.local.decide.decision import decide
from noctaya_cli.local.facts.facts import Facts
from noctaya_cli.local.facts.use import Use
from noctaya_cli.local.journal.events import EventKind
from noctaya_cli.local.judge.judgment import judge
from noctaya_cli.local.memory.gauge import Gauge
from noctaya_cli.local.observe.failures import FailureWatch
from noctaya_cli.local.observe.inbox import Inbox, Report
from noctaya_cli.local.observe.observer import Observer
from noctaya_cli.local.observe.polls import Polls
from noctaya_cli.local.observe.processor import check_processor
from noctaya_cli.local.report.announcements import announce


@dataclass(slots=True, kw_only=True)
class Look:
    """The looks at one service."""

    inbox: Inbox
    failures: FailureWatch
    gauge: Gauge | None
    observer: Observer
    executor: Executor
    reporter: Reporter
    polls: Polls
    _before: Facts | None = None
    _start_limit: float | None = None
    """From the last judgment, under which the replicas that report now have started."""

    def once(self, review: Callable[[], None]) -> None:
        """Make one look. `review` is the slot's step. Raises PortUnavailable."""
        # 1. Hear the replicas. One whose process has ended waits for this look before it starts another.
        #    What a process shows is recognised in the first file, and put into words in the last:
        #      an exit code, a failed probe or a freeze              replicas/replica.py, facts/ending.py
        #      a line in its log, with the advice for its owner      noctaya_core/engine/errors.py
        #      a lack of memory                                      memory/lack.py, memory/gauge.py
        #      an engine that has fallen back to the CPU             observe/processor.py, views/processor.py
        #    One remedy comes this early, since it makes the end no failure: more room, in memory/gauge.py.
        for report in self.inbox.take_reports():
            self._hear(report)

        # 2. Let the slot choose what should run. Its remedies are other plans:
        #      the previous settings, after a failed edit            reload/evidence.py, reload/update.py
        #      fewer adapters, after a failed start                  reload/adapter_starts.py
        review()

        # 3. Read the facts. What takes time to find out is known by now:
        #      the gateway's numbers                                 observe/gateway_watch.py
        #      files that are being replaced, or are incomplete      observe/file_watch.py
        #      a download that goes on, or has failed                weights/downloads.py
        facts = self.observer.facts(self.inbox.take_news())
        before, self._before = self._before, facts

        # 4. Judge them. Every other failure is recognised here:
        #      a replica that crashes, hangs or only answers errors  judge/trouble.py
        #      a replica that fails the gateway's test request       judge/examination.py
        #    The sentence in the status is written in judge/trouble.py too, judge/phase.py picks the phase,
        #    and views/local_remedies.py has the advice for each reason.
        judgment = judge(facts)
        self._start_limit = judgment.start_limit

        # 5. Decide. Remedies are chosen here:
        #      a new engine for one that has stopped answering       decide/repair.py
        #      a start, a stop, or the next step of a rollout        decide/decision.py
        #    What waiting clients hear is written in decide/notices.py.
        decision = decide(facts, judgment, before)

        # 6. Say why, and act. report/announcements.py makes the events, and report/sentences.py their lines.
        self.reporter.begin_look(facts, announce(facts, decision, before))
        self.executor.apply(facts, judgment, decision)
        if self.inbox.is_due:
            return  # the facts are out of date, so the next look reports

        # 7. Report the phase, the usage and the end of an activation, and let an unused service rest.
        #    `noctaya status` gets its fields from report/snapshots.py and report/status.py.
        self.reporter.publish(facts, judgment, self.executor.replicas, waits=self.executor.waits_for_room)
        is_unwritten = judgment.use is Use.UNUSED and not self.executor.is_written
        self.polls.use = Use.UNSETTLED if is_unwritten else judgment.use

    def _hear(self, report: Report) -> None:
        kind, replica, details = report
        if kind is EventKind.REPLICA_READY and (warning := check_processor(self.inbox.orders.plan, replica)):
            self.reporter.warn(warning)
        if self.gauge is not None and self.gauge.excuses(kind, replica):
            return
        self.failures.replica_event(kind, replica, start_limit=self._start_limit)
        if kind is EventKind.REPLICA_EXITED:
            self.reporter.emit(kind, details, replica.name)

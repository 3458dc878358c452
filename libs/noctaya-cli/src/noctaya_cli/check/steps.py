"""The check itself: what it announces, and its steps in order."""

from __future__ import annotations

import os
import re
import time
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, suppress
from dataclasses import replace
from itertools import islice, takewhile
from typing import Final

from noctaya_api.keep import KeepState
from noctaya_core.engine.cpu_only import cpu_only_line
from noctaya_core.engine.errors import known_cause
from noctaya_core.engine.families import FAMILIES
from noctaya_core.engine.settings import CommandLine

from noctaya_cli import __version__
from noctaya_cli.check.asking import TASKS, ask
from noctaya_cli.check.keeping import (
    IDLE_TIMEOUT,
    InUse,
    RequestsUnknown,
    await_gateways,
    await_idle,
    is_up,
    put_back,
    stop,
)
from noctaya_cli.check.machine import Machine
from noctaya_cli.check.nodes import Nodes
from noctaya_cli.check.placement import judge_placement
from noctaya_cli.check.report import Report, Result, Step, Verdict, failed, not_checked, passed
from noctaya_cli.check.site import RunningEngine, Site, wait_until
from noctaya_cli.check.standby import report as swap_reports
from noctaya_cli.check.standby import swaps
from noctaya_cli.control.cluster import ClusterControl
from noctaya_cli.control.interface import Control
from noctaya_cli.control.local import LocalControl
from noctaya_cli.errors import ClusterError
from noctaya_cli.text.status_text import window_in_force
from noctaya_cli.text.words import counted, listed
from noctaya_cli.views.objects import field
from noctaya_cli.views.problems import Problem
from noctaya_cli.views.processor import cpu_problem
from noctaya_cli.views.remedies import REMEDIES, CommandReason
from noctaya_cli.views.service_advice import advice_on
from noctaya_cli.views.service_view import ServiceView, view_of
from noctaya_cli.views.state import State
from noctaya_cli.views.waterfall import waterfall_of

BURST: Final = 4
LOG_LINES: Final = 5000
NEWS_TIMEOUT: Final = 10.0
"""Seconds in which the status follows a start."""
NO_ANSWER: Final = "the model has not answered"
SEE_TEXT: Final = "`-o text` shows the details"
_EXIT: Final = re.compile(r"\bexit code \d{1,3}\b|\bSIG(?:ABRT|BUS|FPE|ILL|KILL|SEGV|TERM)\b")
_SLOTS: Final = re.compile(r"\bn_slots = (\d{1,6})")
"""In llama-server's log."""


class Check:
    """Checks the first of `models`. With a second model, it also swaps the two."""

    def __init__(
        self,
        control: Control,
        models: Sequence[str],
        options: swaps.Options,
        *,
        node_wait: float,
        progress: Callable[[str], None],
    ) -> None:
        """Raises ClusterError for a model that can't be checked."""
        self._control = control
        self._models = models
        self._name = models[0]
        self._options = options
        self._progress = progress
        self._engine = RunningEngine()
        self._log = ""
        self._found = [_checkable(control, name) for name in models]
        self.report = _new_report(self._found[0], options.api_key)
        self._site: Site
        if isinstance(control, LocalControl):
            self._site = Machine(control, self._name, self.report)
        else:
            assert isinstance(control, ClusterControl)
            self._site = Nodes(control, self._name, self.report, node_wait=node_wait, progress=progress)

    def consequences(self) -> list[str]:
        """Say what the check will stop or rent, beyond the engines that it starts itself."""
        said = []
        for view in self._found:
            if is_up(view) and not _held_up_by(view):
                said.append(f"{view.name} is {view.state}. It will be stopped, and its clients will wait.")
            if view.keep:
                kept = "asleep" if view.asleep else "awake"
                said.append(f"{view.name} is kept {kept}. That is lifted until the check ends.")
        if rivals := self._rivals():
            said.append(f"{listed(rivals)} may be stopped to make room.")
        return [*said, *filter(None, [self._site.rent_warning()])]

    def run(self) -> None:
        """Fill the report. Raises ClusterError if the check can't begin."""
        for view in self._found:
            if not _held_up_by(view):
                await_gateways(self._control, view.name, self._progress)
        with ExitStack() as stack:
            reason = NO_ANSWER
            if self._may_lift_pins():
                for name in self._models:
                    stack.enter_context(
                        put_back(self._control, name, self.report, self._options, progress=self._progress)
                    )
                reason = self._walk()
            with suppress(ClusterError):
                self._site.describe()
        skipped = {Step.RESTORE, Step.STANDBY, *([Step.NODE] if self._control.target.local else [])}
        for step in set(Step) - skipped | ({Step.STANDBY} if self._models[1:] else set()):
            self.report.verdicts.setdefault(step, not_checked(reason))

    def _may_lift_pins(self) -> bool:
        """Tell whether each pinned model answers with this key, and record the failure if not.

        An idle model stops as soon as its pin is lifted, so a wrong key would cost the model its engine.
        """
        views = (view_of(self._control.service(name)) for name in self._models)
        try:
            for view in views:
                if view.keep and not view.asleep and view.is_running:
                    ask(self._control.gateway(view), view.name, view.task, self._options)
        except ClusterError as error:
            self.report.verdicts[Step.START] = self._failure(error)
            return False
        return True

    def _walk(self) -> str:
        """Take the steps, and return why any were left out."""
        reason = _held_up_by(self._view())
        self._step(Step.START, self._start if not reason else lambda: self._answer_awake(reason))
        start = self.report.verdicts[Step.START]
        if start.result is Result.NOT_CHECKED and not self._view().is_running:
            # Otherwise a check that has seen nothing would end as a success.
            again = "Run the check again later."
            start = failed(start.text, again).published((start.public or start).text, again)
            self.report.verdicts[Step.START] = start
        if start.result is Result.FAILED:
            return NO_ANSWER
        if not self._view().is_running:
            return "the model has stopped after its answer"
        self._step(Step.ACCELERATOR, self._accelerator)
        self._step(Step.BURST, self._burst)
        self._step(Step.MEMORY, self._site.memory)
        self._step(Step.ROOM, self._room)
        if not reason:
            reason = "the model was not stopped"
            if self._step(Step.SLEEP, self._sleep):
                self._step(Step.FREED, self._site.freed)
                self._step(Step.NODE, self._site.node)
                self._step(Step.RESTART, self._cold_answer)
        if self._models[1:]:
            self._step(Step.STANDBY, self._swap)
        return reason

    def _step(self, step: Step, judge: Callable[[], Verdict | None]) -> bool:
        """Record a step's verdict, and return whether it passed. What can't be read is not checked."""
        try:
            verdict = judge()
        except ClusterError as error:
            verdict = not_checked(str(error)).published(_public_error(error))
        if verdict is not None:
            self.report.verdicts[step] = verdict
            self._progress(f"{step}: {verdict.result}")
        return verdict is not None and verdict.result is Result.PASSED

    def _start(self) -> Verdict:
        swaps.await_weights(self._control, self._name, self._options.timeout, self._progress)
        if is_up(self._view()):
            # A wrong key must not cost a running model its engine.
            if (awake := self._answer_awake("it was awake")).result is Result.FAILED:
                return awake
            if (stopped := self._sleep()).result is Result.FAILED:
                return stopped
        self._site.before_start()
        return self._cold_answer()

    def _answer_awake(self, reason: str) -> Verdict:
        try:
            self._ask()
        except ClusterError as error:
            return self._failure(error)
        wait_until(lambda: self._view().is_running, NEWS_TIMEOUT)
        return not_checked(f"the model answers, but {reason}")

    def _cold_answer(self) -> Verdict:
        for rival in self._rivals() if self._control.target.local else ():
            await_idle(self._control, rival, IDLE_TIMEOUT)
        was_running = self._view().is_running
        self._progress(f"starting {self._name} with a request")
        try:
            seconds = self._ask()
        except ClusterError as error:
            return self._failure(error)
        wait_until(lambda: self._view().is_running, NEWS_TIMEOUT)
        if was_running:
            return not_checked("the model answers, but another client has started it")
        phases = ""
        if record := self._view().activation:
            now, local = self._control.now(), self._control.target.local
            bars = waterfall_of(record, service=self._name, now=now, local=local).bars
            phases = ", ".join(f"{bar.label} {bar.seconds:.1f} s" for bar in bars if bar.seconds >= 0.05)
        return passed(
            f"it answered from sleep in {seconds:.1f} s" + (f" ({phases})" if phases else ""), seconds
        )

    def _accelerator(self) -> Verdict:
        engine = self._engine = self._site.engine()
        self.report.facts["flags"] = self.report.privacy.flags(engine.command)
        lines = self._control.logs(self._name, follow=False, tail=None, failed=False, remark=lambda _: None)
        own = (line for replica, line in lines if engine.pod in {"", replica})
        log = self._log = "\n".join(islice(own, LOG_LINES))
        if engine.should_use_accelerator and (line := cpu_only_line(log)):
            return self._problem(cpu_problem(line))
        return judge_placement(engine, log)

    def _burst(self) -> Verdict:
        view = self._view()
        count, begun = min(BURST, view.slots), time.monotonic()
        gateways = [self._control.gateway(view) for _ in range(count)]
        pool = ThreadPoolExecutor(count)
        try:
            slowest = max(pool.map(lambda each: ask(each, view.name, view.task, self._options), gateways))
        except ClusterError as error:
            return self._failure(error)
        finally:
            for gateway in gateways:
                gateway.cancel()
            pool.shutdown(wait=False)
        seconds = time.monotonic() - begun
        text = (
            f"{counted(count, 'request')} at once took {seconds:.1f} s; the longest wait was {slowest:.1f} s"
        )
        return passed(text, seconds)

    def _room(self) -> Verdict:
        line = CommandLine(self._engine.command)
        family = max(FAMILIES.values(), key=lambda each: each.settings(line).max_sequences)
        planned = self._engine.concurrency or family.settings(line).max_sequences
        room = int(found[1]) if (found := _SLOTS.search(self._log)) else 0
        # Where a number was stated for the gateway, its room only repeats the plan.
        if not room and not (self._engine.concurrency or (planned and family.stated_room(line))):
            view = self._control.explain(self._name).service
            room = (view.numbers.line.room or 0) // max(1, view.ready) if view.numbers else 0
        if not room:
            return not_checked("the engine doesn't say how many requests it works on at once")
        text = f"the engine has room for {counted(room, 'request')} at once"
        if not planned:
            return not_checked(f"{text}, but the plan leaves that number to the engine")
        if room < planned:
            remedy = "Lower the model's concurrency, shorten its context, or give it more memory."
            return failed(f"{text}, but the plan needs {planned}", remedy)
        return passed(f"{text}, and the plan needs {planned}")

    def _sleep(self) -> Verdict:
        self._progress(f"stopping {self._name} once it is idle")
        begun = time.monotonic()
        try:
            stop(self._control, self._name, timeout=self._options.timeout)
        except (InUse, RequestsUnknown):
            raise
        except ClusterError as error:
            return self._failure(error)
        seconds = time.monotonic() - begun
        wait_until(lambda: not self._view().is_running, NEWS_TIMEOUT)
        return passed(f"the engine stopped in {seconds:.1f} s", seconds)

    def _swap(self) -> Verdict:
        pair = (self._name, self._models[1])
        found = swaps.Check(self._control, pair, self._options, self._progress).run()
        device = found.device if found.device == swap_reports.CPU else "GPU"  # a card's ID is unique
        lines = swap_reports.draw_report(replace(found, device=device), width=None)
        self.report.swaps = list(takewhile(lambda line: not line.startswith("✖"), lines))
        if problems := list(swap_reports.problems(found)):
            remedy = "Serve these models without standby, and report this."
            public = f"the swaps had {counted(len(problems), 'problem')}; {SEE_TEXT}"
            return failed("; ".join(problems), remedy).published(public, remedy)
        if not found.has_memory:
            return not_checked("the models swap and answer as before, but the card's memory can't be read")
        return passed(f"{counted(self._options.swaps, 'swap')} needed no full start, and freed the memory")

    def _view(self) -> ServiceView:
        return view_of(self._control.service(self._name))

    def _ask(self) -> float:
        view = self._view()
        return ask(self._control.gateway(view), view.name, view.task, self._options)

    def _rivals(self) -> list[str]:
        """List the running models that may have to yield. On a cluster only the scheduler knows the room."""
        if self._control.target.local and not self._control.crowding(self._name):
            return []
        services = self._control.fleet().services
        return [each.name for each in services if each.is_running and each.name not in self._models]

    def _failure(self, error: ClusterError) -> Verdict:
        """Name the cause of an error: the engine's own words, or else the model's first problem."""
        if str(error).endswith(swaps.GIVE_KEY):
            refused = failed(str(error).removesuffix(swaps.GIVE_KEY).strip(), swaps.GIVE_KEY)
            return refused.published("the request needs a valid key", swaps.GIVE_KEY)
        with suppress(ClusterError):
            view = self._control.explain(self._name).service
            problem = view.failure or next(iter(view.obstacles), None)
            if problem and problem.reason != CommandReason.RUNS_ON_CPU:
                return self._problem(problem, after=f"{error}; ")
        # The check's own run has ended when the report is read, and only its logs stay.
        command = "logs" if self._control.target.local else "explain"
        more = f"`noctaya {command} {self._name} -n {self._found[0].namespace}` shows more."
        return failed(str(error), self._control.target.hint(more)).published(_public_error(error))

    def _problem(self, problem: Problem, *, after: str = "") -> Verdict:
        view = self._view()
        advice = advice_on(problem, view, self._control.target)
        verdict = failed(after + problem.message, advice.action if advice else "")
        known = REMEDIES.get(problem.reason)
        if known and problem.reason != CommandReason.ENGINE_FAILED:
            return verdict.published(f"{problem.reason}: {known.meaning}", known.action)
        code = field(view.stored, "status", "lastFailure").get("exitCode")
        return verdict.published(f"{problem.reason}: {_public_cause(problem.message, exit_code=code)}")


def _public_error(error: ClusterError) -> str:
    """Describe an error without its message, unless the check itself has worded that message."""
    if isinstance(error, InUse | RequestsUnknown):
        return str(error)
    return f"{type(error).__name__}: {_public_cause(str(error))}"


def _public_cause(message: str, *, exit_code: int | None = None) -> str:
    """Name the exit code and the known cause in a message, and quote nothing else of it."""
    cause = known_cause(message)
    ending = [f"exit code {exit_code}"] if exit_code else _EXIT.findall(message)[:1]
    return "; ".join([*ending, f"{cause.name}: {cause.remedy}" if cause else SEE_TEXT])


def _checkable(control: Control, name: str) -> ServiceView:
    view = view_of(control.model(name))
    if view.state is State.REMOTE:
        raise ClusterError(f"{name} is a remote model, so it has no engine to check; `noctaya chat` tries it")
    if view.task not in TASKS:
        raise ClusterError(f"the check asks chat, embedding and rerank models, and {name} is to {view.task}")
    if window_in_force(view.schedule).get("state") == KeepState.ASLEEP:
        raise ClusterError(f"a schedule keeps {name} asleep now; check it when that time is over")
    return view


def _held_up_by(view: ServiceView) -> str:
    """Say what would start the model again right after a stop, other than a pin."""
    if view.minimum:
        return "its minimum of replicas keeps it awake"
    return "a schedule keeps it awake" if window_in_force(view.schedule) else ""


def _new_report(view: ServiceView, api_key: str) -> Report:
    source = view.model.partition("?")[0]  # a query may hold a signature
    if not source.startswith("hf://"):
        source = source.rpartition("/")[2] if source.endswith(".gguf") else "its source is left out"
    report = Report(facts={"noctaya": __version__, "model": f"{view.name} ({source})"})
    report.privacy.secrets |= {api_key, swaps.PROMPT}
    report.privacy.hide_variables(os.environ)
    return report

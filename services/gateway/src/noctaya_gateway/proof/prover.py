"""Carries out the rules of the probe for one service. It has a timer only for a notice or a suspicion."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Awaitable, Callable, Collection, Mapping
from functools import partial
from http import HTTPStatus
from pathlib import Path
from typing import Final, Protocol

from noctaya_api.messages.probe import FILE_SUFFIX, ProbeNotice, ProbeReport
from noctaya_service.process.logs import about
from noctaya_service.process.supervisor import Supervisor
from pydantic import ValidationError

from noctaya_gateway.backends.balancer import Access, Address, Balancer
from noctaya_gateway.proof.forms import Form
from noctaya_gateway.proof.rules import Condition, Probe, ProofRules
from noctaya_gateway.timers import Timer, Timers

log = logging.getLogger(__name__)

INTERVAL: Final = 0.1
"""Seconds between two looks while a replica is in question."""
_NO_NOTICE: Final = ProbeNotice()

Send = Callable[[Address, Form, str], Awaitable[int | None]]
"""Sends a form for a model's name, as `send_form` does."""


class SuspectProbes(Protocol):
    """The service's examiner, as the prover sees it."""

    def follow(self, closed: Mapping[str, str]) -> None:
        """Go on with the field `closed` of a new notice."""

    def review(self, on_result: Callable[[], None]) -> None:
        """Send the probes that are due."""

    async def close(self) -> None:
        """End all probes."""


def read_notice(running_file: Path | None) -> bytes | None:
    """Read the notice beside the file of running replicas; None if it is there and can't be read."""
    if running_file is None:
        return b""
    try:
        with open(f"{running_file}{FILE_SUFFIX}", "rb") as file:  # noqa: PTH123  paths are slow
            return file.read()
    except FileNotFoundError:
        return b""
    except OSError:
        return None


class Prover:
    """Follows the notice, sends the test requests, and tells the balancer where clients may go.

    Args:
        balancer: knows the replicas.
        examiner: probes the replicas that clients have made suspect.
        timers: the event loop, or a clock for tests.
        read: returns the notice, as `read_notice` does.
        send: sends a test request.
        condition: says what a replica is doing, given whether the notice calls it ready.
        served: returns the names for which the gateway asks engines now.
        supervisor: of the tasks.
        service: `namespace/name` for the log; empty where there is one service.
    """

    def __init__(
        self,
        balancer: Balancer,
        *,
        examiner: SuspectProbes,
        timers: Timers,
        read: Callable[[], bytes | None],
        send: Send,
        condition: Callable[[Address, bool], Condition],
        served: Callable[[], Collection[str]],
        supervisor: Supervisor,
        service: str = "",
    ) -> None:
        self._balancer = balancer
        self._examiner = examiner
        self._timers = timers
        self._read = read
        self._send = send
        self._condition = condition
        self._served = served
        self._supervisor = supervisor
        self._service = service
        self._rules = ProofRules()
        self._text = b""
        self._tasks: dict[Probe, asyncio.Task[None]] = {}
        self._timer: Timer | None = None
        self._closed = False
        balancer.subscribe(ready=self._replica_ready)

    def look(self) -> None:
        """Act on the notice as it is now. One that can't be read changes nothing."""
        text = self._read()
        if self._closed or not (text or self._text or self._timer):
            return
        with about(self._service):
            if text is not None and text != self._text:
                self._follow(text)
            self._review()

    def look_soon(self) -> None:
        """Take up a suspicion, once the request that has raised it has left its replica."""
        if self._timer is None and not self._closed:
            self._look_after(0)

    def report(self) -> ProbeReport | None:
        """Report what the probes have found."""
        return self._rules.report(self._timers.time())

    async def close(self) -> None:
        """End the timer and all test requests."""
        self._closed = True
        self._look_after(None)
        for task in self._tasks.values():
            task.cancel()
        await asyncio.gather(*self._tasks.values(), return_exceptions=True)
        await self._examiner.close()

    def _follow(self, text: bytes) -> None:
        self._text = text
        try:
            notice = ProbeNotice.model_validate_json(text) if text.strip() else _NO_NOTICE
        except ValidationError as error:
            log.warning("a malformed probe notice is ignored", extra={"error": error.errors()[0]["msg"]})
            notice = _NO_NOTICE
        self._rules.follow(notice, self._timers.time())
        self._examiner.follow(notice.closed)

    def _review(self) -> None:
        rules = self._rules
        balancer = self._balancer
        for probe in rules.due(balancer.replicas, self._condition_of, self._timers.time()):
            self._tasks[probe] = self._supervisor.start("proof", partial(self._run, probe))
        for probe in self._tasks.keys() - rules.probes.values():
            self._tasks.pop(probe).cancel()
        self._examiner.review(self.look)
        is_in_question = rules.probes or rules.notice.barred or balancer.suspicions.cases
        self._look_after(INTERVAL if is_in_question else None)
        balancer.on_answer = self._note_answer if rules.probes else None
        balancer.restrict(self._access if self._text else None)

    async def _run(self, probe: Probe) -> None:
        form = probe.forms[0]
        status = await self._send(probe.address, form, self._rules.notice.model)
        now = self._timers.time()
        probe.observe(self._condition_of(probe.address), now)
        probe.record(status, now)
        if status == HTTPStatus.OK:
            self._balancer.suspicions.note_answered_probe(probe.address, now)
        level = logging.DEBUG if probe.retry_at > now else logging.INFO
        details = {"address": str(probe.address), "path": form.path, "status": status}
        log.log(level, "a test request has ended", extra={**details, "outcome": probe.outcome.value})
        del self._tasks[probe]
        self.look()

    def _condition_of(self, address: Address) -> Condition:
        replicas = self._rules.notice.replicas
        return self._condition(
            address, any((each.host, each.port) == address for each in replicas if each.ready)
        )

    def _access(self, address: Address, is_backup: bool) -> Access:
        closed = self._balancer.suspicions.closed
        if address in closed or (is_backup and closed):
            return Access.CLOSED
        if is_backup:
            return Access.CLOSED if self._rules.is_selective else Access.OPEN
        return self._rules.access(address, self._timers.time(), served=self._served())

    def _note_answer(self, address: Address) -> None:
        self._rules.note_answer(address, self._timers.time())

    def _replica_ready(self) -> None:
        if self._text:
            self._look_after(0)  # the balancer is still telling its other listeners

    def _look_after(self, seconds: float | None) -> None:
        if self._timer is not None:
            self._timer.cancel()
        self._timer = (
            None if seconds is None else self._timers.call_at(self._timers.time() + seconds, self.look)
        )

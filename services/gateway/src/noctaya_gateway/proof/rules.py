"""Decides which replica gets a test request, what its responses prove, and where clients may go meanwhile.

Nothing here reads a clock or a socket. While a revision is being proved, a replica that the notice doesn't
know is probed too, so that requests don't depend on the operator. Only named replicas are reported.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Collection, Iterable
from dataclasses import dataclass, field
from enum import Enum, auto
from http import HTTPStatus
from typing import Final

from noctaya_api.messages.probe import BROKEN, Finding, Mode, Outcome, ProbeNotice, ProbeReport
from noctaya_api.messages.turns import STALE_SECONDS

from noctaya_gateway.backends.balancer import Access, Address
from noctaya_gateway.backends.suspicions import NOT_YET, is_error
from noctaya_gateway.proof.forms import Form, forms_of, is_same_task

RETRY_SECONDS: Final = 0.2
SKIP_SECONDS: Final = 30.0
"""How long a ready replica may be busy or asleep before its probe is reported as skipped."""
BAR_SECONDS: Final = 900.0
"""How long an unchanged notice bars an address, which may have gone to a good replica since."""

_OF_THE_KEY: Final = frozenset((401, 403))
_PASSED: Final = frozenset((Outcome.ANSWERED, Outcome.REFUSED))
_PROVING: Final = frozenset((Mode.PROVE, Mode.PROVE_OR_SERVE))


class Condition(Enum):
    """What a replica is doing."""

    DOWN = auto()
    IDLE = auto()
    BUSY = auto()
    """It has clients' requests. A probe could harm them, and they could make it fail."""
    RESTING = auto()
    """It is on standby, or drains for a turn."""


@dataclass(eq=False)
class Probe:
    """The test of one replica, which tries one form after another."""

    address: Address
    replica: str
    """Its id; empty if the notice doesn't name it."""
    forms: list[Form]
    """Those that are left. The first is the one to send."""
    outcome: Outcome = Outcome.PENDING
    status: int | None = None
    """The most telling one so far."""
    condition: Condition = Condition.DOWN
    is_sent: bool = False
    is_disturbed: bool = False
    """Whether a client's request or a sleep has come since the present form was sent."""
    began: float = math.inf
    ended: float = math.inf
    retry_at: float = -math.inf
    hindered_since: float = math.inf
    baseline: tuple[str, ...] = ()
    """As in the notice."""
    unanswered: dict[str, int] = field(default_factory=dict)
    """The statuses of the forms that were given up, by path."""
    answered_path: str = ""
    missed: str = ""
    """The path in `unanswered` that has failed a probe which would otherwise have passed."""

    def record(self, status: int | None, now: float) -> None:
        """Take the status of the response to the present form; None if no connection could be made."""
        self.is_sent = False
        if self.outcome is not Outcome.PENDING:
            return
        if status is None:
            self._wait(now, is_down=True)
        elif HTTPStatus.OK <= status < HTTPStatus.MULTIPLE_CHOICES:
            self.status = status
            self.answered_path = self.forms[0].path
            self._pass(Outcome.ANSWERED, now)
        elif status in NOT_YET:
            self._wait(now, is_down=self.status == BROKEN)
        elif self.is_disturbed and is_error(status):
            self._wait(now, is_down=False)
        else:
            self._drop_form(status, now)

    def observe(self, condition: Condition, now: float) -> None:
        """Take note of what the replica is doing."""
        self.condition = condition
        self.is_disturbed |= condition in (Condition.BUSY, Condition.RESTING)
        if self.is_sent or self.outcome is not Outcome.PENDING:
            return
        if condition is Condition.DOWN and is_error(self.status):
            self.end(Outcome.FAILED, now)
        is_hindered = condition is Condition.RESTING or self.awaits_idle
        self.hindered_since = min(self.hindered_since, now) if is_hindered else math.inf

    def send(self, now: float) -> bool:
        """Count the present form as sent if it is due, and tell whether it was."""
        if self.is_sent or self.outcome is not Outcome.PENDING:
            return False
        if self.condition is not Condition.IDLE or now < self.retry_at:
            return False
        self.is_sent = True
        self.is_disturbed = False
        self.began = min(self.began, now)
        return True

    def end(self, outcome: Outcome, now: float) -> None:
        """Settle the outcome."""
        self.outcome = outcome
        self.ended = now
        self.hindered_since = math.inf

    @property
    def awaits_idle(self) -> bool:
        """Whether clients have reached the replica before the probe."""
        return self.condition is Condition.BUSY and self.began == math.inf

    def finding(self, now: float) -> Finding:
        """Sum up what is known."""
        if now >= self.hindered_since + SKIP_SECONDS:
            return Finding(outcome=Outcome.SKIPPED)
        return Finding(outcome=self.outcome, status=self.status, path=self.answered_path, missed=self.missed)

    def _wait(self, now: float, *, is_down: bool) -> None:
        self.retry_at = now + RETRY_SECONDS
        if is_down and is_error(self.status):
            self.end(Outcome.FAILED, now)

    def _drop_form(self, status: int, now: float) -> None:
        """Go on to the next form, since some engines answer a route of another task with a server error."""
        if self.status is None or _weight(status) > _weight(self.status):
            self.status = status
        self.unanswered[self.forms.pop(0).path] = status
        if self.forms:
            return
        if is_error(self.status):
            self.end(Outcome.FAILED, now)
        else:
            self._pass(Outcome.REFUSED, now)

    def _pass(self, outcome: Outcome, now: float) -> None:
        """End with this outcome, unless the replica answers less than the last good revision."""
        self.missed = next(filter(self._is_loss, self.unanswered), "")
        self.status = self.unanswered.get(self.missed, self.status)
        self.end(Outcome.FAILED if self.missed else outcome, now)

    def _is_loss(self, path: str) -> bool:
        has_other_task = bool(self.answered_path) and not is_same_task(path, self.answered_path)
        return path in self.baseline and not has_other_task and self.unanswered[path] not in _OF_THE_KEY


class ProofRules:
    """The probes of one service at one gateway."""

    def __init__(self) -> None:
        self.notice = ProbeNotice()
        self.probes: dict[Address, Probe] = {}
        self._named: dict[Address, str] = {}
        self._noticed = -math.inf

    def follow(self, notice: ProbeNotice, now: float) -> None:
        """Go on with this notice. An empty one stands for none."""
        if notice == self.notice:
            return
        if notice.id != self.notice.id:
            self.probes = {}
        self.notice = notice
        self._noticed = now
        self._named = {Address(each.host, each.port): each.id for each in notice.replicas}
        self._keep_probes(list(self.probes))

    def due(
        self, known: Iterable[Address], condition: Callable[[Address], Condition], now: float
    ) -> list[Probe]:
        """Return the probes whose first form is to be sent now. `known` are the replicas found so far."""
        self._keep_probes(known)
        if self.notice.mode is Mode.WATCH:
            return []
        for address, probe in self.probes.items():
            probe.observe(condition(address), now)
        return [probe for probe in self.probes.values() if probe.send(now)]

    def note_answer(self, address: Address, now: float) -> None:
        """Note a client's whole answer. It says nothing in a comparison, which is about the probe itself."""
        if address in self.probes and self.notice.mode is not Mode.COMPARE:
            self.probes[address].status = HTTPStatus.OK
            self.probes[address].end(Outcome.ANSWERED, now)

    def access(self, address: Address, now: float, *, served: Collection[str] = ()) -> Access:
        """Decide whether clients may reach a replica. The gateway asks engines for the names in `served`."""
        notice = self.notice
        if _is_among(address, notice.barred.values()):
            return _closed_until(self._noticed + BAR_SECONDS, now)
        if (probe := self.probes.get(address)) is None:
            return Access.CLOSED if self._is_suspect(address) else Access.OPEN
        if probe.replica and not self._fits(served):
            return _closed_until(self._noticed + BAR_SECONDS, now)
        if notice.mode is Mode.WATCH or probe.outcome in _PASSED:
            return Access.OPEN
        access = _closed_until(self._held_until(probe), now)
        if notice.mode is Mode.COMPARE and access is Access.LAST_RESORT:
            return Access.OPEN
        return access

    @property
    def is_selective(self) -> bool:
        """Whether an address that may lead to any replica must not be used."""
        return self.notice.mode in _PROVING or bool(self.notice.barred)

    def report(self, now: float) -> ProbeReport | None:
        """Report on the named replicas; None if nothing was asked."""
        findings = {probe.replica: probe.finding(now) for probe in self.probes.values() if probe.replica}
        return ProbeReport(id=self.notice.id, findings=findings) if self.notice.id else None

    def _held_until(self, probe: Probe) -> float:
        if probe.outcome is Outcome.FAILED:
            # If no rollback has come by then, the operator is away.
            return probe.ended + (STALE_SECONDS if self.notice.mode is Mode.PROVE else 0)
        return -math.inf if probe.awaits_idle else probe.began + self.notice.hold_seconds

    def _fits(self, served: Collection[str]) -> bool:
        """Tell whether requests are renamed for this revision, and no longer for the other one."""
        return not served or self.notice.model in ("", *served)

    def _is_suspect(self, address: Address) -> bool:
        notice = self.notice
        return notice.mode in _PROVING and not _is_among(address, (*notice.proven, *notice.barred.values()))

    def _keep_probes(self, known: Iterable[Address]) -> None:
        wanted = dict.fromkeys(filter(self._is_suspect, known), "") | self._named
        kept = {
            address: probe for address, probe in self.probes.items() if wanted.get(address) == probe.replica
        }
        for address, replica in wanted.items():
            if address not in kept:
                kept[address] = Probe(
                    address, replica, forms_of(self.notice.task), baseline=self.notice.baseline
                )
        self.probes = kept


def _weight(status: int) -> tuple[bool, bool]:
    return is_error(status), status != HTTPStatus.NOT_FOUND


def _is_among(address: Address, names: Collection[str]) -> bool:
    return address.host in names or str(address) in names


def _closed_until(moment: float, now: float) -> Access:
    return Access.CLOSED if now < moment else Access.LAST_RESORT

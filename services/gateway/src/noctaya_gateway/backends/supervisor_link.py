"""The long poll to the supervisor of one replica with standby, and the permit that its replies give.

A sleeping engine passes health checks and lets requests hang, so the reply takes the place of the probe. Only
`awake` permits requests, and only for `validSeconds` from the moment the report was sent. A broken poll ends
the permit at once, since a supervisor that starts again knows nothing of it. A silent one lets it run out.

One exception: when standby is switched off, a gateway that is replaced still holds requests for the plain
engine. A supervisor listens before its engine starts, so an engine is plain if it passes a probe and the
supervisor's port refuses afterwards, and has never answered.
"""

from __future__ import annotations

import asyncio
import logging
import math
import secrets
from collections.abc import Iterable
from contextlib import suppress
from typing import Final, NamedTuple, Protocol

from noctaya_api.messages.standby import (
    PATH_WANTED,
    POLL_SECONDS,
    REPORT_SECONDS,
    NotAReply,
    Reply,
    Report,
    SupervisorState,
    parse_reply,
)

from noctaya_gateway.backends.balancer import Address
from noctaya_gateway.backends.json_client import Response, Unreadable, exchange
from noctaya_gateway.backends.probe import Failing, Outcome, Streams, reach

log = logging.getLogger(__name__)

REPORT_GAP: Final = 0.02
"""Seconds between two reports of an awake model at least, however fast its requests come and go."""
RECENT: Final = 0.25
"""A report that follows the last reply by more seconds asks for an immediate one. Polls that are dropped one
after another would never renew the permit."""
RECOUNT: Final = 0.05
"""Seconds between two counts during a drain: the end of a read is not announced."""
FAREWELL: Final = 0.5
"""Seconds for the last report."""


class Demand(NamedTuple):
    """What a report says of the requests; the fields are those of `Report`."""

    running: int
    waiting: int
    wanted: bool
    idle_seconds: float | None

    def differs(self, other: Demand) -> bool:
        """Whether the supervisor could decide otherwise."""
        return (self.running > 0, self.wanted) != (other.running > 0, other.wanted)


class Contact(NamedTuple):
    """How a supervisor is asked; times are seconds."""

    port: int
    timeout: float
    """For a reply, beyond the time for which it may be held back."""
    pause: float
    """After a failure."""
    fast_pause: float
    """The pause after the first failure, and while the model is wanted."""


class Owner(Protocol):
    """The service, as a link sees it."""

    @property
    def contact(self) -> Contact:
        """The settings in force."""

    def credentials(self) -> Iterable[bytes]:
        """Header lines for the supervisor. Raises Unreadable."""

    def demand(self, link: SupervisorLink) -> Demand:
        """The requests of this moment."""

    async def replied(self, link: SupervisorLink, reply: Reply) -> None:
        """Act on a reply; the next report says that this was done."""

    def lost(self, link: SupervisorLink) -> None:
        """The permit has run out, or the supervisor does not answer."""

    async def accepts_plain(self, link: SupervisorLink) -> bool:
        """Whether the engine passes a probe, and may be used without a supervisor."""


class SupervisorLink:
    """Reports to the supervisor on the host of `address`, where its engine listens."""

    def __init__(self, address: Address, owner: Owner) -> None:
        self.address = address
        self.reply: Reply | None = None
        """The last reply; None while the supervisor does not answer."""
        self.retired = False
        """True once the replica gets no new requests. `run` returns when none of the others is left."""
        self.reads = 0
        """The gateway's own requests at the engine."""
        self._owner = owner
        self._client = SupervisorClient()
        self._loop = asyncio.get_running_loop()
        self._id = secrets.token_hex(8)
        self._sequence = 0
        self._valid_until = self._replied_at = self._sent_at = -math.inf
        self._reported = Demand(0, 0, False, None)
        self._poll: asyncio.Timeout | None = None
        """The deadline of a poll that may be dropped."""
        self._dropped = self._doubted = self._passed_probe = False
        self._woken = asyncio.Event()
        self._expiry: asyncio.TimerHandle | None = None
        self._recount: asyncio.Handle | None = None
        self._problem = ""
        self._failed_at, self._refused = math.inf, False

    @property
    def permitted(self) -> bool:
        """Whether a request may be sent now. Asks the clock, since a stalled process runs its timers late."""
        return self._loop.time() < self._valid_until

    @property
    def failing(self) -> Failing | None:
        """How the supervisor fails to answer; None while it answers."""
        if not self._problem:
            return None
        outcome = Outcome.REFUSED if self._refused else Outcome.BROKEN
        return Failing(
            self.address, self._loop.time() - self._failed_at, outcome, self._replied_at > -math.inf
        )

    def demand_changed(self) -> None:
        """Report at once if the supervisor waits for the news; an uncontended awake one does not."""
        reply = self.reply
        if reply is not None and (reply.contended or self.retired or not self.permitted):
            self._count_soon()

    def ask_again(self) -> None:
        """Get a new reply without waiting for a change."""
        self._doubted = True
        self._woken.set()
        self._drop_poll()

    def wake(self) -> None:
        """An activation began: end the pause after a failure too."""
        self._woken.set()
        self.demand_changed()

    def revoke(self) -> None:
        """End the permit."""
        self._permit(-math.inf)

    async def run(self) -> None:
        """Poll until the link is retired and has no request left, then give the permit back."""
        try:
            while True:
                demand = self._owner.demand(self)
                if not self.retired or (demand.running and self.reply is not None):
                    await self._exchange(demand)
                    continue
                self.revoke()
                if self._may_be_awaited:
                    with suppress(Unreadable, TimeoutError):
                        async with asyncio.timeout(FAREWELL):
                            await self._ask(demand, seen=0, leaving=True)
                if self.retired:  # else its address has come back meanwhile
                    return
        finally:
            self.revoke()
            self._client.close()

    @property
    def _may_be_awaited(self) -> bool:
        """Whether the supervisor may count on a permit or a demand of this link."""
        return self.reply is not None and (
            self.reply.state is not SupervisorState.STANDBY or self._reported.wanted
        )

    async def _exchange(self, demand: Demand) -> None:
        """One report, and what follows from its reply."""
        former, now = self.reply, self._loop.time()
        is_current = now - self._replied_at < RECENT and not self._doubted
        lacks_permit = former is not None and former.state is SupervisorState.AWAKE and not self.permitted
        seen = former.revision if former is not None and is_current and not lacks_permit else 0
        self._reported, self._sent_at = demand, now
        self._dropped = self._doubted = False
        self._woken.clear()
        try:
            reply = await self._await_reply(demand, seen)
        except Unreadable as error:
            await self._failed(str(error), refused=isinstance(error.__cause__, ConnectionRefusedError))
            return
        except TimeoutError:
            if not self._dropped and self._loop.time() - self._replied_at > REPORT_SECONDS:
                await self._failed("no reply in time")
            return
        self.reply, self._replied_at, self._problem = reply, self._loop.time(), ""
        self._permit(now + reply.valid_seconds if reply.state is SupervisorState.AWAKE else -math.inf)
        await self._owner.replied(self, reply)
        if (reply.revision == seen or lacks_permit) and (rest := now + REPORT_GAP - self._loop.time()) > 0:
            await asyncio.sleep(rest)  # a server that holds nothing back is not asked in a tight loop

    async def _await_reply(self, demand: Demand, seen: int) -> Reply:
        async with asyncio.timeout(POLL_SECONDS + self._owner.contact.timeout) as deadline:
            self._poll = deadline if seen else None
            if demand.running and not self.permitted:
                self._count_soon()
            try:
                return await self._ask(demand, seen=seen)
            finally:
                self._poll = None
                if self._recount is not None:
                    self._recount.cancel()
                    self._recount = None

    async def _ask(self, demand: Demand, *, seen: int, leaving: bool = False) -> Reply:
        self._sequence += 1
        report = Report(
            gateway=self._id, sequence=self._sequence, seen=seen, leaving=leaving, **demand._asdict()
        )
        address = self.address._replace(port=self._owner.contact.port)
        return await self._client.ask(address, report, self._owner.credentials())

    async def _failed(self, problem: str, *, refused: bool = False) -> None:
        had_answered, self.reply = self.reply is not None, None
        self._refused = refused
        if not self._problem:
            self._failed_at = self._loop.time()
        may_be_plain = refused and self._replied_at == -math.inf
        self._permit(self._loop.time() + REPORT_SECONDS if may_be_plain and self._passed_probe else -math.inf)
        if problem != self._problem:
            self._problem = problem
            details = {"address": str(self.address), "reason": problem}
            # One that has never answered is usually just starting.
            level = logging.WARNING if had_answered or "status" in problem else logging.INFO
            log.log(level, "the standby supervisor does not answer", extra=details)
        self._owner.lost(self)
        self._passed_probe = may_be_plain and await self._owner.accepts_plain(self)
        contact = self._owner.contact
        is_urgent = had_answered or self._owner.demand(self).wanted
        if not self.retired:
            with suppress(TimeoutError):
                async with asyncio.timeout(contact.fast_pause if is_urgent else contact.pause):
                    await self._woken.wait()

    def _permit(self, until: float) -> None:
        self._valid_until = until
        if self._expiry is not None:
            self._expiry.cancel()
        self._expiry = self._loop.call_at(until, self._ran_out) if self.permitted else None

    def _ran_out(self) -> None:
        self.revoke()
        self._owner.lost(self)

    def _count_soon(self) -> None:
        """Compare the demand with the report once the callback that changes it has ended."""
        if self._poll is not None and not self._dropped:
            if self._recount is not None:
                self._recount.cancel()
            self._recount = self._loop.call_soon(self._count)

    def _count(self) -> None:
        self._recount = None
        demand = self._owner.demand(self)
        if demand.differs(self._reported) or (self.retired and not demand.running):
            self._drop_poll()
        elif demand.running and not self.permitted:
            self._recount = self._loop.call_later(RECOUNT, self._count)

    def _drop_poll(self) -> None:
        if self._poll is not None and not self._dropped and not self._poll.expired():
            self._dropped = True
            self._poll.reschedule(self._sent_at + (REPORT_GAP if self.permitted else 0.0))


class SupervisorClient:
    """Sends `POST /wanted` on a kept connection: a connect for each poll would be most of a resident's cost.

    It asks one question at a time. Cancelling a question closes the connection, which drops the poll.
    """

    def __init__(self) -> None:
        self._streams: Streams | None = None
        self._address: Address | None = None

    async def ask(self, address: Address, report: Report, lines: Iterable[bytes]) -> Reply:
        """The reply of the supervisor at `address`; `lines` are further headers. Raises Unreadable."""
        body = report.to_json().encode()
        start = f"POST {PATH_WANTED} HTTP/1.1\r\nHost: {address}\r\nContent-Type: application/json".encode()
        request = b"\r\n".join((start, *lines, b"Content-Length: %d" % len(body), b"", body))
        try:
            if self._streams is None or self._address != address or self._streams[0].at_eof():
                self.close()
                self._streams, self._address = await reach(address), address
            return _reply(await exchange(self._streams, PATH_WANTED, request))
        except (OSError, NotAReply) as error:
            self.close()
            raise Unreadable(f"{PATH_WANTED}: {str(error) or type(error).__name__}") from error
        except (Unreadable, asyncio.CancelledError):
            self.close()
            raise

    def close(self) -> None:
        """Hang up."""
        if self._streams is not None:
            self._streams[1].transport.abort()
            self._streams = None


def _reply(response: Response) -> Reply:
    if response.status != 200:
        why = f"status {response.status}" if response.status else "the connection was closed"
        raise Unreadable(f"{PATH_WANTED}: {why}")
    return parse_reply(bytes(response.body))

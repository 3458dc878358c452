"""Reports of this gateway's demand to the aggregate scaler (rule G12).

One report whenever there is news and one every two seconds, one after the other, each with a sequence number
of its own, one second at most; `Reported` knows what it says and what is news. Success is 204 and nothing
else. After anything else - an error status, a timeout, a broken connection - the connection is thrown away
and the next report resolves and connects anew: a keep-alive connection that answers wrongly is never asked
twice. A failed report is tried again after a quarter of a second, then ever later up to the beat.

At the end of the drain the report is withdrawn: demand 0, and no report after it.

A report that belongs to an activation names it, for the log of the aggregate scaler: by its id, and by the
`traceparent` of the request that began it if that is traced. With one service both are headers, which a
scaler that knows nothing of them ignores.
"""

from __future__ import annotations

import asyncio
import logging
import secrets
import ssl
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, field
from typing import Protocol

import httpx
from noctaya_api.names import HEADER_ACTIVATION_ID
from noctaya_service.demand.report import HEADER_READS_LOAD, DemandReport, ReportedActivation, ServicesReport
from noctaya_service.process.supervisor import Supervisor
from noctaya_service.process.token_file import TokenFile, TokenUnavailable

from noctaya_gateway.activation.timeline import Moments
from noctaya_gateway.demand.delivery import Delivery
from noctaya_gateway.services.service import Service

log = logging.getLogger(__name__)

BEAT = 2.0
"""Seconds between reports without a change."""
TIMEOUT = 1.0
"""Seconds one report may take."""
RETRY = 0.25
"""Seconds until a failed report is tried again; doubles with every failure, up to the beat."""

GAP = 0.05
"""Seconds between two reports of many services: requests now and then to a thousand would be as many news."""


COMPLETE = 2.0
"""Seconds until a report names all services again."""
_REFUSALS = {401: "the aggregate scaler refuses the token of this gateway (status 401)"}


@dataclass(frozen=True, slots=True)
class Message:
    """One report."""

    content: bytes
    headers: Mapping[bytes, bytes] = field(default_factory=dict)
    activations: tuple[tuple[Service, Moments], ...] = ()
    """Those that it names."""


class Reported(Protocol):
    """What a reporter asks and tells."""

    refusals: Mapping[int, str]
    """What a status means that says more than that the report was not taken."""

    def compose(self, member_id: str, sequence: int, *, with_load: bool = False) -> Message:
        """The report of this moment."""

    def withdraw(self, member_id: str, sequence: int) -> Message:
        """The last report: no demand."""

    async def news(self) -> None:
        """Wait until the last report should be followed by another before the beat."""

    def delivered(self, message: Message) -> None:
        """A report was taken."""

    def failed(self, why: str) -> None:
        """One was not."""

    def reconnected(self) -> None:
        """The connection was given up."""

    def deliveries(self) -> list[Delivery]:
        """What to watch for demand that is not delivered."""


class OneService:
    """Reports name no service; every change of published demand is news."""

    refusals: Mapping[int, str] = _REFUSALS

    def __init__(self, service: Service) -> None:
        self._service = service
        self._version = -1

    def compose(self, member_id: str, sequence: int, *, with_load: bool = False) -> Message:
        """See Reported."""
        state = self._service.demand.flush()
        self._version = state.version
        load = state.load if with_load else 0
        report = DemandReport(member_id=member_id, sequence=sequence, demand=state.demand, load=load or None)
        activation = self._service.timeline.pending if state.demand > 0 else None
        if activation is None:
            return Message(report.to_json())
        headers = {HEADER_ACTIVATION_ID.encode(): activation.id.encode()}
        if activation.traceparent:
            headers[b"traceparent"] = activation.traceparent.encode()
        return Message(report.to_json(), headers, ((self._service, activation),))

    def withdraw(self, member_id: str, sequence: int) -> Message:
        """See Reported."""
        return Message(DemandReport(member_id=member_id, sequence=sequence, demand=0).to_json())

    async def news(self) -> None:
        """See Reported."""
        await self._service.demand.changed(self._version)

    def delivered(self, message: Message) -> None:
        """See Reported."""
        self._service.counts.report("success")
        self._service.delivery.note_reported()
        _note_reported(message)

    def failed(self, why: str) -> None:
        """See Reported."""
        self._service.counts.report("error")
        self._service.delivery.failed(why)

    def reconnected(self) -> None:
        """See Reported."""
        self._service.counts.reconnect("report")

    def deliveries(self) -> list[Delivery]:
        """See Reported."""
        return [self._service.delivery]


class ManyServices:
    """Reports have the demand of each service that has any; only the rise of one from 0 is news.

    Services without demand are named too, so that the scaler knows them, but only every two seconds.

    Args:
        services: those of the moment, whenever they are asked for.
        risen: set whenever the demand of one rises from 0.
    """

    refusals: Mapping[int, str] = {
        **_REFUSALS,
        400: "the aggregate scaler refuses a report of many services (status 400); it may be older than this "
        "gateway and know one service only",
    }

    def __init__(self, services: Iterable[Service], *, risen: asyncio.Event) -> None:
        self._services = services
        self._risen = risen
        self._accepted = False
        self._composed_at = self._complete_at = 0.0
        self._clock = asyncio.get_running_loop().time
        self._way = Delivery(clock=self._clock, demand=lambda: 0, channel="aggregate scaler")

    def compose(self, member_id: str, sequence: int, *, with_load: bool = False) -> Message:
        """See Reported."""
        self._risen.clear()
        now = self._composed_at = self._clock()
        complete = not self._accepted or now >= self._complete_at + COMPLETE
        if complete:
            self._complete_at = now
        demands: dict[str, int] = {}
        loads: dict[str, int] = {}
        idle, activations = [], []
        for service in self._services:
            if not service.demand.idle and (demand := service.demand.effective):
                demands[service.key] = demand
                if with_load and (load := service.demand.load()):
                    loads[service.key] = load
                activation = service.timeline.pending
                if activation is not None and activation.reported is None:
                    activations.append((service, activation))
            elif complete:
                idle.append(service.key)
        named = {
            service.key: ReportedActivation(id=moments.id, traceparent=moments.traceparent)
            for service, moments in activations
        }
        report = ServicesReport(
            member_id=member_id,
            sequence=sequence,
            services=demands,
            idle=tuple(idle) if complete else None,
            activations=named or None,
            load=loads or None,
        )
        return Message(report.to_json(), activations=tuple(activations))

    def withdraw(self, member_id: str, sequence: int) -> Message:
        """See Reported."""
        idle = tuple(service.key for service in self._services)
        report = ServicesReport(member_id=member_id, sequence=sequence, services={}, idle=idle)
        return Message(report.to_json())

    async def news(self) -> None:
        """See Reported."""
        await self._risen.wait()
        await asyncio.sleep(self._composed_at + GAP - self._clock())

    def delivered(self, message: Message) -> None:
        """See Reported."""
        self._accepted = True
        self._way.note_reported()
        for service in self._services:
            service.counts.report("success")
            service.delivery.note_reported()
        _note_reported(message)

    def failed(self, why: str) -> None:
        """See Reported."""
        self._accepted = False
        self._way.failed(why)
        for service in self._services:
            service.counts.report("error")
            service.delivery.failed(why)

    def reconnected(self) -> None:
        """See Reported."""
        for service in self._services:
            service.counts.reconnect("report")

    def deliveries(self) -> list[Delivery]:
        """The way that all share, and the services whose demand it keeps from the scaler."""
        if self._way.failing_seconds == 0:
            return [self._way]
        deliveries = [service.delivery for service in self._services]
        return [self._way, *(delivery for delivery in deliveries if delivery.undelivered_seconds > 0)]


def _note_reported(message: Message) -> None:
    for service, activation in message.activations:
        service.timeline.note_reported(activation)


class Reporter:
    """Sends what `reported` has to say to `url`, as `<gateway_id>/<24 random hex digits>`."""

    def __init__(
        self,
        *,
        url: str,
        gateway_id: str,
        token: TokenFile,
        reported: Reported,
        make_client: Callable[[], httpx.AsyncClient] | None = None,
        supervisor: Supervisor | None = None,
    ) -> None:
        self.member_id = f"{gateway_id}/{secrets.token_hex(12)}"
        self.failing = asyncio.Event()
        """Set from a report that fails until one is accepted."""
        self._url = url
        self._token = token
        self._reported = reported
        self._make_client = make_client or client_maker(url)
        self._supervisor = supervisor or Supervisor()
        self._client: httpx.AsyncClient | None = None
        self._sequence = 0
        self._token_index = 0
        self._scaler_reads_load = False
        self._task: asyncio.Task[None] | None = None

    def deliveries(self) -> list[Delivery]:
        """What to watch for demand that is not delivered."""
        return self._reported.deliveries()

    def start(self) -> None:
        """Begin to report."""
        self._task = self._supervisor.start("demand-reporter", self._report)

    async def withdraw(self) -> bool:
        """Stop reporting and report demand 0 once, within a second; True when nothing is left to expire."""
        if self._task is None:
            return True
        # A cancellation that meets a failing connection can be lost in the HTTP client.
        while self._task.cancel():
            await asyncio.wait([self._task], timeout=RETRY)
        self._task = None
        # A report that was under way may have left the connection in any state.
        await self._hang_up()
        accepted = await self._send(self._reported.withdraw(self.member_id, self._next()))
        await self._hang_up()
        return accepted

    async def _report(self) -> None:
        try:
            await self._repeat()
        except Exception as error:
            self._failed(f"{self._url}: {type(error).__name__}: {error}")
            raise

    async def _repeat(self) -> None:
        failures = 0
        while True:
            message = self._reported.compose(self.member_id, self._next(), with_load=self._scaler_reads_load)
            failures = 0 if await self._send(message) else failures + 1
            pause = BEAT if failures == 0 else min(RETRY * 2.0 ** min(failures - 1, 8), BEAT)
            try:
                async with asyncio.timeout(pause):
                    await self._reported.news()
            except TimeoutError:
                continue

    def _next(self) -> int:
        self._sequence += 1
        return self._sequence

    async def _send(self, message: Message) -> bool:
        try:
            tokens = self._token.tokens()
            authorization = b"Bearer " + tokens[self._token_index % len(tokens)]
            if self._client is None:
                self._client = self._make_client()
            headers = {b"Authorization": authorization, b"Content-Type": b"application/json"}
            async with (
                asyncio.timeout(TIMEOUT),
                self._client.stream(
                    "POST", self._url, content=message.content, headers={**headers, **message.headers}
                ) as response,
            ):
                # Any other answer ends the connection, and its body could be of any size.
                if response.status_code == httpx.codes.NO_CONTENT:
                    await response.aread()
        except TokenUnavailable as error:
            return self._failed(str(error))
        except TimeoutError:
            return await self._reconnect(f"no answer within {TIMEOUT:g} s")
        except Exception as error:  # noqa: BLE001  not all that a connection raises is an HTTPError
            return await self._reconnect(f"{self._url}: {type(error).__name__}: {error}")
        self._scaler_reads_load = HEADER_READS_LOAD in response.headers
        if response.status_code == httpx.codes.NO_CONTENT:
            self._reported.delivered(message)
            self.failing.clear()
            return True
        if response.status_code == httpx.codes.UNAUTHORIZED:
            # During a rotation one side may know the other line of the token file first.
            self._token_index += 1
        return await self._reconnect(
            self._reported.refusals.get(response.status_code, f"status {response.status_code}")
        )

    async def _reconnect(self, why: str) -> bool:
        self._reported.reconnected()
        await self._hang_up()
        return self._failed(why)

    def _failed(self, why: str) -> bool:
        self._reported.failed(why)
        self.failing.set()
        log.debug("demand report failed", extra={"error": why})
        return False

    async def _hang_up(self) -> None:
        client, self._client = self._client, None
        if client is not None:
            await client.aclose()


def client_maker(url: str) -> Callable[[], httpx.AsyncClient]:
    """Makes clients for `url`; the certificates of an https one are read once, not at every reconnect."""
    trust = (
        ssl.create_default_context() if url.startswith("https:") else ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    )

    def make() -> httpx.AsyncClient:
        return httpx.AsyncClient(
            trust_env=False,
            verify=trust,
            follow_redirects=False,
            timeout=TIMEOUT,
            limits=httpx.Limits(max_connections=1, max_keepalive_connections=1),
        )

    return make

"""Reports of this gateway's demand to the aggregate scaler (rule G12).

One report whenever there is news and one every two seconds, one after the other, each with a sequence number
of its own, one second at most; `reported` knows what it says and what is news. Success is 204 and nothing
else. After anything else - an error status, a timeout, a broken connection - the connection is thrown away
and the next report resolves and connects anew: a keep-alive connection that answers wrongly is never asked
twice. A failed report is tried again after a quarter of a second, then ever later up to the beat.

At the end of the drain the report is withdrawn: demand 0, and no report after it.
"""

from __future__ import annotations

import asyncio
import logging
import secrets
import ssl
from collections.abc import Callable

import httpx
from noctaya_api.process.supervisor import Supervisor
from noctaya_api.process.token_file import TokenFile, TokenUnavailable

from noctaya_gateway.reports.reported import Message, Reported
from noctaya_gateway.services.delivery import Delivery

log = logging.getLogger(__name__)

BEAT = 2.0
"""Seconds between reports without a change."""
TIMEOUT = 1.0
"""Seconds one report may take."""
RETRY = 0.25
"""Seconds until a failed report is tried again; doubles with every failure, up to the beat."""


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
        self._url = url
        self._token = token
        self._reported = reported
        self._make_client = make_client or client_maker(url)
        self._supervisor = supervisor or Supervisor()
        self._client: httpx.AsyncClient | None = None
        self._sequence = 0
        self._token_index = 0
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
        self._task.cancel()
        await asyncio.wait([self._task])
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
            message = self._reported.compose(self.member_id, self._next())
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
        if response.status_code == httpx.codes.NO_CONTENT:
            self._reported.delivered(message)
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

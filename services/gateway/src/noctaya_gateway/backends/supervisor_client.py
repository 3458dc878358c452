"""`POST /wanted` on one kept connection: a connect for each poll would be most of a resident's cost."""

from __future__ import annotations

import asyncio
from collections.abc import Iterable

from noctaya_api._shared.standby.messages import PATH_WANTED, NotAReply, Reply, Report, parse_reply

from noctaya_gateway.backends.balancer import Address
from noctaya_gateway.backends.json_client import Response, Unreadable, exchange
from noctaya_gateway.backends.probe import Streams, reach


class SupervisorClient:
    """Asks one question at a time. Cancelling one closes the connection, which drops the poll."""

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

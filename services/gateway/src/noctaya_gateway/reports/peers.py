"""Exchanges this gateway's loads for those of the other gateways, through the aggregate scaler.

No request waits for an exchange. Without the scaler, each gateway takes a replica's whole room for its own.
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
import ssl
from functools import partial
from typing import Final
from urllib.parse import urljoin, urlsplit

from noctaya_service.demand.loads import LOAD_SECONDS, PATH_LOADS, Load, OwnLoads, PeerLoads
from noctaya_service.process.supervisor import Supervisor
from noctaya_service.process.token_file import TokenFile, TokenUnavailable

from noctaya_gateway.backends.json_client import Unreadable, exchange
from noctaya_gateway.backends.probe import Streams
from noctaya_gateway.services.service import Service

log = logging.getLogger(__name__)

BEAT: Final = 0.1
"""Seconds between exchanges while another gateway uses the same model."""
SLOW_BEAT: Final = 1.0
"""The pause doubles up to this while none does, or while the scaler fails."""
SECONDS_FOR_A_SERVICE: Final = 0.002
"""With very many services in use, the pause grows with their number, which bounds the cost."""
GAP: Final = 0.02
"""The shortest pause, however many services come into use."""
TIMEOUT: Final = 1.0


class BoardClient:
    """One kept connection to the scaler at `report_url`. httpx would take milliseconds for each call."""

    def __init__(self, report_url: str, token: TokenFile) -> None:
        self._url = urlsplit(urljoin(report_url, PATH_LOADS.rpartition("/")[2]))
        self._tls = ssl.create_default_context() if self._url.scheme == "https" else None
        self._token = token
        self._refusals = 0
        self._streams: Streams | None = None

    async def exchange(self, own: OwnLoads) -> PeerLoads | None:
        """Send this gateway's loads, and return the others'; None after any failure."""
        try:
            async with asyncio.timeout(TIMEOUT):
                return PeerLoads.model_validate_json(await self._post(own.model_dump_json().encode()))
        except (OSError, ValueError, Unreadable, TokenUnavailable) as error:
            log.debug("loads could not be exchanged", extra={"error": f"{error!r:.200}"})
            self.hang_up()
            return None

    async def _post(self, body: bytes) -> bytearray:
        url, tokens = self._url, self._token.tokens()
        token = tokens[self._refusals % len(tokens)]
        if self._streams is None:
            port = url.port or (443 if self._tls else 80)
            self._streams = await asyncio.open_connection(url.hostname, port, ssl=self._tls)
        head = (
            f"POST {url.path} HTTP/1.1\r\nHost: {url.netloc}\r\nUser-Agent: noctaya-gateway\r\n"
            f"Content-Type: application/json\r\nContent-Length: {len(body)}\r\nAuthorization: Bearer "
        )
        response = await exchange(self._streams, url.path, b"%b%b\r\n\r\n%b" % (head.encode(), token, body))
        if response.status == 401:  # during a rotation, the scaler may know only the file's other token
            self._refusals += 1
        if response.status != 200:
            raise Unreadable(f"{url.path}: status {response.status}")
        return response.body

    def hang_up(self) -> None:
        """Close the connection; the next exchange opens another."""
        if self._streams is not None:
            self._streams[1].transport.abort()
            self._streams = None


class Peers:
    """Keeps the room of each service that is in use informed of the other gateways."""

    def __init__(self, board: BoardClient, *, supervisor: Supervisor) -> None:
        self._board = board
        self._supervisor = supervisor
        self._loop = asyncio.get_running_loop()
        self._member = ""
        self._in_use: set[Service] = set()
        """The services with an active client. The others cost nothing."""
        self._sent: set[Service] = set()
        """The services of the last exchange."""
        self._informed: set[Service] = set()
        """The services whose room knows of a peer."""
        self._news = asyncio.Event()
        self._expiry: asyncio.TimerHandle | None = None
        self._task: asyncio.Task[None] | None = None

    def follow(self, service: Service) -> None:
        """Exchange the load of `service` whenever it is in use."""
        service.room.clients.on_first = partial(self._note_use, service)

    def start(self, member: str) -> None:
        """Begin to exchange loads under the name `member`."""
        self._member = member
        self._task = self._supervisor.start("load-exchange", self._repeat)

    async def stop(self) -> None:
        """End the exchanges; this gateway's loads expire by themselves."""
        if self._task is not None:
            self._task.cancel()
            await asyncio.wait([self._task])
        self._board.hang_up()

    def _note_use(self, service: Service) -> None:
        if service not in self._in_use or (service not in self._sent and _has_room_to_share(service)):
            self._in_use.add(service)
            self._news.set()

    async def _repeat(self) -> None:
        pause = BEAT
        while True:
            if not (self._in_use or self._sent):
                self._board.hang_up()
                await self._news.wait()
            had_news = self._news.is_set()
            self._news.clear()
            is_answered = await self._exchange()
            pause = BEAT if is_answered and (had_news or self._informed) else 2 * pause
            least = min(max(len(self._sent) * SECONDS_FOR_A_SERVICE, GAP), SLOW_BEAT)
            pause = min(pause, SLOW_BEAT)
            await asyncio.sleep(least)
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(pause - least):
                    await self._news.wait()

    async def _exchange(self) -> bool:
        """Exchange the loads, if there are any or were any last time. Tell whether the scaler answered."""
        now, sent_before = self._loop.time(), self._sent
        self._in_use = {each for each in self._in_use if not each.removed and each.room.clients.has_any(now)}
        self._sent = set(filter(_has_room_to_share, self._in_use))
        if not (self._sent or sent_before):
            return False
        loads = {_name(each): each.room.load(waiting=each.held + each.waiting) for each in self._sent}
        reply = await self._board.exchange(OwnLoads.model_construct(member=self._member, loads=loads))
        if reply is not None:
            self._inform({each: peers for each in self._sent if (peers := reply.peers.get(_name(each)))})
        return reply is not None

    def _inform(self, peers: dict[Service, dict[str, Load]]) -> None:
        """Give these services their peers until the loads expire, and take them from all others."""
        if self._expiry is not None:
            self._expiry.cancel()
        self._expiry = self._loop.call_later(LOAD_SECONDS, self._inform, {}) if peers else None
        before, self._informed = self._informed, set(peers)
        for service in before | self._informed:
            service.room.set_peers(self._member, peers.get(service, {}))


def _has_room_to_share(service: Service) -> bool:
    """Tell whether another gateway's load can change when a request goes to a replica, or to which."""
    if not service.ready:
        return service.admission.pending > 0
    return service.room.total is not None or service.balancer.has_choice


def _name(service: Service) -> str:
    """Name a service for the others. An only service has no name, since a rollout may rename its model."""
    return service.key if service.namespace else ""

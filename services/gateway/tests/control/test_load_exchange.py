"""When a gateway exchanges loads, and what it makes of a scaler that fails."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from pathlib import Path

import pytest
from noctaya_gateway.backends.balancer import Address
from noctaya_gateway.line.clients import ACTIVE_SECONDS
from noctaya_gateway.line.work import Work
from noctaya_gateway.reports.peers import BoardClient, Peers
from noctaya_gateway.services.service import Service
from noctaya_gateway.services.settings import ServiceSettings
from noctaya_service.demand.loads import Load, OwnLoads, PeerLoads
from noctaya_service.process.supervisor import Supervisor
from noctaya_service.process.token_file import TokenFile

from .servers import answering, status

REPLICA = Address("10.0.0.1", 80)
BUSY = PeerLoads(peers={"n/m": {"other": Load(9, ("a",), {str(REPLICA): 2}, {})}})


class Board(BoardClient):
    def __init__(self) -> None:
        super().__init__("http://scaler/v1/demand", TokenFile(Path("unused")))
        self.reply: PeerLoads | None = PeerLoads(peers={})
        self.sent: list[OwnLoads] = []

    async def exchange(self, own: OwnLoads) -> PeerLoads | None:
        self.sent.append(own)
        return self.reply

    async def sent_in(self, seconds: float) -> list[OwnLoads]:
        self.sent = []
        await asyncio.sleep(seconds)
        return self.sent


@pytest.fixture
def board() -> Board:
    return Board()


@pytest.fixture
async def service(board: Board) -> AsyncIterator[Service]:
    settings = ServiceSettings(backend_url="http://h", concurrency=2)
    service = Service(settings, timers=asyncio.get_running_loop(), name="m", namespace="n", aggregated=True)
    service.balancer.set_addresses((REPLICA,))
    service.balancer.mark(REPLICA, ready=True)
    peers = Peers(board, supervisor=Supervisor())
    peers.follow(service)
    peers.start("own")
    yield service
    await peers.stop()
    service.close()


@pytest.mark.looptime
async def test_exchanges_are_frequent_only_beside_a_peer_and_end_with_the_use(
    board: Board, service: Service
) -> None:
    assert await board.sent_in(60) == []
    service.room.begin(work := Work("key"), REPLICA, ())
    assert [own.loads["n/m"].running for own in await board.sent_in(0.01)] == [{str(REPLICA): 1}]
    assert 9 <= len(await board.sent_in(10)) <= 13
    board.reply = BUSY
    assert 85 <= len(await board.sent_in(10)) <= 101
    service.room.end(work)
    last = await board.sent_in(ACTIVE_SECONDS + 1)
    assert [own for own in last if not own.loads] == last[-1:]
    assert not service.room.is_in_use
    assert await board.sent_in(60) == []


@pytest.mark.looptime
async def test_an_only_replica_without_a_limit_needs_no_exchange(board: Board, service: Service) -> None:
    service.room.concurrency = 0
    service.room.begin(Work("key"), REPLICA, ())
    assert await board.sent_in(10) == []
    service.room.set_limit(REPLICA, 4)
    assert await board.sent_in(1.1)


@pytest.mark.looptime
async def test_peers_outlast_one_failure_but_not_two_seconds(board: Board, service: Service) -> None:
    board.reply = BUSY
    service.room.begin(Work("key"), REPLICA, ())
    await asyncio.sleep(1)
    board.reply = None
    await asyncio.sleep(1)
    assert service.room.choose(Work("key"), [REPLICA]) is None
    await asyncio.sleep(1.01)
    assert service.room.choose(Work("key"), [REPLICA]) == REPLICA
    assert len(await board.sent_in(10)) <= 11


@pytest.mark.parametrize(
    "answer",
    [
        status(404),
        status(200, body=b"<html>"),
        status(200, body=BUSY.model_dump_json().replace("9", "-9").encode()),
        b"no HTTP\r\n\r\n",
        b"",
    ],
    ids=["older", "no JSON", "negative", "no HTTP", "closed"],
)
async def test_a_wrong_answer_gives_no_loads_and_the_next_exchange_works(
    answer: bytes, tmp_path: Path
) -> None:
    (tmp_path / "token").write_text("token")
    answers = iter((answer, status(200, body=BUSY.model_dump_json().encode())))
    async with answering(lambda _: next(answers)) as scaler:
        client = BoardClient(f"http://{scaler.address}/v1/demand", TokenFile(tmp_path / "token"))
        replies = [await client.exchange(OwnLoads(member="own", loads={})) for _ in range(2)]
        client.hang_up()
    assert (replies, scaler.paths) == ([None, BUSY], ["/v1/loads"] * 2)

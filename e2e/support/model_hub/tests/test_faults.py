"""Each effect does on the wire what it says."""

import asyncio

import httpx
import pytest
from noctaya_kit import eventually
from noctaya_model_hub import Effect, Hub, Match, Pattern, Served, running_hub, too_many

SIZE = 3_000_007
WEIGHTS = b"".join(Pattern(size=SIZE, seed=7).pieces(0, SIZE))
CDN = Match(route="cdn", method="GET")


@pytest.fixture
async def link(http: httpx.AsyncClient) -> str:
    reply = await http.get("/org/model/resolve/main/model.safetensors")
    return str(reply.headers["location"])


async def read(http: httpx.AsyncClient, link: str, **headers: str) -> tuple[bytes, type[Exception] | None]:
    """What came, and the error that ended it."""
    got = b""
    try:
        async with http.stream("GET", link, headers=headers) as reply:
            async for piece in reply.aiter_raw():
                got += piece
    except httpx.TransportError as error:
        return got, type(error)
    return got, None


async def test_only_the_numbered_calls_are_hit(hub: Hub, http: httpx.AsyncClient, link: str) -> None:
    hub.faults.add(Match(route="cdn", calls={2, 3}), too_many(retry_after="7"))
    replies = [await http.head(link) for _ in range(4)]
    assert [one.status_code for one in replies] == [200, 429, 429, 200]
    assert replies[1].headers["retry-after"] == "7"


async def test_a_fault_can_wait_for_a_resume(hub: Hub, http: httpx.AsyncClient, link: str) -> None:
    hub.faults.add(Match(route="cdn", from_byte=1), Effect(status=503))
    replies = [await http.get(link, headers={"Range": f"bytes={start}-7"}) for start in (0, 4)]
    assert [one.status_code for one in replies] == [206, 503]


@pytest.mark.parametrize(
    ("effect", "expected"),
    [
        (Effect(cut_after=1_500_000), (WEIGHTS[100:1_500_100], httpx.RemoteProtocolError)),
        (Effect(cut_after=0, reset=True), (b"", httpx.ReadError)),
        (Effect(announce=1), (WEIGHTS[100:], httpx.RemoteProtocolError)),
        (Effect(announce=-1), (WEIGHTS[100:-1], None)),
        (Effect(keep_whole=True), (WEIGHTS, None)),
        (Effect(flip_at=102), (WEIGHTS[100:102] + bytes([WEIGHTS[102] ^ 0xFF]) + WEIGHTS[103:], None)),
        (Effect(redirect="/elsewhere"), (b"", None)),
        (Effect(status=500, body=b"no"), (b"no", None)),
    ],
    ids=["cut", "reset", "too long", "too short", "no ranges", "wrong byte", "redirect", "status"],
)
async def test_a_range_comes_as_the_effect_says(
    hub: Hub, http: httpx.AsyncClient, link: str, effect: Effect, expected: tuple[bytes, object]
) -> None:
    hub.faults.add(CDN, effect)
    assert await read(http, link, range="bytes=100-") == expected
    (seen,) = await eventually(lambda: hub.requests.of("cdn"))
    assert seen.sent == len(expected[0])


async def test_a_body_that_comes_slowly_hurries_once_the_faults_are_cleared(
    hub: Hub, http: httpx.AsyncClient, link: str
) -> None:
    hub.faults.add(CDN, Effect(bytes_per_second=SIZE / 600))
    async with http.stream("GET", link) as reply:
        pieces = reply.aiter_raw()
        got = len(await anext(pieces))
        assert got < SIZE / 100
        (running,) = hub.requests.of("cdn")
        assert running.sent >= got
        hub.faults.clear()
        async for piece in pieces:
            got += len(piece)
    assert got == SIZE, "ten minutes would have been more than this test has"


async def test_a_stall_keeps_the_connection_open_until_the_client_leaves(
    hub: Hub, http: httpx.AsyncClient, link: str
) -> None:
    hub.faults.add(CDN, Effect(stall_after=1000))
    async with http.stream("GET", link) as reply:
        pieces = reply.aiter_raw(1000)
        assert await anext(pieces) == WEIGHTS[:1000]
        with pytest.raises(TimeoutError):
            await asyncio.wait_for(anext(pieces), 0.2)
    (seen,) = await eventually(lambda: hub.requests.of("cdn"))
    assert seen.sent == 1000


async def test_a_stopped_hub_lets_no_stalled_client_wait(hub: Hub, served: Served, link: str) -> None:
    hub.faults.add(CDN, Effect(stall_after=10))
    async with httpx.AsyncClient(trust_env=False, timeout=60) as client:
        async with running_hub(hub) as other:
            url = link.replace(served.cdn_url, other.cdn_url)
            reply = await client.send(client.build_request("GET", url), stream=True)
            reading = asyncio.create_task(reply.aread())
        with pytest.raises(httpx.TransportError):
            await reading


async def test_a_revision_moves_between_two_calls(hub: Hub, http: httpx.AsyncClient) -> None:
    repository = hub.repositories["org/model"]
    listed = repository.refs["main"]
    hub.faults.add(Match(route="resolve"), Effect(then=lambda: repository.commit({"config.json": "moved"})))
    reply = await http.get("/org/model/resolve/main/config.json", follow_redirects=True)
    assert reply.text == "moved"
    assert reply.headers["x-repo-commit"] != listed


async def test_headers_are_replaced_or_removed(hub: Hub, http: httpx.AsyncClient) -> None:
    hub.faults.add(Match(route="resolve"), Effect(headers={"X-Repo-Commit": "", "etag": '"other"'}))
    reply = await http.head("/org/model/resolve/main/config.json")
    assert "x-repo-commit" not in reply.headers
    assert reply.headers["etag"] == '"other"'

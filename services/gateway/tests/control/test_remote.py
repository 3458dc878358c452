"""The limits of a remote model, in process, so that they can be made small."""

from __future__ import annotations

import asyncio
import socket
import threading
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import AsyncExitStack
from pathlib import Path
from typing import Any

import pytest
from noctaya_gateway.backends import remote_pool
from noctaya_gateway.backends.balancer import Address
from noctaya_gateway.catalogue.model_names import ModelNames
from noctaya_gateway.exchange import remote_upstream
from noctaya_gateway.services.settings import ServiceSettings
from noctaya_kit import eventually

from .servers import Handler, Server
from .stage import Stage, post, read_request, replying

Remote = Callable[..., Awaitable[Stage]]
EVENTS = b"HTTP/1.1 200 OK\r\nContent-Type: text/event-stream\r\n\r\n"


@pytest.fixture
async def remote(steady_clock: None) -> AsyncIterator[Remote]:
    """Make a gateway for a provider that `handler` plays."""
    async with AsyncExitStack() as stack:

        async def make(handler: Handler, *, host: str = "127.0.0.1", **settings: Any) -> Stage:
            server = Server(handler)
            server.start()
            stack.push_async_callback(server.stop)
            stage, url = Stage(), f"http://{host}:{server.address.port}/v1"
            stage.pool = remote_pool.RemotePool(None, None)
            described = ServiceSettings(backend_url="", remote_url=url, **settings).as_remote()
            stage.service.change(described, ModelNames(("m",)), pool=stage.pool)
            await stage.server.start()
            stack.push_async_callback(stage.close)
            return stage

        yield make


async def endless(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    await read_request(reader)
    writer.write(EVENTS + b"data: {}\n\n" * 200)
    await reader.read()


async def test_an_answer_is_limited_in_size(remote: Remote, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(remote_upstream, "LARGEST_ANSWER", 1000)
    assert b"sent an answer of more than" in await (await remote(endless)).ask(post())


async def test_an_answer_is_limited_in_time(remote: Remote) -> None:
    assert b"did not finish its answer" in await (await remote(endless, stall_timeout=0.001)).ask(post())


@pytest.mark.parametrize(
    ("response", "why"),
    [
        (b"nonsense\r\n\r\n", b"not valid HTTP"),
        (b"HTTP/1.1 200 OK\r\nContent-Encoding: gzip\r\nContent-Length: 0\r\n\r\n", b"compressed its answer"),
        (b"HTTP/1.1 200 OK\r\nContent-Type: text/html; charset=utf-8\r\n\r\n<p>Sign in", b"a web page"),
        (b"HTTP/1.1 101 OK\r\nConnection: upgrade\r\nUpgrade: websocket\r\n\r\n", b"switched protocols"),
        (EVENTS + b"data: {", b"closed the connection within an event"),
    ],
)
async def test_a_broken_answer_is_an_error(remote: Remote, response: bytes, why: bytes) -> None:
    stage = await remote(replying(response, close=True))
    assert why in await stage.ask(post())
    assert stage.service.remote is not None
    assert why.decode() in stage.service.remote.failure


async def test_a_missing_key_file_is_named_as_the_remote_models(
    remote: Remote, tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    stage = await remote(endless, engine_api_key_file=tmp_path / "gone.key")
    answer = await stage.ask(post())
    assert b"The key that is configured for the remote model can't be read." in answer
    assert b"gone.key" not in answer
    assert "all requests are refused: the key for the remote model" in caplog.text


async def test_the_error_of_a_stopping_engine_leaves_the_model_awake(remote: Remote) -> None:
    error = b'{"error":{"message":"cannot schedule new futures after shutdown"}}'
    stage = await remote(replying(b"HTTP/1.1 500 No\r\nContent-Length: %d\r\n\r\n%b" % (len(error), error)))
    assert error in await stage.ask(post())
    assert stage.service.ready


async def test_a_silent_name_server_takes_one_thread(remote: Remote, monkeypatch: pytest.MonkeyPatch) -> None:
    stage, threads, ended = await remote(endless, host="silent.test"), [], threading.Event()

    def silent(*_: object, **__: object) -> None:
        threads.append(threading.current_thread())
        ended.wait()
        raise socket.gaierror

    monkeypatch.setattr(socket, "getaddrinfo", silent)
    monkeypatch.setattr(remote_pool, "CONNECT_SECONDS", 0.01)
    try:
        for _ in range(3):
            assert b"no connection was made" in await stage.ask(post())
        await eventually(lambda: threads, what="the lookup's thread runs")
    finally:
        ended.set()
    (thread,) = threads
    thread.join()


@pytest.mark.parametrize("url", ["socks5://me:secret@proxy.test", "http://me:secret@proxy.test:port"])
def test_an_unusable_proxy_is_named_without_its_password(monkeypatch: pytest.MonkeyPatch, url: str) -> None:
    monkeypatch.setenv("https_proxy", url)
    monkeypatch.setenv("no_proxy", "other.test")
    with pytest.raises(remote_pool.Unreachable, match=r"^HTTPS_PROXY (?!.*secret)"):
        remote_pool.proxy_for(Address("provider.test", 443))


@pytest.mark.parametrize("size", [1, 2, 7, 100])
def test_a_key_is_hidden_wherever_the_reads_split_it(size: int) -> None:
    mask, text = remote_upstream.KeyMask(b"sk/key"), b"a sk/key b sk\\/key\nsk%2Fkey"
    sent = b"".join(mask.feed(text[start : start + size]) for start in range(0, len(text), size))
    assert sent + mask.held == b"a ****** b *******\n********"


async def test_the_default_has_a_stall_limit(remote: Remote) -> None:
    assert (await remote(endless)).service.settings.stall_timeout == 120

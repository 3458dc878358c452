"""Remote models: what a provider gets, what a client learns of it, and how its failures end."""

from __future__ import annotations

import asyncio
import gzip
import json
from collections.abc import AsyncIterator
from pathlib import Path

import pytest
import pytest_asyncio
import trustme

from .conftest import RIGS, Backends, Serve, assert_sound
from .harness.backend import SSE_PIECES, Call, FakeBackend, hold
from .harness.client import CHAT, connected, leave_all
from .harness.services import ServicesRig, chat, name_model, named_model
from .test_g3_websocket import UPGRADE
from .test_g24_proof import fail
from .test_tls import server_context

KEY = b"sk-of/the-owner-0123456789"
THERE = "org/Big-70B"
HOSTED = chat("hosted")


@pytest_asyncio.fixture(loop_scope="session", scope="module")
async def started(tmp_path_factory: pytest.TempPathFactory) -> AsyncIterator[ServicesRig]:
    key = tmp_path_factory.mktemp("keys") / "key"
    key.write_bytes(b"OPENAI_API_KEY=%b\n" % KEY)
    rig = ServicesRig(tmp_path_factory.mktemp("services"), NOCTAYA_ENGINE_API_KEY_FILE=str(key))
    try:
        provider = rig.backends["hosted"] = FakeBackend()
        await provider.start()
        remote = {"remoteUrl": f"{provider.url}/api/v1/", "models": [THERE]}
        rig.describe("hosted", **remote, engineApiKeyFile=str(key), aliases=["gpt-*"], hosts=["hosted.test"])
        rig.describe("keyless", **remote)
        rig.describe("hasty", **remote, stallTimeout="100ms")
        await rig.add("own", models=[THERE])
        await rig.gateway.start()
        await rig.shows("own", ready_endpoints=1)
        yield rig
    finally:
        await rig.stop()


@pytest_asyncio.fixture(loop_scope="session")
async def rig(request: pytest.FixtureRequest, started: ServicesRig) -> AsyncIterator[ServicesRig]:
    """Borrow a gateway with the remote models `hosted`, `keyless` and `hasty`, and the local model `own`."""
    started.reset()
    request.node.stash[RIGS] = [started]
    yield started
    await leave_all()
    await started.at_rest()
    assert_sound(started)
    assert (started.backends["hosted"].probes, started.backends["hosted"].reads) == ([], [])
    assert KEY.decode() not in "".join(started.gateway.lines)


async def failure(rig: ServicesRig, name: str = "hosted") -> str:
    remote = (await rig.services())[name].remote
    assert remote is not None
    return remote.failure


async def test_the_provider_gets_the_configured_path_name_and_key_and_nothing_of_the_client(
    rig: ServicesRig,
) -> None:
    private = (b"Authorization", b"x-api-key", b"Cookie", b"OpenAI-Organization", b"Forwarded", b"X-Other")
    headers = [(b"Accept", b"*/*"), (b"Accept-Encoding", b"br"), *((name, b"private") for name in private)]
    reply = await rig.gateway.ask(target=CHAT + b"?private=1", headers=headers, body=HOSTED)
    assert (reply.status, reply.json()["model"], rig.calls()) == (200, "hosted", {"hosted": [THERE]})
    provider = rig.backends["hosted"]
    assert provider.calls[0].head.raw.strip().split(b"\r\n")[:-1] == [
        b"POST /api/v1/chat/completions HTTP/1.1",
        b"Host: " + provider.endpoint.encode(),
        b"accept: */*",
        b"Content-Type: application/json",
        b"Accept-Encoding: identity",
        b"User-Agent: noctaya",
        b"Authorization: Bearer " + KEY,
    ]


async def test_a_provider_that_gives_errors_is_not_suspected(rig: ServicesRig) -> None:
    rig.backends["hosted"].script = fail
    for _ in range(3):
        assert (await rig.gateway.ask(body=HOSTED)).status >= 500
    await rig.shows("hosted", failing=(), suspects=(), can_examine=False)


async def test_the_key_of_the_engines_is_not_inherited(rig: ServicesRig) -> None:
    await rig.gateway.ask(headers=[(b"Authorization", b"Bearer mine")], body=chat("keyless"))
    assert rig.backends["hosted"].calls[0].head.all("authorization") == []


async def test_the_name_at_the_provider_leads_to_the_local_model(rig: ServicesRig) -> None:
    await rig.gateway.ask(body=chat(THERE))
    assert rig.calls() == {"own": [THERE]}
    listed = {model["id"]: model["noctaya"] for model in (await rig.gateway.get_json("/v1/models"))["data"]}
    assert listed["hosted"] == {"state": "ready", "service": "default/hosted"}
    assert listed[THERE]["service"] == "default/own"


@pytest.mark.parametrize(
    ("body", "host", "coding"),
    [
        (chat("gpt-dear"), b"any", b"identity"),
        (b'{"model":"dear","mod\\u0065l":"dear","models":null,"model":"hosted"}', b"any", b"identity"),
        (chat("dear"), b"hosted.test", b"identity"),
        (b"{}", b"hosted.test", b"identity"),
        (gzip.compress(HOSTED, mtime=0), b"any", b"gzip"),
        (gzip.compress(chat("dear"), mtime=0), b"hosted.test", b"gzip"),
        (b'{"model":"hosted","input":"%b","model":"dear"}' % (b"x" * 3_000_000), b"hosted.test", b"identity"),
    ],
    ids=["pattern", "twice", "host", "none", "gzip", "gzip and host", "large"],
)
async def test_no_body_names_another_model(rig: ServicesRig, body: bytes, host: bytes, coding: bytes) -> None:
    assert (
        await rig.gateway.ask(body=body, host=host, headers=[(b"Content-Encoding", coding)])
    ).status == 200
    (call,) = rig.backends["hosted"].calls
    assert (named_model(call), call.data.count(b'"mod'), b"dear" in call.data) == (THERE, 1, False)


async def test_a_form_keeps_its_file_and_names_the_configured_model_once(rig: ServicesRig) -> None:
    field = b'--b\r\nContent-Disposition: form-data; name="%b"%b\r\n\r\n%b\r\n'
    file = (b"file", b'; filename="a.wav"\r\nContent-Type: audio/wav', b"\0\r\n\r\n%b\xff")
    fields = (field % (b"model", b"", b"dear"), field % file, field % (b"model", b"", b"hosted"))
    headers = [(b"Content-Type", b"multipart/form-data; boundary=b")]
    body = b"".join(fields) + b"--b--\r\n"
    assert (
        await rig.gateway.ask(target=b"/v1/audio/transcriptions", headers=headers, body=body)
    ).status == 200
    (call,) = rig.backends["hosted"].calls
    boundary = (call.head.one("content-type") or b"").partition(b"=")[2]
    expected = field % (b"model", b"", THERE.encode()) + field % file + b"--b--\r\n"
    assert call.data.replace(boundary, b"b") == expected


@pytest.mark.parametrize("field", ["models", "Model", "fallbacks", "provider", "api_base", "background"])
async def test_a_field_that_chooses_another_model_is_refused(rig: ServicesRig, field: str) -> None:
    reply = await rig.gateway.ask(body=json.dumps({"model": "hosted", field: ["dear"]}).encode())
    assert (reply.status, repr(field) in reply.error["message"], rig.calls()) == (400, True, {})


@pytest.mark.parametrize(
    ("method", "target", "status"),
    [
        (b"GET", b"/v1/models", 200),
        (b"GET", b"/health", 200),
        (b"GET", b"/v1/chat/completions", 404),
        (b"PUT", b"/v1/chat/completions", 404),
        (b"POST", b"/v1/files", 404),
        (b"POST", b"/v1/responses/resp_1/cancel", 404),
        (b"POST", b"/v1/chat/completions/../../files", 404),
        (b"POST", b"/v2/models/../../v1/files?/infer", 404),
        (b"POST", b"/tokenize", 404),
    ],
)
async def test_only_inference_goes_there(rig: ServicesRig, method: bytes, target: bytes, status: int) -> None:
    reply = await rig.gateway.ask(method, target, host=b"hosted.test", body=HOSTED)
    assert (reply.status, rig.calls()) == (status, {})


async def test_neither_a_websocket_nor_a_huge_body_goes_there(rig: ServicesRig) -> None:
    reply = await rig.gateway.ask(b"GET", b"/v1/responses?model=hosted", headers=UPGRADE, body=None)
    assert reply.status == 426
    async with connected(rig.gateway.port) as client:
        client.request(host=b"hosted.test", headers=[(b"Content-Length", b"40000000")], body=None)
        client.send(b'{"model":"hosted"}')
        assert ((await client.reply()).status, rig.calls()) == (413, {})


@pytest.mark.parametrize(
    ("status", "passed"), [(200, 200), (307, 502), (400, 400), (401, 502), (403, 502), (429, 429), (500, 500)]
)
async def test_no_answer_shows_the_key_or_the_account(rig: ServicesRig, status: int, passed: int) -> None:
    async def echo(call: Call) -> None:
        private = (b"Set-Cookie", b"Location", b"OpenAI-Organization", b"WWW-Authenticate", b"X-RateLimit")
        headers = [(b"Retry-After", b"7"), (b"Transfer-Encoding", b"chunked")]
        call.send_head(b"%d %b" % (status, KEY), [*headers, *((name, b"private") for name in private)])
        call.send_chunk(b"wrong key " + KEY)
        call.end_chunks()

    rig.backends["hosted"].script = echo
    reply = await rig.gateway.ask(body=HOSTED)
    assert (reply.status, len(rig.backends["hosted"].calls)) == (passed, 1)
    assert KEY not in reply.head.raw + reply.data
    assert b"private" not in reply.head.raw
    if passed == status:
        assert (reply.head.one("retry-after"), reply.data) == (b"7", b"wrong key " + b"*" * len(KEY))
    if status != 400:
        assert (f"status {status}" in await failure(rig)) == (status != 200)


async def test_a_stream_is_asked_for_its_usage_and_is_no_demand(rig: ServicesRig) -> None:
    provider = rig.backends["hosted"]
    provider.script = hold
    async with connected(rig.gateway.port) as client:
        client.request(body=chat("hosted", stream=True))
        call = await provider.call()
        assert json.loads(call.data)["stream_options"] == {"include_usage": True}
        await rig.shows("hosted", pending=1, demand=0)
        usage = b'data: {"choices":[],"usage":{"prompt_tokens":700,"completion_tokens":11}}\n\n'
        await call.stream([*SSE_PIECES[:-1], usage, SSE_PIECES[-1]])
        call.finish()
        assert (await client.reply()).data == b"".join(SSE_PIECES).replace(b'"m"', b'"hosted"')
    services = (await rig.gateway.get_json("/noctaya/usage"))["services"]
    (tally,) = next(service for service in services if service["name"] == "hosted")["keys"].values()
    assert (tally["inputTokens"], tally["outputTokens"]) == (700, 11)


async def test_a_provider_that_refuses_stream_options_is_not_asked_again(rig: ServicesRig) -> None:
    async def strict(call: Call) -> None:
        if b"stream_options" in call.data:
            call.reply(b'{"detail":"stream_options is not permitted"}', status=b"422 No")
        else:
            await call.stream()

    rig.backends["hosted"].script = strict
    assert [(await rig.gateway.ask(body=chat("keyless", stream=True))).status for _ in range(2)] == [200, 200]
    assert len(rig.backends["hosted"].calls) == 3


@pytest.mark.parametrize("reset", [False, True])
async def test_a_request_that_arrived_is_never_sent_again(rig: ServicesRig, *, reset: bool) -> None:
    async def die(call: Call) -> None:
        (call.wire.reset if reset else call.wire.close)()

    provider = rig.backends["hosted"]
    await rig.gateway.ask(body=HOSTED)
    provider.script = die
    assert ((await rig.gateway.ask(body=HOSTED)).status, len(provider.calls)) == (502, 2)
    assert "closed the connection" in await failure(rig)


async def test_a_silent_provider_ends_its_request_and_delays_no_other_model(rig: ServicesRig) -> None:
    rig.backends["hosted"].script = hold
    async with connected(rig.gateway.port) as client:
        client.request(body=chat("hasty"))
        assert (await rig.gateway.ask(body=chat("own"))).status == 200
        assert (await client.reply()).status in (502, 504)
    assert "answer in" in await failure(rig, "hasty")


async def test_tls_a_rotated_key_closed_connections_and_a_change_of_kind(
    serve: Serve, backends: Backends, tmp_path: Path
) -> None:
    authority, provider, key, ca = trustme.CA(), backends(), tmp_path / "key", tmp_path / "ca.pem"
    await provider.start(tls=server_context(authority, "localhost"))
    key.write_text("first")
    trustme.CA().cert_pem.write_to_path(ca)
    rig = serve()
    await rig.add("hosted")
    await rig.gateway.start()
    url = f"https://localhost:{provider.port}"
    rig.describe("hosted", remoteUrl=url, remoteCaFile=str(ca), engineApiKeyFile=str(key), models=[THERE])
    await rig.shows("hosted", models=(THERE,))
    assert "certificate is not trusted" in (await rig.gateway.ask(body=HOSTED)).error["message"]
    authority.cert_pem.write_to_path(ca)
    assert (await rig.gateway.ask(body=HOSTED)).status == 200
    key.write_text("the-second")
    async with connected(rig.gateway.port) as client:
        assert (await client.exchange(body=HOSTED)).status == 200
        for _ in range(3):
            async with rig.gateway.paused():  # so that it finds the request first, and then the close
                client.request(body=HOSTED)
                await provider.calls[-1].wire.vanish()
            assert (await client.reply()).status == 200
    keys = [call.head.one("authorization") for call in provider.calls]
    assert keys == [b"Bearer first", *[b"Bearer the-second"] * 4]
    await provider.stop()
    for _ in range(2):
        assert (await rig.gateway.ask(body=HOSTED)).status == 502
    assert "could not be reached" in await failure(rig)
    rig.describe("hosted", remoteUrl="")
    await rig.shows("hosted", remote=None, ready_endpoints=1)
    assert (await rig.gateway.ask(body=HOSTED)).status == 200


async def test_https_proxy_and_ssl_cert_file(serve: Serve, backends: Backends, tmp_path: Path) -> None:
    authority, provider, heads = trustme.CA(), backends(), []
    authority.cert_pem.write_to_path(tmp_path / "ca.pem")
    context, names = server_context(authority, "provider.test"), []
    context.sni_callback = lambda _, name, __: names.append(name)
    provider.script = name_model
    await provider.start(tls=context)

    async def copy(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        try:
            while data := await reader.read(65536):
                writer.write(data)
        finally:
            writer.close()

    async def tunnel(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        heads.append(await reader.readuntil(b"\r\n\r\n"))
        if b"denied" in heads[-1]:
            writer.write(b"HTTP/1.1 407 No\r\n\r\n")
            writer.close()
            return
        far_reader, far_writer = await asyncio.open_connection("127.0.0.1", provider.port)
        writer.write(b"HTTP/1.1 200 Connection established\r\n\r\n")
        await asyncio.gather(copy(reader, far_writer), copy(far_reader, writer), return_exceptions=True)

    async with await asyncio.start_server(tunnel, "127.0.0.1", 0) as proxy:
        url = f"http://me:p%40ss@127.0.0.1:{proxy.sockets[0].getsockname()[1]}"
        rig = serve(https_proxy=url, no_proxy="localhost", SSL_CERT_FILE=str(tmp_path / "ca.pem"))
        for name in ("provider", "denied", "other"):
            rig.describe(name, remoteUrl=f"https://{name}.test/v1")
        rig.describe("direct", remoteUrl=f"https://localhost:{provider.port}/v1")
        await rig.gateway.start()
        assert (await rig.gateway.ask(body=chat("provider"))).status == 200
        for name, why in (("denied", "status 407"), ("other", "not trusted"), ("direct", "not trusted")):
            assert why in (await rig.gateway.ask(body=chat(name))).error["message"]
        await rig.gateway.stop()
    assert heads[0] == (
        b"CONNECT provider.test:443 HTTP/1.1\r\nHost: provider.test:443\r\n"
        b"Proxy-Authorization: Basic bWU6cEBzcw==\r\n\r\n"
    )
    assert (len(heads), names, len(provider.calls)) == (3, ["provider.test", "other.test", "localhost"], 1)

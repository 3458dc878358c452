"""The server of `noctaya ui`, in this process, in front of a fake API server. `./dev ui` tests the page."""

import asyncio
import json
import socket
import stat
import threading
from collections.abc import AsyncIterator
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Any

import httpx
import pytest
from noctaya_api import names
from noctaya_api.keep import parse_keep
from noctaya_cli.cluster.access import Cluster
from noctaya_cli.control.choice import Place
from noctaya_cli.control.cluster import ClusterControl
from noctaya_cli.main import app
from noctaya_cli.ui import answers, server
from noctaya_cli.ui.app import MAX_BODY, Page
from noctaya_cli.ui.places import Places
from noctaya_cli.ui.work import Busy, SharedReads, Threads
from noctaya_cli.views.status import json_of
from noctaya_kit import eventually
from typer.testing import CliRunner

from . import objects
from .fake_api import FakeApi
from .test_standby import CHAT, operator, resident, written

ORIGIN = "http://127.0.0.1:4000"
QUERY = "place=cluster&namespace=models&name=chat"
READS = ("places", *(f"{kind}?{QUERY}" for kind in ("fleet", "usage", "usage.csv", "service", "log")))
GATEWAY = f"/api/v1/namespaces/models/pods/chat-gateway-1:{names.GATEWAY_PORT}/proxy/v1"


@dataclass
class Clock:
    now: float = 0.0

    def __call__(self) -> float:
        return self.now


def places_of(cluster: Cluster, *, everywhere: bool = False) -> Places:
    control = ClusterControl(cluster, None, everywhere=everywhere)
    return Places(options=Place(namespace="models"), cluster=control, everywhere=everywhere)


def client_of(page: Page) -> httpx.AsyncClient:
    headers = {"authorization": "Bearer s3cret", "origin": ORIGIN, "sec-fetch-site": "same-origin"}
    return httpx.AsyncClient(transport=httpx.ASGITransport(page.app), base_url=ORIGIN, headers=headers)


@pytest.fixture
def clock() -> Clock:
    return Clock()


@pytest.fixture
def page(cluster: Cluster, clock: Clock) -> Page:
    return Page(places_of(cluster), "s3cret", clock=clock)


@pytest.fixture
async def tab(page: Page) -> AsyncIterator[httpx.AsyncClient]:
    async with client_of(page) as client:
        yield client
    await page.close()


def message(answer: httpx.Response) -> str:
    return str(json.loads(answer.text.strip().removeprefix("data: "))["error"]["message"])


@pytest.mark.parametrize(
    ("headers", "status"),
    [
        ({"authorization": ""}, 401),
        ({"authorization": "Bearer s3cre"}, 401),
        ({"authorization": b"Bearer \xff"}, 401),
        ({"authorization": "", "cookie": "token=s3cret"}, 401),
        ({"host": "rebound.example:4000", "origin": "http://rebound.example:4000"}, 403),
        ({"host": "127.0.0.1.example", "origin": "http://127.0.0.1.example"}, 403),
        ({"origin": "http://127.0.0.1:4001"}, 403),
        ({"origin": "null"}, 403),
        ({"sec-fetch-site": "same-site"}, 403),
    ],
)
async def test_only_the_page_itself_reads_and_presses(
    tab: httpx.AsyncClient, api: FakeApi, headers: dict[str, Any], status: int
) -> None:
    sent = [await tab.get(f"/api/{path}", headers=headers) for path in READS]
    for path in ("press", "try"):
        body = {"button": "pin", "prompt": "hi"}
        sent.append(await tab.post(f"/api/{path}?{QUERY}&token=s3cret", json=body, headers=headers))
    assert {answer.status_code for answer in sent} == {status}
    assert not api.seen


async def test_every_answer_forbids_other_hosts_frames_and_referrers(tab: httpx.AsyncClient) -> None:
    forwarded = {"host": "localhost:9000", "origin": "http://localhost:9000"}
    sent = [
        await tab.get("/", headers={"authorization": "", "sec-fetch-site": "cross-site"}),
        await tab.get("/app.js"),
        await tab.get("/api/places", headers=forwarded),
        await tab.get("/..%2fapp.py"),
        await tab.get("/", headers={"host": "rebound.example"}),
        await tab.options("/api/press"),
    ]
    assert [answer.status_code for answer in sent] == [200, 200, 200, 404, 403, 405]
    for answer in sent:
        policy = answer.headers["content-security-policy"]
        assert {"default-src 'none'", "script-src 'self'", "frame-ancestors 'none'"} <= {*policy.split("; ")}
        assert answer.headers["referrer-policy"] == "no-referrer"
        assert not [name for name in answer.headers if name.startswith(("set-cookie", "access-control"))]
        assert "s3cret" not in answer.text


async def test_it_shows_what_status_and_explain_say(
    tab: httpx.AsyncClient, api: FakeApi, cluster: Cluster
) -> None:
    api.objects[CHAT] = objects.llm_service(lastActivation=objects.ACTIVATION)
    assert (await tab.get("/api/places")).json() == [{"id": "cluster", "title": "test, namespace models"}]
    (row,) = (await tab.get("/api/fleet?place=cluster")).json()["services"]
    (printed,) = json_of(ClusterControl(cluster, None).fleet(), now=cluster.now())
    assert printed.items() <= row.items()
    start = (await tab.get(f"/api/service?{QUERY}")).json()["start"]
    assert (start["seconds"], start["goingOn"]) == (20, False)
    assert [start["bars"][-1][field] for field in ("label", "begin", "seconds")] == ["load", 3, 17]
    assert [each["name"] for each in (await tab.get("/api/usage?place=cluster")).json()["services"]] == [
        "chat"
    ]


async def test_tabs_share_a_read_until_it_is_old_or_a_button_is_pressed(
    tab: httpx.AsyncClient, api: FakeApi, clock: Clock
) -> None:
    async def lists_after_reading() -> int:
        await asyncio.gather(*(tab.get(f"/api/fleet?place=cluster&tab={number}") for number in range(20)))
        return api.seen.count(("GET", objects.OWN_SERVICES))

    assert await lists_after_reading() == 1
    clock.now = 4.9
    assert await lists_after_reading() == 1
    clock.now = 5.1
    assert await lists_after_reading() == 2
    await tab.post(f"/api/press?{QUERY}", json={"button": "pin"})
    assert await lists_after_reading() == 3


async def test_a_slow_read_is_reused_for_longer_and_threads_are_bounded(clock: Clock) -> None:
    def slow() -> bytes:
        clock.now += 3
        return str(clock.now).encode()

    threads = Threads(1)
    get = partial(SharedReads(threads, clock).get, "fleet", slow, lifetime=5)
    assert await get() == b"3.0"
    clock.now = 29.0
    assert await get() == b"3.0"
    clock.now = 31.0
    assert await get() == b"34.0"

    release = threading.Event()
    held = threads.start(release.wait)
    with pytest.raises(Busy):
        threads.start(slow)
    release.set()
    await held
    assert await threads.start(slow) == b"37.0"


async def test_it_says_what_has_gone_or_is_not_allowed(tab: httpx.AsyncClient, api: FakeApi) -> None:
    assert message(await tab.get("/api/fleet?place=4194305")) == "the `noctaya run` has ended"
    api.forbidden.add("PATCH")
    refused = await tab.post(f"/api/press?{QUERY}", json={"button": "pin"})
    assert (refused.status_code, "you need permission to get and patch" in message(refused)) == (403, True)
    del api.collections[objects.OWN_SERVICES]
    assert (await tab.get("/api/fleet?place=cluster")).status_code == 502


async def test_other_namespaces_need_the_option(
    tab: httpx.AsyncClient, api: FakeApi, cluster: Cluster
) -> None:
    api.objects[CHAT.replace("/models/", "/other/")] = objects.llm_service()
    press = "/api/press?place=cluster&namespace=other&name=chat"
    assert "namespace models only" in message(await tab.post(press, json={"button": "pin"}))
    async with client_of(Page(places_of(cluster, everywhere=True), "s3cret")) as everywhere:
        assert (await everywhere.post(press, json={"button": "pin"})).is_success
    assert [path for method, path in api.seen if method == "PATCH"] == [CHAT.replace("/models/", "/other/")]


async def endless() -> AsyncIterator[bytes]:
    while True:
        yield b" " * 4096


@pytest.mark.parametrize(
    ("path", "content", "cause"),
    [
        ("press?place=cluster&namespace=models&name=../pods", b'{"button": "pin"}', "not a valid name"),
        ("press?place=cluster&name=chat", b'{"button": "pin"}', "namespace: Field required"),
        (f"press?{QUERY}", b'{"button": "delete"}', "button: Input should be"),
        (f"press?{QUERY}", b"[" * 5000, "body: Invalid JSON"),
        (f"try?{QUERY}", b'{"prompt": "hi", "key": "sk-1\\r\\nx: y"}', "key: String should match"),
        pytest.param(f"try?{QUERY}", b" " * (MAX_BODY + 1), "larger than 64 KiB", id="large"),
        (f"try?{QUERY}", None, "larger than 64 KiB"),
    ],
    ids=lambda value: str(value)[:20],
)
async def test_bad_input_is_refused_with_its_cause(
    tab: httpx.AsyncClient, api: FakeApi, path: str, content: bytes | None, cause: str
) -> None:
    answer = await tab.post(f"/api/{path}", content=content or endless())
    assert answer.is_client_error
    assert cause in message(answer)
    assert "sk-1" not in answer.text
    assert not api.seen


@pytest.mark.parametrize("wakes", [True, False])
async def test_the_pin_of_a_wake_ends_when_the_model_is_awake_or_the_server_ends(
    tab: httpx.AsyncClient, page: Page, api: FakeApi, wakes: bool
) -> None:
    api.objects[CHAT] = resident()
    operator(api, wakes=wakes)
    assert "is woken" in (await tab.post(f"/api/press?{QUERY}", json={"button": "wake"})).json()["message"]
    if not wakes:
        assert len(written(api)) == 1
        await page.close()
    await eventually(lambda: len(written(api)) == 2)
    assert [parse_keep(text).yielding for text in written(api)] == [False, True]


async def test_a_model_is_tried_through_the_api_server_with_its_key(
    tab: httpx.AsyncClient, api: FakeApi, monkeypatch: pytest.MonkeyPatch
) -> None:
    api.texts[f"{GATEWAY}/chat/completions"] = stream = (
        ': heartbeat\n\ndata: {"choices": []}\n\ndata: [DONE]\n'
    )
    api.texts[f"{GATEWAY}/completions"] = "data: [DONE]\n"
    ask = partial(tab.post, f"/api/try?{QUERY}")
    assert (await ask(json={"prompt": "hi", "key": "sk-1"})).text == stream
    assert api.api_key == "sk-1"
    assert (await ask(json={"prompt": "hi", "chat": False})).text == "data: [DONE]\n"
    assert api.api_key is None
    api.texts[f"{GATEWAY}/embeddings"] = one_long_line = "0.125," * 40_000
    assert (await ask(json={"prompt": "hi", "task": "embed"})).text == one_long_line
    monkeypatch.setattr(answers, "MAX_BYTES", 5)
    assert "far longer" in message(await ask(json={"prompt": "hi"}))
    api.forbidden.add("POST")
    assert "create pods/proxy" in message(await ask(json={"prompt": "hi"}))


async def test_only_four_answers_run_at_once_and_none_holds_up_the_end(
    api: FakeApi, cluster: Cluster, client: httpx.AsyncClient, monkeypatch: pytest.MonkeyPatch
) -> None:
    release, held, answer = threading.Event(), [], api.answer

    def hold(method: str, target: str, body: Any) -> Any:
        if method == "POST":
            held.append(body)
            release.wait()
        return answer(method, target, body)

    monkeypatch.setattr(api, "answer", hold)
    try:
        async with server.serving(places_of(cluster), port=0) as url:
            address, _, token = url.partition("#token=")
            headers = {"authorization": f"Bearer {token}"}
            ask = partial(client.post, f"{address}api/try?{QUERY}", json={"prompt": "hi"}, headers=headers)
            waiting = asyncio.gather(*(ask() for _ in range(4)), return_exceptions=True)
            await eventually(lambda: len(held) == 4)
            assert "4 answers are under way" in message(await ask())
            assert (await client.get(f"{address}api/fleet?place=cluster", headers=headers)).is_success
        assert all(isinstance(each, httpx.TransportError) for each in await waiting)
    finally:
        release.set()
    assert held[0]["messages"] == [{"role": "user", "content": "hi"}]


def test_the_browser_gets_the_address_in_a_private_file() -> None:
    with server.redirect_file("http://127.0.0.1:1/#token=s3cret") as file:
        assert "s3cret" not in file.as_uri()
        assert "url=http://127.0.0.1:1/#token=s3cret" in file.read_text()
        assert stat.S_IMODE(file.parent.stat().st_mode) == 0o700
    assert not file.parent.exists()


def test_the_command_says_why_it_cannot_serve(tmp_path: Path) -> None:
    def said(*options: str, code: int = 1) -> str:
        result = CliRunner().invoke(app, ["ui", *options], env={"KUBECONFIG": str(tmp_path / "none")})
        assert result.exit_code == code
        return result.output

    assert "no `noctaya run` is running here, and there is no kubeconfig" in said()
    assert "as process 4194305" in said("--run", "4194305")
    assert "mean this machine" in said("--local", "-n", "models", code=2)
    with socket.create_server(("127.0.0.1", 0)) as taken:
        assert "Address already in use; choose another --port" in said(
            "--local", f"--port={taken.getsockname()[1]}"
        )

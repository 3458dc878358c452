"""With NOCTAYA_REFUSE_WEB_PAGES, what needs no key serves programs and not the pages of other sites.

The headers of pages are those that Chromium sends; `e2e/real_clients/ui` tries the browser itself.
"""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path
from typing import Any

from noctaya_kit import eventually

from .conftest import Serve, Start
from .harness.client import CHAT, ask
from .harness.message import Header
from .harness.services import chat
from .test_g3_websocket import UPGRADE
from .test_operations_port import APART, KEY
from .test_operations_port import PAGES as OPERATIONS

GUARDED = {"NOCTAYA_REFUSE_WEB_PAGES": "true"}
BROWSER = "User-Agent: Mozilla/5.0 (X11; Linux x86_64) AppleWebKit/537.36 Chrome/140.0.0.0 Safari/537.36"
CROSS_SITE = (BROWSER, "Sec-Fetch-Site: cross-site")
SITE = "Origin: https://site.example"
PAGES = (
    (SITE,),
    (*CROSS_SITE, "origin: http://192.168.1.7:3000"),
    (*CROSS_SITE, "Origin: null"),
    (*CROSS_SITE, "Origin: ipfs://bafybeig"),
    (*CROSS_SITE, "Origin: http://localhost.site.example"),
    (*CROSS_SITE, "Origin: http://127.0.0.1.site.example"),
    (*CROSS_SITE, "Sec-Fetch-Mode: no-cors", "Referer: https://site.example/"),
    (*CROSS_SITE, "Sec-Fetch-Mode: no-cors"),
    (*CROSS_SITE, "Sec-Fetch-Mode: navigate"),
    (BROWSER, "Host: 0.0.0.0:8080", "Referer: https://site.example/"),
    (BROWSER, "Host: rebound.example:8080"),
    (BROWSER, "Host: rebound.example:8080", "Referer: http://localhost/", "X-Forwarded-For: 10.0.0.1"),
    (BROWSER, "Host: rebound.example:8080", "Origin: http://rebound.example:8080"),
)
PROGRAMS = (
    (),
    ("User-Agent: node", "Sec-Fetch-Mode: cors", "Host: host.docker.internal:8080"),
    ("User-Agent: node", "Sec-Fetch-Mode: cors", "Host: models.example", "X-Forwarded-For: 10.0.0.1"),
    ("User-Agent: Mozilla/5.0 (Windows NT 10.0) PowerShell/7.5.0", "Host: models.example"),
    (*CROSS_SITE, "Origin: vscode-webview://1a2b"),
    (*CROSS_SITE, "Origin: app://obsidian.md", "Host: models.example"),
    (*CROSS_SITE, "Origin: chrome-extension://abcdef"),
    (*CROSS_SITE, "Origin: http://tauri.localhost"),
    (*CROSS_SITE, "Origin: http://localhost:3000"),
    (*CROSS_SITE, "Origin: https://[::1]:3000"),
    (*CROSS_SITE, "Sec-Fetch-Mode: cors"),  # Electron without web security
    (*CROSS_SITE, "Sec-Fetch-Mode: no-cors", "Referer: http://localhost:3000/"),
    (BROWSER, "Sec-Fetch-Site: none"),
    (BROWSER, "Host: host.docker.internal:8080"),
    (BROWSER, "Host: 192.168.1.5:8080", "Origin: http://192.168.1.5:8080"),  # the engine's own page
)


async def status(port: int, lines: tuple[str, ...], target: bytes = CHAT, model: str = "open") -> int:
    """Of a request for `model` with these header lines: a POST to CHAT, else a GET."""
    method, body = (b"POST", chat(model)) if target == CHAT else (b"GET", None)
    return (await ask(port, method, target, **head(*lines), body=body)).status


def head(*lines: str, more: Sequence[Header] = ()) -> dict[str, Any]:
    """The arguments of `ask` for these header lines."""
    headers = {name.encode(): value.encode() for name, value in (line.split(": ", 1) for line in lines)}
    return {"host": headers.pop(b"Host", b"127.0.0.1:8080"), "headers": [*headers.items(), *more]}


async def test_no_route_answers_a_page_or_wakes_for_it_and_programs_are_served(serve: Serve) -> None:
    rig = serve(**GUARDED, **APART)
    await rig.add("open", healthy=False, listenAddr="127.0.0.1:0", hosts=["open.localhost"], catchAll=True)
    await rig.gateway.start()
    gateway = rig.gateway
    targets = (CHAT, b"/", b"/v1/models", b"/api/tags", b"/props?model=open", b"/v1/responses/r", b"/readyz")

    async def assert_refused() -> None:
        for page in PAGES:
            for port in (gateway.port, *gateway.own_ports.values()):
                assert {await status(port, page, target) for target in targets} == {403}, page
                socket = await ask(
                    port, b"GET", b"/v1/realtime?model=open", **head(*page, more=UPGRADE), body=None
                )
                preflight = await ask(
                    port, b"OPTIONS", **head(*page, "Access-Control-Request-Method: POST"), body=None
                )
                assert socket.status == preflight.status == 403, page
            assert {await status(gateway.operations_port, page, target) for target in OPERATIONS} == {403}
        assert await status(gateway.port, (SITE, "Host: open.localhost")) == 403
        woken = await ask(gateway.operations_port, b"GET", b"/noctaya/activations", body=None)
        assert woken.json()["activations"] == []

    await assert_refused()
    await rig.add("other")  # requests are routed from here on

    async def is_routed() -> bool:
        listed = await ask(gateway.operations_port, b"GET", b"/noctaya/services", body=None)
        return b'"other"' in listed.data

    await eventually(is_routed)
    await assert_refused()
    assert rig.calls() == {}

    for program in PROGRAMS:
        assert await status(gateway.port, program, model="other") == 200, program
        assert await status(gateway.operations_port, program, b"/metrics") == 200, program
    library = ("Host: models.example", "Origin: http://models.example")
    socket = await ask(
        gateway.port, b"GET", b"/v1/realtime?model=other", **head(*library, more=UPGRADE), body=None
    )
    assert socket.status == 200


async def is_served(port: int, lines: tuple[str, ...], model: str) -> bool:
    return await status(port, lines, model=model) == 200


async def test_each_service_decides_by_its_keys_and_origins_also_after_edits(
    serve: Serve, tmp_path: Path
) -> None:
    keys = tmp_path / "keys"
    keys.write_text("sk-0123456789abcdef\n")
    keyed = (SITE, b": ".join(KEY[0]).decode())
    rig = serve(**GUARDED)
    await rig.add("open")
    await rig.add("locked", clientApiKeyFile=str(keys))
    await rig.gateway.start()
    await rig.set_healthy(open=True, locked=True)
    port = rig.gateway.port

    assert await status(port, keyed, model="locked") == 200
    assert await status(port, keyed, model="open") == 403
    assert await status(port, keyed, b"/metrics") == 403
    assert await status(port, (SITE, "Authorization: Bearer wrong"), b"/v1/models") == 403
    refusal = (await ask(port, **head(SITE), body=chat("unknown"))).json()["error"]
    assert refusal["code"] == "origin_not_allowed"
    assert "--gateway-env 'NOCTAYA_CORS_ORIGINS=https://site.example'" in refusal["message"]
    odd = await ask(port, **head("Origin: https://a'$(id)'.example"))
    assert (odd.status, b"$(" in odd.data) == (403, False)

    rig.describe("locked", clientApiKeyFile=None)

    async def refused() -> bool:
        return await status(port, keyed, model="locked") == 403

    await eventually(refused)
    rig.describe("open", corsOrigins=["https://site.example"])
    await eventually(lambda: is_served(port, (SITE,), "open"))
    assert await status(port, (SITE,), model="locked") == 403
    assert await status(port, (BROWSER, "Host: site.example"), b"/v1/models") == 200  # behind a proxy
    assert await status(port, ("Origin: null",)) == 403
    rig.describe("open", corsOrigins=["*"])
    await eventually(lambda: is_served(port, ("Origin: null",), "open"))


async def may_read(port: int, origin: str, model: str) -> bool:
    """Whether a browser would send a page's chat request, and then show it the answer."""
    page = (*CROSS_SITE, f"Origin: {origin}")
    preflight = await ask(port, b"OPTIONS", **head(*page, "Access-Control-Request-Method: POST"), body=None)
    answer = await ask(port, **head(*page), body=chat(model))
    allowed = {reply.head.one("access-control-allow-origin") for reply in (preflight, answer)}
    return preflight.status == 204 and allowed == {origin.encode()}


async def test_local_pages_read_answers_and_errors_unless_other_origins_are_named(
    serve: Serve, tmp_path: Path
) -> None:
    keys = tmp_path / "keys"
    keys.write_text("sk-0123456789abcdef\n")
    rig = serve(**GUARDED)
    await rig.add("open")
    await rig.add("locked", clientApiKeyFile=str(keys))
    await rig.add("named", corsOrigins=["https://site.example"])
    await rig.gateway.start()
    port = rig.gateway.port

    for origin in ("http://localhost:3000", "https://[::1]", "app://obsidian.md", "tauri://localhost"):
        for model in ("open", "locked", "unknown"):
            assert await may_read(port, origin, model), (origin, model)
        assert not await may_read(port, origin, "named")
    for origin in ("null", "http://localhost.site.example", "https://site.example"):
        assert not await may_read(port, origin, "open"), origin


async def test_only_a_gateway_with_the_setting_refuses_pages(start: Start) -> None:
    for settings, expected in (({}, 200), (GUARDED, 403)):
        gateway = (await start(**settings)).gateway
        assert {await status(gateway.port, (SITE,), target) for target in (CHAT, b"/metrics")} == {expected}
        assert await may_read(gateway.port, "http://localhost:3000", "open") == (settings is GUARDED)

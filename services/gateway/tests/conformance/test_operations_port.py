"""With an operations port, clients can't read which models and keys other tenants have."""

from __future__ import annotations

from pathlib import Path

import pytest
from noctaya_gateway.activation.outlook import Prospect, ask_gateway
from noctaya_gateway.backends.balancer import Address
from noctaya_kit import eventually, free_ports

from .conftest import Serve, Start
from .harness.client import ask
from .harness.process import GatewayExitError, GatewayProcess
from .harness.services import chat
from .test_g3_websocket import UPGRADE

APART = {"NOCTAYA_OPERATIONS_LISTEN_ADDR": "127.0.0.1:0"}
PAGES = (
    b"/metrics",
    b"/noctaya/queue",
    b"/noctaya/activations",
    b"/noctaya/activity",
    b"/noctaya/services",
    b"/noctaya/usage",
    b"/noctaya/openapi.json",
)
KEY = [(b"Authorization", b"Bearer sk-0123456789abcdef")]


async def backend_ready(gateway: GatewayProcess) -> None:
    """Wait until the backend of the only service is ready."""

    async def ready() -> bool:
        reply = await ask(gateway.operations_port, b"GET", b"/readyz", body=None)
        return bool(reply.json()["backend_ready"])

    await eventually(ready)


async def test_the_pages_move_and_no_client_port_names_a_tenant(serve: Serve, tmp_path: Path) -> None:
    keys = tmp_path / "keys"
    keys.write_text("sk-0123456789abcdef name=secret-team\n")
    rig = serve(**APART)
    await rig.add("secret", clientApiKeyFile=str(keys), models=["secret-7b"], listenAddr="127.0.0.1:0")
    await rig.gateway.start()
    backend, gateway = rig.backends["secret"], rig.gateway
    await backend_ready(gateway)
    assert (await gateway.ask(headers=KEY, body=chat("secret-7b"))).status == 200
    seen = len(backend.calls)

    for port in (gateway.port, *gateway.own_ports.values()):
        for page in (*PAGES, b"/noctaya/engine/metrics"):
            for headers in ([], KEY):
                reply = await ask(port, b"GET", page + b"?model=secret-7b", headers=headers, body=None)
                assert (reply.status, reply.json()["error"]["code"]) == (404, "not_found")
        spellings = (b"/metrics/", b"//metrics", b"/%6detrics", b"http://any/metrics", b"/noctaya/services/")
        replies = [
            *[
                await ask(port, b"GET", target, body=None)
                for target in (*spellings, b"/v1/models", b"/api/tags")
            ],
            await ask(port, b"GET", b"/metrics", headers=UPGRADE, body=None),
            await ask(port, b"POST", b"/metrics"),
            await ask(port, b"POST", b"/v1/chat/completions", body=chat("other")),
            await ask(port, b"POST", b"/v1/chat/completions", body=b"{}"),
        ]
        assert [reply.status for reply in replies if reply.status < 400 or b"secret" in reply.data] == []
        assert (await ask(port, b"GET", b"/healthz", body=None)).status == 200
        assert (await ask(port, b"GET", b"/readyz", body=None)).json() == {"ready": True, "draining": False}
    assert len(backend.calls) == seen

    pages = {page: await ask(gateway.operations_port, b"GET", page, body=None) for page in PAGES}
    assert {reply.status for reply in pages.values()} == {200}
    assert b"secret-7b" in pages[b"/noctaya/services"].data
    assert b"secret-team" in pages[b"/metrics"].data


async def test_the_operations_port_serves_no_model_and_outlasts_the_lame_duck(serve: Serve) -> None:
    rig = serve(**APART, NOCTAYA_LAME_DUCK="1h")
    await rig.add("open")
    gateway = rig.gateway
    await gateway.start()
    port = gateway.operations_port
    assert (await ask(port, b"POST", b"/v1/chat/completions", body=chat("open"))).status == 404
    assert (await ask(port, b"GET", b"/v1/models", body=None)).status == 404
    gateway.terminate()

    async def unready() -> bool:
        return bool((await gateway.ask(b"GET", b"/readyz", body=None)).status == 503)

    await eventually(unready)
    assert (await ask(port, b"GET", b"/metrics", body=None)).status == 200


async def test_a_gateway_with_an_operations_port_exits_with_0(serve: Serve) -> None:
    rig = serve(**APART)
    await rig.gateway.start()
    assert (await ask(rig.gateway.operations_port, b"GET", b"/metrics", body=None)).status == 200
    rig.gateway.terminate()
    assert await rig.gateway.exit_code() == 0


@pytest.mark.parametrize("other", ["NOCTAYA_LISTEN_ADDR", "NOCTAYA_SCALER_LISTEN_ADDR"])
async def test_the_operations_port_must_be_a_port_of_its_own(start: Start, other: str) -> None:
    address = f"127.0.0.1:{free_ports(1)[0]}"
    with pytest.raises(GatewayExitError, match=f"OPERATIONS_LISTEN_ADDR: needs another port than {other}"):
        await start(healthy=False, NOCTAYA_OPERATIONS_LISTEN_ADDR=address, **{other: address})


@pytest.mark.parametrize("variables", [APART, {}], ids=["apart", "together"])
async def test_g8_a_stopping_gateway_hears_on_the_client_port_only_what_is_stuck(
    serve: Serve, tmp_path: Path, variables: dict[str, str]
) -> None:
    rig = serve(**variables)
    notices = {"stuck": '{"message": "no room", "stuck": 7}', "loading": '{"message": "a download"}'}
    for name, text in notices.items():
        (tmp_path / name).write_text(text)
        rig.describe(name, namespace="team", prewarmingFile=str(tmp_path / name), backendEndpoints="none")
    await rig.gateway.start()
    address = Address("127.0.0.1", rig.gateway.port)

    assert await ask_gateway(address, "team/stuck") == Prospect(stuck=7)
    assert await ask_gateway(address, "team/loading") == Prospect()
    assert await ask_gateway(address, "team/unknown") == Prospect()

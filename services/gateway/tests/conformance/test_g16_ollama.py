"""Rule G16: what Ollama's clients send beside chats is answered, asleep too, and wakes nothing."""

from __future__ import annotations

import asyncio
import json
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import pytest
from noctaya_api.messages.gateway_usage import parse_gateway_usage
from noctaya_kit import eventually

from .conftest import Serve
from .harness.backend import Call
from .harness.services import ServicesRig, chat

TAG = {"name": "smol:latest", "model": "smol:latest", "size": 144811057, "digest": "df" * 32}
SHOWN = {"parameters": 'stop    "<|im_end|>"', "capabilities": ["completion", "tools"]}
OLLAMA = {
    "/v1/models": {"object": "list", "data": [{"id": "smol:latest", "owned_by": "library"}]},
    "/api/version": {"version": "0.31.2"},
    "/api/tags": {"models": [TAG]},
    "/api/ps": {"models": [TAG | {"size_vram": 7, "context_length": 2048}]},
    "/api/show": SHOWN,
}
HOSTS = pytest.mark.parametrize("host", [b"shared", b"smol.test"])


class Asker:
    """A client at the shared address, or at that of the service."""

    def __init__(self, rig: ServicesRig, host: bytes) -> None:
        self._rig, self._host = rig, host

    async def __call__(self, path: str, body: object = None, *, status: int = 200) -> Any:
        method, data = (b"GET", None) if body is None else (b"POST", json.dumps(body).encode())
        reply = await self._rig.gateway.ask(method, path.encode(), body=data, host=self._host)
        assert reply.status == status, reply.data
        return reply.json()


async def sleeping(serve: Serve) -> ServicesRig:
    rig = serve()
    backend = await rig.add("smol", healthy=False, aliases=["gpt"], hosts=["smol.test"])
    backend.documents.update(OLLAMA)
    await rig.gateway.start()
    return rig


async def wake(rig: ServicesRig, ask: Asker) -> None:
    """Make `smol` ready, and wait until the gateway has read its answers, which may be later."""
    await rig.set_healthy(smol=True)

    async def read() -> bool:
        return bool(await ask("/api/show", {"model": "", "name": "gpt"}) == SHOWN)

    await eventually(read)


@HOSTS
async def test_g16_a_model_that_never_ran_is_described_without_a_start(serve: Serve, host: bytes) -> None:
    rig = await sleeping(serve)
    ask = Asker(rig, host)
    assert (await rig.gateway.ask(b"HEAD", b"/", body=None, host=host)).status == 200
    assert all(part.isdigit() for part in (await ask("/api/version"))["version"].split("."))
    assert [model["name"] for model in (await ask("/api/tags"))["models"]] == ["smol:latest", "gpt:latest"]
    assert await ask("/api/ps") == {"models": []}
    for body in ({"model": "gpt"}, {"model": "", "name": "gpt"}, {"name": "smol:latest"}):
        assert (await ask("/api/show", body))["capabilities"] == ["completion"]
    for body in ({"model": ""}, {"name": 7}, []):
        assert (await ask("/api/show", body, status=400))["code"] == "model_required"
    for path, keep_alive in (("/api/generate", "0s"), ("/api/chat", 0)):
        stopped = await ask(path, {"model": "smol", "prompt": "", "keep_alive": keep_alive})
        assert (stopped["done"], stopped["done_reason"]) == (True, "unload")
    assert (await rig.services())["smol"].demand == 0


@HOSTS
async def test_g16_the_engines_last_answers_are_kept(serve: Serve, host: bytes) -> None:
    rig = await sleeping(serve)
    ask = Asker(rig, host)
    await wake(rig, ask)
    (running,) = (await Asker(rig, b"shared")("/api/ps"))["models"]
    assert (running["name"], running["size_vram"]) == ("smol:latest", 7)
    await rig.set_healthy(smol=False)
    assert await ask("/api/show", {"model": "smol"}) == SHOWN
    assert await ask("/api/version") == {"version": "0.31.2"}
    assert [(model["name"], model["size"]) for model in (await ask("/api/tags"))["models"]] == [
        (name, TAG["size"]) for name in ("smol:latest", "gpt:latest")
    ]
    assert (await ask("/v1/models/gpt"))["context_length"] == 2048
    assert await ask("/api/ps") == {"models": []}
    assert "stranger" in (await ask("/api/show", {"model": "", "name": "stranger"}, status=404))["error"]
    assert rig.calls() == {}


async def test_g16_a_running_engine_gets_what_names_its_own_model(serve: Serve) -> None:
    rig = await sleeping(serve)
    await wake(rig, Asker(rig, b"shared"))
    await rig.gateway.ask(target=b"/api/show", body=b'{"model": "gpt", "verbose": true}')
    await rig.gateway.ask(target=b"/api/generate", body=b'{"model": "gpt", "keep_alive": 0}')
    assert (await rig.gateway.ask(target=b"/api/chat", body=chat("gpt:latest"))).status == 200
    assert rig.calls() == {"smol": ["smol"] * 3}


@pytest.mark.parametrize("key", [b"", b"sk-client"])
async def test_g16_only_the_chat_of_ollama_run_counts_as_usage(
    serve: Serve, tmp_path: Path, key: bytes
) -> None:
    (keys := tmp_path / "keys").write_bytes(key)
    rig, keyed = serve(), [(b"x-api-key", key)] if key else []
    backend = await rig.add("smol", healthy=False, **({"clientApiKeyFile": str(keys)} if key else {}))
    backend.documents.update(OLLAMA)
    await rig.gateway.start()

    async def send(*paths: bytes, body: bytes = b'{"model": "smol", "keep_alive": 0}') -> None:
        for path in paths:
            assert (await rig.gateway.ask(target=path, body=body, headers=keyed)).status == 200, path

    await send(b"/api/show", b"/api/pull", b"/api/generate")
    await rig.set_healthy(smol=True)
    await send(b"/api/show")
    await send(b"/api/chat", body=chat("smol"))
    page = await rig.gateway.ask(b"GET", b"/noctaya/usage", body=None, headers=keyed)
    assert parse_gateway_usage(page.data).services[0].total.requests == 1


@pytest.mark.parametrize("members", [{"keep_alive": 0, "prompt": "hi"}, {"keep_alive": "5m"}, {}])
async def test_g16_a_prompt_or_a_request_to_load_wakes_the_model(
    serve: Serve, members: dict[str, Any]
) -> None:
    rig = await sleeping(serve)
    rig.describe("smol", coldstartMode="reject", aliases=["new"])
    await rig.shows("smol", aliases=("new",))
    await Asker(rig, b"shared")("/api/generate", {"model": "smol", **members}, status=503)
    await rig.shows("smol", demand=1)


DESCRIBED = {
    "engine": "llamacpp",
    "format": "gguf",
    "architecture": "qwen3",
    "size": 2500,
    "memory": 4000,
    "context": 8192,
    "capabilities": ["completion", "tools"],
    "parameters": 'stop "<|im_end|>"',
    "sourceNames": ["org/Qwen3-4B"],
    "sleepAfter": 600,
}


async def described(serve: Serve, **fields: Any) -> ServicesRig:
    rig = serve()
    names = {"models": ["qwen3-4b"], "aliases": ["org/Qwen3-4B", "qwen3:4b", "fast"], "hosts": ["smol.test"]}
    await rig.add("qwen3-4b", healthy=False, modelDescription=json.dumps(DESCRIBED), **names, **fields)
    await rig.gateway.start()
    return rig


@HOSTS
async def test_g16_the_description_answers_asleep_and_awake(serve: Serve, host: bytes) -> None:
    rig = await described(serve)
    ask = Asker(rig, host)
    for is_awake in (False, True):
        await rig.set_healthy(**{"qwen3-4b": is_awake})
        tags = (await ask("/api/tags"))["models"]
        assert [(tag["name"], tag["size"]) for tag in tags] == [("qwen3:4b", 2500), ("fast:latest", 2500)]
        for name in ("QWEN3:4B", "Qwen3-4b:Latest", "org/qwen3-4b"):
            shown = await ask("/api/show", {"model": name})
            assert shown["capabilities"] == ["completion", "tools"]
            assert shown["model_info"] == {"general.architecture": "qwen3", "qwen3.context_length": 8192}
            assert shown["parameters"].split() == ["num_ctx", "8192", "stop", '"<|im_end|>"']
        missing = await ask("/api/show", {"model": "no"}, status=404)
        assert missing["error"].startswith("model 'no' not found")
        assert await ask("/api/pull", {"model": "Fast:latest"}) == {"status": "success"}
        refused = 404 if host == b"shared" else 403
        assert "noctaya add" in (await ask("/api/pull", {"model": "no"}, status=refused))["error"]
        for path, body in (("/api/push", {"model": "fast"}), ("/api/copy", {"source": "fast"})):
            assert "noctaya add" in (await ask(path, body, status=403))["error"]
    for path, body in (("/api/me", {}), ("/api/blobs/sha256:ab", {}), ("/api/create", {"model": "new"})):
        assert "noctaya add" in (await Asker(rig, b"shared")(path, body, status=403))["error"]
    (running,) = (await ask("/api/ps"))["models"]
    assert (running["name"], running["size"], running["context_length"]) == ("qwen3:4b", 4000, 8192)
    left = datetime.fromisoformat(running["expires_at"]) - datetime.now(UTC)
    assert 400 < left.total_seconds() <= 601
    stays = await ask("/api/generate", {"model": "fast", "keep_alive": 0}, status=403)
    assert "noctaya stop qwen3-4b" in stays["error"]
    assert rig.calls() == {}


async def test_g16_an_unload_is_answered_under_the_clients_name(serve: Serve) -> None:
    rig = await described(serve)
    reply = await rig.gateway.ask(target=b"/api/chat", body=b'{"model": "fast", "keep_alive": 0}')
    assert reply.json()["model"] == "fast"


async def test_g16_an_admin_unloads_a_model_after_its_last_request(serve: Serve, tmp_path: Path) -> None:
    (keys := tmp_path / "keys").write_text("sk-client\nsk-admin admin=true\n")
    stop, begun, ended = tmp_path / "stop", asyncio.Event(), asyncio.Event()
    rig = await described(serve, stopFile=str(stop), clientApiKeyFile=str(keys))
    await rig.set_healthy(**{"qwen3-4b": True})

    async def slow(call: Call) -> None:
        begun.set()
        await ended.wait()
        call.reply(b"{}")

    async def unload(key: bytes) -> int:
        body = b'{"model": "FAST", "keep_alive": "0s"}'
        return (await rig.gateway.ask(target=b"/api/chat", body=body, headers=[(b"x-api-key", key)])).status

    assert await unload(b"sk-client") == 403
    rig.backends["qwen3-4b"].script = slow
    answer = asyncio.create_task(rig.gateway.ask(body=chat("fast"), headers=[(b"x-api-key", b"sk-client")]))
    await begun.wait()
    assert await unload(b"sk-admin") == 200
    assert not stop.exists()
    ended.set()
    assert (await answer).status == 200
    await eventually(stop.exists)


async def test_g16_another_letter_case_reveals_no_model_and_precedes_a_pattern(
    serve: Serve, tmp_path: Path
) -> None:
    (keys := tmp_path / "keys").write_text("sk-client\n")
    rig, about = serve(), json.dumps(DESCRIBED)
    await rig.add("secret", healthy=False, clientApiKeyFile=str(keys))
    await rig.add("qwen", healthy=False, models=["qwen"], aliases=["Mine:Latest"], modelDescription=about)
    await rig.add("other", healthy=False, aliases=["Q*"])
    await rig.gateway.start()
    ask = Asker(rig, b"shared")
    assert "tools" in (await ask("/api/show", {"model": "Qwen"}))["capabilities"]
    assert "tools" in (await ask("/api/show", {"name": "Mine"}))["capabilities"]
    assert "tools" not in (await ask("/api/show", {"model": "Quill"}))["capabilities"]
    for member in ("model", "name"):
        assert "secret" not in (await ask("/api/show", {member: "SECRET"}, status=404))["error"]
    keyed = [(b"x-api-key", b"sk-client")]
    assert (
        await rig.gateway.ask(target=b"/api/show", body=b'{"model":"SECRET"}', headers=keyed)
    ).status == 200


async def test_g16_an_open_engine_attracts_no_prompt_by_another_letter_case(
    serve: Serve, tmp_path: Path
) -> None:
    (keys := tmp_path / "keys").write_text("sk-client\n")
    rig = serve()
    await rig.add("secret", healthy=False, clientApiKeyFile=str(keys), modelDescription=json.dumps(DESCRIBED))
    (await rig.add("open")).documents["/v1/models"] = {"data": [{"id": "open"}, {"id": "Secret:latest"}]}
    await rig.gateway.start()

    async def is_learned() -> bool:
        return "Secret:latest" in str(await Asker(rig, b"shared")("/v1/models"))

    await eventually(is_learned)
    for name in ("Secret", "SECRET:latest"):
        body, keyed = json.dumps({"model": name}).encode(), [(b"x-api-key", b"sk-client")]
        shown = await rig.gateway.ask(target=b"/api/show", body=body, headers=keyed)
        assert shown.json().get("capabilities") == DESCRIBED["capabilities"]


async def test_g16_ollama_unloads_one_of_its_several_models_itself(serve: Serve, tmp_path: Path) -> None:
    rig, names = serve(), ("smol:latest", "large:latest")
    backend = await rig.add("smol", stopFile=str(tmp_path / "stop"))
    backend.documents.update(OLLAMA)
    backend.documents["/v1/models"] = {"data": [{"id": name, "owned_by": "library"} for name in names]}
    await rig.gateway.start()

    async def is_learned() -> bool:
        return "large" in str(await Asker(rig, b"shared")("/api/tags"))

    await eventually(is_learned)
    await rig.set_healthy(smol=True)
    await Asker(rig, b"shared")("/api/generate", {"model": "large:latest", "keep_alive": 0})
    assert rig.calls() == {"smol": ["large:latest"]}
    assert not (tmp_path / "stop").exists()


async def test_g16_an_unknown_program_still_gets_changes_to_its_store(serve: Serve) -> None:
    rig = serve()
    backend = await rig.add("own", hosts=["own.test"])
    backend.documents["/v1/models"] = {"data": [{"id": "own"}, {"id": "second"}]}
    await rig.gateway.start()
    ask = Asker(rig, b"own.test")

    async def is_learned() -> bool:
        return "second" in str(await Asker(rig, b"shared")("/v1/models"))

    await eventually(is_learned)
    await ask("/api/pull", {"model": "new"})
    assert rig.calls() == {"own": ["new"]}

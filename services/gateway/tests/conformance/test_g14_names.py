"""Rule G14: patterns, aliases with a list of targets, and the name that the engine gets."""

from __future__ import annotations

import json
import time
from pathlib import Path

import pytest

from .conftest import Serve
from .harness.client import connected
from .harness.services import ServicesRig, chat


async def trio(serve: Serve, **fields: dict[str, object]) -> ServicesRig:
    """Three sleeping services that are the targets of `fast` and `f-*`; the oldest comes last."""
    rig = serve()
    for rank, name in enumerate(("first", "second", "early")):
        ranks = {"fast": rank, "f-*": rank}
        await rig.add(name, healthy=False, models=[name.upper()], aliasRanks=ranks, **fields.get(name, {}))
    await rig.gateway.start()
    return rig


async def test_g14_a_list_alias_goes_to_the_first_target_that_is_awake(serve: Serve) -> None:
    rig = await trio(serve)
    await rig.set_healthy(early=True)
    assert (await rig.gateway.ask(body=chat("fast"))).json()["model"] == "fast"
    await rig.set_healthy(second=True)
    assert (await rig.gateway.ask(body=chat("f-1"))).json()["model"] == "f-1"
    assert rig.calls() == {"early": ["EARLY"], "second": ["SECOND"]}
    assert (await rig.services())["first"].demand == 0


async def test_g14_a_list_alias_joins_a_start_and_begins_no_other(serve: Serve) -> None:
    rig = await trio(serve)
    async with connected(rig.gateway.port) as one, connected(rig.gateway.port) as other:
        one.request(body=chat("second"))
        await rig.shows("second", pending=1)
        other.request(body=chat("fast"))
        await rig.shows("second", pending=2)
        assert (await rig.services())["first"].demand == 0


async def test_g14_a_list_alias_wakes_the_first_target_that_can_be_woken(
    serve: Serve, tmp_path: Path
) -> None:
    notice = tmp_path / "notice"
    notice.write_text(json.dumps({"state": "asleep", "message": "by its schedule"}))
    rig = await trio(serve, first={"prewarmingFile": str(notice)}, second={"leaving": True})
    async with connected(rig.gateway.port) as client:
        client.request(body=chat("fast"))
        await rig.shows("early", pending=1)


async def test_g14_a_list_alias_passes_over_a_crashed_target_until_its_restart(
    serve: Serve, tmp_path: Path
) -> None:
    fields: dict[str, dict[str, object]] = {}
    for name, seconds in (("first", 3600), ("second", -1)):
        (tmp_path / name).write_text(json.dumps({"message": "killed", "restartAt": time.time() + seconds}))
        fields[name] = {"activationFailureFile": str(tmp_path / name)}
    rig = await trio(serve, **fields)
    async with connected(rig.gateway.port) as client:
        client.request(body=chat("fast"))
        await rig.shows("second", pending=1)


async def test_g14_a_list_alias_has_only_the_targets_that_the_key_may_use(
    serve: Serve, tmp_path: Path
) -> None:
    fields: dict[str, dict[str, object]] = {}
    for name in ("first", "second", "early"):
        (tmp_path / name).write_text(f"sk-{name}\n")
        fields[name] = {"clientApiKeyFile": str(tmp_path / name)}
    rig = await trio(serve, **fields)
    await rig.set_healthy(first=True, second=True)
    key = [(b"x-api-key", b"sk-second")]
    assert (await rig.gateway.ask(body=chat("fast"), headers=key)).status == 200
    listed = await rig.gateway.ask(b"GET", b"/v1/models", body=None, headers=key)
    assert [model["id"] for model in listed.json()["data"]] == ["SECOND", "fast"]
    assert b"first" not in listed.data
    for name in ("fast", "f-1", "stranger"):
        assert (await rig.gateway.ask(body=chat(name), headers=[(b"x-api-key", b"sk-no")])).status == 401
    assert rig.calls() == {"second": ["SECOND"]}


async def test_g15_a_list_alias_is_listed_once_with_the_smallest_context_length(serve: Serve) -> None:
    rig = await trio(serve)
    for name, context in (("second", 8192), ("early", 4096)):
        rig.backends[name].documents["/v1/models"] = {
            "data": [{"id": name.upper(), "max_model_len": context}]
        }
    await rig.set_healthy(second=True, early=True)
    await rig.shows_context({"SECOND": 8192, "EARLY": 4096})
    (fast,) = [model for model in (await rig.gateway.get_json("/v1/models"))["data"] if "f" in model["id"]]
    assert (fast["id"], fast["context_length"], fast["noctaya"]["state"]) == ("fast", 4096, "ready")
    assert fast["noctaya"]["targets"] == ["default/first", "default/second", "default/early"]
    assert await rig.gateway.get_json("/v1/models/f-1") == fast | {"id": "f-1"}


async def test_g14_an_adapter_is_asked_for_behind_the_main_model(serve: Serve) -> None:
    rig = serve()
    await rig.add("sg", models=["Org/A", "sql"], aliases=["claude-*"], adapterSeparator=":")
    await rig.gateway.start()
    await rig.set_healthy(sg=True)
    for name in ("sql", "Org/A:sql", "claude-opus", "sg:latest"):
        assert (await rig.gateway.ask(body=chat(name))).json()["model"] == name
    assert rig.calls() == {"sg": ["Org/A:sql", "Org/A:sql", "Org/A", "Org/A"]}


@pytest.mark.parametrize("name", ["any", "a-longer-alias"])
@pytest.mark.usefixtures("patient_reads")
async def test_g14_a_held_request_gets_the_name_in_the_engines_list(serve: Serve, name: str) -> None:
    rig = serve()
    backend = await rig.add("any", healthy=False, aliases=["a-longer-alias"], probeRise=5)
    backend.documents["/v1/models"] = {"data": [{"id": "/models/x"}]}
    await rig.gateway.start()
    async with connected(rig.gateway.port) as client:
        client.request(body=chat(name))
        await rig.shows("any", pending=1)
        backend.set_healthy(True)
        assert (await client.reply()).json()["model"] == name
    assert rig.calls() == {"any": ["/models/x"]}


@pytest.mark.parametrize(
    ("asked", "sent"), [("any", "new"), ("old", "old"), ("alias", "new"), ("lora", "lora")]
)
async def test_g14_a_held_request_follows_a_change_of_the_engines_names(
    serve: Serve, asked: str, sent: str
) -> None:
    rig = serve()
    backend = await rig.add("any", healthy=False, models=["old", "lora"], aliases=["alias"])
    await rig.gateway.start()
    async with connected(rig.gateway.port) as client:
        client.request(body=chat(asked))
        await rig.shows("any", pending=1)
        rig.describe("any", models=["new", "lora"])
        await rig.shows_context({"new": None})
        backend.set_healthy(True)
        assert (await client.reply()).json()["model"] == asked
    assert rig.calls() == {"any": [sent]}

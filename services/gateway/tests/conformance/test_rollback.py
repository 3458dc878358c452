"""A gateway for one service keeps its waiting requests while one revision of the engine replaces another."""

from __future__ import annotations

import json
from pathlib import Path

from noctaya_kit import eventually

from .conftest import COLD, Backends, Start
from .test_asleep import put


def engine(model: str, *aliases: str, **settings: str) -> str:
    return json.dumps({"models": [model], "aliases": aliases, "settings": settings})


async def test_held_requests_go_to_the_address_and_name_of_the_revision_that_comes_back(
    start: Start, backends: Backends, tmp_path: Path
) -> None:
    file = tmp_path / "engine"
    keys = tmp_path / "keys"
    keys.write_text("a-key-that-is-long-enough")
    put(file, engine("new", "old", healthPath="/new-health"))
    rig = await start(
        healthy=False, NOCTAYA_ENGINE_FILE=str(file), NOCTAYA_CLIENT_API_KEY_FILE=str(keys), **COLD
    )
    clients = {name: await rig.gateway.client() for name in ("old", "new")}
    for name, client in clients.items():
        body = json.dumps({"model": name, "messages": []}).encode()
        client.request(body=body, headers=[(b"authorization", b"Bearer " + keys.read_bytes())])
    await rig.holds(2)

    put(file, engine("old", engineRoom="many"))
    await eventually(lambda: any("invalid engine file" in str(line) for line in rig.gateway.lines))
    good = backends()
    await good.start()
    put(file, engine("old", "new", backendEndpoints=good.url.removeprefix("http://"), clientApiKeyFile=""))

    for client in clients.values():
        assert (await client.reply()).status == 200
    assert [json.loads(call.data)["model"] for call in good.calls] == ["old", "old"]
    assert not rig.backend.calls
    keyless = await rig.gateway.client()
    keyless.request()
    assert (await keyless.reply()).status == 401

"""A replica that stops answering, beside a fallback, standby and saved conversations."""

from __future__ import annotations

import asyncio
import json
from pathlib import Path

from noctaya_kit import eventually

from .conftest import Start, Supervisors
from .harness.backend import FakeBackend, hold
from .harness.pairs import Pair, marks
from .harness.services import name_model
from .test_asleep import put
from .test_g13_turns import send
from .test_g24_proof import CHAT, fail, held_probe, posts
from .test_prompt_cache import ALICE, Llama


def close(folder: Path, backend: FakeBackend) -> None:
    put(folder / "running-probe", json.dumps({"closed": {backend.endpoint: "case", "no port": "other"}}))


async def test_g22_the_fallback_answers_only_while_the_replica_is_closed(two: Pair, tmp_path: Path) -> None:
    await two.start(awake=True, runningReplicasFile=str(tmp_path / "running"))
    two.engine.script = fail
    two.engine.documents[CHAT] = hold
    assert [(await two.ask()).status for _ in range(4)] == [500] * 4
    probe = await held_probe(two.engine)
    assert not two.other.calls

    close(tmp_path, two.engine)
    await two.rig.shows(two.model, ready_endpoints=0, can_examine=True)
    assert marks(await two.ask())[1:] == (two.spare, "failing")
    two.engine.script = name_model
    probe.reply()
    await two.rig.shows(two.model, ready_endpoints=1, demand=0, failing=())
    assert marks(await two.ask())[1] == two.model
    assert (await two.usage(two.model)).total.requests == len(two.engine.calls) == 5


async def test_g22_a_closed_replica_on_standby_is_probed_once_a_client_wakes_it(
    start: Start, supervisors: Supervisors, tmp_path: Path
) -> None:
    supervisor = supervisors()
    rig = await start(
        healthy=False,
        NOCTAYA_STANDBY_PORT=str(supervisor.port),
        NOCTAYA_RUNNING_REPLICAS_FILE=str(tmp_path / "running"),
    )
    rig.backend.documents[CHAT] = hold
    close(tmp_path, rig.backend)
    assert (await rig.gateway.get_json("/noctaya/services"))["services"][0]["suspects"]
    await supervisor.confirmed(wanted=False)
    client = await send(rig)
    await supervisor.hears(wanted=True)
    assert not rig.backend.reads

    supervisor.wake()
    probe = await held_probe(rig.backend)
    assert not rig.backend.calls
    probe.reply()
    assert (await client.reply()).status == 200


async def test_g22_no_probe_goes_out_while_a_conversation_is_restored(two: Pair, tmp_path: Path) -> None:
    await two.start(awake=True, promptCacheDir=str(tmp_path), runningReplicasFile=str(tmp_path / "running"))
    llama = Llama(two, tmp_path)
    llama.start()
    await llama.reads(ALICE)
    await two.rig.set_healthy(**{two.model: False})
    await llama.restart()
    await two.rig.set_healthy(**{two.model: True})
    llama.disk_is_free.clear()
    reading = asyncio.create_task(llama.reads(ALICE))
    await eventually(lambda: "restore" in llama.actions)

    close(tmp_path, two.engine)
    await two.rig.shows(two.model, ready_endpoints=0)
    checks = len(two.engine.probes)
    await eventually(lambda: len(two.engine.probes) > checks + 1)
    assert all(call.head.target.startswith(b"/slots") for call in posts(two.engine))
    llama.disk_is_free.set()
    assert await reading == 0
    await two.rig.shows(two.model, ready_endpoints=1)


async def test_g22_the_prompt_cache_knows_which_used_slot_a_probe_may_take(two: Pair, tmp_path: Path) -> None:
    await two.start(promptCacheDir=str(tmp_path))
    two.engine.documents["/v1/models"] = {"data": [{"id": f"org/{two.model}", "owned_by": "llamacpp"}]}
    await two.rig.set_healthy(**{two.model: True})
    llama = Llama(two, tmp_path)
    llama.start(slots=2)
    await llama.reads(ALICE)
    await llama.reads("Title?")
    two.engine.reads.clear()
    two.engine.script = fail
    for _ in range(3):
        await two.ask()
    assert json.loads((await held_probe(two.engine)).data)["id_slot"] == 1

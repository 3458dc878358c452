"""Conversations come back after an engine's stop. The tests of real engines check the stand-in's habits."""

from __future__ import annotations

import asyncio
import json
import os
import time
from functools import partial
from pathlib import Path
from typing import Any

import pytest
import pytest_asyncio
from noctaya_api.messages.prompt_cache import EngineRecord

from .harness.backend import Call
from .harness.pairs import Pair
from .test_g23_line import send

ALICE, BOB = "Alice said. " * 400, "Bob replied. " * 400
MORE = "And then? " * 30


class Llama:
    """A llama-server without a host cache, and the run's part. A character is a token, and a byte on disk."""

    def __init__(self, two: Pair, root: Path) -> None:
        self.two, self.folder = two, root / "model" / "fingerprint.owner"
        self.record = root / f"{two.engine.endpoint.rpartition(':')[2]}.json"
        self.actions: list[str] = []
        self.tasks, self.token_ms = 0, 1.0
        self.listed_tasks = 0
        self.checkpoints = ""
        self.disk_is_free = asyncio.Event()
        self.disk_is_free.set()
        two.engine.script = self._answer
        two.engine.documents["/slots"] = self._list

    def start(self, slots: int = 1, budget: int = 1 << 20) -> None:
        self.slots: list[dict[str, Any]] = [{"id": n, "id_task": -1, "text": ""} for n in range(slots)]
        for slot in self.slots:
            for action in ("save", "restore"):
                route = f"/slots/{slot['id']}?action={action}"
                self.two.engine.documents[route] = partial(self._transfer, slot, action)
        process = str(self.tasks)
        record = EngineRecord(process=process, folder=self.folder, budget=budget, token_bytes=1, host_cache=0)
        self.record.write_text(record.model_dump_json())

    async def restart(self, **options: int) -> None:
        saving = self.record.with_suffix(".unsaved").rename(self.record.with_suffix(".saving"))
        await until(lambda: not saving.exists())
        self.start(**options)

    async def reads(self, text: str, **members: object) -> int:
        messages = [{"role": "user", "content": text}]
        body = json.dumps({"model": self.two.model, "messages": messages, **members})
        return json.loads((await self.two.ask(body=body.encode())).data)["timings"]["prompt_n"]

    def files(self) -> list[Path]:
        return list(self.folder.glob("*.slot"))

    async def _answer(self, call: Call) -> None:
        text = json.loads(call.data)["messages"][0]["content"]

        def common(slot: dict[str, Any]) -> int:
            return len(os.path.commonprefix([slot["text"], text]))  # noqa: RUF071  these are no paths

        slot = max(self.slots, key=lambda slot: (common(slot), -slot["id_task"]))
        cached, read = common(slot), len(text) - common(slot)
        self.tasks += 1
        slot.update(text=text, id_task=self.tasks, next_token=[{"n_decoded": 1}])
        details = {"cached_tokens": cached}
        usage = {"prompt_tokens": len(text), "completion_tokens": 1, "prompt_tokens_details": details}
        timings = {"cache_n": cached, "prompt_n": read, "prompt_ms": read * self.token_ms, "predicted_n": 1}
        call.reply(json.dumps({"usage": usage, "timings": timings}).encode())

    async def _list(self, call: Call) -> None:
        self.listed_tasks = self.tasks
        call.reply(json.dumps([slot | {"is_processing": False} for slot in self.slots]).encode())

    async def _transfer(self, slot: dict[str, Any], action: str, call: Call) -> None:
        self.actions.append(action)
        await self.disk_is_free.wait()
        file, answer = self.folder / json.loads(call.data)["filename"], {}
        if action == "save":
            answer = {
                "n_saved": len(slot["text"]),
                "n_written": file.write_text(slot["text"] + self.checkpoints),
            }
        else:
            slot["text"] = file.read_text()
        call.reply(json.dumps(answer | {"timings": {f"{action}_ms": 1.0}}).encode())


async def until(holds: Any) -> None:
    async with asyncio.timeout(30):
        while not holds():  # noqa: ASYNC110  files announce nothing
            await asyncio.sleep(0.01)


@pytest_asyncio.fixture(loop_scope="session")
async def llama(two: Pair, tmp_path: Path) -> Llama:
    await two.start(awake=True, promptCacheDir=str(tmp_path))
    engine = Llama(two, tmp_path)
    engine.start()
    return engine


@pytest.mark.parametrize("slots", [1, 4])
async def test_two_conversations_come_back_after_a_title(llama: Llama, slots: int) -> None:
    llama.start(slots)
    assert [await llama.reads(text) for text in (ALICE, BOB, "Title?")] == [len(ALICE), len(BOB), 6]
    await llama.restart(slots=slots)
    await llama.reads("Hello")
    assert llama.actions == ["save", "save"]
    assert [await llama.reads(text + MORE) for text in (ALICE, BOB)] == [len(MORE)] * 2


async def test_no_saved_conversation_reaches_an_engine_with_adapters(llama: Llama) -> None:
    await llama.reads(ALICE)
    await llama.restart()
    rig, model = llama.two.rig, llama.two.model
    llama.two.engine.documents["/lora-adapters"] = [{"id": 0, "path": "/sql-1/adapter.gguf", "scale": 0}]
    sql = {"name": "sql", "adapter": {"folders": ["sql-1"]}}
    rig.describe(model, aliases=["changed"], variants={"engine": "llamacpp", "variants": [sql]})
    await rig.shows(model, aliases=("changed",))
    assert await llama.reads(ALICE + MORE, model="sql") == len(ALICE + MORE)
    assert llama.actions == ["save"]


async def test_a_growing_conversation_is_saved_only_at_stops_and_keeps_one_file(llama: Llama) -> None:
    for turn in range(6):
        assert await llama.reads(ALICE + MORE * turn) == len(MORE if turn else ALICE)
        if turn in (2, 5):
            await llama.restart()
    assert llama.actions == ["save", "restore", "save"]
    await until(lambda: len(llama.files()) == 1)
    assert {file.stat().st_mode & 0o777 for file in llama.folder.iterdir()} == {0o600}


async def test_titles_cause_a_save_only_when_a_fifth_is_new(llama: Llama) -> None:
    llama.start(slots=2)
    for turn in range(7):
        await llama.reads(ALICE + MORE * turn)
        await llama.reads("Title?")
    assert llama.actions == ["save", "save"]


async def test_the_budget_keeps_the_latest_conversation(llama: Llama) -> None:
    earlier = llama.folder.with_name("earlier.owner") / "chat.slot"
    foreign = llama.folder.with_name("fingerprint.other") / "chat.slot"
    for file in (earlier, foreign):
        file.parent.mkdir(parents=True)
        file.write_bytes(bytes(7000))
        file.with_suffix(".json").write_text("{}")
    llama.start(slots=2, budget=7000)
    for text in (ALICE, BOB):
        await llama.reads(text)
    await llama.restart()
    assert [file.read_text() for file in llama.files()] == [BOB]
    assert not earlier.exists()
    assert foreign.exists()


@pytest.mark.parametrize(
    ("text", "token_ms", "budget"),
    [(MORE, 1, 1 << 20), (ALICE, 1e-7, 1 << 20), (ALICE, 1, 100)],
    ids=["short", "read fast", "too large"],
)
async def test_what_does_not_pay_is_not_saved(llama: Llama, text: str, token_ms: float, budget: int) -> None:
    llama.token_ms = token_ms
    llama.start(budget=budget)
    await llama.reads(text)
    await llama.restart()
    assert llama.actions == []


@pytest.mark.parametrize(
    "spoil", [partial(os.truncate, length=9), partial(os.utime, times=(0, 0)), os.unlink]
)
async def test_a_cut_expired_or_deleted_file_costs_the_reading(llama: Llama, spoil: Any) -> None:
    await llama.reads(ALICE)
    await llama.restart()
    spoil(*llama.files())
    assert await llama.reads(ALICE) == len(ALICE)


async def test_a_file_beyond_the_budget_is_written_once_and_pushes_out_nothing(llama: Llama) -> None:
    await llama.reads(ALICE)
    await llama.restart(slots=2, budget=20_000)
    llama.checkpoints = "." * 20_000
    for text in (BOB, "Title?", "Title?"):
        await llama.reads(text)
    await llama.restart()
    assert llama.actions == ["save", "save"]
    assert "has no room" in (await llama.two.rig.services())[llama.two.model].prompt_cache_problem
    assert await llama.reads(ALICE) == 0


async def test_a_slot_that_the_engine_has_emptied_keeps_its_earlier_file(llama: Llama) -> None:
    await llama.reads(BOB)
    await llama.restart(slots=2, budget=12_000)
    os.utime(*llama.files(), times=(time.time() - 60,) * 2)  # two quick saves may get the same time
    for text in (ALICE, ALICE + MORE):
        await llama.reads(text)
        await until(lambda: llama.listed_tasks == llama.tasks)
        await llama.reads("Title?")
    llama.slots[0]["text"] = ""
    await llama.restart()
    assert await llama.reads(ALICE + MORE) == len(MORE)


@pytest.mark.parametrize("other", [BOB, "Title?"], ids=["conversation", "title"])
async def test_overlapping_turns_that_were_taken_for_each_other_come_back(llama: Llama, other: str) -> None:
    llama.start(slots=2)
    for text in (ALICE, other, other + MORE, ALICE + MORE):
        await llama.reads(text)
    first, second = llama.slots
    first["text"], second["text"] = second["text"], first["text"]
    await llama.restart(slots=2)
    assert await llama.reads(ALICE + MORE) == 0
    assert other != BOB or await llama.reads(BOB + MORE) == 0


async def test_a_save_goes_on_when_its_client_leaves(llama: Llama) -> None:
    await llama.reads(ALICE)
    llama.disk_is_free.clear()
    (client,) = await send(llama.two, "titles", "title")
    await until(lambda: llama.actions)
    client.wire.close()
    await llama.two.rig.shows(llama.two.model, pending=0)
    llama.disk_is_free.set()
    await llama.restart()
    assert (await llama.reads(ALICE), len(llama.two.engine.calls)) == (0, 2)


async def test_nothing_is_saved_after_a_client_has_scaled_an_adapter(llama: Llama) -> None:
    llama.two.engine.documents["/lora-adapters"] = [{"id": 0, "scale": 1.0}]
    await llama.reads(ALICE, lora=[{"id": 0, "scale": 0.5}])
    await llama.reads(BOB)
    await llama.restart()
    assert llama.actions == []


@pytest.mark.parametrize("path", [b"/slots/0", b"/%73lots/0", b"/api//slots/0/", b"/slots%2f0"])
async def test_no_client_reaches_a_file(llama: Llama, path: bytes) -> None:
    reply = await llama.two.ask(target=path + b"?action=restore")
    assert (reply.status, llama.two.engine.calls) == (403, [])


async def test_the_list_of_services_has_the_cost_and_why_nothing_was_saved(llama: Llama) -> None:
    llama.start(budget=100)
    await llama.reads(
        "", messages=[{"role": "user", "content": ALICE}, {"role": "assistant", "content": "Yes"}]
    )
    await llama.restart()
    listed = (await llama.two.rig.services())[llama.two.model]
    assert listed.resumed is not None
    assert listed.resumed.read_tokens == len(ALICE)
    assert "has no room" in listed.prompt_cache_problem

"""Where each engine's room comes from, and when a replica is asked."""

from __future__ import annotations

import asyncio
import json
import logging
from collections.abc import AsyncIterator
from dataclasses import replace
from typing import Any

import pytest
from noctaya_gateway.backends.balancer import Address, Balancer
from noctaya_gateway.backends.json_client import Unreadable
from noctaya_gateway.catalogue.entries import Catalogue, Entry
from noctaya_gateway.catalogue.model_list import ModelList
from noctaya_gateway.engines import room_reader
from noctaya_gateway.engines.room_reader import RoomReader, Source, llamacpp_slots, sglang_slots, source_of
from noctaya_gateway.line.shared_context import SharedContext
from noctaya_kit import eventually
from noctaya_service.process.supervisor import Supervisor

A, B = Address("a", 1), Address("b", 1)
FULL_CACHE = b"vllm:num_requests_running 9\nvllm:num_requests_waiting 5\nvllm:kv_cache_usage_perc 0.95\n"
EFFECTIVE = "effective_max_running_requests_per_dp"


class Rig:
    """A reader, with the room and the engines around it."""

    def __init__(self) -> None:
        self.source = Source("llamacpp", 0)
        self.bodies = {"/props": b'{"total_slots": 4}', "/metrics": FULL_CACHE}
        self.limits: dict[Address, int | None] = {}
        self.reads: list[str] = []
        self.running = 0
        self.looks = 0
        self.balancer = Balancer()
        self.balancer.set_addresses([A, B])
        self.contexts: dict[Address, SharedContext] = {}
        self.reader = RoomReader(
            self, balancer=self.balancer, source=self._source, read=self._read, supervisor=Supervisor()
        )

    def set_limit(self, address: Address, limit: int | None) -> None:
        self.limits[address] = limit

    def running_at(self, address: Address) -> int:
        return self.running

    async def start(self, address: Address = A) -> None:
        await self.reader.before_ready(address)
        self.balancer.mark(address, ready=True)

    async def let_it_look(self) -> None:
        enough = self.looks + 20
        await eventually(lambda: self.looks > enough)

    def _source(self) -> Source:
        self.looks += 1
        return self.source

    async def _read(self, address: Address, path: str) -> bytes:
        self.reads.append(path)
        await asyncio.sleep(0)
        if path not in self.bodies:
            raise Unreadable(f"{path}: status 404")
        return self.bodies[path]


@pytest.fixture
async def rig(monkeypatch: pytest.MonkeyPatch) -> AsyncIterator[Rig]:
    monkeypatch.setattr(room_reader, "INTERVAL", 0.001)
    monkeypatch.setattr(room_reader, "SHORTEST_INTERVAL", 30)
    rig = Rig()
    yield rig
    await rig.reader.close()


def has_task() -> bool:
    return any(task.get_name().startswith("room ") for task in asyncio.all_tasks())


@pytest.mark.parametrize("slots", [0, -1, True, "4", 4.5, None, 1 << 40])
def test_slots_that_make_no_sense_are_refused(slots: object) -> None:
    with pytest.raises(ValueError, match="total_slots"):
        llamacpp_slots(json.dumps({"total_slots": slots}).encode())


@pytest.mark.parametrize(
    ("info", "slots"),
    [
        ({"max_running_requests": None, "internal_states": [{EFFECTIVE: 48}, {EFFECTIVE: 48}]}, 96),
        ({"max_running_requests": 500, "internal_states": [{EFFECTIVE: 48}]}, 48),
    ],
)
def test_sglang_has_the_slots_of_all_its_ranks(info: dict[str, Any], slots: int) -> None:
    assert sglang_slots(json.dumps(info).encode()) == slots


def test_ollama_has_no_limit_with_several_models() -> None:
    def entry(size: str) -> Entry:
        return Entry({"owned_by": "library"}, tag={"details": {"parameter_size": size}})

    models = ModelList(created=0)
    copies = Catalogue({"a:1": entry("1B"), "b:1": entry("1B")}, ollama_version="0.24.0")
    models.learn(copies)
    assert source_of(models, 2) == Source("ollama", 2)
    models.learn(replace(copies, entries={"a:1": entry("1B"), "b:1": entry("8B")}))
    assert source_of(models, 2) == Source("ollama", 0)


@pytest.mark.parametrize(
    ("family", "capability", "room"),
    [("llama", "completion", 4), ("qwen35", "completion", 1), ("bert", "embedding", 1)],
)
def test_ollama_gives_some_models_one_slot(family: str, capability: str, room: int) -> None:
    shown = json.dumps({"details": {"family": family}, "capabilities": [capability]})
    models = ModelList(created=0)
    models.learn(Catalogue({"a:1": Entry(shown=shown)}, ollama_version="0.24.0"))
    assert source_of(models, 4) == Source("ollama", room)


def test_the_rust_front_end_is_vllm() -> None:
    models = ModelList(created=0)
    models.learn(Catalogue({"a": Entry({"owned_by": "vllm-frontend-rs"})}))
    assert source_of(models, 64) == Source("vllm", 64)


@pytest.mark.parametrize(
    ("engine", "stated", "limit"),
    [("vllm", 64, 64), ("vllm", 0, 1024), ("ollama", 2, 2), ("ollama", 0, None), ("tgi", 8, None)],
)
async def test_an_idle_replica_is_not_asked(rig: Rig, engine: str, stated: int, limit: int | None) -> None:
    rig.source = Source(engine, stated)
    await rig.start()
    assert rig.limits.get(A) == limit
    await rig.let_it_look()
    assert rig.reads == []


async def test_each_replica_is_asked_once_before_it_is_ready_and_forgotten_when_it_goes(rig: Rig) -> None:
    await rig.start(A)
    rig.bodies["/props"] = b'{"total_slots": 2}'
    await rig.start(B)
    assert rig.limits == {A: 4, B: 2}
    rig.running = 4
    await rig.let_it_look()
    assert rig.reads == ["/props", "/props"]
    rig.balancer.set_addresses([B])
    assert rig.limits == {A: None, B: 2}


@pytest.mark.parametrize("body", [b'{"api_key": "secret"}', b'{"api_key": "secret', b'["secret"]'])
async def test_a_failed_read_sets_no_limit_and_is_repeated(
    rig: Rig, caplog: pytest.LogCaptureFixture, body: bytes
) -> None:
    caplog.set_level(logging.INFO)
    rig.source, rig.bodies["/server_info"] = Source("sglang", 0), body
    await rig.start()
    await eventually(lambda: len(rig.reads) == room_reader.IDLE_ATTEMPTS)
    await rig.let_it_look()
    assert (len(rig.reads), rig.limits) == (room_reader.IDLE_ATTEMPTS, {})
    (record,) = caplog.records
    assert "secret" not in str(vars(record))
    rig.running, rig.bodies["/server_info"] = 2, json.dumps({"internal_states": [{EFFECTIVE: 7}]}).encode()
    await eventually(lambda: rig.limits == {A: 7})


@pytest.mark.parametrize(("stated", "limit"), [(64, 64), (0, None)])
async def test_vllm_without_metrics_has_only_its_stated_limit(
    rig: Rig, stated: int, limit: int | None
) -> None:
    rig.source, rig.running = Source("vllm", stated), 14
    await rig.start()
    await eventually(lambda: rig.limits == {A: 12})
    del rig.bodies["/metrics"]
    await eventually(lambda: rig.limits == {A: limit})


async def test_a_sleeping_engine_has_no_task_and_is_followed_again_after_standby(rig: Rig) -> None:
    rig.source = Source("vllm", 64)
    await rig.start()
    assert has_task()
    rig.balancer.mark(A, ready=False)
    await eventually(lambda: not has_task())
    rig.running = 14
    rig.balancer.mark(A, ready=True)
    await eventually(lambda: rig.limits == {A: 12})
    rig.running = 0
    await eventually(lambda: rig.limits == {A: 64})

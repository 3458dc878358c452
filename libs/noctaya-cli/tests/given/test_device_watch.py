"""A run reads the accelerators again before a start."""

import asyncio
import os
import sys
from collections.abc import AsyncIterator, Awaitable, Callable
from dataclasses import replace

import httpx
import pytest
from noctaya_api.messages.turns import Activity
from noctaya_api.v1alpha1.vendor import Vendor
from noctaya_cli.fit.size import Memory
from noctaya_cli.local.journal.events import EventLog
from noctaya_cli.local.replicas.accelerators import Accelerators
from noctaya_cli.local.scaling.rotation import Rotation
from noctaya_cli.local.session import cancel
from noctaya_cli.local.start import device_watch
from noctaya_cli.local.start.preparation import on_hardware
from noctaya_cli.machine import hardware
from noctaya_cli.machine.hardware import detect_hardware
from noctaya_kit import eventually

from ..running import Run, ask
from .conftest import Host
from .test_builds import asked, llama
from .test_models_file import Followed
from .test_settings import CHAT, GIB, cards, checkpoint

TWO = "models: {a: large, b: large}"


class Watched(Rotation):
    """A rotation whose services are only names. `start` is a request for one of them."""

    def __init__(self, run: Followed) -> None:
        async def activity() -> dict[str, Activity]:
            return {}

        accelerators = Accelerators(
            run.options.accelerators or 1, environment={}, devices=run.options.devices
        )
        super().__init__(accelerators, activity=activity, events=EventLog(), capacity=run.options.capacity)
        self.replicas, self.askers = dict[str, str](), set[str]()
        self.watch = device_watch.DeviceWatch(self, run.reloader, recounted=lambda _: None)

    def running(self) -> dict[str, str]:
        return self.replicas

    def asking(self, activity: object) -> set[str]:
        return self.askers

    async def start(self, name: str) -> None:
        for askers in ({name}, set[str]()):
            self.askers = askers
            await self.watch.before_decision({})


Begin = Callable[..., Awaitable[tuple[Followed, Watched]]]


@pytest.fixture
async def begin(host: Host, monkeypatch: pytest.MonkeyPatch) -> AsyncIterator[Begin]:
    monkeypatch.setattr(device_watch, "FRESH", 0)
    host.install("vllm")
    checkpoint(host, "large", 7, max_position_embeddings=32_768)
    tasks = []

    async def started(models: str = TWO) -> tuple[Followed, Watched]:
        rotation = Watched(run := Followed(host, models))
        tasks.append(asyncio.create_task(rotation.watch.run()))
        return run, rotation

    yield started
    for task in tasks:
        await cancel(task)


def card_with_free(host: Host, mebibytes: int) -> None:
    cards(host, 24_564)
    tool = host.folder / "bin/nvidia-smi"
    tool.write_text(
        tool.read_text().replace("s/memory.(total|free)/", f"s/memory.free/{mebibytes}/; s/memory.total/")
    )


async def test_a_late_driver_changes_the_plans_and_the_count_but_no_running_model(
    host: Host, begin: Begin
) -> None:
    run, rotation = await begin()
    before, rotation.replicas = run["a"].engine, {"a": Vendor.CPU}
    cards(host, 24_564, 24_564)
    await rotation.start("b")
    assert (run["a"].engine, run["b"].turns.vendor) == (before, Vendor.NVIDIA)
    assert (rotation.limits.count, rotation.accelerators.free, len(rotation.limits.capacity.devices)) == (
        2,
        2,
        2,
    )
    rotation.replicas = {}
    await rotation.start("a")
    assert run["a"].turns.vendor == Vendor.NVIDIA


async def test_a_finished_game_gives_the_next_start_a_longer_context(host: Host, begin: Begin) -> None:
    card_with_free(host, 11_500)
    run, rotation = await begin()
    before = run.options.models[0].placement.fit.context
    await rotation.start("a")
    assert run.applied_at == []
    card_with_free(host, 24_000)
    await rotation.start("a")
    assert before < run.options.models[0].placement.fit.context


async def test_the_runs_own_engine_does_not_pass_for_another_program(host: Host, begin: Begin) -> None:
    card_with_free(host, 20_000)
    run, rotation = await begin()
    rotation.replicas = {"a": Vendor.NVIDIA}
    card_with_free(host, 9_000)
    await rotation.start("b")
    assert run.applied_at == []
    # The watch of the memory has seen the other program end.
    freed = (Memory(total=24_564 << 20, foreign=GIB // 2),)
    rotation.set_capacity(replace(rotation.limits.capacity, devices=freed))
    await rotation.start("b")
    assert run.options.models[1].alone.pool.cards[0].free_memory == freed[0].usable


async def test_a_tool_that_fails_once_takes_no_card_away(host: Host, begin: Begin) -> None:
    card_with_free(host, 20_000)
    run, rotation = await begin()
    host.install("nvidia-smi", script="exit 9")
    await rotation.start("a")
    assert run.applied_at == []


async def test_a_model_that_keeps_its_plan_is_not_left_out(host: Host, begin: Begin) -> None:
    card_with_free(host, 20_000)
    run, _ = await begin()
    cards(host, 4096)
    after = on_hardware(run.options, detect_hardware({"PATH": host.path}), running=())
    assert (after.models, after.left_out) == (run.options.models, {})


async def test_no_tool_is_asked_while_the_runs_engines_hold_the_card(host: Host, begin: Begin) -> None:
    card_with_free(host, 20_000)
    _, rotation = await begin()
    rotation.replicas = {"a": Vendor.NVIDIA}
    host.install("nvidia-smi", script=f"echo > {host.folder}/asked")
    await rotation.start("b")
    assert not (host.folder / "asked").exists()


async def test_a_tool_that_hangs_delays_only_one_start(begin: Begin, monkeypatch: pytest.MonkeyPatch) -> None:
    _, rotation = await begin()
    monkeypatch.setattr(rotation.watch, "_read", asyncio.Event().wait)
    monkeypatch.setattr(device_watch, "TIMEOUT", 0.01)
    waited = []
    for name in "ab":
        rotation.askers = {name}
        waited.append(await rotation.watch.before_decision({}))
    assert waited == [True, False]


async def test_a_start_takes_the_program_that_has_replaced_its_engine(host: Host, begin: Begin) -> None:
    host.write("a.gguf", CHAT)
    llama(host)
    run, rotation = await begin("models: {a: a.gguf, b: a.gguf}")
    rotation.replicas = {"b": Vendor.CPU}
    for old, new in (("llama-server", "llama"), ("llama", "llama-server")):
        (host.folder / "bin" / old).unlink()
        llama(host, name=new)
        await rotation.start("a")
        assert run["a"].container.command[0] == new
        rotation.replicas = {}
    await rotation.start("a")
    assert len(run.applied_at) == 2


async def test_a_start_on_cpus_asks_the_engine_only_after_a_device_has_appeared(
    host: Host, begin: Begin, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(hardware, "DEVICE_FILES", (f"{host.folder}/renderD*",))
    host.write("a.gguf", CHAT)
    llama(host)
    _, rotation = await begin("models: {a: a.gguf}")
    asked(host)
    await rotation.start("a")
    assert asked(host) == []
    host.write("renderD128")
    for questions in (["--list-devices"], []):
        await rotation.start("a")
        assert asked(host) == questions


@pytest.mark.slow
async def test_the_first_request_after_a_late_driver_is_answered_on_the_card(
    run: Run, client: httpx.AsyncClient, monkeypatch: pytest.MonkeyPatch
) -> None:
    host = Host(run.directory)
    stub = f'exec "{sys.executable}" -m noctaya_model_stub --host 127.0.0.1 --port $PORT --stub-token-count 1'
    record = f'echo "card=$CUDA_VISIBLE_DEVICES" >> {host.folder}/starts'
    host.install("llama-server", script=f'[ "$1" = --version ] || {{ {record}; {stub}; }}')
    host.install("nvidia-smi", script="exit 9")
    host.write("chat.gguf", CHAT)
    monkeypatch.setenv("PATH", host.path, prepend=os.pathsep)
    run.manifests = "models: {chat: chat.gguf}"
    await run.start("--host-memory", "64Gi")
    url = (await eventually(lambda: run.events("address")))[0]["url"]
    cards(host, 24_564)
    assert (await ask(client, url, "chat")).is_success
    assert (host.folder / "starts").read_text().split() == ["card=0"]

"""A replica's record and its save before a stop, on a fake clock. The tests act as the gateway."""

import asyncio
import threading
from collections.abc import AsyncIterator, Callable
from dataclasses import replace
from pathlib import Path

import pytest
from noctaya_api.messages.prompt_cache import SAVE_SECONDS, EngineRecord
from noctaya_cli.local.apply import cache_exchange as exchange
from noctaya_cli.local.apply.cache_exchange import Exchange, sweep_regularly
from noctaya_cli.local.facts.ending import Exit
from noctaya_cli.local.journal.changes import Changes
from noctaya_cli.local.journal.events import EventLog
from noctaya_cli.local.plan.service_plan import DiskCache
from noctaya_cli.local.prompt_cache import folders
from noctaya_cli.local.replicas.replica import Replica
from noctaya_kit.simulation.fakes import FakeMachine
from noctaya_service.process.threads import in_daemon_thread

from ..given.conftest import Host
from ..test_replica import PLAN
from .test_folders import left, save
from .test_support import planned

pytestmark = pytest.mark.looptime
CACHE = DiskCache(owner="mine", budget=1000, is_used=True)
RECORD, UNSAVED, SAVING = (Path(f"a.prompt-cache/20001.{each}") for each in ("json", "unsaved", "saving"))


class Engine:
    def __init__(self, host: Host) -> None:
        self.machine, self.notes = FakeMachine(), list[str]()
        self.exchange = Exchange("a", host.folder, CACHE, lambda: 1, self.notes.append)
        command = (str(host.write("llama-server")), "-m", str(host.write("a.gguf")))
        self.replica = Replica(
            replace(PLAN, command=command, saves_slots=True),
            name="a-1",
            port=20001,
            host=replace(self.machine.host(), saver=self.exchange),
            changed=lambda: None,
        )
        self.task = asyncio.create_task(self.replica.run())

    async def load(self) -> None:
        await asyncio.sleep(1)
        assert not self.replica.routable
        self.machine.children[-1].healthy = True
        await asyncio.sleep(1)
        assert self.replica.routable


@pytest.fixture(autouse=True)
def no_threads(monkeypatch: pytest.MonkeyPatch) -> None:
    """The fake clock does not wait for a thread."""

    async def call(function: Callable[..., object], *arguments: object) -> object:
        return function(*arguments)

    monkeypatch.setattr(exchange, "in_daemon_thread", call)


@pytest.fixture
async def engine(host: Host) -> AsyncIterator[Engine]:
    yield (made := Engine(host))
    made.replica.kill()
    await made.task


def record() -> EngineRecord:
    return EngineRecord.model_validate_json(RECORD.read_bytes())


async def test_each_process_has_the_folder_of_its_files(engine: Engine, host: Host) -> None:
    await engine.load()
    first = record()
    assert {each.stat().st_mode & 0o777 for each in (first.folder, first.folder.parent)} == {0o700}
    engine.exchange.update(replace(CACHE, budget=5))
    assert record() == first.model_copy(update={"budget": 5})
    host.write("a.gguf", b"other weights")
    engine.machine.children[0].exit(Exit(code=1))
    await engine.load()
    assert record().folder != first.folder
    assert record().process != first.process


async def test_weights_that_change_during_the_start_get_no_cache(engine: Engine, host: Host) -> None:
    await asyncio.sleep(1)
    host.write("a.gguf", b"other weights")
    await engine.load()
    assert not RECORD.exists()
    assert "changed during the start" in engine.notes[0]


async def test_a_new_budget_does_not_bring_back_a_deleted_record(engine: Engine) -> None:
    await engine.load()
    RECORD.unlink()
    engine.exchange.update(replace(CACHE, budget=5))
    assert not RECORD.exists()


@pytest.mark.looptime(False)
@pytest.mark.parametrize("step", ["create", "lock", "sweep"])
async def test_a_disk_that_hangs_can_block_neither_the_loop_nor_the_exit(
    host: Host, monkeypatch: pytest.MonkeyPatch, step: str
) -> None:
    def fail(*_: object) -> None:
        raise RuntimeError(f"daemon: {threading.current_thread().daemon}")

    monkeypatch.setattr(exchange, "in_daemon_thread", in_daemon_thread)
    monkeypatch.setattr(folders, step, fail)
    saver = Exchange("a", host.folder, CACHE, lambda: 1, print)
    plan = replace(PLAN, command=(str(host.write("llama-server")),))
    with pytest.raises(RuntimeError, match="daemon: True"):
        await (
            sweep_regularly(list, Changes(EventLog())) if step == "sweep" else saver.prepare(20001, plan, {})
        )


async def test_it_runs_without_a_folder(engine: Engine) -> None:
    await engine.load()
    folders.root_folder().rename("moved")
    folders.root_folder().touch()
    engine.machine.children[0].exit(Exit(code=1))
    await engine.load()
    assert not RECORD.exists()
    assert str(folders.root_folder()) in engine.notes[0]


@pytest.mark.parametrize("end", ["saved", "deadline", "kill", "no gateway", "dropped"])
async def test_the_save_comes_between_drain_and_signal(engine: Engine, end: str) -> None:
    await engine.load()
    UNSAVED.touch()
    engine.machine.idle.clear()
    engine.replica.stop()
    await asyncio.sleep(20)
    assert not SAVING.exists()
    engine.machine.idle.set()
    await asyncio.sleep(SAVE_SECONDS - 2)
    assert SAVING.exists()
    assert not engine.machine.children[0].signals
    match end:
        case "saved":
            SAVING.unlink()
        case "deadline":
            await asyncio.sleep(2)
        case "kill":
            engine.replica.kill()
        case "no gateway":
            engine.exchange.gateway_pid = lambda: None
        case "dropped":
            engine.exchange.update(DiskCache())
    await asyncio.wait_for(engine.task, 1)
    assert not list(RECORD.parent.iterdir())


@pytest.mark.parametrize("first", ["first.yaml", "a.gguf"])
@pytest.mark.parametrize("second", ["models.yaml", "a.gguf"])
async def test_a_run_leaves_the_files_of_another_runs_model(host: Host, first: str, second: str) -> None:
    planned(host, "")
    host.write("first.yaml", b"models: {a: a.gguf}")
    (saving,) = host.plans(first, prompt_cache_disk="1Gi")
    (folders.create("a", "engine", saving.prompt_cache.owner) / "chat.slot").touch()
    save("a", "expired", hours=25)
    plans = host.plans(second)
    sweeping = asyncio.create_task(sweep_regularly(lambda: plans, Changes(EventLog())))
    await asyncio.sleep(2)
    sweeping.cancel()
    assert left() == {"chat"}


async def test_a_dropped_setting_deletes_the_files(host: Host, engine: Engine) -> None:
    await engine.load()
    plans = [planned(host, "promptCacheDisk: 1Gi")]
    save("a", "chat")
    events = EventLog()
    sweeping = asyncio.create_task(sweep_regularly(lambda: plans, Changes(events)))
    await asyncio.sleep(2)
    assert left()
    plans = [planned(host, "")]
    events.changed()
    engine.exchange.update(DiskCache())
    await asyncio.sleep(2)
    assert not left()
    sweeping.cancel()

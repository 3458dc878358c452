"""The numbers of a gateway with several services, from a server that says what a gateway says."""

import asyncio
import json
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import dataclass, replace
from pathlib import Path
from unittest.mock import Mock

import httpx
import pytest
from noctaya_api.gateway_services import ListedRemote, ListedService, RequestNote, ServiceList, ServiceState
from noctaya_cli.local.directory.machine import Machine
from noctaya_cli.local.facts.ending import Exit
from noctaya_cli.local.facts.facts import GatewayFacts
from noctaya_cli.local.gateway.process import Documents, Gateway, make_gateway
from noctaya_cli.local.journal.events import Event, EventKind, EventLog
from noctaya_cli.local.journal.timeline import TimelineRecorder
from noctaya_cli.local.judge.trouble import find_trouble
from noctaya_cli.local.observe.gateway_watch import GatewayWatch
from noctaya_cli.local.plan.gateway_plan import Route, plan_gateway
from noctaya_cli.local.plan.ports import PortPool, PortUnavailable
from noctaya_cli.local.plan.service_plan import ContainerPlan
from noctaya_cli.local.replicas.replica import Replica
from noctaya_kit import eventually
from noctaya_kit.listener import stream_server
from noctaya_kit.ports import closed_port
from noctaya_kit.simulation.fakes import FakeMachine

from .look.facts import facts_with
from .test_machine import service_plan


@dataclass
class Told:
    """What the server answers, and how often it was asked for what."""

    body: bytes
    asked: list[str]
    port: int = 0


@asynccontextmanager
async def answering(body: bytes) -> AsyncIterator[Told]:
    told = Told(body, [])

    async def answer(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        head = await reader.readuntil(b"\r\n\r\n")
        told.asked.append(head.split()[1].decode())
        writer.write(b"HTTP/1.1 200 OK\r\nconnection: close\r\ncontent-length: %d\r\n\r\n" % len(told.body))
        writer.write(told.body)
        await writer.drain()

    async with stream_server(answer) as told.port:
        yield told


def machine(directory: Path) -> Machine:
    fakes = FakeMachine()
    return Machine(
        spawn=fakes.spawn,
        attempt=fakes.attempt,
        environment={},
        ports=PortPool(),
        directory=directory,
        gateway_program=Path("gateway"),
        gateway_overrides={},
    )


def gateway(port: int, directory: Path, events: EventLog | None = None) -> Gateway:
    return Gateway(
        ContainerPlan(command=("gateway",), container_port=port),
        address=f"http://127.0.0.1:{port}",
        scaler_port=1,
        documents=Documents(directory, overrides={}),
        machine=machine(directory),
        events=events or EventLog(),
    )


def test_documents_follow_the_services_and_a_failed_write_is_made_up_for(tmp_path: Path) -> None:
    documents = Documents(tmp_path, overrides={})
    one, two = (Route(plan=service_plan(tmp_path, name)) for name in ("one", "two"))
    documents.describe([one, two])
    documents.write()
    documents.describe([one, two])
    assert documents.revision == 1
    documents.describe([Route(plan=replace(two.plan, aliases={"gpt-4o": ("two",)}))])
    (obstacle := documents.folder / ".two.json.new").mkdir()
    with pytest.raises(IsADirectoryError):
        documents.write()
    assert (documents.folder / "run.revision").read_text() == "1"
    obstacle.rmdir()
    documents.write()
    assert sorted(path.name for path in documents.folder.iterdir()) == ["run.revision", "two.json"]
    assert (documents.folder / "run.revision").read_text() == "2"
    written = json.loads(documents.file("two").read_text())
    assert (written["aliases"], written["catchAll"]) == (["gpt-4o"], False)


async def test_a_few_of_many_services_are_asked_for_alone_and_the_others_share_an_answer(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("noctaya_cli.local.gateway.process.FRESH", 1000)
    names = [f"model-{number}" for number in range(100)]
    async with answering(ServiceList(services=()).to_json()) as told:
        asked = gateway(told.port, tmp_path)
        asked.describe([Route(plan=service_plan(tmp_path, name)) for name in names])
        await asyncio.gather(*map(asked.stats, names))
        await asked.close()
    alone = [f"/noctaya/services?service=default%2F{name}" for name in names[:2]]
    assert sorted(told.asked) == ["/noctaya/services", *alone]


async def test_all_services_share_one_answer(tmp_path: Path) -> None:
    names = [f"model-{number}" for number in range(50)]
    listed = ServiceList(
        services=tuple(
            ListedService(namespace="default", name=name, state=ServiceState.COLD, demand=number)
            for number, name in enumerate(names)
        )
    )
    async with answering(listed.to_json()) as told:
        asked = gateway(told.port, tmp_path)
        found = await asyncio.gather(*(asked.stats(name) for name in names))
        assert [each.services[name].demand for name, each in zip(names, found, strict=True) if each] == list(
            range(50)
        )
        assert told.asked == ["/noctaya/services"]
        await asked.close()


async def test_an_answer_that_no_gateway_gives_is_none(tmp_path: Path) -> None:
    async with answering(b"<html>") as told:
        asked = gateway(told.port, tmp_path)
        assert await asked.stats("one") is None
        await asked.close()


async def drain(port: int, directory: Path) -> None:
    asked = gateway(port, directory)
    await GatewayWatch(asked, "one", events=EventLog(), timelines=TimelineRecorder()).drained("127.0.0.1:1")
    await asked.close()


@pytest.mark.slow
async def test_a_drain_goes_on_while_the_gateway_is_slow_to_report(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("noctaya_cli.local.gateway.process.TIMEOUT", 0.5)
    idle = ServiceList(services=(ListedService(namespace="default", name="one", state=ServiceState.COLD),))
    body, questions = idle.to_json(), []

    async def answer(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        questions.append(await reader.readuntil(b"\r\n\r\n"))
        if len(questions) > 1:
            writer.write(b"HTTP/1.1 200 OK\r\ncontent-length: %d\r\n\r\n%s" % (len(body), body))
        await reader.read()

    async with stream_server(answer) as port:
        await drain(port, tmp_path)
    assert len(questions) > 1


async def test_a_drain_ends_when_the_gateway_is_gone(tmp_path: Path) -> None:
    with closed_port() as port:
        await asyncio.wait_for(drain(port, tmp_path), 60)


@pytest.mark.looptime
async def test_a_gateway_that_keeps_timing_out_is_trouble_until_it_answers(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def get(_client: httpx.AsyncClient, url: str, **_: object) -> httpx.Response:
        await asyncio.sleep(2)
        if frozen:
            raise httpx.ReadTimeout("no answer")
        return httpx.Response(200, json={"services": []}, request=httpx.Request("GET", url))

    async def reason_after(looks: int) -> str | None:
        for _ in range(looks):
            await watch.look()
        seen = GatewayFacts(stats=watch.stats, silent_seconds=asked.slow_seconds)
        trouble = find_trouble(facts_with(gateway=seen))
        return None if trouble is None else trouble.reason

    monkeypatch.setattr(httpx.AsyncClient, "get", get)
    asked, frozen = gateway(1, tmp_path), True
    watch = GatewayWatch(asked, "one", events=EventLog(), timelines=TimelineRecorder())
    assert await reason_after(2) is None
    assert await reason_after(5) == "RunUnresponsive"
    frozen = False
    assert await reason_after(1) is None
    await asked.close()


@pytest.mark.looptime
async def test_a_frozen_gateway_is_started_again_after_a_minute(tmp_path: Path) -> None:
    plan = plan_gateway(
        [service_plan(tmp_path, "one")],
        program=Path("gateway"),
        listen=("127.0.0.1", 1),
        scaler_port=2,
        folder=tmp_path,
        overrides={},
    )
    fakes = FakeMachine()
    fakes.term_takes = None
    process = Replica(plan, name="gateway", port=1, host=fakes.host(), changed=lambda: None)
    task = asyncio.create_task(process.run())
    await asyncio.sleep(0.01)
    fakes.children[0].healthy = True
    await asyncio.sleep(5)
    fakes.children[0].healthy = False
    await asyncio.sleep(50)
    assert fakes.children[0].running
    await asyncio.sleep(20)
    assert [child.running for child in fakes.children] == [False, True]
    process.kill()
    await task


@pytest.mark.parametrize("moment", ["ends at once", "seems ready", "seems ready with its scaler"])
async def test_a_port_that_is_lost_during_the_start_ends_the_run(tmp_path: Path, moment: str) -> None:
    fakes = FakeMachine()

    async def run() -> None:
        await started.start()
        assert moment == "seems ready with its scaler"
        fakes.children[0].exit(Exit(code=1))
        await started.watch_ports()

    async with answering(b"") as other:
        with closed_port() as closed:
            ports = Mock(take=lambda: other.port if "scaler" in moment else closed)
            host = replace(machine(tmp_path), spawn=fakes.spawn, attempt=fakes.attempt, ports=ports)
            started = make_gateway([], listen=("127.0.0.1", other.port), machine=host, events=EventLog())
            running = asyncio.create_task(run())
            await eventually(lambda: fakes.children)
            if moment == "ends at once":
                fakes.children[0].exit(Exit(code=1))
            else:
                fakes.children[0].healthy = True
            with pytest.raises(PortUnavailable, match="already in use; choose another --port or --host"):
                await running
            started.kill()
            await started.stop()
            await started.close()
    assert len(fakes.children) == 1


async def test_a_note_on_a_remote_models_requests_is_one_warning(tmp_path: Path) -> None:
    events, seen = EventLog(), list[Event]()
    events.subscribe(seen.append)
    hosted = ListedService(
        namespace="default",
        name="hosted",
        state=ServiceState.READY,
        remote=ListedRemote(url="https://api.example.com/v1"),
        notes=(RequestNote(reason="MessagesDropped", message="dropped"),),
    )
    async with answering(ServiceList(services=(hosted,)).to_json()) as server:
        asked = gateway(server.port, tmp_path, events)
        for _ in range(2):
            await asked.all_stats()
        await asked.close()
    assert [(each.service, each.details["text"]) for each in seen] == [("hosted", "dropped")]


async def test_a_remote_model_gets_one_warning_each_time_it_begins_to_fail(tmp_path: Path) -> None:
    events, seen = EventLog(), list[Event]()
    events.subscribe(seen.append)
    async with answering(b"") as server:
        asked = gateway(server.port, tmp_path, events)
        for failure in ("", "401", "401", "403", "", "down"):
            remote = ListedRemote(url="https://api.example.com/v1", failure=failure)
            hosted = ListedService(namespace="default", name="hosted", state=ServiceState.COLD, remote=remote)
            server.body = ServiceList(services=(hosted,)).to_json()
            await asked.all_stats()
        await asked.close()
    assert [(each.kind, each.service, each.details["text"]) for each in seen] == [
        (EventKind.WARNING, "hosted", f"its last request failed: {failure}") for failure in ("401", "down")
    ]

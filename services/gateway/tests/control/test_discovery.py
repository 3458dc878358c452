from __future__ import annotations

import asyncio
import contextlib
import contextvars
import socket
from collections.abc import AsyncIterator, Sequence
from pathlib import Path

import pytest
import uvloop
from noctaya_gateway.backends import endpoint_files
from noctaya_gateway.backends.balancer import Address, Balancer
from noctaya_gateway.backends.discovery import Discovery, Endpoints, parse_endpoints, read_endpoints, resolve
from noctaya_gateway.backends.endpoint_files import EndpointFiles
from noctaya_kit import eventually
from noctaya_service.process import file_events
from noctaya_service.process.supervisor import Supervisor

SERVICE = Address("model-backend", 80)
A = Address("10.0.0.1", 8000)
B = Address("10.0.0.2", 8000)
NAME = Address("model-pods", 8000)


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("", Endpoints()),
        ("10.0.0.1:8000", Endpoints(static=(A,))),
        (" 10.0.0.1:8000 ,10.0.0.2:8000,10.0.0.1:8000", Endpoints(static=(A, B))),
        ("[fd00::1]:80", Endpoints(static=(Address("fd00::1", 80),))),
        ("dns://model-pods:8000", Endpoints(dns=NAME)),
        ("file:///run/endpoints", Endpoints(file=Path("/run/endpoints"))),
    ],
)
def test_endpoints_are_a_list_a_name_or_a_file(text: str, expected: Endpoints) -> None:
    assert parse_endpoints(text) == expected


@pytest.mark.parametrize(
    "text", ["host", "host:", ":80", "host:0", "host:65536", "host:http", "fd00::1:80", "dns://", "file://x"]
)
def test_what_is_neither_is_refused_with_the_text(text: str) -> None:
    with pytest.raises(ValueError, match=r"is not|brackets"):
        parse_endpoints(text)


class Names:
    """A resolver whose answer is set by the test; an OSError is raised."""

    def __init__(self) -> None:
        self.answer: Sequence[Address] | OSError = ()
        self.questions: list[tuple[str, int]] = []

    async def __call__(self, host: str, port: int) -> Sequence[Address]:
        self.questions.append((host, port))
        if isinstance(self.answer, OSError):
            raise self.answer
        return self.answer


class Rig:
    def __init__(
        self,
        endpoints: Endpoints,
        *,
        service: Address = SERVICE,
        search: Sequence[str] = (),
        leaving: Path | None = None,
        running: Path | None = None,
        files: EndpointFiles | None = None,
        supervised: bool = False,
    ) -> None:
        self.names = Names()
        self.balancer = Balancer()
        self.changes = 0
        self.urgent = False
        self.discovery = Discovery(
            endpoints,
            service=service,
            balancer=self.balancer,
            on_change=self._changed,
            is_urgent=lambda: self.urgent,
            search=search,
            resolver=self.names,
            leaving_file=leaving,
            running_file=running,
            files=files,
            supervised=supervised,
        )

    def _changed(self) -> None:
        self.changes += 1

    def known(self) -> tuple[Address, ...]:
        return self.balancer.addresses

    async def look_again(self) -> None:
        asked = len(self.names.questions)
        self.discovery.wake()
        await eventually(lambda: len(self.names.questions) > asked)
        await asyncio.sleep(0)


@contextlib.asynccontextmanager
async def rig(
    text: str,
    *,
    service: Address = SERVICE,
    search: Sequence[str] = (),
    leaving: Path | None = None,
    running: Path | None = None,
    files: EndpointFiles | None = None,
    supervised: bool = False,
) -> AsyncIterator[Rig]:
    made = Rig(
        parse_endpoints(text),
        service=service,
        search=search,
        leaving=leaving,
        running=running,
        files=files,
        supervised=supervised,
    )
    made.discovery.start()
    try:
        yield made
    finally:
        await made.discovery.close()


async def test_without_endpoints_the_url_is_the_only_address() -> None:
    async with rig("") as found:
        assert found.known() == (SERVICE,)
        assert found.changes == 1


async def test_g7_a_static_list_replaces_the_url() -> None:
    async with rig("10.0.0.1:8000,10.0.0.2:8000") as found:
        assert found.known() == (A, B)


async def test_with_endpoints_none_there_is_no_backend() -> None:
    async with rig("none") as found:
        assert found.known() == ()


async def test_g7_a_name_is_followed_and_the_service_stays_as_backup() -> None:
    async with rig("dns://model-pods:8000") as found:
        assert found.known() == (SERVICE,)
        found.names.answer = (A,)
        await found.look_again()
        assert found.known() == (A, SERVICE)
        found.names.answer = (B, A)
        await found.look_again()
        assert set(found.known()) == {A, B, SERVICE}
        found.names.answer = (B,)
        await found.look_again()
        assert found.known() == (B, SERVICE)
        found.names.answer = ()
        await found.look_again()
        assert found.known() == (SERVICE,)
        assert set(found.names.questions) == {("model-pods", 8000)}


async def test_a_replica_that_leaves_gets_nothing_new_while_dns_still_has_it(tmp_path: Path) -> None:
    file = tmp_path / "leaving-replicas"
    async with rig("dns://model-pods:8000", leaving=file) as found:
        found.names.answer = (A, B)
        await found.look_again()
        assert set(found.known()) == {A, B, SERVICE}
        asked = len(found.names.questions)
        file.write_text(A.host)
        await eventually(lambda: found.known() == (B,))
        assert len(found.names.questions) == asked
        file.write_text(f"{A.host} {B.host}")
        # Not the Service either, which leads to replicas that leave when there are no others.
        await eventually(lambda: found.known() == ())
        found.names.answer = ()
        file.write_text("")
        await found.look_again()
        assert found.known() == (SERVICE,)
        assert not found.balancer.ready


async def test_an_order_that_changes_is_no_change() -> None:
    async with rig("dns://model-pods:8000") as found:
        found.names.answer = (A, B)
        await found.look_again()
        changes = found.changes
        found.names.answer = (B, A)
        await found.look_again()
        assert found.changes == changes


@pytest.mark.parametrize("error", [OSError("no answer"), socket.gaierror(socket.EAI_AGAIN, "again")])
async def test_a_name_server_that_does_not_answer_changes_nothing(
    error: OSError, caplog: pytest.LogCaptureFixture
) -> None:
    async with rig("dns://model-pods:8000") as found:
        found.names.answer = (A,)
        await found.look_again()
        found.names.answer = error
        await found.look_again()
        await found.look_again()
        assert found.known() == (A, SERVICE)
        assert caplog.text.count("can't be resolved") == 1
        found.names.answer = (B,)
        await found.look_again()
        assert found.known() == (B, SERVICE)


async def test_a_failed_connect_makes_it_look_again() -> None:
    async with rig("dns://model-pods:8000") as found:
        found.names.answer = (A,)
        await found.look_again()
        found.balancer.mark(A, ready=True)
        asked = len(found.names.questions)
        found.balancer.report_unreachable(A)
        await eventually(lambda: len(found.names.questions) > asked)


async def test_an_unknown_name_has_no_address_and_a_known_one_has_its_port(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    assert Address("127.0.0.1", 81) in await resolve("localhost", 81)

    def unknown(*_: object, **__: object) -> None:
        raise socket.gaierror(socket.EAI_NONAME, "no such name")

    monkeypatch.setattr(socket, "getaddrinfo", unknown)
    assert await resolve("noctaya", 80) == ()


async def test_a_name_that_can_be_no_host_name_is_not_fatal(caplog: pytest.LogCaptureFixture) -> None:
    balancer = Balancer()
    found = Discovery(
        Endpoints(dns=Address("x" * 70 + ".example", 80)),
        service=SERVICE,
        balancer=balancer,
        on_change=lambda: None,
        is_urgent=lambda: False,
    )
    found.start()
    await eventually(lambda: "can't be resolved" in caplog.text)
    await found.close()
    assert balancer.addresses == (SERVICE,)


async def test_a_file_is_followed(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(endpoint_files, "INTERVAL", 0.005)
    path = tmp_path / "endpoints"

    def write(text: str) -> None:
        new = tmp_path / "new"
        new.write_text(text)
        new.replace(path)

    async with rig(f"file://{path}") as found:
        assert found.known() == ()
        write("10.0.0.1:8000\n10.0.0.2:8000\n")
        await eventually(lambda: found.known() == (A, B))
        write("10.0.0.2:8000\n")
        await eventually(lambda: found.known() == (B,))
        write("not an address\n")
        await asyncio.sleep(0.05)
        assert found.known() == (B,)
        path.unlink()
        await eventually(lambda: found.known() == ())


def test_the_file_of_a_sleeping_service_is_looked_at_only_when_it_changes_or_a_request_waits(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    class File:
        asleep, looks = True, 0

        def look(self) -> None:
            self.looks += 1

    async def follow() -> None:
        files, followed = (
            EndpointFiles(Supervisor()),
            {name: File() for name in ("written", "asked", "other")},
        )
        for name, file in followed.items():
            files.follow(file, tmp_path / name)
        await eventually(lambda: all(file.looks == 1 for file in followed.values()))
        (tmp_path / "engine.log").touch()
        (tmp_path / "written").touch()
        await eventually(lambda: followed["written"].looks > 1)
        files.wake(followed["asked"])
        await eventually(lambda: followed["asked"].looks == 2)
        assert followed["other"].looks == 1
        for name, file in followed.items():
            await files.leave(file, tmp_path / name)

    monkeypatch.setattr(file_events, "SLOW_POLL", 3600)
    uvloop.run(follow())


async def test_what_a_file_brings_about_belongs_to_its_service(tmp_path: Path) -> None:
    """Whichever service looked first began the task that looks for all."""
    service = contextvars.ContextVar("service", default="")
    files, changed = EndpointFiles(Supervisor()), []
    followed = []
    for name in ("one", "two"):
        service.set(name)
        followed.append(
            Discovery(
                parse_endpoints(f"file://{tmp_path / name}"),
                service=SERVICE,
                balancer=Balancer(),
                on_change=lambda: changed.append(service.get()),
                is_urgent=lambda: False,
                files=files,
            )
        )
        followed[-1].start()
    for name in ("two", "one"):
        changed.clear()
        (tmp_path / name).write_text(f"{A}\n")
        assert await eventually(changed.copy) == [name]
    for found in followed:
        await found.close()


async def test_addresses_that_the_balancer_has_already_are_announced_at_the_start(tmp_path: Path) -> None:
    """After a change of settings the prober is new, and probes only what is announced."""
    balancer, announced = Balancer(), []
    balancer.set_addresses((A,))
    (tmp_path / "endpoints").write_text(f"{A}\n")
    discovery = Discovery(
        parse_endpoints(f"file://{tmp_path / 'endpoints'}"),
        service=SERVICE,
        balancer=balancer,
        on_change=lambda: announced.extend(balancer.addresses),
        is_urgent=lambda: False,
    )
    discovery.start()
    await discovery.close()
    assert announced == [A]


def test_a_file_that_is_missing_names_no_backend(tmp_path: Path) -> None:
    assert read_endpoints(tmp_path / "none") == ()


async def test_g7_a_doubt_about_a_ready_address_makes_it_look_again() -> None:
    async with rig("dns://model-pods:8000") as found:
        found.names.answer = (A,)
        await found.look_again()
        found.names.answer = ()
        found.balancer.doubt()
        await eventually(lambda: found.known() == (SERVICE,))


async def test_g7_the_service_is_not_believed_ready_when_its_last_pod_has_left() -> None:
    async with rig("dns://model-pods:8000") as found:
        found.names.answer = (A,)
        await found.look_again()
        found.balancer.mark(A, ready=True)
        found.balancer.mark(SERVICE, ready=True)
        cold: list[bool] = []
        found.balancer.subscribe(cold=lambda: cold.append(True))
        found.names.answer = ()
        await found.look_again()
        assert cold == [True]
        assert not found.balancer.ready
        found.balancer.mark(SERVICE, ready=True)  # a probe says otherwise: DNS was behind
        await found.look_again()
        assert found.balancer.ready


async def test_names_of_services_are_asked_for_once_and_not_in_every_search_domain() -> None:
    search = ("prod.svc.cluster.local", "svc.cluster.local", "cluster.local")
    service = Address("chat-backend.prod.svc", 80)
    async with rig("dns://chat-pods.prod.svc:8000", service=service, search=search) as found:
        await eventually(lambda: bool(found.names.questions))
        assert found.names.questions[0] == ("chat-pods.prod.svc.cluster.local.", 8000)
        assert found.known() == (Address("chat-backend.prod.svc.cluster.local.", 80),)

"""Fixtures of the conformance suite.

All coroutines of one pytest worker share a loop, because gateways and backends are lent from test to test.
"""

from __future__ import annotations

import itertools
from collections.abc import AsyncIterator, Awaitable, Callable, Generator, Mapping, Sequence
from pathlib import Path
from typing import IO

import pytest
import pytest_asyncio

from .harness import process
from .harness.backend import FakeBackend
from .harness.client import leave_all
from .harness.pairs import Pair
from .harness.rig import Rig, Rigs, start_rig
from .harness.services import ServicesRig
from .harness.supervisor import FakeSupervisor

HERE = Path(__file__).parent
_pair_numbers = itertools.count()

Start = Callable[..., Awaitable[Rig]]
Lend = Callable[..., Awaitable[Rig]]
Backends = Callable[..., FakeBackend]
Serve = Callable[..., ServicesRig]
Supervisors = Callable[[], FakeSupervisor]


def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    shared_loop = pytest.mark.asyncio(loop_scope="session")
    # What takes a minute here takes several on a busy machine; fixtures compile and download.
    patient = pytest.mark.timeout(900, func_only=True)
    for item in items:
        if HERE in item.path.parents and item.get_closest_marker("slow"):
            item.add_marker(patient)
        if HERE in item.path.parents and pytest_asyncio.is_async_test(item):
            item.add_marker(shared_loop, append=False)


RIGS = pytest.StashKey[Sequence[Rig | ServicesRig]]()


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(item: pytest.Item) -> Generator[None, pytest.TestReport, pytest.TestReport]:
    """A failed test shows what its gateways logged."""
    report = yield
    if report.failed:
        for rig in item.stash.get(RIGS, []):
            report.sections.append(("gateway log", "\n".join(rig.gateway.lines[-40:])))
    return report


@pytest_asyncio.fixture(loop_scope="session", scope="session")
async def rigs() -> AsyncIterator[Rigs]:
    kept = Rigs()
    yield kept
    await kept.close()


@pytest_asyncio.fixture(loop_scope="session")
async def backends() -> AsyncIterator[Callable[..., FakeBackend]]:
    """Further backends of a test: `second = backends(healthy=False)`, not started yet."""
    made: list[FakeBackend] = []

    def make(*, healthy: bool = True) -> FakeBackend:
        made.append(FakeBackend(healthy=healthy))
        return made[-1]

    yield make
    for backend in made:
        await backend.stop()


@pytest_asyncio.fixture(loop_scope="session")
async def supervisors() -> AsyncIterator[Supervisors]:
    """Standby supervisors of a test: `supervisor = supervisors()`, listening and on standby."""
    made: list[FakeSupervisor] = []

    def make() -> FakeSupervisor:
        made.append(FakeSupervisor())
        made[-1].start()
        return made[-1]

    yield make
    for supervisor in made:
        await supervisor.stop()


@pytest_asyncio.fixture(loop_scope="session")
async def start(request: pytest.FixtureRequest) -> AsyncIterator[Start]:
    """Start a gateway of this test's own: `rig = await start(healthy=False, NOCTAYA_MAX_QUEUE="1")`."""
    started: list[Rig] = []

    async def start_one(*, healthy: bool = True, stdout: IO[bytes] | None = None, **env: str) -> Rig:
        rig = await start_rig(env, healthy=healthy, stdout=stdout)
        started.append(rig)
        request.node.stash[RIGS] = started
        return rig

    yield start_one
    await leave_all()
    for rig in started:
        await rig.stop()
    for rig in started:
        assert_sound(rig)


@pytest_asyncio.fixture(loop_scope="session")
async def lend(request: pytest.FixtureRequest, rigs: Rigs) -> AsyncIterator[Lend]:
    """Borrow a gateway with this environment; it must be left at rest."""
    lent: list[Rig] = []

    async def lend_one(*, healthy: bool = True, **env: str) -> Rig:
        rig = await rigs.lend(env, healthy=healthy)
        lent.append(rig)
        request.node.stash[RIGS] = lent
        return rig

    yield lend_one
    await leave_all()
    for rig in lent:
        await rigs.give_back(rig)
        assert_sound(rig)


@pytest_asyncio.fixture(loop_scope="session")
async def warm(lend: Lend) -> Rig:
    """A shared gateway with default settings and a ready backend."""
    return await lend()


COLD: Mapping[str, str] = {"NOCTAYA_HEARTBEAT_INTERVAL": "250ms", "NOCTAYA_ACTIVATION_TIMEOUT": "60s"}


@pytest_asyncio.fixture(loop_scope="session")
async def cold(lend: Lend) -> Rig:
    """A shared gateway whose backend is not ready; a heartbeat every 250 ms, patience for a minute."""
    return await lend(healthy=False, **COLD)


@pytest_asyncio.fixture(loop_scope="session", scope="session")
async def two_services(tmp_path_factory: pytest.TempPathFactory) -> AsyncIterator[ServicesRig]:
    """The gateway behind `pair`."""
    rig = ServicesRig(tmp_path_factory.mktemp("services"), **COLD)
    try:
        await rig.add("one", models=["org/One-7B", "one-small"], aliases=["gpt-4o"], hosts=["one.test"])
        await rig.add(
            "two", models=["Two-1B"], aliases=["claude"], namespace="team", listenAddr="127.0.0.1:0"
        )
        await rig.gateway.start()
        yield rig
    finally:
        await rig.stop()


@pytest_asyncio.fixture(loop_scope="session")
async def pair(request: pytest.FixtureRequest, two_services: ServicesRig) -> AsyncIterator[ServicesRig]:
    """Borrow a gateway of two services, both ready; its documents stay as they are."""
    for backend in two_services.backends.values():
        backend.unpark()
    await two_services.set_healthy(one=True, two=True)
    two_services.reset()
    request.node.stash[RIGS] = [two_services]
    yield two_services
    await leave_all()
    await two_services.at_rest()
    for backend in two_services.backends.values():
        backend.park()
    assert_sound(two_services)


@pytest_asyncio.fixture(loop_scope="session")
async def serve(request: pytest.FixtureRequest, tmp_path: Path) -> AsyncIterator[Serve]:
    """Make a gateway of this test's own for many services; the test adds them and starts it."""
    made: list[ServicesRig] = []

    def make(*, stdout: IO[bytes] | None = None, **env: str) -> ServicesRig:
        folder = tmp_path / f"services-{len(made)}"
        folder.mkdir()
        made.append(ServicesRig(folder, stdout=stdout, **{**COLD, **env}))
        request.node.stash[RIGS] = made
        return made[-1]

    yield make
    await leave_all()
    for rig in made:
        await rig.stop()
    for rig in made:
        assert_sound(rig)


PATIENT_GATEWAY = """
from noctaya_gateway.app import main
from noctaya_gateway.engines import catalogue_reader, room_reader
catalogue_reader.SHORTEST_INTERVAL = room_reader.SHORTEST_INTERVAL = 30
"""


@pytest.fixture
def patient_reads(tmp_path_factory: pytest.TempPathFactory, monkeypatch: pytest.MonkeyPatch) -> None:
    """New gateways read an engine's models and room before it gets requests, even on a stalled machine."""
    folder = tmp_path_factory.mktemp("program")
    (folder / "patient_gateway.py").write_text(PATIENT_GATEWAY)
    monkeypatch.syspath_prepend(folder)
    monkeypatch.setattr(process, "PROGRAM", "patient_gateway:main")


def assert_sound(rig: Rig | ServicesRig) -> None:
    """What must hold after every test, whatever it did."""
    assert rig.gateway.crashes == []
    backends = rig.backends.values() if isinstance(rig, ServicesRig) else [rig.backend]
    assert [fault for backend in backends for fault in backend.faults] == []


@pytest_asyncio.fixture(loop_scope="session", scope="module")
async def rig_of_pairs(tmp_path_factory: pytest.TempPathFactory) -> AsyncIterator[ServicesRig]:
    # The pauses between the tries at a fallback double, so a stall of the machine counts twice.
    timeouts = {"NOCTAYA_ACTIVATION_TIMEOUT": "5m", "NOCTAYA_BODY_TIMEOUT": "5m"}
    rig = ServicesRig(tmp_path_factory.mktemp("services"), **{**COLD, **timeouts})
    try:
        await rig.gateway.start()
        yield rig
    finally:
        await rig.stop()


@pytest_asyncio.fixture(loop_scope="session")
async def two(rig_of_pairs: ServicesRig) -> AsyncIterator[Pair]:
    number = next(_pair_numbers)
    pair = Pair(rig_of_pairs, f"chat{number}", f"spare{number}")
    yield pair
    await leave_all()
    for name in (pair.model, pair.spare, "second"):
        if rig_of_pairs.file(name).exists():
            await rig_of_pairs.shows(name, pending=0, held=0)
            rig_of_pairs.remove(name)
    assert "noctaya_gateway_buffered_bytes 0.0" in await pair.metrics()
    assert_sound(rig_of_pairs)

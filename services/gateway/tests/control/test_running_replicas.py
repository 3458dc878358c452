"""Where the operator tells which replicas run, neither kubelet nor DNS stands between a ready engine and the
first byte, and a service that sleeps costs nothing."""

from __future__ import annotations

import asyncio
from contextlib import AsyncExitStack
from pathlib import Path

import pytest
from noctaya_gateway.backends import discovery
from noctaya_gateway.backends.discovery import Discovery, parse_endpoints
from noctaya_kit import eventually

from .test_discovery import SERVICE, A, B, rig


async def test_a_replica_that_starts_is_known_before_dns_has_it(tmp_path: Path) -> None:
    """DNS names only those that the kubelet calls ready, and decides from then on."""
    running, leaving = tmp_path / "running", tmp_path / "leaving"
    async with rig("dns://model-pods:8000", running=running, leaving=leaving) as found:
        found.urgent = True
        await found.look_again()
        assert found.known() == (SERVICE,)
        running.write_text(A.host)
        await eventually(lambda: found.known() == (A,))
        found.balancer.mark(A, ready=True)
        found.names.answer = (A,)
        await found.look_again()
        assert found.known() == (A,)
        running.write_text(f"{A.host} {B.host}")
        await eventually(lambda: set(found.known()) == {A, B})
        leaving.write_text(B.host)
        await eventually(lambda: found.known() == (A,))
        leaving.write_text("")
        found.names.answer = ()
        await found.look_again()
        assert found.known() == (B,), "DNS had it and has it no longer, whoever has the address now"


@pytest.mark.parametrize(
    ("runs", "leaves", "expected"),
    [(A.host, "", True), (B.host, "", False), ("", A.host, False), ("", "", None)],
)
async def test_an_empty_list_does_not_say_that_a_replica_has_stopped(
    tmp_path: Path, runs: str, leaves: str, expected: bool | None
) -> None:
    (running := tmp_path / "running").write_text(runs)
    (leaving := tmp_path / "leaving").write_text(leaves)
    async with rig("dns://model-pods:8000", running=running, leaving=leaving) as found:
        assert found.discovery.still_runs(A) is expected


async def test_a_supervisor_that_is_no_longer_ready_stays_known(tmp_path: Path) -> None:
    (running := tmp_path / "running").write_text(A.host)
    async with rig("dns://model-pods:8000", running=running, supervised=True) as found:
        for answer, known in [((A,), A), ((), A), ((B,), B)]:
            found.names.answer = answer
            await found.look_again()
            assert found.known() == (known,)


@pytest.mark.parametrize("told", [False, True])
async def test_who_follows_a_name_after_another_begins_with_what_that_one_knew(
    tmp_path: Path, told: bool
) -> None:
    """Else a change of a setting would make a warm service cold for a moment."""
    running = tmp_path / "running" if told else None
    async with rig("dns://model-pods:8000", running=running) as found:
        found.names.answer = (A,)
        await found.look_again()
        found.balancer.mark(A, ready=True)
        cold: list[bool] = []
        found.balancer.subscribe(cold=lambda: cold.append(True))
        successor = Discovery(
            parse_endpoints("dns://model-pods:8000"),
            service=SERVICE,
            balancer=found.balancer,
            on_change=lambda: None,
            is_urgent=lambda: False,
            resolver=found.names,
            running_file=running,
            found=found.discovery.found,
        )
        successor.start()
        assert found.balancer.is_ready(A)
        assert cold == []
        await successor.close()


async def test_where_replicas_are_told_a_service_without_any_sleeps_until_somebody_waits(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """No probe goes to its Service, and its name is not asked for."""
    running = tmp_path / "running"
    monkeypatch.setattr(discovery, "RESOLVE_INTERVAL", 0.01)
    async with rig("dns://model-pods:8000", running=running) as found:
        assert found.known() == ()
        await eventually(lambda: len(found.names.questions) == 1)
        await asyncio.sleep(0.1)
        assert (found.known(), len(found.names.questions)) == ((), 1)
        running.write_text(A.host)  # started for somebody else
        found.discovery.look_at_replicas()
        await eventually(lambda: found.known() == (A,))
        running.write_text("")
        await eventually(lambda: found.known() == ())
        found.urgent = True
        await found.look_again()
        assert found.known() == (SERVICE,)
        found.urgent = False
        await found.look_again()
        assert found.known() == ()


@pytest.mark.looptime
async def test_a_gateway_that_slept_through_a_start_follows_dns_when_its_files_freeze(tmp_path: Path) -> None:
    """The files of a terminating Pod change no more, and neither do any while the operator is away."""
    running = tmp_path / "running"
    async with rig("dns://model-pods:8000", running=running) as found:
        await asyncio.sleep(1)
        running.write_text(A.host)
        found.discovery.look_at_replicas()
        for replica in (A, B):
            found.names.answer = (replica,)
            await asyncio.sleep(discovery.RESOLVE_INTERVAL + 1)
            assert found.known() == (replica,)


@pytest.mark.looptime
@pytest.mark.parametrize(("services", "reads_a_second"), [(1, 100), (5, 20), (50, 10)])
async def test_services_with_held_requests_share_the_reads_of_their_replica_files(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, services: int, reads_a_second: int
) -> None:
    reads = []
    monkeypatch.setattr(Discovery, "look_at_replicas", lambda self: reads.append(self))  # noqa: PLW0108
    async with AsyncExitStack() as stack:
        for _ in range(services):
            found = await stack.enter_async_context(rig("dns://model-pods:8000", running=tmp_path / "none"))
            found.urgent = True
            found.discovery.wake()
        await asyncio.sleep(2)
    assert len(reads) / services / 2 == pytest.approx(reads_a_second, rel=0.25)


@pytest.mark.looptime
async def test_the_time_in_dns_leaves_out_the_load_and_outlasts_look_ups(tmp_path: Path) -> None:
    running = tmp_path / "running"
    running.write_text(A.host)
    async with rig("dns://model-pods:8000", running=running) as found:
        await asyncio.sleep(60)
        found.names.answer = (A,)
        await asyncio.sleep(30)
        assert 30 - discovery.RESOLVE_INTERVAL <= found.discovery.seconds_in_dns(A) <= 30

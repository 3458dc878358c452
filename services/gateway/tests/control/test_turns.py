"""G13 in virtual time: stale notices, the queue's clock, and what KEDA sees during a drain."""

from __future__ import annotations

import asyncio
import json
import random
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

import pytest
from noctaya_api.messages.turns import RENEW_SECONDS, STALE_SECONDS, Activity, Drain, TurnNotice
from noctaya_gateway.activation.prewarming_file import PrewarmingFile
from noctaya_gateway.activation.turns import INTERVAL
from noctaya_gateway.catalogue.model_names import State
from noctaya_gateway.client.frames import FrameBoundaries, close_frame
from noctaya_gateway.errors import ActivationFailed, ActivationTimeout, Asleep
from noctaya_gateway.exchange.exchange import Exchange
from noctaya_gateway.line.queue_clock import QUEUE_LIMIT
from noctaya_gateway.reports.status import activity_of, report_activity
from noctaya_gateway.services.cold_answers import cold_error, progress_comment
from noctaya_gateway.services.service import Service
from noctaya_gateway.services.settings import ServiceSettings
from noctaya_kit import eventually

from .clock import ManualTimers
from .conftest import MakeBackend, MakeStage
from .notices import notice
from .stage import ok, post, read_request, replying
from .test_service import TIMEOUT, Rig
from .waiters import A, B, Held

WHY = "the model waits for the accelerators of team/code"
ALL = Drain(id="7")


class TurnRig(Rig):
    def __init__(self, file: Path) -> None:
        super().__init__(prewarming=file)
        self.file = file
        self.turn = self.service.turn

    def write(self, text: str) -> None:
        self.file.write_text(text)
        self.turn.look()

    def tell(self, **fields: Any) -> None:
        self.write(TurnNotice(message=WHY, **fields).text())

    def stay_queued(self, seconds: float) -> None:
        for renewal in range(round(seconds / RENEW_SECONDS)):
            self.tell(renewal=int(self.timers.now) + renewal)
            self.timers.advance(RENEW_SECONDS)

    def request(self) -> Held:
        waiter = Held()
        self.admission.admit()
        self.service.begin_activation()
        self.line.hold(waiter)
        return waiter


@pytest.fixture
def rig(tmp_path: Path) -> TurnRig:
    return TurnRig(tmp_path / "notice")


def test_g13_time_in_the_queue_leaves_the_whole_timeout_for_the_start(rig: TurnRig) -> None:
    first = rig.request()
    rig.timers.advance(10)
    rig.stay_queued(300)
    second = rig.request()
    rig.stay_queued(300)
    rig.write("")
    rig.timers.advance(TIMEOUT - 10.5)
    assert (first.error, rig.activation.pending) == (None, True)
    rig.timers.advance(1)
    assert isinstance(first.error, ActivationTimeout)
    rig.timers.advance(9)
    assert (second.error, rig.activation.failures) == (None, 0)
    rig.timers.advance(1)
    assert isinstance(second.error, ActivationTimeout)
    assert rig.activation.failures == 1


def test_g13_time_in_the_queue_is_no_part_of_the_next_estimate(rig: TurnRig) -> None:
    rig.request()
    rig.stay_queued(300)
    rig.write("")
    rig.timers.advance(20)
    rig.up()
    assert rig.service.retry_after() == 18


def test_g13_a_request_waits_an_hour_for_turns_and_that_is_no_failed_start(rig: TurnRig) -> None:
    first = rig.request()
    rig.stay_queued(600)
    second = rig.request()
    rig.stay_queued(QUEUE_LIMIT - 660)
    assert first.error is None
    rig.stay_queued(60)
    assert isinstance(first.error, ActivationTimeout)
    assert WHY in first.error.message
    assert second.error is None
    rig.stay_queued(600)
    assert isinstance(second.error, ActivationTimeout)
    assert (rig.activation.pending, rig.activation.failures) == (False, 0)


def test_g13_without_a_place_in_the_queue_the_timeout_runs_and_says_why(rig: TurnRig) -> None:
    rig.tell(queued=False)
    rig.timers.advance(STALE_SECONDS)
    waiter = rig.request()
    assert rig.service.state is State.ACTIVATING
    progress = json.loads(progress_comment(rig.service, 1).removeprefix(b": progress "))
    assert progress == {"phase": "loading", "seconds": 1, "message": WHY}
    rig.timers.advance(TIMEOUT)
    assert isinstance(waiter.error, ActivationTimeout)
    assert waiter.error.message == f"The model did not become ready within 100 seconds: {WHY}."


def test_g13_a_stale_notice_extends_nothing(rig: TurnRig) -> None:
    rig.tell()
    waiter = rig.request()
    rig.timers.advance(STALE_SECONDS + TIMEOUT - 1)
    assert waiter.error is None
    rig.timers.advance(1 + INTERVAL)
    assert isinstance(waiter.error, ActivationTimeout)


def test_g13_a_stale_notice_holds_nothing_until_it_is_renewed(rig: TurnRig) -> None:
    rig.up()
    rig.tell(drain=ALL)
    waiter = rig.request()
    rig.timers.advance(STALE_SECONDS - 1)
    rig.up()
    assert (rig.turn.drained, waiter.address) == ("7", None)
    rig.timers.advance(1)
    rig.up()
    assert (rig.turn.drained, waiter.address) == (None, A)
    rig.tell(drain=ALL, renewal=1)
    assert not rig.service.ready


@pytest.mark.parametrize(
    "text",
    [
        '{"state": "turn"}',
        '{"state": "turn", "message": "m", "drain": {}}',
        '{"state": "turn", "message": "m", "drain": {"id": "7"}, "expectedAt": "soon"}',
        '{"state": "turn", "message": "m", "drain": {"id": "7"',
        TurnNotice(message="m", drain=Drain(id="7", replicas=(A.host,) * 10_000)).text(),
    ],
    ids=["no message", "no id", "no time", "cut", "too large"],
)
def test_g13_a_malformed_notice_holds_nothing(
    rig: TurnRig, text: str, caplog: pytest.LogCaptureFixture
) -> None:
    rig.write(text)
    assert rig.service.state is State.COLD
    rig.up()
    rig.timers.advance(10)
    assert activity_of(rig.service) == Activity(busy_seconds=0)
    assert caplog.messages == ["a malformed turn notice is ignored"]


def test_g13_a_notice_that_cannot_be_read_withdraws_no_drain(rig: TurnRig) -> None:
    rig.up()
    rig.tell(drain=ALL)
    rig.file.unlink()
    rig.file.mkdir()
    rig.timers.advance(10)
    assert rig.turn.drained == "7"


def test_g13_a_replica_that_appears_during_the_drain_gets_no_request(rig: TurnRig) -> None:
    waiter = rig.request()
    rig.file.write_text(TurnNotice(message=WHY, drain=ALL).text())
    rig.balancer.set_addresses([B])
    rig.up(B)
    assert (waiter.address, rig.turn.drained) == (None, "7")
    assert rig.service.demand.flush().demand == 0, "neither the request nor its lease"
    rig.write("")
    assert not rig.service.demand.idle, "KEDA is told at once"


def test_g13_a_drain_of_one_replica_avoids_the_service_address_too(rig: TurnRig) -> None:
    rig.balancer.set_addresses([A], backup=[B])
    rig.up(A)
    rig.up(B)
    rig.balancer.opened(A)
    rig.tell(drain=Drain(id="7", replicas=(A.host,)))
    assert rig.balancer.pick() is None
    rig.balancer.set_addresses([], backup=[B])
    assert rig.turn.drained is None, "the answer goes on although its address has left"
    rig.balancer.closed(A)
    assert rig.turn.drained == "7"


def test_g13_requests_held_for_a_drain_are_refused_if_the_service_is_put_to_sleep(rig: TurnRig) -> None:
    rig.tell(drain=ALL)
    waiter = rig.request()
    rig.write(notice("the service is put to sleep", state="asleep"))
    assert isinstance(waiter.error, Asleep)
    assert not rig.activation.pending


def test_g13_the_end_of_a_drain_respects_the_pause_after_a_failed_start(rig: TurnRig) -> None:
    rig.activation.begin()
    rig.activation.fail_pending("no such image")
    rig.tell(drain=ALL)
    waiter = rig.request()
    rig.write("")
    assert isinstance(waiter.error, ActivationFailed)
    assert "no such image" in waiter.error.message


def test_g13_waiting_clients_hear_how_long(rig: TurnRig) -> None:
    rig.tell(expected_at=datetime.now(UTC) + timedelta(seconds=45))
    progress = json.loads(progress_comment(rig.service, 1).removeprefix(b": progress "))
    assert (progress["phase"], progress["message"]) == ("queued", WHY)
    assert 20 < progress["secondsLeft"] <= 45
    assert 20 < int(dict(cold_error(rig.service).headers)[b"retry-after"]) <= 45


def test_g13_idle_time_counts_from_the_last_request_that_was_demand(rig: TurnRig) -> None:
    rig.up()
    slot = rig.admission.admit()
    rig.timers.advance(5)
    assert activity_of(rig.service) == Activity(running=1, busy_seconds=0)
    slot.release()
    rig.timers.advance(2)
    rig.admission.admit(quiet=True).release()
    rig.timers.advance(1)
    assert activity_of(rig.service) == Activity(idle_seconds=3, busy_seconds=0)


def test_g13_a_sleeping_service_is_not_reported_and_has_no_timer(rig: TurnRig) -> None:
    rig.up()
    rig.down()
    rig.timers.advance(1)
    rig.turn.look()
    assert (activity_of(rig.service), rig.timers.armed) == (None, 0)


async def test_g13_a_report_on_many_services_reads_only_the_notices_that_exist(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    services = []
    for name in map(str, range(200)):
        settings = ServiceSettings(backend_url="http://h", prewarming_file=tmp_path / name)
        services.append(Service(settings, timers=ManualTimers(), name=name, namespace="team"))
    read, text = [], PrewarmingFile.text

    def counted(file: PrewarmingFile, *, fresh: bool = False) -> str | None:
        read.append(file.path)
        return text(file, fresh=fresh)

    monkeypatch.setattr(PrewarmingFile, "text", counted)
    file = tmp_path / "150"
    file.write_text(TurnNotice(message=WHY, drain=ALL).text())
    (found,) = json.loads(await report_activity(services))["services"].items()
    quiet = {"running": 0, "waiting": 0, "retryExpected": False, "busySeconds": 0}
    assert found == ("team/150", {**quiet, "drained": "7"})
    file.unlink()
    assert await report_activity(services) == b'{"services":{}}'
    assert set(read) == {file}


async def test_g13_a_request_that_did_not_arrive_is_not_repeated_at_a_drained_replica(
    stage: MakeStage, backend: MakeBackend
) -> None:
    seen = []

    async def silent(reader: asyncio.StreamReader, _writer: asyncio.StreamWriter) -> None:
        seen.append(await read_request(reader))
        await reader.read()

    gateway, drained, other = await stage(), backend(silent), backend(replying(ok(b"other")))
    gateway.warm(drained)
    answer = asyncio.create_task(gateway.ask(post()))
    await eventually(lambda: seen)
    gateway.balancer.drain(frozenset({str(drained.address)}))
    (exchange,) = gateway.context.exchanges
    assert isinstance(exchange, Exchange)
    exchange._upstream.upstream_lost("an idle connection had ended", arrived=False)
    assert (len(gateway.line), gateway.balancer.draining_requests) == (1, 0)
    gateway.warm(drained, other)
    assert (await answer).endswith(b"other")
    assert drained.accepted == 1


def test_g13_frame_boundaries_are_found_however_the_bytes_are_split() -> None:
    frames = [
        b"\x89\x00",
        b"\x81\x02\x88\x00",
        b"\x81\x81mask\x88",
        b"\x82\x7e\x01\x00" + b"\x88" * 256,
        b"\x82\x7f" + (300).to_bytes(8) + b"\x88" * 300,
    ]
    stream, chance = b"".join(frames), random.Random(1)
    ends = {len(b"".join(frames[: count + 1])) for count in range(len(frames))}
    for largest in (1, 3, 20, 1000):
        boundaries, position = FrameBoundaries(), 0
        while piece := stream[position : position + chance.randint(1, largest)]:
            boundaries.feed(piece)
            position += len(piece)
            assert (boundaries.between_frames, boundaries.closed) == (position in ends, False)
        boundaries.feed(closing := close_frame(1013, "é" * 100))
        assert (boundaries.between_frames, boundaries.closed) == (True, True)
        assert closing[4:].decode() == "é" * 61


def test_a_replicas_download_is_a_phase_and_keeps_its_demand(rig: TurnRig) -> None:
    rig.request()
    rig.tell(download=True)
    rig.timers.advance(2 * RENEW_SECONDS)
    assert (rig.service.activation.pending, len(rig.line)) == (True, 1)
    assert b'"phase": "prewarming"' in progress_comment(rig.service, 1.0)


def test_a_node_that_is_coming_is_a_phase_and_outlasts_the_timeout(rig: TurnRig) -> None:
    rig.request()
    rig.tell(node=True)
    rig.timers.advance(2 * RENEW_SECONDS)
    assert 2 * RENEW_SECONDS > TIMEOUT
    assert (rig.service.activation.pending, len(rig.line)) == (True, 1)
    assert b'"phase": "node"' in progress_comment(rig.service, 1.0)
    rig.timers.advance(STALE_SECONDS)
    assert b'"phase": "node"' not in progress_comment(rig.service, 1.0), "the operator has fallen silent"

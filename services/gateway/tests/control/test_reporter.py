from __future__ import annotations

import asyncio
import json
from collections import Counter
from collections.abc import AsyncIterator
from pathlib import Path

import pytest
from noctaya_gateway.activation.lease import Outcome
from noctaya_gateway.reports import reporter as reporter_module
from noctaya_gateway.reports.reporter import OneService, Reporter
from noctaya_gateway.services.service import Service
from noctaya_gateway.services.settings import ServiceSettings
from noctaya_kit import WAIT_SECONDS, eventually
from noctaya_service.demand.report import DemandReport
from noctaya_service.demand.signal import DemandState
from noctaya_service.process.supervisor import Supervisor
from noctaya_service.process.token_file import TokenFile

from .servers import Server, refusing_address, status
from .waiters import A

TOKEN = "t" * 43


class Aggregator(Server):
    """A keep-alive server that answers reports with the statuses it is told; 0 hangs, -1 hangs up."""

    def __init__(self) -> None:
        super().__init__(self._take)
        self.status = 204
        self.lines: tuple[str, ...] = ()
        self.reports: list[DemandReport] = []
        self.per_connection: Counter[int] = Counter()
        self.authorizations: list[str] = []
        self.activations: list[tuple[str, str]] = []

    async def _take(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        number = self.accepted
        while True:
            head = (await reader.readuntil(b"\r\n\r\n")).decode()
            headers = dict(line.lower().split(": ", 1) for line in head.split("\r\n")[1:] if line)
            body = await reader.readexactly(int(headers["content-length"]))
            self.reports.append(DemandReport.model_validate(json.loads(body)))
            self.authorizations.append(headers["authorization"])
            named = headers.get("x-noctaya-activation-id", ""), headers.get("traceparent", "")
            self.activations.append(named)
            self.per_connection[number] += 1
            if self.status == -1:
                break
            if self.status:
                writer.write(status(self.status, *self.lines))


class Origin:
    """The trace of a request."""

    trace_id = "0af7651916cd43dd8448eb211c80319c"
    root = f"00-{trace_id}-b7ad6b7169203331-01"


class Rig:
    def __init__(self, aggregator: Aggregator, token: Path, *, url: str = "") -> None:
        loop = asyncio.get_running_loop()
        self.aggregator = aggregator
        self.token = token
        settings = ServiceSettings(backend_url="http://h", ready_grace=0)
        self.service = Service(settings, timers=loop, aggregated=True)
        self.service.balancer.set_addresses([A])
        self.service.balancer.mark(A, ready=True)
        self.admission, self.meter = self.service.admission, self.service.demand
        self.delivery, self.timeline = self.service.delivery, self.service.timeline
        self.supervisor = Supervisor(first_pause=0.01)
        self.reporter = Reporter(
            url=url or f"http://{aggregator.address}/v1/demand",
            gateway_id="gateway-a",
            token=TokenFile(token, min_length=32),
            reported=OneService(self.service),
            supervisor=self.supervisor,
        )

    async def reports(self, count: int) -> None:
        goal = len(self.aggregator.reports) + count
        await eventually(lambda: len(self.aggregator.reports) >= goal)


@pytest.fixture
async def rig(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, steady_clock: None) -> AsyncIterator[Rig]:
    monkeypatch.setattr(reporter_module, "BEAT", 0.05)
    monkeypatch.setattr(reporter_module, "RETRY", 0.01)
    token = tmp_path / "token"
    token.write_text(TOKEN + "\n")
    aggregator = Aggregator()
    aggregator.start()
    made = Rig(aggregator, token)
    made.reporter.start()
    yield made
    await made.reporter.withdraw()
    made.service.close()
    await aggregator.stop()


async def test_reports_carry_token_identity_and_a_growing_sequence(rig: Rig) -> None:
    await rig.reports(3)
    sequences = [report.sequence for report in rig.aggregator.reports]
    assert sequences == list(range(1, len(sequences) + 1))
    (member,) = {report.member_id for report in rig.aggregator.reports}
    prefix, _, suffix = member.partition("/")
    assert prefix == "gateway-a"
    assert len(suffix) == 24
    assert int(suffix, 16) >= 0
    assert set(rig.aggregator.authorizations) == {f"bearer {TOKEN}"}
    assert rig.aggregator.accepted == 1, "healthy reports share one connection"


async def test_the_body_of_a_refusal_is_not_read(rig: Rig, monkeypatch: pytest.MonkeyPatch) -> None:
    """It never ends here, so a reporter that reads it does not report again."""

    async def refuse(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        await reader.readuntil(b"\r\n\r\n")
        writer.write(b"HTTP/1.1 500 X\r\nContent-Length: 9999999999\r\n\r\n")
        await reader.read()

    monkeypatch.setattr(reporter_module, "TIMEOUT", 3600.0)
    rig.aggregator.handler, rig.aggregator.status = refuse, -1
    accepted = rig.aggregator.accepted
    await eventually(lambda: rig.aggregator.accepted > accepted + 2)


async def test_two_reporters_of_one_gateway_are_two_members(rig: Rig) -> None:
    assert Rig(rig.aggregator, rig.token).reporter.member_id != rig.reporter.member_id


async def test_a_change_is_reported_before_the_next_beat(rig: Rig, monkeypatch: pytest.MonkeyPatch) -> None:
    await rig.reports(1)
    monkeypatch.setattr(reporter_module, "BEAT", 3600.0)
    for demand in (1, 2):
        rig.admission.admit()
        await eventually(lambda: rig.aggregator.reports[-1].demand == demand)  # noqa: B023


async def test_t1_a_report_names_the_activation_it_is_of_and_tells_when_it_was_taken(rig: Rig) -> None:
    await rig.reports(1)
    with rig.timeline.asked_by(Origin()):
        rig.timeline.begun()
    await rig.reports(2)
    assert "told" not in rig.timeline.moments(), "a report without demand tells of no activation"
    slot = rig.admission.admit()
    await eventually(lambda: "told" in rig.timeline.moments())
    slot.release()
    rig.timeline.ended(Outcome.READY, "")
    rig.admission.admit()
    await rig.reports(3)
    by_demand = zip(rig.aggregator.reports, rig.aggregator.activations, strict=True)
    named = [named for report, named in by_demand if report.demand > 0]
    assert named[0] == (Origin.trace_id, Origin.root)
    assert named[-1] == ("", ""), "after the activation demand is only demand"
    assert rig.aggregator.activations[0] == ("", "")


async def test_t1_a_report_that_failed_did_not_tell(rig: Rig) -> None:
    rig.aggregator.status = 503
    rig.timeline.begun()
    rig.admission.admit()
    await eventually(lambda: rig.aggregator.activations[-1:] == [(rig.timeline.activation_id, "")])
    await rig.reports(2)
    assert "told" not in rig.timeline.moments()
    rig.aggregator.status = 204
    await eventually(lambda: "told" in rig.timeline.moments())


@pytest.mark.parametrize("code", [200, 302, 401, 404, 429, 503])
async def test_g12_an_error_status_is_never_followed_by_a_report_on_the_same_connection(
    rig: Rig, code: int
) -> None:
    await rig.reports(1)
    rig.aggregator.status = code
    before = rig.aggregator.accepted
    await rig.reports(4)
    assert rig.aggregator.accepted >= before + 3
    assert all(count == 1 for number, count in rig.aggregator.per_connection.items() if number > before)
    assert rig.service.counts.reconnects["report"] >= 3
    assert rig.service.counts.reports["error"] >= 3

    rig.aggregator.status = 204
    successes = rig.service.counts.reports["success"]
    await eventually(lambda: rig.service.counts.reports["success"] > successes)


@pytest.mark.parametrize("behaviour", [0, -1])
async def test_g12_a_report_that_times_out_or_breaks_makes_a_new_connection(
    rig: Rig, behaviour: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(reporter_module, "TIMEOUT", 0.1)
    await rig.reports(1)
    rig.aggregator.status = behaviour
    before = rig.aggregator.accepted
    await eventually(lambda: rig.aggregator.accepted >= before + 2)
    assert rig.service.counts.reports["error"] >= 1


async def test_g12_undelivered_demand_is_seen(rig: Rig) -> None:
    rig.aggregator.status = 404
    rig.admission.admit()
    await eventually(lambda: rig.delivery.undelivered_seconds > 0)
    assert rig.delivery.last_error == "status 404"
    rig.aggregator.status = 204
    await eventually(lambda: rig.delivery.undelivered_seconds == 0)


async def test_g12_demand_that_no_address_or_token_can_deliver_is_seen_with_its_cause(rig: Rig) -> None:
    rig.aggregator.status = 401
    rig.admission.admit()
    await eventually(lambda: "refuses the token" in rig.delivery.last_error)
    await eventually(lambda: rig.delivery.undelivered_seconds > 0)
    other = Rig(rig.aggregator, rig.token, url="http://127.0.0.1:90911/v1/demand")
    other.admission.admit()
    other.reporter.start()
    await eventually(lambda: other.service.counts.reports["error"] >= 2)
    await eventually(lambda: other.delivery.undelivered_seconds > 0)
    assert "http://127.0.0.1:90911/v1/demand: " in other.delivery.last_error
    await other.reporter.withdraw()
    other.meter.close()


async def test_g12_reports_go_on_after_an_unforeseen_error(rig: Rig, monkeypatch: pytest.MonkeyPatch) -> None:
    await rig.reports(1)

    def flush() -> DemandState:
        raise RuntimeError("bug")

    with monkeypatch.context() as patched:
        patched.setattr(rig.meter, "flush", flush)
        await eventually(lambda: rig.delivery.last_error.endswith("RuntimeError: bug"))
        assert rig.delivery.delivered is False
    await eventually(lambda: rig.delivery.delivered is True)
    assert rig.supervisor.failures["demand-reporter"] >= 1


async def test_a_rotated_token_is_used_from_the_next_report_on(rig: Rig) -> None:
    await rig.reports(1)
    rig.token.write_text("n" * 43)
    await eventually(lambda: rig.aggregator.authorizations[-1] == "bearer " + "n" * 43)


async def test_the_other_line_of_the_token_file_is_tried_after_a_401(rig: Rig) -> None:
    rig.token.write_text("n" * 43 + "\n" + TOKEN + "\n")
    rig.aggregator.status = 401
    await eventually(lambda: len(set(rig.aggregator.authorizations)) >= 2)


async def test_without_a_token_nothing_is_sent_and_it_counts_as_an_error(rig: Rig) -> None:
    await rig.reports(1)
    rig.token.unlink()
    errors = rig.service.counts.reports["error"]
    await eventually(lambda: rig.service.counts.reports["error"] > errors)
    assert "token file" in rig.delivery.last_error


async def test_g8_the_report_is_withdrawn_last(rig: Rig) -> None:
    rig.admission.admit()
    await eventually(lambda: bool(rig.aggregator.reports) and rig.aggregator.reports[-1].demand == 1)
    assert await rig.reporter.withdraw()
    last = rig.aggregator.reports[-1]
    assert last.demand == 0
    assert last.sequence == max(report.sequence for report in rig.aggregator.reports)
    count = len(rig.aggregator.reports)
    await asyncio.sleep(0.15)
    assert len(rig.aggregator.reports) == count


async def test_g8_a_withdrawal_nobody_takes_does_not_hold_up_the_stop(
    rig: Rig, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(reporter_module, "TIMEOUT", 0.1)
    await rig.reports(1)
    rig.aggregator.status = 0
    assert not await asyncio.wait_for(rig.reporter.withdraw(), WAIT_SECONDS)


async def test_proxy_settings_are_ignored(rig: Rig, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("HTTP_PROXY", f"http://{refusing_address()}")
    await rig.reports(2)
    assert rig.service.counts.reports["error"] == 0


async def test_the_load_goes_only_to_a_scaler_that_has_said_that_it_reads_it(rig: Rig) -> None:
    rig.service.room.concurrency = 4
    rig.service.load.at_fallback = 2
    rig.admission.admit()
    await rig.reports(3)
    assert {report.load for report in rig.aggregator.reports} == {None}
    rig.aggregator.lines = ("x-noctaya-reads-load: true",)
    await eventually(lambda: rig.aggregator.reports[-1].load == 500_000)
    rig.aggregator.lines, rig.aggregator.status = (), 400  # an older scaler has taken its place
    await eventually(lambda: rig.aggregator.reports[-1].load is None)

"""What a gateway with many services reports, and what each of them hears of it."""

from __future__ import annotations

import asyncio
import json
from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any

import pytest
from noctaya_gateway.activation.lease import Outcome
from noctaya_gateway.demand.delivery import Delivery
from noctaya_gateway.reports import reporter as reporter_module
from noctaya_gateway.reports.reporter import ManyServices, Message, Reporter
from noctaya_gateway.services.service import Service
from noctaya_gateway.services.settings import ServiceSettings
from noctaya_kit import eventually
from noctaya_service.process.token_file import TokenFile

from .servers import Server, status


class Rig:
    """Three services, and what is reported of them."""

    def __init__(self) -> None:
        self.risen = asyncio.Event()
        self.services = [self.open(name) for name in "xyz"]
        self.x, self.y, self.z = self.services
        self.reported = ManyServices(self.services, risen=self.risen)
        self.sequence = 0

    def open(self, name: str) -> Service:
        service = Service(
            ServiceSettings(backend_url="http://h", ready_grace=0),
            timers=asyncio.get_running_loop(),
            name=name,
            namespace="m",
            aggregated=True,
        )
        service.demand.on_rise = self.risen.set
        return service

    def compose(self) -> tuple[Message, dict[str, Any]]:
        self.sequence += 1
        message = self.reported.compose("gw/1", self.sequence)
        return message, json.loads(message.content)

    def failing(self) -> list[Delivery]:
        return [delivery for delivery in self.reported.deliveries() if delivery.failing_seconds > 0]


@pytest.fixture
async def rig() -> AsyncIterator[Rig]:
    made = Rig()
    yield made
    for service in made.services:
        service.close()


async def test_a_report_has_the_demand_of_all_services_and_names_those_without(rig: Rig) -> None:
    rig.x.admission.admit()
    rig.x.admission.admit()
    rig.z.admission.admit()
    _, report = rig.compose()
    assert report == {
        "version": 2,
        "memberID": "gw/1",
        "sequence": 1,
        "services": {"m/x": 2, "m/z": 1},
        "idle": ["m/y"],
    }


async def test_services_without_demand_are_named_from_time_to_time_and_after_a_lost_report(
    rig: Rig, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(reporter_module, "COMPLETE", 3600.0)
    message, _ = rig.compose()
    rig.reported.delivered(message)
    rig.x.admission.admit()
    message, report = rig.compose()
    assert (report["services"], "idle" in report) == ({"m/x": 1}, False)
    rig.reported.failed("status 503")
    rig.y.admission.admit()
    message, report = rig.compose()
    assert (report["services"], report["idle"]) == ({"m/x": 1, "m/y": 1}, ["m/z"])
    rig.reported.delivered(message)
    assert "idle" not in rig.compose()[1]
    monkeypatch.setattr(reporter_module, "COMPLETE", 0.0)
    assert rig.compose()[1]["idle"] == ["m/z"]


async def test_only_a_rise_from_zero_is_news(rig: Rig) -> None:
    rig.compose()
    news = asyncio.create_task(rig.reported.news())
    await asyncio.sleep(0)
    assert not news.done()
    slot = rig.x.admission.admit()
    await news
    rig.compose()
    rig.x.admission.admit()
    slot.release()
    assert not rig.risen.is_set()


async def test_t1_each_service_names_its_activation_until_it_was_told(rig: Rig) -> None:
    for service in (rig.x, rig.y):
        service.timeline.begun()
        service.admission.admit()
    message, report = rig.compose()
    assert report["activations"] == {
        service.key: {"id": service.timeline.activation_id, "traceparent": ""} for service in (rig.x, rig.y)
    }
    rig.x.timeline.ended(Outcome.READY, "")
    rig.reported.failed("timeout")
    assert "told" not in rig.y.timeline.moments()
    message, report = rig.compose()
    assert set(report["activations"]) == {"m/y"}
    rig.reported.delivered(message)
    assert "told" in rig.y.timeline.moments()
    assert "told" not in rig.x.timeline.moments()
    assert "activations" not in rig.compose()[1]


async def test_g12_each_service_knows_whether_its_demand_is_delivered_and_the_log_has_one_line_for_all(
    rig: Rig,
) -> None:
    rig.reported.failed("status 503")
    await eventually(lambda: all(service.delivery.delivered is False for service in rig.services))
    assert len(rig.failing()) == 1, "nobody waits: the way as a whole is enough"
    rig.x.admission.admit()
    await eventually(lambda: rig.x.delivery in rig.failing())
    assert len(rig.failing()) == 2
    rig.reported.delivered(rig.compose()[0])
    assert [service.delivery.delivered for service in rig.services] == [True] * 3
    assert not rig.failing()


async def test_g8_the_last_report_has_no_demand(rig: Rig) -> None:
    rig.x.admission.admit()
    report = json.loads(rig.reported.withdraw("gw/1", 9).content)
    assert (report["services"], report["idle"]) == ({}, ["m/x", "m/y", "m/z"])


async def test_a_scaler_that_knows_one_service_only_is_named_as_the_cause(
    rig: Rig, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(reporter_module, "RETRY", 0.01)

    async def refuse(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        await reader.readuntil(b"}")
        writer.write(status(400))

    scaler = Server(refuse)
    scaler.start()
    token = tmp_path / "token"
    token.write_text("t" * 43)
    reporter = Reporter(
        url=f"http://{scaler.address}/v1/demand",
        gateway_id="gw",
        token=TokenFile(token, min_length=32),
        reported=rig.reported,
    )
    reporter.start()
    await eventually(lambda: "refuses a report of many services" in rig.x.delivery.last_error)
    await reporter.withdraw()
    await scaler.stop()

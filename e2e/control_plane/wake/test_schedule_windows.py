"""Schedules with the real KEDA."""

from __future__ import annotations

from datetime import datetime
from zoneinfo import ZoneInfo

import httpx
import pytest
from noctaya_kit import until
from noctaya_wake import Fleet

ZONE = "Asia/Tokyo"
pytestmark = pytest.mark.xdist_group("wake")


@pytest.mark.timeout(500)
def test_a_window_starts_a_service_without_a_request_and_an_asleep_window_stops_it(
    one_gateway: Fleet,
) -> None:
    fleet, world = one_gateway, one_gateway.world()
    hour = datetime.now(ZoneInfo(ZONE)).hour
    window = {"start": f"0 {hour} ? * sun-sat", "end": f"0 {(hour + 3) % 24} * * *", "timeZone": ZONE}
    office, repairs = {**window, "name": "office", "min": 1}, {**window, "name": "repairs", "asleep": True}
    fleet.create("chat", scaling={"schedules": [office]})
    (gateway,) = fleet.gateways("chat")
    until(lambda: fleet.engines("chat"), what="an engine that the cron trigger started")
    current = until(lambda: world.status("chat").get("schedule", {}).get("current"), what="the window")
    assert current == {"name": "office", "state": "Awake", "replicas": 1}

    fleet.api.merge(world.path("chat"), {"spec": {"scaling": {"schedules": [office, repairs]}}})
    until(lambda: fleet.replicas("chat") == 0, what="no replica wanted")
    with httpx.Client(base_url=gateway, trust_env=False, timeout=120) as client:
        until(lambda: '"asleep"' in client.get("/v1/models").text, what="the model listed as asleep")
        refusal = client.post("/v1/chat/completions", json={"model": "stub", "messages": []})
    assert (refusal.status_code, refusal.json()["error"]["code"]) == (503, "asleep")
    assert "schedule repairs keeps the service asleep until" in refusal.text

    fleet.api.merge(world.path("chat"), {"spec": {"scaling": {"schedules": [office]}}})
    until(lambda: fleet.replicas("chat") == 1, what="a replica wanted again")

"""The command reads a status by its fields, and by the words of a release that lacks them."""

from typing import Any

import pytest
from noctaya_cli.views.service_view import ServiceView, view_of


def view_with(**status: Any) -> ServiceView:
    return view_of(
        {"metadata": {"name": "chat", "namespace": "team"}, "status": {"phase": "Ready", **status}}
    )


@pytest.mark.parametrize(
    ("message", "fields", "is_forecast"),
    [
        ("a policy rules out the next Pod", {"refusedInDryRun": True}, True),
        ("the scaler's Pod would be refused: no latest tags", {}, True),
        ("the scaler's Pod is refused: no latest tags", {}, False),
    ],
)
def test_a_refused_dry_run_is_a_forecast(message: str, fields: dict[str, bool], is_forecast: bool) -> None:
    degraded = {"type": "Degraded", "status": "True", "reason": "AdmissionDenied", "message": message}
    view = view_with(conditions=[degraded], **fields)
    assert (view.forecast is not None, view.degraded is None) == (is_forecast, is_forecast)


@pytest.mark.parametrize(
    ("fields", "is_called_off"),
    [
        ({"message": "nobody waits any more", "calledOff": True}, True),
        ({"message": "the start was called off before a replica was ready"}, True),
        ({"message": "the image can't be pulled"}, False),
    ],
)
def test_a_start_that_was_called_off(fields: dict[str, object], is_called_off: bool) -> None:
    record = {"outcome": "Failed", "requested": "2026-11-30T10:00:00Z", **fields}
    view = view_with(lastActivation=record, recentActivations=[record])
    assert view.activation is not None
    assert [bool(each.called_off) for each in (view.activation, *view.former)] == [is_called_off] * 2

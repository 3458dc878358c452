"""What a ScaledObject says of autoscaling, as far as no cluster is needed for it."""

from __future__ import annotations

from datetime import UTC, datetime, timedelta

import pytest
from noctaya_operator.facts.facts import Facts
from noctaya_operator.judge.autoscaling_state import judge_autoscaling, silence_of
from noctaya_operator.kube.objects import Object
from samples import plan, raw_service

MADE = datetime(2026, 1, 1, tzinfo=UTC)


def scaled_object(*conditions: Object) -> Object:
    metadata = {"name": "chat", "namespace": "team", "creationTimestamp": "2026-01-01T00:00:00Z"}
    return {"metadata": metadata, "status": {"conditions": list(conditions)}}


def after(seconds: int) -> Facts:
    return Facts(now=MADE + timedelta(seconds=seconds), service=raw_service(), plan=plan(), demand_token="")


@pytest.mark.parametrize(("seconds", "ready"), [(0, True), (59, True), (60, False), (86400, False)])
def test_o4_a_keda_that_never_looked_shows_after_a_minute(seconds: int, ready: bool) -> None:
    ours = scaled_object()
    state = judge_autoscaling(after(seconds), ours, held=False)
    assert state.holds is ready
    assert ("watches other namespaces" in state.message) is not ready


def test_o4_a_keda_that_looked_once_is_not_silent() -> None:
    ours = scaled_object({"type": "Ready", "status": "Unknown"})
    assert silence_of(ours, MADE + timedelta(days=1)) is None


@pytest.mark.parametrize(
    ("reason", "seconds", "ready"),
    [("TriggerError", 59, True), ("TriggerError", 60, False), ("ScaledObjectCheckFailed", 0, False)],
)
def test_o4_failed_polls_of_a_new_scaler_show_after_a_minute(reason: str, seconds: int, ready: bool) -> None:
    ours = scaled_object({"type": "Ready", "status": "False", "reason": reason, "message": "no answer"})
    state = judge_autoscaling(after(seconds), ours, held=False)
    assert (state.holds, "no answer" in state.message) == (ready, not ready)

"""`explain` and `status` during and after a repair."""

from datetime import UTC, datetime, timedelta
from typing import Any

import pytest
from noctaya_cli.views.explain import Explanation, draw_explanation, json_of
from noctaya_cli.views.service_view import view_of

from . import objects

NOW = datetime(2027, 1, 1, 12, 10, tzinfo=UTC)
MESSAGE = "the engine crashes on node one"
CRASH = {"message": "CUDA error: uncorrectable ECC error encountered", "time": "2027-01-01T12:00:00Z"}


def explained(state: str, **status: Any) -> Explanation:
    repair = {"state": state, "message": MESSAGE, "since": "2027-01-01T12:00:00Z", "job": "uid"}
    return Explanation(service=view_of(objects.llm_service(repair=repair, **status)), now=NOW)


def page(found: Explanation) -> str:
    return "\n".join(draw_explanation(found, width=200))


@pytest.mark.parametrize("status", [{"phase": "Prewarming"}, {"phase": "Loading", "lastFailure": CRASH}])
def test_a_repair_is_not_called_healthy(status: dict[str, Any]) -> None:
    found = explained("Repairing", **status)
    assert MESSAGE in page(found)
    assert "It is being repaired" in page(found)
    assert "Nothing" not in page(found)
    assert found.service.notes(NOW) == [MESSAGE]
    assert json_of(found)["repair"].keys() == {"state", "message", "since"}


@pytest.mark.parametrize(("state", "verdict"), [("Starting", "has answered yet"), ("Repaired", "Nothing is")])
def test_a_replacement_is_shown_with_the_end_of_the_old_log(state: str, verdict: str) -> None:
    cause = "the engine in Pod chat-1 was replaced because it did not answer a test request"
    log = "\n".join(f"line {number}." for number in range(20))
    replaced = {"time": "2027-01-01T12:00:00Z", "message": cause, "log": log}
    repair = {"state": state, "steps": ["Pod"], "message": cause, "replaced": replaced}
    service = view_of(objects.llm_service(repair=repair))
    text = page(Explanation(service=service, now=NOW))
    assert text.count(cause) == 1
    assert verdict in text
    assert "line 19." in text
    assert "line 1." not in text
    assert service.notes(NOW) == [f"10m ago, {cause}"]
    assert not service.notes(NOW + timedelta(hours=2))


def test_a_finished_repair_is_history() -> None:
    found = explained("Repaired", phase="Ready", replicas=1)
    assert f"{MESSAGE} (10m ago)" in page(found)
    assert "Nothing is wrong" in page(found)
    assert not found.service.notes(NOW)
    assert MESSAGE not in page(explained("Superseded"))

"""A scene's readings while other processes are late."""

from __future__ import annotations

from base64 import b64encode
from typing import Any, cast

import httpx
import pytest
from noctaya_kit import ApiClient, NotYet, Object, Refused
from noctaya_scenarios import scene as scenes
from noctaya_scenarios.reach import Reach
from noctaya_scenarios.scene import Scene
from noctaya_scenarios.traces import spans_of
from opentelemetry.proto.collector.trace.v1.trace_service_pb2 import ExportTraceServiceRequest

MISSING = Refused(httpx.Response(404))


class Script(ApiClient):
    """Gives these answers in turn, by the end of the path, and then repeats the last answer."""

    def __init__(self, **answers: list[Any]) -> None:
        self.answers = answers

    def request(self, method: str, path: str, body: Any = None, **options: str) -> Any:
        left = self.answers.get(path.rpartition("/")[2], [{"items": []}])
        answer = left.pop(0) if len(left) > 1 else left[0]
        if isinstance(answer, Exception):
            raise answer
        return answer


@pytest.fixture(autouse=True)
def no_pauses(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(scenes, "POLL_SECONDS", 0)


def scene_of(**answers: list[Any]) -> Scene:
    return Scene(Script(**answers), "team", lambda *_: "", cast(Reach, None), gateways=2)


def ready(*names: str) -> Object:
    status = {"conditions": [{"type": "Ready", "status": "True"}]}
    return {"items": [{"metadata": {"name": name}, "status": status} for name in names]}


def test_a_scaled_object_is_waited_for() -> None:
    assert scene_of(chat=[MISSING, MISSING, {"spec": {}}]).scaled_object() == {"spec": {}}


def test_demand_comes_from_a_scaler_that_is_ready_and_has_heard_the_gateways() -> None:
    metrics = [
        Refused(httpx.Response(503)),
        "noctaya_scaler_demand 0\nnoctaya_scaler_demand_unknown 1",
        "noctaya_scaler_demand 3\nnoctaya_scaler_demand_unknown 0",
    ]
    assert scene_of(pods=[ready(), ready("scaler")], metrics=metrics).demand() == 3


def test_a_gateway_that_is_not_ready_is_not_taken_to_know_the_replicas() -> None:
    metrics = [f'noctaya_gateway_backends{{state="ready"}} {count}' for count in (1, 0, 1, 1, 1)]
    scene_of(pods=[ready("first"), ready("first", "second")], metrics=metrics).await_known(1)
    assert len(metrics) == 1, "both gateways were read twice"


@pytest.mark.parametrize("late", [MISSING, httpx.ReadTimeout("stalled"), ConnectionRefusedError(), {}])
def test_a_wait_outlasts_what_is_late_and_names_it_at_its_timeout(late: object) -> None:
    scene = scene_of(chat=[late, late, late, {"status": "written"}])

    def look() -> object:
        return scene.api.get("/chat")["status"]

    with pytest.raises(NotYet, match=r"a status \((Refused|ReadTimeout|ConnectionRefusedError|KeyError)"):
        scene.until(look, within=0, what="a status")
    assert scene.until(look, within=60, what="a status") == "written"


def test_a_message_that_the_collector_got_twice_counts_once() -> None:
    message = ExportTraceServiceRequest()
    batch = message.resource_spans.add()
    batch.resource.attributes.add(key="service.name").value.string_value = "gateway"
    batch.scope_spans.add().spans.add(trace_id=b"\1" * 16, name="upstream")
    line = f"spans {b64encode(message.SerializeToString()).decode()}\n"
    api = Script(pods=[ready("collector")], log=[f"{line}BrokenPipeError: [Errno 32]\n{line}{line[:20]}"])
    assert [span.name for span in spans_of(api, "01" * 16)] == ["upstream"]

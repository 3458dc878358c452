from __future__ import annotations

import threading
import time
from collections.abc import Iterator

import pytest
from noctaya_gateway.activation.timeline import ActivationTimeline, Moments, Swap
from noctaya_gateway.keys.usage import NO_USAGE, Usage
from noctaya_gateway.reports.tracing import Tracing
from opentelemetry.sdk.trace import ReadableSpan, SpanProcessor, TracerProvider
from opentelemetry.sdk.trace.export import SimpleSpanProcessor
from opentelemetry.sdk.trace.export.in_memory_span_exporter import InMemorySpanExporter
from opentelemetry.trace import SpanKind, StatusCode

PARENT = b"00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01"


class Rig:
    def __init__(self) -> None:
        self.exporter = InMemorySpanExporter()
        provider = TracerProvider()
        provider.add_span_processor(SimpleSpanProcessor(self.exporter))
        self.tracing = Tracing(provider)

    def spans(self) -> dict[str, ReadableSpan]:
        return {span.name: span for span in self.exporter.get_finished_spans()}


@pytest.fixture
def rig() -> Iterator[Rig]:
    made = Rig()
    yield made
    made.tracing.close()


def test_a_request_has_a_span_with_one_child_for_each_phase(rig: Rig) -> None:
    trace = rig.tracing.begin(b"POST", b"/v1/chat/completions?x=1", [])
    for phase in ("admission", "activation", "upstream"):
        trace.phase(phase)
    trace.end(200)
    spans = rig.spans()
    root = spans["POST /v1/chat/completions"]
    assert list(spans) == ["admission", "activation", "upstream", "POST /v1/chat/completions"]
    for phase in ("admission", "activation", "upstream"):
        parent = spans[phase].parent
        assert parent is not None
        assert root.context is not None
        assert parent.span_id == root.context.span_id
    assert root.attributes is not None
    assert root.attributes["http.response.status_code"] == 200
    assert root.attributes["url.path"] == "/v1/chat/completions"
    kinds = {name: span.kind for name, span in spans.items() if span.kind is not SpanKind.INTERNAL}
    assert kinds == {"POST /v1/chat/completions": SpanKind.SERVER, "upstream": SpanKind.CLIENT}


@pytest.mark.parametrize(
    ("usage", "expected"),
    [
        (None, (None, None, None)),
        (Usage(7, 0), (7, 0, None)),
        (Usage(7, 1, complete=False), (7, 1, True)),
        (NO_USAGE, (None, None, True)),
    ],
)
def test_the_span_has_the_reported_tokens(rig: Rig, usage: Usage | None, expected: object) -> None:
    rig.tracing.begin(b"POST", b"/", []).end(200, usage)
    names = ("gen_ai.usage.input_tokens", "gen_ai.usage.output_tokens", "noctaya.usage_missing")
    assert tuple(map((rig.spans()["POST"].attributes or {}).get, names)) == expected


def test_a_wait_has_a_span_for_each_phase_of_the_swap_that_it_saw(rig: Rig) -> None:
    trace = rig.tracing.begin(b"POST", b"/", [])
    trace.wait(None)
    # The request came about halfway through the other model's sleep.
    ready = time.time() + 3000
    swap = Swap(500.0, 2000.0, 2000.0, other="team/code", full_start=False, reason="")
    trace.add_swap(Moments("1" * 32, "", ready - 4500, ready=ready, resident=True, swap=swap))
    trace.end(200)
    spans = rig.spans()
    assert list(spans) == ["other_sleep", "wake", "activation", "POST"]
    sleep, wake, wait = spans["other_sleep"], spans["wake"], spans["activation"]
    assert wake.parent == sleep.parent == wait.context
    assert wake.start_time == sleep.end_time
    assert wake.end_time == pytest.approx(ready * 1e9, abs=1e4)
    assert sleep.start_time == pytest.approx(wait.start_time, abs=100e9)
    assert (wait.attributes, wake.attributes) == (
        {"noctaya.standby": True},
        {"noctaya.swap.other": "team/code"},
    )


def test_spans_are_not_named_after_ids(rig: Rig) -> None:
    for target in (b"/v1/models", b"/v1/models/org/qwen", b"/v1/responses/resp_1f", b"/wp-login.php"):
        rig.tracing.begin(b"GET", target, []).end(200)
    assert [span.name for span in rig.exporter.get_finished_spans()] == ["GET /v1/models", *["GET"] * 3]


def test_a_request_names_its_service_where_there_are_several(rig: Rig) -> None:
    trace = rig.tracing.begin(b"POST", b"/", [])
    trace.name_service("team", "qwen")
    trace.end(200)
    attributes = rig.spans()["POST"].attributes
    assert attributes is not None
    assert (attributes["k8s.namespace.name"], attributes["noctaya.llmservice"]) == ("team", "qwen")


def test_g11_the_clients_traceparent_is_continued_upstream(rig: Rig) -> None:
    trace = rig.tracing.begin(b"POST", b"/", [(b"TraceParent", PARENT), (b"x", b"y")])
    trace.phase("upstream")
    version, trace_id, span_id, flags = trace.traceparent.split(b"-")
    assert (version, trace_id, flags) == (b"00", PARENT.split(b"-")[1], b"01")
    trace.end(200)
    upstream = rig.spans()["upstream"].context
    assert upstream is not None
    assert span_id == b"%016x" % upstream.span_id


def test_without_a_client_trace_a_new_one_begins(rig: Rig) -> None:
    trace = rig.tracing.begin(b"GET", b"/", [])
    assert len(trace.traceparent) == len(PARENT)
    trace.end(204)


def test_t1_the_wait_names_the_activation_and_links_to_the_request_that_began_it(rig: Rig) -> None:
    line = ActivationTimeline()
    first = rig.tracing.begin(b"POST", b"/v1/completions", [(b"traceparent", PARENT)])
    with line.asked_by(first):
        line.begun()
    second = rig.tracing.begin(b"POST", b"/second", [])
    for trace in (first, second):
        trace.wait(line.current)
        trace.end(200)
    assert line.activation_id == first.trace_id == PARENT.split(b"-")[1].decode() != second.trace_id
    began, joined = (span for span in rig.exporter.get_finished_spans() if span.name == "activation")
    for span in (began, joined):
        assert span.attributes == {"noctaya.activation.id": line.activation_id}
    assert not began.links
    root = rig.spans()["POST /v1/completions"].context
    assert root is not None
    (link,) = joined.links
    assert (link.context.trace_id, link.context.span_id) == (root.trace_id, root.span_id)


def test_t1_a_wait_for_an_activation_that_nobody_traced_links_to_nothing(rig: Rig) -> None:
    line = ActivationTimeline()
    line.begun()
    trace = rig.tracing.begin(b"POST", b"/", [])
    trace.wait(line.current)
    trace.end(200)
    span = rig.spans()["activation"]
    assert (span.attributes, list(span.links)) == ({"noctaya.activation.id": line.activation_id}, [])


def test_a_server_error_and_a_client_that_left_are_told_apart(rig: Rig) -> None:
    rig.tracing.begin(b"POST", b"/v1/completions", []).end(503)
    rig.tracing.begin(b"POST", b"/left", []).end(None)
    spans = rig.spans()
    assert spans["POST /v1/completions"].status.status_code is StatusCode.ERROR
    assert spans["POST"].attributes == {
        "http.request.method": "POST",
        "url.path": "/left",
        "noctaya.client_left": True,
    }


def test_a_collector_that_hangs_does_not_hold_up_the_stop() -> None:
    release, ended = threading.Event(), threading.Event()

    class Hanging(SpanProcessor):
        def shutdown(self) -> None:
            release.wait(60)
            ended.set()

    provider = TracerProvider(shutdown_on_exit=False)
    provider.add_span_processor(Hanging())
    Tracing(provider).close(timeout=0.05)
    assert not ended.is_set()
    release.set()

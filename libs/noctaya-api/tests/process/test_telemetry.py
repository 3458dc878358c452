"""Traces over a real collector's socket: who they are of, what is refused, what one that is away costs."""

import logging
import ssl
import threading
from collections.abc import Iterator
from pathlib import Path

import pytest
import trustme
from noctaya_kit import closed_port
from noctaya_kit.collector import Collector
from noctaya_service.process.telemetry import (
    TracingUnusable,
    check_tracing,
    configure_tracing,
    flush_tracing,
)
from noctaya_service.process.trace_exporter import SHORTEST, CollectorExporter
from opentelemetry.sdk.trace import ReadableSpan, SpanProcessor, TracerProvider
from opentelemetry.sdk.trace.export import SimpleSpanProcessor, SpanExportResult

ENDPOINT = "OTEL_EXPORTER_OTLP_ENDPOINT"
SECRET = "hunter2secret"


@pytest.fixture
def collector() -> Iterator[Collector]:
    with Collector() as running:
        yield running


def test_without_an_endpoint_there_is_no_tracing() -> None:
    assert configure_tracing("noctaya-test", environ={}) is None
    assert configure_tracing("noctaya-test", environ={ENDPOINT: ""}) is None


@pytest.mark.parametrize("variable", [ENDPOINT, "OTEL_EXPORTER_OTLP_TRACES_ENDPOINT"])
def test_spans_reach_the_configured_collector_with_the_services_name(
    variable: str, collector: Collector, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv(variable, collector.url if variable == ENDPOINT else f"{collector.url}/v1/traces")
    provider = configure_tracing("noctaya-test")
    assert provider is not None
    with provider.get_tracer("test").start_as_current_span("activation"):
        pass
    provider.shutdown()
    ((path, body),) = collector.received
    assert path == "/v1/traces"
    assert b"noctaya-test" in body
    assert b"activation" in body


@pytest.mark.parametrize("trusted", [True, False])
def test_the_authority_beside_the_headers_verifies_the_collector(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, trusted: bool
) -> None:
    authority, tls = trustme.CA(), ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    authority.issue_cert("127.0.0.1").configure_cert(tls)
    with Collector(tls=tls) as collector:
        monkeypatch.setenv(ENDPOINT, collector.url)
        monkeypatch.setenv("OTEL_EXPORTER_OTLP_TIMEOUT", "60" if trusted else "0.7")
        exporter = CollectorExporter(headers=tmp_path / "headers")
        (authority if trusted else trustme.CA()).cert_pem.write_to_path(tmp_path / "ca.crt")
        exporter.export([])
        exporter.shutdown()
    assert bool(collector.received) is trusted


def test_a_trace_says_which_pod_it_is_of_and_the_environment_wins(
    collector: Collector, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv(ENDPOINT, collector.url)
    monkeypatch.setenv("OTEL_SERVICE_NAME", "named-by-hand")
    monkeypatch.setenv("OTEL_RESOURCE_ATTRIBUTES", "k8s.namespace.name=theirs")
    monkeypatch.setenv("HOSTNAME", "chat-gateway-abc")
    outside = configure_tracing("noctaya-test")
    monkeypatch.setenv("KUBERNETES_SERVICE_HOST", "10.96.0.1")
    provider = configure_tracing("noctaya-test", attributes={"k8s.namespace.name": "ours", "a": "b"})
    assert provider is not None
    assert outside is not None
    found = provider.resource.attributes
    wanted = ("service.name", "k8s.namespace.name", "k8s.pod.name", "a")
    assert [found.get(name) for name in wanted] == ["named-by-hand", "theirs", "chat-gateway-abc", "b"]
    assert "k8s.pod.name" not in outside.resource.attributes
    provider.shutdown()
    outside.shutdown()


@pytest.mark.parametrize(
    ("value", "problem"),
    [
        (f"http://user:{SECRET}@collector:4318", "NOCTAYA_TRACES_HEADERS_FILE"),
        (f"https://{SECRET}@collector", "must hold no user and no password"),
        (f"http://:{SECRET}@[::1", "is no URL"),
        (f"http://collector:4318?token={SECRET}", "no query"),
        (f"http://collector:4318#{SECRET}", "no fragment"),
        ("collector:4318", "must be an http:// or https:// URL"),
        ("grpc://collector:4317", "must be an http:// or https:// URL"),
        ("http://collector:99999", "is no URL"),
        ("http://collector:0", "must be an http:// or https:// URL"),
        ("http://", "must be an http:// or https:// URL"),
    ],
)
@pytest.mark.parametrize("variable", [ENDPOINT, "OTEL_EXPORTER_OTLP_TRACES_ENDPOINT"])
def test_an_endpoint_that_holds_a_credential_or_is_no_url_is_refused_by_name(
    variable: str, value: str, problem: str
) -> None:
    with pytest.raises(TracingUnusable, match=f"^{variable}: ") as refused:
        configure_tracing("noctaya-test", environ={variable: value})
    assert problem in str(refused.value)
    assert SECRET not in str(refused.value)


@pytest.mark.parametrize("variable", ["OTEL_EXPORTER_OTLP_HEADERS", "OTEL_EXPORTER_OTLP_TRACES_HEADERS"])
def test_headers_that_can_t_be_read_are_refused_without_being_told(variable: str) -> None:
    with pytest.raises(TracingUnusable, match=f"^{variable}: header 2 is no name=value") as refused:
        check_tracing({variable: f"a=b,Bearer {SECRET}"})
    assert SECRET not in str(refused.value)


@pytest.mark.parametrize(
    "endpoint", ["http://[::1]:4318", "https://c.example.com/otlp/", "http://collector.observability:4318"]
)
def test_an_endpoint_that_is_a_plain_url_is_taken(endpoint: str) -> None:
    check_tracing({ENDPOINT: endpoint, "OTEL_EXPORTER_OTLP_HEADERS": "authorization=Bearer%20x,a=b=c"})


def exporting(monkeypatch: pytest.MonkeyPatch, url: str, **given: object) -> TracerProvider:
    """Every span is sent when it ends."""
    monkeypatch.setenv(ENDPOINT, url)
    monkeypatch.setenv("OTEL_EXPORTER_OTLP_TIMEOUT", "30")
    provider = TracerProvider(shutdown_on_exit=False)
    provider.add_span_processor(SimpleSpanProcessor(CollectorExporter(**given)))  # type: ignore[arg-type]
    return provider


def emit(provider: TracerProvider) -> None:
    provider.get_tracer("test").start_span("span").end()


def test_headers_of_a_file_go_with_every_batch_and_are_read_again_when_they_change(
    collector: Collector, monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    file = tmp_path / "headers"
    provider = exporting(monkeypatch, collector.url, headers=file)
    emit(provider)
    for text in ("authorization=Bearer%20one\n", "a=b, Authorization=Bearer two"):
        file.write_text(text)
        emit(provider)
    provider.shutdown()
    assert collector.authorizations == [None, "Bearer one", "Bearer two"]


def test_a_file_that_holds_no_headers_is_named_and_its_content_is_not(
    collector: Collector, monkeypatch: pytest.MonkeyPatch, tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    file = tmp_path / "headers"
    file.write_text(f"Authorization: Bearer {SECRET}")
    provider = exporting(monkeypatch, collector.url, headers=file)
    emit(provider)
    provider.shutdown()
    assert not collector.received
    (line,) = caplog.records
    assert f"{file}: header 1 is no name=value" in vars(line)["reason"]
    assert SECRET not in str(vars(line))


def test_an_outage_is_one_line_when_it_begins_and_one_when_it_is_over(
    collector: Collector, monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    caplog.set_level(logging.INFO, "noctaya_api")
    now = [0.0]
    provider = exporting(monkeypatch, collector.url, clock=lambda: now[0])

    def spans(status: int, count: int) -> None:
        collector.status = status
        for _ in range(count):
            emit(provider)

    spans(404, 3)
    (away,) = caplog.records
    assert away.getMessage() == "traces can't be exported and are dropped until they can be"
    assert vars(away)["reason"] == "404 Not Found"
    spans(200, 2)
    (_, back) = caplog.records
    assert (back.getMessage(), vars(back)["spans_lost"]) == ("traces are exported again", 3)
    caplog.clear()
    spans(404, 2)
    spans(200, 1)
    assert not caplog.records, "one that comes and goes is told of once in five minutes"
    now[0] += SHORTEST
    spans(404, 2)
    assert len(caplog.records) == 1
    provider.shutdown()


@pytest.fixture
def closed() -> Iterator[int]:
    with closed_port() as port:
        yield port


def test_a_collector_that_is_away_costs_a_bounded_queue_no_time_and_one_line(
    monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture, closed: int
) -> None:
    caplog.set_level(logging.DEBUG)
    monkeypatch.setenv(ENDPOINT, f"http://127.0.0.1:{closed}")
    monkeypatch.setenv("OTEL_EXPORTER_OTLP_TIMEOUT", "0.7")  # just too short for a second attempt
    export, all_ended, batches = CollectorExporter.export, threading.Event(), list[int]()

    def delayed_export(exporter: CollectorExporter, spans: list[ReadableSpan]) -> SpanExportResult:
        all_ended.wait(60)
        batches.append(len(spans))
        return export(exporter, spans)

    monkeypatch.setattr(CollectorExporter, "export", delayed_export)
    provider = configure_tracing("noctaya-test")
    assert provider is not None
    tracer = provider.get_tracer("test")
    for _ in range(5_000):
        tracer.start_span("request").end()
        assert not batches, "a span waited for its export"
    all_ended.set()
    provider.force_flush()
    assert 2048 <= sum(batches) <= 2048 + 512, "the queue, and the batch that was being sent"
    lines = [line for line in caplog.records if line.levelno >= logging.INFO]
    assert [line.getMessage() for line in lines] == [
        "traces can't be exported and are dropped until they can be"
    ]
    assert "Connection refused" in vars(lines[0])["reason"]
    flush_tracing(provider)


def test_a_collector_that_hangs_does_not_hold_up_the_stop() -> None:
    release, ended = threading.Event(), threading.Event()

    class Hanging(SpanProcessor):
        def shutdown(self) -> None:
            release.wait(60)
            ended.set()

    provider = TracerProvider(shutdown_on_exit=False)
    provider.add_span_processor(Hanging())
    flush_tracing(provider, timeout=0.05)
    assert not ended.is_set()
    release.set()

"""An OTLP collector for the whole release. It logs each message as a line of base64."""

import base64
import re
from collections.abc import Iterable, Iterator
from typing import Final, NamedTuple

from noctaya_kit import ApiClient
from opentelemetry.proto.collector.trace.v1.trace_service_pb2 import ExportTraceServiceRequest
from opentelemetry.proto.common.v1.common_pb2 import KeyValue

from noctaya_scenarios.manifests import STUB_IMAGE, server

NAMESPACE: Final = "noctaya-scenarios"
PORT: Final = 4318
ENDPOINT: Final = f"http://collector.{NAMESPACE}.svc:{PORT}"
RECEIVER: Final = f"""
import base64, gzip, sys
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

class Receiver(BaseHTTPRequestHandler):
    def do_POST(self):
        body = self.rfile.read(int(self.headers["content-length"]))
        if self.headers.get("content-encoding") == "gzip":
            body = gzip.decompress(body)
        sys.stdout.buffer.write(b"spans " + base64.b64encode(body) + b"\\n")  # threads would mix prints
        sys.stdout.buffer.flush()
        self.wfile.write(b"HTTP/1.0 200 OK\\r\\nContent-Length: 0\\r\\n\\r\\n")

ThreadingHTTPServer(("", {PORT}), Receiver).serve_forever()
"""


class Span(NamedTuple):
    program: str
    name: str
    span_id: str
    parent_id: str
    begin: int
    end: int
    attributes: dict[str, str]
    resource: dict[str, str]


def install_collector(api: ApiClient) -> None:
    api.apply({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": NAMESPACE}})
    api.apply_all(server("collector", NAMESPACE, PORT, image=STUB_IMAGE, script=RECEIVER))


def spans_of(api: ApiClient, trace_id: str) -> Iterator[Span]:
    pods = f"/api/v1/namespaces/{NAMESPACE}/pods"
    request = ExportTraceServiceRequest()
    for pod in api.items(pods):
        log = api.request("GET", f"{pods}/{pod['metadata']['name']}/log", accept="*/*")
        # A sender that got no answer in time leaves a traceback in the log, and sends its message again.
        for message in dict.fromkeys(re.findall(r"^spans (\S+)\n", log, re.MULTILINE)):
            request.MergeFromString(base64.b64decode(message))
    for batch in request.resource_spans:
        resource = _strings(batch.resource.attributes)
        for span in (span for scope in batch.scope_spans for span in scope.spans):
            if span.trace_id.hex() == trace_id:
                ids = span.span_id.hex(), span.parent_span_id.hex()
                times = span.start_time_unix_nano, span.end_time_unix_nano
                attributes = _strings(span.attributes)
                yield Span(resource["service.name"], span.name, *ids, *times, attributes, resource)


def _strings(attributes: Iterable[KeyValue]) -> dict[str, str]:
    return {attribute.key: attribute.value.string_value for attribute in attributes}

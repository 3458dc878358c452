"""The access log: one JSON line for a request, on standard output.

A line says who asked for what, how it ended and where the time went. It holds no body, no query, no header
but the request id, and no key, only the key's name. Which requests get a line is NOCTAYA_ACCESS_LOG: all,
those that waited or failed (cold), those that failed (errors), or none. The names of the fields are contract.
"""

from __future__ import annotations

import time
from collections.abc import Callable
from json.encoder import encode_basestring_ascii
from typing import Final, NamedTuple

from noctaya_gateway.activation.timeline import Moments
from noctaya_gateway.backends.balancer import Address
from noctaya_gateway.client.request import Request
from noctaya_gateway.keys.usage import Usage
from noctaya_gateway.reports.line_writer import LineWriter

ALL, COLD, NONE = "all", "cold", "none"

PATH_LIMIT: Final = 256
"""Characters of a path that are written."""
NOTABLE_LINE_WAIT: Final = 1.0
"""Seconds from which a wait for room counts for `cold`; a busy model has countless shorter waits."""
_HEX: Final = frozenset(b"0123456789abcdef")
_FINE: Final = frozenset(("answered", "local"))


class AccessRecord(NamedTuple):
    """What happened to one request; times are monotonic, -1 for what did not happen."""

    outcome: str
    status: int
    sent_status: int
    code: str
    llmservice: str
    """`namespace/name`, where several services are served."""
    key: str
    received: int
    sent: int
    started: float
    waited: float
    forwarded_at: float
    answered_at: float
    address: Address | None
    attempts: int
    activation_id: str
    trace_id: str
    swapped: Moments | None = None
    """The activation of a service with standby that it waited for."""
    usage: Usage | None = None
    fallback: str = ""
    """Why `llmservice` answered in place of another service."""
    fallback_problem: str = ""
    line_wait: float = -1.0
    """Its seconds of waiting for room."""
    variant: str = ""


class AccessLog:
    """Decides which requests get a line and writes it.

    Args:
        kind: `all`, `cold` or `errors`.
        writer: takes the lines.
        wall: Unix time in seconds.
    """

    def __init__(
        self,
        kind: str,
        writer: LineWriter,
        *,
        wall: Callable[[], float] = time.time,
    ) -> None:
        self._all = kind == ALL
        self._waits = kind in (ALL, COLD)
        self._wall = wall
        self._second = -1
        self._stamp = ""
        self.writer = writer

    def wants(self, outcome: str, status: int, waited: float, line_wait: float = -1.0) -> bool:
        """Whether a request that ended with this outcome, status and waits gets a line."""
        fine = status < 400 and outcome in _FINE
        return self._all or not fine or (self._waits and (waited >= 0 or line_wait >= NOTABLE_LINE_WAIT))

    def write(self, record: AccessRecord, request: Request) -> None:
        """Write the line of a request that is over."""
        self.writer.put(render(record, request, now=time.monotonic(), stamp=self._time()))

    def _time(self) -> str:
        now = self._wall()
        second = int(now)
        if second != self._second:
            self._second = second
            self._stamp = time.strftime("%Y-%m-%dT%H:%M:%S.", time.gmtime(second))
        return f"{self._stamp}{int((now - second) * 1000):03d}Z"


def render(record: AccessRecord, request: Request, *, now: float, stamp: str) -> bytes:
    """The line of a request that ended at `now`, monotonic; what did not happen is left out."""
    path = request.target.partition(b"?")[0][:PATH_LIMIT]
    cold = record.waited >= 0
    line = (
        f'{{"ts":"{stamp}","level":"info","logger":"access","msg":"request","service":"gateway",'
        f'"request_id":{_quoted(request.request_id)},"method":{_quoted(request.method)},"path":{_quoted(path)},'
        f'"status":{record.status},"outcome":"{record.outcome}","client":{_quoted(request.peer)},'
        f'"bytes_in":{record.received},"bytes_out":{record.sent},"cold":{"true" if cold else "false"},'
        f'"total_seconds":{now - record.started:.6f}'
    )
    if record.sent_status != record.status:
        line += f',"sent_status":{record.sent_status}'
    if record.code:
        line += f',"code":"{record.code}"'
    if record.llmservice:
        line += f',"llmservice":"{record.llmservice}"'
        if record.fallback:
            line += f',"fallback":"{record.fallback}"'
    problem = record.fallback_problem
    line += f',"fallback_problem":{encode_basestring_ascii(problem)}' if problem else ""
    line += f',"variant":{encode_basestring_ascii(record.variant)}' if record.variant else ""
    if record.key:
        line += f',"key":"{record.key}"'
    if record.usage is not None:
        line += _tokens(record.usage)
    line += _waits(record)
    if record.activation_id:
        line += f',"activation_id":"{record.activation_id}"'
    if (swapped := record.swapped) is not None:
        line += f',"standby":{"true" if swapped.resident else "false"}'
        for phase, seconds in swapped.swap.phases.items() if swapped.swap is not None else ():
            line += f',"{phase}_seconds":{seconds:.6f}'
    if record.address is not None:
        line += (
            f',"backend":{encode_basestring_ascii(str(record.address))},"attempts":{record.attempts},'
            f'"upstream_seconds":{now - record.forwarded_at:.6f}'
        )
    if record.answered_at >= 0:
        line += f',"ttfb_seconds":{record.answered_at - record.started:.6f}'
    if trace := record.trace_id or trace_of(request.traceparent):
        line += f',"trace_id":"{trace}"'
    return (line + "}\n").encode("ascii")


def _waits(record: AccessRecord) -> str:
    for_start = f',"wait_seconds":{record.waited:.6f}' if record.waited >= 0 else ""
    for_room = f',"line_wait_seconds":{record.line_wait:.6f}' if record.line_wait >= 0 else ""
    return for_start + for_room


def _tokens(usage: Usage) -> str:
    counted = f',"input_tokens":{usage.input},"output_tokens":{usage.output}' if usage.reported else ""
    if usage.complete:
        return counted
    return (
        f'{counted},"usage_missing":true,"estimated_input_tokens":{usage.estimated_input},'
        f'"estimated_output_tokens":{usage.estimated_output}'
    )


def trace_of(traceparent: bytes) -> str:
    """The trace id of a W3C `traceparent`; "" when it has none that is well formed."""
    if len(traceparent) < 55 or traceparent[2:3] != b"-" or traceparent[35:36] != b"-":
        return ""
    trace = traceparent[3:35]
    return trace.decode("ascii") if _HEX.issuperset(trace) and trace.strip(b"0") else ""


def _quoted(text: bytes) -> str:
    return encode_basestring_ascii(text.decode("latin-1"))

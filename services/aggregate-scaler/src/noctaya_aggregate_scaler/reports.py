"""`POST /v1/demand` and `/v1/loads`: the checks of the README, in its order, and the answers.

The order matters: a busy or misconfigured scaler says so before it looks at credentials, and nobody without a
credential gets a body read.
"""

import asyncio
import json
from collections.abc import Awaitable, Callable
from typing import Final

from noctaya_api.names import HEADER_ACTIVATION_ID
from noctaya_service.demand.ledger import Outcome
from noctaya_service.demand.loads import MAX_LOADS_BYTES, OwnLoads
from noctaya_service.demand.report import (
    HEADER_READS_LOAD,
    MAX_SERVICES_BODY_BYTES,
    DemandReport,
    InvalidReport,
    ServicesReport,
    parse_any_report,
)
from pydantic import ValidationError
from starlette.requests import Request
from starlette.responses import Response

from noctaya_aggregate_scaler.activations import Activations
from noctaya_aggregate_scaler.aggregate import Aggregate
from noctaya_aggregate_scaler.auth import ReportAuthenticator, TokenUnavailable
from noctaya_aggregate_scaler.board import BoardFull, LoadBoard
from noctaya_aggregate_scaler.metrics import ScalerMetrics

MAX_CONCURRENT: Final = 64
"""Reports in progress at once."""
READ_TIMEOUT: Final = 5.0
"""Seconds a report may take to arrive."""
DISCARD_LIMIT: Final = 256 * 1024
"""Bytes read and thrown away so that a sender who is still sending gets its answer rather than a reset."""

ACTIVATION_ID: Final = HEADER_ACTIVATION_ID.encode()

_ACCEPTED: Final = Response(status_code=204, headers={HEADER_READS_LOAD: "true"})


class Refusal(Exception):
    """An answer that is an error.

    Args:
        status: of the answer.
        reason: the error's code, and the label of the rejections counter.
        message: for people.
        unread: whether the body, or some of it, was left unread.
    """

    def __init__(self, status: int, reason: str, message: str, *, unread: bool = False) -> None:
        super().__init__(message)
        self.status = status
        self.reason = reason
        self.message = message
        self.unread = unread


class ReportHandler:
    """Takes reports up into the aggregate.

    Args:
        aggregate: where accepted reports go.
        authenticator: who may report.
        metrics: what is counted.
        activations: hears which activation a report belongs to.
        board: where loads go.
        read_timeout: seconds until a body must be complete.
    """

    def __init__(
        self,
        aggregate: Aggregate,
        authenticator: ReportAuthenticator,
        metrics: ScalerMetrics,
        *,
        activations: Activations,
        board: LoadBoard,
        read_timeout: float = READ_TIMEOUT,
    ) -> None:
        self._aggregate = aggregate
        self._authenticator = authenticator
        self._metrics = metrics
        self._activations = activations
        self._board = board
        self._read_timeout = read_timeout
        self._in_progress = 0

    @property
    def in_progress(self) -> int:
        """Reports being read or answered."""
        return self._in_progress

    async def handle(self, request: Request) -> Response:
        """Answer one report."""
        return await self._answer(request, self._record)

    async def handle_loads(self, request: Request) -> Response:
        """Answer one gateway's loads with those of the others."""
        return await self._answer(request, self._exchange)

    async def _answer(self, request: Request, take: Callable[[Request], Awaitable[Response]]) -> Response:
        self._in_progress += 1
        try:
            self._make_room()
            self._authenticate(request)
            return await take(request)
        except Refusal as refusal:
            self._metrics.rejected[refusal.reason] += 1
            return render_refusal(refusal, close=refusal.unread and _is_long(request))
        finally:
            self._in_progress -= 1

    def _make_room(self) -> None:
        if self._in_progress > MAX_CONCURRENT:
            raise Refusal(429, "too_many_reports", "too many reports are in progress", unread=True)

    def _authenticate(self, request: Request) -> None:
        try:
            accepted = self._authenticator.accepts(_header(request, b"authorization"))
        except TokenUnavailable as error:
            raise Refusal(
                503, "authentication_unavailable", "the report token can't be read", unread=True
            ) from error
        if not accepted:
            raise Refusal(401, "unauthorized", "a valid report token is required", unread=True)

    async def _record(self, request: Request) -> Response:
        try:
            report = parse_any_report(await _read_body(request, self._read_timeout))
        except InvalidReport as error:
            raise Refusal(400, "invalid_report", str(error)) from error
        self._note_activations(request, report)  # before KEDA can be told of them
        recorded = self._aggregate.record(report)
        self._metrics.reports[recorded.outcome] += 1
        if recorded.clamped:
            self._metrics.clamped += 1
        if recorded.outcome is Outcome.CAPACITY:
            raise Refusal(429, "capacity", "too many gateway members are known")
        return _ACCEPTED

    async def _exchange(self, request: Request) -> Response:
        body = await _read_body(request, self._read_timeout)
        if len(body) > MAX_LOADS_BYTES:
            raise _too_large()
        try:
            reply = self._board.exchange(OwnLoads.model_validate_json(body), size=len(body))
        except ValidationError as error:
            problem = error.errors(include_input=False)[0]["msg"]
            raise Refusal(400, "invalid_report", f"the body is not a gateway's loads: {problem}") from error
        except BoardFull as error:
            raise Refusal(429, "capacity", "too many gateway members are known") from error
        return Response(reply.model_dump_json(), media_type="application/json")

    def _note_activations(self, request: Request, report: DemandReport | ServicesReport) -> None:
        if isinstance(report, ServicesReport):
            for service, activation in (report.activations or {}).items():
                parent = activation.traceparent.encode()
                self._activations.reported(report.member_id, activation.id.encode(), parent, service)
        elif report.demand > 0:
            named, traceparent = _header(request, ACTIVATION_ID), _header(request, b"traceparent")
            self._activations.reported(report.member_id, named, traceparent)


async def _read_body(request: Request, seconds: float) -> bytes:
    """Read the whole body, bounded in bytes and in time so that a slow sender can't hold a place.

    Raises:
        Refusal: the body is too large or too slow, or its sender left.
    """
    if _announced_length(request) > MAX_SERVICES_BODY_BYTES:
        raise _too_large()
    body = bytearray()
    received = 0
    try:
        async with asyncio.timeout(seconds):
            while True:
                message = await request.receive()
                if message["type"] != "http.request":
                    raise Refusal(400, "sender_gone", "the sender left", unread=True)
                chunk = message.get("body", b"")
                received += len(chunk)
                if received <= MAX_SERVICES_BODY_BYTES:
                    body += chunk
                elif received > DISCARD_LIMIT or not message.get("more_body", False):
                    raise _too_large()
                if not message.get("more_body", False):
                    return bytes(body)
    except TimeoutError as error:
        raise Refusal(408, "timeout", "the body did not arrive in time", unread=True) from error


def _too_large() -> Refusal:
    return Refusal(400, "invalid_report", "the body is too large", unread=True)


def render_refusal(refusal: Refusal, *, close: bool) -> Response:
    """The JSON answer for a refusal; `close` ends the connection after it."""
    body = json.dumps({"error": {"code": refusal.reason, "message": refusal.message}})
    headers = {}
    if close or refusal.status == 408:
        headers["connection"] = "close"
    if refusal.status == 401:
        headers["www-authenticate"] = "Bearer"
    if refusal.status in {429, 503}:
        headers["retry-after"] = "2"
    return Response(body, status_code=refusal.status, headers=headers, media_type="application/json")


def _is_long(request: Request) -> bool:
    """Whether what may still come is too long to be read and dropped behind the answer.

    A short rest is: closing under a sender that is still sending would reset the connection and lose the
    answer.
    """
    if _header(request, b"transfer-encoding") is not None:
        return True
    return _announced_length(request) > DISCARD_LIMIT


def _announced_length(request: Request) -> int:
    """The announced length of a body, from its first 20 digits; 0 when none is announced."""
    content_length = _header(request, b"content-length")
    return int(content_length[:20]) if content_length is not None and content_length.isdigit() else 0


def _header(request: Request, name: bytes) -> bytes | None:
    """The first header of that name; ASGI servers give names in lower case."""
    for key, value in request.scope["headers"]:
        if key == name:
            return bytes(value)
    return None

"""The routes of the page's server."""

from __future__ import annotations

import json
import time
from collections.abc import Awaitable, Callable
from contextlib import aclosing
from functools import partial
from importlib.resources import files
from typing import Any, Final, TypeVar

from pydantic import BaseModel, Field, ValidationError, field_validator
from starlette.applications import Starlette
from starlette.exceptions import HTTPException
from starlette.requests import ClientDisconnect, Request
from starlette.responses import Response, StreamingResponse
from starlette.routing import Route
from starlette.types import Send

from noctaya_cli.control.interface import Control
from noctaya_cli.errors import ClusterError, NotAllowed, NotThere
from noctaya_cli.text.naming import service_name
from noctaya_cli.ui import views
from noctaya_cli.ui.answers import Answers, Question
from noctaya_cli.ui.buttons import Button, Buttons
from noctaya_cli.ui.guard import error_response, guarded
from noctaya_cli.ui.places import CLUSTER, Places
from noctaya_cli.ui.work import Busy, SharedReads, Threads
from noctaya_cli.views.usage import report
from noctaya_cli.views.usage.spreadsheet import csv_of

MAX_BODY: Final = 64 << 10
LOCAL_LIFETIME: Final = 0.5
CLUSTER_LIFETIMES: Final = {"fleet": 5.0, "usage": 30.0, "service": 1.0, "stop": 1.0, "log": 2.0}
"""Seconds for which a read is reused at least, however many tabs are open."""
MEDIA_TYPES: Final = {"html": "text/html", "css": "text/css", "js": "text/javascript", "svg": "image/svg+xml"}
STATUSES: Final = {NotAllowed: 403, NotThere: 404, Busy: 429, ClusterError: 502}

Model = TypeVar("Model", bound=BaseModel)


class InPlace(BaseModel, frozen=True):
    """The query of a request about a place."""

    place: str = Field(max_length=20)


class OfService(InPlace, frozen=True):
    """The query of a request about a service."""

    namespace: str
    name: str
    failed: bool = False
    """For a log: that of the last start that failed."""

    _names = field_validator("namespace", "name")(service_name)


class OfStop(OfService, frozen=True):
    """The query of a request about a stop."""

    token: str


class Press(BaseModel):
    """The body of a press."""

    button: Button


class Page:
    """The ASGI application `app`, and the work that it has begun."""

    def __init__(self, places: Places, token: str, *, clock: Callable[[], float] = time.monotonic) -> None:
        self._places = places
        self._threads = Threads()
        self._reads = SharedReads(self._threads, clock)
        self._buttons = Buttons(self._threads)
        self._answers = Answers()
        routes = [
            *_file_routes(),
            Route("/api/places", self._listed),
            Route("/api/fleet", self._fleet),
            Route("/api/usage", self._usage),
            Route("/api/usage.csv", self._csv),
            Route("/api/service", self._service),
            Route("/api/log", self._log),
            Route("/api/stop", self._stop),
            Route("/api/press", self._press, methods=["POST"]),
            Route("/api/try", self._try, methods=["POST"]),
        ]
        handlers = dict.fromkeys((*STATUSES, HTTPException), _error)
        self.app = guarded(Starlette(routes=routes, exception_handlers=handlers), token)

    async def close(self) -> None:
        """Finish what must not be left half done."""
        await self._buttons.close()

    async def _listed(self, _request: Request) -> Response:
        found = await self._reads.get("places", lambda: _json(self._places.listed()), lifetime=LOCAL_LIFETIME)
        return Response(found, media_type="application/json")

    async def _fleet(self, request: Request) -> Response:
        return await self._read("fleet", _query(InPlace, request), views.fleet)

    async def _usage(self, request: Request) -> Response:
        return await self._read("usage", _query(InPlace, request), lambda at: report.json_of(at.usage()))

    async def _csv(self, request: Request) -> Response:
        query = _query(InPlace, request)

        def read() -> bytes:
            return csv_of(self._control(query).usage()).encode(errors="replace")

        return Response(await self._reads.get(("csv", query), read, lifetime=0), media_type="text/csv")

    async def _service(self, request: Request) -> Response:
        query = _query(OfService, request)
        return await self._read("service", query, partial(views.service, name=query.name))

    async def _log(self, request: Request) -> Response:
        query = _query(OfService, request)
        return await self._read("log", query, partial(views.log, name=query.name, failed=query.failed))

    async def _stop(self, request: Request) -> Response:
        query = _query(OfStop, request)
        return await self._read("stop", query, partial(views.stop, name=query.name, token=query.token))

    async def _press(self, request: Request) -> Response:
        query, press = _query(OfService, request), await _body(Press, request)
        control = await self._threads.start(partial(self._control, query))
        outcome = await self._buttons.press(press.button, control, query.name)
        self._reads.forget(("fleet", InPlace(place=query.place)), ("service", query))
        return Response(_json(outcome), media_type="application/json")

    async def _try(self, request: Request) -> Response:
        query, question = _query(OfService, request), await _body(Question, request)
        control = await self._threads.start(partial(self._control, query))
        return _Stream(self._answers.stream(control, query.name, question), media_type="text/event-stream")

    async def _read(self, kind: str, query: InPlace, view: Callable[[Control], object]) -> Response:
        lifetime = CLUSTER_LIFETIMES[kind] if query.place == CLUSTER else LOCAL_LIFETIME
        found = await self._reads.get(
            (kind, query), lambda: _json(view(self._control(query))), lifetime=lifetime
        )
        return Response(found, media_type="application/json")

    def _control(self, query: InPlace) -> Control:
        return self._places.control(query.place, query.namespace if isinstance(query, OfService) else "")


class _Stream(StreamingResponse):
    """Closes its generator when the client leaves, and with it the request to the gateway."""

    async def stream_response(self, send: Send) -> None:
        chunks: Any = self.body_iterator
        async with aclosing(chunks):
            await super().stream_response(send)


def _file_routes() -> list[Route]:
    def serving(content: bytes, media_type: str) -> Callable[[Request], Awaitable[Response]]:
        async def serve(_request: Request) -> Response:
            return Response(content, media_type=media_type)

        return serve

    return [
        Route("/" + file.name.removesuffix("index.html"), serving(file.read_bytes(), media_type))
        for file in (files("noctaya_cli.ui") / "page").iterdir()
        if (media_type := MEDIA_TYPES.get(file.name.rpartition(".")[2]))
    ]


def _query(model: type[Model], request: Request) -> Model:
    return _parsed(model, json.dumps(dict(request.query_params)).encode())


async def _body(model: type[Model], request: Request) -> Model:
    too_large = HTTPException(413, f"the request is larger than {MAX_BODY >> 10} KiB")
    if int(request.headers.get("content-length", "0")) > MAX_BODY:
        raise too_large
    content = b""
    try:
        async for chunk in request.stream():
            if len(content := content + chunk) > MAX_BODY:
                raise too_large
    except ClientDisconnect as error:
        raise HTTPException(400, "the request ended early") from error
    return _parsed(model, content)


def _parsed(model: type[Model], content: bytes) -> Model:
    try:
        return model.model_validate_json(content)
    except ValidationError as error:
        first = error.errors()[0]  # never its `input`, which may be a key
        raise HTTPException(400, f"{'.'.join(map(str, first['loc'])) or 'body'}: {first['msg']}") from None


def _json(value: object) -> bytes:
    return json.dumps(value, separators=(",", ":")).encode()


async def _error(_request: Request, error: Exception) -> Response:
    if isinstance(error, HTTPException):
        return error_response(error.status_code, error.detail)
    return error_response(
        next(code for kind, code in STATUSES.items() if isinstance(error, kind)), str(error)
    )

"""What a cold service answers to safe requests, without waking the model (rule G3).

`GET /v1/models` and `GET /v1/models/{id}` list what this service serves together with its state, so
that a client's model picker works while nothing runs; `GET /api/tags` does for clients of Ollama. Ids may
contain slashes, percent-encoded or not.
Everything else safe gets 503 `cold_start`, but for the checks of load balancers: they are told that the
service is there.
"""

from __future__ import annotations

import enum
import json
from collections.abc import Iterable, Sequence
from datetime import UTC, datetime
from typing import Any, NamedTuple
from urllib.parse import unquote_to_bytes

from noctaya_gateway.client.responses import Reply, json_reply
from noctaya_gateway.errors import GatewayError, ModelNotFound

SAFE_METHODS = frozenset({b"GET", b"HEAD", b"OPTIONS"})
LIST_PATH = b"/v1/models"
OLLAMA_LIST_PATH = b"/api/tags"

quoted = json.JSONEncoder(ensure_ascii=False).encode
_UNKNOWN = (
    '"size":0,"digest":"",'
    '"details":{"format":"","family":"","parameter_size":"","quantization_level":"","families":[]}'
)
"""What Ollama's list has of a model beside its name and its time."""

CHECK_PATHS = frozenset((b"/", b"/health", b"/v1/health", b"/ping"))
"""Where load balancers and uptime checks ask unless told otherwise."""


class State(enum.StrEnum):
    """Where the service stands, as listed under `noctaya.state`."""

    COLD = "cold"
    ACTIVATING = "activating"
    PREWARMING = "prewarming"
    ASLEEP = "asleep"
    READY = "ready"


class ModelNames(NamedTuple):
    """How the models of a service are called."""

    listed: tuple[str, ...] = ()
    """In lists, its main one first."""
    served: tuple[str, ...] = ()
    """By the engine, its main one first; empty: any name is good for it."""
    aliases: tuple[str, ...] = ()
    """By clients, beside these."""

    def for_engine(self, asked: str) -> str:
        """The name that the engine knows for what a client calls `asked`."""
        return asked if not self.served or asked in self.served else self.served[0]


NO_NAMES = ModelNames()


class Models:
    """The model ids of one service; `created` is Unix seconds, the start of this gateway."""

    def __init__(self, ids: Sequence[str], *, created: int) -> None:
        self.ids = tuple(dict.fromkeys(ids))
        self._created = created

    def answer(self, target: bytes, *, state: State) -> Reply | None:
        """The reply to a GET of `target` (path and query), None when it is no model path; ModelNotFound
        for others' ids.
        """
        path = target.partition(b"?")[0]
        if path.rstrip(b"/") == LIST_PATH:
            listed = [self._model(model_id, state) for model_id in self.ids]
            return json_reply(200, {"object": "list", "data": listed})
        if path == OLLAMA_LIST_PATH:
            return list_ollama_models(describe_ollama_models(self.ids, self._created))
        if not path.startswith(LIST_PATH + b"/"):
            return None
        wanted = unquote_to_bytes(path[len(LIST_PATH) + 1 :]).decode("utf-8", "replace")
        if wanted in self.ids:
            return json_reply(200, self._model(wanted, state))
        raise ModelNotFound(f"The model {wanted[:200]!r} is not served here.")

    def _model(self, model_id: str, state: State) -> dict[str, Any]:
        return {
            "id": model_id,
            "object": "model",
            "created": self._created,
            "owned_by": "noctaya",
            "noctaya": {"state": state.value},
        }


def describe_ollama_models(ids: Iterable[str], created: int) -> list[str]:
    """Entries for `list_ollama_models`, with every member that clients may read. What only the engine knows
    is empty."""
    modified = datetime.fromtimestamp(created, UTC).isoformat()
    return [
        f'{{"name":{name},"model":{name},"modified_at":"{modified}",{_UNKNOWN}}}' for name in map(quoted, ids)
    ]


def list_ollama_models(listed: Iterable[str]) -> Reply:
    """The answer to `GET /api/tags`, by which clients of Ollama ask for the list."""
    return text_reply(f'{{"models":[{",".join(listed)}]}}')


def text_reply(text: str) -> Reply:
    """A response with JSON that was written by hand: lists have thousands of models."""
    body = text.encode("utf-8", "replace") + b"\n"
    return Reply(200, ((b"content-type", b"application/json"), (b"content-length", b"%d" % len(body))), body)


def is_check(method: bytes, target: bytes) -> bool:
    """True for what a load balancer sends to see whether the service is there."""
    return method in SAFE_METHODS and target.partition(b"?")[0] in CHECK_PATHS


def answer_check(state: State | None, *, draining: bool = False) -> Reply:
    """The gateway's own answer to such a check, with no `state` for several services; one that is `draining`
    wants no further requests."""
    status, word = (503, "draining") if draining else (200, "ok")
    detail = {} if state is None else {"noctaya": {"state": state.value}}
    return json_reply(status, {"status": word, **detail})


def answer_cold(
    models: Models, method: bytes, target: bytes, *, state: State, refusal: GatewayError
) -> Reply:
    """The local answer to a safe request on a cold service; raises `refusal` for all but the model paths.

    A HEAD reply keeps the headers of the GET, its length included; whoever sends it leaves the body out.
    """
    if method != b"OPTIONS" and (reply := models.answer(target, state=state)) is not None:
        return reply
    raise refusal

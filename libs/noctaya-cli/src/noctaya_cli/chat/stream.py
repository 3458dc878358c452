"""Reads the events of a streamed chat completion. Pure."""

import json
import re
from collections.abc import Iterable, Iterator
from contextlib import suppress
from dataclasses import dataclass
from typing import Final

from noctaya_cli.errors import ClusterError
from noctaya_cli.responses import CHUNK
from noctaya_cli.views.waterfall import age

_PHASES: Final = {
    "queued": "waiting for room",
    "node": "waiting for a node",
    "releasing": "waiting for earlier requests",
    "prewarming": "downloading",
    "asleep": "kept asleep",
}
"""The phases of a start whose own names would tell a user too little."""
_TOO_LONG: Final = re.compile(r"context[ _](length|size|window)|too[ _](long|large)|maximum \w+ length")
"""Engines have no common code for a prompt that exceeds the context."""
_MALFORMED: Final = (ValueError, LookupError, TypeError, AttributeError, OverflowError, RecursionError)


class ContextFull(ClusterError):
    """The messages are more than the model takes."""


class KeptAsleep(ClusterError):
    """No request starts the model."""


@dataclass(frozen=True, kw_only=True)
class Piece:
    """One event of an answer, or the `progress` of the start that the answer waits for."""

    progress: str = ""
    model: str = ""
    thought: str = ""
    text: str = ""
    finish_reason: str = ""


def read_pieces(lines: Iterable[str]) -> Iterator[Piece]:
    """Yield the pieces as they arrive. Raises ClusterError for a refusal, and if the answer breaks off."""
    refusal = ""
    for line in lines:
        if line.startswith(": progress "):
            with suppress(*_MALFORMED):
                yield _progress(line.removeprefix(": progress "))
        elif line.startswith("data:"):
            if (data := line.removeprefix("data:").strip()) == "[DONE]":
                return
            yield _piece(data)
        elif not line.startswith((":", "event:", "id:")):
            refusal = (refusal + line.strip())[:CHUNK]
    raise _error(refusal) if refusal else ClusterError("the answer broke off")


def _progress(data: str) -> Piece:
    progress = json.loads(data)
    left = f"about {age(progress['secondsLeft'])} left" if "secondsLeft" in progress else ""
    parts = (_PHASES.get(progress["phase"], progress["phase"]), progress.get("message"), left)
    return Piece(progress=", ".join(filter(None, parts)))


def _piece(data: str) -> Piece:
    try:
        event = json.loads(data)
        if not event.get("error"):
            choice = (event["choices"] or [{}])[0]
            delta = choice.get("delta") or {}
            return Piece(
                model=str(event.get("model") or ""),
                thought=str(delta.get("reasoning") or delta.get("reasoning_content") or ""),
                text=str(delta.get("content") or ""),
                finish_reason=str(choice.get("finish_reason") or ""),
            )
    except _MALFORMED:
        pass  # reported below, as an error is
    raise _error(data)


def _error(body: str) -> ClusterError:
    message = f"the answer is no stream of tokens: {body}"
    with suppress(*_MALFORMED):
        document = json.loads(body)
        error = document.get("error", document)  # SGLang has no member `error`
        message = error if isinstance(error, str) else str(error["message"])
        if error["code"] == "activation_failed":  # an engine that can't start may blame its context too
            return ClusterError(message)
        if error["code"] == "asleep":
            return KeptAsleep(message)
        if error["code"] in {"invalid_api_key", "model_not_found"}:  # a model with keys may hide from others
            message += " Give a key with --api-key or in NOCTAYA_API_KEY."
    return ContextFull(message) if _TOO_LONG.search(body) else ClusterError(message)

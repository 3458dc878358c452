"""What a service's requests were answered without, although their clients got no error.

Only the owner can mend that. So the log gets the first note of each reason, and `/noctaya/services` has the
last one with a count, which `noctaya run` and `noctaya explain` show.
"""

from __future__ import annotations

import logging
import time
from typing import NamedTuple

from noctaya_api.gateway_services import RequestNote
from noctaya_service.process.logs import about

log = logging.getLogger(__name__)


class Note(NamedTuple):
    """What one request has lost. The message holds nothing of the request but numbers."""

    reason: str
    message: str


def dimensions_ignored(asked: int) -> Note:
    """Note an embedding whose vectors keep their full length."""
    return Note(
        "DimensionsIgnored",
        f"llama-server ignored `dimensions: {asked}` on /v1/embeddings, and returned whole vectors. "
        "POST /api/embed shortens them",
    )


def messages_dropped(dropped: int, total: int, context: int) -> Note:
    """Note a chat that has lost its beginning; `context` is 0 if it is unknown."""
    size = f" of {context:,} tokens" if context else ""
    return Note(
        "MessagesDropped",
        f"a chat on /api/chat did not fit the context{size}, so it lost the oldest {dropped:,} of its "
        f"{total:,} messages. Raise the model's `context`; a client's `num_ctx` has no effect",
    )


def input_cut(limit: int) -> Note:
    """Note a text that was embedded without its end."""
    return Note(
        "InputCut",
        f"a text to embed was cut to {limit:,} tokens. Send shorter texts, or raise the model's `context`",
    )


class RequestNotes:
    """The last note of each reason."""

    __slots__ = ("_log_name", "by_reason")

    def __init__(self, log_name: str) -> None:
        self._log_name = log_name
        self.by_reason: dict[str, RequestNote] = {}

    def add(self, note: Note) -> None:
        """Count one more request."""
        if (former := self.by_reason.get(note.reason)) is None:
            with about(self._log_name):
                log.warning(note.message, extra={"reason": note.reason})
        requests = 1 if former is None else former.requests + 1
        self.by_reason[note.reason] = RequestNote(
            reason=note.reason, message=note.message, requests=requests, last_at=round(time.time())
        )

"""The server of a remote model: its address, what it takes, and its last failure."""

from __future__ import annotations

import logging
from collections import deque
from collections.abc import Callable, Iterable
from time import monotonic
from typing import Final
from urllib.parse import urlsplit

from msgspec import Raw
from noctaya_service.process.logs import about

from noctaya_gateway.engines.reasoning_cache import KeptThoughts
from noctaya_gateway.services.settings import ServiceSettings

log = logging.getLogger(__name__)

MOST_LESSONS: Final = 32

Lesson = Callable[[dict[str, Raw]], dict[str, Raw]]
"""A change of the members of a request."""


class Provider:
    """What a service knows about the server at its `remoteUrl`."""

    def __init__(self, settings: ServiceSettings, *, log_name: str) -> None:
        parts = urlsplit(settings.remote_url)
        self.url = settings.remote_url
        self.address = settings.backend_address
        self.host = parts.netloc.encode()
        self.base_path = parts.path.rstrip("/").encode()
        self._model = ""
        self.lessons: deque[Lesson] = deque(maxlen=MOST_LESSONS)
        """How the fields of its requests must be written, as its refusals have shown."""
        self.thoughts = KeptThoughts()
        self.failure = ""
        """Why the last request failed; empty after a success."""
        self.failed_at = 0.0
        self._log_name = log_name

    def use_model(self, model: str) -> None:
        """Take the model's name at the provider. What was learned of another model is forgotten."""
        if model != self._model:
            self._model = model
            self.lessons.clear()
            self.thoughts = KeptThoughts()

    def learn(self, lessons: Iterable[Lesson]) -> None:
        """Remember the changes after which the provider has taken a request."""
        for lesson in lessons:
            if lesson in self.lessons:
                self.lessons.remove(lesson)
            self.lessons.append(lesson)

    def note_failure(self, failure: str) -> None:
        """Keep `failure` for the status, and log it unless it repeats the last failure."""
        if failure != self.failure:
            with about(self._log_name):
                log.warning("the remote model failed", extra={"reason": failure})
        self.failure, self.failed_at = failure, monotonic()

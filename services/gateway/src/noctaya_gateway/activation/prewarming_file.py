"""A file that says, while it holds text, why the service is kept at no replicas: the weights of the model are
still being downloaded, or could not be, or it is kept asleep.

The operator keeps it there for that time, so a cold request can't be served before it is over. It writes when
that is, and the gateway decides by it: a request that can wait so long is held as ever, one that can't is
refused at once with an honest `Retry-After`; so is one for a sleep without an end, or if it is unknown when
the download is tried again. The file is looked at when a cold request asks, at most ten times a second.

The same file carries turn notices, which `turns` follows. Here they count as an empty file.
"""

from __future__ import annotations

import json
import logging
import math
import os
import random
import re
import time
from collections.abc import Callable
from dataclasses import dataclass
from datetime import datetime
from pathlib import Path

from noctaya_api import names

from noctaya_gateway.activation.lease import RETRY_AFTER_LIMIT
from noctaya_gateway.errors import ActivationFailed, Asleep, Prewarming
from noctaya_gateway.timers import Timers

log = logging.getLogger("noctaya_gateway.services.prewarming")

INTERVAL = 0.1
"""Seconds for which a look counts, and for which a request may be refused for a reason that has just gone."""
RETRY_UNKNOWN = 30
"""Seconds advised while the download's duration is unknown."""
RETRY_LIMIT = 3600
LIMIT = 1000
"""Characters of the message that are passed on."""
MAX_BYTES = 64 * 1024
"""Bytes of the file that are read: a turn notice may name a thousand replicas."""
_BROKEN_TURN = re.compile(r'\{.*?"state"\s*:\s*"turn"', re.DOTALL)
DEFAULT_MESSAGE = "the weights of the model are being downloaded"
DEFAULT_ASLEEP = "the service is put to sleep"
_DEFAULTS = {
    "": DEFAULT_MESSAGE,
    names.NOTICE_ASLEEP: DEFAULT_ASLEEP,
    names.NOTICE_FAILED: "the weights of the model could not be downloaded",
}


@dataclass(frozen=True)
class Notice:
    """What is known of the download, or of the sleep."""

    message: str
    left: float | None
    """Seconds until it is expected to be over, or tried again, not below 0; None if unknown."""
    state: str = ""
    """Empty for a download that goes on, else one of `names.NOTICE_*`."""

    @property
    def asleep(self) -> bool:
        """Whether the service is kept asleep, which ends by a user's wish or a schedule."""
        return self.state == names.NOTICE_ASLEEP

    @property
    def failed(self) -> bool:
        """Whether the download is over and brought nothing."""
        return self.state == names.NOTICE_FAILED

    def outlasts(self, seconds: float) -> bool:
        """Whether it is known that who waits so long waits in vain."""
        return bool(self.state) if self.left is None else self.left > seconds


class PrewarmingFile:
    """Reads `path`; None means that there are no notices.

    `now` is the wall clock in Unix seconds, which the file's times are compared with.
    """

    def __init__(
        self,
        path: Path | None,
        *,
        timers: Timers,
        now: Callable[[], float] = time.time,
        jitter: Callable[[], float] = random.random,
    ) -> None:
        self.path = path
        self._timers = timers
        self._now = now
        self._jitter = jitter
        self._looked = -math.inf
        self._text: str | None = ""
        self._message = ""
        self._ready_at: float | None = None
        self._state = ""
        self._complained = False

    def text(self, *, fresh: bool = False) -> str | None:
        """The contents, None if they can't be read. `fresh`: by a look of this moment."""
        if self.path is None:
            return ""
        now = self._timers.time()
        if fresh or now - self._looked >= INTERVAL:
            self._looked = now
            if (text := self._read(self.path)) != self._text:
                self._text = text
                self._message, self._ready_at, self._state = parse_notice(text or "")
        return self._text

    def notice(self, *, fresh: bool = False) -> Notice | None:
        """What is known of what goes on, None when nothing does. `fresh`: by a look of this moment."""
        if not self.text(fresh=fresh) or not self._message:
            return None
        left = None if self._ready_at is None else max(0.0, self._ready_at - self._now())
        return Notice(self._message, left, self._state)

    @property
    def sleeps(self) -> bool:
        """Whether the service is put to sleep, as of this moment."""
        notice = self.notice(fresh=True)
        return notice is not None and notice.asleep

    @property
    def stuck(self) -> int | None:
        """The renewal of the operator's word that nothing is under way; None without that word."""
        try:
            renewal = json.loads(self.text() or "{}").get(names.NOTICE_STUCK)
        except (ValueError, RecursionError, AttributeError):
            return None
        return renewal if isinstance(renewal, int) else None

    def refusal(self, notice: Notice, *, waited: float = 0.0) -> Prewarming | Asleep | ActivationFailed:
        """The refusal of a request that can't wait for the end."""
        seconds = RETRY_UNKNOWN if notice.left is None else notice.left * (1.0 + 0.1 * self._jitter())
        before = f"The model did not become ready within {round(waited, 1):g} seconds: " if waited else ""
        about = "" if notice.left is None else _about(notice.left, failed=notice.failed)
        text = f"{before}{notice.message}{about}."
        text, advice = text[0].upper() + text[1:], max(1, math.ceil(seconds))
        if notice.failed:
            return ActivationFailed(text, retry_seconds=min(advice, RETRY_AFTER_LIMIT))
        kind = Asleep if notice.asleep else Prewarming
        return kind(text, retry_seconds=min(advice, RETRY_LIMIT))

    def _read(self, path: Path) -> str | None:
        try:
            opened = os.open(path, os.O_RDONLY)  # faster than `open`, for a thousand services
            try:
                return os.read(opened, MAX_BYTES).decode("utf-8", "replace").strip()
            finally:
                os.close(opened)
        except FileNotFoundError:
            return ""
        except OSError as error:
            if not self._complained:
                self._complained = True
                log.warning("prewarming file can't be read", extra={"path": str(path), "error": str(error)})
            return None


def parse_notice(text: str) -> tuple[str, float | None, str]:
    """Message, empty when nothing goes on; Unix time of the expected end; its state, empty for a download.

    Text that is not the expected JSON is a message itself: that something goes on is clear from it. A turn
    notice, also a broken one, has a state and no message.
    """
    if not text:
        return "", None, ""
    try:
        values = json.loads(text)
    except (ValueError, RecursionError):
        return ("", None, names.NOTICE_TURN) if _BROKEN_TURN.match(text) else (text[:LIMIT], None, "")
    if not isinstance(values, dict):
        return text[:LIMIT], None, ""
    message, ready = values.get("message"), values.get("readyAt")
    state = values.get("state")
    if state == names.NOTICE_TURN:
        return "", None, names.NOTICE_TURN
    state = state if isinstance(state, str) and state in _DEFAULTS else ""
    explanation = message[:LIMIT] if isinstance(message, str) and message else _DEFAULTS[state]
    try:
        return (
            explanation,
            datetime.fromisoformat(ready).timestamp() if isinstance(ready, str) else None,
            state,
        )
    except (ValueError, OverflowError, OSError):
        return explanation, None, state


def _about(left: float, *, failed: bool) -> str:
    return f"; that is tried again in about {spoken(left)}" if failed else f", for about {spoken(left)} more"


def spoken(seconds: float) -> str:
    """A duration in round figures, such as `3 minutes`."""
    if seconds < 90:
        return f"{max(1, math.ceil(seconds))} seconds"
    return f"{math.ceil(seconds / 60)} minutes" if seconds < 5400 else f"{math.ceil(seconds / 3600)} hours"

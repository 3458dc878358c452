"""Follows a service's turn notice: drains its replicas, and stops its timeouts while it is queued (rule G13).

The notice is read twice a second while the service has a ready replica, requests or a live notice, and on
every `GET /noctaya/activity`. A sleeping service has no timer.
"""

from __future__ import annotations

import logging
import time
from collections.abc import Callable
from typing import Final

from noctaya_api import names
from noctaya_api.messages.turns import STALE_SECONDS, Drain, TurnNotice
from noctaya_service.process.logs import about
from pydantic import ValidationError

from noctaya_gateway.activation.prewarming_file import LIMIT, PrewarmingFile, parse_notice, spoken
from noctaya_gateway.backends.balancer import Balancer
from noctaya_gateway.line.queue_clock import QueueClock
from noctaya_gateway.timers import Timer, Timers

log = logging.getLogger("noctaya_gateway.services.turns")

INTERVAL: Final = 0.5
"""Seconds between two reads of the file."""
DEFAULT_MESSAGE: Final = "the model takes turns with other models"


def _nothing() -> None:
    pass


class TurnWatch:
    """The turn notice of one service, and its effects.

    Args:
        file: holds the notice.
        timers: the event loop, or a clock for tests.
        balancer: learns which replicas drain.
        queue: runs while the notice says `queued`.
        in_use: whether the service has requests or an activation.
        on_queue: called after `queue` was started or stopped.
        before_release: called before drained replicas may get requests again.
        on_stop: called at each look while a stop on request drains the replicas.
        in_force: returns the notice's drain, or None if that must not begin yet.
        service: `namespace/name` for the log; empty where there is one service.
    """

    def __init__(
        self,
        file: PrewarmingFile,
        *,
        timers: Timers,
        balancer: Balancer,
        queue: QueueClock,
        in_use: Callable[[], bool],
        on_queue: Callable[[], None],
        before_release: Callable[[], None],
        on_stop: Callable[[], None] = _nothing,
        in_force: Callable[[Drain | None], Drain | None] = lambda drain: drain,
        service: str = "",
    ) -> None:
        self._file = file
        self._timers = timers
        self._balancer = balancer
        self._queue = queue
        self._in_use = in_use
        self._on_queue = on_queue
        self._before_release = before_release
        self._on_stop = on_stop
        self._in_force = in_force
        self._service = service
        self._text = ""
        self._stale_at = 0.0
        self._timer: Timer | None = None
        self._closed = False
        self.notice: TurnNotice | None = None
        """The notice in the file, also a stale one."""
        self.stops_timeouts = False
        """Whether the notice is live and says `queued`."""
        self.drain: Drain | None = None
        """The drain in force."""
        self.on_expiry: Callable[[], None] = _nothing
        """Ends the answers that run on drained replicas."""

    @property
    def drained(self) -> str | None:
        """The id of the drain in force, once no answer runs on its replicas."""
        return None if self.drain is None or self._balancer.draining_requests else self.drain.id

    @property
    def queued(self) -> bool:
        """Whether held requests wait for a turn, and not for a start."""
        if self.notice is not None and self.notice.update:
            return False
        return self._queue.running or self._balancer.all_drained

    @property
    def message(self) -> str:
        """For whom and why the service yields or waits; empty without a notice."""
        return "" if self.notice is None else self.notice.message[:LIMIT] or DEFAULT_MESSAGE

    @property
    def seconds_left(self) -> float | None:
        """Time until the service is expected to answer again; None if that is unknown or overdue."""
        if self.notice is None or self.notice.expected_at is None:
            return None
        left = self.notice.expected_at.timestamp() - time.time()
        return left if left > 0 else None

    @property
    def explanation(self) -> str:
        """The message with the expected wait, for an error."""
        left = self.seconds_left
        return self.message if left is None else f"{self.message}; it should answer in about {spoken(left)}"

    def look(self, *, fresh: bool = True) -> None:
        """Act on the notice: as it is now, or without `fresh` as it was up to a tenth of a second ago."""
        if self._closed:
            return
        text = self._file.text(fresh=fresh)
        # A file that can't be read withdraws nothing: its replicas may be stopping already.
        if text is not None and text != self._text:
            self._text, self._stale_at = text, self._timers.time() + STALE_SECONDS
            self.notice = self._parse(text)
        live = self.notice if self.notice is not None and self._timers.time() < self._stale_at else None
        self.stops_timeouts = live is not None and live.queued
        if self._queue.run(self.stops_timeouts):
            self._on_queue()
        self._apply(self._in_force(None if live is None else live.drain))
        if self._timer is None and self._file.path is not None and (live or self._awake):
            self._timer = self._timers.call_at(self._timers.time() + INTERVAL, self._tick)

    def follow_peer(self, *, is_queued: bool) -> None:
        """Stop the timeouts while another gateway does. The notice of a terminating Pod is not renewed."""
        if self._queue.run(is_queued, "peer"):
            self._on_queue()

    def close(self) -> None:
        """Stop following the file."""
        self._closed = True
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None

    @property
    def _awake(self) -> bool:
        return self._balancer.ready or self._in_use()

    def _tick(self) -> None:
        self._timer = None
        self.look()

    def _apply(self, drain: Drain | None) -> None:
        before, self.drain = self.drain, drain
        if drain != before:
            with about(self._service):
                if drain is None:
                    log.info("the drain for a turn has ended")
                else:
                    log.info("replicas drain for a turn", extra=drain.model_dump())
                if before is not None:
                    self._before_release()
            self._balancer.drain(None if drain is None else frozenset(drain.replicas))
        if drain is not None and drain.expired and self._balancer.draining_requests:
            self.on_expiry()
        if drain is not None and drain.stop:
            self._on_stop()

    def _parse(self, text: str) -> TurnNotice | None:
        if parse_notice(text)[2] != names.NOTICE_TURN:
            return None
        try:
            return TurnNotice.model_validate_json(text)
        except ValidationError as error:
            first = error.errors(include_url=False, include_input=False)[0]
            problem = {"field": ".".join(map(str, first["loc"])), "error": first["msg"]}
            with about(self._service):
                log.warning("a malformed turn notice is ignored", extra=problem)
            return None

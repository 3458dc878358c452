"""The page's buttons, which do what the commands of the same names do without options."""

from __future__ import annotations

import asyncio
import threading
import time
from contextlib import suppress
from functools import partial
from typing import Final, Literal

from noctaya_cli.control import keeping
from noctaya_cli.control.interface import Control
from noctaya_cli.control.keeping import restart_cause
from noctaya_cli.errors import ClusterError
from noctaya_cli.responses import TIMEOUT
from noctaya_cli.ui.work import Busy, Threads
from noctaya_cli.views.service_view import view_of

Button = Literal["wake", "pin", "unpin", "stop"]

WAKE_TIMEOUT: Final = 900.0
"""Seconds for which a model with standby is pinned at most, until it is awake."""


class Buttons:
    """Carries out presses, and follows the wakes of models with standby to take their pins back."""

    def __init__(self, threads: Threads) -> None:
        self._threads = threads
        self._followers = Threads()
        self._wakes: set[asyncio.Future[None]] = set()
        self._closing = threading.Event()

    async def press(self, button: Button, control: Control, name: str) -> dict[str, str]:
        """A `message` about what holds from now on, and a stop's `stopToken`. Raises ClusterError, Busy."""
        if button == "stop":
            return await self._threads.start(partial(_stop, control, name))
        outcome, sentence = await self._threads.start(partial(_keep, button, control, name))
        if outcome.pin is not None:
            try:
                wake = self._followers.start(partial(self._follow, control, outcome))
            except Busy:
                await self._threads.start(partial(keeping.release_pin, control, outcome))
            else:
                self._wakes.add(wake)
                wake.add_done_callback(self._wakes.discard)
        return {"message": sentence}

    async def close(self) -> None:
        """End the pins of wakes that are not done."""
        self._closing.set()
        if self._wakes:
            await asyncio.wait(self._wakes, timeout=TIMEOUT)

    def _follow(self, control: Control, outcome: keeping.Outcome) -> None:
        def pause(seconds: float) -> None:
            if self._closing.wait(seconds):
                raise ClusterError("the page's server is ending")

        # The page shows a start that fails, and a pin that can't be taken back expires.
        with suppress(ClusterError):
            try:
                list(
                    keeping.follow(control, outcome, timeout=WAKE_TIMEOUT, clock=time.monotonic, pause=pause)
                )
            finally:
                keeping.release_pin(control, outcome)


def _keep(button: Button, control: Control, name: str) -> tuple[keeping.Outcome, str]:
    if button == "wake":
        outcome = keeping.change(control, name, keeping.wake(None), pin_for=WAKE_TIMEOUT)
    else:
        outcome = keeping.change(control, name, keeping.pin(1, None) if button == "pin" else keeping.unpin)
    sentence = keeping.sentence(outcome, control.target)
    pinned = outcome.keep is not None and not outcome.keep.yielding
    if pinned and (crowding := control.crowding(name)):
        sentence += f" But {crowding}."
    return outcome, sentence


def _stop(control: Control, name: str) -> dict[str, str]:
    view = view_of(control.service(name))
    token = control.request_stop(name, drain=True)
    stopping = f"Stopping {control.target.label(view.namespace, name)} once its running answers have finished"
    if cause := restart_cause(view):
        then = f". It starts again at once because of {cause}."
    else:
        then = "." if view.asleep else "; the next request wakes it."
    return {"message": stopping + then, "stopToken": token}

"""Asks the program that runs a service's engine to stop it, as `noctaya stop` does."""

from __future__ import annotations

import logging
from pathlib import Path
from typing import Final

from noctaya_gateway.line.admission import Admission
from noctaya_gateway.timers import Timer, Timers

log = logging.getLogger("noctaya_gateway.services.unloading")

INTERVAL: Final = 0.1
"""Seconds between two looks at the requests of a model that is to be unloaded."""


class Unloading:
    """Creates the stop file once no request is left, since a stop would cut a long answer."""

    def __init__(self, admission: Admission, timers: Timers) -> None:
        self._admission = admission
        self._timers = timers
        self._timer: Timer | None = None

    def ask(self, file: Path) -> None:
        """Create `file` now, or after the last request."""
        self.close()
        if self._admission.demand:
            self._timer = self._timers.call_at(self._timers.time() + INTERVAL, lambda: self.ask(file))
            return
        try:
            file.touch()
        except OSError as error:
            log.warning("the model can't be unloaded", extra={"reason": str(error)})

    def close(self) -> None:
        """Stop waiting."""
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None

"""Long work on the event loop that lets requests go on meanwhile."""

from __future__ import annotations

import asyncio
import time
from typing import Final

LONGEST: Final = 0.0005
"""Seconds of work after which others have their turn. A request needs several turns."""


class Turns:
    """Ask it for a pause after each small step of the work."""

    def __init__(self) -> None:
        self._began = time.perf_counter()

    async def pause(self) -> None:
        """Let others run if the work has gone on for long enough."""
        if time.perf_counter() - self._began >= LONGEST:
            await asyncio.sleep(0)
            self._began = time.perf_counter()

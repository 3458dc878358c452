"""Long work on the event loop that lets requests go on meanwhile."""

from __future__ import annotations

import asyncio
import time
from typing import Final

LONGEST: Final = 0.0005
"""Seconds of work before the event loop runs other callbacks. One request needs several of those."""


class TimeSlice:
    """Cuts long work into slices; call `pause` after each small step."""

    def __init__(self) -> None:
        self._began = time.perf_counter()

    async def pause(self) -> None:
        """Yield to the event loop if the slice is used up."""
        if time.perf_counter() - self._began >= LONGEST:
            await asyncio.sleep(0)
            self._began = time.perf_counter()

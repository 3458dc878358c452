"""Asks the Pods of an LLMGateway whether they can read the key files of their services.

Those Pods start without a missing Secret, so that other services keep working, and the operator reads no
keys. Services with the same Secrets share one question, and a service without keys costs none.
"""

from __future__ import annotations

import asyncio
import math
from collections.abc import Awaitable, Callable, Mapping, Sequence
from typing import Final

from noctaya_api.gateway_services import ListedService

INTERVAL: Final = 60.0
"""Seconds between two rounds. A kubelet refreshes the files of a Secret about as often."""
FAILING_INTERVAL: Final = 10.0

Ask = Callable[[str], Awaitable[Sequence[ListedService]]]
"""Gets a service's entries from the Pods that answer."""


class KeyFiles:
    """What the Pods of one LLMGateway have said about the keys of its services."""

    def __init__(self) -> None:
        self._asked_at = -math.inf
        self._unreadable: dict[str, bool] = {}

    def are_unreadable(self, keys: str) -> bool | None:
        """Tell whether every Pod refuses the requests of a service with these keys; None until a round."""
        return self._unreadable.get(keys) if keys else False

    def due_in(self, now: float) -> float:
        """Count the seconds until the next round."""
        interval = FAILING_INTERVAL if any(self._unreadable.values()) else INTERVAL
        return max(0.0, self._asked_at + interval - now)

    async def refresh(self, keys: Mapping[str, str], ask: Ask, *, now: float) -> list[str]:
        """Ask about the `keys` of each service. Returns the services for which there is news."""
        self._asked_at = now
        examples = {files: service for service, files in keys.items()}
        answers = await asyncio.gather(*map(ask, examples.values()))
        before = self._unreadable
        self._unreadable = {}
        for files, entries in zip(examples, answers, strict=True):
            is_refused = all(entry.problem for entry in entries)
            self._unreadable[files] = is_refused if entries else before.get(files, False)
        return [service for service, files in keys.items() if self._unreadable[files] != before.get(files)]

"""What services have to say to shared gateways, until it is written.

The pass of a service puts it here, that of the LLMGateway writes it. What is written is remembered by the
cluster alone: another operator finds it there, and services that it has not looked at yet stay as they are.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from typing import Final

from noctaya_operator.gateways.names import documents_ref
from noctaya_operator.gateways.shards import Files, files_of, shard_of
from noctaya_operator.kube.objects import Key
from noctaya_operator.observe.live_objects import LiveObjects

SOON: Final = 0.05
"""Seconds that changes wait for each other."""
SHORTEST: Final = 0.25
"""Seconds between two writes, also of what can't wait."""
LONGEST: Final = 8.0
"""Seconds between two writes while many services come or change."""


@dataclass
class _Mail:
    """What one gateway is still to be told."""

    changes: dict[str, Files] = field(default_factory=dict)
    urgent: set[str] = field(default_factory=set)
    """Those of the changes that can't wait for others."""
    written_at: float = -LONGEST
    pause: float = SHORTEST


class Documents:
    """The documents of services as they are and as they are to be.

    Args:
        live: knows the ConfigMaps.
    """

    def __init__(self, live: LiveObjects) -> None:
        self._live = live
        self._mail: dict[Key, _Mail] = {}
        self._news: Callable[[Key, float], None] = lambda gateway, delay: None

    def subscribe(self, news: Callable[[Key, float], None]) -> None:
        """Call `news(gateway, delay)` when something is to be written in `delay` seconds."""
        self._news = news

    def data(self, gateway: Key, shard: int) -> Mapping[str, str]:
        """What one ConfigMap holds."""
        found = (self._live.cached(documents_ref(gateway, shard)) or {}).get("data")
        return found if isinstance(found, Mapping) else {}

    def files(self, gateway: Key, service: str) -> Files:
        """What the gateway has of a service, or will have."""
        mail = self._mail.get(gateway)
        if mail is not None and service in mail.changes:
            return mail.changes[service]
        return self.written(gateway, service)

    def written(self, gateway: Key, service: str) -> Files:
        """What is written of a service."""
        return files_of(self.data(gateway, shard_of(service)), service)

    def put(self, gateway: Key, service: str, files: Files, *, urgent: bool = False) -> None:
        """Have a gateway told of a service, or, with no files, that it is to be forgotten.

        `urgent` says that it can't wait for changes of others.
        """
        if dict(files) == dict(self.files(gateway, service)):
            return
        mail = self._mail.setdefault(gateway, _Mail())
        mail.changes[service] = dict(files)
        if urgent:
            mail.urgent.add(service)
        self._news(gateway, max(SOON, self.wait(gateway)))

    def wait(self, gateway: Key) -> float:
        """Seconds until the next write, 0 for now."""
        mail = self._mail.get(gateway)
        if mail is None or not mail.changes:
            return 0.0
        pause = SHORTEST if mail.urgent else mail.pause
        return max(0.0, mail.written_at + pause - asyncio.get_running_loop().time())

    def pending(self, gateway: Key) -> dict[int, dict[str, Files]]:
        """What is to be written, by the number of the ConfigMap."""
        found: dict[int, dict[str, Files]] = {}
        mail = self._mail.get(gateway)
        for service, files in (mail.changes if mail is not None else {}).items():
            found.setdefault(shard_of(service), {})[service] = files
        return found

    def wrote(self, gateway: Key, changes: Mapping[str, Files]) -> None:
        """These are written; what has changed again since is not."""
        mail = self._mail.setdefault(gateway, _Mail())
        for service, files in changes.items():
            if mail.changes.get(service) == files:
                del mail.changes[service]
                mail.urgent.discard(service)

    def paused(self, gateway: Key) -> None:
        """All that was to be written is. While more and more comes, it waits longer for the rest."""
        mail, now = self._mail.setdefault(gateway, _Mail()), asyncio.get_running_loop().time()
        busy = now - mail.written_at < 2 * mail.pause
        mail.pause = min(LONGEST, 2 * mail.pause) if busy else SHORTEST
        mail.written_at = now

    def forget(self, gateway: Key) -> None:
        """The gateway is gone."""
        self._mail.pop(gateway, None)

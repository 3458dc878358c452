"""Reads the list of models from a ready replica (rule G15). The reads are no demand, and a sleeping service
has neither task nor timer."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Awaitable, Callable
from contextlib import suppress
from itertools import islice
from typing import Any, Final

from noctaya_service.process.supervisor import Supervisor

from noctaya_gateway.backends.balancer import Address, Balancer
from noctaya_gateway.backends.json_client import LARGEST_RESPONSE, Unreadable
from noctaya_gateway.catalogue.entries import Catalogue, parse_list, with_ollama_details, with_ollama_lists
from noctaya_gateway.catalogue.model_list import ModelList

log = logging.getLogger("noctaya_gateway.services.catalogue_reader")

INTERVAL: Final = 30.0
"""Seconds between two reads while nothing suggests a change."""
SHORTEST_INTERVAL: Final = 0.25
"""Seconds between two reads at least, and for which the first read may delay a cold start."""
MOST_DETAILS: Final = 32
"""Models of one Ollama whose answer to `/api/show` is kept."""

Read = Callable[[Address, str, object], Awaitable[dict[str, Any]]]
"""Returns the JSON object at a path, for a POST if there is a body; raises Unreadable."""


class CatalogueReader:
    """Keeps the catalogue of `models` up to date while `balancer` has a ready replica."""

    def __init__(self, models: ModelList, *, balancer: Balancer, read: Read, supervisor: Supervisor) -> None:
        self._models = models
        self._balancer = balancer
        self._read = read
        self._supervisor = supervisor
        self._task: asyncio.Task[None] | None = None
        self._address: Address | None = None
        self._due = asyncio.Event()
        self._listed = asyncio.Event()
        self._problem = ""
        balancer.subscribe(ready=self.refresh, cold=self._due.set)

    async def before_ready(self, address: Address) -> None:
        """Read from a replica that has passed its probe. For the first one, wait a moment for the list: the
        requests that its readiness releases need the names."""
        self._address = address
        if self._balancer.ready:
            self.refresh()
            return
        if self._task is not None:
            self._task.cancel()
        self._listed = asyncio.Event()
        self._models.outdated = True
        self._task = self._supervisor.start("catalogue", self._follow)
        with suppress(TimeoutError):
            async with asyncio.timeout(SHORTEST_INTERVAL):
                await self._listed.wait()

    def refresh(self, address: Address | None = None) -> None:
        """Read again soon, from `address` if that replica's models may have changed."""
        self._address = address or self._address or next(iter(self._balancer.ready_addresses), None)
        self._due.set()
        if self._task is not None and self._task.done() and self._balancer.ready:  # after a drain
            self._task = self._supervisor.start("catalogue", self._follow)

    async def close(self) -> None:
        """Stop reading."""
        task, self._task = self._task, None
        if task is not None:
            task.cancel()
            await asyncio.wait({task})

    async def _follow(self) -> None:
        backoff = 0.0
        while self._address is not None:
            self._due.clear()
            complete = await self._read_all(self._address)
            await asyncio.sleep(SHORTEST_INTERVAL)
            backoff = 0.0 if complete else min(2 * backoff + SHORTEST_INTERVAL, INTERVAL)
            if self._balancer.ready:
                with suppress(TimeoutError):
                    async with asyncio.timeout(backoff or INTERVAL):
                        await self._due.wait()
            if self._address not in (ready := self._balancer.ready_addresses):
                self._address = next(iter(ready), None)

    async def _read_all(self, address: Address) -> bool:
        """Returns False if a read soon may bring more."""
        models = self._models
        try:
            try:
                catalogue = parse_list(await self._read(address, "/v1/models", None), models.catalogue)
                models.learn(catalogue)
            finally:
                models.outdated = False
                self._listed.set()
            if catalogue.may_be_ollama:
                await self._read_ollama(address, catalogue)
        except (Unreadable, ValueError) as error:
            if str(error) != self._problem:
                log.info("the engine's models can't be read", extra={"reason": str(error)})
            repeated, self._problem = str(error) == self._problem, str(error)
            return repeated
        self._problem = ""
        # Ollama states a context length only while the model is loaded, which the first request does.
        return not catalogue.may_be_ollama or bool(models.entry(models.names.main).loaded)

    async def _read_ollama(self, address: Address, catalogue: Catalogue) -> None:
        version = str((await self._read(address, "/api/version", None)).get("version", ""))[:64]
        tags, loaded = (
            await self._read(address, "/api/tags", None),
            await self._read(address, "/api/ps", None),
        )
        catalogue = with_ollama_lists(catalogue, version=version, tags=tags, loaded=loaded)
        self._models.learn(catalogue)
        entries, main = catalogue.entries, catalogue.get(self._models.names.main)
        for name in islice(sorted(entries, key=lambda name: entries[name] is not main), MOST_DETAILS):
            kept = sum(len(entry.shown) for entry in catalogue.entries.values())
            if not entries[name].shown and kept < LARGEST_RESPONSE:
                shown = await self._read(address, "/api/show", {"model": name})
                catalogue = with_ollama_details(catalogue, name, shown)
                self._models.learn(catalogue)

"""The service of a gateway that has one, described by its environment."""

from __future__ import annotations

import asyncio
import ssl
from collections.abc import Callable, Iterator, Mapping
from pathlib import Path
from typing import Final, Protocol

from noctaya_service.process.file_events import FileEvents
from noctaya_service.process.supervisor import Supervisor

from noctaya_gateway.services.engine_file import EngineFile
from noctaya_gateway.services.service import Service
from noctaya_gateway.services.variants_file import VariantsFile

INTERVAL: Final = 0.25
"""Seconds between two looks at the service's files while the system gives no watch."""


class Services(Protocol):
    """The services of a gateway."""

    give_address: Callable[[Service, str], None]
    """Lets a service listen at an address of its own, empty for none; set before `start`."""
    let_go: Callable[[Service], None]
    """Ends the idle connections of clients of a service that leaves, in a while; set before `start`."""
    catch_all: Service | None
    """The service that gets every request, if there is one."""

    def __iter__(self) -> Iterator[Service]:
        """Those of this moment."""

    def __len__(self) -> int:
        """How many they are."""

    def get(self, key: str) -> Service | None:
        """The service `namespace/name`."""

    def unreachable(self, key: str) -> dict[str, str]:
        """The names of a service that lead elsewhere, and why."""

    @property
    def problems(self) -> tuple[str, ...]:
        """What is wrong with their documents, each with its file and line."""

    @property
    def revisions(self) -> Mapping[str, str]:
        """What the files `*.revision` beside the documents say, by their names."""

    async def start(self) -> None:
        """Begin to follow their backends."""

    async def stop(self) -> None:
        """End everything that goes on for them."""


class SingleService:
    """The only service of a gateway; `tls` is for a backend that speaks https."""

    give_address: Callable[[Service, str], None]
    let_go: Callable[[Service], None]

    def __init__(
        self,
        service: Service,
        supervisor: Supervisor,
        *,
        tls: ssl.SSLContext | None,
        engine_file: Path | None = None,
        variants_file: Path | None = None,
    ) -> None:
        self.service = service
        self.catch_all: Service | None = service
        self.problems: tuple[str, ...] = ()
        self.revisions: Mapping[str, str] = {}
        self._supervisor = supervisor
        self._tls = tls
        self._files: list[EngineFile | VariantsFile] = []
        if engine_file is not None:
            self._files.append(EngineFile(engine_file, service))
        self._variants = VariantsFile(variants_file, service) if variants_file else None
        if self._variants is not None:
            self._files.append(self._variants)
        replicas_files = service.settings.running_replicas_file, service.settings.leaving_replicas_file
        self._paths = [path for path in (engine_file, variants_file, *replicas_files) if path]
        self._following: asyncio.Task[None] | None = None

    def __iter__(self) -> Iterator[Service]:
        """See Services."""
        return iter((self.service,))

    def __len__(self) -> int:
        return 1

    def get(self, key: str) -> Service | None:
        """See Services."""
        return self.service if key in {self.service.key, self.service.name} else None

    def unreachable(self, key: str) -> dict[str, str]:
        """See Services; everything leads to the only one."""
        del key
        return {}

    async def start(self) -> None:
        """See Services."""
        if self._variants is not None:
            await self._variants.first_content()
        if self._paths:
            self._look()
            self._following = self._supervisor.start("services", self._follow)
        self.service.start(self._supervisor, tls=self._tls)

    async def _follow(self) -> None:
        with FileEvents(lambda: self._paths, interval=INTERVAL) as events:
            while True:
                await events.wait()
                self._look()
                self.service.look_at_replicas()

    def _look(self) -> None:
        for file in self._files:
            file.look()

    async def stop(self) -> None:
        """See Services."""
        if self._following is not None:
            self._following.cancel()
            await asyncio.wait({self._following})
        await self.service.stop()

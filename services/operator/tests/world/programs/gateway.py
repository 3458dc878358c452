"""The real gateway in a container: its settings, volumes, routing, probes, reports and drain.

Only its listeners are replaced. Clients, KEDA and the operator call it without HTTP.
"""

from __future__ import annotations

import asyncio
import json
import os
from collections.abc import Callable
from contextlib import suppress
from datetime import UTC, datetime
from pathlib import Path
from tempfile import TemporaryDirectory
from types import SimpleNamespace
from unittest.mock import patch
from urllib.parse import parse_qs, urlsplit

# The gateway imports these on demand, which would be after it has been given the world's clock.
import noctaya_gateway.reports.reporter
import noctaya_gateway.routing.router
import noctaya_gateway.routing.table
from noctaya_api import names
from noctaya_api.gateway_services import parse_service_list
from noctaya_gateway import lifecycle, wiring
from noctaya_gateway.backends.pool import Pools
from noctaya_gateway.bodies.budget import BufferBudget
from noctaya_gateway.exchange.context import ProxyContext
from noctaya_gateway.reports import status
from noctaya_gateway.settings import GatewaySettings
from noctaya_kit.simulation.gateway import Door
from noctaya_kit.simulation.processes import Process
from noctaya_operator.observe.poller import ErrorStatus, Unanswered
from noctaya_service.process.supervisor import Supervisor
from pydantic import ValidationError

from world.kubernetes.containers import Container, Exit
from world.kubernetes.network import Network
from world.kubernetes.state import Pod
from world.machine import wall
from world.programs.scaler import Aggregate, Scaler

_MOUNTS = "/var/run/noctaya"
_REPORT_SECONDS = 2


async def gateway(container: Container, network: Network) -> None:
    process = Process()
    with TemporaryDirectory(prefix="noctaya-world-") as root:
        volumes = _Volumes(container, root)
        following = container.state.spawn(volumes.follow())
        try:
            await process.start(Gateway(container, network, process, _settings(container, root)).run())
        finally:
            following.cancel()
            process.kill()


def _settings(container: Container, root: str) -> GatewaySettings:
    env = {name: value.replace(_MOUNTS, root) for name, value in container.env.items()}
    try:
        with patch.object(os, "environ", {names.ENV_GATEWAY_ID: container.pod.name} | env):
            return GatewaySettings()
    except ValidationError as error:
        raise Exit(1, str(error)) from None


class _Volumes:
    """Keeps a container's projected volumes in real folders. Those of a terminating Pod change no more."""

    def __init__(self, container: Container, root: str) -> None:
        self._container = container
        self._root = root
        self._written: dict[str, dict[str, str]] = {}
        self._update()

    async def follow(self) -> None:
        state = self._container.state
        while not self._container.pod.is_leaving:
            if self._changes():
                if delay := state.kubelet_delay():
                    await asyncio.sleep(delay)
                    state.stale.set()
                self._update()
            await state.changed()

    def _changes(self) -> dict[str, dict[str, str]]:
        return {
            mount: files
            for mount, files in self._container.projections().items()
            if mount.startswith(_MOUNTS) and files != self._written.get(mount)
        }

    def _update(self) -> None:
        for mount, files in self._changes().items():
            self._write(Path(mount.replace(_MOUNTS, self._root)), files, self._written.get(mount, {}))
            self._written[mount] = files

    def _write(self, folder: Path, files: dict[str, str], former: dict[str, str]) -> None:
        folder.mkdir(parents=True, exist_ok=True)
        now = wall()
        for name in (*dict(former.items() - files.items()), "..data"):
            (folder / name).unlink(missing_ok=True)
        for name, text in files.items() - former.items():
            path = folder / name
            path.parent.mkdir(exist_ok=True)
            path.write_text(text.replace(_MOUNTS, self._root))
            os.utime(path, (now, now))
        (folder / "..data").symlink_to(f"..{now}")
        os.utime(folder, (now, now))


class Gateway(Door):
    def __init__(
        self, container: Container, network: Network, process: Process, settings: GatewaySettings
    ) -> None:
        super().__init__(process)
        self.answers_operator = True
        self.is_older = False
        """Whether its reports lack what release 0.11 doesn't know."""
        self._container = container
        self._network = network
        self._settings = settings
        self._started = datetime.fromtimestamp(wall(), UTC)

    async def run(self) -> None:
        container = self._container
        settings = self._settings
        context = ProxyContext(budget=BufferBudget(2**28), max_body=2**20, body_timeout=30)
        build = wiring._one_service if settings.services_dir is None else wiring._many_services
        self.services, self._dispatcher, _, reporter = build(
            settings, context, Pools(), Supervisor(), None, peers=None
        )
        self.services.give_address = self.services.let_go = lambda *_: None
        await self.services.start()
        scaler = None if reporter else Scaler(container, lambda *_: self.services.catch_all.source)
        if reporter:
            self._process.start(self._report(reporter._reported))
        for address in filter(None, (settings.listen_addr, settings.operations_listen_addr)):
            container.servers[_port(address)] = self
        container.on_healthy(lambda port, path: port in container.servers)
        try:
            await container.stopping.wait()
            parts = SimpleNamespace(services=self.services, listeners=self, context=context, scaler=scaler)
            await lifecycle.drain(settings, parts)
        finally:
            self.cut_all()
            if scaler:
                await scaler.stop()

    async def _report(self, reported: noctaya_gateway.reports.reporter.Reported) -> None:
        url = urlsplit(self._settings.demand_aggregator_url)
        aggregate: Aggregate | None = None
        try:
            while True:
                message = reported.compose(self._settings.gateway_id, 1)
                demands = {each.log_name: each.demand.flush() for each in self.services}
                try:
                    aggregate = self._network.server_at(url.hostname, url.port)
                except ConnectionRefusedError as error:
                    reported.failed(str(error))
                else:
                    aggregate.report(self, demands)
                    reported.delivered(message)
                with suppress(TimeoutError):
                    async with asyncio.timeout(_REPORT_SECONDS):
                        await reported.news()
        finally:
            if aggregate:
                aggregate.report(self, {})

    async def page(self, path: str, service: str | None) -> bytes | str:
        """Answer the operator. Raises Unanswered."""
        if not self.answers_operator:
            raise Unanswered("no answer")
        with self._process.entered():
            return await self._page(path, service)

    async def _page(self, path: str, service: str | None) -> bytes | str:
        chosen = list(self.services) if service is None else [self.services.get(service)]
        if None in chosen:
            raise ErrorStatus("status 404")
        match path:
            case names.PATH_ACTIVITY:
                return await status.report_activity(chosen)
            case names.PATH_ACTIVATIONS:
                return status.list_activations([each.timeline for each in chosen]).to_json()
            case names.PATH_SERVICES:
                page = await status.list_services(self.services, chosen)
                return _as_older(page) if self.is_older else page
            case names.PATH_USAGE:
                name = self._settings.gateway_id
                return await status.report_usage(
                    chosen, gateway=name, started=self._started, unused=bool(service)
                )
        raise NotImplementedError(f"the world's gateway lacks the page {path}")

    def accept(self) -> asyncio.Protocol:
        """Take the connection of a gateway that stops."""
        return _ReadyPage(self.readyz)

    def readyz(self, service: str) -> dict[str, object]:
        with self._process.entered():
            return {} if self.is_older else status.prospect(self.services, service)

    # What the drain asks of the listeners

    def close_listeners(self) -> None:
        del self._container.servers[_port(self._settings.listen_addr)]


class _ReadyPage(asyncio.Protocol):
    """Answers `GET /readyz?service=`."""

    def __init__(self, page: Callable[[str], dict[str, object]]) -> None:
        self._page = page

    def connection_made(self, transport: asyncio.Transport) -> None:
        self._transport = transport

    def data_received(self, data: bytes) -> None:
        (service,) = parse_qs(urlsplit(data.split()[1].decode()).query)["service"]
        body = json.dumps(self._page(service)).encode()
        self._transport.write(b"HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\n%b" % (len(body), body))


def gateway_in(pod: Pod) -> Gateway:
    servers = (server for container in pod.containers.values() for server in container.servers.values())
    return next(server for server in servers if isinstance(server, Gateway))


def _as_older(page: bytes) -> str:
    newer = {"services": {"__all__": {"suspects", "can_examine", "answered_probe"}}}
    return parse_service_list(page).model_dump_json(by_alias=True, exclude=newer)


def _port(address: str) -> int:
    return int(address.rpartition(":")[2])

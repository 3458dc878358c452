"""The gateway of a run: one process for all its services, whatever their number.

It is the shared gateway of a cluster. Its services are documents in a folder, so that they can come, change
and go while it runs.
"""

import asyncio
import contextlib
import json
import math
import time
from collections import deque
from collections.abc import Callable, Mapping, Sequence
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Final, NamedTuple, TypeVar

import httpx
from noctaya_api import names
from noctaya_api.gateway_activations import ListedActivation
from noctaya_api.gateway_services import ListedService
from noctaya_api.messages.turns import Activity
from noctaya_service.externalscaler.client import ExternalScalerClient
from noctaya_service.usage.database import FILE_NAME

from noctaya_cli.errors import OptionError
from noctaya_cli.gateway_client import ACTIVATIONS, ACTIVITY, SERVICES, Page
from noctaya_cli.local.directory.machine import Machine, write_atomically
from noctaya_cli.local.facts.ending import Exit, describe_ending
from noctaya_cli.local.journal.events import RUN, EventKind, EventLog
from noctaya_cli.local.plan.gateway_plan import (
    LEFT_OUT_MESSAGE,
    Route,
    address,
    failure_file,
    left_out_notice_file,
    plan_gateway,
    removed_notice_file,
    service_document,
)
from noctaya_cli.local.plan.ports import LOOPBACK, PortUnavailable, check_free, check_shared, display_host
from noctaya_cli.local.plan.probes import TcpSocket
from noctaya_cli.local.plan.service_plan import ContainerPlan, ServicePlan
from noctaya_cli.local.replicas.log_tail import LogFollower, bound_size, last_line
from noctaya_cli.local.replicas.probing import ProbeFailed, connect
from noctaya_cli.local.replicas.replica import Replica, ReplicaHost, ReplicaPhase

T = TypeVar("T")

TIMEOUT = 2.0
"""Seconds for one page."""
EVENTS = {
    EventKind.PROCESS_STARTED: EventKind.GATEWAY_STARTED,
    EventKind.REPLICA_EXITED: EventKind.GATEWAY_EXITED,
}
FRESH = 0.25
"""Seconds for which one answer about all services is good for each of them."""
REQUEST_COST = 50
"""A request to the gateway costs about as much as so many services in its answer."""
TAKE_UP_INTERVAL = 0.05
TAKE_UP_TIMEOUT = 30.0
"""Seconds to wait for the gateway to confirm new documents; it normally takes less than one."""
_CANNOT_START: Final = Exit(code=1)
"""How a gateway ends that can't listen. A gateway whose guard was killed may still hold its own port."""
_DOCUMENT_REFUSED: Final = "a service can't be taken up"
_LOGGED_KINDS: Final = {
    "mistake in the key file ": EventKind.WARNING,
    "the key file ": EventKind.WARNING,
    "all requests are refused: ": EventKind.WARNING,
    "all requests for ": EventKind.WARNING,
    "the API keys can be read again": EventKind.NOTE,
    "A request of ": EventKind.WARNING,
    _DOCUMENT_REFUSED: EventKind.WARNING,
}
"""By how a message begins. None of these holds a key."""
REVISION = "run"
"""The name under which the gateway reports the revision of the documents in force."""
REMOVED = json.dumps({"state": names.NOTICE_ASLEEP, "message": "the service was removed from this run"})
LEFT_OUT = json.dumps({"state": names.NOTICE_FAILED, "message": LEFT_OUT_MESSAGE})


class Documents:
    """One file for each service, in a folder of the run's `directory`. Raises OSError."""

    def __init__(self, directory: Path, *, overrides: Mapping[str, str]) -> None:
        self.folder = directory / "services"
        self.revision = 0
        """From the last call of `describe`."""
        self._directory = directory
        self._overrides = overrides
        self._began = datetime.now(UTC)
        self._routes: Sequence[Route] = ()
        self._namespaces: dict[str, str] = {}
        self._wanted: dict[str, str] = {}
        self._written: dict[str, str] = {}
        self._written_revision = 0
        self.folder.mkdir(exist_ok=True)
        write_atomically(removed_notice_file(directory), REMOVED)
        write_atomically(left_out_notice_file(directory), LEFT_OUT)

    @property
    def services(self) -> Mapping[str, str]:
        """The namespace of each service that is described, by its name."""
        return self._namespaces

    def file(self, service: str) -> Path:
        """The document of a service."""
        return self.folder / f"{service}.json"

    def describe(self, routes: Sequence[Route]) -> None:
        """Replace all services, from the next `write` on."""
        if routes == self._routes:
            return
        self._routes, wanted = routes, {}
        self._namespaces = {route.plan.name: route.plan.namespace for route in routes}
        for number, route in enumerate(routes):
            # Of two services that serve a model of one name, the one that was given first has it.
            created = self._began + timedelta(milliseconds=number)
            document = service_document(
                route, directory=self._directory, created=created, overrides=self._overrides
            )
            wanted[route.plan.name] = json.dumps(document) + "\n"
        if wanted != self._wanted:
            self._wanted = wanted
            self.revision += 1

    def write(self) -> None:
        """Write what is not on the disk yet. After an OSError the next call goes on from there."""
        if self._written_revision == self.revision:
            return
        for service, text in self._wanted.items():
            if self._written.get(service) != text:
                write_atomically(self.file(service), text)
                self._written[service] = text
        for service in self._written.keys() - self._wanted.keys():
            self.file(service).unlink(missing_ok=True)
            del self._written[service]
        write_atomically(self.folder / f"{REVISION}.revision", str(self.revision))
        self._written_revision = self.revision


class KeyMessages:
    """Follows the log of a gateway."""

    def __init__(self, log: Path) -> None:
        self._follower = LogFollower(log, show=self._pick)
        self._found: dict[str, EventKind] = {}

    def read(self) -> dict[str, EventKind]:
        """The messages since the last call. Services that share a file log the same; it counts once."""
        while self._follower.read():
            pass
        found, self._found = self._found, {}
        return found

    def _pick(self, line: str) -> None:
        if not any(start in line for start in _LOGGED_KINDS):  # most lines are the access log's
            return
        try:
            record = json.loads(line)
            message = text = str(record["msg"])
            if message.startswith(_DOCUMENT_REFUSED):
                text = f"a model can't be served: {record['problem']}"
        except (ValueError, LookupError, TypeError, RecursionError):
            return
        for start, kind in _LOGGED_KINDS.items():
            if message.startswith(start):
                self._found[text] = kind


class Listing(NamedTuple):
    """The gateway's services by their names, and when it was asked, in seconds of time.monotonic()."""

    services: Mapping[str, ListedService]
    asked_at: float


class Gateway:
    """The process; `describe`, `start`, then `stop`.

    Args:
        plan: the process.
        address: where it listens, as a URL without a path.
        operations: the same for its operations port; empty if it has none.
        scaler_port: where KEDA's part asks it.
        documents: its services.
        check_ports: raises PortUnavailable if an address at which it is to listen is taken.
    """

    def __init__(
        self,
        plan: ContainerPlan,
        *,
        address: str,
        operations: str = "",
        scaler_port: int,
        documents: Documents,
        machine: Machine,
        events: EventLog,
        check_ports: Callable[[], None] = lambda: None,
    ) -> None:
        self.url = f"{address}/v1"
        """Where all models are."""
        self.operations_url = operations or address
        """Where `/metrics` and `/noctaya/*` are."""
        self._scaler_port = scaler_port
        self._scaler: ExternalScalerClient | None = None
        self._check_ports = check_ports
        self._lost_ports = asyncio.Queue[PortUnavailable]()
        self._has_moved_scaler = names.ENV_SCALER_LISTEN_ADDR in machine.gateway_overrides
        self.slow = False
        """Whether `stats` last gave None only because the answer was late, so that requests may go on."""
        self.slow_seconds = 0.0
        """From the first to the last of such late answers in a row."""
        self._slow_since = 0.0
        self._waits_for_keys = machine.gateway_overrides.get(names.ENV_WAIT_FOR_KEYS, "").lower() == "true"
        self._write_failed = False
        self._failing_remotes: set[str] = set()
        self._remote_notes: set[tuple[str, str]] = set()
        """The remote models with notes on their requests, each with a note's reason."""
        self._revision = 0
        """Of the documents that are known to be in force."""
        self._asking = asyncio.Lock()
        self._documents = documents
        self._directory = machine.directory
        self._events = events
        self._http = httpx.AsyncClient(timeout=TIMEOUT, trust_env=False, verify=False)  # noqa: S501 - no TLS
        self._operations = operations
        self._reading: asyncio.Task[Listing | None] | None = None
        self._read_at = -math.inf
        self._asked_alone = deque[float]()
        """When services have lately got an answer of their own."""
        self._serving = False
        self._changed = asyncio.Event()
        self._process = Replica(
            plan,
            name="gateway",
            port=plan.container_port,
            host=ReplicaHost(
                spawn=machine.spawn,
                attempt=machine.attempt,
                environment=machine.environment,
                log_directory=machine.directory,
                drained=_at_once,
                emit=self._event,
                doomed=lambda *_: None,
            ),
            changed=self._changed.set,
        )
        self._key_messages = KeyMessages(self._process.log)
        variables = _usage_settings(machine.directory) | dict(machine.gateway_overrides)
        named = filter(None, map(variables.get, (names.ENV_USAGE_DATABASE, names.ENV_CLIENT_API_KEY_FILE)))
        self.telling_files = (self._process.log, *map(Path, named))
        """The files that change when it has had a request, has something to say, or gets other keys."""
        self._task: asyncio.Task[None] | None = None

    @property
    def scaler(self) -> ExternalScalerClient:
        """The one connection of all services to its ExternalScaler."""
        if self._scaler is None:
            self._scaler = ExternalScalerClient(f"{LOOPBACK}:{self._scaler_port}", metadata={})
        return self._scaler

    @property
    def stopping(self) -> bool:
        """Whether it was asked to end."""
        return self._process.stopping

    @property
    def pid(self) -> int | None:
        """The id of its process; None while it has none."""
        return self._process.pid

    @property
    def logs(self) -> dict[str, Path]:
        """Its log file by its name."""
        return {self._process.name: self._process.log}

    def describe(self, routes: Sequence[Route]) -> None:
        """Have it serve these services and no others."""
        self._documents.describe(routes)
        if self._serving:
            self._write_documents()

    async def take_up(self) -> None:
        """Wait until it serves the services as they were last described."""
        wanted = self._documents.revision
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(TAKE_UP_TIMEOUT), self._asking:
                while self._revision < wanted and not self.stopping:
                    await asyncio.sleep(TAKE_UP_INTERVAL)
                    if (listed := await self._page(SERVICES)) is not None:
                        self._revision = int(listed.revisions.get(REVISION, 0))

    async def start(self) -> None:
        """Start it and wait until it serves; raises OptionError, PortUnavailable and OSError."""
        self._documents.write()
        self._revision = self._documents.revision
        self._task = asyncio.create_task(self._process.run(), name=self._process.name)
        while self._process.phase is not ReplicaPhase.READY:
            self._changed.clear()
            await self._changed.wait()
            if self._process.restarts > 0 and (ending := self._process.ending):
                self._check_ports()
                raise OptionError(
                    f"the process that takes requests ended at its start ({describe_ending(ending)}): "
                    f"{last_line(self._process.log) or 'it printed nothing'}"
                )
        if not self._has_moved_scaler:
            try:
                await connect(TcpSocket(), port=self._scaler_port)
            except ProbeFailed:  # the scaler listens first, so another program has answered the probe
                self._check_ports()
        self._serving = True
        self._write_documents()
        if self._operations:
            text = f"/metrics and /noctaya/* are served only at {self._operations}"
            self._events.emit(EventKind.NOTE, {"text": text}, service=RUN)
        await self._check_documents()

    async def watch_ports(self) -> None:
        """Raise PortUnavailable if the start only seemed to succeed, because another program had a port."""
        raise await self._lost_ports.get()

    async def stop(self) -> None:
        """Drain and end it."""
        if self._task is not None:
            self._process.stop()
            await self._task

    def kill(self) -> None:
        """SIGKILL; `stop` still has to be awaited."""
        self._process.kill()

    async def close(self) -> None:
        """Release what is left when nobody asks for numbers any more."""
        if self._reading is not None:
            await self._reading
        await self._http.aclose()
        if self._scaler is not None:
            await self._scaler.close()

    async def stats(self, service: str) -> Listing | None:
        """Read a list that has the numbers of a service; None when the gateway doesn't answer.

        A gateway that stops answers nobody while it still passes answers on; then this waits for its end, so
        that no drain takes silence for idleness.
        """
        namespace = self._documents.services.get(service)
        if namespace is not None and self._may_ask_alone():
            found = await self._ask(f"{namespace}/{service}")
        else:
            found = await self.all_stats()
        if found is None and self.stopping and self._task is not None:
            await asyncio.wait({self._task})
        return found

    async def all_stats(self) -> Listing | None:
        """Read the numbers of all services, or None. Callers at about the same time share one answer."""
        now, fresh = asyncio.get_running_loop().time(), FRESH if len(self._documents.services) > 1 else 0.0
        if self._reading is None or (self._reading.done() and now >= self._read_at + fresh):
            self._read_at = now
            self._reading = asyncio.create_task(self._read())
        return await asyncio.shield(self._reading)

    def refuse_held(self, service: str, reason: str) -> None:
        """End the requests that wait for a replica of `service`."""
        with contextlib.suppress(OSError):  # they end with the gateway then
            write_atomically(failure_file(self._directory, service), reason + "\n")

    async def activity(self) -> Mapping[str, Activity] | None:
        """The requests of each service; None when the gateway runs but doesn't answer."""
        if (report := await self._page(ACTIVITY)) is not None:
            return {key.rpartition("/")[2]: each for key, each in report.services.items()}
        has_crashed = self._process.phase is not ReplicaPhase.READY and not self.stopping
        return {} if has_crashed else None  # its requests have ended with it

    async def activations(self, service: str) -> list[ListedActivation] | None:
        """The last ones of the service `NAMESPACE/NAME`; None when the gateway doesn't answer."""
        listed = await self._page(ACTIVATIONS, service)
        return None if listed is None else listed.activations

    async def _check_documents(self) -> None:
        """Raise OptionError for a service that the gateway can't serve, if it can be asked."""
        if (listing := await self._ask()) is None:
            return
        listed = listing.services
        for service in self._documents.services:
            if service not in listed:
                log = self._process.log
                reason = problem_of(self._documents.file(service), log) or f"see {log}"
                raise OptionError(f"{service} can't be served: {reason}")
            if listed[service].problem and not self._waits_for_keys:
                raise OptionError(f"{service}: {listed[service].problem}")

    def _write_documents(self) -> None:
        """A full disk delays a change, and ends no service."""
        try:
            self._documents.write()
        except OSError as error:
            if not self._write_failed:
                text = (
                    f"can't write the change to the run's directory, trying again: {error.strerror or error}"
                )
                self._events.emit(EventKind.WARNING, {"text": text}, service=RUN)
            self._write_failed = True
            self._events.changed()  # the next reading of the numbers tries again
        else:
            self._write_failed = False

    async def _read(self) -> Listing | None:
        if self._write_failed:
            self._write_documents()
        for text, kind in (await asyncio.to_thread(self._key_messages.read)).items():
            self._events.emit(kind, {"text": text}, service=RUN)
        await asyncio.to_thread(bound_size, self._process.log)
        if (listing := await self._ask()) is not None:
            self._report_remotes(listing)
        return listing

    def _report_remotes(self, listing: Listing) -> None:
        """Warn of each remote model that has begun to fail, and of each new note on its requests."""
        remotes = {name: each.remote for name, each in listing.services.items() if each.remote}
        failures = {name: remote.failure for name, remote in remotes.items() if remote.failure}
        for name in sorted(failures.keys() - self._failing_remotes):
            text = f"its last request failed: {failures[name]}"
            self._events.emit(EventKind.WARNING, {"text": text}, service=name)
        self._failing_remotes = set(failures)
        notes = {(name, note.reason): note for name in remotes for note in listing.services[name].notes}
        for name, reason in sorted(notes.keys() - self._remote_notes):
            self._events.emit(EventKind.WARNING, {"text": notes[name, reason].message}, service=name)
        self._remote_notes = set(notes)

    def _may_ask_alone(self) -> bool:
        """Count a question for one service, unless one answer about all services would be cheaper by now."""
        now, asked = asyncio.get_running_loop().time(), self._asked_alone
        while asked and asked[0] <= now - FRESH:
            asked.popleft()
        if len(asked) >= len(self._documents.services) // REQUEST_COST:
            return False
        asked.append(now)
        return True

    async def _ask(self, only: str = "") -> Listing | None:
        asked_at, listing, timed_out = time.monotonic(), None, False
        try:
            listed = await self._get(SERVICES, only)
            listing = Listing({each.name: each for each in listed.services}, asked_at)
        except (httpx.HTTPError, ValueError) as error:
            timed_out = isinstance(error, httpx.TimeoutException)
        now = asyncio.get_running_loop().time()
        if not (self.slow and timed_out):
            self._slow_since = now
        self.slow, self.slow_seconds = timed_out, now - self._slow_since
        return listing

    async def _page(self, page: Page[T], only: str = "") -> T | None:
        with contextlib.suppress(httpx.HTTPError, ValueError):
            return await self._get(page, only)
        return None

    async def _get(self, page: Page[T], only: str) -> T:
        """Read a page, for all services or `only` one. A `GatewayClient` would block the event loop."""
        response = await self._http.get(
            self.operations_url + page.path, params={"service": only} if only else None
        )
        return page.parse(response.raise_for_status().content)

    def _event(self, kind: EventKind, replica: str, details: Mapping[str, object]) -> None:
        if kind is EventKind.REPLICA_EXITED and not self._serving:
            self._process.stop()  # what ends at its start is wrong, not unlucky
            return
        is_first_exit = kind is EventKind.REPLICA_EXITED and self._process.restarts == 1
        if is_first_exit and self._process.ending == _CANNOT_START:
            try:
                self._check_ports()
            except PortUnavailable as error:
                self._process.stop()
                self._lost_ports.put_nowait(error)
                return
        if kind in EVENTS:
            self._events.emit(EVENTS[kind], details, service=RUN, replica=replica)


def make_gateway(
    services: Sequence[ServicePlan],
    *,
    listen: tuple[str, int],
    machine: Machine,
    events: EventLog,
    operations: tuple[str, int] | None = None,
) -> Gateway:
    """The gateway of a run that begins with these services, not yet started. Raises OSError.

    `operations` is the address for `/metrics` and `/noctaya/*`, if they have their own.
    """
    scaler_port = machine.ports.take()
    overrides = _usage_settings(machine.directory) | dict(machine.gateway_overrides)
    if operations is not None:
        overrides[names.ENV_OPERATIONS_LISTEN_ADDR] = address(*operations)
    documents = Documents(machine.directory, overrides=machine.gateway_overrides)
    plan = plan_gateway(
        services,
        program=machine.gateway_program,
        listen=listen,
        scaler_port=scaler_port,
        folder=documents.folder,
        overrides=overrides,
    )

    def check_ports() -> None:
        check_shared(*listen)
        if operations is not None:
            check_free(*operations)

    return Gateway(
        plan,
        address=f"http://{display_host(listen[0])}:{listen[1]}",
        operations=f"http://{display_host(operations[0])}:{operations[1]}" if operations else "",
        scaler_port=scaler_port,
        documents=documents,
        machine=machine,
        events=events,
        check_ports=check_ports,
    )


def _usage_settings(directory: Path) -> dict[str, str]:
    """The gateway's variables. With the run's name it records the end of a run that was killed."""
    return {names.ENV_USAGE_DATABASE: str(directory.parent / FILE_NAME), names.ENV_GATEWAY_ID: directory.name}


def problem_of(document: Path, log: Path) -> str:
    """Why the gateway can't use a document, as its log says; empty where it doesn't."""
    for line in log.read_text(encoding="utf-8", errors="replace").splitlines():
        with contextlib.suppress(ValueError, RecursionError):
            record = json.loads(line)
            place, _, reason = str(record.get("problem", "")).partition(": ")
            if place.startswith(str(document)):
                return reason
    return ""


async def _at_once(_address: str) -> None:
    """A gateway drains by itself when it is asked to end."""

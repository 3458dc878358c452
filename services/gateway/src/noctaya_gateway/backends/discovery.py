"""Where the backend's addresses come from (rule G7): the URL itself, a static list, a headless
Service by DNS, or a file.

A headless name is resolved again every few seconds, ten times a second while an activation is pending, and
at once when a connect failed or is not answered, or when a ready address failed a probe: a pod that is
gone leaves the name at once, but connects to it would only time out. The Service's own address stays in
the balancer as a backup: while DNS still holds the pod back in a cache, the Service already reaches it. A
name that doesn't exist means "no pod"; a name server that doesn't answer means nothing, and the addresses
stay.

Where the operator tells which replicas run (`ReplicasFile`), one that starts is known before DNS has it,
which names only those that the kubelet calls ready; once it was named there, DNS decides. The Service's own
address is then used only if a client waits and none is known, and the name of a sleeping service is seldom
asked for.

A replica that is stopped gets no new request as soon as the operator says so. Until it is gone
the Service's own address is not used either: without a ready pod kube-proxy leads to the one that leaves.

A file holds one `host:port` a line and is replaced as a whole by the program that runs the backends without a
cluster; `endpoint_files` says when it is looked at. A missing file means "no backend"; one that can't be
parsed means nothing, and the addresses stay.
"""

from __future__ import annotations

import asyncio
import contextvars
import logging
import math
import os
import random
import socket
from collections.abc import Awaitable, Callable, Sequence
from functools import partial
from pathlib import Path
from typing import ClassVar, NamedTuple
from urllib.parse import unquote, urlsplit

from noctaya_service.process.supervisor import Supervisor

from noctaya_gateway.backends.balancer import Address, Balancer
from noctaya_gateway.backends.endpoint_files import EndpointFiles
from noctaya_gateway.backends.search_domains import absolute

log = logging.getLogger(__name__)

RESOLVE_INTERVAL = 5.0
"""Seconds between look-ups, the TTL cluster DNS gives out."""
RESOLVE_FAST_INTERVAL = 0.1
"""Look up this often during an activation, so that the first byte follows readiness within 100 ms (G6)."""
RESOLVE_WITH_FILE_INTERVAL = 0.5
"""Look up this often during an activation if the operator lists the replicas that start."""
RESOLVE_SLEEPING_INTERVAL = 120.0
"""Look up a sleeping service with such a list this often, in case the operator is away."""

_NO_SUCH_NAME = frozenset({socket.EAI_NONAME, getattr(socket, "EAI_NODATA", socket.EAI_NONAME)})

NO_ENDPOINTS = "none"
"""NOCTAYA_BACKEND_ENDPOINTS of a service that has no backend for now."""

Resolve = Callable[[str, int], Awaitable[Sequence[Address]]]

REPLICAS_INTERVAL = 0.25
"""Seconds between looks at a `ReplicasFile`; a replica gets SIGTERM two seconds after the operator knows."""
REPLICAS_FAST_INTERVAL = 0.1
"""The most seconds between looks at the file while a request waits for a backend."""
REPLICAS_FAST_SHARE = 0.01
"""Seconds between looks for each waiting service, so that one looks often and hundreds cost little."""
REPLICAS_LIMIT = 64 * 1024
"""Bytes that are read: the addresses of a thousand replicas."""


class Endpoints(NamedTuple):
    """Parsed NOCTAYA_BACKEND_ENDPOINTS; all empty means the backend URL's own address."""

    static: tuple[Address, ...] = ()
    dns: Address | None = None
    file: Path | None = None
    none: bool = False
    """No backend, and not the URL's own address either."""


def parse_endpoints(text: str) -> Endpoints:
    """Parse `host:port,host:port`, `dns://host:port`, `file:///path` or `none`; ValueError says why not."""
    text = text.strip()
    if text == NO_ENDPOINTS:
        return Endpoints(none=True)
    if text.startswith("dns://"):
        return Endpoints(dns=_parse_address(text.removeprefix("dns://")))
    if text.startswith("file://"):
        parts = urlsplit(text)
        if parts.netloc or not parts.path.startswith("/"):
            raise ValueError(f"{text!r} is not file:// and an absolute path")
        return Endpoints(file=Path(unquote(parts.path)))
    return Endpoints(
        static=tuple(dict.fromkeys(map(_parse_address, filter(None, map(str.strip, text.split(","))))))
    )


def _parse_address(text: str) -> Address:
    host, separator, port = text.rpartition(":")
    if host.startswith("[") and host.endswith("]"):
        host = host[1:-1]
    elif ":" in host:
        raise ValueError(f"{text!r}: an IPv6 address needs brackets, as in [::1]:8000")
    if not separator or not host or not (port.isascii() and port.isdigit()) or not 0 < int(port) < 65536:
        raise ValueError(f"{text!r} is not host:port with a port from 1 to 65535")
    return Address(host, int(port))


def read_endpoints(path: Path) -> tuple[Address, ...]:
    """The addresses in an endpoints file, empty when there is none; OSError or ValueError when it can't be
    used.
    """
    try:
        lines = path.read_text(encoding="utf-8").split()
    except FileNotFoundError:
        return ()
    return tuple(dict.fromkeys(map(_parse_address, lines)))


async def resolve(host: str, port: int) -> Sequence[Address]:
    """Every A and AAAA address of `host`; empty when the name has none; OSError when DNS can't say."""
    try:
        found = await asyncio.get_running_loop().getaddrinfo(host, port, type=socket.SOCK_STREAM)
    except socket.gaierror as error:
        if error.errno in _NO_SUCH_NAME:
            return ()
        raise
    except UnicodeError as error:
        raise OSError(f"{host!r} can't be a host name: {error}") from error
    return tuple(dict.fromkeys(Address(str(sockaddr[0]), port) for *_, sockaddr in found))


class ReplicasFile:
    """A file with addresses of backends: the operator tells what it sees at once and DNS says seconds later.

    One file has the replicas that run, ready or not: a kubelet finds out that a replica is ready some time
    after it is, and only then DNS names it. The other has those that are going away: they look as healthy as
    ever, and what they are sent in that time they may refuse, or break off.

    `path` is None if there is no such file.
    """

    def __init__(self, path: Path | None) -> None:
        self._path = path
        self._complained = False
        self.hosts: frozenset[str] = frozenset()
        """The IP addresses in it."""

    @property
    def configured(self) -> bool:
        """Whether there is anything to look at."""
        return self._path is not None

    def look(self) -> bool:
        """Read the file; returns whether it says something new."""
        if self._path is None:
            return False
        before, self.hosts = self.hosts, frozenset(self._read(self._path).split())
        return self.hosts != before

    def _read(self, path: Path) -> str:
        try:
            opened = os.open(path, os.O_RDONLY)  # most of a thousand services have none
            try:
                return os.read(opened, REPLICAS_LIMIT).decode("ascii", "replace")
            finally:
                os.close(opened)
        except FileNotFoundError:
            return ""
        except OSError as error:
            if not self._complained:
                self._complained = True
                log.warning(
                    "a file with replicas can't be read", extra={"path": str(path), "error": str(error)}
                )
            return ""


class Discovery:
    """Keeps the balancer's addresses up to date; `on_change` is called after every change.

    `search` is the machine's search list of domains, by which names of Services are made absolute;
    `running_file` names the backends that run, `leaving_file` those that a name still has and that are going
    away; `found` is what the name had a moment ago; `files` looks at the endpoints files of several services.
    While the service sleeps, its owner calls `look_at_replicas` when those two files may have changed.
    With `supervised` the Service's own address is no backup.
    """

    _context: contextvars.Context
    """That of `start`."""
    _waiting: ClassVar[set[Discovery]] = set()
    """Those of the process for whose backend a request waits."""

    def __init__(
        self,
        endpoints: Endpoints,
        *,
        service: Address,
        balancer: Balancer,
        on_change: Callable[[], None],
        is_urgent: Callable[[], bool],
        search: Sequence[str] = (),
        resolver: Resolve = resolve,
        supervisor: Supervisor | None = None,
        leaving_file: Path | None = None,
        running_file: Path | None = None,
        found: Sequence[Address] = (),
        files: EndpointFiles | None = None,
        supervised: bool = False,
    ) -> None:
        self._supervised = supervised
        self._endpoints = endpoints
        self._service = _absolute(service, search)
        self._balancer = balancer
        self._on_change = on_change
        self._is_urgent = is_urgent
        self._name = _absolute(endpoints.dns, search) if endpoints.dns is not None else None
        self._resolve = resolver
        self._supervisor = supervisor or Supervisor()
        self._woken = asyncio.Event()
        self._task: asyncio.Task[None] | None = None
        self._failing = False
        self._found = found
        self._in_dns_since = dict.fromkeys(found, -math.inf)
        self._leaving = ReplicasFile(leaving_file)
        self._running = ReplicasFile(running_file)
        self._named: frozenset[str] = frozenset()
        """Those running that DNS has had."""
        self._files = files
        self._stamp: tuple[int, ...] | None = ()
        """Of the endpoints file when it was read; None when it was missing."""

    def start(self) -> None:
        """Set the first addresses and, for DNS or a file, begin to follow it."""
        if self._endpoints.file is not None:
            self._context = contextvars.copy_context()
            self.look()
            self._on_change()  # the balancer may have had these addresses, but a new prober has not
            self._files = self._files or EndpointFiles(self._supervisor)
            self._files.follow(self, self._endpoints.file)
            return
        if self._name is None:
            without = () if self._endpoints.none else (self._service,)
            self._balancer.set_addresses(self._endpoints.static or without)
            self._on_change()
            return
        self._leaving.look()
        self._running.look()
        found, backup = self._usable(self._name)
        self._balancer.set_addresses(found, backup=backup)
        self._on_change()
        self._balancer.subscribe(suspect=lambda _: self.wake(), doubt=self.wake)
        self._task = self._supervisor.start("discovery", partial(self._follow, self._name))

    @property
    def found(self) -> Sequence[Address]:
        """What the name had at the last look-up."""
        return self._found

    def seconds_in_dns(self, address: Address) -> float:
        """Count for how long the name has had an address; infinite if that is unknown."""
        return asyncio.get_running_loop().time() - self._in_dns_since.get(address, -math.inf)

    def still_runs(self, address: Address) -> bool | None:
        """Whether the operator lists the replica as running and not as leaving, in the name or not.

        None if it lists none, as for a runtime whose readiness only the kubelet can judge.
        """
        if address.host in self._leaving.hosts:
            return False
        return address.host in self._running.hosts if self._running.hosts else None

    def wake(self) -> None:
        """Look again at once: an activation began, or an address failed."""
        self._woken.set()
        if self._files is not None and self._endpoints.file is not None:
            self._files.wake(self)

    async def close(self) -> None:
        """Stop resolving."""
        if self._endpoints.file is not None and self._files is not None:
            await self._files.leave(self, self._endpoints.file)
        if self._task is not None:
            self._task.cancel()
            await asyncio.wait([self._task])

    async def _follow(self, name: Address) -> None:
        while True:
            await self._look_up(name)
            self._woken.clear()
            await self._rest(self._interval)

    @property
    def _interval(self) -> float:
        """Seconds until the next look-up."""
        if self._is_urgent():
            return RESOLVE_WITH_FILE_INTERVAL if self._running.configured else RESOLVE_FAST_INTERVAL
        if self._sleeps:  # a thousand do, and shall not all ask at once
            return RESOLVE_SLEEPING_INTERVAL * random.uniform(0.5, 1.5)  # noqa: S311
        return RESOLVE_INTERVAL

    @property
    def _sleeps(self) -> bool:
        """Whether the operator would tell of a backend, there is none, and no request waits for one."""
        return self._running.configured and not (self._running.hosts or self._found or self._is_urgent())

    def _needs_service(self, found: Sequence[Address]) -> bool:
        """Whether the Service's own address may lead to a backend that is not known."""
        if self._running.configured and (found or not self._is_urgent()):
            return False
        return not self._supervised and not self._leaving.hosts

    async def _rest(self, seconds: float) -> None:
        """Wait for the next look-up, and meanwhile for backends to start and to leave."""
        loop = asyncio.get_running_loop()
        ends = loop.time() + seconds
        while (left := ends - loop.time()) > 0:
            if self._is_urgent():
                self._waiting.add(self)
            try:
                async with asyncio.timeout(min(left, self._pause)):
                    await self._woken.wait()
            except TimeoutError:
                self.look_at_replicas()
            else:
                return
            finally:
                self._waiting.discard(self)

    @property
    def _pause(self) -> float:
        """Seconds until the files with replicas are looked at."""
        if self._sleeps:
            return math.inf
        if self._running.configured and self._is_urgent():
            return min(REPLICAS_FAST_SHARE * len(self._waiting), REPLICAS_FAST_INTERVAL)
        return (
            REPLICAS_INTERVAL
            if self._running.hosts or (self._leaving.configured and self._found)
            else math.inf
        )

    def look_at_replicas(self) -> None:
        """Take up what the files with replicas say now."""
        slept = self._sleeps
        if self._name is not None and self._leaving.look() | self._running.look():
            self._use_found()
            if slept:  # the next look-up may be minutes away, and the files may stop changing before it
                self._woken.set()

    @property
    def asleep(self) -> bool:
        """See EndpointsFile."""
        return not (self._found or self._is_urgent())

    def look(self) -> None:
        """See EndpointsFile."""
        path = self._endpoints.file
        if path is not None and ((stamp := _stamp(path)) != self._stamp or stamp == ()):
            # What begins here logs for this service, whichever task looks.
            self._context.run(self._read, path, stamp)

    def _read(self, path: Path, stamp: tuple[int, ...] | None) -> None:
        try:
            found = read_endpoints(path)
        except (OSError, ValueError) as error:
            if not self._failing:
                log.warning("endpoints file can't be used", extra={"path": str(path), "error": str(error)})
            self._failing = True
            return
        self._failing = False
        if self._balancer.keep_addresses():
            return
        self._found, self._stamp = found, stamp
        if frozenset(found) != frozenset(self._balancer.addresses):
            log.info("backend addresses changed", extra={"addresses": [str(address) for address in found]})
            self._balancer.set_addresses(found)
            self._on_change()

    async def _look_up(self, name: Address) -> None:
        try:
            found = await self._resolve(name.host, name.port)
        except OSError as error:
            if not self._failing:
                log.warning("backend name can't be resolved", extra={"host": name.host, "error": str(error)})
            self._failing = True
        else:
            self._failing = False
            self._found = found
            now = asyncio.get_running_loop().time()
            self._in_dns_since = {address: self._in_dns_since.get(address, now) for address in found}
        self._leaving.look()
        self._running.look()
        self._use_found()

    def _use_found(self) -> None:
        """Give the balancer what the name has and what starts, without the backends that leave."""
        assert self._name is not None
        found, backup = self._usable(self._name)
        if frozenset(self._balancer.addresses) == {*found, *backup} or self._balancer.keep_addresses():
            return
        log.info("backend addresses changed", extra={"addresses": [str(address) for address in found]})
        self._balancer.set_addresses(found, backup=backup)
        if not found:
            # The last pod left. Until the Service notices it swallows connects, probes among them.
            self._balancer.mark(self._service, ready=False)
        self._on_change()

    def _usable(self, name: Address) -> tuple[Sequence[Address], Sequence[Address]]:
        """What the name has and what starts, without the backends that leave; and the backup for them."""
        self._named = (self._named | {address.host for address in self._found}) & self._running.hosts
        # A restarted supervisor is not ready, and so not named, until it hears of a request.
        named = frozenset() if self._supervised and not self._found else self._named
        starting = (Address(host, name.port) for host in sorted(self._running.hosts - named))
        found = [address for address in (*self._found, *starting) if address.host not in self._leaving.hosts]
        return found, (self._service,) if self._needs_service(found) else ()


def _stamp(path: Path) -> tuple[int, ...] | None:
    """Return a value that changes when the file is replaced; None without a file, `()` if unknown."""
    try:
        found = os.stat(path)  # noqa: PTH116  takes half the time
    except FileNotFoundError:
        return None
    except OSError:
        return ()
    return found.st_ino, found.st_mtime_ns, found.st_ctime_ns, found.st_size


def _absolute(address: Address, search: Sequence[str]) -> Address:
    return address._replace(host=absolute(address.host, search))

"""Which model a port belongs to, also while that model is not served. Pure.

A model's own address answers whatever a request's `model` says, so a client can't notice when it leads to
another model. A port is therefore given out once, and is closed while its owner is away.
`own_ports` opens the ports by this rule, and `port_file` keeps the owners from one run to the next.
"""

from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass
from typing import Final

from noctaya_cli.local.plan.ports import LOOPBACK

MOST_REMEMBERED: Final = 4096
"""Beyond this, the ports that have been unused for longest are free for other models."""
ALL_HOSTS: Final = ""
SHARED: Final = ""
"""The name under which the port of all models is remembered."""
FIRST_MODELS_DISTANCE: Final = 10_000
"""Keeps the first model away from the ports after the shared one, which added models and other runs take."""
LAST_PORT: Final = 65535


@dataclass(frozen=True, slots=True, kw_only=True)
class Ownership:
    """A port that was given to a model."""

    port: int
    host: str
    shared_port: int
    """The run's `--port`."""
    name: str
    place: str
    """The file that defines the model, or the source of a model from the command line."""
    last_use: int
    """Counts the times that ports were given out. A clock could go back."""


def normal_host(host: str) -> str:
    """Give the spellings of one listen address a common form."""
    if host in {"0.0.0.0", "::"}:  # noqa: S104 - compared, not bound
        return ALL_HOSTS
    return LOOPBACK if host == "localhost" else host


class PortOwners:
    """The remembered ports, as a run on `host` and `shared_port` sees them."""

    def __init__(self, remembered: Iterable[Ownership], *, host: str, shared_port: int) -> None:
        self._host = normal_host(host)
        self._shared_port = shared_port
        self._by_port: dict[int, Ownership] = {}
        self._on_other_hosts: list[Ownership] = []
        self._contested: set[int] = set()
        """The ports that have different owners on different hosts, all of which this run listens on."""
        self._ports_by_name = defaultdict[str, list[int]](list)
        self._this_use = 1
        for each in remembered:
            self._this_use = max(self._this_use, each.last_use + 1)
            is_here = each.host == self._host or ALL_HOSTS in {each.host, self._host}
            if is_here and each.port not in self._by_port:
                self._add(each)
                continue
            self._on_other_hosts.append(each)
            if is_here:
                self._contested.add(each.port)

    def owner_of(self, port: int) -> Ownership | None:
        """Return None for a port that is nobody's."""
        return self._by_port.get(port)

    def ports_of(self, name: str, place: str, *, is_gone: Callable[[str], bool]) -> list[int]:
        """List a model's ports, the oldest first. It has several if another program once had its port.

        The model of a file that `is_gone` has moved to `place`, and takes its ports along.
        """
        named = (self._by_port[port] for port in self._ports_by_name[name] if port not in self._contested)
        in_this_run = [each for each in named if (each.name, each.shared_port) == (name, self._shared_port)]
        own = [each.port for each in in_this_run if each.place == place]
        return own or [each.port for each in in_this_run if is_gone(each.place)]

    def unowned(self, *, is_first: bool) -> Iterator[int]:
        """Yield the ports that a model without one may get, in the order in which it should try them."""
        start = self._shared_port + 1
        if is_first:
            goes_up = self._shared_port < 2 * FIRST_MODELS_DISTANCE
            start = self._shared_port + (FIRST_MODELS_DISTANCE if goes_up else -FIRST_MODELS_DISTANCE)
        return (port for port in range(start, LAST_PORT + 1) if port not in self._by_port)

    def give(self, port: int, name: str, place: str) -> Ownership:
        """Note that a model uses this port, which is one of its `ports_of` or was `unowned`."""
        before = self._by_port.get(port)
        ownership = Ownership(
            port=port,
            host=self._host if before is None or before.host == self._host else ALL_HOSTS,
            shared_port=self._shared_port,
            name=name,
            place=place,
            last_use=self._this_use,
        )
        self._add(ownership)
        return ownership

    def to_remember(self) -> list[Ownership]:
        """List the newest `MOST_REMEMBERED`, and all that were just given, in their former order."""
        everything = [*self._by_port.values(), *self._on_other_hosts]
        newest_first = sorted(everything, key=lambda each: -each.last_use)
        forgotten = {each for each in newest_first[MOST_REMEMBERED:] if each.last_use < self._this_use}
        return [each for each in everything if each not in forgotten]

    def _add(self, ownership: Ownership) -> None:
        self._by_port[ownership.port] = ownership
        if ownership.port not in self._ports_by_name[ownership.name]:
            self._ports_by_name[ownership.name].append(ownership.port)

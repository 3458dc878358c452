"""Which name leads to which service.

A client may call a service `namespace/name`, by its name, by a name that its engine serves, or by an alias;
its `Host` header may name it too. Of two services that claim one name the older has it: the one that was
created first, or that this process has known longer where a document does not say. When that one goes, the
name is the other's. `namespace/name` is a service's own, and no other service gets it.

Services that give one alias a rank share it as the targets of a list. A name that no document has may be one
that an engine lists, and after that may match a pattern.
"""

from __future__ import annotations

import logging
import time
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from itertools import filterfalse
from operator import attrgetter
from typing import NamedTuple

from noctaya_service.text.labels import spellings

from noctaya_gateway.backends.search_domains import SERVICE_SUFFIX, absolute, machine_search_domains
from noctaya_gateway.catalogue.model_names import LATEST, loose_spellings, other_spelling
from noctaya_gateway.catalogue.patterns import Patterns, is_pattern
from noctaya_gateway.documents.document import ServiceDocument
from noctaya_gateway.documents.hosts import comparable_host

log = logging.getLogger(__name__)


class ListedService(NamedTuple):
    """What clients may know of a service."""

    key: str
    """`namespace/name`."""
    ids: tuple[str, ...]
    """Its ids in the list of models: the names that its engine serves, else its own; of these only such as
    lead to it, else `key`, which always does. An alias `qwen3:4b` stands for the name `qwen3-4b`."""
    names: tuple[str, ...]
    """All names that lead to it."""
    created: int
    """Unix seconds."""


class _Claimant(NamedTuple):
    """A service as it is compared with others that claim a name; the least has it."""

    younger: bool
    """False for the service whose `namespace/name` it is; of those that list a name, for one with keys."""
    since: float
    key: str
    rank: int | None = None
    """The position in a list of targets; None for a service that wants the name for itself."""


def _plain(name: str) -> str:
    return name.lower().removesuffix(LATEST)


class _Claims:
    """Names of one kind, each with all who claim it."""

    def __init__(self) -> None:
        self.owners: dict[str, tuple[str, ...]] = {}
        """The services that each name leads to: one, or the targets of a list in their order."""
        self.lists: set[str] = set()
        """The names with several owners."""
        self._claimants: dict[str, list[_Claimant]] = {}

    def add(self, name: str, claimant: _Claimant) -> None:
        """`claimant` wants `name` too, once."""
        claimants = self._claimants.setdefault(name, [])
        if claimant not in claimants:
            claimants.append(claimant)
            claimants.sort(key=lambda claimant: claimant[:3])
        self._settle(name, claimants)

    def remove(self, name: str, key: str) -> None:
        """The service `key` does not want `name` any more."""
        claimants = [claimant for claimant in self._claimants.pop(name, ()) if claimant.key != key]
        if claimants:
            self._claimants[name] = claimants
            self._settle(name, claimants)
        else:
            self.owners.pop(name, None)

    def _settle(self, name: str, claimants: list[_Claimant]) -> None:
        if claimants[0].rank is None:
            self.owners[name] = (claimants[0].key,)
        else:
            ranked = (claimant for claimant in claimants if claimant.rank is not None)
            self.owners[name] = tuple(target.key for target in sorted(ranked, key=attrgetter("rank")))
        (self.lists.add if len(self.owners[name]) > 1 else self.lists.discard)(name)

    def later_targets(self, name: str) -> set[str]:
        """Return the services that the list `name` has behind its first place."""
        return {claimant.key for claimant in self._claimants.get(name, ()) if claimant.rank}

    def all(self, name: str) -> Iterator[str]:
        """Everybody who wants `name`."""
        return (claimant.key for claimant in self._claimants.get(name, ()))


@dataclass(frozen=True)
class _Entry:
    document: ServiceDocument
    names: tuple[str, ...]
    patterns: tuple[str, ...]
    added_at: float

    @property
    def age(self) -> float:
        created = self.document.created
        return self.added_at if created is None else created.timestamp()


class Names:
    """The names of all services. A service is known by its key, `namespace/name`.

    Args:
        now: the wall clock in Unix seconds, with which `created` is compared.
        search: the DNS search list, which has the cluster's domain; by default the machine's.
    """

    def __init__(
        self, *, now: Callable[[], float] = time.time, search: tuple[str, ...] | None = None
    ) -> None:
        search = machine_search_domains() if search is None else search
        self._cluster_suffix = absolute(SERVICE_SUFFIX, search).rstrip(".").lower()
        self._now = now
        self._entries: dict[str, _Entry] = {}
        self._names = _Claims()
        self._hosts = _Claims()
        self._learned = _Claims()
        self._learned_by: dict[str, tuple[str, ...]] = {}
        self._patterns = _Claims()
        self._matcher = Patterns()
        self._listed: dict[str, ListedService] = {}
        self._by_plain_name: dict[str, list[str]] | None = None
        self._elsewhere: dict[str, Mapping[str, str]] = {}
        """Names that were last reported not to lead to their service."""

    def put(self, documents: Iterable[ServiceDocument]) -> None:
        """Add services, or take up their changed documents; those that come together are equally old."""
        now = self._now()
        entries = []
        for document in documents:
            former = self._entries.get(document.key)
            if former is not None:
                self._forget(former)
                entries.append(former)
            entries.append(self._add(document, now if former is None else former.added_at))
        self._changed(entries)

    def remove(self, key: str) -> None:
        """A service has gone; names that others claim too are theirs now."""
        self.learn(key, ())
        entry = self._entries.pop(key, None)
        if entry is not None:
            self._forget(entry)
            self._elsewhere.pop(key, None)
            self._changed((entry,))

    def learn(self, key: str, names: tuple[str, ...]) -> None:
        """The engine of a service lists `names` now."""
        self._by_plain_name = None
        for name in self._learned_by.pop(key, ()):
            self._learned.remove(name, key)
        if names and (entry := self._entries.get(key)) is not None:
            self._learned_by[key] = names
            for name in names:
                self._learned.add(name, _Claimant(not self._has_keys(key), entry.age, key))

    @property
    def has_lists(self) -> bool:
        """Whether some alias has several targets."""
        return bool(self._names.lists or self._patterns.lists)

    def oldest_first(self) -> list[str]:
        """List the keys of all services by their age. Those that are leaving come last."""
        entries = self._entries
        return sorted(entries, key=lambda key: (entries[key].document.leaving, entries[key].age, key))

    def is_list(self, name: str) -> bool:
        """Tell whether `name` is an alias with several targets."""
        return name in self._names.lists

    def owners(self, name: str) -> tuple[str, ...]:
        """The keys of the services that a client calls `name`: none, one, or the targets of a list."""
        if found := self._names.owners.get(name):
            return found
        other, learned = other_spelling(name), self._learned.owners
        if found := self._names.owners.get(other):
            return found
        pattern = self._matcher.match(name)
        matched = () if pattern is None else self._patterns.owners[pattern]
        return max(learned.get(name, ()), learned.get(other, ()), matched, key=self._precedence)

    def later_targets(self, name: str) -> set[str]:
        """Return the services that `name` leads to only in place of the first target of its list, which need
        not be served here."""
        for spelling in (name, other_spelling(name)):
            if spelling in self._names.owners:
                return self._names.later_targets(spelling)
        pattern = self._matcher.match(name)
        return set() if pattern is None else self._patterns.later_targets(pattern)

    def spellings(self, name: str) -> list[str]:
        """List the names that lead to a service and that Ollama would take for `name`.

        A configured name stands for itself. Else those of services with keys come first, and a pattern last.
        """
        configured, learned = self._names.owners, self._learned.owners
        exact = (name, other_spelling(name))
        if any(each in configured for each in exact):
            return [name]
        if self._by_plain_name is None:
            self._by_plain_name = {}
            for each in (*configured, *learned):
                self._by_plain_name.setdefault(_plain(each), []).append(each)
        whole, short = (self._by_plain_name.get(_plain(each)) for each in loose_spellings(name))
        found = (*(whole or short or ()), name)

        def rank(each: str) -> tuple[bool, ...]:
            return *self._precedence(self.owners(each)), each in exact and each in learned

        return sorted(filter(self.owners, found), key=rank, reverse=True)

    def _precedence(self, owners: tuple[str, ...]) -> tuple[bool, bool]:
        return any(map(self._has_keys, owners)), bool(owners)

    def _has_keys(self, key: str) -> bool:
        """Any client can make an engine without keys list a name. So that it can't attract the prompts and
        keys of others, such a name never wins over a service with keys."""
        return self._entries[key].document.settings.client_api_key_file is not None

    def find(self, name: str) -> str | None:
        """The first of `owners`; None when there is none."""
        return next(iter(self.owners(name)), None)

    def find_host(self, header: str) -> str | None:
        """The key of the service that a `Host` header names; None when it names none."""
        host = comparable_host(header)
        # No other domain counts: a known host passes the check against DNS rebinding.
        if host not in self._hosts.owners and host.endswith(self._cluster_suffix):
            host = host.removesuffix(self._cluster_suffix) + SERVICE_SUFFIX
        return next(iter(self._hosts.owners.get(host, ())), None)

    def listed(self, key: str) -> ListedService:
        """A service as clients see it."""
        if key not in self._listed:
            entry = self._entries[key]
            document = entry.document
            leading = tuple(name for name in entry.names if key in self.owners(name))
            served = tuple(name for name in document.public_models if key in self.owners(name))
            own = document.name if document.name in leading else key
            written = next(spellings(own, (name for name in document.aliases if name in leading)), own)
            ids = tuple(dict.fromkeys(written if name == own else name for name in served or (own,)))
            ids += tuple(name for name in document.variant_names if key in self.owners(name))
            self._listed[key] = ListedService(key, ids, leading, int(entry.age))
        return self._listed[key]

    def unreachable(self, key: str) -> Mapping[str, str]:
        """The names of a service that do not lead to it, and why."""
        entry = self._entries[key]
        found = {}
        for names, claims in self._claimed(entry):
            for name in names:
                owners = claims.owners[name]
                if key not in owners:
                    found[name] = _reason(name, owners[0])
        return found

    def _claimed(self, entry: _Entry) -> tuple[tuple[tuple[str, ...], _Claims], ...]:
        return (
            (entry.names, self._names),
            (entry.patterns, self._patterns),
            (entry.document.hosts, self._hosts),
        )

    def _add(self, document: ServiceDocument, added_at: float) -> _Entry:
        key, ranks = document.key, dict(document.alias_ranks)
        aliases = dict.fromkeys((*document.aliases, *ranks))
        separator = document.settings.adapter_separator
        adapters = (document.models[0] + separator + name for name in document.models[1:] if separator)
        names = (key, document.name, *document.public_models, *filterfalse(is_pattern, aliases), *adapters)
        names += document.variant_names
        entry = _Entry(document, tuple(dict.fromkeys(names)), tuple(filter(is_pattern, aliases)), added_at)
        self._entries[key] = entry
        for name in entry.names:
            self._names.add(name, _Claimant(name != key, entry.age, key, ranks.get(name)))
        for pattern in entry.patterns:
            self._patterns.add(pattern, _Claimant(True, entry.age, key, ranks.get(pattern)))
        for host in document.hosts:
            self._hosts.add(host, _Claimant(True, entry.age, key))
        return entry

    def _forget(self, entry: _Entry) -> None:
        for names, claims in self._claimed(entry):
            for name in names:
                claims.remove(name, entry.document.key)

    def _changed(self, entries: Sequence[_Entry]) -> None:
        """The names of `entries` may lead to others now; log whose came or went."""
        self._listed.clear()
        self._by_plain_name = None
        if any(entry.patterns for entry in entries):
            self._matcher = Patterns(self._patterns.owners)
        concerned: dict[str, None] = {}
        for entry in entries:
            for names, claims in self._claimed(entry):
                for name in names:
                    concerned.update(dict.fromkeys(claims.all(name)))
        for key in concerned:
            before, now = self._elsewhere.get(key, {}), self.unreachable(key)
            for name in (name for name in now if name not in before):
                log.warning(
                    "a name leads elsewhere", extra={"llmservice": key, "claimed": name, "reason": now[name]}
                )
            for name in (name for name in before if name not in now):
                log.info("a name leads to its service now", extra={"llmservice": key, "claimed": name})
            self._elsewhere[key] = now


def _reason(name: str, owner: str) -> str:
    if name == owner:
        return f"{name!r} is the own name of the service {owner}"
    return f"{name!r} leads to {owner}, which is the older service"

"""Finds model names at an LLMGateway that lead nowhere, or that several services claim."""

from __future__ import annotations

import json
from collections.abc import Mapping
from dataclasses import dataclass, field
from heapq import nsmallest
from typing import Final

from noctaya_api.aliases import MAX_NAME_LENGTH, parse_aliases
from noctaya_api.messages.variants import DOCUMENT_FIELD
from noctaya_core.manifests.preflight import secret_reference_problem

from noctaya_operator.render.shards import DOCUMENT, KEYS, REMOTE, services_of

Claimant = tuple[str, tuple[str, ...]]
"""When a service was created, and the names that its engine serves."""
Rival = tuple[str, str]
"""When a service was created, and its name."""


@dataclass(frozen=True, kw_only=True)
class ShardSummary:
    """The services and keys in one ConfigMap, parsed once for each change."""

    services: Mapping[str, Claimant]
    """The remote models, and the services that are not leaving."""
    keys: frozenset[str]
    remote_models: tuple[str, ...] = ()
    read: Mapping[str, tuple[str, Claimant | None]] = field(default_factory=dict, compare=False)
    """Each service's document and what it says, so that only changed ones are read again."""


MAX_LISTED_SERVICES: Final = 3
"""Services that one reason names."""
EMPTY_SHARD: Final = ShardSummary(services={}, keys=frozenset())


def summarize(data: Mapping[str, str], former: ShardSummary = EMPTY_SHARD) -> ShardSummary:
    """The summary of a ConfigMap's data; `former` is the one before its last change."""
    read = {}
    for service in services_of(data):
        text, before = data[f"{service}.{DOCUMENT}"], former.read.get(service)
        read[service] = before if before is not None and before[0] == text else (text, _claimant(text))
    services = {
        service.removesuffix(REMOTE): claimant
        for service, (_, claimant) in read.items()
        if claimant is not None
    }
    keys = (key for name, text in data.items() if name.endswith(f".{KEYS}") for key in text.split("\n"))
    remote = tuple(service.removesuffix(REMOTE) for service in read if service.endswith(REMOTE))
    return ShardSummary(
        services=services, keys=frozenset(filter(_mountable, keys)), remote_models=remote, read=read
    )


def _mountable(path: str) -> bool:
    """An earlier release wrote any reference, and an invalid one would make the shared Deployment invalid."""
    secret, _, key = path.partition("/")
    return secret_reference_problem(secret, key) is None


class NameClaims:
    """The names that the services of one LLMGateway claim. A change costs the same however many there are."""

    def __init__(self) -> None:
        self._services: dict[str, Claimant] = {}
        self._claimants: dict[str, set[str]] = {}
        self._contested: set[str] = set()
        self._answer: tuple[Mapping[str, object], Mapping[str, str]] | None = None
        """The last aliases, and the cached unreachable names for them."""

    def change(self, before: Mapping[str, Claimant], after: Mapping[str, Claimant]) -> None:
        """Replace the claims `before` with those `after`."""
        for service in before.keys() | after.keys():
            old, new = before.get(service), after.get(service)
            if old == new:
                continue
            self._answer = None
            for name in {service, *old[1]} if old is not None else ():
                self._claimants[name].discard(service)
                self._count(name)
            self._services.pop(service, None)
            if new is not None:
                self._services[service] = new
            for name in {service, *new[1]} if new is not None else ():
                self._claimants.setdefault(name, set()).add(service)
                self._count(name)

    def claimants(self, name: str) -> set[str]:
        """Find the services that have or serve a name."""
        return {service for each in spellings(name) for service in self._claimants.get(each, ())}

    def rival(self, name: str, *, of: str) -> Rival | None:
        """Find the oldest other service that claims a name."""
        return min(map(self._age, self.claimants(name) - {of}), default=None)

    def unreachable_names(self, aliases: Mapping[str, object]) -> Mapping[str, str]:
        """Names that lead nowhere or to another service than one may expect, with why."""
        if self._answer is None or self._answer[0] != aliases:
            self._answer = dict(aliases), self._unreachable(aliases)
        return self._answer[1]

    def _unreachable(self, written: Mapping[str, object]) -> dict[str, str]:
        aliases = parse_aliases(written)
        found = {shown(alias): problem for alias, problem in aliases.problems.items()}
        claims = {name: self._claimants[name] for name in self._contested}
        for alias, targets in aliases.targets.items():
            present = [name for name in targets if name in self._services]
            if missing := [name for name in targets if name not in present]:
                rest = f"; it leads to {', '.join(present)}" if present else ""
                found[alias] = f"there is no LLMService {' or '.join(missing)} behind this gateway{rest}"
            if present:
                # The targets of a list don't compete with each other: the oldest stands for all.
                others = self._claimants.get(alias, set()).difference(present)
                claims[alias] = others | {min(present, key=self._age)}
        for claimed, claimants in claims.items():
            if len(claimants) > 1:
                found[claimed] = self._reason(claimants)
        return found

    def _age(self, service: str) -> tuple[str, str]:
        """Sort key that puts the oldest service first."""
        return self._services[service][0], service

    def _reason(self, claimants: set[str]) -> str:
        owner, *others = nsmallest(MAX_LISTED_SERVICES + 1, claimants, key=self._age)
        left = len(claimants) - 1 - len(others)
        more = f" and {left} more" if left else ""
        return f"it leads to {owner}, which is the older service, and not to {', '.join(others)}{more}"

    def _count(self, name: str) -> None:
        """Update whether several services claim a name."""
        claimants = self._claimants[name]
        if len(claimants) > 1:
            self._contested.add(name)
            return
        self._contested.discard(name)
        if not claimants:
            del self._claimants[name]


def spellings(name: str) -> set[str]:
    """List the spellings that a gateway takes for one name."""
    short = name.removesuffix(":latest")
    return {short, f"{short}:latest"}


def shown(alias: str) -> str:
    """Write an invalid name as a key of the status: cut, and with control characters written out."""
    return alias[:MAX_NAME_LENGTH] if alias.isprintable() else ascii(alias[:MAX_NAME_LENGTH])[1:-1]


def _claimant(text: str) -> Claimant | None:
    """The creation time and model names in a document; None while its service leaves the gateway."""
    document = json.loads(text)
    if document.get("leaving"):
        return None
    # Clients don't reach a remote model by its name at the provider.
    models = () if "remoteUrl" in document else document.get("models", ())
    variants = (entry["name"] for entry in document.get(DOCUMENT_FIELD, {}).get("variants", ()))
    return str(document.get("created", "")), (*models, *variants)

"""The aliases of an LLMGateway: which are usable, and what they put into a service's document.

The API server can't check a value that is a name or a list, so a stored alias may hold anything.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any, Final

MAX_TARGETS: Final = 16
"""Services in the list of one alias."""
MAX_NAME_LENGTH: Final = 512
"""Characters of a model name. A gateway refuses a service's document with a longer one."""
MAX_NAMES: Final = 1000
"""Aliases, or served names, in one service's document."""
_MAX_TARGET_LENGTH: Final = 253

Targets = Mapping[str, tuple[str, ...]]
"""The names of services by alias, the preferred one first."""


@dataclass(frozen=True, kw_only=True)
class Aliases:
    """The entries of `spec.aliases`, split into usable and invalid ones."""

    targets: Targets
    problems: Mapping[str, str]
    """The reason why each invalid alias is ignored."""


def parse_aliases(written: Mapping[str, Any]) -> Aliases:
    """The aliases of an LLMGateway. An invalid one does not affect the others."""
    targets, problems = {}, {}
    for alias, value in written.items():
        services = value if isinstance(value, list | tuple) else [value]
        if not is_model_name(alias):
            problems[alias] = f"an alias must have 1 to {MAX_NAME_LENGTH} visible characters"
        elif problem := _targets_problem(services):
            problems[alias] = problem
        else:
            targets[alias] = tuple(services)
    return Aliases(targets=targets, problems=problems)


def alias_fields(targets: Targets, service: str) -> dict[str, Any]:
    """`aliases` and `aliasRanks` of a service's document. Empty ones are left out, for earlier gateways."""
    own = sorted((alias, services) for alias, services in targets.items() if service in services)
    fields = {
        "aliases": [alias for alias, services in own if len(services) == 1],
        "aliasRanks": {alias: services.index(service) for alias, services in own if len(services) > 1},
    }
    return {name: value for name, value in fields.items() if value}


def is_model_name(text: str) -> bool:
    """Whether a gateway accepts this name in a service's document."""
    return bool(text.strip()) and len(text) <= MAX_NAME_LENGTH and text.isprintable()


def _targets_problem(services: list[Any] | tuple[Any, ...]) -> str:
    if not 1 <= len(services) <= MAX_TARGETS:
        return f"the list must name 1 to {MAX_TARGETS} LLMServices, not {len(services)}"
    for service in services:
        if isinstance(service, int | float):
            kind = str(service).lower() if isinstance(service, bool) else "a number"
            return f"must name an LLMService, but Kubernetes reads it as {kind}; put it in quotes"
        if not (isinstance(service, str) and is_model_name(service) and len(service) <= _MAX_TARGET_LENGTH):
            return "must be the name of an LLMService, or a list of such names"
        if "," in service:
            return f"write a list in brackets: [{service}]"
    service, count = Counter(services).most_common(1)[0]
    return f"the list names {service} more than once" if count > 1 else ""

"""The aliases that `deploy` gives an LLMGateway, and their record, which tells them from hand edits. Pure."""

import json
from collections.abc import Container
from typing import Any

from noctaya_api._shared.gateway.aliases import Targets, parse_aliases

from noctaya_cli.deploy.ownership import ANNOTATION
from noctaya_cli.planner.target import value_at
from noctaya_cli.views.objects import Object


def aliases_of(gateway: Object) -> Targets:
    """The valid aliases of an LLMGateway."""
    return parse_aliases(value_at(gateway, "spec.aliases", dict[str, Any]())).targets


def recorded_aliases(gateway: Object) -> Targets:
    """The aliases that a models file last asked for."""
    try:
        return parse_aliases(json.loads(gateway["metadata"]["annotations"][ANNOTATION])["aliases"]).targets
    except (AttributeError, KeyError, TypeError, ValueError, RecursionError):
        return {}


def without_services(aliases: Targets, services: Container[str]) -> dict[str, tuple[str, ...]]:
    """The aliases without these targets. One that has no other target is left out."""
    rest = {alias: tuple(each for each in old if each not in services) for alias, old in aliases.items()}
    return {alias: targets for alias, targets in rest.items() if targets}


def merge_aliases(gateway: Object, wanted: Targets) -> tuple[Targets, list[str]]:
    """The gateway's aliases with the file's changes, and those in which a hand edit overrules the file."""
    before, merged, edited = recorded_aliases(gateway), dict(aliases_of(gateway)), []
    for alias in {**before, **wanted}:
        if merged.get(alias) not in (before.get(alias), wanted.get(alias)):
            edited.append(alias)
        elif alias in wanted:
            merged[alias] = wanted[alias]
        else:
            merged.pop(alias, None)
    return merged, edited


def alias_patch(gateway: Object, aliases: Targets, record: Targets) -> tuple[Object, list[str]]:
    """The merge patch that leads to these aliases and this record, and a line for each changed alias."""
    now, patch = aliases_of(gateway), dict[str, Any]()
    changed = {
        alias: aliases.get(alias, ()) for alias in {**now, **aliases} if now.get(alias) != aliases.get(alias)
    }
    if changed:
        patch["spec"] = {"aliases": alias_values(changed)}
    if record != recorded_aliases(gateway):
        patch["metadata"] = {"annotations": {ANNOTATION: json.dumps({"aliases": alias_values(record)})}}
    return patch, [
        f"alias {alias} leads to {', '.join(targets)}" if targets else f"removed alias {alias}"
        for alias, targets in changed.items()
    ]


def alias_values(aliases: Targets) -> dict[str, str | list[str] | None]:
    """The aliases as `spec.aliases` has them. None, for one without targets, removes it in a patch."""
    return {alias: each[0] if len(each) == 1 else list(each) or None for alias, each in aliases.items()}

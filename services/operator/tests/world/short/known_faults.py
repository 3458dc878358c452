"""What Noctaya gets wrong today.

An entry excuses only its rules in its stories. Once the fault is mended, they fail until the entry is gone.
"""

from __future__ import annotations

from dataclasses import dataclass

from world.search.record import Broken


@dataclass(frozen=True)
class KnownFault:
    what: str
    stories: list[str]
    rules: list[str]


KNOWN_FAULTS: list[KnownFault] = []


def known_rules(story: str) -> set[str]:
    return {rule for fault in KNOWN_FAULTS if story in fault.stories for rule in fault.rules}


def beyond_the_known(story: str, found: list[Broken]) -> list[Broken]:
    known = known_rules(story)
    mended = sorted(known - {each.rule for each in found})
    outdated = [Broken("a known fault is mended, so delete its entry", None, "", rule) for rule in mended]
    return [each for each in found if each.rule not in known] + outdated

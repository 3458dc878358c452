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


KNOWN_FAULTS = [
    KnownFault(
        "Without a policy, the status stays green for an image whose Pods each fail at most two requests.",
        ["Replace: image that answers 500, asleep"],
        ["4. the status is green without an answer", "16. no red status names the cause"],
    ),
    KnownFault(
        "Without a policy, no test request is sent, so a new Pod is still green after one failed request.",
        [
            "Rollback: policy removed + image that answers 500, awake",
            "Rollback: policy removed + image that fails only chats, awake",
            "Rollback: policy removed + image without a chat template, asleep",
            "Rollback: policy removed + weights that kill the engine, awake",
        ],
        ["4. the status is green without an answer"],
    ),
    KnownFault(
        "A gateway counts silence in polls, which stories slow down, so EngineSilent comes late in them.",
        ["Rollback: policy removed + image that never answers, awake"],
        ["4. the status is green without an answer"],
    ),
]


def known_rules(story: str) -> set[str]:
    return {rule for fault in KNOWN_FAULTS if story in fault.stories for rule in fault.rules}


def beyond_the_known(story: str, found: list[Broken]) -> list[Broken]:
    known = known_rules(story)
    mended = sorted(known - {each.rule for each in found})
    outdated = [Broken("a known fault is mended, so delete its entry", None, "", rule) for rule in mended]
    return [each for each in found if each.rule not in known] + outdated

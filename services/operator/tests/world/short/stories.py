"""Turns the catalog into stories."""

from __future__ import annotations

from dataclasses import dataclass
from itertools import chain, combinations, product, starmap
from zlib import crc32

from world.search.story import Step, Story
from world.short.catalog import SETUPS
from world.short.incident import ASLEEP, AWAKE, Incident, Setup

UNTIL_ASLEEP = 1000
"""Seconds after which the last replica has gone, and a rented node too."""
RUNNING_ANSWER = 100
"""Seconds, which fit into a drain."""


@dataclass(frozen=True)
class ShortStory:
    setup: Setup
    incidents: tuple[Incident, ...]
    state: str

    @property
    def name(self) -> str:
        return f"{self.setup.name}: {' + '.join(each.name for each in self.incidents)}, {self.state}"

    @property
    def story(self) -> Story:
        """The model sleeps or writes an answer, the incidents happen, and a request meets them at once."""
        steps: list[Step] = [step for each in self.incidents for step in each.steps]
        steps += [("send", "chat", 1), ("pause", max(each.lasts for each in self.incidents))]
        steps += [("check",), ("rest",)]
        if self.state == ASLEEP:
            return Story(self.setup.site, self.setup.objects, [("pause", UNTIL_ASLEEP), *steps])
        if any(step[0] == "damage" for step in steps):
            steps.append(("check",))  # only the next start meets it
        steps = [("ask", "chat"), ("send", "chat", RUNNING_ANSWER), ("pause", 5), *steps]
        return Story(self.setup.site, self.setup.objects, steps)


def singles() -> list[ShortStory]:
    return [
        ShortStory(setup, (incident,), state)
        for setup in SETUPS
        for incident in setup.incidents
        for state in incident.states
    ]


def pairs() -> list[ShortStory]:
    """Play each pair in one state, which follows from its names."""
    stories = []
    for setup in SETUPS:
        kinds = setup.kinds or [[each] for each in setup.incidents]
        for pair in chain.from_iterable(starmap(product, combinations(kinds, 2))):
            states = [state for state in (ASLEEP, AWAKE) if all(state in each.states for each in pair)]
            if states:
                number = crc32(" ".join(each.name for each in pair).encode())
                stories.append(ShortStory(setup, pair, states[number % len(states)]))
    return stories

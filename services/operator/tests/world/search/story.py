"""A story: a site, the objects that it begins with, and steps. It prints as a test, or as JSON."""

from __future__ import annotations

import json
import re
from dataclasses import dataclass
from typing import Any

Changes = dict[str, Any]
"""Values by their path below `spec`, such as `scaling.min`. None removes a field."""
Step = tuple[Any, ...]
"""The name of a method of `Stage`, and its arguments."""


@dataclass(frozen=True)
class Story:
    site: str
    objects: dict[str, Changes]
    """How each differs from a minimal one. `manifests.KINDS` has their names."""
    steps: list[Step]

    @classmethod
    def from_lines(cls, text: str) -> Story:
        site, objects, *steps = map(json.loads, text.splitlines())
        return cls(site, objects, [tuple(step) for step in steps])

    def as_lines(self) -> str:
        """Write the site, the objects and each step as a line of JSON."""
        return "".join(f"{json.dumps(each)}\n" for each in (self.site, self.objects, *self.steps))

    def as_test(self, name: str, *, busy: bool = True) -> str:
        options = "" if busy else ", busy=False"
        name = re.sub(r"\W", "_", name)
        lines = [
            f"def test_{name}() -> None:",
            f"    objects = {self.objects!r}",
            "    steps = [",
            *(f"        {step!r}," for step in self.steps),
            "    ]",
            f"    assert not broken_rules(Story({self.site!r}, objects, steps){options})",
        ]
        return "\n".join(lines)

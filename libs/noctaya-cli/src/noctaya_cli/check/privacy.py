"""Keeps secrets out of every report. Pure."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Final

from noctaya_service.text.log_text import MASK, MAX_LINE, safe_line

from noctaya_cli.text.flags import SENSITIVE, flags_and_values, public_flags

SHORTEST_SECRET: Final = 6
"""A shorter value of a variable or a flag is taken for a setting, which may also be a word of the report."""


@dataclass
class Privacy:
    """What a check has learned that its report must not say."""

    secrets: set[str] = field(default_factory=set, repr=False)

    def hide_variables(self, variables: Mapping[str, str]) -> None:
        """Treat the values of variables such as HF_TOKEN as secrets."""
        for name, value in variables.items():
            if SENSITIVE.search(name) and len(value) >= SHORTEST_SECRET:
                self.secrets.add(value)

    def flags(self, words: Sequence[str]) -> str:
        """Show an engine's flags with only their numbers and known choices, and learn their secrets."""
        for flag, value in flags_and_values(words):
            self.hide_variables({flag: value or ""})
        return public_flags(*words)

    def without_secrets(self, text: str) -> str:
        """Mask the known secrets, and whatever looks like one."""
        for secret in sorted(filter(None, self.secrets), key=len, reverse=True):
            text = text.replace(secret, MASK)
        return safe_line(text.replace("\n", " "), limit=MAX_LINE)

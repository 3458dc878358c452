"""Shows an engine's flags without paths, names and secrets. Pure."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from functools import lru_cache
from typing import Final

SENSITIVE: Final = re.compile(
    r"key|token(?!s|izer)|secret|passw|credential|auth|prompt(?!-sim)", re.IGNORECASE
)
_FLAG: Final = re.compile(r"--[a-z][a-z0-9_.-]{0,60}|-[a-z]{1,5}")
_NUMBER: Final = re.compile(r"-?\d{1,12}(?:\.\d{1,6})?[kKMG]?|on|off|auto|all|true|false")
_CHOICE_FLAG: Final = re.compile(
    r".*(?:dtype|cache-type-[kv]|quantization|format|parser|backend|pooling|mode|runner|task)|-ct[kv]"
)
_CHOICE: Final = re.compile(r"[\w-]{1,24}")


def flags_and_values(words: Sequence[str]) -> Iterator[tuple[str, str | None]]:
    """Yield each flag with None, and then with each of its values."""
    flag, awaits_secret = "", False
    for word in words:
        name, equals, value = word.partition("=")
        if _FLAG.fullmatch(name) and not (awaits_secret and not word.startswith("--")):
            flag = name
            awaits_secret = not equals and bool(SENSITIVE.search(flag))
            yield flag, None
            if equals:
                yield flag, value
        elif flag:
            awaits_secret = False
            yield flag, word


@lru_cache(maxsize=1024)  # a run publishes them with each change of a model's status
def public_flags(*words: str) -> str:
    """Show flags with only their numbers and known choices."""
    return " ".join(
        flag if value is None else value if _is_setting(flag, value) else "…"
        for flag, value in flags_and_values(words)
    )


def _is_setting(flag: str, value: str) -> bool:
    if SENSITIVE.search(flag):
        return False
    return bool(_NUMBER.fullmatch(value) or (_CHOICE_FLAG.fullmatch(flag) and _CHOICE.fullmatch(value)))

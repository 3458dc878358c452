"""What others wrote, as it may reach a terminal, a program or a picture.

Names, messages and logs hold whatever somebody put into them: sequences that move the cursor, rename the
window or turn the direction of writing around. People get such characters written out, programs get them as
JSON escapes, pictures get text that every XML reader takes.
"""

from __future__ import annotations

import json
import re
import textwrap
from html import escape
from typing import Final

_COLOUR: Final = re.compile(r"\x1b\[[0-9;]*m")
_BEYOND_ASCII: Final = re.compile(r"[^\x00-\x7e]")
"""With DEL. JSON escapes the other control characters of ASCII by itself."""
LONGEST: Final = 8_192
"""Characters of one line of a log; who wants more reads the file."""


def plain(text: str) -> str:
    """One line of a log for a terminal: without colours, other control characters written out, the end of a
    huge one cut."""
    line = _COLOUR.sub("", text[: 2 * LONGEST])
    letters = (letter if letter.isprintable() or letter == "\t" else _escape(letter) for letter in line)
    shown = line if line.isprintable() else "".join(letters)
    return shown if len(shown) <= LONGEST else f"{shown[:LONGEST]}…"


def folded(text: str, *, width: int | None, first: str, rest: str) -> list[str]:
    """A message as indented lines that lose nothing, and break no path or option. None is no limit."""
    words = " ".join(text.split())
    return textwrap.wrap(
        words,
        width=len(first + words) + 1 if width is None else max(width, 20),
        initial_indent=first,
        subsequent_indent=rest,
        break_long_words=False,
        break_on_hyphens=False,
    )


def json_text(value: object) -> str:
    """JSON for programs that a terminal can show as well."""
    text = json.dumps(value, indent=2, ensure_ascii=False)
    return _BEYOND_ASCII.sub(
        lambda found: found[0] if found[0].isprintable() else json.dumps(found[0])[1:-1], text
    )


def xml_text(text: str) -> str:
    """Text of an SVG element. XML knows no way to write most control characters, escaped or not."""
    return escape(
        "".join(letter if letter.isprintable() else _escape(letter) for letter in text), quote=False
    )


def _escape(letter: str) -> str:
    return ascii(letter)[1:-1]

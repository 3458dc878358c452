"""Takes a key out of the line that people save it in: of a shell, an `.env` file, YAML, TOML or JSON.

No message holds any text of the line.
"""

import json
import re
from collections.abc import Iterator
from typing import Final

_NAME: Final = rb"[A-Za-z_][\w.-]*+"
_KEY_NAME: Final = rb"(?i:[\w.-]{0,64}(?:key|token|secret))"
_BEFORE_VALUE: Final = re.compile(
    b"|".join(
        (
            rb"(?i:\[(?:System\.)?Environment\]::SetEnvironmentVariable)\(['\"]\w++['\"],\s*+",
            rb"(?i:\$(?:env:)?\w++)\s*+=\s*+(?=['\"])",  # PowerShell
            rb"(?i:set)\s++\"\w++=",  # cmd, with quotes around name and value
            rb"(?i:export|set|declare|typeset|readonly|env|const|let|var)(?:\s++-\w++)*+\s++\w++\s*+=\s*+",
            rb"(?i:setx|setenv|set)(?:\s++--?\w++)*+\s++\w++\s++",  # Windows, csh and fish
            rb"['\"]%b['\"]\s*+[:=]\s*+" % _NAME,
            rb"%b:\s++" % _NAME,
            # A key may have the form ID:SECRET or hold an =, and its first part may be a word like `token`.
            rb"(?i:[\w.-]{0,64}api[_.-]?key|\w{1,64}_(?:key|token))(?::(?=.)|=(?=[^=]))",
            rb"%b\s*+[:=]\s*+(?=['\"]|sk-)" % _KEY_NAME,
            # The padding of a key in base64 is no assignment, since no value follows it.
            rb"[A-Za-z_]\w*+\s*+=\s*+(?=[^=])",
            rb"%b\s++=\s*+(?=[^=])" % _KEY_NAME,
        )
    )
)
_QUOTED: Final = re.compile(
    rb"""(["'`])(?P<value>.*?)\1(?:,\s*+['"]\w++['"])?\)?\s*+[;,]?\s*+(?:#.*|//.*|/[Mm])?"""
)
_TYPOGRAPHIC_QUOTES: Final = re.compile(rb"\xe2\x80[\x98\x99\x9c\x9d\x9e]")
_LONGEST: Final = 8192
_EMPTY_ASSIGNMENT: Final = re.compile(rb"[A-Z0-9_]*(?:KEY|TOKEN)=|%b:" % _KEY_NAME)
_ANOTHER_ASSIGNMENT: Final = re.compile(rb"[\s;,]['\"]?%b['\"]?[=:][^=]" % _KEY_NAME)
_REFERENCE: Final = re.compile(rb"\$[{(].*[})]|(?:\$(?:env:)?|%)[A-Z0-9_]*(?:KEY|TOKEN)%?")
_COMMENTED_OUT: Final = re.compile(rb"#++(?:sk-|hf_|(?:\$env:)?%b[=:][^=])" % _KEY_NAME)
_JSON: Final = re.compile(rb"\s*+[{\[][\s{\[]*+\"")


def is_commented_out(word: bytes) -> bool:
    """Tell a key behind a comment's `#` from a key that begins with `#`."""
    return bool(_COMMENTED_OUT.match(word))


def key_in_line(line: bytes) -> bytes:
    """Return the key without the name, quotes and punctuation around it. Raises ValueError."""
    if len(line) > 2 * _LONGEST:
        raise ValueError("is too long for a key")
    line = _TYPOGRAPHIC_QUOTES.sub(b'"', line)
    before = _BEFORE_VALUE.match(line)
    value = line[before.end() :] if before else line
    if _ANOTHER_ASSIGNMENT.search(value):
        raise ValueError("has several keys in one line; give this key a file of its own")
    if quoted := _QUOTED.fullmatch(value):
        value = quoted["value"]
    elif value.startswith(b"sk-") or (before and b" " in before[0]):
        value = value.rstrip(b";, ")  # elsewhere they may be part of a key that its owner made up
    return _checked(value)


def key_in_json(content: bytes) -> bytes | None:
    """Return the only text in a JSON object or list; None if the content is no JSON. Raises ValueError."""
    if not _JSON.match(content):
        return None
    try:
        texts = list(_texts(json.loads(content)))
    except (ValueError, RecursionError):
        raise ValueError("begins like JSON but is not valid JSON; write the key alone") from None
    if len(texts) > 1:
        raise ValueError(f"has {len(texts)} values; give this key a file of its own")
    return _checked(texts[0].encode(errors="backslashreplace") if texts else b"")


def _texts(value: object) -> Iterator[str]:
    if isinstance(value, dict | list):
        for each in value.values() if isinstance(value, dict) else value:
            yield from _texts(each)
    elif value and isinstance(value, str):
        yield value


def _checked(value: bytes) -> bytes:
    key = re.sub(rb"^Bearer\s++", b"", value.strip()).strip(b"\"'")
    if _REFERENCE.fullmatch(key):
        raise ValueError("refers to a variable or a command, which is not expanded; write the key itself")
    if not key or _EMPTY_ASSIGNMENT.fullmatch(key):
        raise ValueError("holds no usable key; its value is empty")
    if len(key) > _LONGEST or not re.fullmatch(rb"[!-~]+", key):
        raise ValueError("holds no usable key; a key is one word of ASCII characters")
    return key

"""Makes the lines of a log safe to store and to show: bounded, without control characters or known secrets.

Every pattern starts at a fixed word or at the start of a word, and its repeats are bounded or possessive, so
the time is linear in the length of a line.
"""

from __future__ import annotations

import re
from typing import Final

MASK: Final = "***"
MAX_LINE: Final = 4096
"""Characters of a line that are read."""

_TERMINAL_SEQUENCE: Final = re.compile(r"\x1b\[[0-9;?]{0,32}+[A-Za-z]")
_SENSITIVE_NAME: Final = (
    r"(?:token|secret|passw(?:or)?d|passphrase|credentials?|signature|authorization|cookie|\bsig"
    r"|(?:api|access|secret|private|account|auth|license)[-_]?keys?)"
)
_VALUE: Final = r"""(?:\[[^\]]*+\]?|\\?"[^"]*+"?|'[^']*+'?|(?:(?:bearer|basic|token) ++)?[^\s&]++)"""
_SECRETS: Final = tuple(
    re.compile(pattern, re.IGNORECASE)
    for pattern in (
        r"(://)(?:[^\s/@]*+@)+(?<=@)",
        r"(://)[^\s/:@]{0,128}+:(?![0-9]{1,5}/)(?:[^\s@]{1,128}+@)",  # a password with a slash
        rf"""({_SENSITIVE_NAME}\\?["']? {{0,8}}+[=:] {{0,8}}+){_VALUE}""",
        rf"""((?<![\w-])--[\w-]{{0,32}}?{_SENSITIVE_NAME}(?:["'],)? {{1,8}}+)(?!--){_VALUE}""",
        r"(\bbearer ++)[\w.~+/=-]{8,}+",
        r"()(?:(?<![a-z0-9])|(?<=\\[nrt])|(?<=%[0-9a-f]{2}))"  # a word also starts after an escape
        r"(?-i:(?:hf_|gh[pousr]_)[A-Za-z0-9]{20}|(?:sk|ms|glpat|nvapi)-[\w-]{20}"
        r"|github_pat_\w{20}|A[KS]IA[A-Z0-9]{16}|eyJ[\w-]{16})[\w.-]*+",
        r"(PRIVATE KEY-----)(?s:.++)",
    )
)
_KEY_MATERIAL: Final = re.compile(r"(?<!\S)[A-Za-z0-9+/]{16,76}+={0,2}$")


def log_lines(log: str) -> list[str]:
    """The lines that are not blank, without terminal sequences and private keys. They may hold secrets."""
    lines, in_key = [], False
    for raw in log.replace("\r", "\n").split("\n"):
        line = _TERMINAL_SEQUENCE.sub("", _whole_words(raw)).rstrip()
        if in_key and _KEY_MATERIAL.search(line):
            continue
        in_key = line.endswith("PRIVATE KEY-----") and "BEGIN" in line
        if line:
            lines.append(line)
    return lines


def safe_line(line: str, *, limit: int) -> str:
    """One line of at most `limit` characters, with secrets masked and control characters written out."""
    line = _whole_words(line)
    for secret in _SECRETS:
        line = secret.sub(_masked, line)
    if not line.isprintable():
        line = "".join(letter if letter.isprintable() else ascii(letter)[1:-1] for letter in line)
    return line if len(line) <= limit else f"{line[: limit - 1]}…"


def _masked(found: re.Match[str]) -> str:
    return f"{found[1]}{MASK}@" if found[1] == "://" else f"{found[1]}{MASK}"


def _whole_words(line: str) -> str:
    """The start of a long line. Its last word is dropped, since a part of a secret can't be recognised."""
    if len(line) <= MAX_LINE:
        return line
    words, space, _ = line[: MAX_LINE - 1].rpartition(" ")
    return f"{words}{space}…"

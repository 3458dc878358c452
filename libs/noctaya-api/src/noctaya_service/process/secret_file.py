"""Files of secrets as people and editors write them, and a cache that follows such a file.

`#` starts a comment at the beginning of a line or after a blank; inside a word it is part of the word. Blank
lines, Windows line ends and byte-order marks are ignored, and UTF-16 is read as Windows PowerShell writes it.
"""

import codecs
import re
from collections.abc import Callable
from pathlib import Path
from typing import Final, Generic, TypeVar

from noctaya_service.process.key_line import is_commented_out, key_in_json, key_in_line

T = TypeVar("T")

_COMMENT: Final = re.compile(rb"(?:^|\s)#")
_FRAME: Final = re.compile(rb"---|```\w*|(?i:@echo off|rem\s.*)|(?://|::)\s.*")
"""Lines around a key in a script, in YAML or in Markdown."""
_INVISIBLE: Final = ("\N{ZERO WIDTH NO-BREAK SPACE}".encode(), "\N{ZERO WIDTH SPACE}".encode())
_NO_BREAK_SPACE: Final = "\N{NO-BREAK SPACE}".encode()


def encoding_of(content: bytes) -> str:
    """The codec of a file, by its first two bytes. A byte-order mark survives decoding with it."""
    if content.startswith((codecs.BOM_UTF16_BE, b"\0")):
        return "utf-16-be"
    return "utf-16-le" if content.startswith(codecs.BOM_UTF16_LE) or content[1:2] == b"\0" else "utf-8"


def as_utf8(content: bytes) -> bytes:
    """The content in UTF-8, without the invisible characters that editors and web pages add."""
    if (encoding := encoding_of(content)) != "utf-8":
        content = content.decode(encoding, "replace").encode()
    for mark in _INVISIBLE:
        content = content.replace(mark, b"")
    return content.replace(_NO_BREAK_SPACE, b" ")


def numbered_lines(content: bytes) -> list[tuple[int, bytes]]:
    """Number and trimmed text of each line that holds more than a comment."""
    lines = (_COMMENT.split(line, maxsplit=1)[0].strip() for line in as_utf8(content).splitlines())
    return [(number, line) for number, line in enumerate(lines, 1) if line]


def outgoing_secrets(content: bytes) -> list[bytes]:
    """The lines of a file whose secret we send to another program.

    That program chose the secret, which may begin with `#`, so a single word is a comment only if it looks
    like `#KEY=...`. Files of secrets that we accept get no such exception: it would keep a commented-out
    secret valid.
    """
    words = as_utf8(content).split()
    if len(words) == 1 and not is_commented_out(words[0]):
        return words
    return [line for _, line in numbered_lines(content)]


def provider_key(content: bytes) -> bytes:
    """Read the key for a remote model, which may be saved as in a script, an `.env` file, YAML or JSON.

    Raises ValueError unless there is exactly one key: of several, one may be meant for another provider.
    """
    lines = [line for line in outgoing_secrets(content) if not _FRAME.fullmatch(line)]
    if key := key_in_json(b"\n".join(lines)):
        return key
    if not lines:
        raise ValueError(why_empty(content, "key"))
    if len(lines) > 1:
        raise ValueError(f"has {len(lines)} lines; give this key a file of its own")
    return key_in_line(lines[0])


def why_empty(content: bytes, noun: str) -> str:
    """The complaint about a file in which `numbered_lines` found nothing."""
    return f"holds no {noun}" + ("; a line that begins with # is a comment" if b"#" in content else "")


class WatchedFile(Generic[T]):
    """The parsed content of a file, parsed again when the file changes.

    A mounted Secret is replaced by swapping a symbolic link, so the file is found by name every time and
    recognised by inode, modification time and size.

    Args:
        path: the file; it need not exist yet.
        parse: turns the content into a value; raises ValueError with a message that holds no secret.
        clock: the file is checked once per reading of this clock. With an event loop's `time`, the requests
            of one iteration of the loop share one `stat`.
    """

    def __init__(self, path: Path, parse: Callable[[bytes], T], clock: Callable[[], float] | None) -> None:
        self.path = path
        self.problem = ""
        """Why `read` last returned None."""
        self._parse = parse
        self._clock = clock
        self._checked_at: float | None = None
        self._identity: tuple[int, int, int] | None = None
        self._value: T | None = None

    def read(self) -> T | None:
        """The current value, the same object until the file changes; None while the file is unusable."""
        if self._clock is not None:
            now = self._clock()
            if now == self._checked_at:
                return self._value
            self._checked_at = now
        try:
            stat = self.path.stat()
            identity = (stat.st_ino, stat.st_mtime_ns, stat.st_size)
            if identity != self._identity:
                self._identity = identity
                self._value, self.problem = self._parse(self.path.read_bytes()), ""
        except OSError as error:
            self._identity = None  # permissions can be repaired without a change of the identity
            self._value, self.problem = None, f"{self.path}: {error.strerror or error}"
        except ValueError as error:
            self._value, self.problem = None, f"{self.path}: {error}"
        return self._value

"""Bearer tokens kept in a file, re-read when the file changes.

Several tokens, one a line, give a rotation in which old and new are both accepted. `#` starts a comment at
the beginning of a line or after a blank.
"""

import hashlib
import hmac
from collections.abc import Callable
from pathlib import Path

from noctaya_service.process.secret_file import WatchedFile, numbered_lines, why_empty


class TokenUnavailable(Exception):
    """The token file can't be used now: unreadable, blank, or a token in it is too short."""


class TokenFile:
    """The tokens of one file.

    Args:
        path: the file; it need not exist yet.
        min_length: shortest token accepted, in bytes after trimming (32 for demand reports).
        clock: the file is checked once per reading of this clock. With an event loop's `time`, the requests
            of one iteration of the loop share one `stat`.
    """

    def __init__(self, path: Path, *, min_length: int = 1, clock: Callable[[], float] | None = None) -> None:
        self._file = WatchedFile(path, self._parse, clock)
        self._min_length = min_length
        self._digests: tuple[bytes, ...] = ()
        self._accepted: set[bytes] = set()

    @property
    def path(self) -> Path:
        """The file."""
        return self._file.path

    def tokens(self) -> tuple[bytes, ...]:
        """All tokens, in file order, trimmed; never empty. Costs one `stat` while the file stands still.

        Raises:
            TokenUnavailable: the file is unreadable or blank, or one of its tokens is too short.
        """
        tokens = self._file.read()
        if tokens is None:
            raise TokenUnavailable(f"token file {self._file.problem}")
        return tokens

    def matches(self, presented: bytes) -> bool:
        """Whether `presented` is one of the tokens; compares digests and always looks at every one of them.

        Raises:
            TokenUnavailable: as `tokens`.
        """
        self.tokens()
        # Looked up by a keyed hash; only what the full comparison below once accepted is ever found.
        if presented in self._accepted:
            return True
        digest = hashlib.sha256(presented).digest()
        found = False
        for known in self._digests:
            found |= hmac.compare_digest(known, digest)
        if found:
            self._accepted.add(presented)
        return found

    def _parse(self, content: bytes) -> tuple[bytes, ...]:
        tokens = parse_tokens(content, min_length=self._min_length)
        self._accepted.clear()
        self._digests = tuple(hashlib.sha256(token).digest() for token in tokens)
        return tokens


def parse_tokens(content: bytes, *, min_length: int = 1) -> tuple[bytes, ...]:
    """The non-blank lines of `content`, trimmed and without comments.

    Raises:
        ValueError: no token at all, or one shorter than `min_length` bytes. The message never holds a token.
    """
    lines = numbered_lines(content)
    if not lines:
        raise ValueError(why_empty(content, "token"))
    for number, token in lines:
        if len(token) < min_length:
            raise ValueError(f"holds a token shorter than {min_length} bytes in line {number}")
    return tuple(token for _, token in lines)

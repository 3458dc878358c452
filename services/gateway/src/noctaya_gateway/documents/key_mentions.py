"""Which services of an invalid file may have been given keys, judged by its text alone."""

from __future__ import annotations

import re
from collections.abc import Callable
from typing import Final

from noctaya_api._shared.process.secret_file import numbered_lines

from noctaya_gateway.documents.reader import LARGEST_FILE

_KEYS: Final = re.compile(rb"(?<!engine)(?<!engine[-_])api[-_]?key|client\w{0,9}key|authentication")
"""The field `clientApiKeyFile` and its likely misspellings, in lower case."""
_NAME: Final = re.compile(rb"""\bname["']?\s*:\s*["']?([-\w]+)""")
_NEXT_DOCUMENT: Final = re.compile(rb"^---", re.MULTILINE)


def may_ask_for_keys(content: bytes) -> Callable[[str], bool]:
    """A test of service names: true if the service's part of the file mentions keys, or if another part does
    and its own can't be found."""
    if len(content) > LARGEST_FILE:  # the rest was not read
        return lambda name: True
    with_keys: set[bytes] = set()
    without: set[bytes] = set()
    text = b"\n".join(line for _, line in numbered_lines(content)).lower()
    for part in _NEXT_DOCUMENT.split(text):
        (with_keys if _KEYS.search(part) else without).update(_NAME.findall(part))
    mentioned = _KEYS.search(text) is not None
    return lambda name: name.encode() in with_keys or (mentioned and name.encode() not in without)

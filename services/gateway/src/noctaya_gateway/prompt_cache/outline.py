"""Estimates how many tokens two prompts have in common, without a tokenizer.

A wrong estimate costs only time, since the engine compares the tokens themselves before it reuses them.
"""

import re
import zlib
from collections.abc import Iterable, Iterator
from typing import Final, NamedTuple

import msgspec

from noctaya_gateway.bodies.members import BYTE_ORDER_MARK

BLOCK: Final = 128
FEW_TOKENS: Final = 256
"""A difference below this is not worth a file of its own, or a restore."""

Outline = tuple[int, ...]
"""A checksum for each whole block of a prompt's text."""

_STRING: Final = rb'"((?:[^"\\]++|\\.)*+)"'
_MEMBER: Final = re.compile(_STRING + rb"(\s*+:\s*+(?:" + _STRING + rb")?)?")
_MARKS: Final = frozenset((b"type", b"ttl", b"scope", b"id", b"status", b"signature", b"encrypted_content"))
"""Members that are no text of the prompt. Clients move or drop them from turn to turn."""
_MEDIA: Final = frozenset((b"data", b"url", b"image_url"))


class Prompt(msgspec.Struct, eq=False):
    """A prompt that an engine has read."""

    outline: Outline
    tokens: int

    def common_tokens(self, outline: Outline) -> int:
        """Estimate how many of the tokens begin the prompt with `outline` too."""
        pairs = enumerate(zip(self.outline, outline, strict=False))
        shorter = min(len(self.outline), len(outline))
        blocks = next((index for index, (own, other) in pairs if own != other), shorter)
        return self.tokens * blocks // max(len(self.outline), 1)

    def tokens_beyond(self, outlines: Iterable[Outline]) -> int:
        """Estimate the tokens at the end that none of `outlines` has."""
        return self.tokens - max(map(self.common_tokens, outlines), default=0)

    def is_continued_by(self, outline: Outline) -> bool:
        """Tell whether the prompt with `outline` has nearly all of this prompt."""
        return self.tokens_beyond([outline]) < FEW_TOKENS


class Question(NamedTuple):
    """What the prompt cache needs to know of a request."""

    outline: Outline = ()
    may_scale_adapters: bool = True


class _Body(msgspec.Struct):
    tools: msgspec.Raw = msgspec.Raw()
    system: msgspec.Raw = msgspec.Raw()
    instructions: msgspec.Raw = msgspec.Raw()
    messages: msgspec.Raw = msgspec.Raw()
    input: msgspec.Raw = msgspec.Raw()
    prompt: msgspec.Raw = msgspec.Raw()
    lora: msgspec.Raw = msgspec.Raw()


def read_question(data: bytes) -> Question:
    """Read a body of any API. One that is no JSON object may scale adapters, as `/lora-adapters` does."""
    try:
        body = msgspec.json.decode(data.removeprefix(BYTE_ORDER_MARK), type=_Body)
    except (ValueError, RecursionError, msgspec.MsgspecError):
        return Question()
    text = bytearray()
    for member in (body.system, body.instructions, body.tools, body.messages, body.input, body.prompt):
        for piece in _texts(bytes(member)):
            text += piece
    ends = range(BLOCK, len(text) + 1, BLOCK)
    return Question(tuple(zlib.crc32(text[end - BLOCK : end]) for end in ends), bool(body.lora))


def _texts(document: bytes) -> Iterator[bytes]:
    """Yield the strings of valid JSON without the members' names, so that a text equals a list of parts."""
    for found in _MEMBER.finditer(document):
        first, colon, value = found.groups()
        if colon is None:
            yield first
        elif value is not None and first in _MEDIA:  # an image has far fewer tokens than its bytes suggest
            yield b"%d" % zlib.crc32(value)
        elif value is not None and first not in _MARKS:
            yield value

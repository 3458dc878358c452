"""The thoughts that a provider wants back with the results of its tool calls.

Ollama's API has no place for a signature, and many clients drop the thoughts and even the ids of calls.
So the gateway keeps them, under a digest of the client's key and of all of the model's input.
"""

from __future__ import annotations

import hashlib
from collections.abc import Iterable, Sequence
from typing import Any, Final, NamedTuple

import msgspec

MOST_BYTES: Final = 4 * 1024 * 1024
"""Of the thoughts that are kept for one remote model."""
_OVERHEAD: Final = 256


class Thoughts(NamedTuple):
    """The members that an answer had beyond OpenAI's."""

    names: list[str]
    """The functions that it called."""
    of_message: dict[str, Any]
    of_calls: list[dict[str, Any]]


class KeptThoughts:
    """The thoughts of a remote model's latest answers with tool calls."""

    def __init__(self) -> None:
        self._kept: dict[bytes, bytes] = {}
        self._size = 0

    def keep(self, key: bytes, thoughts: Thoughts) -> None:
        """Keep the thoughts of an answer, and forget the oldest that no longer fit."""
        self._forget(key)
        self._kept[key] = text = msgspec.json.encode(thoughts)
        self._size += _OVERHEAD + len(text)
        while self._size > MOST_BYTES:
            self._forget(next(iter(self._kept)))

    def _forget(self, key: bytes) -> None:
        if (text := self._kept.pop(key, None)) is not None:
            self._size -= _OVERHEAD + len(text)

    def restore(self, messages: Sequence[dict[str, Any]], credentials: object) -> bytes:
        """Give the answers in `messages` their thoughts back, and return the key for the next answer."""
        history = hashlib.blake2b(msgspec.json.encode(credentials), digest_size=16)
        for message in messages:
            if message["role"] != "assistant":  # clients trim the text of answers
                history.update(msgspec.json.encode(message["content"]))
            elif "tool_calls" in message and (text := self._kept.get(history.digest())):
                _restore(message, msgspec.json.decode(text, type=Thoughts))
        return history.digest()


def _restore(message: dict[str, Any], thoughts: Thoughts) -> None:
    if [call["function"]["name"] for call in message["tool_calls"]] == thoughts.names:
        message.pop("reasoning_content", None)  # the provider may have written its thoughts elsewhere
        message |= thoughts.of_message
        for call, members in zip(message["tool_calls"], thoughts.of_calls, strict=True):
            call.update(members)


def joined_details(pieces: Iterable[dict[str, Any]]) -> list[dict[str, Any]]:
    """Join the pieces in which OpenRouter streams each text of `reasoning_details`, as it was signed."""
    details: list[dict[str, Any]] = []
    texts: list[list[str]] = []
    for piece in pieces:
        last = details[-1] if details else {}
        is_text = piece.get("type") == "reasoning.text"
        if not (is_text and all(last.get(name) == piece.get(name) for name in ("type", "index"))):
            details.append(dict(piece))
            texts.append([])
        details[-1] |= {name: value for name, value in piece.items() if value}
        if is_text:
            texts[-1].append(str(piece.get("text") or ""))
    joined = zip(details, texts, strict=True)
    return [detail | {"text": "".join(text)} if text else detail for detail, text in joined]

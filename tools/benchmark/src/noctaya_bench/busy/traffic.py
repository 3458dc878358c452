"""The questions that the clients ask. A token has four bytes."""

from __future__ import annotations

import json
import random
import string
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from itertools import pairwise
from pathlib import Path
from typing import Any, Final, NamedTuple

from ..request import CHAT, MODEL
from .engine.server import TOKEN_BYTES

BLOCK: Final = 512
"""The tokens that one of a trace's hashes stands for."""
LETTERS: Final = random.Random(0).choices(string.ascii_lowercase, k=3 * 8192)
FILLER: Final = "".join(f" {''.join(LETTERS[at : at + 3])}" for at in range(0, len(LETTERS), 3))


class Part(NamedTuple):
    """A piece of a prompt. Equal names give equal text."""

    name: str
    tokens: int

    def text(self) -> str:
        size = TOKEN_BYTES * self.tokens
        return (self.name + FILLER[:size]).ljust(size, "x")[:size]


class Message(NamedTuple):
    role: str
    parts: Sequence[Part]


@dataclass(frozen=True, slots=True)
class Question:
    messages: Sequence[Message]
    answer_tokens: int
    """0 asks for an embedding of each message."""
    at: float = 0.0
    stream: bool = True
    image_bytes: int = 0
    schema: str = ""
    """The name of a JSON schema for the answer."""

    @property
    def path(self) -> str:
        return CHAT if self.answer_tokens else "/v1/embeddings"

    @property
    def last_words(self) -> bytes:
        """What only a complete answer contains."""
        if not self.answer_tokens:
            return b'"embedding"'
        return b"data: [DONE]" if self.stream else b'"finish_reason"'

    def body(self) -> bytes:
        messages: list[dict[str, Any]] = [
            {"role": role, "content": "".join(part.text() for part in parts)} for role, parts in self.messages
        ]
        if not self.answer_tokens:
            return json.dumps({"model": MODEL, "input": [each["content"] for each in messages]}).encode()
        chat = {"model": MODEL, "stream": self.stream, "max_tokens": self.answer_tokens, "ignore_eos": True}
        if self.schema:
            schema = {"name": self.schema, "schema": {"type": "object"}}
            chat["response_format"] = {"type": "json_schema", "json_schema": schema}
        if self.image_bytes:
            text = messages[-1]["content"]
            image = {"type": "image_url", "image_url": {"url": f"data:image/jpeg;base64,{text[:16]}PIXELS"}}
            messages[-1]["content"] = [image, {"type": "text", "text": text}]
        # Encoding the pixels as JSON would take much of the clients' CPU.
        return json.dumps({**chat, "messages": messages}).encode().replace(b"PIXELS", b"A" * self.image_bytes)


def question(name: str, tokens: int, answer_tokens: int, at: float = 0.0) -> Question:
    return Question([Message("user", [Part(name, tokens)])], answer_tokens, at)


def batch(count: int, tokens: int, answer_tokens: int) -> list[Question]:
    return [question(f"{number}-job", tokens, answer_tokens) for number in range(count)]


def arrivals(rate: float) -> Iterator[float]:
    """Yield the times of independent requests, `rate` a second, the same in each run."""
    chance = random.Random(1)
    at = 0.0
    while True:
        at += chance.expovariate(rate)
        yield at


def chats() -> Iterator[Question]:
    return (question(f"{number}-chat", 280, 128, at) for number, at in enumerate(arrivals(4)))


def shared_prompts(seconds: float) -> Iterator[Question]:
    chance = random.Random(2)
    for number, at in enumerate(arrivals(8)):
        if at >= seconds:
            return
        system = Message("system", [Part(f"{chance.randrange(75)}-system", 6000)])
        yield Question([system, Message("user", [Part(f"{number}-user", 1200)])], 200, at)


def read_trace(path: Path) -> list[Question]:
    """Read a trace in Mooncake's format. Raises ValueError for a line that isn't."""
    questions = []
    turn_ends: set[str] = set()
    for number, line in enumerate(path.read_text(encoding="utf-8").splitlines(), 1):
        try:
            row = json.loads(line)
            parts = _parts(row["hash_ids"], row["input_length"])
            messages = _conversation(parts, turn_ends)
            questions.append(Question(messages, max(1, row["output_length"]), row["timestamp"] / 1000))
        except (ValueError, TypeError, LookupError) as error:
            fields = "timestamp, input_length, output_length and hash_ids"
            raise ValueError(f"{path}, line {number}: expected a JSON object with {fields}") from error
        turn_ends.update(part.name for part in parts[1:-1][-1:])
    if not questions:
        raise ValueError(f"{path} has no requests")
    return sorted(questions, key=lambda each: each.at)


def _parts(hashes: Sequence[int], tokens: int) -> list[Part]:
    sizes = (min(BLOCK, tokens - index * BLOCK) for index in range(len(hashes)))
    return [Part(f"{name}-block", size) for name, size in zip(hashes, sizes, strict=True) if size > 0]


def _conversation(parts: Sequence[Part], turn_ends: set[str]) -> list[Message]:
    """Divide blocks into messages: a system prompt, and an answer wherever an earlier request ended.

    The last block is incomplete, so a follow-up has another in its place. It is a message of its own,
    which lets the follow-up repeat all earlier messages exactly, as a real one does.
    """
    messages = [Message("system", parts[:1])] if len(parts) > 1 else []
    for previous, part in pairwise(parts[:-1]):
        role = "assistant" if previous.name in turn_ends else "user"
        earlier = messages.pop().parts if messages[-1].role == role else ()
        messages.append(Message(role, [*earlier, part]))
    return [*messages, Message("user", [parts[-1]])]

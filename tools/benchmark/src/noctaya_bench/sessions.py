"""Recorded sessions of a coding agent, and prompts that overlap as the recorded prompts did."""

from __future__ import annotations

import csv
import random
from collections import deque
from collections.abc import Iterator, Sequence
from pathlib import Path
from string import ascii_letters
from typing import Final, NamedTuple

COLUMNS: Final = ("session", "second", "answer_seconds", "prompt_tokens", "same_tokens", "answer_tokens")
IDLE_SECONDS: Final = 300
SCALE: Final = 16
"""A replay has one token for this many recorded tokens."""
LOOK_BACK: Final = 4
"""`same_tokens` refers to one of this many requests before."""
SIDE_EVERY: Final = 5
SIDE_PROMPT: Final = 40
SIDE_ANSWER: Final = 4


class Turn(NamedTuple):
    prompt_tokens: int
    same_tokens: int
    answer_tokens: int
    after_pause: bool


class Request(NamedTuple):
    prompt: str
    """Each letter is a token."""
    answer_tokens: int
    after_pause: bool = False
    first: bool = False
    """No cache can help a session's first request, so its tokens are not counted."""


Session = list[Turn]


def read_sessions(path: Path) -> list[Session]:
    """Read a table with a row for each request. Raises ValueError for any other file."""
    sessions: dict[str, Session] = {}
    ends: dict[str, float] = {}
    rows = csv.DictReader(path.read_text(encoding="utf-8-sig").splitlines(), restval="")
    if not set(COLUMNS) <= set(rows.fieldnames or ()):
        raise ValueError(f"{path}: expected a CSV table with the columns {', '.join(COLUMNS)}")
    for row in rows:
        try:
            begin, duration = float(row["second"]), float(row["answer_seconds"])
            prompt, same, answer = (int(row[name]) for name in COLUMNS[3:])
        except ValueError as error:
            raise ValueError(f"{path}, line {rows.line_num}: expected numbers") from error
        if not 0 <= same <= prompt:
            raise ValueError(f"{path}, line {rows.line_num}: same_tokens must be from 0 to prompt_tokens")
        name = row["session"]
        end = ends.get(name, begin)
        sessions.setdefault(name, []).append(Turn(prompt, same, answer, begin - end > IDLE_SECONDS))
        ends[name] = max(end, begin + duration)
    if not count_pauses(list(sessions.values())):
        raise ValueError(f"{path}: no session has a pause of over {IDLE_SECONDS} seconds")
    return list(sessions.values())


def count_pauses(sessions: Sequence[Session]) -> int:
    return sum(turn.after_pause for session in sessions for turn in session)


def first_sessions(sessions: Sequence[Session], *, pauses: int) -> list[Session]:
    """Take whole sessions from the beginning, until they hold this many pauses."""
    chosen: list[Session] = []
    for session in sessions:
        chosen.append(session)
        if count_pauses(chosen) >= pauses:
            break
    return chosen


def cost_of_sleeping(sessions: Sequence[Session]) -> float:
    """Divide the tokens to read if each pause empties a perfect cache by the tokens to read otherwise."""
    turns = [turn for session in sessions for turn in session[1:]]
    new = sum(turn.prompt_tokens - turn.same_tokens for turn in turns)
    return 1 + sum(turn.same_tokens for turn in turns if turn.after_pause) / max(1, new)


def requests_of(sessions: Sequence[Session]) -> Iterator[Request]:
    """Make the requests of one session after the other, with their side requests."""
    letters = random.Random(0)

    def invent(length: int) -> str:
        return "".join(letters.choices(ascii_letters, k=length))

    for session in sessions:
        recent: deque[str] = deque(maxlen=LOOK_BACK)
        for number, turn in enumerate(session, start=1):
            beginning = _shared_beginning(recent, turn.same_tokens // SCALE)
            prompt = beginning + invent(max(1, turn.prompt_tokens // SCALE) - len(beginning))
            recent.appendleft(prompt)
            yield Request(prompt, max(1, turn.answer_tokens // SCALE), turn.after_pause, first=number == 1)
            if number % SIDE_EVERY == 0:
                yield Request(invent(SIDE_PROMPT), SIDE_ANSWER)


def _shared_beginning(recent: Sequence[str], length: int) -> str:
    """Cut the prompt that fits best, since a trace doesn't say which prompt a request continues."""
    long_enough = [prompt for prompt in recent if len(prompt) >= length]
    return min(long_enough, key=len)[:length] if long_enough else max(recent, key=len, default="")

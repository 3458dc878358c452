"""Turns answers into facts that can be compared, such as `/api/chat eval_count: 8`."""

import json
import re
from collections.abc import Iterator
from datetime import UTC, datetime
from typing import Any, Final

import httpx
import numpy as np

Facts = dict[str, Any]

ABSENT: Final = "<absent>"
_JOINED: Final = {"content", "thinking", "response", "tool_calls", "logprobs"}
"""The members that come in pieces."""
_FAR_AWAY: Final = datetime(2200, 1, 1, tzinfo=UTC)
_SAME_DIRECTION: Final = 0.999
"""The least cosine of two vectors that count as equal. Engines round differently."""


def facts_of(answers: list[httpx.Response]) -> Facts:
    """Name each status, content type and value. The lines before the last of a stream are `pieces`."""
    facts: Facts = {}
    answers = [answer for answer in answers if answer.request.method != "HEAD"]
    paths = [answer.request.url.path for answer in answers]
    for index, (path, answer) in enumerate(zip(paths, answers, strict=True)):
        kind = answer.headers.get("content-type", "").partition(";")[0]
        document = {"status code": answer.status_code, "content type": kind}
        if kind == "application/x-ndjson":
            *pieces, last = map(json.loads, answer.text.removesuffix("\n").split("\n"))
            document |= last | {"pieces": _join(pieces)}
        else:
            document |= answer.json() if kind == "application/json" else {"text": answer.text}
        if "tensors" in document:
            document["tensors"] = "a list"  # hundreds of facts would hide the others in a failure
        repeats = "'" * paths[:index].count(path)
        facts |= {f"{path}{repeats} {name[1:]}": value for name, value in _flatten("", document)}
    return facts


def disagreements(expected: Facts, found: Facts) -> dict[str, tuple[Any, Any]]:
    """Give both values of each fact that differs."""
    pairs = {name: (expected.get(name, ABSENT), found.get(name, ABSENT)) for name in expected | found}
    return {name: pair for name, pair in pairs.items() if not _agree(name, *pair)}


def _join(pieces: list[dict[str, Any]]) -> dict[str, Any]:
    joined: dict[str, Any] = {}
    for name in {name: None for piece in pieces for name in piece}:
        first, *others = values = [piece[name] for piece in pieces if name in piece]
        if name == "message":
            joined[name] = _join(values)
        elif name in _JOINED:
            joined[name] = "".join(values) if isinstance(first, str) else sum(others, first)
        else:
            joined[name] = first
    return joined


def _flatten(name: str, value: Any) -> Iterator[tuple[str, Any]]:
    if isinstance(value, list) and value and isinstance(value[0], dict | list):
        value = {each["name"] if name == ".models" else index: each for index, each in enumerate(value)}
    if isinstance(value, dict) and value:
        for key, each in value.items():
            yield from _flatten(f"{name}.{key}", each)
    else:
        yield name, _steady(name, value)


def _steady(name: str, value: Any) -> Any:
    """Replace a value that changes from run to run by what clients rely on."""
    if name.endswith("_at") and isinstance(value, str):
        return "never" if datetime.fromisoformat(value) > _FAR_AWAY else "a time"
    if name.endswith("_duration") and isinstance(value, int) and value > 0:
        return "nanoseconds"
    if name.endswith(".digest") and re.fullmatch("[0-9a-f]{64}", str(value)):
        return "a digest"
    if name.endswith((".id", ".error")) and isinstance(value, str) and value:
        return "a text"
    return value


def _agree(name: str, expected: Any, found: Any) -> bool:
    if ABSENT in (expected, found):
        return False
    if re.search(r" embeddings?\b", name) and expected and len(expected) == len(found):
        lengths = np.linalg.norm([expected, found], axis=1)
        return bool(
            np.isclose(*lengths, rtol=0.01) and np.dot(expected, found) > _SAME_DIRECTION * lengths.prod()
        )
    if name.endswith(".logprob"):
        return bool(abs(expected - found) < 0.2)
    if name.endswith(".size"):
        return bool(abs(expected - found) < 0.01 * expected)
    return bool(type(expected) is type(found) and expected == found)

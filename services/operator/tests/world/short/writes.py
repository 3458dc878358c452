"""Sums up what the operator has written in a story: each field, with the values that it has had.

Hashes, uids, tokens and a hook's program are left out, and a moment counts from the write that names it.
"""

from __future__ import annotations

import json
import re
from collections import Counter, defaultdict
from collections.abc import Iterator
from contextlib import suppress
from itertools import groupby, pairwise
from typing import Any, NamedTuple

from cluster import EPOCH
from fake_apiserver.store import Change
from noctaya_api import names
from noctaya_api.duration import parse_duration

from world.machine import moment_of
from world.search.record import Record

MOST_VALUES = 8
"""Of a field that changes more often, the first and the last ones are shown."""
MOST_WORDS = 10
"""Of a message."""
_LIFE = "is"
_ABSENT = "-"
_LEFT_OUT = {
    "apiVersion",
    "creationTimestamp",
    "generation",
    "lastTransitionTime",
    "managedFields",
    "resourceVersion",
    "uid",
}
_PREFIXES = re.compile(rf"^(metadata|spec)\.|(?<=template\.)(metadata|spec)\.|{re.escape(names.GROUP)}/")
_MOMENT = re.compile(r"\d{4}-\d\d-\d\dT[\d:.]+(Z|\+00:00)")
_POD = re.compile(r"[a-z][a-z0-9-]+")
_UNIX_TIME = re.compile(r"\b179[56]\d{6}(\.\d+)?\b")
_UUID = r"\b[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}\b"
_ARBITRARY = re.compile(_UUID + r"|uid-\w+|\b[0-9a-f]{8,}\b|\b10\.\d+\.\d+\.\d+|\be[JN][\w+/=]{12,}")
"""Uids, hashes, addresses, and what zlib has packed."""
_AMOUNT = re.compile(r"\b([\d.]+ ?(h|min|ms|m|s|[KMG]iB|B))+\b")
_TIMED = re.compile(
    rf"^ScaledObject \S+ (?!.*turn\.)| ({_LIFE}|status\.(phase|\w+\.state|conditions\.\w+\.status))$"
    r"|^Pod \S+ (annotations\.[\w-]+|deletionTimestamp)$|\.(renewal|activation-failure\.reason)$"
)
"""The fields for which it matters when they change."""
_TALLIES = re.compile(r" status\.(usage|lastActivation\.(?!outcome))|observedGeneration$")
"""The fields whose last value says enough."""
_REPETITIVE = re.compile(
    r"status\.usage\.(history|gateways|replica|traffic\.(gateways|total\.(estimated|answers|longest)))"
    r"|recentActivations|conditions\.\w+\.observedGeneration|\.(etaSeconds|bytesDone|firstByte)$"
    r"|^Pod .*(protected-by|safe-to-evict|service-documents)$|Activated message"
)
"""The fields that add little to others. Only the installation shows them."""


class _Value(NamedTuple):
    at: float
    text: str


def writes_of(record: Record) -> list[str]:
    pods = _pod_names(record)
    began = record.step_ends[0]
    fields: dict[tuple[bool, str], list[_Value]] = defaultdict(list)
    for at, change in record.writes:
        for title, value in _fields_in(change, pods):
            is_first = at < began
            if is_first or not _REPETITIVE.search(title):
                text = _POD.sub(lambda word: pods.get(word[0], word[0]), _text(title, value, at))
                fields[is_first, _ARBITRARY.sub("#", title)].append(_Value(at, _ARBITRARY.sub("#", text)))
    lines = []
    for (is_first, title), values in fields.items():
        if is_first:
            lines.append(f"at first {title}: {_history(title, values, 0)}")
        else:
            lines.append(f"{title}: {_history(title, values, began)}")
    lines += [f"passes of {title}: {count} times" for title, count in record.passes.items()]
    return sorted(lines)


def _pod_names(record: Record) -> dict[str, str]:
    """Number the Pods of each workload, so that no name depends on a hash or on other workloads."""
    counts = Counter[str]()
    numbered = {}
    for pod in record.pods:
        owner = pod.stored["metadata"]["ownerReferences"][0]
        workload = owner["name"].rpartition("-")[0] if owner["kind"] == "ReplicaSet" else owner["name"]
        counts[workload] += 1
        numbered[pod.name] = f"{workload}/{counts[workload]}"
    return numbered


def _fields_in(change: Change, pods: dict[str, str]) -> Iterator[tuple[str, Any]]:
    kind = change.resource.kind
    new = change.new
    if kind == "Event":
        yield f"Event {new['regarding']['name']} {new['type']} {new['reason']} message", new["note"]
        return
    subject = f"{kind} {pods.get(change.key.name, change.key.name)}"
    if None in (change.old, new):
        yield f"{subject} {_LIFE}", "created" if new else "deleted"
    if new is None:
        return
    known = {"kind": kind, "metadata": {"name": change.key.name, "namespace": change.key.namespace or None}}
    for path, value in _changes("", change.old or known, new):
        is_token = kind == "Secret" and not path.startswith(("metadata", "type"))
        yield f"{subject} {_PREFIXES.sub('', path)}", "#" if is_token else value


def _changes(path: str, old: Any, new: Any) -> Iterator[tuple[str, Any]]:
    if old == new:
        return
    after = _members(new)
    if not after:
        yield path, new
        return
    before = _members(old)
    if after.keys() == {"value"} and before.keys() <= {"value"}:
        yield from _changes(path, before.get("value"), after["value"])
        return
    for name in before | after:
        if name not in _LEFT_OUT:
            yield from _changes(f"{path}.{name}" if path else name, before.get(name), after.get(name))


def _members(value: Any) -> dict[str, Any]:
    """Open an object, a list of objects, or the JSON of an object. Other values have no members."""
    if isinstance(value, str) and value.startswith("{"):
        with suppress(ValueError):
            return json.loads(value)
    if isinstance(value, list) and all(isinstance(each, dict) for each in value):
        for key in ("name", "type"):
            if len({each[key] for each in value if key in each}) == len(value):
                return {each[key]: {name: each[name] for name in each if name != key} for each in value}
        return {str(index): each for index, each in enumerate(value)}
    return value if isinstance(value, dict) else {}


def _text(title: str, value: Any, at: float) -> str:
    if value is None:
        return _ABSENT
    if title.endswith("postStart.exec.command"):
        value = ["PROGRAM" if "\n" in argument else argument for argument in value]
    if ".durations." in title:
        return f"{parse_duration(value):.0f} s"
    is_measured = " status." in title or isinstance(value, float)
    if is_measured and "seconds" in title.lower() and isinstance(value, int | float):
        return f"{value:.0f} s"
    text = value if value and isinstance(value, str) else json.dumps(value, sort_keys=True)
    if title.endswith("message"):
        text = _AMOUNT.sub("#", text)
    text = _UNIX_TIME.sub(lambda found: _moment(float(found[0]) - EPOCH.timestamp() - at), text)
    return " ".join(_MOMENT.sub(lambda found: _moment(moment_of(found[0]) - at), text).split())


def _moment(ahead: float) -> str:
    return f"{ahead:.0f} s ahead" if ahead > 1 else "past"


def _history(title: str, values: list[_Value], since: float) -> str:
    if _TALLIES.search(title):
        return values[-1].text
    if _TIMED.search(title):
        texts = list(_with_pauses(values, since))
    elif title.endswith("message"):
        texts = list(dict.fromkeys(" ".join(each.text.split()[:MOST_WORDS]) for each in values))
    else:
        texts = [text for text, _ in groupby(each.text for each in values)]
    if len(texts) > MOST_VALUES:
        half = MOST_VALUES // 2
        texts[half:-half] = [f"others {len(texts) - MOST_VALUES} times"]
    return " > ".join(texts)


def _with_pauses(values: list[_Value], since: float) -> Iterator[str]:
    """Give each value the time since the one before it."""
    for former, value in pairwise([_Value(since, ""), *values]):
        yield f"{value.text} after {value.at - former.at:.0f} s"

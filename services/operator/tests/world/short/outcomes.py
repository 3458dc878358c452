"""Sums up what a user sees of a story, and compares such summaries with the recorded ones.

The rules say what must never happen. An outcome also shows what has merely changed: a longer wait, another
reason, a further start, or an Event that no longer comes.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Iterable, Iterator
from math import isclose
from operator import itemgetter

from noctaya_operator.kube.objects import Object

from world import Answer
from world.machine import moment_of
from world.search.record import Broken, Record
from world.search.statuses import lasting_failures

_MEASURE = re.compile(r"(\d+) (s|times)\b")
_TOLERANCES = {"s": {"abs_tol": 15, "rel_tol": 0.02}, "times": {"abs_tol": 1, "rel_tol": 0.1}}
_USUAL_CONDITIONS = {("Degraded", "False"), ("AutoscalingReady", "True"), ("Ready", "True")}
_MADE_BY_OTHERS = {"Pod", "ReplicaSet", "EndpointSlice"}


def outcome_of(record: Record) -> list[str]:
    """Leave out the first check, which comes before the incident."""
    began = record.step_ends[0]
    requests = sorted((each for each in record.requests if each.step), key=lambda each: each.sent_at)
    parts = {"answers": [_answer(each.answer) for each in requests]}
    for name, replicas in record.replicas.items():
        seen = [(each.at, each.status) for each in record.visits if each.name == name and each.step]
        seen += [(each.at, each.service["status"]) for each in record.looks if _name(each.service) == name]
        parts[f"{name} is"] = [_status(status) for _, status in sorted(seen, key=lambda each: each[0])]
        parts[f"{name} meanwhile"] = sorted(
            {word for each in record.statuses(name, began) for word in _news(each)}
        )
        parts[f"{name} was Degraded by"] = sorted(lasting_failures(record, name))
        placed = [pod for pod in replicas if pod.node]
        parts[f"{name} used"] = [f"{len(placed)} Pods", f"a GPU for {record.gpu_seconds[name]:.0f} s"]
        parts[f"{name} reports starts"] = _counts(record.statuses(name)[-1])
    before = _names(record.visits[0].objects)
    after = _names(record.rests[-1].objects)
    parts |= {
        "downloads": [each.source.partition("@")[0] for each in record.journal.downloads if each.at > began],
        "Jobs": sorted(record.jobs),
        "Events": sorted(record.events),
        "notices": sorted(record.notices),
        "new objects": sorted(after - before),
        "deleted objects": sorted(before - after),
        "left after its deletion": sorted(_names(record.left_behind)),
    }
    return [f"{title}: {'; '.join(items)}" for title, items in parts.items() if items]


def differences(outcome: list[str], recorded: list[str]) -> Iterator[Broken]:
    new = dict(line.split(": ", 1) for line in outcome)
    old = dict(line.split(": ", 1) for line in recorded)
    for title in old | new:
        if not _is_alike(new.get(title, ""), old.get(title, "")):
            yield Broken(
                "the outcome has changed",
                None,
                "",
                f"{title}\n    was {old.get(title)}\n    is  {new.get(title)}",
            )


def _is_alike(one: str, other: str) -> bool:
    if one == other:
        return True
    if _MEASURE.sub(r"0 \2", one) != _MEASURE.sub(r"0 \2", other):
        return False
    pairs = zip(_MEASURE.findall(one), _MEASURE.findall(other), strict=True)
    return all(isclose(int(first), int(second), **_TOLERANCES[unit]) for (first, unit), (second, _) in pairs)


def _answer(answer: Answer) -> str:
    if answer.ok:
        what = f"{answer.source.partition('@')[0].rpartition('/')[2]}:{answer.image.rpartition(':')[2]}"
    else:
        what = f"{answer.status} {answer.code}".strip()
    return f"{what} in {answer.seconds:.0f} s"


def _status(status: Object) -> str:
    update = status.get("update", {})
    words = [status.get("phase"), update.get("state"), _pause(update)]
    words += [status.get("replicas", 0) > 1 and f"replicas={status['replicas']}"]
    for each in sorted(status.get("conditions", ()), key=itemgetter("type")):
        if (each["type"], each["status"]) not in _USUAL_CONDITIONS and each["reason"] != "NoKeys":
            words.append(f"{'' if each['status'] == 'True' else '!'}{each['type']}={each['reason']}")
    words += [name for name in ("failedStart", "podWait", "turn", "keep") if name in status]
    words += [status.get("repair", {}).get("state")]
    words += [f"{each['name']}={each.get('state')}" for each in status.get("variants", ())]
    return " ".join(filter(None, words))


def _pause(update: Object) -> str:
    if "retryAt" not in update:
        return ""
    return f"for {moment_of(update['retryAt']) - moment_of(update['since']):.0f} s"


def _news(status: Object) -> Iterable[str]:
    """Name the failures and the steps that a status shows."""
    found = {
        "update": status.get("update", {}).get("reason"),
        "repair": "+".join(status.get("repair", {}).get("steps", ())),
        "stop": status.get("lastStop", {}).get("state"),
        "trial": status.get("trial", {}).get("state"),
        "podWait": status.get("podWait", {}).get("cause"),
        "lastFailure": status.get("lastFailure", {}).get("cause"),
    }
    return [f"{name}={value}" for name, value in found.items() if value]


def _counts(status: Object) -> list[str]:
    """List how the starts have ended, according to the status."""
    outcomes = Counter(each.get("outcome", "open") for each in status.get("recentActivations", ()))
    return [f"{count} {outcome}" for outcome, count in sorted(outcomes.items())]


def _name(obj: Object) -> str:
    return obj["metadata"]["name"]


def _names(objects: list[Object]) -> set[str]:
    return {f"{each['kind']} {_name(each)}" for each in objects if each["kind"] not in _MADE_BY_OTHERS}

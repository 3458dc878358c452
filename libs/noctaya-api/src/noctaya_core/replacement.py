"""When a broken engine is replaced, and what the status says about it. Pure.

The sentences reach Events and clients, so they hold nothing that the engine has said.
"""

from __future__ import annotations

from datetime import datetime
from typing import Final

from noctaya_api.conditions import ObservationReason
from noctaya_api.messages.suspects import Symptom
from noctaya_api.v1alpha1.llmservice_repair import ReplacedEngine

from noctaya_core.examination import Case, Standing

FIRST_PAUSE: Final = 60.0
LONGEST_PAUSE: Final = 30 * 60.0
"""Seconds between two replacements for the same fault."""
RETURNS_WITHIN: Final = 2 * 3600.0
"""Seconds after a replacement in which another broken engine counts as the same fault."""
UNANSWERED_AFTER: Final = 5 * 60
"""Seconds without output from which a status shows a running request."""
UNANSWERED: Final = f"a request has had no output for over {UNANSWERED_AFTER // 60} minutes"
FAILED_BY_COMPARISON: Final = "gave a client only server errors while another replica answered it"
"""The cause of a replacement without a probe, in the form of `cause_of`."""


def replacements_in_a_row(last: ReplacedEngine | None, now: datetime) -> int:
    """Count the replacements that have not helped, if an engine is broken now."""
    return last.count if last is not None and _age(last, now) < RETURNS_WITHIN else 0


def turned_ready_after(last: ReplacedEngine, ready_at: float) -> bool:
    """Tell whether a replica has turned ready since a replacement. `ready_at` is Unix time.

    If such a replica breaks, the fault has returned. An older one went bad together with the replaced one.
    """
    return ready_at >= datetime.fromisoformat(last.time).timestamp()


def count_with(last: ReplacedEngine | None, *, ready_at: float) -> int:
    """Count the replacements in a row, with this replica's. Replicas that went bad together count once."""
    if last is None:
        return 1
    has_returned = turned_ready_after(last, ready_at)
    return last.count + 1 if has_returned else last.count


def pause_left(last: ReplacedEngine | None, now: datetime, *, ready_at: float) -> float:
    """Count the seconds until a broken replica may be replaced.

    The pause doubles each time that the fault returns. Replicas that went bad together have none.
    """
    if last is None or not turned_ready_after(last, ready_at):
        return 0.0
    doublings = min(last.count - 1, 16)  # a larger power could overflow
    pause = min(FIRST_PAUSE * 2.0**doublings, LONGEST_PAUSE)
    return max(0.0, pause - _age(last, now))


def reason_of(case: Case) -> ObservationReason:
    """Return the reason that a status shows for a case."""
    is_silent = case.symptom is Symptom.SILENCE
    return ObservationReason.ENGINE_SILENT if is_silent else ObservationReason.REQUESTS_FAILING


def cause_of(case: Case) -> str:
    """Say what the engine did, as the rest of a sentence that begins with its name."""
    if case.symptom is Symptom.SILENCE:
        return "did not answer a test request"
    if case.status:
        return f"answered a test request with status {case.status}"
    return "failed a test request"


def describe_case(case: Case, engine: str, *, remedy: str) -> str:
    """Say what is wrong with a running engine, and what happens next.

    Args:
        engine: the subject, such as "the engine in Pod chat-1".
        remedy: what a person can do where Noctaya may not act.
    """
    match case.standing:
        case Standing.REPORTED:
            outlook = remedy
        case Standing.BROKEN:
            outlook = "it gets no requests, and will be replaced"
        case _:
            outlook = "it gets no new requests, and is replaced if it is stuck or fails a test while idle"
    return f"{engine} runs, but {cause_of(case)}; {outlook}"


def describe_replacement(engine: str, cause: str, count: int) -> str:
    """Write `ReplacedEngine.message`. `count` includes this replacement."""
    sentence = f"{engine} was replaced because it {cause}"
    return sentence if count == 1 else f"{sentence} ({count} replacements in a row)"


def _age(last: ReplacedEngine, now: datetime) -> float:
    return (now - datetime.fromisoformat(last.time)).total_seconds()

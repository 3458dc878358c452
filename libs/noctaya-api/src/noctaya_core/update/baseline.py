"""An update must answer the test request that the last good revision answers.

A revision's *baseline* is the path of that request, and is empty if it answers none. It is remembered, so the
revision need not run when its successor is probed. A first revision gets no probe, and has `ANY_PATH` until
an update misses a request. The comparison after that rollback shows whether the update was at fault.
"""

from collections.abc import Collection

from noctaya_api.messages.probe import ANY_PATH, Finding, Outcome


def baseline_after(finding: Finding, before: str) -> str:
    """Read a revision's baseline from its probe. A client's answer and an older gateway name no path."""
    if finding.outcome in {Outcome.REFUSED, Outcome.FAILED}:
        return ""
    return finding.path or before


def baseline_for_update(baseline: str, *, has_same_task: bool, can_go_back: bool) -> str:
    """Choose what an update must answer. Without a way back, no comparison could correct a guess."""
    is_fair = has_same_task and (can_go_back or baseline != ANY_PATH)
    return baseline if is_fair else ""


def is_missed_too(missed: Collection[str], compared: Finding) -> bool:
    """Tell whether an update has only `missed` paths that the last good revision doesn't answer either."""
    return bool(missed) and baseline_after(compared, ANY_PATH) not in {ANY_PATH, *missed}

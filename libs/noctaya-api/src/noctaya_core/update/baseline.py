"""An update must answer the probe at its *baseline*: the paths where the last good revision has answered.

The evidence is remembered, so that revision need not run when its successor is probed. Its own probe counts
first, and without one its clients' answers do. An engine may answer clients and yet refuse the probe, which
the comparison after the rollback then shows.
"""

from collections.abc import Collection

from noctaya_api.messages.probe import Finding, Outcome


def probed_path(finding: Finding, before: str | None = None) -> str | None:
    """Read where a revision answers the probe: empty for nowhere, and `before` if the finding doesn't say."""
    if finding.outcome in {Outcome.REFUSED, Outcome.FAILED}:
        return ""
    return finding.path or before


def baseline_for_update(
    probed: str | None, client_paths: Collection[str], *, has_same_task: bool, can_go_back: bool
) -> tuple[str, ...]:
    """Choose the paths that an update must not lose. Those of clients need a way back for the comparison."""
    if not has_same_task:
        return ()
    if probed is not None:
        return (probed,) if probed else ()
    return tuple(sorted(client_paths)) if can_go_back else ()


def is_missed_too(missed: str, compared: Finding) -> bool:
    """Tell whether the last good revision doesn't answer the probe either where an update has `missed` it."""
    return bool(missed) and probed_path(compared) not in {None, missed}

"""What a run that is stopping still waits for, and how it says so. Pure."""

from collections.abc import Sequence
from typing import Final

from noctaya_cli.local.report.status import ServiceStatus
from noctaya_cli.text.amounts import duration_text

NO_MORE_STARTS: Final = "noctaya run is stopping, and starts no more models"


def may_still_answer(status: ServiceStatus) -> bool:
    """Tell whether a model's requests are worth the wait: its engine is ready, or loads without a failure."""
    if status.ready:
        return True
    return bool(status.load_seconds) and status.failure is None and status.trouble is None


def describe_ending(statuses: Sequence[ServiceStatus], *, seconds: float) -> str:
    """Say what may keep the run for up to `seconds`, and how to end that."""
    starting = [each.plan.name for each in statuses if may_still_answer(each) and not each.ready]
    awaited = ["running answers"] if any(each.ready for each in statuses) else []
    if starting:
        awaited.append(f"requests that wait for the start of {', '.join(starting)}")
    if not awaited:
        return "stopping"
    return (
        f"stopping: {' and '.join(awaited)} get up to {duration_text(seconds)}; "
        "Ctrl-C again ends them at once"
    )

"""The time limits after which the command goes on without an answer, and that a busy machine exceeds."""

from collections.abc import Callable
from importlib import import_module

from .waiting import WAIT_SECONDS

LIMITS = (
    "noctaya_service.usage.database.LOCK_TIMEOUT",
    "noctaya_cli.doctor.machine_checks.SOURCE_WAIT",
    "noctaya_cli.cluster.pod_port.PROXY_TIMEOUT",
    "noctaya_cli.commands.completion.CLUSTER_TIMEOUT",
    "noctaya_cli.control.file.following.TIMEOUT",
    "noctaya_cli.local.start.device_watch.TIMEOUT",
    "noctaya_cli.local.gateway.launcher.IMPORT_TIMEOUT",
    "noctaya_cli.local.gateway.process.TIMEOUT",
    "noctaya_cli.local.observe.gateway_watch.ANSWER_CHECK",
    "noctaya_cli.local.given.lineup.EDIT_WAIT",
    "noctaya_cli.local.start.preparation.START_WAIT",
    "noctaya_cli.machine.answers.TIMEOUT",
    "noctaya_cli.models.on_disk.mounts.BRIEF_SECONDS",
    "noctaya_cli.models.on_disk.mounts.PLAN_SECONDS",
    "noctaya_cli.check.standby.swaps.NEWS_TIMEOUT",
)


def lift_limits(set_attribute: Callable[[object, str, float], None] = setattr) -> None:
    """Make each limit as long as a test's wait. A test that wants a limit to run out sets a short value."""
    for limit in LIMITS:
        module, _, name = limit.rpartition(".")
        set_attribute(import_module(module), name, WAIT_SECONDS)

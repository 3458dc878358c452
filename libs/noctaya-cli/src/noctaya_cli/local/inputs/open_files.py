"""The limit of open files of a run, which its gateway and its engines inherit."""

import contextlib
import resource
from typing import Final

from noctaya_cli.errors import OptionError

OPEN_FILES: Final = 10_240
"""The limit that a run asks for. Linux starts with 1,024 and macOS with 256, and macOS allows no more."""
SPARE_FILES: Final = 128
"""The fewest that the models' ports must leave to the gateway. A request takes two."""


def allow_open_files() -> None:
    """Raise a low limit for this process and its children, as far as the hard limit allows."""
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    if 0 <= soft < OPEN_FILES:
        wanted = OPEN_FILES if hard == resource.RLIM_INFINITY else min(OPEN_FILES, hard)
        with contextlib.suppress(OSError, ValueError):
            resource.setrlimit(resource.RLIMIT_NOFILE, (wanted, hard))


def check_open_files(models: int) -> None:
    """Raise OptionError if the hard limit is too low for so many models, each of which has a port."""
    limit = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    if limit != resource.RLIM_INFINITY and limit < (needed := models + SPARE_FILES):
        raise OptionError(
            f"this run needs {needed:,} open files, one for each model and {SPARE_FILES} more, and may have "
            f"only {limit:,}. Serve fewer models, or raise the hard limit (`ulimit -Hn`) to {OPEN_FILES} and "
            "start the run again: LimitNOFILE in a systemd unit, --ulimit nofile for a container, or nofile "
            "in /etc/security/limits.conf"
        )

"""The error of both commands, and their exit codes."""

import sys
from collections.abc import Callable

from noctaya_cluster import ClusterError
from noctaya_engine import EngineError
from noctaya_parts import BuildError


class ReleaseError(Exception):
    """The message names the cause and the remedy."""


def exit_code(command: str, run: Callable[[], None]) -> int:
    try:
        run()
    except (ReleaseError, EngineError, ClusterError, BuildError) as error:
        print(f"{command}: {error}", file=sys.stderr)
        return 1
    except KeyboardInterrupt:
        return 130
    return 0

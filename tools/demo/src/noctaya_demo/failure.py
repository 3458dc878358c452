"""What a failed demo says and keeps, before it removes what it has made."""

import sys
import tempfile
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path

from noctaya_parts.commands import ToolError, run


@contextmanager
def explained(keep_logs: Callable[[Path], str]) -> Iterator[None]:
    """If the block fails, let `keep_logs` fill a lasting folder, and add its text to the error's notes."""
    try:
        yield
    except Exception as error:
        folder = Path(tempfile.mkdtemp(prefix="noctaya-failed-demo-"))
        error.add_note(keep_logs(folder))
        error.add_note(f"The logs are in {folder}")
        raise


def explain(service: str, place: Sequence[str]) -> str:
    """Return what `noctaya explain` prints. `place` has the options that name the run or the cluster."""
    try:
        return run(sys.executable, "-m", "noctaya_cli", "explain", service, *place, timeout=120)
    except ToolError as error:  # the service has a problem, or doesn't exist yet
        return error.output


def describe(error: BaseException) -> str:
    """Return an error with its notes. If it came while cleaning up after another, that one comes first."""
    parts = [str(error), *getattr(error, "__notes__", ())]
    if earlier := _explained_before(error):
        parts.insert(0, describe(earlier))
    return "\n\n".join(part.strip() for part in parts if part.strip())


def _explained_before(error: BaseException) -> BaseException | None:
    earlier = error.__context__
    while earlier is not None and not hasattr(earlier, "__notes__"):
        earlier = earlier.__context__
    return earlier

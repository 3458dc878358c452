"""`python -m noctaya_cli`, the same as `noctaya`."""

import atexit
import gc
import sys

import noctaya_api

import noctaya_cli
from noctaya_cli.installer import installer

DISTRIBUTIONS = ("noctaya", "noctaya-api", "noctaya-cli", "noctaya-gateway", "noctaya-prewarm")
"""Those that bring these packages."""
SHORT_LIVED = ("list", "ls", "ps", "status", "explain", "wake", "pin", "unpin", "stop", "sleep")
"""Commands whose CPU time is nearly all start-up."""
SHORT_LIVED_GC_THRESHOLD = 500_000
"""More objects than their imports make, so that only a long wait leads to a collection."""
THREAD_SAFE_PYDANTIC = (2, 14)
"""From this version on, it is known to be safe that two threads use a deferred model for the first time."""
GC_THRESHOLDS = (20_000, 5, 5)
"""With Python's defaults, the collector walks the imported modules again and again during the start."""


def main() -> None:
    """Run the command, unless another version of the library lies in its place."""
    own, library = noctaya_cli.__version__, noctaya_api.__version__
    if own != library:
        sys.exit(
            f"error: {sys.prefix} has noctaya_cli {own} and noctaya_api {library}, which don't go together. "
            f"Remove all of them, then install noctaya again: {installer('uninstall', *DISTRIBUTIONS)}"
        )
    command = sys.argv[1] if len(sys.argv) > 1 else ""
    gc.set_threshold(*GC_THRESHOLDS)
    if command in SHORT_LIVED:
        gc.set_threshold(SHORT_LIVED_GC_THRESHOLD)
        defer_schemas()
    if command == "run":
        gc.disable()  # until `resume_collector`, since nearly all that its start makes stays
    atexit.register(gc.freeze)  # or Python would collect all modules at its exit
    from noctaya_cli.commands.output import exit_on_full_disk  # noqa: PLC0415 - fails on a mixture
    from noctaya_cli.main import app  # noqa: PLC0415 - fails on a mixture

    # Typer builds a validator for each option of each command that it knows.
    known = {each.name: each for each in app.registered_commands}
    if command in known and command != "service":  # which parses the options of `run`
        app.registered_commands, app.registered_groups = [known[command]], []
    with exit_on_full_disk():
        app()


def defer_schemas() -> None:
    """Build each pydantic model's schema at its first use. A command imports many models and uses few.

    This is no setting of the models themselves, since a server would then build them during a request.
    """
    import pydantic  # noqa: PLC0415 - `--help` does without it

    major, minor, *_ = pydantic.VERSION.split(".")
    pydantic.BaseModel.model_config["defer_build"] = (int(major), int(minor)) >= THREAD_SAFE_PYDANTIC


if __name__ == "__main__":
    main()

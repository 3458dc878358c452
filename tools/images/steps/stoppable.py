"""Rewrites the commands that pip installed, so that an early SIGTERM ends them as process 1 too.

    stoppable.py COMMAND...

Linux drops a signal for which process 1 has no handler, and a service installs its own only after its
imports. But a blocked signal is kept. So `env` blocks SIGTERM before Python starts, and the command's first
lines install a handler and unblock it. An init in ENTRYPOINT would not do: a Pod's `command` replaces it.
"""

import sys
from pathlib import Path

HEAD = """\
#!/usr/bin/env -S --block-signal=TERM {python}
import os
import signal

if os.getpid() == 1:
    signal.signal(signal.SIGTERM, lambda number, _frame: os._exit(128 + number))
signal.pthread_sigmask(signal.SIG_UNBLOCK, [signal.SIGTERM])

"""


def main(commands: list[Path]) -> None:
    """Replace the first line of each command."""
    for command in commands:
        shebang, _, body = command.read_text().partition("\n")
        command.write_text(HEAD.format(python=shebang.removeprefix("#!")) + body)


if __name__ == "__main__":
    main([Path(name) for name in sys.argv[1:]])

"""A `noctaya run` and a `noctaya ui` for it, whose state is in a folder of their own."""

import os
import sys
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from pathlib import Path

from noctaya_kit import Child, json_lines, until
from noctaya_kit.child import START_SECONDS
from noctaya_kit.page import page_address


@dataclass(frozen=True)
class Served:
    run: Child
    ui: Child
    gateway: str
    """The base URL of all models."""
    page: str
    """The page's address, with its token."""


@contextmanager
def served(folder: Path, arguments: Sequence[str]) -> Iterator[Served]:
    """`arguments` are those of `noctaya run`."""
    events = folder / "events.jsonl"
    path = os.pathsep.join([str(Path(sys.executable).parent), *os.get_exec_path()])

    with ExitStack() as stack:

        def start(command: str, *options: str) -> Child:
            argv = [sys.executable, "-m", "noctaya_cli", command, *options]
            env = {"XDG_STATE_HOME": str(folder), "PATH": path}
            child = Child(f"noctaya {command}", argv, log=folder / f"{command}.log", env=env)
            stack.callback(child.stop, grace=60)
            return child

        run, ui = start("run", *arguments, "--port=0", f"--events={events}"), start("ui", "--local")

        def gateway() -> str:
            run.check_running()
            return next(
                (each["url"] for each in json_lines(events) if each["event"] == "service_started"), ""
            )

        address = until(gateway, within=START_SECONDS, what="noctaya run serves", seen=run.last_words)
        yield Served(run, ui, address, page_address(ui))

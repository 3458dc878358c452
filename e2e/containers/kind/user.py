"""A new user's terminal, in a fresh clone of the last commit."""

import os
import re
import shutil
import signal
import tempfile
import time
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from typing import Final

from noctaya_cluster.choice import STATE
from noctaya_kit import Child, ChildFailed, free_ports, until
from noctaya_pages.commands import REPOSITORY, Example, examples_in, fences
from noctaya_pages.output import missing_lines
from noctaya_parts import ensure
from noctaya_parts.commands import run

SECONDS: Final = 2400
"""For one command. The slowest builds all images."""
LAG: Final = 600
"""Seconds until a report must show what the page shows, such as the end of a download."""
REPORTS: Final = ("kubectl get ", "noctaya doctor", "noctaya status", "noctaya explain ")
"""These commands change nothing. They are repeated, because the tests type faster than a reader."""


class User:
    """Has Docker, kind, kubectl and Helm, and an empty cache. `prefix` comes before each command."""

    def __init__(self, home: Path, env: Mapping[str, str], prefix: Sequence[str] = ()) -> None:
        self.home = home
        self.clone = home / "noctaya"
        (self.port,) = free_ports(1)
        """Stands for the pages' port 8080."""
        self.env = {
            **env,
            "PATH": f"{home}/bin:{home}/venv/bin:{env['PATH']}",
            "XDG_CACHE_HOME": f"{home}/.cache",
            "KUBECONFIG": f"{home}/cluster/kubeconfig",
            STATE: f"{home}/cluster",
            "NOCTAYA_KIND_WORKERS": os.environ.get("NOCTAYA_KIND_WORKERS", "0"),
            "TMPDIR": str(home),
            "PYTHONUNBUFFERED": "1",
            "COLUMNS": "120",
        }
        self._prefix = prefix
        (home / "bin").mkdir(parents=True)
        for name, program in ensure("kind", "kubectl", "helm").items():
            shutil.copy(program, home / "bin" / name)
        # With hard links, giving the clone to another user would change the repository's own files.
        run("git", "clone", "--no-hardlinks", REPOSITORY, self.clone)

    @contextmanager
    def terminal(self, command: str) -> Iterator[Child]:
        """Run a command during the block, and then press Ctrl-C."""
        command = re.sub(r"(127\.0\.0\.1:| )8080\b", rf"\g<1>{self.port}", command)
        script = f'cd "$0" && {command}'
        argv = [*self._prefix, "bash", "-o", "pipefail", "-c", script, str(self.clone)]
        started = time.monotonic()
        with tempfile.NamedTemporaryFile(dir=self.home, suffix=".log", delete=False) as log:
            child = Child(command, argv, log=Path(log.name), env=dict.fromkeys(os.environ) | self.env)
        try:
            yield child
        finally:
            if child.running:
                os.killpg(child.pid, signal.SIGINT)
                with suppress(ChildFailed):
                    child.wait(LAG)
                child.kill()
            print(f"$ {command}    ({time.monotonic() - started:.0f} s)\n{child.output()}", flush=True)

    def run(self, command: str, *, code: int = 0) -> str:
        """Check a command's exit code, and return its output."""
        with self.terminal(command) as child:
            assert child.wait(SECONDS) == code, f"{command}\n{child.last_words(40)}"
        return child.output()

    def follow(self, examples: Iterable[Example]) -> str:
        """Run a page's commands in their order, and return all their output."""
        printed = []
        with ExitStack() as terminals:
            for example in examples:
                if example.command.startswith("kubectl port-forward "):
                    await_output(terminals.enter_context(self.terminal(example.command)), "Forwarding from")
                elif example.command.startswith(REPORTS):
                    printed.append(self.await_report(example))
                else:
                    printed.append(self.run(example.command))
        return "\n".join(printed)

    def await_report(self, example: Example) -> str:
        """Repeat a command until it prints the lines that the page shows."""
        shown = re.sub(r"most of it: .*", "most of it: …", example.shown)  # a start's longest phase varies

        def agreeing() -> str:
            printed = self.run(example.command)
            assert not (missing := missing_lines(shown, printed)), f"it lacks {missing}"
            return printed

        return until(agreeing, within=LAG, every=5, what=example.command)


def await_output(child: Child, text: str) -> None:
    def has_printed() -> bool:
        child.check_running()
        return text in child.output()

    until(has_printed, within=SECONDS, every=0.5, what=f"{child.name} prints {text!r}")


def examples_of(page: str, *, cluster: bool | None = None) -> list[Example]:
    """List a page's commands. `cluster` keeps those inside, or outside, the sections with that word."""
    return [example for block in fences(page, cluster=cluster) for example in examples_in(block)]

"""Runs the tests and prints a table of the results. Without arguments, runs the quick ones."""

import argparse
import asyncio
import itertools
import json
import os
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import IO, NamedTuple

from .outcome import Outcome, closing_line, slowest_tests, table
from .plan import ALL, BUILDS, GROUPS, PARTS, RELEASE, VERDICT, Step, builds_for

KEEPER = (sys.executable, "-m", "noctaya_test_runner.keeper")
PROGRESS_SECONDS = 30
DURATIONS = Path(".tox/durations.txt")


class Exit(NamedTuple):
    code: int
    seconds: float
    cpu_seconds: float


class Run:
    """Runs steps in order, also after a failure. Builds and `beside` steps queue up in the background."""

    def __init__(self, folder: Path) -> None:
        self.outcomes: list[Outcome] = []
        self._folder = folder
        self._started = time.monotonic()
        self._processes: list[subprocess.Popen[bytes]] = []
        self._background: dict[str, asyncio.Task[Exit]] = {}
        self._queue = asyncio.Semaphore(1)
        self._foreground = asyncio.Lock()
        """Held by each step of the foreground, and by an `exclusive` step until it shares the cores."""

    def table(self) -> str:
        return table(self.outcomes, time.monotonic() - self._started)

    async def run(self, steps: Sequence[Step]) -> None:
        for number in (signal.SIGINT, signal.SIGTERM):
            asyncio.get_running_loop().add_signal_handler(number, self._stop, number, asyncio.current_task())
        beside = [step for step in steps if step.beside and len(steps) > 1]
        jobs = {name: BUILDS[name] for name in builds_for(steps)} | {step.name: step.tox for step in beside}
        nice = 0 if beside else 15  # builds yield the CPU, unless the longest step waits for them
        exclusive = {step.name for step in beside if step.exclusive}
        for name, argv in jobs.items():
            job = self._enqueue(name, argv, nice, exclusive=name in exclusive)
            self._background[name] = asyncio.create_task(job)
        for step in sorted(steps, key=lambda step: step in beside):
            if step in beside[:1] and all(self._background[name].done() for name in builds_for(steps)):
                async with self._foreground:
                    self._queue.release()  # the foreground has ended, so its core is free for the queue
            if step in beside:
                ended = await self._wait_for(step.name)
                print(f"\n› {step.command}\n{self._output(step.name)}", flush=True)
            else:
                if step.after:  # if the build failed, the step tries it again and reports the error
                    await self._wait_for(step.after)
                async with self._foreground:
                    print(f"\n› {step.command}", flush=True)
                    ended = await self._execute(step.name, step.tox)
            record = self._folder / f"{step.name}.json"
            tests = json.loads(record.read_text()) if record.exists() else {}
            self.outcomes.append(Outcome(step, **ended._asdict(), **tests))

    def _stop(self, number: int, main: asyncio.Task[None] | None) -> None:
        if number == signal.SIGTERM or not sys.stdin.isatty():  # a terminal sends Ctrl-C to all of them
            for process in self._processes:
                process.terminate()
        for task in filter(None, (main, *self._background.values())):
            task.cancel()

    async def _execute(
        self, name: str, argv: Sequence[str], nice: int = 0, log: IO[str] | None = None
    ) -> Exit:
        started = time.monotonic()
        command = ["nice", "-n", str(nice), *KEEPER, sys.executable, *argv]
        env = os.environ | {"PYTHONUNBUFFERED": "1", "NOCTAYA_TEST_RECORD": f"{self._folder / name}.json"}
        stdin = subprocess.DEVNULL if log else None
        process = subprocess.Popen(command, stdin=stdin, stdout=log, stderr=log, env=env)  # noqa: ASYNC220
        self._processes.append(process)
        # asyncio.run joins this thread, so a cancelled run also waits until the command has cleaned up.
        _, status, usage = await asyncio.to_thread(os.wait4, process.pid, 0)
        process.returncode = os.waitstatus_to_exitcode(status)
        return Exit(process.returncode, time.monotonic() - started, usage.ru_utime + usage.ru_stime)

    async def _enqueue(self, name: str, argv: Sequence[str], nice: int, *, exclusive: bool) -> Exit:
        with (self._folder / f"{name}.log").open("w") as log:
            async with self._queue:
                if not exclusive:
                    return await self._execute(name, argv, nice, log)
                async with self._foreground:
                    print(f"\n› {name} needs all cores; the other parts wait", flush=True)
                    task = asyncio.create_task(self._execute(name, argv, nice, log))
                    await self._watch(name, task, until=(self._folder / f"{name}.shared").exists)
                return await task

    async def _wait_for(self, name: str) -> Exit:
        task = self._background[name]
        if not task.done():
            print(f"\nso far:\n{self.table()}\n", flush=True)
        await self._watch(name, task)
        return task.result()

    async def _watch(
        self, name: str, task: asyncio.Task[Exit], until: Callable[[], bool] = lambda: False
    ) -> None:
        """Print a background job's last line now and then, until it ends or `until()` is true."""
        for seconds in itertools.count(1):
            await asyncio.wait([task], timeout=1)
            if task.done() or until():
                return
            if seconds % PROGRESS_SECONDS == 0:
                last_line = self._output(name).rstrip().rpartition("\n")[2] or "queued"
                print(f"  waiting for {name}, {seconds} s: {last_line}", flush=True)

    def _output(self, name: str) -> str:
        return (self._folder / f"{name}.log").read_text(errors="replace")


def chosen(argv: Sequence[str]) -> Sequence[Step]:
    parser = argparse.ArgumentParser(prog="./dev test", description=__doc__)
    parser.add_argument("--all", action="store_true", help="all parts, as CI runs them")
    parser.add_argument("--release", action="store_true", help="also the tests that only a release needs")
    parser.add_argument("--group", choices=GROUPS, help="one of the groups that make up --release")
    parser.add_argument("parts", nargs="*", metavar="PART", help=f"one of {', '.join(PARTS)}")
    options = parser.parse_args(argv)
    if unknown := [name for name in options.parts if name not in PARTS]:
        parser.error(f"there is no part {', '.join(unknown)}; there are {', '.join(PARTS)}")
    if options.group and (options.parts or options.all):
        parser.error("--group chooses the parts itself; give it without --all and PART")
    if options.release or options.group:
        os.environ["NOCTAYA_TEST_RELEASE"] = "1"
    if options.group:
        return GROUPS[options.group]
    if options.all or (options.release and not options.parts):
        return RELEASE if options.release else ALL
    return list(dict.fromkeys(PARTS[name] for name in options.parts)) or VERDICT


def main(steps: Sequence[Step]) -> int:
    folder = tempfile.mkdtemp(prefix="noctaya-test-")
    run = Run(Path(folder))
    cleaner = ["sh", "-c", 'read _; rm -rf "$0"', folder]  # its input closes even if we are killed
    with subprocess.Popen(cleaner, stdin=subprocess.PIPE, start_new_session=True):
        try:
            asyncio.run(run.run(steps))
        except asyncio.CancelledError:
            print("interrupted", file=sys.stderr)
            return 130
        finally:
            DURATIONS.parent.mkdir(exist_ok=True)
            DURATIONS.write_text(slowest_tests(run.outcomes, limit=None), encoding="utf-8")
            print(f"\nthe slowest tests; {DURATIONS} has all:\n{slowest_tests(run.outcomes)}", end="")
            print(f"\n{run.table()}\n{closing_line(run.outcomes)}", flush=True)
    return 1 if any(outcome.code for outcome in run.outcomes) else 0


if __name__ == "__main__":
    sys.exit(main(chosen(sys.argv[1:])))

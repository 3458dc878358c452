"""Run the benchmark. Exit code 1: a target was missed. Exit code 2, only in CI: a measure could not run."""

from __future__ import annotations

import argparse
import os
import pkgutil
import platform
import resource
import subprocess
import sys
import tempfile
import time
import traceback
from collections.abc import Sequence
from contextlib import ExitStack, suppress
from itertools import groupby
from pathlib import Path
from typing import Final

import uvloop

from . import page
from .another import Another
from .busy.traffic import read_trace
from .busy.workloads import USUAL_ROWS, parse_rows
from .finding import Finding
from .lab import Lab, describe_python, say
from .peers import REPOSITORY
from .rates import read_rates
from .sessions import read_sessions

MEASURES: Final = {
    "C1": "cold_starts:measure",
    "C2": "turns:measure",
    "C3": "cluster_swaps:measure",
    "C4": "turns:under_dra",
    "C5": "turns:warm_yield",
    "C6": "new_nodes:measure",
    "C7": "updates:measure",
    "C8": "emptied_cache:measure",
    "C9": "cluster_adapters:measure",
    "S1": "swaps:measure",
    "S2": "standby:swap",
    "S3": "standby:rest",
    "S4": "together:measure",
    "S5": "days:measure",
    "S6": "many_models:start",
    "S7": "many_models:add",
    "S8": "weeks:measure",
    "S9": "busy_week:measure",
    "I1": "idle:runs",
    "I2": "idle:gateways",
    "Q1": "command_start:measure",
    "F1": "read_ahead:vllm",
    "F2": "read_ahead:llama_server",
    "A1": "agent_sessions:measure",
    "A2": "long_conversation:measure",
    "L1": "adapters:new_adapter",
    "L2": "adapters:wake",
    "L3": "adapters:eight_at_once",
    "P1": "json_requests:cost",
    "P2": "event_streams:cost",
    "P3": "json_requests:latency",
    "P4": "cold_requests:held_streams",
    "P5": "cold_requests:start_memory",
    "P6": "json_requests:endurance",
    "P7": "bad_clients:measure",
    "P8": "event_streams:growth",
    "P9": "cold_requests:wake_latency",
    "P10": "aggregate_scaler:measure",
    "P11": "json_requests:routed_cost",
    "P12": "many_services:picture",
    "P13": "many_services:sleeping",
    "P15": "conversations:measure",
    "P16": "fallbacks:first_token_added",
    "P17": "variants:cost",
    "B1": "busy_models:two_teams",
    "B2": "busy_models:batch_alone",
    "B3": "busy_models:backlog",
    "B4": "replica_choice:trace",
    "B5": "replica_choice:shared_prompts",
    "B6": "workloads:measure",
    "B7": "real_engines:llama_server",
    "B8": "real_engines:vllm",
    "B9": "llama_slots:measure",
    "B10": "real_engines:older_llama_server",
    "R1": "recovery:measure",
    "K1": "sleepers:measure",
    "K2": "keda_writes:measure",
    "N1": "rented_nodes:measure",
    "N2": "copies:measure",
    "O1": "operator_scale:measure",
    "O2": "operator_scale:measure_burst",
    "O3": "updates:measure_sleepers",
    "O4": "updates:measure_failures",
    "D1": "downloads:measure",
}
SUBJECTS: Final[dict[str, str | tuple[str, ...]]] = {
    "gateway": "P",
    "busy": "B",
    "agents": "A",
    "disk": "F",
    "adapters": "L",
    "command": "Q",
    "idle": "I",
    "recovery": "R",
    "keda": "K",
    "nodes": "N",
    "copies": "N2",
    "operator": "O",
    "prewarm": "D",
    "cluster": "C",
    "cold": "C1",
    "swap": ("S1", "S2", "S3", "C3"),
    "together": "S4",
    "day": ("S5", "S8", "S9"),
    "many": ("S6", "S7"),
    "updates": ("C7", "O3", "O4"),
    "all": "",
}
"""How the names of a subject's measures begin."""
TRACE_READERS: Final = {"B4": read_trace, "S9": read_rates, "A1": read_sessions}
"""The measures that need `--trace`."""


def main(argv: Sequence[str] | None = None) -> int:
    options = parse_arguments(argv)
    hard = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (hard, hard))
    findings: dict[str, Finding | None] = {}
    for _, names in groupby(options.only, lambda name: name[0]):
        try:
            with ExitStack() as shared:
                findings |= {name: run(name, options, shared) for name in names}
        except Exception:  # noqa: BLE001  the other measures still run
            say(f"Could not clean up:\n{traceback.format_exc()}")
    if failed := [name for name, finding in findings.items() if finding is None]:
        say(f"Repeat what failed with --only {','.join(failed)}")
    return exit_code(list(findings.values()))


def parse_arguments(argv: Sequence[str] | None) -> argparse.Namespace:
    """Refuses at once what would make the run fail later."""
    parser = argparse.ArgumentParser(prog="noctaya_bench", description=__doc__)
    parser.add_argument(
        "subject",
        nargs="?",
        choices=tuple(SUBJECTS),
        help="default: all but adapters, agents, busy, cluster, disk and nodes",
    )
    parser.add_argument("--quick", action="store_true", help="shorter and fewer rounds")
    parser.add_argument("--only", type=measure_names, metavar="P1,P2", help="instead of a subject")
    parser.add_argument("--write", type=Path, metavar="FILE", help="replace these measures' results there")
    parser.add_argument("--python", default=sys.executable, metavar="PATH", help="runs gateway and operator")
    parser.add_argument(
        "--baseline", default="", metavar="COMMIT", help="P1, P2, P11, P15, Q1, I1, I2 compare with it"
    )
    parser.add_argument(
        "--trace", type=Path, metavar="FILE", help="real traffic: Mooncake's format for B4, CSV for S9 or A1"
    )
    parser.add_argument(
        "--rows", default=USUAL_ROWS, metavar="WORKLOAD@ENGINE,...", help="of B6; a missing half means all"
    )
    parser.add_argument("--jobs", type=int, default=3, metavar="N", help="rows of B6 at once; default: 3")
    other = parser.add_argument_group("another system, for `cold` on the cluster or for `swap`")
    other.add_argument("--url", help="where it takes chat completions")
    other.add_argument(
        "--deployment", default="", metavar="NAMESPACE/NAME", help="for `cold`: what it scales to zero"
    )
    other.add_argument("--host", default="", help="Host header by which it finds the model")
    options = parser.parse_args(argv)
    compares = options.url or options.deployment
    if compares and not (options.url and options.subject == ("cold" if options.deployment else "swap")):
        parser.error("another system takes the subject cold, --url and --deployment, or swap and --url")
    if options.jobs < 1:
        parser.error("--jobs must be at least 1")
    if options.only and options.subject:
        parser.error("either a subject or --only")
    if options.only and (untraced := without_trace(options.only, options.trace)):
        parser.error(f"{untraced[0]} needs --trace FILE in its own format")
    if not options.only:
        # A cluster takes root, minutes and memory, so it is not the default.
        prefix = SUBJECTS[options.subject] if options.subject else ("S", "I", "Q", "P", "K", "O", "D")
        options.only = [name for name in MEASURES if name.startswith(prefix)]
        for name in without_trace(options.only, options.trace):
            say(f"{name} is left out, since it needs --trace FILE in its own format")
            options.only.remove(name)
        if options.url and options.subject == "swap":  # the others have nothing to compare
            options.only = ["S1"]
    try:
        options.rows = parse_rows(options.rows)
        options.another = Another(options.url, options.deployment, options.host) if compares else None
        for name in TRACE_READERS.keys() & options.only:
            TRACE_READERS[name](options.trace)
        for name in options.only if options.write else ():
            page.find_section(options.write.read_text(), name)
        commit = ["git", "rev-parse", "--quiet", "--verify", f"{options.baseline}^{{commit}}"]
        if options.baseline and subprocess.call(commit, cwd=REPOSITORY, stdout=subprocess.DEVNULL):
            parser.error(f"--baseline {options.baseline}: this repository has no such commit")
        minor = platform.python_version().rpartition(".")[0]
        if not describe_python(options.python).startswith(f"{minor}."):
            parser.error(f"--python must be a Python {minor}, like the one that has the packages")
    except (OSError, ValueError, subprocess.CalledProcessError) as error:
        parser.error(str(error))
    return options


def without_trace(names: Sequence[str], trace: Path | None) -> list[str]:
    """List the measures that lack their trace. If several want the file, its format decides."""
    wanting = [name for name in TRACE_READERS if name in names]
    if trace is None:
        return wanting
    if len(wanting) < 2:
        return []
    return [name for name in wanting if name != reader_of(trace)]


def reader_of(trace: Path) -> str:
    """Name the measure whose format a trace has. That measure reports a file that can't be read."""
    if trace.suffix.lower() != ".csv":
        return "B4"
    with suppress(OSError), trace.open("rb") as file:
        if b"same_tokens" in file.readline():
            return "A1"
    return "S9"


def measure_names(text: str) -> list[str]:
    names = [name.strip().upper() for name in text.split(",")]
    if unknown := [name for name in names if name not in MEASURES]:
        raise argparse.ArgumentTypeError(f"there is no {', '.join(unknown)}; there are {', '.join(MEASURES)}")
    return names


def run(name: str, options: argparse.Namespace, shared: ExitStack) -> Finding | None:
    """Run a measure and report its results. Returns None if it fails."""
    say(f"{name} ...")
    begun = time.monotonic()
    try:
        with tempfile.TemporaryDirectory(prefix="noctaya-bench-") as folder, ExitStack() as stack:
            chosen = options.quick, options.another, options.python, options.baseline, options.trace
            lab = Lab(Path(folder), stack, shared, *chosen, options.rows, options.jobs)
            if coroutine := pkgutil.resolve_name(f"noctaya_bench.measures.{MEASURES[name]}")(lab):
                uvloop.run(coroutine)
            # Before the processes are stopped: a failure of that must not lose the results.
            print(f"### {name}\n\n{lab.finding.markdown()}\n*{lab.conditions()}*\n", flush=True)
            if options.write:
                page.write(options.write, name, lab.finding, lab.conditions(), MEASURES)
    except Exception:  # noqa: BLE001  the other measures still run
        say(f"{name} failed:\n{traceback.format_exc()}")
        return None
    say(f"{name} took {time.monotonic() - begun:.0f} s")
    return lab.finding


def exit_code(findings: Sequence[Finding | None]) -> int:
    if any(finding.missed for finding in findings if finding):
        return 1
    return 2 if None in findings and os.environ.get("CI", "").lower() == "true" else 0


if __name__ == "__main__":
    sys.exit(main())

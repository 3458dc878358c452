"""`python -m noctaya_bench`: run measures, print what they found, exit 0 when every promise was reached.

Exit 1: a promise was missed. Exit 2: a measure could not be carried out, and this is CI.
"""

from __future__ import annotations

import argparse
import os
import platform
import resource
import subprocess
import sys
import tempfile
import time
import traceback
from collections.abc import Callable, Coroutine, Sequence
from pathlib import Path
from typing import Final

import uvloop

from .another import Another
from .finding import Finding, conditions, figures, find_section, not_measured, write
from .lab import Lab, describe_python, say
from .measures import (
    aggregate_scaler,
    bad_clients,
    cold_requests,
    cold_starts,
    downloads,
    event_streams,
    json_requests,
    many_services,
    operator_scale,
    start_memory,
    turns,
)

MEASURES: Final[dict[str, Callable[[Lab], Finding | Coroutine[None, None, Finding]]]] = {
    "P1": json_requests.cost,
    "P2": event_streams.cost,
    "P3": json_requests.latency,
    "P4": cold_requests.held_streams,
    "P5": start_memory.measure,
    "P6": json_requests.endurance,
    "P7": bad_clients.measure,
    "P8": event_streams.growth,
    "P9": cold_requests.wake_latency,
    "P10": aggregate_scaler.measure,
    "P11": json_requests.routed_cost,
    "P12": many_services.picture,
    "P13": many_services.sleeping,
    "O1": operator_scale.measure,
    "O2": operator_scale.measure_burst,
    "D1": downloads.measure,
    "C1": cold_starts.measure,
    "C2": turns.measure,
}
SUBJECTS: Final = {"gateway": "P", "operator": "O", "prewarm": "D", "cluster": "C", "cold": "C1"}
"""How the names of a subject's measures begin."""


def main(argv: Sequence[str] | None = None) -> int:
    options = parse_arguments(argv)
    hard = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (hard, hard))
    findings = []
    with tempfile.TemporaryDirectory(prefix="noctaya-bench-") as folder:
        for name in options.only:
            say(f"{name} ...")
            findings.append(run(name, Path(folder) / name, options))
            print(f"\n{figures(findings[-1])}\n")
            print(f"{conditions(findings[-1], machine(), quick=options.quick)}\n", flush=True)
            if options.write is not None:
                write(options.write, findings[-1], machine(), quick=options.quick)
    for finding in findings:
        for verdict in finding.verdicts:
            print(f"{finding.measure:<4} {verdict.word:<12} {verdict.promise}: {verdict.measured}")
    print(f"took {sum(finding.seconds for finding in findings):.0f} s")
    return exit_code(findings)


def parse_arguments(argv: Sequence[str] | None) -> argparse.Namespace:
    """Exits for what would make the run fail later."""
    parser = argparse.ArgumentParser(prog="noctaya_bench", description=__doc__)
    parser.add_argument("subject", nargs="?", choices=tuple(SUBJECTS), help="default: all but cluster")
    parser.add_argument("--quick", action="store_true", help="shorter and fewer rounds")
    parser.add_argument("--only", type=measure_names, metavar="P1,P2", help="instead of a subject")
    parser.add_argument("--write", type=Path, metavar="FILE", help="replace these measures' results there")
    parser.add_argument("--python", default=sys.executable, metavar="PATH", help="runs gateway and operator")
    parser.add_argument("--baseline", default="", metavar="COMMIT", help="P11 compares with its gateway")
    other = parser.add_argument_group("another system on the cluster, for `cold`")
    other.add_argument("--url", help="where it takes chat completions")
    other.add_argument("--deployment", metavar="NAMESPACE/NAME", help="what it scales to zero")
    other.add_argument("--host", default="", help="Host header by which it finds the model")
    options = parser.parse_args(argv)
    options.another = None
    if options.url or options.deployment:
        if options.subject != "cold" or not (options.url and options.deployment):
            parser.error("another system takes the subject cold, --url and --deployment")
        try:
            options.another = Another(url=options.url, deployment=options.deployment, host=options.host)
        except ValueError as error:
            parser.error(str(error))
    if options.only and options.subject:
        parser.error("either a subject or --only")
    if not options.only:
        # A cluster takes root, minutes and memory: one asks for it by name.
        prefix = SUBJECTS[options.subject] if options.subject else ("P", "O", "D")
        options.only = [name for name in MEASURES if name.startswith(prefix)]
    try:
        for name in options.only if options.write else ():
            find_section(options.write.read_text(), name)
        minor = platform.python_version().rpartition(".")[0]
        if not describe_python(options.python).startswith(f"{minor}."):
            parser.error(f"--python must be a Python {minor}, like the one that has the packages")
    except (OSError, ValueError, subprocess.CalledProcessError) as error:
        parser.error(str(error))
    return options


def measure_names(text: str) -> list[str]:
    names = [name.strip().upper() for name in text.split(",")]
    if unknown := [name for name in names if name not in MEASURES]:
        raise argparse.ArgumentTypeError(f"there is no {', '.join(unknown)}; there are {', '.join(MEASURES)}")
    return names


def run(name: str, folder: Path, options: argparse.Namespace) -> Finding:
    """One measure in a lab of its own; its failure is a finding and does not end the others."""
    begun = time.monotonic()
    try:
        with Lab(folder, options.quick, options.another, options.python, options.baseline) as lab:
            result = MEASURES[name](lab)
            finding = result if isinstance(result, Finding) else uvloop.run(result)
            finding.versions |= lab.versions
    except Exception as error:  # noqa: BLE001  whatever it is
        traceback.print_exc()
        finding = not_measured(name, error)
    finding.seconds = time.monotonic() - begun
    return finding


def machine() -> str:
    lines = Path("/proc/cpuinfo").read_text().splitlines()
    processor = next((line.partition(":")[2].strip() for line in lines if line.startswith("model name")), "")
    return f"{os.cpu_count()} cores {processor or platform.machine()}"


def exit_code(findings: Sequence[Finding]) -> int:
    reached = [verdict.reached for finding in findings for verdict in finding.verdicts]
    if False in reached:
        return 1
    return 2 if None in reached and os.environ.get("CI", "").lower() == "true" else 0


if __name__ == "__main__":
    sys.exit(main())

"""B6: each workload straight at a simulated engine, and at the same time through `noctaya run`."""

from __future__ import annotations

import asyncio
import json
import tempfile
from collections.abc import Sequence
from contextlib import ExitStack
from dataclasses import replace
from pathlib import Path

from noctaya_api import names

from ..busy.engine.profiles import Profile
from ..busy.replay import Outcome, greet, replay, report
from ..busy.routers import start_engines
from ..busy.run import Run
from ..busy.workloads import QUEUE, Row
from ..lab import Lab, say
from ..request import MODEL


async def measure(lab: Lab) -> None:
    outcomes: dict[Row, list[Outcome]] = {}
    for first in range(0, len(lab.rows), lab.jobs):
        rows = lab.rows[first : first + lab.jobs]
        say(", ".join(map(str, rows)))
        with ExitStack() as stack:
            outcomes |= await _compare(replace(lab, stack=stack), rows)
    report(lab.finding, outcomes)


async def _compare(lab: Lab, rows: Sequence[Row]) -> dict[Row, list[Outcome]]:
    """Start all processes before any row is played, since a start would be noise for the other rows."""
    runs = [(row, _start_run(lab, row, profile)) for row in rows for profile in row.profiles]
    ways = {}
    for row in rows:
        engines = [engine.port for engine in start_engines(lab, row.profiles[0], row.replicas)]
        ways[row] = [(engines, engines)]
    for row, run in runs:
        ways[row].append(([run.port()], run.engine_ports(row.replicas)))
    await asyncio.gather(*(greet(row, run.port()) for row, run in runs))
    await asyncio.sleep(2)  # until the gateways have found all replicas
    async with asyncio.TaskGroup() as group:
        plays = {row: [group.create_task(replay(row, *way)) for way in ways[row]] for row in rows}
    await asyncio.gather(*(asyncio.to_thread(run.child.stop) for _, run in runs))
    return {row: [play.result() for play in plays[row]] for row in rows}


def _start_run(lab: Lab, row: Row, profile: Profile) -> Run:
    home = Path(tempfile.mkdtemp(dir=lab.folder))
    (home / "model.yaml").write_text(_manifests(profile, row.replicas))
    run = Run(home, [str(home / "model.yaml")], row.key_lines(), {})
    lab.stack.callback(run.child.stop)
    return run


def _manifests(profile: Profile, replicas: int) -> str:
    container = {
        "image": "unused",
        "command": profile.command(),
        "args": ["{{ .Model.Path }}", "--served-model-name", MODEL, *profile.flags(), "--port", "8000"],
        "port": {"containerPort": 8000},
    }
    probe = {"httpGet": {"path": "/health", "port": "http"}, "periodSeconds": 1, "timeoutSeconds": 10}
    runtime = {
        "family": profile.family,
        "vendor": "cpu",
        "container": container,
        "health": {"readiness": probe},
    }
    service = {
        "model": {"source": {"uri": "hf://org/model"}},
        "runtime": {"name": MODEL},
        "cache": {"strategy": "None"},
        "resources": {"accelerators": 0},
        "scaling": {"min": replicas, "max": replicas},
        "endpoint": {"maxQueue": QUEUE},
    }
    return "\n---\n".join(
        json.dumps({"apiVersion": names.API_VERSION, "kind": kind, "metadata": {"name": MODEL}, "spec": spec})
        for kind, spec in (("InferenceRuntime", runtime), ("LLMService", service))
    )

"""S6, S7: the CPU time of `noctaya run` with many models, at its start and for `noctaya add`."""

from __future__ import annotations

import os
import struct
import subprocess
import tempfile
import time
from dataclasses import dataclass
from pathlib import Path
from typing import Final

import psutil
from noctaya_kit import Child, until

from ..figures import written
from ..finding import Headline
from ..lab import Lab, Peer, command
from .swaps import OURS, find_engine

FEW: Final = 100
MANY: Final = 1000
SHAPE: Final = {
    "block_count": 32,
    "context_length": 8192,
    "embedding_length": 4096,
    "attention.head_count": 32,
    "attention.head_count_kv": 8,
}
SETTLE: Final = 2.0
"""Seconds in which a run writes its status after a change."""


@dataclass(frozen=True, slots=True)
class Run:
    """A run of a models file, with the environment in which commands find it."""

    file: Path
    environment: dict[str, str]
    child: Child
    process: Peer
    gateway: Peer


def start(lab: Lab) -> None:
    few = start_run(lab, FEW)
    least = few.process.cpu_seconds()
    few.child.stop()
    run = start_run(lab, MANY)
    seconds, gateway = run.process.cpu_seconds(), run.gateway.cpu_seconds()
    headline = Headline(
        f"CPU to start `noctaya run` with {MANY:,} models", f"{FEW} models: {written(least)} s"
    )
    lab.at_most("the start takes <= 15 s of CPU", seconds, 15, "s", headline=headline)
    lab.finding.note("the gateway's start", f"{written(gateway)} s of CPU")
    memory = run.process.megabytes() + run.gateway.megabytes()
    lab.finding.note("the memory of both", f"{written(memory)} MB")


def add(lab: Lab) -> None:
    run = start_run(lab, FEW)
    (model := run.file.with_name("added.gguf")).write_bytes(gguf_header())
    time.sleep(SETTLE)
    before = run.process.cpu_seconds()
    argv = [command("noctaya"), "add", str(model), f"--file={run.file}"]
    printed = subprocess.check_output(argv, env=run.environment, text=True)
    if "it is served at" not in printed:
        raise RuntimeError(f"the run does not serve the added model: {printed}")
    headline = Headline(f"CPU of a run with {FEW} models for `noctaya add`")
    lab.at_most("add takes <= 1 s of CPU", run.process.cpu_seconds() - before, 1, "s", headline=headline)


def start_run(lab: Lab, count: int, **variables: str) -> Run:
    """Start a run of so many files in one folder, and wait until a request could wake each of them."""
    folder = Path(tempfile.mkdtemp(prefix=f"{count}-", dir=lab.folder))
    for number in range(count):
        (folder / f"{number}.gguf").write_bytes(gguf_header())
    file, events = folder / "models.yaml", folder / "events"
    file.write_text("models:\n" + "".join(f"  model-{each}: {each}.gguf\n" for each in range(count)))
    events.touch()
    environment = dict.fromkeys(("XDG_STATE_HOME", "XDG_CACHE_HOME", "XDG_CONFIG_HOME"), str(folder))
    environment["PATH"] = os.pathsep.join([str(Path(find_engine(lab)).parent), *os.get_exec_path()])
    argv = [command("noctaya"), "run", str(file), "--port=0", f"--events={events}"]
    child = Child(OURS, argv, log=folder / "run.log", env=environment | variables)
    lab.stack.callback(child.stop)

    def is_ready() -> bool:
        child.check_running()
        return events.read_text().count('"keda_connected"') >= count

    until(is_ready, what=f"{OURS} with {count} models", every=0.25, within=900)
    process = psutil.Process(child.pid)
    # The gateway is the only program that the run has started, and is below a guard.
    gateway = max(process.children(recursive=True), key=lambda each: each.memory_info().rss)
    return Run(file, environment, child, Peer(OURS, 0, process), Peer("gateway", 0, gateway))


def gguf_header() -> bytes:
    """Make a GGUF file with the shape of a model of 8B parameters, but without vocabulary and tensors."""

    def text(value: str) -> bytes:
        return struct.pack("<Q", len(value)) + value.encode()

    entries = [text("general.architecture") + struct.pack("<I", 8) + text("llama")]
    entries += [text(f"llama.{key}") + struct.pack("<II", 4, value) for key, value in SHAPE.items()]
    return b"GGUF" + struct.pack("<IQQ", 3, 0, len(entries)) + b"".join(entries)

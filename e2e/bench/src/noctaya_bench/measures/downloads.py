"""D1: a model from a hub to a folder: time, CPU and memory, against what one would use otherwise."""

from __future__ import annotations

import os
import subprocess
import sys
import tempfile
import time
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from statistics import median
from typing import Final

from noctaya_kit import ChildFailed, beside
from noctaya_model_hub import Hub, Pattern, running_hub, sha256

from ..figures import paired_ratio, written
from ..finding import Finding
from ..lab import Lab, command, peak_megabytes

MODEL, LARGE_MODEL = "bench/model", "bench/large"
CONNECTIONS: Final = 8
"""Each has as many: the agent's default, snapshot_download's default, curl's --parallel-max."""
MIB: Final = 2**20
AGENT: Final = "noctaya-prewarm, verified and synced"
SNAPSHOT: Final = "snapshot_download (Xet off), not verified"
CURL: Final = "curl --parallel, not verified"


@dataclass(frozen=True, slots=True)
class Download:
    seconds: float
    cpu: float
    peak: float
    """Megabytes."""


def measure(lab: Lab) -> Finding:
    """Rounds in turn over one repository; then one large file, for the memory it takes."""
    shards, size = lab.pick(quick=2, full=4), lab.pick(quick=128, full=512) * MIB
    large = lab.pick(quick=1, full=4) * 1024 * MIB
    hub = Hub()
    sizes = {f"model-{number}-of-{shards}.safetensors": size for number in range(1, shards + 1)}
    files = publish(hub, MODEL, sizes | {f"small-{number}.json": 2000 for number in range(8)})
    publish(hub, LARGE_MODEL, {"model.gguf": large})
    seen: dict[str, list[Download]] = {AGENT: [], SNAPSHOT: [], CURL: []}
    with beside(running_hub(hub, cdn_host="127.0.0.1")) as served:
        for _ in range(lab.pick(quick=3, full=5)):
            for name, rounds in seen.items():
                rounds.append(download(lab, name, served.url, MODEL, files))
        big = download(lab, AGENT, served.url, LARGE_MODEL, ())
    title = f"Download: {shards} files of {size // MIB} MiB and 8 small, then one of {large // MIB} MiB"
    finding = Finding("D1", title, ("download", "MB/s", "seconds", "CPU s a GB", "peak RSS MiB"))
    finding.rows = [row(name, rounds, shards * size) for name, rounds in seen.items()]
    finding.rows.append(row(f"{AGENT}: {large // MIB} MiB in one file", [big], large))
    ours, theirs = seen[AGENT], seen[SNAPSHOT]
    slower = paired_ratio([one.seconds for one in ours], [one.seconds for one in theirs])
    finding.at_most("time <= snapshot_download's", slower, 1.0, f"{slower:.2f} x")
    cpu = paired_ratio([one.cpu for one in ours], [one.cpu for one in theirs])
    finding.at_most("CPU <= 1.1 x snapshot_download's", cpu, 1.1, f"{cpu:.2f} x")
    peak = max(one.peak for one in (*ours, big))
    finding.at_most("peak RSS <= 150 MiB at any size", peak, 150, f"{peak:.0f} MiB")
    return finding


def publish(hub: Hub, model: str, sizes: Mapping[str, int]) -> list[str]:
    """Put files of these sizes on a hub, which hashes them before anybody asks; their names."""
    files = {path: Pattern(size=size, seed=number) for number, (path, size) in enumerate(sizes.items())}
    hub.create(model, files)
    for content in files.values():
        sha256(content)
    return list(files)


def download(lab: Lab, name: str, hub: str, model: str, files: Sequence[str]) -> Download:
    """Let one of the three fetch a model into an empty folder in memory, so that no disk is measured."""
    with tempfile.TemporaryDirectory(dir="/dev/shm") as folder:
        target = f"{folder}/model"
        snapshot = (
            "import sys; from huggingface_hub import snapshot_download; "
            f"snapshot_download({model!r}, local_dir=sys.argv[1], max_workers={CONNECTIONS})"
        )
        argv = {
            AGENT: [command("noctaya-prewarm"), "download", f"--source=hf://{model}", f"--target={target}"],
            SNAPSHOT: [sys.executable, "-c", snapshot, target],
            CURL: ["curl", "-sSfL", "--create-dirs", "--parallel", "--parallel-max", f"{CONNECTIONS}"],
        }[name]
        if name == CURL:
            for file in files:
                argv += ["-o", f"{target}/{file}", f"{hub}/{model}/resolve/main/{file}"]
        env = {
            **os.environ,
            **dict.fromkeys(("NO_PROXY", "no_proxy"), "127.0.0.1"),
            "HF_ENDPOINT": hub,
            "HF_HOME": f"{folder}/home",
            "HF_HUB_DISABLE_XET": "1",
            "HF_HUB_DISABLE_PROGRESS_BARS": "1",
            "NOCTAYA_PREWARM_LISTEN_ADDR": "127.0.0.1:0",
        }
        return timed(argv, env=env, log=lab.folder / "download.log")


def timed(argv: Sequence[str], *, env: Mapping[str, str], log: Path) -> Download:
    """Run a process to its end. Raises ChildFailed.

    The kernel's own maximum of a child begins with what its parent had when it was forked; so the memory is
    looked at while the process runs, where it has a maximum of its own.
    """
    begun, peak, ended = time.monotonic(), 0.0, 0
    with log.open("wb") as output:
        process = subprocess.Popen(argv, env=env, stdout=output, stderr=output)
    while not ended:
        time.sleep(0.02)
        peak = max(peak, peak_megabytes(process.pid))
        ended, status, usage = os.wait4(process.pid, os.WNOHANG)
    seconds = time.monotonic() - begun
    process.returncode = os.waitstatus_to_exitcode(status)
    if process.returncode:
        raise ChildFailed(f"{argv[0]} ended with {process.returncode}: {log.read_text()[-1000:]}")
    return Download(seconds=seconds, cpu=usage.ru_utime + usage.ru_stime, peak=peak)


def row(name: str, rounds: Sequence[Download], total: int) -> tuple[str, ...]:
    """Medians of the rounds; the start of the process is part of all of them."""
    seconds = median(one.seconds for one in rounds)
    cpu = median(one.cpu for one in rounds) / total * 1e9
    peak = max(one.peak for one in rounds)
    return name, written(total / seconds / 1e6), written(seconds), written(cpu), written(peak)

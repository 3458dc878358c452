"""D1: the prewarm agent's time, CPU and memory, against Hugging Face's `snapshot_download`."""

from __future__ import annotations

import os
import subprocess
import sys
import tempfile
import time
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Final

import psutil
from noctaya_kit import ChildFailed, beside
from noctaya_model_hub import Hub, Pattern, running_hub, sha256

from ..figures import Round, paired_ratio
from ..finding import Headline
from ..lab import Lab, Peer, command

MIB: Final = 2**20
AGENT: Final = (command("noctaya-prewarm"), "download")
SNAPSHOT: Final = "import sys, huggingface_hub as hf; hf.snapshot_download('a/shards', local_dir=sys.argv[1])"


def measure(lab: Lab) -> None:
    """Both use eight connections by default."""
    hub, size = Hub(), lab.pick(quick=128, full=512) * MIB
    shards = {f"model-{number}.safetensors": size for number in range(lab.pick(quick=2, full=4))}
    publish(hub, "a/shards", shards | {f"small-{number}.json": 2000 for number in range(8)})
    publish(hub, "a/large", {"model.gguf": lab.pick(quick=1, full=4) * 1024 * MIB})
    url = lab.stack.enter_context(beside(running_hub(hub, cdn_host="127.0.0.1"))).url
    ours, theirs = [], []
    for _ in range(3):
        ours.append(download(lab, url, *AGENT, "--source=hf://a/shards", "--target"))
        theirs.append(download(lab, url, sys.executable, "-c", SNAPSHOT))
    lab.at_most("time <= snapshot_download's", paired_ratio(ours, theirs, "seconds"), 1.0, "x")
    headline = Headline("CPU for a download", "`snapshot_download`")
    lab.figure(headline, paired_ratio(ours, theirs, "cpu"), "x")
    ours.append(download(lab, url, *AGENT, "--source=hf://a/large", "--target"))
    lab.at_most("peak RSS <= 150 MiB at any size", max(result["peak"] for result in ours), 150, "MiB")


def publish(hub: Hub, model: str, sizes: Mapping[str, int]) -> None:
    files = {path: Pattern(size=size, seed=number) for number, (path, size) in enumerate(sizes.items())}
    hub.create(model, files)
    for content in files.values():
        sha256(content)  # else the hub would hash during the first round


def download(lab: Lab, hub: str, *argv: str) -> Round:
    """Run a command with an empty folder in memory as its last argument, so that no disk is measured."""
    with tempfile.TemporaryDirectory(dir="/dev/shm") as folder:
        env = {
            **os.environ,
            **dict.fromkeys(("NO_PROXY", "no_proxy"), "127.0.0.1"),
            "HF_ENDPOINT": hub,
            "HF_HOME": f"{folder}/home",
            "HF_HUB_DISABLE_XET": "1",
            "HF_HUB_DISABLE_PROGRESS_BARS": "1",
            "NOCTAYA_PREWARM_LISTEN_ADDR": "127.0.0.1:0",
        }
        return timed([*argv, f"{folder}/model"], env=env, log=lab.folder / "download.log")


def timed(argv: Sequence[str], *, env: Mapping[str, str], log: Path) -> Round:
    """Run a process to its end. Its peak is polled, because `ru_maxrss` includes the parent's memory."""
    begun, peak, ended = time.monotonic(), 0.0, 0
    with log.open("wb") as output:
        process = subprocess.Popen(argv, env=env, stdout=output, stderr=output)
    peer = Peer(argv[0], 0, psutil.Process(process.pid))
    while not ended:
        time.sleep(0.02)
        peak = max(peak, peer.peak_megabytes())
        ended, status, usage = os.wait4(process.pid, os.WNOHANG)
    process.returncode = os.waitstatus_to_exitcode(status)
    if process.returncode:
        raise ChildFailed(f"{argv[0]} ended with {process.returncode}: {log.read_text()[-1000:]}")
    return {"seconds": time.monotonic() - begun, "cpu": usage.ru_utime + usage.ru_stime, "peak": peak}

"""A `noctaya run` of llama-server with or without `promptCacheDisk`, in a folder of its own."""

from __future__ import annotations

import json
import os
import subprocess
import tempfile
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import replace
from pathlib import Path
from typing import Final

import httpx
from noctaya_api.messages.prompt_cache import SLOT_SUFFIX

from .lab import Lab, command
from .measures.swaps import ENGINE, launch_run

NATIVE_ENGINE: Final = "newest-llama-server"
"""A build without the processor's vector instructions reads slowly, which would flatter the cache."""
TIMEOUT: Final = 1800.0
"""Seconds for a request. One thread reads a long prompt for minutes."""


class CachedRun:
    def __init__(self, lab: Lab, models: Mapping[str, object], *words: str, saves: bool) -> None:
        self.lab = replace(lab, folder=Path(tempfile.mkdtemp(dir=lab.folder)))
        # On busy cores, several threads spin while they wait for each other.
        defaults: dict[str, object] = {"env": {"LLAMA_ARG_THREADS": "1"}}
        if saves:
            defaults["promptCacheDisk"] = "2Gi"
        file = self.lab.folder / "models.yaml"
        file.write_text(json.dumps({"defaults": defaults, "models": models}))
        program = self.lab.program(NATIVE_ENGINE)
        lab.versions[ENGINE] = f"{self.lab.versions[NATIVE_ENGINE]} (built for the processor)"
        self.peer = launch_run(self.lab, program, str(file), *words)
        self.http = connect(lab, self.peer.url)

    def sleep(self, model: str) -> None:
        env = os.environ | dict.fromkeys(("XDG_STATE_HOME", "XDG_CACHE_HOME"), str(self.lab.folder))
        argv = [command("noctaya"), "stop", "--local", model]
        subprocess.run(argv, env=env, check=True, stdout=subprocess.DEVNULL)


def connect(lab: Lab, url: str) -> httpx.Client:
    return lab.stack.enter_context(httpx.Client(base_url=url, trust_env=False, timeout=TIMEOUT))


def drop_saved_pages(folder: Path) -> int:
    """Drop the saved conversations under a folder from the page cache. Returns their bytes."""
    size = 0
    for path in folder.rglob(f"*{SLOT_SUFFIX}"):
        with suppress(FileNotFoundError), path.open("rb") as file:  # a newer save may replace it
            os.fsync(file)  # the kernel keeps dirty pages
            os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
            size += path.stat().st_size
    return size

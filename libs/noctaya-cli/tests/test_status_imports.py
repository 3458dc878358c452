"""Imports are nearly all of the CPU time of `noctaya status` on one machine."""

import asyncio
import subprocess
import sys

import pytest
from noctaya_cli.local.status import Phase

from .test_local_status import home, service, start_run

__all__ = ["home"]
PROGRAM = """
import atexit, sys
from noctaya_cli.__main__ import main
atexit.register(lambda: print(*sys.modules, file=sys.stderr))
main()
"""
UNNEEDED = {
    *("asyncio", "httpx", "kubernetes", "prompt_toolkit", "rich", "sqlite3", "yaml"),
    "noctaya_core.engine.families",
    "noctaya_api.v1alpha1.inference_runtime",
    "noctaya_cli.control.cluster",
    "noctaya_cli.views.usage.counting",
}


@pytest.mark.usefixtures("home")
@pytest.mark.parametrize("words", [["status"], ["status", "--local", "-o", "json"]])
def test_status_loads_nothing_of_clusters_engines_or_manifests(words: list[str]) -> None:
    asyncio.run(start_run(service("chat", Phase.READY)))
    done = subprocess.run([sys.executable, "-c", PROGRAM, *words], capture_output=True, text=True, check=True)
    loaded = set(done.stderr.split())
    assert "chat" in done.stdout
    assert "noctaya_cli.control.local" in loaded
    assert not loaded & UNNEEDED

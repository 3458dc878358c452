"""Imports are nearly all of the CPU time of `noctaya status` and `list` on one machine."""

import asyncio
import subprocess
import sys
from pathlib import Path

import pytest
from noctaya_cli.local.report.status import Phase

from .test_local_status import home, service, start_run

__all__ = ["home"]
PROGRAM = """
import atexit, sys
from noctaya_cli.__main__ import main
atexit.register(lambda: print(*sys.modules, file=sys.stderr))
try:
    main()
finally:
    from noctaya_api.v1alpha1.llmservice_delivery import Cache
    assert not Cache.__pydantic_complete__, "a schema was built and not used"
"""
UNNEEDED = {
    *("asyncio", "httpx", "kubernetes", "prompt_toolkit", "rich", "sqlite3", "yaml"),
    "noctaya_core.engine.families",
    "noctaya_api.v1alpha1.inference_runtime",
    "noctaya_cli.control.cluster",
    "noctaya_cli.views.usage.counting",
}


def modules_of(*words: str) -> set[str]:
    """Run a command beside a run, and return the modules that it has imported."""
    asyncio.run(start_run(service("chat", Phase.READY)))
    done = subprocess.run(
        [sys.executable, "-c", PROGRAM, *words], capture_output=True, text=True, check=False
    )
    assert done.returncode == 0, done.stderr
    loaded = set(done.stderr.split())
    assert "chat" in done.stdout
    assert "noctaya_cli.control.local" in loaded
    return loaded


@pytest.mark.usefixtures("home")
@pytest.mark.parametrize("words", [["status"], ["status", "--local", "-o", "json"]])
def test_status_loads_nothing_of_clusters_engines_or_manifests(words: list[str]) -> None:
    assert not modules_of(*words) & UNNEEDED


@pytest.mark.parametrize("command", ["list", "ps"])
def test_lists_load_little_more_than_status(
    home: Path, monkeypatch: pytest.MonkeyPatch, command: str
) -> None:
    monkeypatch.setenv("XDG_CONFIG_HOME", str(home))
    (home / "noctaya").mkdir()
    (home / "noctaya" / "models.yaml").write_text("models: {code: hf://org/code}")
    loaded = modules_of(command)
    assert loaded & UNNEEDED == {"rich", "yaml"}
    assert "rich.console" not in loaded

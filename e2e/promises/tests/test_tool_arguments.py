"""Every test server and tool reads its arguments before it does anything."""

import re
import runpy
import sys
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[3]
MODULES = [
    *(f"{file.parent.name}.__main__" for file in sorted(ROOT.glob("e2e/**/src/*/__main__.py"))),
    *(f"{file.parent.name}.__main__" for file in sorted(ROOT.glob("tools/*/src/*/__main__.py"))),
    "noctaya_small_models.weights",
    "noctaya_llamacpp.main",
    "noctaya_release.images",
    "noctaya_scenarios.soak",
]
SCRIPTS = [
    *(str(file.relative_to(ROOT)) for file in sorted(ROOT.glob("tools/checks/*.py"))),
    *(str(file.relative_to(ROOT)) for file in sorted(ROOT.glob("tools/generators/*.py"))),
    "tools/release/wheels.py",
    "proto/generate.py",
]


def exit_code(tool: str, argument: str, monkeypatch: pytest.MonkeyPatch) -> object:
    """Run a tool in this process, which has its imports already."""
    monkeypatch.setattr(sys, "argv", [tool, argument])
    monkeypatch.setattr("signal.signal", lambda *_: None)
    monkeypatch.delitem(sys.modules, tool, raising=False)
    with pytest.raises(SystemExit) as ended:
        if tool in SCRIPTS:
            runpy.run_path(str(ROOT / tool), run_name="__main__")
        else:
            runpy.run_module(tool, run_name="__main__")
    return ended.value.code


@pytest.mark.parametrize("tool", [*MODULES, *SCRIPTS])
def test_help_is_printed_and_an_unknown_option_is_refused(
    tool: str, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    assert exit_code(tool, "--help", monkeypatch) == 0
    assert re.search("usage:", capsys.readouterr().out, re.IGNORECASE)
    # The stub must let the options of engines pass, and refuses only those with its own prefix.
    assert exit_code(tool, "--stub-no-such-option", monkeypatch) == 2

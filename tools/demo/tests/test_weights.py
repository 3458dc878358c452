"""The weights when they can't be had; that they can is what the demo itself shows."""

from __future__ import annotations

import os
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest
from noctaya_kit import beside
from noctaya_model_hub import Hub, running_hub
from noctaya_small_models.weights import MODEL, WeightsUnavailable, ensure_weights, folder_of


@pytest.fixture
def empty_hub() -> Iterator[str]:
    """The address of a hub that knows no model."""
    with beside(running_hub(Hub())) as served:
        yield served.url


def test_a_hub_without_the_model_is_named_and_nothing_is_left(
    empty_hub: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setenv("HF_ENDPOINT", empty_hub)
    with pytest.raises(WeightsUnavailable, match=MODEL):
        ensure_weights(tmp_path)
    assert empty_hub in capsys.readouterr().out
    assert [path.relative_to(tmp_path) for path in tmp_path.rglob("*")] == [Path(folder_of(MODEL))]


@pytest.mark.parametrize(("ci", "code"), [("", 0), ("true", 1)])
def test_without_weights_the_demo_uses_the_stub_except_in_ci(
    ci: str, code: int, empty_hub: str, tmp_path: Path
) -> None:
    folders = {"XDG_CACHE_HOME": str(tmp_path), "XDG_STATE_HOME": str(tmp_path)}
    done = subprocess.run(
        [sys.executable, "-m", "noctaya_demo", "--manifests", "examples/quickstart"],
        cwd=Path(__file__).parents[3],
        env={**os.environ, **folders, "CI": ci, "HF_ENDPOINT": empty_hub},
        capture_output=True,
        text=True,
        check=False,
    )
    assert done.returncode == code, done.stderr
    assert f"{MODEL} can't be fetched" in done.stdout + done.stderr
    assert ("A stub answers" in done.stdout) == ("token0" in done.stdout) == (not ci)
    assert not list(tmp_path.rglob("*.gguf"))

"""llama-server without its GPU says so in its log, and logs no prompt."""

from pathlib import Path

import pytest
from noctaya_api.v1alpha1.inference_runtime import Family
from noctaya_core.engine.cpu_only import cpu_only_line
from noctaya_core.engine.families import FAMILIES
from noctaya_engine_contract.conversations import ask_fresh_engine, write_model

pytestmark = [pytest.mark.xdist_group("others"), pytest.mark.timeout(1800)]


@pytest.mark.parametrize(
    "build", ["llama-server", pytest.param("newest-llama-server", marks=pytest.mark.release)]
)
def test_the_log_has_the_device_and_no_prompt(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, build: str
) -> None:
    for name, value in FAMILIES[Family.LLAMACPP].accelerator_env.items():
        monkeypatch.setenv(name, value)
    weights = write_model(tmp_path / "model.gguf")
    ask_fresh_engine(weights, [{"role": "user", "content": "confidential"}], build=build)
    log = weights.with_suffix(".log").read_text(errors="replace")
    assert "CPU" in cpu_only_line(log)
    assert "confidential" not in log

"""The real vLLM transcribes with Whisper in the cache that Noctaya has sized. It takes one start of vLLM."""

import sys
from pathlib import Path

import openai
import pytest
from noctaya_engine_contract.one_command import serving
from noctaya_small_models.catalogue import TRANSCRIBER, ensure_model

NOCTAYA = Path(sys.executable).with_name("noctaya")
QUESTION = Path(__file__).with_name("question.wav")
"""Made with `flite -voice rms -t "What is the capital of France?" -o question.wav`."""
pytestmark = [pytest.mark.release, pytest.mark.timeout(900)]


def test_whisper_of_a_models_file_transcribes(tmp_path: Path) -> None:
    (tmp_path / "models.yaml").write_text(f"models:\n  speech: {ensure_model(TRANSCRIBER)}\n")
    with (
        serving(NOCTAYA, tmp_path, "vllm", "models.yaml") as http,
        openai.OpenAI(base_url=str(http.base_url), api_key="none", max_retries=0) as client,
    ):
        heard = client.audio.transcriptions.create(model="speech", file=QUESTION).text
    assert "capital of france" in heard.lower()

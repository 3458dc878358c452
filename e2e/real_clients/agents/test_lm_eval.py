"""lm-eval's `gguf` model, which can't name a model, at the address that a run prints for its first one."""

import json
import re
import subprocess
import sys
from pathlib import Path

import pytest
from noctaya_engine_contract.one_command import serving
from noctaya_kit import until
from noctaya_parts import ensure
from noctaya_small_models.catalogue import GGUF, MAIN, MODELS, ensure_model

pytestmark = [pytest.mark.release, pytest.mark.timeout(900)]
TASK = """
task: capital
dataset_path: json
dataset_kwargs: {data_files: {test: questions.json}}
test_split: test
output_type: generate_until
doc_to_text: question
doc_to_target: answer
generation_kwargs: {until: [".", ",", "\\n"]}
metric_list: [{metric: exact_match, aggregation: mean, higher_is_better: true}]
"""


def test_lm_eval_gets_an_answer_from_the_first_model(tmp_path: Path, proxy: str) -> None:
    weights = ensure_model(MODELS[MAIN]) / GGUF
    (tmp_path / "models.yaml").write_text(f"models:\n  first: {weights}\n  second: {weights}\n")
    (tasks := tmp_path / "tasks").mkdir()
    (tasks / "capital.yaml").write_text(TASK)
    question = {"question": "The capital of France is", "answer": "Paris"}
    (tmp_path / "questions.json").write_text(json.dumps(question))
    environment = {
        "HOME": str(tmp_path),
        "HF_HUB_OFFLINE": "1",
        "HF_DATASETS_OFFLINE": "1",
        "no_proxy": "127.0.0.1",
        **dict.fromkeys(("http_proxy", "https_proxy"), proxy),
    }
    lm_eval = ensure("lm-eval")["lm-eval"]
    with serving(
        Path(sys.executable).with_name("noctaya"), tmp_path, "llama-server", "models.yaml"
    ) as shared:
        log = tmp_path / "log"
        printed = until(
            lambda: re.search(r"first: for clients that name no model.* (\S+)/v1\n", log.read_text())
        )
        options = ["--model=gguf", f"--model_args=base_url={printed[1]}", "--output_path=results"]
        options += ["--tasks=capital", "--include_path=tasks"]
        subprocess.run([lm_eval, *options], cwd=tmp_path, env=environment, check=True)
        refused = shared.post("/completions", json={"prompt": question["question"]})
        assert refused.json()["error"]["code"] == "model_required"
        assert "engine second-" not in log.read_text()
    (results,) = tmp_path.glob("results/**/results_*.json")
    assert json.loads(results.read_text())["results"]["capital"]["exact_match,none"] == 1

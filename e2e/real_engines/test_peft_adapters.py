"""On real vLLM, an adapter from real peft answers as peft does, or its state says why it doesn't."""

import json
import shutil
import subprocess
from pathlib import Path

import httpx
import pytest
from noctaya_engine_contract.fine_tunes import BASE, FineTunes
from noctaya_kit import until
from noctaya_parts import ensure
from noctaya_small_models.catalogue import RERANKER, ensure_model
from noctaya_small_models.random_checkpoint import write_random_checkpoint

pytestmark = [pytest.mark.xdist_group("others"), pytest.mark.timeout(1200), pytest.mark.release]
SERVED = ("plain", "all-linear", "rslora", "patterns", "own-end", "lora-ga-converted")
CAUSES = {
    "lm-head": "--enable-lora-embedding-modules",
    "embeddings": "--enable-lora-embedding-modules",
    "dora": "DoRA",
    "whole-norm": "modules_to_save",
    "lora-ga": "path_initial_model_for_weight_conversion",
    "embedder": "trained for embeddings",
}


@pytest.fixture(scope="module")
def trained(tmp_path_factory: pytest.TempPathFactory) -> Path:
    folder = tmp_path_factory.mktemp("trained")
    write_random_checkpoint(folder / "llama")
    shutil.copytree(ensure_model(RERANKER), folder / "reranker", ignore=shutil.ignore_patterns("*.gguf"))
    subprocess.run([ensure("peft")["peft"], Path(__file__).with_name("peft_trainer.py"), folder], check=True)
    return folder


def prepare(home: Path, base: Path, *names: str) -> FineTunes:
    for name in names:
        shutil.copytree(base.with_name(name), home / name)
    run = FineTunes(home, base)
    run.declare(*names)
    return run


def assert_as_peft(http: httpx.Client, name: str, weights: Path) -> None:
    """Compare the log-probability of each token, an embedding or a score."""
    reference = json.loads((weights / "reference.json").read_text())
    response = http.post(reference["path"], json={"model": name, **reference["body"]})
    match response.json():
        case {"choices": [choice]}:
            numbers = [token["logprob"] for token in choice["logprobs"]["content"]]
        case {"data": [result]}:
            numbers = result["embedding"]
        case {"results": [result]}:
            numbers = [result["relevance_score"]]
        case _:
            pytest.fail(f"{name}: {response.text}")
    assert numbers == pytest.approx(reference["numbers"], abs=1e-3), name


def failures(run: FineTunes) -> dict[str, str]:
    return {name: each["message"] for name, each in run.variants().items() if each["state"] == "failed"}


def retrain_badly(run: FineTunes, http: httpx.Client, good: Path, bad: Path) -> str:
    """Return the cause. The good version must answer before, meanwhile and afterwards."""

    def cause() -> str | None:
        found = failures(run).get(good.name)
        assert_as_peft(http, good.name, good)
        return found

    assert cause() is None
    shutil.copytree(bad, run.home / good.name, dirs_exist_ok=True)
    return str(until(cause, every=1, within=90))


def test_chats(trained: Path, tmp_path: Path) -> None:
    run = prepare(tmp_path, trained / "llama", *SERVED, *CAUSES, "own-template")
    with run.running() as http:
        for name in SERVED:
            assert_as_peft(http, name, trained / name)
        failed = failures(run)
        assert failed.keys() == CAUSES.keys()
        assert all(cause in failed[name] for name, cause in CAUSES.items()), failed
        assert run.variants()["plain"]["message"] is None
        assert "--chat-template" in run.variants()["own-template"]["message"]
        assert "NaN" in retrain_badly(run, http, trained / "plain", trained / "nan")
        assert_as_peft(http, BASE, run.base)
        assert len(run.events("replica_starting")) == 1


def test_the_flag_for_embeddings_helps(trained: Path, tmp_path: Path) -> None:
    names = ("lm-head", "embeddings")
    run = prepare(tmp_path, trained / "llama", *names)
    with run.running() as http:
        run.declare(*names, flags=["--enable-lora-embedding-modules"])
        bodies = [{"model": name, "prompt": "Hello", "max_tokens": 1} for name in names]
        until(
            lambda: all(http.post("/completions", json=each).is_success for each in bodies),
            every=1,
            within=300,
        )
        for name in names:
            assert_as_peft(http, name, trained / name)
        assert_as_peft(http, BASE, run.base)


def test_the_flag_for_a_template_helps(trained: Path, tmp_path: Path) -> None:
    name = "own-template"
    run = prepare(tmp_path, trained / "llama", name)
    run.declare(name, flags=[f"--chat-template={trained / name}/chat_template.jinja"])
    with run.running() as http:
        assert_as_peft(http, name, trained / name)


def test_an_embedder_that_was_trained_without_the_models_head(trained: Path, tmp_path: Path) -> None:
    run = prepare(tmp_path, trained / "llama", "embedder")
    run.declare("embedder", task="embed")
    with run.running() as http:
        assert_as_peft(http, "embedder", trained / "embedder")
        assert_as_peft(http, BASE, trained / "llama-embedding")


def test_a_reranker_keeps_its_version_if_vllm_cant_apply_the_next(trained: Path, tmp_path: Path) -> None:
    good = trained / "seq-cls"
    run = prepare(tmp_path, trained / "reranker", good.name, "three-labels")
    with run.running() as http:
        assert_as_peft(http, BASE, run.base)
        assert "--max-lora-cls-labels" in failures(run)["three-labels"]
        assert "pooler.dense" in retrain_badly(run, http, good, trained / "seq-cls-all-linear")
        assert_as_peft(http, BASE, run.base)


def test_an_adapter_for_gpt2_fails_alone(trained: Path, tmp_path: Path) -> None:
    run = prepare(tmp_path, trained / "gpt2", "for-gpt2")
    with run.running() as http:
        assert_as_peft(http, BASE, run.base)
        assert "GPT2" in failures(run)["for-gpt2"]

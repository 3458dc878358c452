"""From the installed package, outside the checkout: one command to a real token, with each real engine."""

import csv
import json
import os
import subprocess
import time
from pathlib import Path

import httpx
import psutil
import pytest
from noctaya_engine_contract.expectations import DOCUMENTS, QUERY, check_vectors
from noctaya_engine_contract.families import TOOL
from noctaya_engine_contract.one_command import QUESTION, ask, environment_of, serving
from noctaya_kit import beside, json_lines, load_objects, until
from noctaya_model_hub import Hub, running_hub
from noctaya_pages.commands import printed_commands
from noctaya_small_models.catalogue import EMBEDDER, GGUF, MAIN, MODELS, NEIGHBOUR, RERANKER, ensure_model

ROOT = Path(__file__).resolve().parents[2]
pytestmark = [pytest.mark.xdist_group("others"), pytest.mark.timeout(900)]


@pytest.mark.parametrize("program", ["llama-server", "ollama"])
def test_gguf_models_from_a_hub_and_a_file_answer(noctaya: Path, tmp_path: Path, program: str) -> None:
    hub, repository = Hub(), "org/SmolLM2-GGUF"
    weights = (ensure_model(MODELS[MAIN]) / GGUF).read_bytes()
    hub.create(repository, {"smollm2-Q8_0.gguf": weights, "smollm2-Q4_K_M.gguf": "another quantisation"})
    (tmp_path / "my model.gguf").symlink_to(ensure_model(MODELS[NEIGHBOUR]) / GGUF)
    words = (f"hf://{repository}:Q8_0", "./my model.gguf")
    with (
        beside(running_hub(hub)) as served,
        serving(noctaya, tmp_path, program, *words, hub=served.url) as client,
    ):
        answer = ask(client, f"{repository}:Q8_0")
        assert "Paris" in answer
        assert ask(client, "my-model").strip()
        # A web page that finds the engine's own port gets nothing there either.
        (endpoints,) = tmp_path.glob(".local/state/noctaya/run-*/my-model.endpoints")
        direct = client.post(
            f"http://{endpoints.read_text().split()[0]}/v1/chat/completions",
            json={"model": "my-model", "messages": QUESTION, "max_tokens": 1},
            headers={"origin": "https://site.example"},
        )
        assert direct.status_code in (401, 403)
        assert not (tmp_path / ".ollama" / "models").exists()

    with serving(noctaya, tmp_path, program, words[0], hub=served.url) as client:  # the hub is gone
        assert ask(client, "smollm2-q8-0") == answer


@pytest.mark.release
def test_the_models_file_serves_three_tasks_follows_edits_and_keeps_usage(
    noctaya: Path, tmp_path: Path
) -> None:
    def command(*words: str) -> str:
        variables = os.environ | environment_of(tmp_path, "llama-server", hub=served.url)
        env = {name: value for name, value in variables.items() if value is not None}
        return subprocess.check_output([noctaya, *words], cwd=tmp_path, env=env, text=True)

    first = next(each for each in printed_commands("README.md") if each.startswith("noctaya add "))
    _, *add = first.partition("#")[0].split()
    repository, quantisation = add[1].removeprefix("hf://").split(":")
    hub, embedder = Hub(), str(ensure_model(EMBEDDER) / GGUF)
    hub.create(repository, {f"smol-{quantisation}.gguf": (ensure_model(MODELS[MAIN]) / GGUF).read_bytes()})
    with beside(running_hub(hub)) as served:
        command(*add)
    command("add", embedder, "--name", "embed")
    command("add", str(ensure_model(RERANKER) / GGUF), "--name", "rerank")
    key = {"authorization": f"Bearer {command('keys', 'add', 'laptop').strip()}"}
    endless = {"model": "qwen", "prompt": "Once", "max_tokens": 8000, "ignore_eos": True, "stream": True}
    endless["temperature"] = 0  # a sampled text may have characters at which `iter_lines` splits

    with serving(noctaya, tmp_path, "llama-server", hub=served.url) as client:
        assert client.post("/completions", json=endless).status_code == 401
        client.headers.update(key)
        assert "Paris" in ask(client, "qwen")
        check_vectors(client, "embed")
        ranked = client.post("/rerank", json={"model": "rerank", "query": QUERY, "documents": DOCUMENTS})
        assert ranked.json()["results"][0]["index"] == 2
        with client.stream("POST", "/completions", json=endless) as stream:
            chunks = (json.loads(line[5:]) for line in stream.iter_lines() if line.startswith("data: {"))
            next(chunks)
            command("add", embedder, "--name", "extra")
            until(lambda: '"extra"' in client.get("/models").text, what="the added model")
            assert client.post("/embeddings", json={"model": "extra", "input": "Hi"}).is_success
            command("remove", "extra")
            until(lambda: '"extra"' not in client.get("/models").text, what="the removal")
            removed = time.time()
            assert any(chunk["created"] > removed for chunk in chunks)
        # The gateway may have passed an answer on before the run's own probe reports `replica_ready`.
        starts = [
            each["service"] for each in json_lines(tmp_path / "events") if each["event"] == "process_started"
        ]
        assert starts == ["qwen", "embed", "rerank", "extra"]

    with serving(noctaya, tmp_path, "llama-server", hub=served.url) as client:
        client.headers.update(key)
        check_vectors(client, "embed")
    rows = csv.DictReader(command("usage", "--since", "7d", "-o", "csv").splitlines())
    by_key = (row for row in rows if (row["row"], row["key"]) == ("key", "laptop"))
    requests = {row["service"]: int(row["requests"]) for row in by_key}
    assert requests == {"qwen": 2, "embed": 2, "rerank": 1, "extra": 1}


def check_the_examples_liveness_probe(client: httpx.Client, home: Path) -> None:
    """vLLM's `/health_generate` passes while it is idle, and sees a frozen core, unlike its `/health`."""
    started = next(event for event in json_lines(home / "events") if event["event"] == "process_started")
    (example,) = load_objects(ROOT / "examples/engines/vllm/runtime.yaml")
    engine = f"http://127.0.0.1:{started['port']}"
    probe = engine + example["spec"]["health"]["liveness"]["httpGet"]["path"]
    answer = ask(client, MODELS[MAIN])
    assert client.get(probe, params={"timeout_s": 300}).status_code == 200
    children = psutil.Process(started["pid"]).children()
    for child in children:
        child.suspend()
    try:
        assert client.get(f"{engine}/health").status_code == 200
        assert client.get(probe, params={"timeout_s": 1}).status_code == 503
    finally:
        for child in children:
            child.resume()
    assert ask(client, MODELS[MAIN]) == answer


def check_tools_are_taken(client: httpx.Client) -> None:
    """Agents leave `tool_choice` at `auto`, which vLLM refuses unless it was started with a parser."""
    body = {"model": MODELS[MAIN], "messages": QUESTION, "tools": [TOOL], "max_tokens": 12, "temperature": 0}
    answer = client.post("/chat/completions", json=body)
    assert answer.is_success, answer.text
    assert "Paris" in answer.json()["choices"][0]["message"]["content"]


def test_vllm_with_a_model_from_hugging_face(noctaya: Path, tmp_path: Path) -> None:
    with serving(noctaya, tmp_path, "vllm", f"hf://{MODELS[MAIN]}") as client:
        assert "Paris" in ask(client, MODELS[MAIN])
        check_tools_are_taken(client)
        check_the_examples_liveness_probe(client, tmp_path)
    assert "Auto-fit max_model_len" in (tmp_path / "log").read_text(errors="replace")

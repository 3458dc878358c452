"""`llm` and Cohere's client against real llama-server, and what a run says of requests that lose a part."""

import json
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest
from noctaya_engine_contract.conversations import NOCTAYA, Desk
from noctaya_engine_contract.expectations import DOCUMENTS, EMBEDDER_CONTEXT, QUERY
from noctaya_engine_contract.one_command import serving
from noctaya_kit import json_lines, until
from noctaya_parts import ensure
from noctaya_small_models.bert_conversion import write_bert_gguf
from noctaya_small_models.catalogue import EMBEDDER, GGUF, MAIN, MODELS, RERANKER, ensure_model

pytestmark = [pytest.mark.release, pytest.mark.xdist_group("other clients"), pytest.mark.timeout(900)]

KEY, RANKING_KEY = "sk-made-up-for-all-models", "sk-made-up-for-the-reranker"
RERANK = """
import json, sys, cohere
url, key, query, *documents = sys.argv[1:]
client = cohere.ClientV2(api_key=key, base_url=url)
answer = client.rerank(model="marco", query=query, documents=documents, top_n=2)
print(json.dumps([[each.index, each.relevance_score] for each in answer.results]))
"""


@pytest.fixture(scope="module")
def desk(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Desk]:
    home, smol = tmp_path_factory.mktemp("home"), ensure_model(MODELS[MAIN]) / GGUF
    write_bert_gguf(ensure_model(EMBEDDER), home / "mini.gguf", context=EMBEDDER_CONTEXT)
    (home / "keys").write_text(f"{KEY}\nname=search key={RANKING_KEY} models=marco\n")
    variants = {"chat-terse": {"overrides": {"max_tokens": 2}}}
    models = {
        "chat": {"source": smol, "context": 2048, "variants": variants},
        "halves": {"source": smol, "args": "--ctx-size 1024 --parallel 2 --metrics"},
        "marco": ensure_model(RERANKER) / GGUF,
        "mini": home / "mini.gguf",
    }
    (home / "models.yaml").write_text(json.dumps({"keys": "keys", "models": models}, default=str))
    with serving(NOCTAYA, home, "llama-server", "models.yaml") as client:
        client.headers["authorization"] = f"Bearer {KEY}"
        yield Desk(home, client)


def root_of(desk: Desk) -> str:
    return str(desk.client.base_url).removesuffix("/v1/")


def output_of(program: str, home: Path, proxy: str, *words: str, **env: str) -> str:
    env |= {"HOME": str(home), "http_proxy": proxy, "https_proxy": proxy, "no_proxy": "127.0.0.1"}
    command = [str(ensure(program)[program]), *words]
    done = subprocess.run(command, env=env, input="", capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


def test_llm_reaches_a_variant_and_its_base(desk: Desk, tmp_path: Path, proxy: str) -> None:
    def ask(model: str) -> str:
        words = (
            "-m",
            model,
            "-o",
            "temperature",
            "0",
            "-o",
            "num_predict",
            "12",
            "What is the capital of France?",
        )
        server = {"OLLAMA_HOST": root_of(desk), "OLLAMA_HEADERS": f"Authorization=Bearer {KEY}"}
        return output_of("llm", tmp_path, proxy, *words, **server).strip()

    whole, terse = ask("ollama/chat"), ask("ollama/chat-terse")
    assert "Paris" in whole
    assert terse.split() == whole.split()[:2]


def test_coheres_client_reranks_with_a_limited_key_and_is_counted(
    desk: Desk, tmp_path: Path, proxy: str
) -> None:
    words = ("-c", RERANK, root_of(desk), RANKING_KEY, QUERY, *DOCUMENTS)
    ranked = json.loads(output_of("cohere", tmp_path, proxy, *words))
    usual = desk.client.post(
        "/rerank", json={"model": "marco", "query": QUERY, "documents": DOCUMENTS}
    ).json()
    assert ranked[0][0] == 2
    assert [index for index, _ in ranked] == [each["index"] for each in usual["results"][:2]]
    (used,) = desk.client.get(f"{root_of(desk)}/noctaya/usage?service=default/marco").json()["services"]
    assert used["keys"]["search"]["inputTokens"] == usual["usage"]["prompt_tokens"]


def warning_with(desk: Desk, words: str) -> str:
    """Wait for the run's warning, and check that it is the only one."""

    def find() -> list[str]:
        texts = (str(each["text"]) for each in json_lines(desk.home / "events") if each["event"] == "warning")
        return [text for text in texts if words in text]

    (text,) = until(find)
    return text


def is_explained(desk: Desk, model: str, text: str) -> bool:
    return f"requests {text} (2 requests" in " ".join(desk.command("explain", model, "--local").split())


def test_the_context_of_one_slot_is_stated_asleep_and_a_longer_chat_is_reported(desk: Desk) -> None:
    def stated() -> set[int]:
        model = desk.client.get("/models/halves").json()
        props = desk.client.get(f"{root_of(desk)}/props?model=halves").json()
        return {model["max_model_len"], model["meta"]["n_ctx"], props["default_generation_settings"]["n_ctx"]}

    assert stated() == {512}
    assert desk.client.get("/models/halves").json()["noctaya"]["state"] == "cold"
    turns = [("user", "word " * 1000), ("assistant", "Yes."), ("user", "Hello")]
    messages = [{"role": role, "content": text} for role, text in turns]
    for _ in range(2):
        body = {"model": "halves", "messages": messages, "stream": False, "options": {"num_predict": 1}}
        assert desk.client.post(f"{root_of(desk)}/api/chat", json=body).json()["prompt_eval_count"] < 100
    assert stated() == {512}
    metrics = desk.client.get(f"{root_of(desk)}/noctaya/engine/metrics?model=halves")
    assert "llamacpp:prompt_tokens_total" in metrics.text
    text = warning_with(desk, "lost the oldest 2 of its 3 messages")
    until(lambda: is_explained(desk, "halves", text))


def test_ignored_dimensions_are_reported_and_the_vectors_stay(desk: Desk) -> None:
    body = {"model": "mini", "input": QUERY, "dimensions": 64}
    for _ in range(2):
        assert len(desk.client.post("/embeddings", json=body).json()["data"][0]["embedding"]) == 384
    assert len(desk.client.post(f"{root_of(desk)}/api/embed", json=body).json()["embeddings"][0]) == 64
    text = warning_with(desk, "/api/embed")
    until(lambda: is_explained(desk, "mini", text))

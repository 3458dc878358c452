"""A real llama-server whose spare slots share one context, behind the gateway."""

from pathlib import Path

import pytest
from noctaya_engine_contract.one_command import QUESTION, serving
from noctaya_small_models.catalogue import GGUF, MODELS, NEIGHBOUR, ensure_model

pytestmark = [pytest.mark.xdist_group("others"), pytest.mark.timeout(900)]


@pytest.mark.release
def test_a_message_runs_beside_a_title_and_prompts_that_each_fit_are_answered(
    noctaya: Path, tmp_path: Path
) -> None:
    weights = ensure_model(MODELS[NEIGHBOUR]) / GGUF
    words = (str(weights), "--", "--ctx-size", "1024", "--threads", "1", "--kv-unified")
    with serving(noctaya, tmp_path, "llama-server", *words) as client:
        prompts = [f" {word}" * 300 for word in ("cat", "dog", "cow", "pig")]
        answer = client.post("/completions", json={"prompt": prompts, "max_tokens": 2})
        assert len(answer.raise_for_status().json()["choices"]) == 4

        title = {"prompt": "Hi", "max_tokens": 250, "ignore_eos": True, "stream": True}
        message = {"messages": QUESTION, "grammar": 'root ::= "Hi"'}
        with client.stream("POST", "/completions", json=title):
            client.post("/chat/completions", json=message).raise_for_status()
            slots = client.get(client.base_url.join("/slots")).raise_for_status().json()
        assert sum(slot["is_processing"] for slot in slots) == 1

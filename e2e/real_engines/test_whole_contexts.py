"""A real llama-server whose slots each have a whole context, in one pool or in a cache each."""

from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
from noctaya_engine_contract.conversations import ROUNDING, begin, go_on, running, write_model
from noctaya_small_models.random_models import (
    write_recurrent_model,
    write_shallow_model,
    write_sliding_window_model,
)

pytestmark = [pytest.mark.xdist_group("others"), pytest.mark.timeout(900)]

NEWEST = "newest-llama-server"
CONTEXT = 512


@pytest.mark.parametrize(
    ("build", "write"),
    [
        ("llama-server", write_shallow_model),
        pytest.param(NEWEST, write_shallow_model, marks=pytest.mark.release),
        pytest.param(NEWEST, write_sliding_window_model, marks=pytest.mark.release),
        pytest.param(NEWEST, write_recurrent_model, marks=pytest.mark.release),
    ],
)
def test_no_request_takes_anothers_context(tmp_path: Path, build: str, write: Callable[[Path], None]) -> None:
    weights = write_model(tmp_path / "model.gguf", write)
    # With so small a prompt cache, only its slot can keep a conversation.
    model = {"source": weights, "context": CONTEXT, "args": "--cache-ram 1"}
    with running(tmp_path, {"chat": model}, build=build) as desk:
        messages = begin("conversation", 300)
        desk.ask("chat", messages)
        assert ("--kv-unified" in desk.last_engine().cmdline()) == (build == NEWEST)
        desk.ask("chat", begin("title", 300))
        continued = desk.ask("chat", go_on(messages))
        assert continued.reused >= 300
        assert continued.distance(desk.ask("chat", go_on(messages), cache_prompt=False)) < ROUNDING

        def fill_slot(topic: str) -> int:
            body = {"model": "chat", "messages": begin(topic, 440)}
            answer = desk.client.post("/chat/completions", json=body).raise_for_status().json()
            return int(answer["usage"]["total_tokens"])

        with ThreadPoolExecutor(8) as threads:
            assert list(threads.map(fill_slot, "abcdefgh")) == [CONTEXT] * 8

        body = {"model": "chat", "messages": begin("choices", 10), "max_tokens": 2, "n": 4}
        assert len(desk.client.post("/chat/completions", json=body).json()["choices"]) == 4
        (listed,) = desk.client.get("/models").json()["data"]
        assert listed["max_model_len"] == CONTEXT

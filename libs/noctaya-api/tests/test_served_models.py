from __future__ import annotations

import pytest
from noctaya_core.engine.served_models import served_models


@pytest.mark.parametrize(
    ("words", "names"),
    [
        ("vllm serve org/qwen --served-model-name chat qwen --port 8000", ("chat", "qwen")),
        ("vllm serve org/qwen --served_model_name=chat", ("chat",)),
        ("vllm serve org/qwen --port 8000", ("org/qwen",)),
        ("python -m sglang.launch_server --model-path=org/qwen", ("org/qwen",)),
        ("llama-server -m org/qwen/q4.gguf", ("org/qwen/q4.gguf",)),
        ("llama-server -m org/qwen/q4.gguf -a chat,small", ("chat", "small")),
        ("vllm serve org/qwen --config /etc/vllm.yaml", ()),
        ("engine --port 8000", ()),
        ("vllm serve org/qwen --lora-modules sql=/l/sql law=/l/law --port 1", ("org/qwen", "sql", "law")),
        ("sglang --model-path org/qwen --lora-paths /l/sql", ("org/qwen", "/l/sql")),
    ],
)
def test_names_are_those_of_the_running_engine(words: str, names: tuple[str, ...]) -> None:
    assert served_models(words.split(), model_path="org/qwen") == names
    assert served_models(["/bin/sh", "-c", f"exec {words}"], model_path="org/qwen") == names


def test_adapters_may_be_json() -> None:
    words = ["vllm", "--served-model-name", "chat", "--lora-modules", '{"name": "sql", "path": "/l"}', "{no"]
    assert served_models(words, model_path="/models") == ("chat", "sql")


def test_an_open_quote_is_no_error() -> None:
    assert served_models(["sh", "-c", "echo 'x"], model_path="/models") == ()

"""Checks of a running model that hold for every engine."""

import httpx
import numpy as np
from noctaya_small_models.catalogue import EMBEDDER, ensure_model

from .reference import Bert

QUERY = "How many people live in Berlin?"
DOCUMENTS = [
    "Berlin is well known for its museums.",
    "Bake the bread for forty minutes.",
    "Berlin had 3,520,031 registered inhabitants at the last census.",
    "About two million people live in Paris.",
]
EMBEDDER_CONTEXT = 1024
"""Of a stretched copy: the original's 512 tokens would fit the engines' default batch."""


def check_vectors(client: httpx.Client, model: str) -> None:
    """The embedder's vectors are those of its original weights."""
    answer = client.post("/embeddings", json={"model": model, "input": DOCUMENTS})
    assert answer.is_success, answer.text
    original = Bert(ensure_model(EMBEDDER))
    vectors = [item["embedding"] for item in answer.json()["data"]]
    np.testing.assert_allclose(vectors, [original.embed(text) for text in DOCUMENTS], atol=0.002)


def check_whole_context_is_embedded(client: httpx.Client, model: str) -> None:
    words = EMBEDDER_CONTEXT - 2  # each is a token, between [CLS] and [SEP]
    answer = client.post("/embeddings", json={"model": model, "input": "word " * words})
    assert answer.is_success, answer.text
    assert answer.json()["usage"]["prompt_tokens"] >= words, answer.json()["usage"]
    assert abs(np.linalg.norm(answer.json()["data"][0]["embedding"]) - 1) < 0.01


def check_long_prompt_is_read_whole(client: httpx.Client, model: str, *, tokens: int) -> None:
    """For a model with a token for each byte."""
    messages = [{"role": "user", "content": "a" * tokens}]
    body = {"model": model, "messages": messages, "max_tokens": 1, "temperature": 0}
    answer = client.post("/chat/completions", json=body)
    assert answer.is_success, answer.text
    assert answer.json()["usage"]["prompt_tokens"] >= tokens, answer.text

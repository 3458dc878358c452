"""BERT's forward pass in NumPy on the original weights: the results that an engine has to reproduce."""

import json
import math
import re
from pathlib import Path

import numpy as np
from noctaya_small_models.bert_conversion import read_tensors


class Bert:
    """An uncased BERT checkpoint, for ASCII text."""

    def __init__(self, repository: Path) -> None:
        self._config = json.loads((repository / "config.json").read_text())
        self._vocabulary = json.loads((repository / "tokenizer.json").read_text())["model"]["vocab"]
        self._tensors = read_tensors(repository)

    def embed(self, text: str) -> np.ndarray:
        """The mean of the tokens' states, with length 1."""
        tokens = ["[CLS]", *self._tokenize(text), "[SEP]"]
        mean = self._encode(tokens, [0] * len(tokens)).mean(axis=0)
        return np.asarray(mean / np.linalg.norm(mean))

    def score(self, query: str, document: str, *, document_segment: int = 1) -> float:
        """The classifier's output for the pair."""
        first, second = ["[CLS]", *self._tokenize(query), "[SEP]"], [*self._tokenize(document), "[SEP]"]
        states = self._encode(first + second, [0] * len(first) + [document_segment] * len(second))
        return float(self._linear("classifier", np.tanh(self._linear("pooler.dense", states[0])))[0])

    def _tokenize(self, text: str) -> list[str]:
        tokens = []
        for word in re.findall(r"[a-z0-9]+|\S", text.lower()):
            rest = word
            while rest != "##":
                end = max(end for end in range(len(rest) + 1) if rest[:end] in self._vocabulary)
                tokens.append(rest[:end])
                rest = f"##{rest[end:]}"
        return tokens

    def _encode(self, tokens: list[str], segments: list[int]) -> np.ndarray:
        rows = {
            "word": [self._vocabulary[token] for token in tokens],
            "position": list(range(len(tokens))),
            "token_type": segments,
        }
        parts = [self._tensors[f"embeddings.{table}_embeddings.weight"][ids] for table, ids in rows.items()]
        states = self._normalize("embeddings", np.sum(parts, axis=0))
        for index in range(self._config["num_hidden_layers"]):
            layer = f"encoder.layer.{index}"
            attended = self._linear(f"{layer}.attention.output.dense", self._attend(layer, states))
            states = self._normalize(f"{layer}.attention.output", states + attended)
            wide = self._linear(f"{layer}.intermediate.dense", states)
            wide *= (1 + np.vectorize(math.erf)(wide / math.sqrt(2))) / 2
            states = self._normalize(f"{layer}.output", states + self._linear(f"{layer}.output.dense", wide))
        return states

    def _attend(self, layer: str, states: np.ndarray) -> np.ndarray:
        by_head = (len(states), self._config["num_attention_heads"], -1)
        query, key, value = (
            self._linear(f"{layer}.attention.self.{name}", states).reshape(by_head)
            for name in ("query", "key", "value")
        )
        logits = np.einsum("qhd,khd->hqk", query, key) / math.sqrt(query.shape[-1])
        shares = np.exp(logits - logits.max(axis=-1, keepdims=True))
        shares /= shares.sum(axis=-1, keepdims=True)
        return np.asarray(np.einsum("hqk,khd->qhd", shares, value)).reshape(states.shape)

    def _linear(self, module: str, inputs: np.ndarray) -> np.ndarray:
        # Unlike `@`, einsum starts no BLAS threads, which spin on a busy machine.
        product = np.einsum("...i,oi->...o", inputs, self._tensors[f"{module}.weight"])
        return np.asarray(product + self._tensors[f"{module}.bias"])

    def _normalize(self, module: str, states: np.ndarray) -> np.ndarray:
        deviation = np.sqrt(states.var(axis=-1, keepdims=True) + self._config["layer_norm_eps"])
        scale, shift = (self._tensors[f"{module}.LayerNorm.{name}"] for name in ("weight", "bias"))
        return np.asarray((states - states.mean(axis=-1, keepdims=True)) / deviation * scale + shift)

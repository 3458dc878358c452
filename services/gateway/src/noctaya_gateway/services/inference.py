"""Which requests ask for inference: only those wake a model, wait for it, and count as demand.

The paths are those on which engines answer with inference or with its helpers, such as counting tokens. The
table in `docs/reference/contracts.md` ("What wakes a model") is this one. Paths of other engines come from
NOCTAYA_WAKE_PATHS.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable
from functools import cache
from typing import Final

from noctaya_api.v1alpha1.task import Task

from noctaya_gateway.errors import WrongTask

METHODS: Final = frozenset((b"POST", b"PUT"))
"""Methods of such requests; an upgrade to a WebSocket is a GET."""

VERSION: Final = "/v1"
"""Some engines answer OpenAI's paths without it too."""

OPENAI: Final = (
    *("/v1/chat/completions", "/v1/chat/completions/batch", "/v1/chat/completions/input_tokens"),
    *("/v1/chat/completions/render", "/v1/completions", "/v1/completions/render"),
    *("/v1/responses", "/v1/responses/compact", "/v1/responses/input_tokens"),
    *("/v1/embeddings", "/v1/moderations", "/v1/realtime"),
    *("/v1/audio/speech", "/v1/audio/transcriptions", "/v1/audio/translations"),
    *("/v1/images/generations", "/v1/images/edits", "/v1/images/variations"),
    *("/v1/videos", "/v1/videos/sync"),
)
ANTHROPIC: Final = ("/v1/messages", "/v1/messages/count_tokens")
OLLAMA: Final = ("/api/chat", "/api/generate", "/api/embed", "/api/embeddings")

MAIN_PATHS: Final = frozenset(path.encode() for path in (*OPENAI, *ANTHROPIC, *OLLAMA))
"""The paths that most requests have. None of them names a model or a stored object."""
APIS: Final[dict[str, tuple[str, ...]]] = {
    "OpenAI": OPENAI,
    "Anthropic": ANTHROPIC,
    "Ollama": OLLAMA,
    "Rerankers, classifiers": (
        *("/rerank", "/v1/rerank", "/v2/rerank", "/reranking", "/v1/reranking"),
        *("/score", "/v1/score", "/classify", "/v1/classify", "/pooling", "/similarity"),
        *("/v1/decisions", "/v1/systemone"),
    ),
    "Tokenizers": (
        *("/tokenize", "/v1/tokenize", "/detokenize", "/v1/detokenize", "/decode"),
        *("/apply-template", "/chat_tokenize"),
    ),
    "llama.cpp": ("/completion", "/infill", "/embedding"),
    "Text Embeddings Inference, Cohere": (
        *("/embed", "/embed_all", "/embed_sparse", "/v2/embed", "/predict", "/predict_tokens"),
    ),
    "vLLM, SGLang, Text Generation Inference": (
        *("/generate", "/generate_stream", "/inference/v1/generate", "/generative_scoring", "/encode"),
        *("/invocations", "/vertex", "/vertex_generate"),
    ),
    "Open Inference Protocol": (
        *("/v2/models/*/infer", "/v2/models/*/generate", "/v2/models/*/generate_stream"),
    ),
}
"""Paths by the API they belong to; `*` is any text."""

_TASK_PATHS: Final = {
    Task.GENERATE: (
        *("/v1/chat/completions", "/v1/chat/completions/batch", "/v1/completions", "/v1/messages"),
        *("/v1/responses", "/v1/responses/compact", "/api/chat", "/api/generate"),
        *("/completion", "/infill", "/generate", "/generate_stream", "/inference/v1/generate"),
    ),
    Task.EMBED: (
        *("/v1/embeddings", "/api/embed", "/api/embeddings", "/embedding"),
        *("/embed", "/embed_all", "/embed_sparse", "/v2/embed"),
    ),
    Task.RERANK: ("/v1/rerank", "/v2/rerank", "/v1/reranking"),
    Task.TRANSCRIBE: ("/v1/audio/transcriptions", "/v1/audio/translations"),
}
"""The paths that need a model of one task (rule G21). Those below `/v1` count without it too.

Paths that several kinds of model answer are in no group: tokenizers, `/score`, `/pooling`, `/classify`,
`/invocations`, and all that the gateway does not know.
"""
_ADVICE: Final = {
    Task.GENERATE: "generates text. Use POST /v1/chat/completions",
    Task.EMBED: "makes embeddings. Use POST /v1/embeddings",
    Task.RERANK: "reranks documents. Use POST /v1/rerank (/rerank with Text Embeddings Inference)",
    Task.TRANSCRIBE: "transcribes audio. Use POST /v1/audio/transcriptions",
}
_OLLAMA_ADVICE: Final = _ADVICE | {
    Task.GENERATE: "generates text. Use POST /api/chat",
    Task.EMBED: "makes embeddings. Use POST /api/embed",
}


_HELPER_PATHS: Final = (b"tokenize", b"_tokens", b"/decode", b"/render", b"/apply-template")
"""Endings of paths that an engine answers without running its model."""


_MAIN_MODEL_PATHS: Final = frozenset(path for path in MAIN_PATHS if not path.endswith(_HELPER_PATHS))


def runs_model(target: bytes, upgrade: bytes) -> bool:
    """Tell whether a request for inference takes room at its engine. A WebSocket is mostly silent."""
    if upgrade:
        return False
    return target in _MAIN_MODEL_PATHS or not target.partition(b"?")[0].endswith(_HELPER_PATHS)


def task_of_path(target: bytes) -> Task | None:
    """Return the task that a request's target needs; None if several kinds of model answer it."""
    path = target.partition(b"?")[0].decode("latin-1")
    return next(
        (task for task, paths in _TASK_PATHS.items() if path in paths or VERSION + path in paths), None
    )


def is_responses_socket(target: bytes, upgrade: bytes) -> bool:
    """Whether a request asks for the Responses API over a WebSocket, which clients can do without."""
    return bool(upgrade) and target.partition(b"?")[0].endswith(b"/responses")


@cache
def inference_paths(
    further: tuple[str, ...] = (), is_exempt: Callable[[bytes], bool] | None = None
) -> InferencePaths:
    """One for all services with the same settings."""
    return InferencePaths(further, is_exempt)


class InferencePaths:
    """The paths of `APIS` and further ones, in which `*` is any text too, unless the path `is_exempt`."""

    def __init__(self, further: Iterable[str] = (), is_exempt: Callable[[bytes], bool] | None = None) -> None:
        self._is_exempt = is_exempt
        built_in = (path for api in APIS.values() for path in api)
        short = (path.removeprefix(VERSION) for path in OPENAI)
        paths = [path.encode("ascii") for path in (*built_in, *short, *further)]
        self._exact = frozenset(path for path in paths if b"*" not in path)
        patterns = [re.escape(path).replace(rb"\*", b".*") for path in paths if b"*" in path]
        self._pattern = re.compile(b"|".join(patterns), re.DOTALL)

    def ask(self, method: bytes, target: bytes, upgrade: bool = False) -> bool:
        """True when a request with this method and target (path and query) asks for inference."""
        if method not in METHODS and not upgrade:
            return False
        if target in self._exact:  # nearly every one
            return True
        path = target.partition(b"?")[0]
        if path in self._exact:
            return True
        return self._pattern.fullmatch(path) is not None and not (self._is_exempt and self._is_exempt(path))

    def lists(self, target: bytes) -> bool:
        """True for a path that is given without `*`, and so holds no id of a stored object."""
        return target.partition(b"?")[0] in self._exact


@cache
def refused_paths(tasks: tuple[Task, ...], wake_paths: tuple[str, ...]) -> frozenset[bytes]:
    """The paths of all other tasks, except those that `wake_paths` lists; empty if no task is known."""
    if not tasks:
        return frozenset()
    # A model that generates text may also take audio.
    served = {*tasks, Task.TRANSCRIBE} if Task.GENERATE in tasks else set(tasks)
    paths = {path for task, group in _TASK_PATHS.items() if task not in served for path in group}
    paths |= {path.removeprefix(VERSION) for path in paths}
    return frozenset(path.encode() for path in paths.difference(wake_paths))


def wrong_task(model: str, task: Task, path: bytes) -> WrongTask:
    """The error for a request to one of the refused paths."""
    name = f"The model {model!r}" if model else "This model"
    advice = (_OLLAMA_ADVICE if path.decode() in OLLAMA else _ADVICE)[task]
    return WrongTask(f"{name} does not answer {path.decode()}: it {advice}, or choose another model.")

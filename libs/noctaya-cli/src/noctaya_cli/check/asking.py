"""One small request for each task. No fallback may answer it."""

from __future__ import annotations

import json
import time
from collections.abc import Iterable
from contextlib import closing, suppress
from typing import Final

from noctaya_api.v1alpha1.task import Task

from noctaya_cli.check.standby.swaps import (
    MAX_CHARACTERS,
    PROMPT,
    Options,
    error_text,
    read_answer,
    request_body,
    request_headers,
)
from noctaya_cli.errors import ClusterError
from noctaya_cli.gateway_client import GatewayClient
from noctaya_cli.responses import lines_of

TOKENS: Final = 8
TASKS: Final = ("", Task.GENERATE, Task.EMBED, Task.RERANK)
"""A model of an unknown task is asked to generate."""


def ask(gateway: GatewayClient, model: str, task: str, options: Options) -> float:
    """Return the seconds until the first token, or until a whole vector or ranking. Raises ClusterError."""
    path, body, result = "/v1/completions", request_body(model) | {"max_tokens": TOKENS}, ""
    if task == Task.EMBED:
        path, body, result = "/v1/embeddings", {"model": model, "input": PROMPT}, "data"
    elif task == Task.RERANK:
        body = {"model": model, "query": PROMPT, "documents": ["red, yellow and blue", "Monday"]}
        path, result = "/v1/rerank", "results"
    with closing(gateway.post(path, body, request_headers(options), options.timeout)) as chunks:
        if result:
            return _read_result(chunks, result, timeout=options.timeout)
        return read_answer(lines_of(chunks), timeout=options.timeout, clock=time.monotonic).first_token


def _read_result(chunks: Iterable[bytes], result: str, *, timeout: float) -> float:
    begun, body = time.monotonic(), b""
    for chunk in chunks:
        body = (body + chunk).lstrip()  # heartbeats are blanks
        if time.monotonic() - begun > timeout:
            raise ClusterError(f"no whole answer within {timeout:g} s")
        if len(body) > MAX_CHARACTERS:
            raise ClusterError("the answer is far too long")
    with suppress(ValueError, LookupError, TypeError, RecursionError):
        if json.loads(body)[result]:
            return time.monotonic() - begun
    raise ClusterError(error_text(body.decode(errors="replace"), expected="result"))

"""A busy minute of a run with default settings: a document, four long chats, and an editor that saves."""

import json
import os
import resource
import subprocess
from collections import Counter
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing
from http.client import HTTPConnection
from pathlib import Path
from typing import Any

import httpx
import pytest
from noctaya_engine_contract.one_command import environment_of, serving
from noctaya_kit import json_lines, until
from noctaya_parts import ensure
from noctaya_small_models.catalogue import EMBEDDER, GGUF, MODELS, NEIGHBOUR, ensure_model

pytestmark = [pytest.mark.xdist_group("others"), pytest.mark.timeout(900)]
CONTEXT = 2048
"""The limit of the chat model. Each chat fits into it, and the four together don't."""
PARTS = [("embeddings", {"model": "embed", "input": str(number)}) for number in range(1000)]
CHATS = [
    ("chat/completions", {"model": "chat", "messages": [{"role": "user", "content": word * 520}]})
    for word in (" red", " green", " blue", " black")
]
LIMITED = """#!/bin/sh
ulimit -Sn 1024
exec "{noctaya}" "$@"
"""
"""Linux's usual limit of open files."""


@pytest.fixture
def many_open_files() -> Iterator[None]:
    """Let the test itself hold a connection for each request."""
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (max(soft, 2 * len(PARTS)), hard))
    yield
    resource.setrlimit(resource.RLIMIT_NOFILE, (soft, hard))


def quantised_embedder(folder: Path) -> Path:
    """Write the embedder in Q8_0, since a build for any processor is slow with F16."""
    quantize = ensure("llama-server")["llama-server"].resolve().with_name("llama-quantize")
    file = folder / "embedder.gguf"
    subprocess.run([quantize, ensure_model(EMBEDDER) / GGUF, file, "Q8_0"], capture_output=True, check=True)
    return file


def send_at_once(
    url: httpx.URL, key: str, requests: Sequence[tuple[str, dict[str, Any]]]
) -> list[tuple[int, Any]]:
    """Send every request before reading any answer, and return each status and body."""
    headers = {"authorization": f"Bearer {key}", "content-type": "application/json"}
    with ExitStack() as stack:
        connections = [
            stack.enter_context(closing(HTTPConnection(url.host, url.port, timeout=600))) for _ in requests
        ]
        for connection, (path, body) in zip(connections, requests, strict=True):
            connection.request("POST", url.path + path, json.dumps(body), headers)
        answers = (connection.getresponse() for connection in connections)
        return [(answer.status, json.load(answer)) for answer in answers]


@pytest.mark.usefixtures("many_open_files")
@pytest.mark.release
def test_a_document_and_four_long_chats_are_answered_while_the_models_file_is_saved(
    noctaya: Path, tmp_path: Path
) -> None:
    variables = os.environ | environment_of(tmp_path, "llama-server")
    env = {name: value for name, value in variables.items() if value is not None}

    def command(*words: str | Path) -> str:
        return subprocess.check_output([noctaya, *words], cwd=tmp_path, env=env, text=True).strip()

    def count_reloads() -> int:
        return sum(each["event"] in {"reloaded", "edit_refused"} for each in json_lines(tmp_path / "events"))

    command("add", ensure_model(MODELS[NEIGHBOUR]) / GGUF, "--name", "chat")
    command("add", quantised_embedder(tmp_path), "--name", "embed")
    key = command("keys", "add", "laptop")
    file = tmp_path / ".config/noctaya/models.yaml"
    whole = file.read_text()
    without_keys = whole[: whole.index("\nkeys:") + 1]
    (limited := tmp_path / "limited").write_text(LIMITED.format(noctaya=noctaya))
    limited.chmod(0o755)
    chats = [(path, body | {"max_tokens": 4, "ignore_eos": True}) for path, body in CHATS]

    with serving(limited, tmp_path, "llama-server") as client, ThreadPoolExecutor() as threads:
        keyless = Counter[int]()

        def save(text: str) -> None:
            """Write the file in place, and ask without the key until the run has read the file."""
            before = count_reloads()

            def is_read() -> bool:
                has_read = count_reloads() > before
                keyless.update(
                    client.post(path, json=body).status_code for path, body in (PARTS[0], chats[0])
                )
                return has_read

            file.write_text(text)
            until(is_read, within=300, what="the reload")

        sending = threads.submit(send_at_once, client.base_url, key, [*chats, *PARTS])
        while not (keyless and sending.done()):
            for text in (without_keys, without_keys + "ke", whole):
                save(text)
        answers = sending.result()

    assert keyless.keys() == {401}
    assert [body for status, body in answers if status != 200][:3] == []
    usages = [body["usage"] for _, body in answers[: len(chats)]]
    assert [usage["completion_tokens"] for usage in usages] == [4] * len(chats)
    assert sum(usage["prompt_tokens"] for usage in usages) > CONTEXT
    assert len({tuple(body["data"][0]["embedding"]) for _, body in answers[len(chats) :]}) == len(PARTS)
    starts = [each["service"] for each in json_lines(tmp_path / "events") if each["event"] == "replica_ready"]
    assert sorted(starts) == ["chat", "embed"]

"""A misspelt flag and new exports of a model, while a client keeps asking llama-server."""

import os
import shutil
import subprocess
import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path

import httpx
import pytest
from noctaya_engine_contract.one_command import ask, environment_of, serving
from noctaya_kit import json_lines, until
from noctaya_small_models.catalogue import GGUF, MAIN, MODELS, ensure_model

FILE = "localUpdatePolicy: Rollback\nmodels:\n  chat: {source: chat.gguf, context: 512, args: [%s]}\n"
MARK = b"named SmolLM"
"""Words of the chat template. Each export has others, which the engine reports."""


@contextmanager
def traffic(http: httpx.Client) -> Iterator[None]:
    """Keep asking, and require that every answer is right."""
    done = threading.Event()

    def keep_asking() -> None:
        while True:
            assert "Paris" in ask(http, "chat")
            if done.wait(0.5):
                return

    with ThreadPoolExecutor() as pool:
        asking = pool.submit(keep_asking)
        try:
            yield
        finally:
            done.set()
        asking.result()


@pytest.mark.timeout(600)
def test_a_bad_edit_is_rolled_back_and_each_export_is_served(noctaya: Path, tmp_path: Path) -> None:
    model, file = tmp_path / "chat.gguf", tmp_path / "models.yaml"
    shutil.copyfile(ensure_model(MODELS[MAIN]) / GGUF, model)
    weights = model.read_bytes()
    assert MARK in weights
    file.write_text(FILE % "")
    variables = {**os.environ, **environment_of(tmp_path, "llama-server")}
    env = {name: value for name, value in variables.items() if value is not None}

    def command(*words: str) -> str:
        done = subprocess.run([noctaya, *words], env=env, capture_output=True, text=True, check=False)
        return " ".join((done.stdout + done.stderr).split())

    def count(kind: str) -> int:
        return sum(each["event"] == kind for each in json_lines(tmp_path / "events"))

    def export(number: int) -> bytes:
        return weights.replace(MARK, b"named Smol-%d" % number)

    def wait_for_export(number: int) -> None:
        props = http.base_url.join("/props?model=chat")
        until(lambda: f"named Smol-{number}" in http.get(props).text, within=120)

    with serving(noctaya, tmp_path, "llama-server", "models.yaml") as http:
        assert "Paris" in ask(http, "chat")
        with traffic(http):
            file.write_text(FILE % "--tmep, 0.5")
            until(lambda: count("replica_ready") == 2, within=120)
        assert "The previous settings are running" in command("list", "--file", str(file))
        assert "The previous settings are running" in command("chat", "chat", "--local", "Say yes.")
        assert "did you mean --temp?" in command("validate", str(file))
        file.write_text(FILE % "")

        body = {"model": "chat", "prompt": "Once", "max_tokens": 100, "ignore_eos": True, "stream": True}
        with http.stream("POST", "/completions", json=body) as answer:
            lines = answer.iter_lines()
            next(line for line in lines if line.startswith("data:"))
            model.touch()
            assert '"finish_reason":"length"' in "".join(lines)
        assert "Paris" in ask(http, "chat")

        with traffic(http):
            (tmp_path / "next").write_bytes(export(1))
            (tmp_path / "next").replace(model)
            wait_for_export(1)
            (tmp_path / "linked").write_bytes(export(2))
            (tmp_path / "next").symlink_to("linked")
            (tmp_path / "next").replace(model)
            wait_for_export(2)

        content, half = export(3), len(weights) // 2
        with model.open("wb", buffering=0) as copy:
            copy.write(content[:half])
            until(lambda: count("replica_gone") == count("replica_starting"))
            with traffic(http):
                assert "once they are complete" in command("status", "--local")
                copy.write(content[half:])
                wait_for_export(3)
        assert count("replica_exited") == 1


@pytest.mark.release
def test_a_chat_template_that_fails_is_rolled_back(noctaya: Path, tmp_path: Path) -> None:
    (tmp_path / "chat.gguf").symlink_to(ensure_model(MODELS[MAIN]) / GGUF)
    # llama-server tries a template before it starts, so this one fails only for the probe's text.
    template = tmp_path / "broken.jinja"
    template.write_text(
        "{% if messages|length == 1 and messages[0].content == 'Hello' %}"
        "{{ raise_exception('no') }}{% endif %}"
        "{% for each in messages %}{{ each.content }}{% endfor %}"
    )
    file = tmp_path / "models.yaml"
    file.write_text(FILE % "")
    with serving(noctaya, tmp_path, "llama-server", "models.yaml") as http:
        assert "Paris" in ask(http, "chat")
        with traffic(http):
            file.write_text(FILE % f"--chat-template-file, {template}")
            events = tmp_path / "events"
            until(lambda: "test request to /v1/chat/completions" in events.read_text(), within=120)
        assert "Paris" in ask(http, "chat")

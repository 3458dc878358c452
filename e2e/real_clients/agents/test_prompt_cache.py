"""Real agents continue their sessions at real llama-server, with the files of the guide to coding agents."""

import os
import re
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from functools import partial
from pathlib import Path

import pytest
import yaml
from noctaya_kit import until
from noctaya_pages.output import missing_lines
from noctaya_parts import ensure

from .noctaya import Noctaya
from .page import read_block
from .programs import Agent, ClaudeCode, Codex, Opencode
from .tiny_model import ANSWER, write_model

pytestmark = [pytest.mark.release, pytest.mark.timeout(600)]

ONE_MODEL, TWO_MODELS = "Serve a model", "Let two models take turns"
SESSION_TOKENS = 10_000
"""Each agent's first prompt is longer than this."""
TURN_TOKENS = 1_500
"""What two further turns add is shorter than this."""
Serve = Callable[..., tuple[Agent, Noctaya]]


@pytest.fixture
def serve(tmp_path: Path, proxy: str, monkeypatch: pytest.MonkeyPatch) -> Iterator[Serve]:
    """Run a models file with the tiny model for each source, and with room for one model at a time."""
    monkeypatch.setenv("PATH", str(ensure("llama-server")["llama-server"].parent), prepend=os.pathsep)
    monkeypatch.setenv("CUDA_VISIBLE_DEVICES", "")
    model = tmp_path / "tiny.gguf"
    write_model(model)
    with ExitStack() as cleanup:

        def start(kind: type[Agent], text: str) -> tuple[Agent, Noctaya]:
            file = yaml.safe_load(re.sub(r"hf://\S+", str(model), text))
            file.setdefault("defaults", {}).update(memory="2Gi", args="--threads 1")
            noctaya = Noctaya(tmp_path / "noctaya", [file], cleanup, "--host-memory=3Gi")
            return kind(tmp_path / "home", noctaya.url, proxy, cleanup), noctaya

        yield start


def count_tokens_read(noctaya: Noctaya, model: str, turn: tuple[bool, str]) -> int:
    """Check that a turn was answered, and count the tokens that the model's engine read since its start."""
    succeeded, shown = turn
    assert succeeded, shown
    assert ANSWER in shown

    def read_counts() -> list[str]:
        log = noctaya.command("logs", model)
        counts = re.findall(r"prompt eval time = .* / +(\d+) tokens", log)
        return counts if log.count("processing task") == log.count("stop processing") else []

    tokens = sum(map(int, until(read_counts, what="the engine has logged its requests")))
    print(f"{model} read {tokens} tokens")
    return tokens


@pytest.mark.parametrize("program", [ClaudeCode, Codex, Opencode])
def test_a_session_reuses_its_cache_after_a_stop(serve: Serve, program: type[Agent]) -> None:
    agent, noctaya = serve(program, read_block(ONE_MODEL))
    assert count_tokens_read(noctaya, "coder", agent.ask()) > SESSION_TOKENS
    noctaya.command("stop", "coder")
    assert count_tokens_read(noctaya, "coder", agent.resume()) < TURN_TOKENS
    assert noctaya.woken() == ["coder", "coder"]
    explain = partial(noctaya.command, "explain", "coder")
    shown = read_block("Continue after a sleep")
    until(lambda: not missing_lines(shown, explain()), what="explain agrees with the guide", seen=explain)


def test_a_session_is_read_again_without_the_setting(serve: Serve) -> None:
    agent, noctaya = serve(Codex, re.sub(r".*promptCacheDisk.*\n", "", read_block(ONE_MODEL)))
    first = count_tokens_read(noctaya, "coder", agent.ask())
    noctaya.command("stop", "coder")
    assert first < count_tokens_read(noctaya, "coder", agent.resume()) < first + TURN_TOKENS


def test_two_models_take_turns_in_a_session(serve: Serve) -> None:
    agent, noctaya = serve(ClaudeCode, read_block(TWO_MODELS))
    assert count_tokens_read(noctaya, "planner", agent.ask()) > SESSION_TOKENS
    assert count_tokens_read(noctaya, "coder", agent.resume("--model=sonnet")) > SESSION_TOKENS
    assert count_tokens_read(noctaya, "planner", agent.resume("--model=opus")) < TURN_TOKENS
    assert count_tokens_read(noctaya, "coder", agent.resume("--model=sonnet")) < TURN_TOKENS
    assert noctaya.woken() == ["planner", "coder", "planner", "coder"]

"""Long conversations with random models, through `noctaya run` and with a fresh llama-server."""

import json
import random
import string
import subprocess
import sys
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Final

import httpx
import psutil
from noctaya_kit import Child, free_ports, json_lines
from noctaya_kit.child import start_server
from noctaya_parts import ensure
from noctaya_small_models.random_models import make_attentive, write_shallow_model

from .one_command import environment_of, serving

NOCTAYA: Final = Path(sys.executable).with_name("noctaya")
LONG: Final = 1200
"""Letters, each of which is a token."""
CONTEXT: Final = 4096
ROUNDING: Final = 0.01
"""The most by which a logprob may differ when a prompt is read in other batches."""
ARGUMENTS: Final = ("--grammar", "root ::= [a-z]+", "--logit-bias", "2-100", "--temp", "0")
"""Random weights would otherwise write invalid UTF-8, or end an answer early."""
Messages = list[dict[str, Any]]


def write_model(target: Path, write: Callable[[Path], None] = write_shallow_model) -> Path:
    """Write a model whose logprobs show a wrong cache."""
    write(target)
    make_attentive(target)
    return target


def begin(topic: str, letters: int = LONG) -> Messages:
    """Make up a first message that shares nothing with those of other topics."""
    text = "".join(random.Random(topic).choices(string.ascii_lowercase, k=letters))
    return [{"role": "user", "content": text}]


def go_on(messages: Messages) -> Messages:
    """Add a turn without the model's own answer, like a client that drops thoughts."""
    return [*messages, {"role": "assistant", "content": "OK"}, {"role": "user", "content": "More"}]


@dataclass(frozen=True)
class Answer:
    reused: int
    logprobs: Mapping[int, float]
    """Of the whole vocabulary, for the first token."""

    def distance(self, other: "Answer") -> float:
        """Find the largest difference between two logprobs of a token."""
        return max(abs(value - other.logprobs[token]) for token, value in self.logprobs.items())


def _ask(client: httpx.Client, messages: Messages, **fields: object) -> Answer:
    body = {"messages": messages, "max_tokens": 4, "logprobs": True, "top_logprobs": 259, **fields}
    response = client.post("/chat/completions", json=body)
    assert response.is_success, response.text
    answer = response.json()
    tokens = answer["choices"][0]["logprobs"]["content"][0]["top_logprobs"]
    return Answer(answer["timings"]["cache_n"], {token["id"]: token["logprob"] for token in tokens})


def ask_fresh_engine(weights: Path, messages: Messages, *args: str, build: str = "llama-server") -> Answer:
    """Start llama-server without Noctaya, for one answer."""
    command = [
        str(ensure(build)[build]),
        "-m",
        str(weights),
        "-c",
        str(CONTEXT),
        "-t",
        "1",
        *ARGUMENTS,
        *args,
    ]
    with httpx.Client(timeout=600, trust_env=False) as client:

        def start() -> Child:
            (port,) = free_ports(1)
            client.base_url = httpx.URL(f"http://127.0.0.1:{port}")
            return Child(build, [*command, "--port", str(port)], log=weights.with_suffix(".log"))

        engine = start_server(start, lambda: client.get("/health"))
        try:
            return _ask(client, messages)
        finally:
            engine.kill()


@dataclass(frozen=True)
class Desk:
    """A run as its user sees it."""

    home: Path
    client: httpx.Client

    def ask(self, model: str, messages: Messages, **fields: object) -> Answer:
        """Get a chat completion."""
        return _ask(self.client, messages, model=model, **fields)

    def command(self, *words: str) -> str:
        """Run `noctaya WORDS`, and return all its output."""
        env = {name: value for name, value in environment_of(self.home, "").items() if value is not None}
        env["PYTHONPYCACHEPREFIX"] = sys.pycache_prefix or ""
        result = subprocess.run([NOCTAYA, *words], env=env, capture_output=True, text=True, check=False)
        assert result.returncode == 0, result.stderr
        return result.stdout + result.stderr

    def stop(self, model: str) -> None:
        """Stop a model, and wait until its engine is gone."""
        self.command("stop", model, "--local")

    def last_engine(self) -> psutil.Process:
        """Find the engine that was started last."""
        starts = [each for each in json_lines(self.home / "events") if each["event"] == "process_started"]
        return psutil.Process(int(str(starts[-1]["pid"])))

    def has_engine(self) -> bool:
        """Tell whether that engine still runs."""
        try:
            return self.last_engine().is_running()
        except psutil.NoSuchProcess:
            return False

    def last_folder(self) -> Path:
        """Find the folder into which that engine saves."""
        words = self.last_engine().cmdline()
        return Path(words[words.index("--slot-save-path") + 1])


@contextmanager
def running(
    home: Path,
    models: Mapping[str, object],
    *words: str,
    build: str = "llama-server",
    exit_codes: tuple[int, ...] = (0,),
    noctaya: Path = NOCTAYA,
) -> Iterator[Desk]:
    """Serve a models file in `home`."""
    defaults = {"context": CONTEXT, "args": ARGUMENTS}
    (home / "models.yaml").write_text(json.dumps({"defaults": defaults, "models": models}, default=str))
    with serving(noctaya, home, build, "models.yaml", *words, exit_codes=exit_codes) as client:
        yield Desk(home, client)


def saving(weights: Path, *args: str, **settings: object) -> dict[str, object]:
    """Describe a model that keeps its conversations on disk."""
    return {"source": weights, "args": args, "promptCacheDisk": "1Gi", **settings}

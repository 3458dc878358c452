"""Runs the pages about one machine as they are printed, with real engines and small real models.

The tests have no GPU and download no GGUF repository, so these are substituted, and nothing else:

- Hugging Face: a stand-in has SmolLM2-135M and all-MiniLM-L6-v2 under the names in REPOSITORIES.
- The reader's files: `~/gguf` holds links to FILES, and real Ollama creates OLLAMA_MODEL from SmolLM2-135M.
- The reader's adapters in `~/adapters` are faint noise for SmolLM2-135M.
- The engines run one thread and write at most ANSWER_TOKENS tokens, which saves time.
- No llama-server starts during an example in which a fallback answers, since our small models load too fast.
- The ports 8080 and 11434 are free ones, and `--host 0.0.0.0` is loopback.
- `noctaya run` goes on in the background, as in a second terminal, until a page starts another run.
- The commands in SKIPPED are not run.
"""

import os
import re
import shlex
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from functools import cache
from pathlib import Path
from typing import Final

import httpx
import noctaya_parts
from noctaya_kit import Child, Hold, NotYet, beside, free_ports, json_lines, until
from noctaya_model_hub import Hub, running_hub
from noctaya_model_hub.content import Content
from noctaya_small_models.adapters import write_gguf_adapter
from noctaya_small_models.catalogue import EMBEDDER, GGUF, MAIN, MODELS, NEIGHBOUR, ensure_model

from noctaya_pages.commands import Example, examples_in, fences
from noctaya_pages.output import missing_lines

SECONDS: Final = 300
ANSWER_TOKENS: Final = 7
CHAT: Final = MODELS[MAIN]
REPOSITORIES: Final = {
    "Qwen/Qwen3-0.6B-GGUF": ("Qwen3-0.6B-Q8_0.gguf", CHAT),
    "Qwen/Qwen3-Embedding-0.6B-GGUF": ("Qwen3-Embedding-0.6B-Q8_0.gguf", EMBEDDER),
    "bartowski/SmolLM2-135M-Instruct-GGUF": ("SmolLM2-135M-Instruct-Q8_0.gguf", CHAT),
    "google/gemma-3-1b-it-qat-q4_0-gguf": ("gemma-3-1b-it-q4_0.gguf", CHAT),
}
"""The file of each repository, and the model that it really holds. Google's repository is gated."""
TOKEN: Final = "hf_YOUR_TOKEN"
FILES: Final = {
    "gguf/SmolLM-135M-Q8_0.gguf": MODELS[NEIGHBOUR],
    "gguf/SmolLM2-135M-Q8_0.gguf": CHAT,
    "gguf/search/all-MiniLM-L6-v2.gguf": EMBEDDER,
}
OLLAMA_MODEL: Final = "smollm2:135m"
SKIPPED: Final = {
    "python3 -m venv ": "the tests' own environment has the package",
    "pip install ": "test_commands.py installs the package for a release",
    "./dev ": "`./dev test --all` has these as steps",
    "noctaya ui": "needs a browser; `./dev ui` tests the page",
    "seq 600 ": "the batch takes minutes; the gateway's conformance tests have its turns",
    "docker compose ": "needs Docker; e2e/containers/kind runs it",
    "systemctl ": "needs a user's systemd",
    "journalctl ": "needs a user's systemd",
    "loginctl ": "needs a user's systemd",
}
"""Beginnings of commands, and why."""
REPORTS: Final = tuple(f"noctaya {word}" for word in ("ps", "status", "explain", "list", "logs", "usage"))
"""These commands change nothing, and show what a run has last written down."""
LAG: Final = 60
"""Seconds by which a report may be behind on a busy machine."""
FALLBACK_HEADER: Final = "x-noctaya-fallback: starting"
SHOWN_HOME: Final = "/home/you"
_TERMINAL_CODES: Final = re.compile(r"\x1b\[[\d?;]*[A-Za-z]|[⠀-⣿]")
"""The `ollama` command draws a spinner even into a pipe."""


class Machine:
    """A reader's terminal, in a home folder of its own. Exported variables last from command to command."""

    def __init__(self, home: Path, *, hub: str, engines: tuple[str, ...]) -> None:
        self.outputs: dict[Example, str] = {}
        """What each example printed, with the pages' ports and home folder."""
        self._home = home
        self._run: tuple[Example, Child] | None = None
        self._events = home / ".events"
        self._hold = Hold(home / ".hold")
        self._ports = dict(zip(("8080", "11434"), map(str, free_ports(2)), strict=True))
        (home / "bin").mkdir()
        for name, program in noctaya_parts.ensure(*engines).items():
            if name == "llama-server":
                _write_launcher(home / "bin" / name, program, hold=self._hold)
            else:
                (home / "bin" / name).symlink_to(program)
        for path, model in FILES.items():
            (home / path).parent.mkdir(parents=True, exist_ok=True)
            (home / path).symlink_to(ensure_model(model) / GGUF)
        (home / ".variables").touch()
        self._environment = {
            "HOME": str(home),
            "PATH": f"{home / 'bin'}:{Path(sys.executable).parent}:/usr/bin:/bin",
            "PYTHONPYCACHEPREFIX": sys.pycache_prefix or "",
            "LANG": "C.UTF-8",
            "COLUMNS": "100",
            "HF_ENDPOINT": hub,
            "CUDA_VISIBLE_DEVICES": "",
            "LLAMA_ARG_THREADS": "1",
            "LLAMA_ARG_N_PREDICT": str(ANSWER_TOKENS),
            "OLLAMA_HOST": f"127.0.0.1:{self._ports['11434']}",
            "OLLAMA_NO_CLOUD": "1",
        }

    def follow(self, page: str) -> None:
        """Run a page's commands, and write each file whose block begins with `# ~/PATH`."""
        for block in fences(page, cluster=False):
            if named := re.match(r"# ~/(\S+)\n", block.content):
                (self._home / named[1]).write_text(self._substituted(block.content), encoding="utf-8")
            for example in examples_in(block):
                if example.command.startswith("noctaya run") and "--dry-run" not in example.command:
                    self._start_run(example)
                elif example.command.startswith(REPORTS):
                    self._read_report(example)
                elif FALLBACK_HEADER in example.shown:
                    with self._hold.held():
                        self._execute(example)
                elif not example.command.startswith(tuple(SKIPPED)):
                    self._execute_and_await_reload(example)
                if woken := re.fullmatch(r"noctaya wake (\S+) --wait", example.command):
                    self._await_gateway(woken[1])

    def differences(self) -> str:
        """Name the lines that the pages show in vain, each time with the command's real output."""
        return "\n".join(
            "\n".join([f"$ {example.command}", "did not print:", *missing, "but:", printed])
            for example, printed in self.outputs.items()
            if (missing := missing_lines(example.shown, printed))
        )

    def fill_ollamas_store(self) -> None:
        """Let real Ollama create OLLAMA_MODEL in the reader's store."""
        address = self._environment["OLLAMA_HOST"]
        lines = (f"FROM {ensure_model(CHAT) / GGUF}", "SYSTEM Be brief.", "PARAMETER num_thread 1")
        (self._home / "Modelfile").write_text("\n".join((*lines, f"PARAMETER num_predict {ANSWER_TOKENS}")))
        server = self._child("ollama serve")
        try:
            server.await_ready(lambda: httpx.get(f"http://{address}", trust_env=False))
            self._execute(Example(f"ollama create {OLLAMA_MODEL} > /dev/null 2>&1"))
        finally:
            server.stop()

    def write_adapters(self, *names: str) -> None:
        """Make GGUF adapters in `~/adapters`, which name their base as llama.cpp's converter does."""
        base, repository = ensure_model(CHAT) / GGUF, "HuggingFaceTB/SmolLM2-135M-Instruct"
        for seed, name in enumerate(names):
            file = self._home / "adapters" / f"{name}.gguf"
            write_gguf_adapter(file, base, seed=seed, scale=0.01, base_repository=repository)

    def download_models_of(self, page: str) -> None:
        """Download the models of a page's files. If a busy hub is slow, a run would begin without them."""
        files = [block.content for block in fences(page) if block.content.startswith("# ~/")]
        for source in re.findall(r"hf://\S+", "".join(files)):
            self._execute(Example(f"noctaya add {source}"))

    def stop_run(self) -> None:
        """End `noctaya run`, and record what it has printed."""
        if self._run is not None:
            (example, run), self._run = self._run, None
            with suppress(NotYet):  # `differences` names the lines
                until(lambda: not missing_lines(example.shown, self._as_shown(run.output())), within=LAG)
            code = run.stop(grace=60)
            self._record(example, run.output())
            assert code == 0, run.last_words(20)

    def _start_run(self, example: Example) -> None:
        self.stop_run()
        self._events.unlink(missing_ok=True)
        words = shlex.split(self._substituted(example.command), comments=True)
        port = [] if "--port" in words else ["--port", self._ports["8080"]]
        run = self._child(shlex.join([*words, *port, "--events", str(self._events)]))
        self._run = example, run

        def serves() -> int:
            run.check_running()
            return self._count("example")

        until(serves, within=SECONDS, what="the run serves")

    def _read_report(self, example: Example) -> None:
        """Repeat a report until it has caught up, since the tests type faster than a reader."""

        def agrees() -> bool:
            self._execute(example)
            return not missing_lines(example.shown, self.outputs[example])

        try:
            until(agrees, within=LAG, every=2)
        except NotYet:
            self._execute(example)  # to fail for its exit code; `differences` names the lines

    def _execute_and_await_reload(self, example: Example) -> None:
        """Run a command. If it has edited the models file during a run, wait until the run has the edit."""
        if self._run is None:
            self._execute(example)
            return
        before, reloads = self._read_models_file(), self._count("reloaded")
        self._execute(example)
        if self._read_models_file() != before:
            until(lambda: self._count("reloaded") > reloads, what=f"a reload after {example.command}")

    def _await_gateway(self, model: str) -> None:
        """Wait until the gateway's own probe has found an engine, which the run may have found earlier."""

        def is_ready() -> bool:
            url = f"http://127.0.0.1:{self._ports['8080']}/v1/models"
            listed = httpx.get(url, trust_env=False, timeout=SECONDS).json()["data"]
            return any(each["id"] == model and each["noctaya"]["state"] == "ready" for each in listed)

        until(is_ready, what=f"the gateway sends requests to {model}")

    def _read_models_file(self) -> bytes:
        file = self._home / ".config/noctaya/models.yaml"
        return file.read_bytes() if file.exists() else b""

    def _execute(self, example: Example) -> None:
        script = f"trap 'export -p > ~/.variables' EXIT; . ~/.variables; {self._substituted(example.command)}"
        done = subprocess.run(
            ["bash", "-o", "pipefail", "-c", script],
            cwd=self._home,
            env=self._environment,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            encoding="utf-8",
            check=False,
            timeout=SECONDS,
        )
        self._record(example, done.stdout)
        fails = bool(re.search(r"^error: ", example.shown, re.MULTILINE))
        assert bool(done.returncode) == fails, (
            f"{example.command}\nended with {done.returncode}:\n{done.stdout}"
        )

    def _child(self, command: str) -> Child:
        script = f"cd; . ~/.variables; exec {command}"
        environment = dict.fromkeys(os.environ) | self._environment
        return Child(command, ["bash", "-c", script], log=self._home / ".log", env=environment)

    def _count(self, event: str) -> int:
        return sum(each["event"] == event for each in json_lines(self._events))

    def _substituted(self, text: str) -> str:
        for shown, real in self._ports.items():
            text = re.sub(rf"\b{shown}\b", real, text)
        return text.replace("--host 0.0.0.0", "--host 127.0.0.1")

    def _record(self, example: Example, printed: str) -> None:
        self.outputs[example] = self._as_shown(printed)
        print(f"$ {example.command}\n{self.outputs[example].rstrip()}")

    def _as_shown(self, printed: str) -> str:
        printed = _TERMINAL_CODES.sub("", printed).replace(str(self._home), SHOWN_HOME)
        printed = printed.replace(self._environment["HF_ENDPOINT"], "https://huggingface.co")
        for shown, real in self._ports.items():
            printed = printed.replace(f":{real}", f":{shown}")
        return printed


def _write_launcher(launcher: Path, program: Path, *, hold: Hold) -> None:
    """Write a script that waits for the end of `hold`, and then becomes `program`."""
    script = f'#!/bin/sh\n{hold.shell_wait}\nexec {shlex.quote(str(program))} "$@"\n'
    launcher.write_text(script, encoding="utf-8")
    launcher.chmod(0o755)
    # Noctaya reads the version of a conda build from the package records beside its `bin`.
    (launcher.parents[1] / "conda-meta").symlink_to(program.resolve().parents[1] / "conda-meta")


@cache
def _weights(model: str) -> Content:
    """Read a model's GGUF file. The hub hashes each Content only once."""
    return Content((ensure_model(model) / GGUF).read_bytes())


@contextmanager
def new_machine(home: Path, *engines: str) -> Iterator[Machine]:
    """Give a machine with these engines, and stop its run afterwards."""
    hub = Hub()
    for name, (file, model) in REPOSITORIES.items():
        hub.create(name, {file: _weights(model)}, gated=name.startswith("google/"), tokens=[TOKEN])
    with beside(running_hub(hub)) as served:
        machine = Machine(home, hub=served.url, engines=engines)
        try:
            yield machine
        finally:
            machine.stop_run()

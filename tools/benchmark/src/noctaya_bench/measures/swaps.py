"""S1: from one idle model to another that doesn't fit beside it, against the engine's own stop and start."""

from __future__ import annotations

import json
import os
import re
import subprocess
import sys
import time
from collections.abc import Callable, Mapping, Sequence
from functools import partial
from pathlib import Path
from statistics import median
from typing import Final

import httpx
import psutil
from noctaya_api import names
from noctaya_kit import Child, free_ports, json_lines, until
from noctaya_small_models.weights import MODELS, ensure_weights, folder_of, models_directory

from ..another import MESSAGES
from ..figures import milliseconds, written
from ..finding import Headline
from ..lab import Lab, Peer, say
from ..request import CHAT

NAMES: Final = tuple(map(folder_of, MODELS))
ENGINE: Final = "llama-server"
ALONE: Final = "the engine's own stop and start"
OURS: Final = "noctaya run"
OTHER: Final = "the other system"
AT_ONCE: Final = "right after an answer"
LATER: Final = "after a pause"
PAUSE: Final = 2.0
ROUND: Final = (LATER, AT_ONCE, AT_ONCE)
"""An odd number of swaps, so that each kind goes in both directions."""
TARGET: Final = 0.7
SIZE: Final = "1Gi"
BUDGET: Final = "1536Mi"
"""Of host memory: enough for one model of `SIZE`, and not for two."""
EVENTS: Final = "events.jsonl"

Ask = Callable[[str], None]
"""Returns when a model has answered."""
Seconds = dict[tuple[str, str], list[float]]
"""The times of the swaps, by system and by when the model was asked."""


def measure(lab: Lab) -> None:
    program = find_engine(lab)
    for model in MODELS:
        ensure_weights(models_directory(), model)
    engine = BareEngine(lab, program)
    lab.stack.callback(engine.stop)
    say(f"The models are {' and '.join(NAMES)}, in {models_directory()}")
    (file := lab.folder / "models.yaml").write_text("\n---\n".join(map(json.dumps, manifests(program))))
    url = start_run(
        lab, program, str(file), f"--volume=models={models_directory()}", f"--host-memory={BUDGET}"
    )
    systems: dict[str, Ask] = {ALONE: engine.ask, OURS: partial(ask, lab.http, url + CHAT)}
    if lab.another:
        systems[OTHER] = partial(ask, lab.http, lab.another.url, host=lab.another.host)
    rounds = lab.pick(quick=2, full=10)
    seconds = alternate(systems, rounds=rounds)
    check_starts(lab, len(NAMES) + rounds * len(ROUND))
    report(lab, seconds)


def alternate(systems: Mapping[str, Ask], *, rounds: int, pause: float = PAUSE) -> Seconds:
    """Let the systems take turns at going from model to model."""
    seconds: Seconds = {(system, when): [] for system in systems for when in ROUND}
    for asker in systems.values():
        for name in NAMES:  # the first starts read the weights from the disk
            asker(name)
    for number in range(rounds):
        for system, asker in systems.items():
            for swap, when in enumerate(ROUND, start=number * len(ROUND)):
                time.sleep(pause if when == LATER else 0)
                begin = time.monotonic()
                asker(NAMES[swap % 2])
                seconds[system, when].append(time.monotonic() - begin)
    return seconds


def report(lab: Lab, seconds: Seconds) -> None:
    """Record each system's times, and the median of what it adds to the engine's swap of the same round."""
    lab.finding.columns = ("system", "the next model is asked", "p50 ms", "max ms", "added p50 ms")
    for (system, when), times in seconds.items():
        added = median(one - own for one, own in zip(times, seconds[ALONE, when], strict=True))
        cells = *milliseconds(times, 50, 100), "-" if system == ALONE else f"{added * 1000:,.0f}"
        lab.finding.rows.append((system, when, *cells))
        if system == OURS:
            alone = f"llama-server's own stop and start: {milliseconds(seconds[ALONE, when], 50)[0]} ms"
            headline = Headline(f"Added to a swap in `noctaya run`, {when}", alone)
            target = f"{when}, a swap adds at most {TARGET} s"
            lab.at_most(target, added, TARGET, "s", headline=headline)
        elif system == OTHER:
            lab.finding.note(f"{when}, {OTHER} adds", f"{written(added)} s")


def ask(http: httpx.Client, url: str, model: str, *, host: str = "") -> None:
    """Wait for a whole answer of one token. Raises RuntimeError for any other reply."""
    question = {"model": model, "max_tokens": 1, "messages": MESSAGES}
    answer = http.post(url, json=question, headers={"Host": host} if host else {})
    # A reply that was held may have status 200 and an error as its body.
    if not answer.is_success or '"choices"' not in answer.text:
        raise RuntimeError(f"{url} answered {answer.status_code} for {model}: {answer.text[:200]}")


def find_engine(lab: Lab) -> str:
    program = lab.program(ENGINE)
    printed = subprocess.run([program, "--version"], check=False, capture_output=True, text=True).stderr
    # conda-forge's builds all call themselves version 1, so the folder in the cache comes first.
    build = re.search(r"llama\.cpp-(\d+)", program) or re.search(r"version: (\S+)", printed)
    lab.versions[ENGINE] = build[1] if build else "(no version)"
    return program


def engine_arguments(folder: Path | str, *, name: str, port: int) -> list[str]:
    return ["--model", f"{folder}/model.gguf", "--alias", name, "--host", "127.0.0.1", "--port", str(port)]


class BareEngine:
    """One llama-server at a time, with nothing in front of it."""

    def __init__(self, lab: Lab, program: str) -> None:
        self._lab = lab
        self._program = program
        self._process: subprocess.Popen[bytes] | None = None

    def ask(self, model: str) -> None:
        """Stop the running engine, start this model's, and ask it as soon as it is healthy."""
        self.stop()
        (port,), log = free_ports(1), self._lab.folder / f"{ENGINE}.log"
        argv = [self._program, *engine_arguments(models_directory() / model, name=model, port=port)]
        with log.open("wb") as output:  # not a Child, whose wrapper would count as the engine's start
            process = self._process = subprocess.Popen(argv, stdout=output, stderr=output)

        def healthy() -> bool:
            if process.poll() is not None:
                raise RuntimeError(f"{ENGINE} ended at its start: {log.read_text(errors='replace')[-500:]}")
            try:
                return self._lab.http.get(f"http://127.0.0.1:{port}/health").is_success
            except httpx.TransportError:
                return False

        until(healthy, what=f"{ENGINE} with {model}", every=0.01)
        ask(self._lab.http, f"http://127.0.0.1:{port}{CHAT}", model)

    def stop(self) -> None:
        if self._process is not None:
            self._process.terminate()
            self._process.wait()


def start_run(lab: Lab, program: str, *words: str) -> str:
    """Start `noctaya run WORDS` with `program` first on its PATH. Returns its URL, without `/v1`."""
    return launch_run(lab, program, *words).url


def launch_run(lab: Lab, program: str, *words: str) -> Peer:
    """Start a run as `start_run` does, for a measure that also needs its process."""
    argv = [sys.executable, "-m", "noctaya_cli", "run", *words, "--port=0", f"--events={lab.folder / EVENTS}"]
    env = dict.fromkeys(("XDG_STATE_HOME", "XDG_CACHE_HOME"), str(lab.folder))
    env["PATH"] = os.pathsep.join([str(Path(program).parent), *os.get_exec_path()])
    run = Child(OURS, argv, log=lab.folder / "run.log", env=env)
    lab.stack.callback(run.stop)

    def address() -> str:
        run.check_running()
        return next(
            (each["url"] for each in json_lines(lab.folder / EVENTS) if each["event"] == "address"), ""
        )

    port = httpx.URL(until(address, what=f"{OURS} serves")).port
    assert port is not None
    return Peer(OURS, port, psutil.Process(run.pid))


def check_starts(lab: Lab, expected: int) -> None:
    """Raises RuntimeError unless the run has started so many engines, as it then measured something else."""
    starts = sum(event["event"] == "process_started" for event in json_lines(lab.folder / EVENTS))
    if starts != expected:
        raise RuntimeError(f"{OURS} has started {starts} engines, and not {expected}")


def manifests(program: str) -> Sequence[dict[str, object]]:
    """A runtime and two services, with a size and otherwise every default."""

    def manifest(kind: str, name: str, **spec: object) -> dict[str, object]:
        return {"apiVersion": names.API_VERSION, "kind": kind, "metadata": {"name": name}, "spec": spec}

    arguments = engine_arguments("{{ .Model.Path }}", name="{{ .Service.Name }}", port=8000)
    container = {"image": "unused", "command": [program], "args": arguments, "port": {"containerPort": 8000}}
    return [
        manifest("InferenceRuntime", ENGINE, family="llamacpp", vendor="cpu", container=container),
        *(
            manifest(
                "LLMService",
                name,
                model={"source": {"uri": f"pvc://models/{name}"}},
                runtime={"name": ENGINE},
                resources={"fraction": {"memory": SIZE}},
            )
            for name in NAMES
        ),
    ]

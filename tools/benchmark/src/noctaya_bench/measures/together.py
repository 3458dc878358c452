"""S4: a question of a RAG client, which needs two models, in `noctaya run` and in Ollama."""

from __future__ import annotations

import subprocess
import time
from collections.abc import Mapping, Sequence
from functools import partial
from pathlib import Path
from statistics import median
from typing import Final

import httpx
from noctaya_kit import free_ports, until
from noctaya_small_models.catalogue import EMBEDDER, GGUF, MAIN, MODELS, ensure_model

from ..figures import milliseconds, written
from ..finding import Headline
from ..lab import Lab, Peer
from ..request import first_token
from .swaps import ENGINE, OURS, check_starts, find_engine, start_run

OLLAMA: Final = "Ollama"
ALONE: Final = "two llama-servers, asked directly"
CHAT_MODEL: Final = "chat"
EMBEDDING_MODEL: Final = "embedder"
CITIES: Final = ("Paris", "Lima", "Oslo", "Cairo", "Tokyo", "Quito", "Delhi")
PAUSE: Final = 1.0
"""Seconds before each question, in which the threads of the engine that was asked last come to rest."""

Times = tuple[float, float]
"""Seconds for the embedding, and from its end to the first token."""


def measure(lab: Lab) -> None:
    files = {name: lab.folder / f"{name}.gguf" for name in (CHAT_MODEL, EMBEDDING_MODEL)}
    for file, model in zip(files.values(), (MODELS[MAIN], EMBEDDER), strict=True):
        file.symlink_to(ensure_model(model) / GGUF)  # a model is named after its file
    program = find_engine(lab)
    urls = {
        OURS: [start_run(lab, program, *map(str, files.values()))] * 2,
        OLLAMA: [start_ollama(lab, files).url] * 2,
        ALONE: start_engines(lab, program, files),
    }
    connect = partial(httpx.Client, trust_env=False, timeout=300.0)
    clients = {
        system: [lab.stack.enter_context(connect(base_url=url)) for url in urls[system]] for system in urls
    }
    times: dict[str, list[Times]] = {system: [] for system in clients}
    for number in range(1 + lab.pick(quick=6, full=30)):
        question = f"{number}: Which country has {CITIES[number % len(CITIES)]} as its capital?"
        for system in sorted(clients, reverse=number % 2 == 1):
            time.sleep(PAUSE)
            times[system].append(ask(question, *clients[system]))
    check_starts(lab, len(files))
    report(lab, times)


def ask(question: str, embedder: httpx.Client, chat: httpx.Client) -> Times:
    """Embed the question, then ask it. Raises RuntimeError unless a vector and a token come."""
    begun = time.monotonic()
    answer = embedder.post("/v1/embeddings", json={"model": EMBEDDING_MODEL, "input": question})
    embedding = time.monotonic() - begun
    if not answer.is_success or '"embedding"' not in answer.text:
        raise RuntimeError(
            f"{answer.url} gave no vector, and status {answer.status_code}: {answer.text[:200]}"
        )
    return embedding, first_token(chat, CHAT_MODEL, question)


def report(lab: Lab, times: Mapping[str, Sequence[Times]]) -> None:
    """Each system's first question, which starts both models, is reported apart."""
    columns = "embedding p50 ms", "first token p50 ms", "both p50 ms", "both p90 ms", "first question ms"
    lab.finding.columns = ("system", *columns)
    totals = {system: [sum(each) for each in rounds[1:]] for system, rounds in times.items()}
    for system, (first, *later) in times.items():
        parts = [cell for part in zip(*later, strict=True) for cell in milliseconds(part, 50)]
        whole = (
            *milliseconds(totals[system], 50, 90),
            *milliseconds([] if system == ALONE else [sum(first)], 50),
        )
        lab.finding.rows.append((system, *parts, *whole))
    firsts = (f"{system} {written(sum(times[system][0]))} s" for system in (OURS, OLLAMA))
    lab.finding.note("the first question, which starts both models", ", ".join(firsts))
    lab.at_most(
        "a question takes no longer than with Ollama",
        median(ours / theirs for ours, theirs in zip(totals[OURS], totals[OLLAMA], strict=True)),
        1,
        "x",
        f"{written(median(totals[OURS]))} s",
        headline=Headline(
            "A question to two models",
            "; ".join(f"{name}: {written(median(each))} s" for name, each in totals.items() if name != OURS),
        ),
    )


def start_ollama(lab: Lab, files: Mapping[str, Path], parameters: str = "", **settings: str) -> Peer:
    """Start Ollama with a store of its own that has these models. `parameters` ends each Modelfile."""
    program, (port,) = lab.program("ollama"), free_ports(1)
    env = {"OLLAMA_HOST": f"127.0.0.1:{port}", "HOME": str(lab.folder), "OLLAMA_NO_CLOUD": "1", **settings}
    server = lab.start(OLLAMA, [program, "serve"], port, OLLAMA_MODELS=str(lab.folder / "store"), **env)
    for name, file in files.items():
        (modelfile := lab.folder / f"{name}.modelfile").write_text(f"FROM {file}\n{parameters}")
        subprocess.run([program, "create", name, "-f", modelfile], env=env, check=True, capture_output=True)
    return server


def start_engines(lab: Lab, program: str, files: Mapping[str, Path]) -> list[str]:
    """Start a llama-server for each model, with nothing in front. Returns the embedder's URL first."""
    urls = []
    for name, flags in {EMBEDDING_MODEL: ["--embeddings"], CHAT_MODEL: []}.items():
        (port,) = free_ports(1)
        argv = [program, "--model", str(files[name]), "--host", "127.0.0.1", "--port", str(port), *flags]
        urls.append(lab.start(ENGINE, argv, port).url)
        until(lambda: lab.http.get(f"{urls[-1]}/health").is_success, what=f"{ENGINE} with {name}")
    # Ollama picks its kernels for the processor, so a llama-server without them loses by itself.
    log = (lab.folder / f"{ENGINE}-{port}.log").read_text(errors="replace")
    if "SSE3 = 1" in log:
        lab.versions[ENGINE] += " (with AVX2)" if "AVX2 = 1" in log else " (no AVX2)"
    return urls

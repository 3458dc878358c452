"""B7, B8 and B10: real engines on CPUs under `vllm bench serve` beside a light client."""

from __future__ import annotations

import json
import os
import subprocess
import time
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor, wait
from pathlib import Path
from statistics import mean
from typing import Final

import httpx
from noctaya_engine_contract.one_command import environment_of
from noctaya_kit import free_ports, until
from noctaya_small_models.catalogue import GGUF, MAIN, MODELS, ensure_model

from ..busy.clients import BATCH_TEAM, CHAT_TEAM, TEAM_KEYS
from ..busy.replay import LEAST_THROUGHPUT, Outcome
from ..busy.run import Run
from ..cached_run import NATIVE_ENGINE
from ..figures import percentile, written
from ..lab import Lab, say
from ..request import first_token
from .swaps import ENGINE, engine_arguments, find_engine

MODEL: Final = "chat"
ALONE: Final = "the engine alone"
OURS: Final = "`noctaya run`"
BATCH: Final = ("--num-prompts=16", "--max-concurrency=8", "--input-len=32", "--output-len=8", "--ignore-eos")
LIGHT_EVERY: Final = 2.0


def llama_server(lab: Lab) -> None:
    alone, ours = start_llama_servers(lab, NATIVE_ENGINE)
    _compare(lab, alone=alone, ours=ours)


def older_llama_server(lab: Lab) -> None:
    find_engine(lab)  # notes its build
    alone, ours = start_llama_servers(lab, ENGINE)
    _compare(lab, alone=alone, ours=ours)


def start_llama_servers(lab: Lab, build: str) -> tuple[int, int]:
    """Start a build on its own defaults, and under `noctaya run`. Returns the ports in that order."""
    folder = ensure_model(MODELS[MAIN])
    (model := lab.folder / f"{MODEL}.gguf").symlink_to(folder / GGUF)
    run = _start_run(lab, build, model)
    (port,) = free_ports(1)
    argv = [lab.program(build), *engine_arguments(folder, name=MODEL, port=port)]
    alone = lab.start(ENGINE, argv, port, LLAMA_ARG_THREADS="1")  # as `environment_of` sets it for the run
    until(lambda: lab.http.get(f"{alone.url}/health").is_success, what=f"{ENGINE} is ready", within=300)
    return port, run.port()


def vllm(lab: Lab) -> None:
    (model := lab.folder / MODEL).symlink_to(ensure_model(MODELS[MAIN]))
    run = _start_run(lab, "vllm", model, "--", "--dtype=float32")  # many processors only emulate bfloat16
    _compare(lab, alone=run.engine_ports(1)[0], ours=run.port())


def _start_run(lab: Lab, program: str, model: Path, *words: str) -> Run:
    run = Run(
        lab.folder, [str(model), "--min-replicas=1", *words], TEAM_KEYS, environment_of(lab.folder, program)
    )
    lab.stack.callback(run.child.stop)
    return run


def _compare(lab: Lab, *, alone: int, ours: int) -> None:
    ports = {ALONE: alone, OURS: ours}
    outcomes: dict[str, list[Outcome]] = {ALONE: [], OURS: []}
    # In this order, a machine that gets faster or slower favours neither way.
    for seed, way in enumerate([ALONE, OURS, OURS, ALONE][: lab.pick(quick=2, full=4)]):
        outcomes[way].append(_play(lab, f"http://127.0.0.1:{ports[way]}", seed))
    lab.finding.columns = (
        "way",
        "requests a second, in each round",
        "light client's first token, p50",
        "longest",
    )
    for way, rounds in outcomes.items():
        lab.finding.rows.append((way, *_cells(rounds)))
    rates = {way: mean(each.throughput for each in rounds) for way, rounds in outcomes.items()}
    share = rates[OURS] / rates[ALONE]
    lab.finding.at_most(f"throughput >= {LEAST_THROUGHPUT} x", LEAST_THROUGHPUT, share, f"{written(share)} x")
    for way, rounds in outcomes.items():
        lab.expect_none(f"nothing fails with {way}", sum(each.failed for each in rounds), "failed")


def _cells(rounds: Sequence[Outcome]) -> list[str]:
    waits = [seconds for each in rounds for seconds in each.waits]
    rates = ", ".join(written(each.throughput) for each in rounds)
    return [rates, *(f"{written(percentile(waits, share))} s" if waits else "-" for share in (50, 100))]


def _play(lab: Lab, url: str, seed: int) -> Outcome:
    headers = {"authorization": f"Bearer {CHAT_TEAM.key}"}
    with (
        httpx.Client(base_url=url, headers=headers, trust_env=False, timeout=600) as client,
        ThreadPoolExecutor(64) as threads,
    ):
        first_token(client, MODEL)  # an engine's first answer is slow
        batch = threads.submit(_run_batch, lab, url, seed)
        chats = {}
        while wait([batch], LIGHT_EVERY).not_done:
            chats[time.time()] = threads.submit(first_token, client, MODEL)
    result = json.loads(batch.result().read_text())
    for error in filter(None, result["errors"]):
        say(f"  a request of round {seed + 1} has failed: {error}")
    # The tool takes long to start, so only the chats of its last seconds ran beside the batch.
    ended_at = batch.result().stat().st_mtime
    waits = [chat.result() for at, chat in chats.items() if 0 < ended_at - at < result["duration"]]
    return Outcome(result["request_throughput"], waits, result["failed"])


def _run_batch(lab: Lab, url: str, seed: int) -> Path:
    """Run `vllm bench serve`, and return its file of results. A new seed avoids cached prompts."""
    results = lab.folder / f"batch-{seed}.json"
    argv = [lab.program("vllm"), "bench", "serve", f"--base-url={url}", f"--served-model-name={MODEL}"]
    argv += [f"--model={ensure_model(MODELS[MAIN])}", "--dataset-name=random", f"--seed={seed}", *BATCH]
    argv += ["--temperature=0", "--disable-tqdm"]
    argv += ["--save-result", "--save-detailed", f"--result-filename={results}"]
    env = os.environ | {"OPENAI_API_KEY": BATCH_TEAM.key, "HF_HUB_OFFLINE": "1", "no_proxy": "*"}
    done = subprocess.run(argv, env=env, check=False, capture_output=True, text=True, timeout=900)
    if done.returncode:
        raise RuntimeError(f"`vllm bench serve` has failed: {done.stderr[-1000:]}")
    return results

"""L1 to L3: LoRA adapters on real vLLM under `noctaya run`."""

from __future__ import annotations

import time
from collections.abc import Callable, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path
from statistics import median
from typing import Final

import httpx
import psutil
from noctaya_engine_contract.fine_tunes import BASE, FineTunes, train
from noctaya_engine_contract.one_command import QUESTION
from noctaya_kit import until
from noctaya_small_models.catalogue import MAIN, MODELS, ensure_model
from noctaya_small_models.random_checkpoint import write_random_checkpoint

from ..figures import written
from ..lab import Lab, Peer

MANY: Final = 200
AT_ONCE: Final = 8
TOKENS: Final = 16


def new_adapter(lab: Lab) -> None:
    run, http = _start(lab, write_random_checkpoint(lab.folder / BASE), 1)
    _ask_all(http, _names(1))
    seconds = []
    for count in range(2, 2 + lab.pick(quick=3, full=7)):
        names = _names(count)
        train(run.home / names[-1], run.base, seed=count)
        began = time.monotonic()
        run.declare(*names)
        until(partial(_answers, http, names[-1], tokens=1), every=0.05, within=120)
        seconds.append(time.monotonic() - began)
    lab.at_most("from the edit to the answer <= 3 s", median(seconds), 3, "s")
    lab.finding.note("each round", f"{', '.join(map(written, seconds))} s")
    lab.expect_none("the engine stays", len(run.events("replica_starting")) - 1, "restarts")


def wake(lab: Lab) -> None:
    base = write_random_checkpoint(lab.folder / BASE)
    runs = {count: _start(lab, base, count) for count in (1, MANY)}

    def cost(count: int) -> float:
        run, http = runs[count]
        seconds = _cpu_for(run, http, _names(count)[-1:])
        run.fall_asleep()
        return seconds

    ways = {"one adapter": partial(cost, 1), f"{MANY} adapters": partial(cost, MANY)}
    _compare(lab, ways, rounds=lab.pick(quick=1, full=3), limit=1.05)


def eight_at_once(lab: Lab) -> None:
    run, http = _start(lab, ensure_model(MODELS[MAIN]), AT_ONCE)
    names = _names(AT_ONCE)
    _ask_all(http, names)  # wakes the model, and loads the adapters
    folders = [f"{name}-{status['digest']}" for name, status in run.variants().items()]
    process = run.events("process_started")[-1]
    engine = Peer("vllm", process["port"], psutil.Process(process["pid"]))
    direct = lab.stack.enter_context(httpx.Client(base_url=f"{engine.url}/v1", trust_env=False, timeout=600))
    shares = []

    def alone() -> float:
        before = engine.tree_cpu_seconds()
        _ask_all(direct, folders)
        return engine.tree_cpu_seconds() - before

    def ours() -> float:
        before = engine.tree_cpu_seconds()
        whole = _cpu_for(run, http, names)
        shares.append(100 * (1 - (engine.tree_cpu_seconds() - before) / whole))
        return whole

    _compare(lab, {"vLLM alone": alone, "`noctaya run`": ours}, rounds=lab.pick(quick=2, full=6), limit=1.03)
    lab.finding.note("the share of the run and its gateway", f"{written(median(shares))} %")


def _compare(lab: Lab, ways: Mapping[str, Callable[[], float]], *, rounds: int, limit: float) -> None:
    """Measure the second way against the first. They take turns at beginning a round."""
    costs: dict[str, list[float]] = {way: [] for way in ways}
    order = list(ways)
    for _ in range(rounds):
        for way in order:
            costs[way].append(ways[way]())
        order.reverse()
    lab.finding.columns = ("way", "CPU seconds in each round")
    lab.finding.rows += [(way, ", ".join(map(written, each))) for way, each in costs.items()]
    ratio = median(second / first for first, second in zip(*costs.values(), strict=True))
    lab.at_most(f"CPU <= {limit} x", ratio, limit, "x")


def _names(count: int) -> list[str]:
    return [f"tuned-{number}" for number in range(count)]


def _start(lab: Lab, base: Path, count: int) -> tuple[FineTunes, httpx.Client]:
    lab.program("vllm")
    home = lab.folder / f"with-{count}"
    for seed, name in enumerate(_names(count)):
        train(home / name, base, seed)
    run = FineTunes(home, base)
    run.declare(*_names(count))
    return run, lab.stack.enter_context(run.running())


def _cpu_for(run: FineTunes, http: httpx.Client, names: Sequence[str]) -> float:
    """Measure the run with its gateway and its engine, until each name has answered."""
    peer = Peer("noctaya run", 0, psutil.Process(run.child.pid))
    before = peer.tree_cpu_seconds()
    _ask_all(http, names)
    return peer.tree_cpu_seconds() - before


def _ask_all(http: httpx.Client, names: Sequence[str]) -> None:
    with ThreadPoolExecutor(len(names)) as pool:
        if not all(pool.map(partial(_answers, http), names)):
            raise RuntimeError(f"one of {names} gave no answer")


def _answers(http: httpx.Client, name: str, tokens: int = TOKENS) -> bool:
    body = {"model": name, "messages": QUESTION, "max_tokens": tokens, "ignore_eos": True, "temperature": 0}
    return '"finish_reason":"length"' in http.post("/chat/completions", json=body | {"stream": True}).text

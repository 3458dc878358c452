"""S2, S3: standby in `noctaya run`. A swap of two vLLMs against a full start, and a supervisor at rest."""

from __future__ import annotations

import sys
import time
from collections.abc import Mapping, Sequence
from itertools import cycle
from statistics import median
from typing import Final

import psutil
from noctaya_engine_contract.families import VLLM
from noctaya_engine_contract.manifests import standby_manifests
from noctaya_engine_contract.run import Run
from noctaya_small_models.catalogue import MAIN, NEIGHBOUR

from ..figures import milliseconds, written
from ..finding import Headline
from ..lab import Lab, Peer, describe_python
from ..request import first_token
from .swaps import LATER, PAUSE, ROUND

MODELS: Final = (MAIN, NEIGHBOUR)
SHARE_OF_A_START: Final = 0.1
MEGABYTES: Final = 20
PERCENT_OF_A_CORE: Final = 0.5


def swap(lab: Lab) -> None:
    lab.program(VLLM.program)
    run = start_run(lab, stub=False)
    starts = [first_token(run.http, model) for model in MODELS]
    swaps: dict[str, list[float]] = {when: [] for when in ROUND}
    for model, when in zip(cycle(MODELS), ROUND * lab.pick(quick=2, full=10), strict=False):
        time.sleep(PAUSE if when == LATER else 0)
        swaps[when].append(first_token(run.http, model))
    awake = [first_token(run.http, model) for _ in range(5)]
    report_swaps(lab, starts, swaps, awake)


def report_swaps(
    lab: Lab, starts: Sequence[float], swaps: Mapping[str, Sequence[float]], awake: Sequence[float]
) -> None:
    """Compare with the quicker start: the other one may have filled caches, which would flatter standby."""
    lab.finding.columns = ("the model is", "requests", "min ms", "p50 ms", "max ms")
    cases = {"at zero": starts, **{f"on standby, asked {when}": times for when, times in swaps.items()}}
    for case, times in {**cases, "awake": awake}.items():
        lab.finding.rows.append((case, str(len(times)), *milliseconds(times, 0, 50, 100)))
    lab.finding.note("a full start", f"{written(min(starts))} s")
    lab.finding.note("awake", f"{written(median(awake))} s")
    for when, times in swaps.items():
        lab.at_most(
            f"{when}, a swap takes at most a tenth of a full start",
            median(times) / min(starts),
            SHARE_OF_A_START,
            "x",
            f"{written(median(times))} s",
            headline=Headline(f"Swap of vLLM on standby, on CPUs, {when}", "a full start"),
        )


def rest(lab: Lab) -> None:
    lab.versions["Python"] = describe_python(sys.executable)
    run = start_run(lab, stub=True)
    for model in (*MODELS, *MODELS):
        first_token(run.http, model)
    states = {"on standby": MAIN, "awake": NEIGHBOUR}
    peers = {state: Peer(model, 0, psutil.Process(run.engine_pid(model))) for state, model in states.items()}
    time.sleep(PAUSE)
    begun, before = time.monotonic(), {state: peer.cpu_seconds() for state, peer in peers.items()}
    time.sleep(lab.pick(quick=10, full=60))
    seconds = time.monotonic() - begun
    percent = {state: 100 * (peer.cpu_seconds() - before[state]) / seconds for state, peer in peers.items()}
    memory = {state: peer.megabytes() for state, peer in peers.items()}
    for what, values, limit, unit in [
        ("Memory", memory, MEGABYTES, "MB"),
        ("CPU", percent, PERCENT_OF_A_CORE, "% of a core"),
    ]:
        lab.at_most(f"{what} <= {limit} {unit}", max(values.values()), limit, unit)


def start_run(lab: Lab, *, stub: bool) -> Run:
    run = Run(VLLM, lab.folder, stub=stub)
    lab.stack.callback(run.close)
    run.manifests = standby_manifests()
    run.start()
    return run

"""A1: recorded sessions of a coding agent on llama-server, with and without sleeps and `promptCacheDisk`."""

from __future__ import annotations

import random
import time
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Final, NamedTuple

import httpx
from noctaya_small_models.random_models import write_shallow_model

from ..cached_run import CachedRun, drop_saved_pages
from ..figures import written
from ..finding import Headline
from ..lab import Lab
from ..request import CHAT
from ..sessions import Request, cost_of_sleeping, count_pauses, first_sessions, read_sessions, requests_of
from .swaps import check_starts

MODEL: Final = "coder"
TEMPLATE: Final = "{% for message in messages %}{{ message.content }}{% endfor %}"
"""Has no markers of roles, which would count many times too much in shortened prompts."""


class Variant(NamedTuple):
    name: str
    sleeps: bool
    saves: bool


AWAKE: Final = Variant("never sleeps", sleeps=False, saves=False)
AWAKE_SAVING: Final = Variant("never sleeps, with `promptCacheDisk`", sleeps=False, saves=True)
SLEEPING: Final = Variant("sleeps", sleeps=True, saves=False)
SLEEPING_SAVING: Final = Variant("sleeps, with `promptCacheDisk`", sleeps=True, saves=True)
VARIANTS: Final = (AWAKE, AWAKE_SAVING, SLEEPING, SLEEPING_SAVING)


@dataclass
class Cost:
    tokens: int = 0
    seconds: float = 0.0
    cpu_seconds: float = 0.0


def measure(lab: Lab) -> None:
    assert lab.trace is not None
    recorded = read_sessions(lab.trace)
    sessions = first_sessions(recorded, pauses=lab.pick(quick=1, full=10))
    requests, pauses = list(requests_of(sessions)), count_pauses(sessions)
    models = {MODEL: write_model(lab, requests)}
    runs = {variant: CachedRun(lab, models, saves=variant.saves) for variant in VARIANTS}
    costs = replay(runs, requests)
    for variant, run in runs.items():
        check_starts(run.lab, 1 + pauses if variant.sleeps else 1)
    turns = sum(map(len, sessions))
    lab.finding.note(
        "replayed", f"{len(sessions)} of {len(recorded)} sessions, {turns} turns, {pauses} pauses"
    )
    lab.finding.note(
        "the tokens that sleeping costs by the trace's own counts",
        f"{written(cost_of_sleeping(sessions))} x in these sessions, "
        f"{written(cost_of_sleeping(recorded))} x in all",
    )
    report(lab, costs)


def write_model(lab: Lab, requests: Sequence[Request]) -> dict[str, object]:
    """Write a random model. Returns its entry in a models file."""
    weights, template = lab.folder / "random.gguf", lab.folder / "template.jinja"
    write_shallow_model(weights)
    template.write_text(TEMPLATE)
    context = 1024 + max(len(request.prompt) + request.answer_tokens for request in requests)
    return {"source": str(weights), "context": context, "args": ["--chat-template-file", str(template)]}


def replay(runs: Mapping[Variant, CachedRun], requests: Sequence[Request]) -> dict[Variant, Cost]:
    """Send each request to all runs in a random order, so that other work slows them alike."""
    for run in runs.values():
        ask(run.http, Request("Hello", 1))
    cpu_before = {variant: run.peer.tree_cpu_seconds() for variant, run in runs.items()}
    costs, order = {variant: Cost() for variant in runs}, random.Random(0)
    for request in requests:
        for variant, run in runs.items():
            if variant.sleeps and request.after_pause:
                run.sleep(MODEL)
                drop_saved_pages(run.lab.folder)
        for variant in order.sample(list(runs), len(runs)):
            begun = time.monotonic()
            tokens = ask(runs[variant].http, request)
            costs[variant].seconds += time.monotonic() - begun
            if not request.first:
                costs[variant].tokens += tokens
    for variant, run in runs.items():
        costs[variant].cpu_seconds = run.peer.tree_cpu_seconds() - cpu_before[variant]
    return costs


def ask(http: httpx.Client, request: Request) -> int:
    """Return how many prompt tokens the engine read. Raises RuntimeError if it doesn't say."""
    question = {
        "model": MODEL,
        "messages": [{"role": "user", "content": request.prompt}],
        "max_tokens": request.answer_tokens,
        "ignore_eos": True,
        "temperature": 0,
    }
    answer = http.post(CHAT, json=question)
    if not answer.is_success or "timings" not in answer.json():
        raise RuntimeError(f"{answer.url} answered {answer.status_code}: {answer.text[:200]}")
    return int(answer.json()["timings"]["prompt_n"])


def report(lab: Lab, costs: Mapping[Variant, Cost]) -> None:
    lab.finding.columns = ("the model", "prompt tokens read", "time of all requests", "CPU")
    for variant, cost in costs.items():
        cells = written(cost.tokens), f"{written(cost.seconds)} s", f"{written(cost.cpu_seconds)} s"
        lab.finding.rows.append((variant.name, *cells))
    awake = costs[AWAKE]
    unsaved = f"sleeping without the setting: {written(costs[SLEEPING].tokens / awake.tokens)} x"
    lab.at_most(
        "tokens read with sleeps <= 1.3 x",
        costs[SLEEPING_SAVING].tokens / awake.tokens,
        1.3,
        "x",
        headline=Headline(
            "Tokens read in agents' sessions, with sleeps and `promptCacheDisk`", f"never sleeping; {unsaved}"
        ),
    )
    lab.at_most(
        "time without sleeps <= 1.05 x",
        costs[AWAKE_SAVING].seconds / awake.seconds,
        1.05,
        "x",
        f"CPU {written(costs[AWAKE_SAVING].cpu_seconds / awake.cpu_seconds)} x",
        headline=Headline(
            "Time of agents' sessions with `promptCacheDisk` and no sleep", "without the setting"
        ),
    )

"""B9: the throughput of `noctaya run` against llama-server 1.0.0 on its own defaults."""

from __future__ import annotations

import random
import time
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from typing import Final

import httpx

from ..busy.clients import BATCH_TEAM
from ..cached_run import NATIVE_ENGINE
from ..figures import written
from ..lab import Lab
from ..request import CHAT
from .real_engines import ALONE, MODEL, OURS, start_llama_servers

LEAST_SHARE: Final = 0.97
WORDS: Final = ("cat", "dog", "house", "tree", "water", "light", "book", "road", "green", "small")
"""Each is one token."""


@dataclass(frozen=True, kw_only=True)
class Case:
    requests: int
    connections: int
    prompt: int
    """The mean number of new tokens in a request."""
    answer: int
    history: int = 0
    """Tokens that each conversation has before the first round. With 0, each request is new."""


CASES: Final = {
    "a short batch": Case(requests=16, connections=8, prompt=32, answer=8),
    "three chats": Case(requests=3, connections=3, prompt=60, answer=64),
    "long prompts": Case(requests=4, connections=4, prompt=600, answer=8),
    "four conversations of 4,000 tokens": Case(requests=4, connections=4, prompt=40, answer=16, history=4000),
}


def measure(lab: Lab) -> None:
    alone, ours = start_llama_servers(lab, NATIVE_ENGINE)
    ports = {ALONE: alone, OURS: ours}
    lab.finding.columns = ("case", f"{ALONE}, seconds in each round", OURS)
    headers = {"authorization": f"Bearer {BATCH_TEAM.key}"}
    with httpx.Client(headers=headers, trust_env=False, timeout=900) as client:
        for port in ports.values():
            _ask_all(client, port, ["Hi"], connections=1, answer=1)  # an engine's first answer is slow
        for name, case in CASES.items():
            seconds = _compare(lab, client, ports, case)
            lab.finding.rows.append((name, *(", ".join(map(written, each)) for each in seconds.values())))
            share = sum(seconds[ALONE]) / sum(seconds[OURS])
            target = f"throughput of {name} >= {LEAST_SHARE} x"
            lab.finding.at_most(target, LEAST_SHARE, share, f"{written(share)} x")


def _compare(lab: Lab, client: httpx.Client, ports: dict[str, int], case: Case) -> dict[str, list[float]]:
    """Time the same requests both ways. A quick run has one round, and a tenth of each prompt."""
    chance = random.Random(repr(case))

    def text(tokens: float) -> str:
        count = int(tokens) // lab.pick(quick=10, full=1)
        return "".join(f" {word}" for word in chance.choices(WORDS, k=count))

    histories = [text(case.history) for _ in range(case.requests)]
    if case.history:
        with ThreadPoolExecutor() as threads:  # this is not timed, so both engines read at once
            list(
                threads.map(
                    lambda port: _ask_all(client, port, histories, connections=1, answer=1), ports.values()
                )
            )
    seconds: dict[str, list[float]] = {way: [] for way in ports}
    order = list(ports)
    for _ in range(lab.pick(quick=1, full=4)):
        prompts = [each + text(case.prompt * chance.uniform(0.5, 1.5)) for each in histories]
        for way in order:
            # The engine's default cache is one context. Two long conversations could fill it, and fail.
            connections = 1 if case.history and way == ALONE else case.connections
            seconds[way].append(
                _ask_all(client, ports[way], prompts, connections=connections, answer=case.answer)
            )
        order.reverse()  # a machine that gets faster or slower then favours neither way
    return seconds


def _ask_all(
    client: httpx.Client, port: int, prompts: Sequence[str], *, connections: int, answer: int
) -> float:
    """Return the seconds until all prompts are answered. Raises RuntimeError if one is not."""

    def ask(prompt: str) -> None:
        messages = [{"role": "user", "content": prompt}]
        body = {
            "model": MODEL,
            "messages": messages,
            "max_tokens": answer,
            "ignore_eos": True,
            "temperature": 0,
        }
        reply = client.post(f"http://127.0.0.1:{port}{CHAT}", json=body)
        if reply.json().get("usage", {}).get("completion_tokens") != answer:
            raise RuntimeError(f"port {port} answered {reply.status_code}: {reply.text[:200]}")

    begun = time.monotonic()
    with ThreadPoolExecutor(connections) as threads:
        list(threads.map(ask, prompts))
    return time.monotonic() - begun

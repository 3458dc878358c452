"""A2: the first token of a long conversation after another model's turn, in `noctaya run` and in Ollama."""

from __future__ import annotations

import random
from collections.abc import Mapping, Sequence
from statistics import median
from typing import Final, NamedTuple

import httpx
from noctaya_small_models.catalogue import GGUF, MAIN, MODELS, NEIGHBOUR, ensure_model

from ..cached_run import CachedRun, connect, drop_saved_pages
from ..figures import written
from ..finding import Headline
from ..lab import Lab, Peer, say
from ..request import Message, first_token, stream_one_token
from .swaps import check_starts
from .together import OLLAMA, start_ollama

SAVING: Final = "with `promptCacheDisk`"
PLAIN: Final = "without the setting"
ORDER: Final = (SAVING, PLAIN, SAVING, OLLAMA, SAVING)
"""The slow systems are measured once, since each reads for minutes."""
CONTEXT: Final = 8192
WORDS: Final = ("file", "test", "line", "code", "name", "list", "read", "write", "error", "value")
"""Each is one token."""
MARKER_TOKENS: Final = 5
"""What the chat template adds to a message."""


class Return(NamedTuple):
    """The conversation's next turn, and the other model's turn before it."""

    seconds: float
    cpu_seconds: float
    prompt_tokens: int
    other_seconds: float


def measure(lab: Lab) -> None:
    files = {name: ensure_model(model) / GGUF for name, model in MODELS.items()}
    models = {
        name: {"source": str(file), "context": CONTEXT, "memory": "2Gi"} for name, file in files.items()
    }
    runs = {
        name: CachedRun(lab, models, "--host-memory=3Gi", saves=name == SAVING) for name in (SAVING, PLAIN)
    }
    parameters = f"PARAMETER num_thread 1\nPARAMETER num_ctx {CONTEXT}\n"
    peers = {name: run.peer for name, run in runs.items()}
    # This version's flash attention is slow on CPUs, which would flatter the cache.
    settings = {"OLLAMA_MAX_LOADED_MODELS": "1", "OLLAMA_FLASH_ATTENTION": "0"}
    peers[OLLAMA] = start_ollama(lab, files, parameters, **settings)
    clients = {name: connect(lab, peer.url) for name, peer in peers.items()}

    words, tokens = random.Random(0), lab.pick(quick=1200, full=7000)
    conversation = [invent_message(words, "user", tokens)]
    for http in clients.values():
        first_token(http, MAIN)
    # The other systems keep nothing beyond the engine's process, so a first reading would not help them.
    stream_one_token(clients[SAVING], MAIN, conversation)
    returns: dict[str, list[Return]] = {name: [] for name in peers}
    for name in ORDER:
        if name == SAVING:
            conversation += [invent_message(words, role, 25) for role in ("assistant", "user")]
        latest = come_back(lab, peers[name], clients[name], conversation)
        say(f"{name}: {latest}")
        if latest.prompt_tokens < tokens:
            raise RuntimeError(f"{name}: the conversation was cut to {latest.prompt_tokens} tokens")
        returns[name].append(latest)
    for name, run in runs.items():
        check_starts(run.lab, 1 + 2 * ORDER.count(name))
    lab.finding.note("saved on disk", f"{written(drop_saved_pages(lab.folder) / 2**20)} MB")
    report(lab, returns)


def invent_message(words: random.Random, role: str, tokens: int) -> Message:
    return {"role": role, "content": " ".join(words.choices(WORDS, k=tokens - MARKER_TOKENS))}


def come_back(lab: Lab, peer: Peer, http: httpx.Client, conversation: Sequence[Message]) -> Return:
    """Give the other model a turn, and then continue the conversation."""
    other_seconds = first_token(http, NEIGHBOUR)
    drop_saved_pages(lab.folder)
    cpu_before = peer.tree_cpu_seconds()
    seconds, tokens = stream_one_token(http, MAIN, conversation, stream_options={"include_usage": True})
    return Return(seconds, peer.tree_cpu_seconds() - cpu_before, tokens, other_seconds)


def report(lab: Lab, returns: Mapping[str, Sequence[Return]]) -> None:
    lab.finding.columns = ("system", "prompt tokens", "first token", "CPU", "the other model's first token")
    for name, turns in returns.items():
        for turn in turns:
            times = (f"{written(each)} s" for each in (turn.seconds, turn.cpu_seconds, turn.other_seconds))
            lab.finding.rows.append((name, written(turn.prompt_tokens), *times))
    seconds = {name: median(turn.seconds for turn in turns) for name, turns in returns.items()}
    cpu = {name: median(turn.cpu_seconds for turn in turns) for name, turns in returns.items()}
    for name, limit in ((PLAIN, 0.1), (OLLAMA, 0.25)):
        lab.at_most(
            f"first token <= {limit} x ({name})",
            seconds[SAVING] / seconds[name],
            limit,
            "x",
            f"{written(seconds[SAVING])} s; CPU {written(cpu[SAVING] / cpu[name])} x",
            headline=Headline(
                f"A long conversation's first token after a swap, {SAVING}",
                f"{name}: {written(seconds[name])} s",
            ),
        )

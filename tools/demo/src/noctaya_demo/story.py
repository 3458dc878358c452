"""The demo's steps: the openai SDK wakes sleeping models, and each step checks the result."""

from __future__ import annotations

import json
import sys
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from functools import partial
from typing import TYPE_CHECKING

from noctaya_kit import Child, during, until
from noctaya_kit.page import page_address

if TYPE_CHECKING:
    import openai

SERVICE = "smollm2"
TIMEOUT = 150.0
HELLO = f'{{"model":"{SERVICE}","stream":true,"messages":[{{"role":"user","content":"Hello!"}}]}}'

say = partial(print, end="", flush=True)


@dataclass
class Timing:
    """When a request was sent and when its events arrived, on the monotonic clock."""

    model: str
    sent: float = field(default_factory=time.monotonic)
    heartbeats: list[float] = field(default_factory=list)
    tokens: list[float] = field(default_factory=list)


@contextmanager
def step(name: str) -> Iterator[None]:
    """Begin a line of output, and end it with the time that the block took."""
    began = time.monotonic()
    say(f"  • {name:<8} ")
    yield
    say(f"  ({time.monotonic() - began:.1f} s)\n")


def wake_and_sleep(url: str, running: Callable[[], set[str]], *, names: Sequence[str]) -> Timing:
    """Returns the first cold request's timing. `running` returns the services that have a model server."""
    import openai  # noqa: PLC0415 - the downloads start first

    client = openai.OpenAI(base_url=url, api_key="none", max_retries=0, timeout=TIMEOUT)
    cold_starts = []
    try:
        with step("asleep"):
            listed = sorted(model.id for model in client.models.list())
            assert listed == sorted(names), f"{url}/models lists {listed}, not {sorted(names)}"
            during(lambda: not running(), seconds=1, what="a list of models wakes none", seen=running)
            say(f"{url}/models lists {' and '.join(names)}, no model server runs")
        for name in names:
            with step("cold"):
                assert name not in running(), f"{name} ran before it was asked"
                cold_starts.append(ask(client, name, "Write one sentence about the moon."))
                ran = name in running()
            with step("warm"):
                ask(client, name, "Write one sentence about the sea.")
                # The model sleeps 5 s after an answer, so one look can be too late on a busy machine.
                assert ran or name in running(), f"{name} answered, but only these run: {running()}"
    except openai.OpenAIError as error:
        raise AssertionError(f"{error} {error.__cause__ or ''}") from error
    client.close()
    with step("idle"):
        # On a cluster, each look starts kubectl.
        until(lambda: not running(), within=TIMEOUT, every=1, what="the model servers are gone", seen=running)
        say("nobody asked for a while: no model server runs, its memory is free")
    return cold_starts[0]


def ask(client: openai.OpenAI, model: str, question: str) -> Timing:
    """Stream an answer and show what arrives: heartbeats too, which the SDK itself passes over."""
    say(f"{model}: “{question}” ")
    answer, last, timing = "", "", Timing(model)
    with client.chat.completions.with_streaming_response.create(
        model=model,
        messages=[{"role": "user", "content": question}],
        max_tokens=32,
        temperature=0,
        stream=True,
    ) as response:
        for line in response.iter_lines():
            if line.startswith(": heartbeat"):
                timing.heartbeats.append(time.monotonic())
                say("♥")
            elif line.startswith("data: {"):
                timing.tokens.append(time.monotonic())
                last = line
                for choice in json.loads(line.removeprefix("data: ")).get("choices", ()):
                    text = choice["delta"].get("content") or ""
                    say(" → " * (not answer and bool(text)) + text.replace("\n", " "))
                    answer += text
    assert answer.strip(), f"the answer is empty; its last event: {last or None}"
    return timing


def stay(url: str, service: Child, *, place: Sequence[str]) -> None:
    """Print a request to try and the page's address, and wait for Ctrl-C. `place` is for `noctaya ui`."""
    ui = Child(
        "noctaya ui", [sys.executable, "-m", "noctaya_cli", "ui", *place], log=service.log.with_name("ui")
    )
    try:
        with suppress(KeyboardInterrupt):
            page = page_address(ui)
            print("\n  It stays up. Wake the model yourself, or in the page; Ctrl-C ends everything:\n")
            say(f"    curl -N {url}/chat/completions -H 'content-type: application/json' -d '{HELLO}'\n\n")
            say(f"    {page}\n\n")
            while True:
                service.check_running()
                time.sleep(0.5)
    finally:
        ui.stop()

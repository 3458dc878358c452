"""Clients of the models of a `Machine`."""

import json
import threading
from concurrent.futures import Future, ThreadPoolExecutor
from dataclasses import dataclass, field
from itertools import product
from typing import get_args

from noctaya_kit import WAIT_SECONDS, until
from noctaya_model_stub.device import Step

from .answers import lines_of
from .shared_device import Gateway, Machine, Model

TEXT = "token0 token1 token2 "


@dataclass(eq=False)
class Sent:
    gateway: Gateway
    model: Model
    begun: threading.Event = field(default_factory=threading.Event)
    """Set by the first token."""
    text: Future[str] = field(init=False)


class Clients:
    """Sends requests from threads, and remembers them."""

    def __init__(self, machine: Machine, pool: ThreadPoolExecutor) -> None:
        self.machine, self.pool = machine, pool
        self.sent: list[Sent] = []

    def send(self, gateway: Gateway, model: Model, *, stream: bool = False) -> Sent:
        sent = Sent(gateway, model)
        sent.text = self.pool.submit(self.answer, sent, stream=stream)
        self.sent.append(sent)
        return sent

    def answer(self, sent: Sent, *, stream: bool) -> str:
        """The text of an answer that ended properly."""
        url = f"{sent.gateway.url}/v1/completions"
        body = {"model": sent.model.name, "prompt": "Hello", "max_tokens": 3, "stream": stream}
        lines = []
        with self.machine.http.stream("POST", url, json=body) as response:
            for line in lines_of(response, within=WAIT_SECONDS):
                if line.strip() and not line.startswith(":"):
                    lines.append(line.removeprefix("data: "))
                    sent.begun.set()
        assert response.is_success, lines
        assert not stream or lines.pop() == "[DONE]", lines
        assert all('"choices"' in line for line in lines), lines
        return "".join(json.loads(line)["choices"][0]["text"] for line in lines)

    def ask(self, gateway: Gateway, model: Model) -> None:
        assert self.send(gateway, model).text.result().endswith(TEXT)

    def hold(self, gateway: Gateway, model: Model) -> None:
        """Send a request, and see that the gateway holds it.

        A draining model is awake again while its waiter stalls. A request that it answers in that time is
        followed by another.
        """
        before, sent = gateway.held(model.name), self.send(gateway, model)

        def is_held() -> bool:
            nonlocal sent
            if sent.text.done():
                assert sent.text.result().endswith(TEXT)
                sent = self.send(gateway, model)
            return gateway.held(model.name) > before

        until(is_held, what=f"a held request for {model.name}", every=0.02)

    def keep_busy(self, gateway: Gateway, model: Model) -> Sent:
        """A stream that does not end before `release`."""
        self.machine.device.hold(model.name, "stream")
        sent = self.send(gateway, model, stream=True)
        until(sent.begun.is_set, what=f"a stream of {model.name}", every=0.01)
        return sent

    def release(self) -> None:
        for name, step in product(self.machine.models, get_args(Step)):
            self.machine.device.release(name, step)

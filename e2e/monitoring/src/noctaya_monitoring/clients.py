"""Clients of a gateway: threads that ask again and again until they are stopped."""

from __future__ import annotations

import threading
from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Final

import httpx

PATH: Final = "/v1/chat/completions"
BODY: Final = {"model": "stub", "stream": True, "messages": [{"role": "user", "content": "hi"}]}


@contextmanager
def clients(
    url: str, count: int, *, pause: float = 0.2, patience: float = 600.0, key: str = ""
) -> Iterator[Counter[int]]:
    """Counts statuses, 0 for no answer. A client leaves after `patience` seconds."""
    statuses: Counter[int] = Counter()
    stopping = threading.Event()

    def ask(http: httpx.Client) -> int:
        try:
            with http.stream("POST", f"{url}{PATH}", json=BODY) as answer:
                any(stopping.is_set() for _ in answer.iter_raw())
                return answer.status_code
        except httpx.TransportError:  # it lost patience, or the connection was cut
            return 0

    def work() -> None:
        with httpx.Client(trust_env=False, timeout=patience, headers={"x-api-key": key}) as http:
            while not stopping.wait(pause):
                statuses[ask(http)] += 1

    threads = [threading.Thread(target=work, daemon=True) for _ in range(count)]
    for thread in threads:
        thread.start()
    try:
        yield statuses
    finally:
        stopping.set()  # an answer that is on its way is cut off with the process

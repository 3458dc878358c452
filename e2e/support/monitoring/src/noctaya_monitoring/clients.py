"""Threads that send one request after another to a gateway."""

import threading
from collections.abc import Iterator
from contextlib import contextmanager, suppress

import httpx

PATH = "/v1/chat/completions"
BODY = {"model": "stub", "stream": True, "messages": [{"role": "user", "content": "hi"}]}


@contextmanager
def clients(
    url: str, count: int, *, pause: float = 0.2, timeout: float = 600, key: str = ""
) -> Iterator[None]:
    stopping = threading.Event()

    def work() -> None:
        with httpx.Client(base_url=url, trust_env=False, timeout=timeout, headers={"x-api-key": key}) as http:
            while not stopping.wait(pause):
                with suppress(httpx.TransportError), http.stream("POST", PATH, json=BODY) as answer:
                    any(stopping.is_set() for _ in answer.iter_raw())

    for _ in range(count):
        threading.Thread(target=work, daemon=True).start()
    try:
        yield
    finally:
        stopping.set()  # a request that still waits ends with the gateway

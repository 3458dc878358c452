"""A second gateway in front of the main service's engine, with a key that has a limit of tokens.

Nothing has told it the engine's room.
"""

import sys
from collections.abc import Iterator
from contextlib import contextmanager
from itertools import islice
from pathlib import Path

import httpx
from noctaya_api.messages.gateway_usage import KeyUsage, parse_gateway_usage
from noctaya_kit import Child, free_ports, until
from noctaya_small_models.catalogue import MAIN

from .run import TIMEOUT, Run
from .usage import request_of

KEY = "sk-with-a-limit-of-tokens"
BATCH_KEY = "sk-of-a-batch-job"


@contextmanager
def limited_gateway(run: Run) -> Iterator[httpx.Client]:
    """A client with that key, once the gateway knows which engine it is."""
    keys = run.folder / "keys"
    keys.write_text(f"{KEY} tpm=1000000\n{BATCH_KEY}\n")
    (port,) = free_ports(1)
    env = {
        "NOCTAYA_BACKEND_URL": run.engine_url(MAIN),
        "NOCTAYA_HEALTH_PATH": "/v1/models",  # Ollama has no /health
        "NOCTAYA_LISTEN_ADDR": f"127.0.0.1:{port}",
        "NOCTAYA_SCALER_LISTEN_ADDR": "127.0.0.1:0",
        "NOCTAYA_CLIENT_API_KEY_FILE": str(keys),
    }
    program = Path(sys.executable).with_name("noctaya-gateway")
    gateway = Child("gateway", [program], log=run.folder / "limited.log", env=env)
    url, headers = f"http://127.0.0.1:{port}", {"x-api-key": KEY}
    try:
        with httpx.Client(base_url=url, headers=headers, timeout=TIMEOUT, trust_env=False) as client:
            until(lambda: _knows_engine(client), within=120, what="the gateway knows the engine")
            path, body = request_of(run, "chat", stream=True, max_tokens=1)
            client.post(path, json=body).raise_for_status()  # a first stream of vLLM is not asked for counts
            yield client
    finally:
        gateway.stop()


def _knows_engine(client: httpx.Client) -> bool:
    try:
        models = client.get("/v1/models").json().get("data", [])
    except httpx.ConnectError:
        return False
    return any(model["owned_by"] != "noctaya" for model in models)


def sums(client: httpx.Client) -> KeyUsage:
    """All that this gateway has counted."""
    services = parse_gateway_usage(client.get("/noctaya/usage").content).services
    return sum((service.total for service in services), KeyUsage())


def leave_stream(run: Run, client: httpx.Client, *, events: int) -> KeyUsage:
    """Leave a long answer after some events; returns the sums once the gateway has counted it."""
    before, family = sums(client), run.family
    path, body = request_of(run, "chat", stream=True, max_tokens=family.longest_answer, **family.long_answer)
    with client.stream("POST", path, json=body) as stream:
        list(islice(filter(None, stream.raise_for_status().iter_lines()), events))
    until(lambda: sums(client).requests > before.requests, what="the gateway sees the client leave")
    return sums(client)

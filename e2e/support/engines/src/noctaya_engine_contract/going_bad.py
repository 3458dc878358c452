"""`noctaya run` with a real llama-server that can be made to go bad, and clients that keep asking it."""

import json
import os
import subprocess
import sys
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Final

import httpx
import yaml
from noctaya_api import names
from noctaya_kit import json_lines, until
from noctaya_small_models.catalogue import GGUF, MAIN, MODELS, ensure_model

from .decode_faults import DecodeFaults
from .one_command import QUESTION, ask, serving

MODEL: Final = "chat"
FALLBACK: Final = "spare"
ENGINE_KEY: Final = "key-of-the-engine"
CLIENT_TIMEOUT: Final = 30
"""Seconds after which a client leaves."""
HASTY_CLIENTS: Final = 8
"""Their waits add up, so one round of them raises a suspicion."""
_NOCTAYA: Final = Path(sys.executable).with_name("noctaya")


@dataclass(frozen=True)
class FaultyRun:
    home: Path
    client: httpx.Client
    faults: DecodeFaults

    def who_answers(self) -> str:
        """Ask the model once. Returns the name of the model that has answered, if any has."""
        body = {"model": MODEL, "messages": QUESTION, "max_tokens": 1}
        deadline = time.monotonic() + CLIENT_TIMEOUT
        try:
            with self.client.stream("POST", "/chat/completions", json=body, timeout=CLIENT_TIMEOUT) as answer:
                content = b""
                for chunk in answer.iter_bytes():
                    if time.monotonic() > deadline:  # heartbeats defeat the timeout
                        return ""
                    content += chunk
        except httpx.TimeoutException:
            return ""
        return str(json.loads(content).get("model", ""))

    def ask_until(self, name: str, *, every: float) -> None:
        """Keep asking the model until the answer comes from `name`."""
        until(lambda: self.who_answers() == name, within=400, every=every, what=f"{name} answers")

    def await_running(self) -> None:
        """Wait until a request has reached the engine."""
        url = self.client.base_url.copy_with(path=names.PATH_SERVICES)
        until(lambda: any(each.get("running") for each in self.client.get(url).json()["services"]))

    def raise_suspicion(self) -> None:
        """Send requests whose clients soon leave. A client that stays raises one only after four minutes."""
        body = {"model": MODEL, "messages": QUESTION, "max_tokens": 1}
        with ThreadPoolExecutor(HASTY_CLIENTS) as pool:
            for _ in range(HASTY_CLIENTS):
                pool.submit(self.client.post, "/chat/completions", json=body, timeout=9)

    def was_closed(self) -> bool:
        return any("gets no new requests" in each["reason"] for each in self.events("phase"))

    def events(self, kind: str) -> list[dict[str, Any]]:
        events = json_lines(self.home / "events")
        return [each for each in events if each["event"] == kind and each["service"] == MODEL]

    def wait_for_output(self, text: str, *words: str) -> str:
        """Repeat a command until its output has `text`. Returns that output in one line."""
        env = {"HOME": str(self.home), "PATH": os.defpath, "PYTHONPYCACHEPREFIX": sys.pycache_prefix or ""}

        def read() -> str:
            done = subprocess.run([_NOCTAYA, *words, "--local"], env=env, capture_output=True, check=True)
            output = " ".join(done.stdout.decode().split())
            assert text in output, output
            return output

        return until(read, what=text, every=1)


@contextmanager
def faulty_run(
    home: Path,
    *,
    stall_seconds: int = 600,
    has_fallback: bool = False,
    program: str = "llama-server",
    settings: dict[str, Any] | None = None,
) -> Iterator[FaultyRun]:
    """Yield a run whose engines are awake, and still healthy. Its clients send `ENGINE_KEY`."""
    faults = DecodeFaults(home)
    entry = {"source": str(ensure_model(MODELS[MAIN]) / GGUF), "context": 512} | (settings or {})
    models = {MODEL: entry | {"env": faults.environment()}}
    if has_fallback:
        models[MODEL]["fallback"] = FALLBACK
        models[FALLBACK] = entry | {"minReplicas": 1}
    (home / "models.yaml").write_text(yaml.safe_dump({"models": models}))

    stall_timeout = f"--gateway-env=NOCTAYA_STALL_TIMEOUT={stall_seconds}s"
    with serving(_NOCTAYA, home, program, "models.yaml", stall_timeout) as client:
        client.headers["Authorization"] = f"Bearer {ENGINE_KEY}"
        run = FaultyRun(home, client, faults)
        if has_fallback:
            ask(client, FALLBACK)
        run.ask_until(MODEL, every=1)
        yield run

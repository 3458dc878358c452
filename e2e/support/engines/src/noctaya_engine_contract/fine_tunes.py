"""`noctaya run` with real vLLM, a base, and a variant for each of some adapters in local folders."""

import json
import os
import subprocess
import sys
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import Any, Final

import httpx
from noctaya_kit import Child, json_lines, until
from noctaya_small_models.adapters import write_peft_adapter

from .families import UNCOMPILED_VLLM
from .one_command import environment_of

BASE: Final = "base"
CONTEXT: Final = 512
ARGUMENTS: Final = ("--dtype=float32", "--max-num-seqs=16", "--kv-cache-memory-bytes=400000000")
VARIABLES: Final = {**UNCOMPILED_VLLM, "VLLM_NO_USAGE_STATS": "1"}
_COMMAND: Final = (sys.executable, "-m", "noctaya_cli")


def train(folder: Path, base: Path, seed: int, **config: Any) -> Path:
    """Write an adapter that changes the KV cache too, so that a shared prefix would show in the answer."""
    return write_peft_adapter(folder, base, seed=seed, modules=("v_proj", "o_proj"), scale=0.1, **config)


class FineTunes:
    """The adapter of each variant is the folder of that name in `home`."""

    def __init__(self, home: Path, base: Path) -> None:
        self.home, self.base = home, base
        self._env = environment_of(home, "vllm")

    def declare(self, *names: str, flags: Sequence[str] = (), **settings: str) -> None:
        """Save the models file with these variants."""
        model = {"source": str(self.base), "context": CONTEXT, "args": (*ARGUMENTS, *flags), "env": VARIABLES}
        model["variants"] = {name: {"adapter": f"./{name}"} for name in names}
        (self.home / "next").write_text(json.dumps({"models": {BASE: model | settings}}))
        (self.home / "next").replace(self.home / "models.yaml")

    @contextmanager
    def running(self) -> Iterator[httpx.Client]:
        """Start the run, and wait until it has checked all adapters."""
        words = ["run", "--logs", "--port=0", f"--events={self.home}/events", f"{self.home}/models.yaml"]
        self.child = Child("noctaya run", [*_COMMAND, *words], log=self.home / "log", env=self._env)
        try:
            url = until(lambda: self.events("service_started"), within=300)[0]["url"]
            until(self._has_checked_all, every=1, within=300)
            with httpx.Client(base_url=url, timeout=600, trust_env=False) as client:
                yield client
        finally:
            self.child.stop(grace=60)

    def events(self, kind: str) -> list[Any]:
        self.child.check_running()
        return [each for each in json_lines(self.home / "events") if each["event"] == kind]

    def variants(self) -> dict[str, Any]:
        """Read each variant's status."""
        services = json.loads(self._command("status", "-o", "json"))
        return {each["name"]: each for service in services for each in service["variants"]}

    def _has_checked_all(self) -> bool:
        states = {each["state"] for each in self.variants().values()}
        return bool(states) and "pending" not in states

    def fall_asleep(self) -> None:
        self._command("stop", BASE)
        until(lambda: len(self.events("replica_gone")) == len(self.events("replica_starting")), within=120)

    def _command(self, *words: str) -> str:
        env = {name: value for name, value in {**os.environ, **self._env}.items() if value is not None}
        return subprocess.check_output([*_COMMAND, *words, "--local"], env=env, text=True)

"""One `noctaya run` with two services of a family that take turns on one accelerator."""

import shlex
import sys
from contextlib import AbstractContextManager
from os import get_exec_path, pathsep
from pathlib import Path
from typing import Any

import httpx
import yaml
from noctaya_kit import Child, Hold, json_lines, until
from noctaya_parts import ensure
from noctaya_parts.cache import user_cache
from noctaya_small_models.catalogue import GGUF, MODELS, NEIGHBOUR, ensure_model, write_adapter

from .families import Family
from .manifests import manifests

TIMEOUT = 600.0
"""Seconds for a request. The first start of vLLM on a busy machine takes minutes."""


class Run:
    """The folder keeps the weights and Ollama's store from one `start` to the next.

    The stub takes the engine's place in both services with `stub`, and in one with `stub_neighbour`.
    """

    def __init__(
        self, family: Family, folder: Path, *, stub: bool = False, stub_neighbour: bool = False
    ) -> None:
        self.family = family
        self.folder = folder
        self.stub = stub
        self.url = ""
        self.process: Child | None = None
        # vLLM closes a connection after a 500 without saying so.
        self.http = httpx.Client(timeout=TIMEOUT, trust_env=False, headers={"connection": "close"})
        self._hold = Hold(folder / "hold")
        self._write_weights(stub=stub)
        self._write_program(stub=stub, stub_neighbour=stub_neighbour)
        self.manifests = manifests(family, folder / "adapter")

    def _write_weights(self, *, stub: bool) -> None:
        for service, model in MODELS.items():
            target = self.folder / "models" / service
            target.mkdir(parents=True)
            if stub:
                (target / GGUF).write_text(model)
            else:
                for file in ensure_model(model).iterdir():
                    (target / file.name).symlink_to(file)
        write_adapter(self.folder / "adapter")

    def _write_program(self, *, stub: bool, stub_neighbour: bool) -> None:
        """The engine's program on the PATH, behind a wait for the end of `starts_held`."""
        name = self.family.program
        imitation = f"env STUB_FAMILY={self.family.name} STUB_TOKEN_DELAY=20ms noctaya-model-stub"
        program = imitation if stub else shlex.quote(str(ensure(name)[name]))
        lines = ["#!/bin/sh", self._hold.shell_wait]
        if stub_neighbour:
            lines.append(f'case "$*" in */models/{NEIGHBOUR}*) exec {imitation} "$@" ;; esac')
        script = self.folder / "bin" / name
        script.parent.mkdir()
        script.write_text("\n".join([*lines, f'exec {program} "$@"', ""]))
        script.chmod(0o755)

    def start(self) -> None:
        folder = self.folder
        (folder / "manifests.yaml").write_text(yaml.safe_dump_all(self.manifests))
        (folder / "events").unlink(missing_ok=True)
        command = [sys.executable, "-m", "noctaya_cli", "run", str(folder / "manifests.yaml"), "--logs"]
        command += ["--port=0", "--accelerators=1", f"--volume=models={folder}/models"]
        env = {
            "PATH": pathsep.join([str(folder / "bin"), str(Path(sys.executable).parent), *get_exec_path()]),
            "HOME": str(folder),
            "XDG_STATE_HOME": str(folder / "state"),
            "XDG_CACHE_HOME": str(folder / "cache"),
            "HF_HUB_OFFLINE": "1",
            "VLLM_CACHE_ROOT": str(user_cache() / "vllm"),  # an empty one adds 16 CPU seconds to a start
        }
        self.process = Child("noctaya run", [*command, f"--events={folder}/events"], log=self.log, env=env)
        self.url = self.wait_for("address")["url"].removesuffix("/v1")
        until(lambda: len(self.events("service_started")) == len(MODELS), what="both services are served")
        self.http.base_url = httpx.URL(self.url)

    def stop(self) -> None:
        if self.process:
            self.process.stop(grace=60)

    def close(self) -> None:
        self.stop()
        self.http.close()

    @property
    def running(self) -> bool:
        return self.process is not None and self.process.running

    @property
    def log(self) -> Path:
        """The output of `noctaya run`, its gateway and its engines."""
        return self.folder / "log"

    def starts_held(self) -> AbstractContextManager[None]:
        """No engine gets past its start while the block runs."""
        return self._hold.held()

    def events(self, kind: str, service: str = "") -> list[dict[str, Any]]:
        events = json_lines(self.folder / "events")
        return [event for event in events if event["event"] == kind and service in ("", event["service"])]

    def wait_for(self, kind: str, service: str = "", *, after: float = 0.0) -> dict[str, Any]:
        """The first such event that is later than the monotonic time `after`."""

        def find() -> dict[str, Any] | None:
            running = self.running
            found = next((event for event in self.events(kind, service) if event["monotonic"] > after), None)
            if found is None and not running and self.process:
                self.process.check_running()
            return found

        return until(find, within=TIMEOUT, what=f"the event {kind} {service}")

    def engine_url(self, service: str) -> str:
        """The address of the service's engine, past the gateway."""
        return f"http://127.0.0.1:{self.events('process_started', service)[-1]['port']}"

    def engine_pid(self, service: str) -> int:
        return int(self.events("process_started", service)[-1]["pid"])

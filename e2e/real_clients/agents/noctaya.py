"""A `noctaya run` and manifests for it: the stub under the manual's names, and a model that stays asleep."""

import json
import shlex
import signal
import sys
from contextlib import ExitStack
from pathlib import Path
from typing import Any

import yaml
from noctaya_kit import WAIT_SECONDS, ChildFailed, until
from noctaya_kit.preloaded import ForkedChild, preload

from .page import KEY

SERVICE = "qwen3-coder"
FIRST_HEARTBEAT, NO_HEARTBEAT = "100ms", "50s"
"""Intervals of heartbeats: below and above the time that the engine takes to start or fail."""
EXIT_CODE = 7

preload("noctaya_cli.main", "noctaya_cli.local.start.preparation", "noctaya_cli.local.session")


def manifest(kind: str, name: str, **spec: object) -> dict[str, object]:
    return {
        "apiVersion": "serving.noctaya.io/v1alpha1",
        "kind": kind,
        "metadata": {"name": name},
        "spec": spec,
    }


def manifests(family: str, *, keys: bool, heartbeat: str, fails: bool) -> list[dict[str, object]]:
    stub = [sys.executable, "-m", "noctaya_model_stub", f"--stub-family={family}", "--stub-token-count=3"]
    if family == "vllm":
        stub += ["--max-model-len", "65536", "--enable-auto-tool-choice", "--tool-call-parser", "hermes"]
    script = f"exit {EXIT_CODE}" if fails else f'exec {shlex.join(stub)} "$@"'
    container = {
        "image": "example/stub",
        "command": ["sh", "-c", f"sleep 1; {script}", "sh"],
        "args": ["--host", "127.0.0.1", "--port", "8000", "--served-model-name", "{{ .Service.Name }}"],
        "port": {"containerPort": 8000},
    }
    service = {
        "model": {"source": {"uri": "pvc://models/weights"}},
        "runtime": {"name": "stub"},
        "scaling": {"scaleDownStabilization": "10m"},
        "endpoint": {"coldStart": {"heartbeatInterval": heartbeat}},
    }
    gateway: dict[str, object] = {"aliases": {"coder": SERVICE, "claude-*": SERVICE}}
    if keys:
        gateway["authentication"] = {"secretRef": {"name": "keys", "key": "keys"}}
    return [
        manifest("InferenceRuntime", "stub", family=family, vendor="cpu", container=container),
        manifest("LLMService", "another", **service),
        manifest("LLMService", SERVICE, **service),
        manifest("LLMGateway", "models", **gateway),
    ]


class Noctaya:
    """The running command. `url` is the shared one, without `/v1`."""

    def __init__(
        self, folder: Path, objects: list[dict[str, object]], cleanup: ExitStack, *options: str
    ) -> None:
        (folder / "weights").mkdir(parents=True)
        (folder / "keys").write_text(KEY)
        (folder / "all.yaml").write_text(yaml.safe_dump_all(objects))
        self._events = folder / "events.jsonl"
        arguments = ["run", str(folder / "all.yaml"), "--port=0", *options]
        arguments += [f"--volume=models={folder}", f"--secret=keys={folder}", f"--events={self._events}"]
        self._folder = folder
        self._env = {f"XDG_{kind}_HOME": str(folder / kind.lower()) for kind in ("STATE", "CACHE", "CONFIG")}
        log = folder / "output"
        child = ForkedChild("noctaya_cli.__main__:main", arguments, log=log, env=self._env)
        cleanup.callback(child.kill)
        cleanup.callback(child.wait, WAIT_SECONDS)
        cleanup.callback(child.signal, signal.SIGTERM)

        def serves() -> bool:
            if not child.running:
                raise ChildFailed(f"noctaya run has ended: {log.read_text()}")
            return bool(self.events("example"))

        until(serves, what="the run serves", seen=log.read_text)
        self.url: str = self.events("address")[0]["url"].removesuffix("/v1")

    def command(self, *arguments: str) -> str:
        """Run another `noctaya` command beside the run, and return its output."""
        log = self._folder / "command"
        log.unlink(missing_ok=True)
        child = ForkedChild("noctaya_cli.__main__:main", list(arguments), log=log, env=self._env)
        try:
            assert child.wait(WAIT_SECONDS) == 0, log.read_text()
        finally:
            child.kill()
        return log.read_text()

    def events(self, kind: str) -> list[dict[str, Any]]:
        lines = self._events.read_text().split("\n")[:-1] if self._events.exists() else []
        return [event for event in map(json.loads, lines) if event["event"] == kind]

    def woken(self) -> list[str]:
        """The service of each replica that was started."""
        return [event["service"] for event in self.events("replica_starting")]

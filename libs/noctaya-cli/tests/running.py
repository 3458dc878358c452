"""A `noctaya run` with the real gateway, real processes, the stub of a model."""

import json
import signal
import sys
from collections.abc import AsyncIterator, Callable
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import httpx
import psutil
from noctaya_api.v1alpha1.llmservice_usage import UsageStatus
from noctaya_kit import Child, eventually, until
from noctaya_kit.preloaded import ForkedChild, preload

preload("noctaya_kit.forked_run")
FORKED_RUN = "noctaya_kit.forked_run:main"

MESSAGES = [{"role": "user", "content": "hi"}]
RUNTIME = """
apiVersion: serving.noctaya.io/v1alpha1
kind: InferenceRuntime
metadata: {{name: {name}}}
spec:
  vendor: cpu
  family: custom
  container:
    image: example/fake
    command: ["{python}", "-m", "noctaya_model_stub"]
    args: ["--host", "127.0.0.1", "--port", "8000", "--stub-token-delay", "100ms", {arguments}]
    port: {{}}
  health:
    startup:
      {{httpGet: {{path: /health, port: http}}, periodSeconds: 1, timeoutSeconds: 30, failureThreshold: 60}}
    readiness: {{httpGet: {{path: /health, port: 8000}}, periodSeconds: 1, timeoutSeconds: 30}}
  lifecycle: {{preStopDrain: true}}
---
apiVersion: serving.noctaya.io/v1alpha1
kind: LLMService
metadata: {{name: {name}}}
spec:
  model: {{source: {{uri: "pvc://models/{name}"}}}}
  runtime: {{name: {name}}}
  scaling:
    {{max: {maximum}, target: 1, scaleDownStabilization: {idle}, activationTimeout: 60s, drainTimeout: 30s,
      {scaling}}}
  endpoint: {{coldStart: {{heartbeatInterval: 100ms}}}}
---
"""


def manifests_of(name: str, *arguments: str, maximum: int = 1, idle: str = "1s", scaling: str = "") -> str:
    """A service on the stub, and its runtime."""
    quoted = ", ".join(json.dumps(argument) for argument in ("--stub-token-count", "1", *arguments))
    return RUNTIME.format(
        name=name, python=sys.executable, arguments=quoted, maximum=maximum, idle=idle, scaling=scaling
    )


@dataclass
class Run:
    """A `noctaya run` process and what it says in its events file."""

    directory: Path
    manifests: str = ""
    family: list[psutil.Process] = field(default_factory=list)
    process: Child | ForkedChild | None = None
    state: Path | None = None
    """Its state folder, if that is not `directory`."""
    new_interpreter: bool = False
    """Start and end a Python of its own. Forks, of the command and of its gateway, are much cheaper."""

    def add(self, name: str, *arguments: str, maximum: int = 1, idle: str = "1s", scaling: str = "") -> None:
        self.manifests += manifests_of(name, *arguments, maximum=maximum, idle=idle, scaling=scaling)
        (self.directory / "models" / name).mkdir(parents=True)

    async def start(self, *options: str) -> list[str]:
        """Start it and wait until every service serves and commands find it; returns the URLs in order."""
        file = self.directory / "all.yaml"
        file.write_text(self.manifests)
        arguments = [
            *("run", str(file)),
            *("--volume", f"models={(self.directory / 'models').resolve()}"),
            *("--port", "0", "--events", str(self.directory / "events.jsonl")),
            *("--gateway-env", "NOCTAYA_READY_GRACE=0s", *options),
        ]
        env = {"XDG_STATE_HOME": str(self.state or self.directory)}
        log = self.directory / "output"
        if self.new_interpreter:
            command = [sys.executable, "-m", "noctaya_cli", *arguments]
            self.process = Child("noctaya run", command, log=log, env=env)
        else:
            self.process = ForkedChild(FORKED_RUN, arguments, log=log, env=env)
        count = self.manifests.count("kind: LLMService")
        await eventually(lambda: len(self.events("service_started")) == count or self.ended)
        await eventually(lambda: self._listed() >= count or self.ended)
        assert not self.ended, self.output
        return [event["url"] for event in sorted(self.events("service_started"), key=lambda e: e["service"])]

    def _listed(self) -> int:
        """Count the services in its file, which it writes a moment after its events."""
        assert self.process is not None
        files = (self.state or self.directory).glob(f"noctaya/run-*-{self.process.pid}/status.json")
        return sum(len(json.loads(file.read_text())["services"]) for file in files)

    async def edit(self, manifests: str) -> None:
        """Save other manifests, and wait until they are in force."""
        before = len(self.events("reloaded"))
        (draft := self.directory / "draft").write_text(manifests)
        draft.replace(self.directory / "all.yaml")  # a write that stalls would show the run an empty file
        await eventually(
            lambda: self.events("reloaded")[before:] or self.events("edit_refused") or self.ended
        )
        assert self.events("reloaded")[before:], self.output

    @property
    def ended(self) -> bool:
        assert self.process is not None
        return not self.process.running

    @property
    def output(self) -> str:
        return (self.directory / "output").read_text()

    def events(self, kind: str) -> list[dict[str, Any]]:
        file = self.directory / "events.jsonl"
        lines = file.read_text().split("\n")[:-1] if file.exists() else []  # whole lines only
        return [event for event in map(json.loads, lines) if event["event"] == kind]

    @property
    def file(self) -> Path:
        """Where it describes its services to other commands."""
        (found,) = (self.state or self.directory).glob("noctaya/run-*/status.json")
        return found

    def usage(self, service: str) -> UsageStatus:
        """The `status.usage` in its file, once the service has been seen there."""

        def written() -> object:
            services = json.loads(self.file.read_text())["services"]
            return next(
                (each["object"]["status"].get("usage") for each in services if each["name"] == service), None
            )

        return UsageStatus.model_validate(until(written))

    def below(self) -> list[psutil.Process]:
        """Every process below it, now."""
        assert self.process is not None
        return psutil.Process(self.process.pid).children(recursive=True)

    def end(self, number: signal.Signals) -> int:
        """Send a signal, wait for the end, check that no process is left; returns the exit code."""
        assert self.process is not None
        family = [] if self.ended else self.below()
        self.process.signal(number)
        code = self.process.wait(60)
        until(lambda: not any(process.is_running() for process in family))
        return code


async def ask(
    client: httpx.AsyncClient, url: str, model: str | None = None, **headers: str
) -> httpx.Response:
    """The whole answer to a question, of one token."""
    body = {} if model is None else {"model": model}
    return await client.post(f"{url}/chat/completions", json=body, headers=headers)


async def stream(
    client: httpx.AsyncClient, url: str, *, tokens: int, model: str = "any"
) -> tuple[httpx.Response, AsyncIterator[str]]:
    """An answer of ten tokens a second whose first has come, and what follows; dropping the lines ends it."""
    body = {"model": model, "stream": True, "max_tokens": tokens, "messages": MESSAGES}
    request = client.build_request("POST", f"{url}/chat/completions", json=body)
    reply = await client.send(request, stream=True)
    lines = reply.aiter_lines()
    async for line in lines:
        if line.startswith("data:"):
            break
    return reply, lines


async def listing(client: httpx.AsyncClient, url: str) -> dict[str, dict[str, Any]]:
    """Read the gateway's numbers of each service, by its name."""
    listed = (await client.get(url.replace("/v1", "/noctaya/services"))).json()["services"]
    return {each["name"]: each for each in listed}


async def until_listed(
    client: httpx.AsyncClient, url: str, name: str, holds: Callable[[dict[str, Any]], object]
) -> None:
    """Wait until the gateway's numbers of a service meet a condition. The gateway follows the run's files."""

    async def look() -> object:
        return (service := (await listing(client, url)).get(name)) and holds(service)

    await eventually(look, what=f"the gateway's numbers of {name}")


def pid_of(reply: httpx.Response) -> int:
    """The model's process that gave this answer; 0 when the gateway began it with a heartbeat."""
    return int(reply.headers.get("x-stub-pid", "0"))

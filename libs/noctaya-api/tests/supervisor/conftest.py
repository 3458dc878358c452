"""Real supervisors with stub engines on a fake device, and gateways that follow the protocol."""

from __future__ import annotations

import http.client
import json
import os
import signal
import subprocess
import sys
import threading
import time
import uuid
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import closing, suppress
from pathlib import Path
from types import ModuleType
from typing import Any

import psutil
import pytest
from noctaya_api.messages.standby import (
    ENV_DEVICE,
    DeviceQuery,
    EngineSettings,
    Policy,
    Reply,
    Report,
    parse_reply,
)
from noctaya_api.v1alpha1.inference_runtime import Family
from noctaya_api.v1alpha1.vendor import Vendor
from noctaya_core.standby import SUPERVISOR_FILE
from noctaya_core.standby.engines import KEY_FLAG, SLEEP_TRAITS
from noctaya_core.standby.plan import hold_arguments, supervisor_arguments
from noctaya_kit import until
from noctaya_kit.ports import free_ports
from noctaya_model_stub import Device

IDLE_ENGINE = ["sleep", "300"]
"""For a model that need never get beyond `starting`; a stub costs five times the supervisor."""


def wait(look: Callable[[], Any], what: str = "") -> Any:
    return until(look, what=what, within=60, every=0.03)


def fetch(
    port: int, method: str, path: str, body: str | None = None, headers: Mapping[str, str] | None = None
) -> tuple[int, bytes]:
    """The status and body; status 0 if there is no answer."""
    with closing(http.client.HTTPConnection("127.0.0.1", port, timeout=60)) as connection:
        try:
            connection.request(method, path, body, {"content-type": "application/json", **(headers or {})})
            response = connection.getresponse()
            return response.status, response.read()
        except (OSError, http.client.HTTPException):
            return 0, b""


class Gateway:
    """Reports only when the test says so. `seen` is the last reply that it has acted on."""

    def __init__(self, port: int) -> None:
        self.port, self.name, self.sequence, self.seen = port, uuid.uuid4().hex, 0, 0

    def report(self, *, acknowledge: bool = True, **demand: Any) -> Reply:
        """Without `acknowledge` the reply comes at once, and no drain counts as seen."""
        self.sequence += 1
        report = Report(
            gateway=self.name, sequence=self.sequence, seen=self.seen if acknowledge else 0, **demand
        )
        status, body = fetch(self.port, "POST", "/wanted", report.to_json())
        assert status == 200, (status, body)
        reply = parse_reply(body)
        self.seen = reply.revision
        return reply

    def until(self, wanted_reply: str | Callable[[Reply], object], /, **demand: Any) -> Reply:
        """Repeat a report until the reply has this state, or passes this test."""
        deadline = time.monotonic() + 60
        reply = wait(lambda: self.report(acknowledge=False, **demand))
        while not (wanted_reply(reply) if callable(wanted_reply) else reply.state == wanted_reply):
            assert time.monotonic() < deadline, reply
            reply = self.report(**demand)
        return reply

    def leave(self) -> None:
        self.report(leaving=True)


class Model:
    """A supervisor with its engine."""

    def __init__(self, node: Node, name: str, command: Sequence[str], env: Mapping[str, str]) -> None:
        self.name = name
        self.port, self.engine_port = node.ports.pop(), node.ports.pop()
        self.policy_file, self.log = node.folder / f"{name}.json", node.folder / f"{name}.log"
        self.hold_file = node.folder / f"{name}.hold"
        self.gateway = Gateway(self.port)
        self._node, self._command, self._env = node, command, env
        self._policy = {"service": f"ai/{name}", "yield_after_idle": 0.0}

    def set_policy(self, **changes: Any) -> None:
        self._policy |= changes
        (draft := self.policy_file.with_suffix(".new")).write_text(Policy(**self._policy).to_json())
        draft.replace(self.policy_file)

    def start(self, settings: EngineSettings, source: Path = SUPERVISOR_FILE) -> None:
        files = {"policy": str(self.policy_file), "locks": str(self._node.locks)}
        self.run(source, supervisor_arguments(settings, **files, listen=f"127.0.0.1:{self.port}"))

    def run(self, source: Path, flags: Sequence[str]) -> None:
        env = {"STUB_PORT": str(self.engine_port), "STUB_MODEL": self.name, "STUB_TOKEN_DELAY": "0s"}
        env |= {"STUB_DEVICE_DIR": str(self._node.device.folder), "STUB_GPU": "true", **self._env}
        with self.log.open("ab") as log:
            self.process = subprocess.Popen(
                [sys.executable, "-I", "-S", source, *flags, *self._command],
                env={**os.environ, **env},
                stdout=log,
                stderr=log,
            )

    def status(self, path: str) -> int:
        return fetch(self.port, "GET", path)[0]

    @property
    def state(self) -> str:
        status, body = fetch(self.port, "GET", "/livez")
        return json.loads(body)["message"] if status else ""

    def reaches(self, state: str) -> None:
        wait(lambda: self.state == state, f"{self.name} is {state}")

    def use(self) -> Reply:
        """One request as a gateway holds it; afterwards the model is idle and no permit is left."""
        reply = self.gateway.until("awake", waiting=1)
        body = json.dumps({"model": self.name, "prompt": "hello", "max_tokens": 1})
        assert fetch(self.engine_port, "POST", "/v1/completions", body)[0] == 200
        self.gateway.leave()
        return reply

    def control(self, **behaviour: object) -> None:
        assert fetch(self.engine_port, "POST", "/control", json.dumps(behaviour))[0] == 200

    def processes(self) -> list[psutil.Process]:
        """The engine's, its first one in front."""
        found = psutil.Process(self.process.pid).children(recursive=True)
        self._node.strays += found
        return found


class Node:
    """A directory of locks and one device."""

    def __init__(self, folder: Path) -> None:
        self.folder, self.locks, self.device = folder, folder / "locks", Device(folder / "device")
        self.device.folder.mkdir()
        self.ports = free_ports(16)
        self.models: list[Model] = []
        self.strays: list[psutil.Process] = []
        self._demands: list[Demand] = []

    def add(
        self,
        name: str,
        *,
        family: Family = Family.VLLM,
        args: Sequence[str] = (),
        command: Sequence[str] = (),
        env: Mapping[str, str] | None = None,
        settings: Mapping[str, Any] | None = None,
        source: Path = SUPERVISOR_FILE,
        **policy: Any,
    ) -> Model:
        """Start a model with the family's real flags and requests."""
        traits = SLEEP_TRAITS[family]
        stub = [sys.executable, "-m", "noctaya_model_stub", *traits.device_flags, *traits.guard, *args]
        model = Model(self, name, command or stub, {"STUB_ENGINE": family.value, **traits.env, **(env or {})})
        names = ("sleep", "wake", "is_sleeping", "checks", "key_variable", "admin_key_flag", "quiet_seconds")
        fields = {name: getattr(traits, name) for name in names}
        fields |= {"device": DeviceQuery(id="gpu0"), "key_flag": KEY_FLAG, "settle_seconds": 0.05}
        model.set_policy(**policy)
        model.start(EngineSettings(port=model.engine_port, **{**fields, **(settings or {})}), source)
        self.models.append(model)
        return model

    def with_slow_memory_readings(self) -> Path:
        """Copy the supervisor with more time for the vendor's tool, which is slow on a busy machine."""
        if not (source := self.folder / SUPERVISOR_FILE.name).exists():
            limit = f"MEMORY_SECONDS = {program.MEMORY_SECONDS}"
            source.write_text(SUPERVISOR_FILE.read_text().replace(limit, "MEMORY_SECONDS = 60.0"))
        return source

    def hold(self, name: str, command: Sequence[str] = IDLE_ENGINE, **policy: Any) -> Model:
        """Start an engine that can't sleep."""
        model = Model(self, name, command, {ENV_DEVICE: "gpu0"})
        model.set_policy(**policy)
        files = {"policy": str(model.policy_file), "locks": str(self.locks), "state": str(model.hold_file)}
        model.run(SUPERVISOR_FILE, hold_arguments(Vendor.NVIDIA, devices=1, start_timeout=600, **files))
        self.models.append(model)
        return model

    def resident(self, name: str, **options: Any) -> Model:
        """A model that has answered a request and is awake."""
        model = self.add(name, **options)
        model.use()
        return model

    def demand(self, model: Model) -> Demand:
        self._demands.append(Demand(model))
        return self._demands[-1]

    def starts(self, name: str) -> int:
        return sum(event.model == name for event in self.device.events("start"))

    def close(self) -> None:
        for demand in self._demands:
            demand.end()
        for model in self.models:
            if model.process.poll() is None:
                # Stopped, it can't start an engine between the listing and the kill.
                model.process.send_signal(signal.SIGSTOP)
                with suppress(ChildProcessError):
                    os.waitid(os.P_PID, model.process.pid, os.WSTOPPED | os.WEXITED | os.WNOWAIT)
                    model.processes()
            model.process.kill()
            model.process.wait()
            print(f"--- {model.name}\n{model.log.read_text()}")
        for process in self.strays:
            with suppress(psutil.Error):
                process.kill()


class Demand:
    """A gateway with a held request, which keeps reporting it in the background."""

    def __init__(self, model: Model) -> None:
        self._gateway = Gateway(model.port)
        self.reply = wait(lambda: self._gateway.report(waiting=1))
        self._thread = threading.Thread(target=self._repeat)
        self._thread.start()

    def _repeat(self) -> None:
        with suppress(AssertionError):  # the last report has overtaken this one, or the supervisor is gone
            while True:
                self.reply = self._gateway.report(waiting=1)

    def end(self) -> None:
        last = Report(gateway=self._gateway.name, sequence=2**32, leaving=True)
        fetch(self._gateway.port, "POST", "/wanted", last.to_json())
        self._thread.join()


@pytest.fixture
def node(tmp_path: Path) -> Iterator[Node]:
    node = Node(tmp_path)
    try:
        yield node
    finally:
        node.close()
    assert node.device.violations() == []


def load_program() -> Any:
    """The supervisor as a module. It is in no package, and its folder must get no bytecode."""
    module = ModuleType("noctaya_supervisor")
    module.__file__ = str(SUPERVISOR_FILE)
    exec(compile(SUPERVISOR_FILE.read_text(), SUPERVISOR_FILE, "exec"), module.__dict__)
    return module


program = load_program()

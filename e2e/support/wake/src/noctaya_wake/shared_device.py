"""Models with standby on one fake device: real gateways and supervisors, and the stub as their engines.

Each supervisor gets the command line and settings that Noctaya plans for a shipped example, and is restarted
when it ends, as a kubelet would do.
"""

import json
import math
import os
import signal
import sys
import threading
import time
from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path
from typing import Any, Final, Self

import httpx
from noctaya_api import names
from noctaya_api.messages import standby as messages
from noctaya_api.messages.standby import Policy, Reply, Report
from noctaya_api.model_source import parse_model_source
from noctaya_api.v1alpha1 import InferenceRuntime, LLMService
from noctaya_core.engine.plan import EnginePlan, plan_engine
from noctaya_core.engine.storage import Storage
from noctaya_core.standby import SUPERVISOR_FILE
from noctaya_kit import Child, ChildFailed, free_ports, load_objects, until
from noctaya_kit.preloaded import ForkedChild
from noctaya_model_stub import Device

from .programs import program_path, start_program

EXAMPLES: Final = Path(__file__).parents[5] / "examples/engines"
TOKEN: Final = "only-the-gateways-have-this-token"
ENGINE_KEY: Final = "the-key-of-the-engines"
MAX_WAIT: Final = 0.2
MEMORY_FLAGS: Final = {"vllm": "--gpu-memory-utilization", "sglang": "--mem-fraction-static"}
STUB: Final = {
    "STUB_GPU": "true",
    "STUB_CORE": "1h",
    "STUB_TOKEN_DELAY": "2ms",
    "STUB_SLEEP_DELAY": "10ms",
    "STUB_WAKE_DELAY": "10ms",
}


def plan_of(name: str, family: str, share: float) -> EnginePlan:
    (runtime,), (service,) = (
        load_objects(EXAMPLES / family / f"{kind}.yaml") for kind in ("runtime", "service")
    )
    service["metadata"] |= {"name": name, "namespace": "default"}
    service["spec"]["scaling"]["standby"] = "1h"
    service["spec"]["runtime"]["argsOverride"] = [
        f"{MEMORY_FLAGS[family]}={share:.3f}",
        "--api-key",
        ENGINE_KEY,
    ]
    source, storage = (
        parse_model_source(service["spec"]["model"]["source"]["uri"]),
        Storage(directory=f"/{name}"),
    )
    return plan_engine(
        LLMService.model_validate(service), InferenceRuntime.model_validate(runtime), source, storage
    )


class Model:
    """A supervisor with its engine. `settings` replace those of the plan; `stub` adds variables.

    On a device with a capacity, its policy has the size that the device knows for it.
    """

    def __init__(
        self, machine: "Machine", name: str, family: str, stub: Mapping[str, str], settings: Mapping[str, Any]
    ) -> None:
        self.name, self.family, self._machine = name, family, machine
        self.engine_port, self.port = free_ports(2)
        self.engine_url, self.url = (f"http://127.0.0.1:{port}" for port in (self.engine_port, self.port))
        share, policy = 0.8, machine.folder / f"{name}.policy"
        rules = {"min_run_time": 0.0, "max_wait": MAX_WAIT, "yield_after_idle": 0.05, "sleep_after": 3600.0}
        if capacity := machine.device.capacity:
            size, remains = (each or 0 for each in machine.device.size_of(name))
            rules |= {"size": size << 20, "remains": remains << 20, "capacity": capacity.mebibytes << 20}
            share = size / capacity.mebibytes
        plan = plan_of(name, family, share)
        assert plan.standby is not None
        policy.write_text(Policy.model_validate({"service": f"default/{name}", **rules}).to_json())
        device = plan.standby.device.model_copy(update={"memory_command": ()})  # two processes for each swap
        quick = {"device": device, "settle_seconds": 0.1, "quiet_seconds": 0.05}
        engine = plan.standby.model_copy(update={"port": self.engine_port, **quick, **settings})
        self._command = [
            *(sys.executable, "-I", "-S", str(SUPERVISOR_FILE)),
            *("--engine", engine.to_json(), "--policy", str(policy)),
            *("--locks", str(machine.folder / "locks"), "--listen", f"127.0.0.1:{self.port}", "--"),
            *(
                program_path("noctaya-model-stub"),
                *plan.args,
                "--host=127.0.0.1",
                f"--port={self.engine_port}",
            ),
        ]
        self._environment = {
            **{entry["name"]: entry["value"] for entry in plan.env if "value" in entry},
            "STUB_FAMILY" if family == "vllm" else "STUB_ENGINE": family,
            "STUB_DEVICE_DIR": str(machine.device.folder),
            "PATH": os.pathsep.join([str(machine.folder), *os.get_exec_path()]),
            "CUDA_VISIBLE_DEVICES": None,
            messages.ENV_TOKEN: TOKEN,
            **STUB,
            **stub,
        }
        self.supervisor = self._start()

    def _start(self) -> Child:
        log = self._machine.folder / f"{self.name}.log"
        return Child(self.name, self._command, log=log, env=self._environment)

    def restart_if_ended(self) -> None:
        if not self.supervisor.running:
            self.supervisor = self._start()

    def reply(self) -> Reply:
        """What the supervisor says to a gateway that asks for nothing."""
        report = Report(gateway="observer", sequence=1, leaving=True)
        headers = {"authorization": f"Bearer {TOKEN}", "content-type": "application/json"}
        try:
            answer = self._machine.http.post(
                self.url + messages.PATH_WANTED, content=report.to_json(), headers=headers
            )
        except httpx.TransportError as error:
            raise AssertionError(f"the supervisor of {self.name} does not answer: {error!r}") from error
        return messages.parse_reply(answer.raise_for_status().content)

    def wait_for(self, *states: str) -> None:
        until(lambda: self.reply().state in states, what=f"{self.name} is {' or '.join(states)}", every=0.02)

    def engine_pid(self) -> int:
        """Of the last engine that began to start."""
        return [event.pid for event in self._machine.device.events("start") if event.model == self.name][-1]

    def starts(self) -> int:
        return sum(event.model == self.name for event in self._machine.device.events("start"))

    def kill_supervisor(self) -> None:
        self.supervisor.kill()

    def kill_engine(self) -> None:
        """Only its first process: the child that holds the device is left to the supervisor."""
        os.kill(self.engine_pid(), signal.SIGKILL)

    def control(self, **behaviour: object) -> None:
        """Change the stub that runs now. The next one behaves well again."""
        self._machine.http.post(f"{self.engine_url}/control", json=behaviour).raise_for_status()


class Gateway:
    """A gateway for all models of the machine."""

    def __init__(self, machine: "Machine", name: str) -> None:
        self._machine, self._name = machine, name
        (self._port,) = free_ports(1)
        self.url = f"http://127.0.0.1:{self._port}"
        self.process = self._start()
        self._forgotten_at = -math.inf

    def _start(self) -> Child | ForkedChild:
        environment = {
            names.ENV_LISTEN_ADDR: f"127.0.0.1:{self._port}",
            names.ENV_SCALER_LISTEN_ADDR: "127.0.0.1:0",
            names.ENV_SERVICES_DIR: str(self._machine.folder / "services"),
            names.ENV_LAME_DUCK: "0s",
        }
        log = self._machine.folder / f"{self._name}.log"
        return start_program("noctaya-gateway", (), log=log, env=environment)

    def kill(self) -> None:
        self.process.kill()
        self._forgotten_at = time.monotonic() + messages.REPORT_SECONDS

    def ensure_ready(self) -> None:
        """Also sits out the last reports of a killed process, whose requests would still cause swaps."""
        if not self.process.running:
            self.process = self._start()

        def answers() -> bool:
            if not self.process.running:
                raise ChildFailed(f"{self._name} has ended:\n{self._machine.logs()}")
            with suppress(httpx.TransportError):
                return self._machine.http.get(f"{self.url}/v1/models").is_success
            return False

        until(answers, what=f"{self._name} is ready")
        time.sleep(max(0.0, self._forgotten_at - time.monotonic()))

    def state(self, model: str) -> str:
        """The supervisor's state, as this gateway last heard it."""
        listed = self._machine.http.get(f"{self.url}/noctaya/services").json()["services"]
        (entry,) = (each for each in listed if each["name"] == model)
        return str(entry.get("standby", {}).get("state", ""))

    def held(self, model: str) -> int:
        services = self._machine.http.get(f"{self.url}/noctaya/activity").json()["services"]
        return int(services.get(f"default/{model}", {}).get("waiting", 0))


class Machine:
    """A context manager that ends every process which was added to it."""

    def __init__(self, folder: Path) -> None:
        self.folder, self.device = folder, Device(folder / "device")
        self.http = httpx.Client(
            trust_env=False, timeout=100, limits=httpx.Limits(max_keepalive_connections=0)
        )
        self.models: dict[str, Model] = {}
        self.gateways: list[Gateway] = []
        self._closing = threading.Event()
        self.device.write_nvidia_smi(folder)
        (folder / "services").mkdir()
        (folder / "token").write_text(TOKEN)
        (folder / "engine-key").write_text(ENGINE_KEY)

    def __enter__(self) -> Self:
        self._kubelet = threading.Thread(target=self._restart_supervisors)
        self._kubelet.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._closing.set()
        self._kubelet.join()
        for child in (
            *(each.process for each in self.gateways),
            *(each.supervisor for each in self.models.values()),
        ):
            child.kill()
        for resident in self.device.residents():  # only after a failure: a supervisor takes its engine along
            with suppress(ProcessLookupError):
                os.killpg(resident.pid, signal.SIGKILL)
        self.http.close()

    def add_model(
        self, name: str, family: str, stub: Mapping[str, str] | None = None, **settings: Any
    ) -> None:
        model = Model(self, name, family, stub or {}, settings)
        self.models = {**self.models, name: model}
        document = {
            "name": name,
            "hosts": [f"{name}.test"],
            "backendUrl": model.engine_url,
            "standbyPort": model.port,
            "standbyTokenFile": str(self.folder / "token"),
            "engineApiKeyFile": str(self.folder / "engine-key"),
        }
        (self.folder / "services" / f"{name}.json").write_text(json.dumps(document))

    def add_gateway(self) -> None:
        self.gateways.append(Gateway(self, f"gateway-{len(self.gateways)}"))

    def logs(self, lines: int = 25) -> str:
        """The end of each process's output, and of the device's record."""
        files = [*sorted(self.folder.glob("*.log")), self.device.folder / "events"]
        tails = {file.name: file.read_text(errors="replace").splitlines()[-lines:] for file in files}
        return "\n".join(f"{name}: {line[:300]}" for name, tail in tails.items() for line in tail)

    def _restart_supervisors(self) -> None:
        while not self._closing.wait(0.02):
            for model in self.models.values():
                model.restart_if_ended()

"""Starts the cluster's processes. boot.sh runs `inside STATE LINK PROGRAMS_AS_JSON` in the new namespaces.

It prints its progress and finally `ready`. The caller answers `stay`; if it dies first, the cluster ends.
From then on it restarts each component whose name is written to the pipe `restart` in the state folder.
"""

import json
import os
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Mapping
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import httpx
from noctaya_kit import ApiClient, Refused, load_objects, until
from noctaya_parts.commands import ToolError, run, tail

from ..health import METRICS_PATH, find_faults
from ..kubectl import Kubectl
from ..provider import FAKE_GPUS
from . import keda, network
from .configuration import arguments, import_command, template_values, write_files
from .credentials import write_credentials
from .network import CONTROL, MACHINES, NODES


class Startup:
    def __init__(self, state: Path, link: str, programs: Mapping[str, str]) -> None:
        self._started = time.monotonic()
        self._state, self._programs = state, {**programs, "volumes": sys.executable}
        self._processes: dict[str, subprocess.Popen[bytes]] = {}
        block = network.connect(link)
        self._values = {
            machine: template_values(machine, state, block, Path(programs["cni-bridge"]))
            for machine in MACHINES
        }
        write_credentials(state, self._values[CONTROL])
        self._api = ApiClient.of_kubeconfig(state / "kubeconfig")

    def run(self) -> None:
        """Start each process after those that it needs, so that none has to retry."""
        for machine in MACHINES:
            write_files("node" if machine in NODES else CONTROL, self._state / machine, self._values[machine])
            network.configure(machine, self._state / machine)
        self._start(CONTROL, "etcd", "kube-apiserver")
        for node in NODES:
            self._start(node, "containerd")
        with ThreadPoolExecutor() as pool:
            imports = pool.map(self._import_image, NODES)
            self._wait("API server", self._api.get, "/readyz")
            self._start(CONTROL, "kube-controller-manager", "kube-scheduler", "coredns", "volumes")
            list(imports)
        for node in NODES:
            self._start(node, "kubelet", "kube-proxy")
        addons = load_objects(self._state / CONTROL / "addons.yaml")
        for obj in (*addons, *keda.installation(Path(self._programs["keda.json"]).read_text())):
            self._api.create(obj)
        for node in NODES:
            path, pods = f"/api/v1/nodes/{node}", self._values[node]["node_pods"]
            self._wait(node, self._api.get, path)
            self._api.merge(path, {"spec": {"podCIDR": pods, "podCIDRs": [pods]}})
            self._api.merge(f"{path}/status", FAKE_GPUS)
            self._start(node, "kube-router")  # it exits if its Node does not exist
        self._wait("KEDA's metrics API", self._api.get, METRICS_PATH)
        self._wait("all ready", self._check_health)
        os.mkfifo(self._state / "restart")
        self._write_pids()

    def serve_restarts(self) -> None:
        """Never returns. Other children that exit stay zombies, so no pid in processes.json is reused."""
        while True:
            for name in (self._state / "restart").read_text().split():
                self._processes[name].kill()
                self._processes[name].wait()
                machine, _, program = name.rpartition("/")
                self._start(machine or CONTROL, program)
                self._write_pids()

    def _write_pids(self) -> None:
        unfinished = self._state / "processes.json.partial"
        unfinished.write_text(json.dumps({name: process.pid for name, process in self._processes.items()}))
        unfinished.replace(self._state / "processes.json")

    def _start(self, machine: str, *programs: str) -> None:
        for program in programs:
            name = program if machine == CONTROL else f"{machine}/{program}"
            argv = [
                *network.enter(machine),
                self._programs[program],
                *arguments(program, self._values[machine]),
            ]
            with self._log(name).open("ab") as log:
                self._processes[name] = subprocess.Popen(
                    argv, stdin=subprocess.DEVNULL, stdout=log, stderr=log
                )

    def _log(self, name: str) -> Path:
        return self._state / "logs" / f"{name.replace('/', '.')}.log"

    def _import_image(self, node: str) -> None:
        command = import_command(node, self._state, Path(self._programs["image"]))
        self._wait(f"images on {node}", run, *map(str, command))

    def _check_health(self) -> None:
        faults = list(find_faults(Kubectl(self._programs["kubectl"], self._state / "kubeconfig"), NODES))
        assert not faults, "; ".join(faults)

    def _wait(self, step: str, attempt: Callable[..., object], *args: str) -> None:
        """Repeat `attempt(*args)` until it succeeds. Fails at once if a process has exited."""

        def succeeds() -> bool:
            for name, process in self._processes.copy().items():  # another thread may add one
                if process.poll() is not None:
                    raise ToolError(f"{name} exited: {tail(self._log(name).read_text(errors='replace'), 8)}")
            try:
                attempt(*args)
            except (ToolError, Refused, httpx.TransportError) as error:
                raise AssertionError(error) from error  # `until` retries, and reports the last one
            return True

        until(succeeds, within=300, what=step)
        os.write(1, f"{time.monotonic() - self._started:5.1f} s  {step}\n".encode())


def _exit_with_caller() -> None:
    if not os.read(0, 1):
        os._exit(1)


if __name__ == "__main__":
    threading.Thread(target=_exit_with_caller, daemon=True).start()
    try:
        startup = Startup(Path(sys.argv[1]), sys.argv[2], json.loads(sys.argv[3]))
        startup.run()
    except (ToolError, Refused, AssertionError) as failure:
        sys.exit(str(failure))
    print("ready", flush=True)
    startup.serve_restarts()

"""Provider `host`: two nodes, a control plane and KEDA as plain processes of this machine.

They share a PID namespace, so killing its first process removes every process, mount and network. The file
`pid` in the state folder names that process, and is locked while the cluster runs.
"""

import fcntl
import json
import os
import re
import shutil
import signal
import subprocess
import sys
from collections.abc import Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from contextlib import AbstractContextManager, contextmanager, suppress
from pathlib import Path
from subprocess import PIPE
from typing import Final

import yaml
from noctaya_kit import NotYet, until
from noctaya_parts.cache import locked
from noctaya_parts.commands import ToolError, probe, run, tail

from ..containerd import Containerd
from ..health import find_faults
from ..provider import Cluster, NodePool
from .added_node import added_node
from .configuration import ctr, import_command
from .network import CONTROL, MACHINES, NODES, addresses
from .requirements import check_rights, find_programs

BOOT: Final = Path(__file__).with_name("boot.sh")
SHOW_NETWORK: Final = "exec 2>&1; set -x; ip address; ip route; iptables-save -c; ipset list -terse; true"


class HostCluster(Cluster):
    name = "host"

    def start(self) -> None:
        """Keeps a healthy cluster and replaces any other."""
        check_rights()
        with self._lock():
            if self._is_up() and (self._folder / "processes.json").exists():
                with suppress(NotYet):  # a test may have just killed a Pod, so give it time to recover
                    until(lambda: not self.faults(), within=30, every=0.5, what="the cluster is healthy")
                    self._report("the cluster is up")
                    return
                self._report(f"replacing the cluster: {'; '.join(self.faults())}")
            self._remove()
            programs = find_programs(self._report)
            try:
                self._create(programs)
            except BaseException:
                shutil.rmtree(self._failed_logs, ignore_errors=True)
                shutil.copytree(self._folder / "logs", self._failed_logs)
                self._remove()
                raise

    def stop(self) -> None:
        check_rights()
        with self._lock():
            self._remove()

    def _load_image(self, *archives: Path) -> None:
        for archive in archives:
            if not archive.is_file():
                raise ToolError(f"there is no image archive {archive}")

        def load(node: str) -> None:
            label = f"import of {', '.join(map(str, archives))}"
            run(*self._enter(node), *import_command(node, self._folder, *archives), label=label)

        with ThreadPoolExecutor() as pool:
            list(pool.map(load, NODES))

    def runtimes(self) -> list[Containerd]:
        return [Containerd([*self._enter(node), *ctr(node)]) for node in NODES]

    def tag_image(self, loaded: str, name: str) -> None:
        """Give a loaded image another name on every node, so that it stands in for that one."""
        for node in NODES:
            run(*self._enter(node), *ctr(node), "images", "tag", "--force", loaded, name)

    @property
    def outside(self) -> str:
        """This machine's address, as the nodes reach it."""
        return addresses(self._block)["outside"]

    def trust_registry(self, host: str) -> None:
        """Let all nodes, also later ones, pull from a registry of this machine that speaks plain HTTP."""
        folder = self._folder / "registries" / host
        folder.mkdir(parents=True, exist_ok=True)
        (folder / "hosts.toml").write_text(
            f'server = "http://{host}"\n[host."http://{host}"]\ncapabilities = ["pull", "resolve"]\n'
        )

    def faults(self) -> list[str]:
        proc = Path(f"/proc/{self._init_pid()}/root/proc")
        exited = [name for name, pid in self._pids().items() if not (proc / str(pid) / "exe").exists()]
        return [f"{name} does not run" for name in exited] or list(find_faults(self.kubectl, NODES))

    def diagnostics(self, folder: Path, *, namespaces: tuple[str, ...] = ()) -> None:
        """Adds the logs of all processes and the network configuration."""
        super().diagnostics(folder, namespaces=namespaces)
        shutil.copytree(self._folder / "logs", folder / "processes", dirs_exist_ok=True)
        for machine in MACHINES:
            network = run(*self._enter(machine), "sh", "-c", SHOW_NETWORK, timeout=60)
            (folder / "processes" / f"{machine}.network.txt").write_text(network)

    @contextmanager
    def pause_component(self, name: str) -> Iterator[None]:
        pid = self._pid_of(name)
        # The shell resumes the process when its input closes, which also happens if we are killed.
        script = f"trap '' PIPE; kill -STOP {pid} && echo paused && read _; kill -CONT {pid}"
        command = [*self._enter(CONTROL), "setsid", "--fork", "sh", "-c", script]
        with subprocess.Popen(command, stdin=PIPE, stdout=PIPE) as shell:
            assert shell.stdout and shell.stdout.readline(), f"could not pause {name}"
            yield

    def added_node(self, pool: NodePool) -> AbstractContextManager[str]:
        programs = find_programs(self._report)
        return added_node(
            pool, self._folder, block=self._block, programs=programs, enter=self._enter(CONTROL)
        )

    def kubelet_folder(self, node: str) -> Path:
        return self._folder / node / "kubelet"

    def restart_component(self, name: str) -> None:
        old = self._pid_of(name)
        (self._folder / "restart").write_text(f"{name}\n")
        until(lambda: self._pid_of(name) != old, what=f"a new {name}")

    @contextmanager
    def pause_api_server(self) -> Iterator[None]:
        with self._lock(), self.pause_component("kube-apiserver"):
            yield
        until(lambda: self.kubectl.answers("/readyz"), what="the API server is ready")

    @property
    def _block(self) -> int:
        server = yaml.safe_load(self.kubeconfig.read_text())["clusters"][0]["cluster"]["server"]
        return int(server.split(".")[1])

    @property
    def _failed_logs(self) -> Path:
        return self._folder.with_name(f"{self._folder.name}.failed")

    def _create(self, programs: Mapping[str, Path]) -> None:
        (self._folder / "logs").mkdir(parents=True)
        folders = dict.fromkeys(str(program.parent) for program in programs.values())
        path = os.pathsep.join([*folders, "/usr/sbin", "/usr/bin", "/sbin", "/bin"])
        boot = ["setsid", "--fork", "unshare", "--pid", "--fork", "--mount", "--propagation=slave"]
        boot += ["sh", str(BOOT), "join", str(self._folder), self.key]
        inside = [sys.executable, "-m", "noctaya_cluster.host.inside", str(self._folder), self.key]
        inside += [json.dumps({name: str(program) for name, program in programs.items()})]
        log = self._folder / "logs" / "cluster.log"
        env = {"PATH": path, "HOME": str(Path.home()), "LANG": "C.UTF-8"}
        env |= {"GOGC": "200", "GOMAXPROCS": "1"}  # garbage and idle threads would take much of the CPU time
        with (self._folder / "pid").open("w") as lock, log.open("wb") as errors:
            fcntl.flock(lock, fcntl.LOCK_EX)  # `unshare` inherits the lock and exits last
            process = subprocess.Popen(
                boot + inside,
                stdin=PIPE,
                stdout=PIPE,
                stderr=errors,
                text=True,
                pass_fds=[lock.fileno()],
                env=env,
            )
        process.wait()  # `setsid` only: the cluster outlives us
        assert process.stdin is not None and process.stdout is not None
        with process.stdin, process.stdout:
            for line in process.stdout:
                if line.strip() == "ready":
                    process.stdin.write("stay\n")
                    return
                self._report(line.rstrip())
        raise ToolError(f"the cluster did not start: {tail(log.read_text())}\n(logs: {self._failed_logs})")

    def _remove(self) -> None:
        if not self._folder.exists():
            return
        if not (self._folder / "pid").exists() and any(self._folder.iterdir()):
            raise ToolError(f"{self._folder} is no folder of a cluster: name another or remove it yourself")
        until(self._kill, every=0.02, what="the processes of the cluster end")
        probe("ip", "link", "delete", "dev", self.key)  # the kernel does that too, but later
        for mount in Path("/proc/mounts").read_text().splitlines():
            _, path, kind, *_ = mount.split()
            if kind in {"cgroup", "cgroup2"}:
                for folder, _, _ in os.walk(Path(path, self.key), topdown=False):
                    Path(folder).rmdir()
        if mounts := mounts_below(self._folder):
            raise ToolError(f"nothing is removed, since something is mounted at {', '.join(mounts)}")
        for child in self._folder.iterdir():
            if child.is_dir():
                shutil.rmtree(child)
        shutil.rmtree(self._folder)  # `pid` last: it marks the folder as ours

    def _kill(self) -> bool:
        """Returns whether all processes are gone."""
        with suppress(ToolError, ProcessLookupError):  # it is just starting or ending
            os.kill(self._init_pid(), signal.SIGKILL)
        return not self._is_up()

    def _is_up(self) -> bool:
        try:
            with (self._folder / "pid").open() as lock:
                fcntl.flock(lock, fcntl.LOCK_SH | fcntl.LOCK_NB)
        except FileNotFoundError:
            return False
        except BlockingIOError:
            return True
        return False

    def _read_state(self, name: str) -> str:
        file = self._folder / name
        if not (self._is_up() and file.exists() and (text := file.read_text())):
            raise ToolError(f"there is no cluster in {self._folder}: `./dev cluster up`")
        return text

    def _init_pid(self) -> int:
        return int(self._read_state("pid"))

    def _pids(self) -> dict[str, int]:
        """The pid of each component, inside the cluster's namespace."""
        return dict(json.loads(self._read_state("processes.json")))

    def _pid_of(self, name: str) -> int:
        if not (pid := self._pids().get(name)):
            raise ToolError(f"there is no component {name}")
        return pid

    def _enter(self, machine: str) -> list[str]:
        """The command prefix for a machine's namespaces and environment."""
        pid = self._init_pid()
        environment = Path(f"/proc/{pid}/environ").read_text().strip("\0").split("\0")
        namespaces = ["--mount", "--pid", f"--net=/proc/{pid}/root/run/netns/{machine}"]
        return ["nsenter", f"--target={pid}", *namespaces, "--", "env", "-i", *environment]

    def _lock(self) -> AbstractContextManager[None]:
        message = "waiting for another command that changes or pauses the cluster"
        return locked(Path(f"{self._folder}.lock"), waiting=lambda: self._report(message))


def mounts_below(folder: Path) -> list[str]:
    """Where something is mounted in a folder: removing the folder would remove what is mounted there."""
    points = (line.split()[4] for line in Path("/proc/self/mountinfo").read_text().splitlines())
    # Spaces and the like are written as octal numbers.
    paths = (re.sub(r"\\(\d{3})", lambda found: chr(int(found[1], 8)), point) for point in points)
    return [path for path in paths if Path(path).is_relative_to(folder.resolve())]

"""Starts and removes the engine.

It has PID, mount, network and cgroup namespaces of its own, so its firewall rules are not the machine's.
It runs while a pipe from its starter is open, so it also ends when the starter is killed.
"""

import fcntl
import json
import os
import shutil
import subprocess
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from noctaya_kit import until
from noctaya_parts import ensure
from noctaya_parts.commands import Report, ToolError, ToolMissing, probe, run, tail
from noctaya_parts.debian import ensure_packages

from ..host.cluster import BOOT
from ..host.requirements import missing_for_host

KEEP: Final = Path(__file__).with_name("keep.sh")
INSIDE: Final = Path(__file__).with_name("inside.sh")
JOIN: Final = Path(__file__).with_name("join.sh")
PARENT: Final = Path("/var/tmp")
"""It is on a disk, every user can enter it, and its path is short enough for a socket."""
PREFIX: Final = "noctaya-docker-"
GROUP: Final = 65431
"""The group that may use the socket. Debian reserves this number, so no account of the machine has it."""


@dataclass(frozen=True)
class Docker:
    """A running engine. `docker("ps")` returns the client's output."""

    folder: Path

    def __call__(self, *arguments: str | Path) -> str:
        return run("docker", *arguments, env=self.env).strip()

    @property
    def host(self) -> str:
        return f"unix://{self.folder}/docker.sock"

    @property
    def env(self) -> dict[str, str]:
        """The variables that lead a program to this engine, and to a client with buildx and Compose."""
        return {
            "DOCKER_HOST": self.host,
            "DOCKER_CONFIG": str(self.folder / "client"),
            "PATH": os.pathsep.join([str(self.folder / "bin"), *os.get_exec_path()]),
        }

    @property
    def network(self) -> Path:
        """The network namespace in which published ports listen."""
        return Path(f"/proc/{self._pid}/root/run/netns/docker")

    @property
    def enter(self) -> list[str]:
        """The prefix for a command that reaches published ports, and that ends with the engine."""
        namespaces = ["--mount", "--pid", f"--net={self.network}"]
        return ["nsenter", f"--target={self._pid}", *namespaces, "--", "sh", str(JOIN)]

    @property
    def _pid(self) -> int:
        return int((self.folder / "pid").read_text())


@contextmanager
def own_docker(*, containerd_store: bool = False, report: Report = print) -> Iterator[Docker]:
    """Run a new engine without images. Raises ToolMissing if this machine can't."""
    if missing := missing_for_host():
        raise ToolMissing(f"a Docker engine from packages needs {missing}")
    ensure_packages("iproute2", "iptables", "runc", "slirp4netns", report=report)
    unpacked = ensure("dockerd", report=report)["dockerd"].parents[1]
    _remove_abandoned()
    docker = Docker(Path(tempfile.mkdtemp(prefix=PREFIX, dir=PARENT)))
    settings = {"features": {"containerd-snapshotter": containerd_store}}
    (docker.folder / "daemon.json").write_text(json.dumps(settings))
    log_file = docker.folder / "log"
    # The log stays open, because an engine that fails removes its folder.
    with log_file.open("a+") as log, _start(docker.folder, unpacked, log.fileno()) as keeper:
        version = (unpacked / "bin/docker", f"--host={docker.host}", "version")
        until(lambda: keeper.poll() is not None or probe(*version), within=180, what="Docker answers")
        if keeper.poll() is not None:
            log.seek(0)
            raise ToolError(f"Docker did not start: {tail(log.read())}")
        _add_client(docker.folder, unpacked)
        yield docker


def _start(folder: Path, unpacked: Path, log: int) -> subprocess.Popen[bytes]:
    fcntl.flock(log, fcntl.LOCK_EX)  # the engine's processes inherit the lock
    keep = ["sh", str(KEEP), str(folder)]
    unshare = ["unshare", "--pid", "--fork", "--kill-child", "--mount", "--propagation=slave"]
    boot = ["sh", str(BOOT), "join", str(folder), folder.name]
    return subprocess.Popen(
        [*keep, *unshare, *boot, "sh", str(INSIDE), str(GROUP)],
        stdin=subprocess.PIPE,
        stdout=log,
        stderr=log,
        env={"PATH": f"{unpacked}/sbin:{unpacked}/bin:/usr/sbin:/usr/bin:/sbin:/bin"},
        start_new_session=True,
    )


def _add_client(folder: Path, unpacked: Path) -> None:
    """Copy the client, because other users can't read root's cache."""
    folder.chmod(0o755)
    (folder / "bin").mkdir()
    shutil.copy(unpacked / "bin/docker", folder / "bin")
    shutil.copytree(unpacked / "libexec/docker/cli-plugins", folder / "client/cli-plugins")


def _remove_abandoned() -> None:
    """Remove the files of engines that could not do it themselves, as after a power cut."""
    for pid_file in PARENT.glob(f"{PREFIX}*/pid"):
        folder = pid_file.parent
        with suppress(BlockingIOError, FileNotFoundError):  # it still runs, or it has just ended
            if folder.lstat().st_uid != 0:
                continue
            with (folder / "log").open() as log:
                fcntl.flock(log, fcntl.LOCK_EX | fcntl.LOCK_NB)
                run("sh", KEEP, folder, "true")

"""The tests' own Docker engine keeps to itself, and leaves nothing behind."""

import subprocess
import sys
from pathlib import Path

import psutil
import pytest
from noctaya_cluster.docker import Docker, own_docker
from noctaya_cluster.docker.engine import GROUP
from noctaya_kit import Child, until
from noctaya_parts import ToolError, ensure
from noctaya_parts.commands import run
from noctaya_parts.debian import is_debian

pytestmark = [
    pytest.mark.slow,
    pytest.mark.release,
    pytest.mark.xdist_group("docker"),
    pytest.mark.skipif(not is_debian(), reason="needs Debian, whose packages make the Docker engine"),
]

HOLD = """
import signal
from noctaya_cluster.docker import own_docker
with own_docker(report=lambda line: None) as docker:
    print(docker.folder, flush=True)
    signal.pause()
"""


def start_container(docker: Docker, scratch: Path) -> None:
    program = ensure("catatonit")["catatonit"]
    run("tar", "-cf", scratch / "root.tar", "-C", program.parent, program.name)
    docker("import", scratch / "root.tar", "pause")
    like_kind = ["--publish=127.0.0.1::80", "--volume=/lib/modules:/lib/modules:ro"]
    docker("run", "--detach", "--pull=never", *like_kind, "pause", "/catatonit", "-P")


def remains_of(docker: Docker) -> list[Path]:
    cgroups = Path("/sys/fs/cgroup")
    places = [docker.folder.parent, cgroups, *cgroups.glob("*/")]
    return [place for place in places if (place / docker.folder.name).exists()]


def settings() -> list[str]:
    """Read the sysctls that Docker changes when it starts."""
    names = ("net/ipv4/ip_forward", "kernel/keys/root_maxkeys", "kernel/keys/root_maxbytes")
    return [Path("/proc/sys", name).read_text() for name in names if Path("/proc/sys", name).exists()]


def test_it_serves_only_its_group_and_changes_nothing_of_the_machine(tmp_path: Path) -> None:
    before = settings()
    had_modules = Path("/lib/modules").exists()
    with own_docker() as docker:
        start_container(docker, tmp_path)
        port = docker("port", docker("ps", "--quiet")).rpartition(":")[2]
        assert f"--dport {port} " in run(*docker.enter, "iptables-save")
        assert f"--dport {port} " not in run("iptables-save")
        assert settings() == before
        assert Path("/lib/modules").exists() == had_modules

        user = ["setpriv", f"--reuid={GROUP}", "--clear-groups"]
        assert "pause" in run(*user, f"--regid={GROUP}", "docker", "ps", env=docker.env)
        with pytest.raises(ToolError, match="permission denied"):
            run(*user, f"--regid={GROUP + 1}", "docker", "ps", env=docker.env)
    assert remains_of(docker) == []


@pytest.mark.parametrize("with_keeper", [False, True])
def test_nothing_stays_when_its_starter_is_killed(tmp_path: Path, with_keeper: bool) -> None:
    with own_docker() as neighbour:
        starter = Child("starter", [sys.executable, "-c", HOLD], log=tmp_path / "log")
        try:
            docker = Docker(Path(until(starter.output).strip()))
            start_container(docker, tmp_path)
            processes = psutil.Process(starter.pid).children(recursive=True)
            assert "catatonit" in [process.name() for process in processes]
            if with_keeper:
                processes[0].kill()
        finally:
            starter.kill()
        assert psutil.wait_procs(processes, timeout=120)[1] == []
        if with_keeper:  # the next start removes the files
            subprocess.check_call([sys.executable, "-m", "noctaya_cluster.docker", "true"])

        assert remains_of(docker) == []
        assert neighbour("version")

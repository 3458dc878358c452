"""The cluster that this machine can have: how it comes, stays and goes. Scenarios show that it works.

Each test takes it as the one before has left it.
"""

from __future__ import annotations

import os
import signal
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import psutil
import pytest
from noctaya_cluster import Cluster, choose_provider
from noctaya_cluster.existing import ExistingCluster
from noctaya_cluster.host.cluster import HostCluster
from noctaya_kit import Unavailable, until
from noctaya_parts import ToolError
from noctaya_parts.commands import run

pytestmark = [pytest.mark.slow, pytest.mark.xdist_group("cluster"), pytest.mark.timeout(900)]


@pytest.fixture(scope="module")
def kernel() -> dict[str, str]:
    return settings()


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    """One of its own, beside what `./dev cluster up` has made."""
    folder = tmp_path_factory.mktemp("cluster")
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("NOCTAYA_CLUSTER_STATE", str(folder / "state"))
        try:
            cluster = choose_provider()
        except ToolError as error:
            raise Unavailable(str(error)) from error
    try:
        yield cluster
    finally:
        cluster.stop()


def test_up_brings_a_cluster_and_another_up_leaves_it_alone(cluster: Cluster, kernel: object) -> None:
    with pytest.raises(ToolError):
        cluster.status()
    cluster.start()
    made = cluster.kubectl.run("get", "namespace/kube-system", "-o=jsonpath={.metadata.uid}")

    cluster.start()

    assert cluster.kubectl.run("get", "namespace/kube-system", "-o=jsonpath={.metadata.uid}") == made
    assert cluster.faults() == []
    assert "health      well" in cluster.status()


def test_the_kubeconfig_of_a_cluster_is_enough_to_use_it(
    cluster: Cluster, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("KUBECONFIG", str(cluster.kubeconfig))
    given = ExistingCluster(tmp_path, confirmed=True)

    given.start()
    given.diagnostics(tmp_path / "report")
    given.stop()

    assert "http" in (tmp_path / "report/pods.txt").read_text()
    assert cluster.faults() == []


def test_the_bridge_does_not_take_its_address_from_a_node(cluster: Cluster) -> None:
    if not isinstance(cluster, HostCluster):
        raise Unavailable("needs the provider host; set NOCTAYA_E2E_CLUSTER=host")
    pid = (cluster.kubeconfig.parent / "pid").read_text().strip()
    command = ["nsenter", f"--target={pid}", "--mount", "ip", "-netns", "control", "-brief", "link"]
    links = {name: address for name, _, address, _ in map(str.split, run(*command).splitlines())}
    assert links.pop("machines") not in links.values()


PAUSE = """
import pathlib, sys
from noctaya_cluster.host.cluster import HostCluster
with HostCluster(pathlib.Path(sys.argv[1])).pause_component("coredns"):
    sys.stdin.read()
"""


def test_a_pause_ends_with_its_caller_and_a_dead_component_is_reported(cluster: Cluster) -> None:
    if not isinstance(cluster, HostCluster):
        raise Unavailable("needs the provider host; set NOCTAYA_E2E_CLUSTER=host")
    state = cluster.kubeconfig.parent
    children = psutil.Process(int((state / "pid").read_text())).children(recursive=True)
    (dns,) = (p for p in psutil.process_iter(["name"]) if p.info["name"] == "coredns" and p in children)

    with subprocess.Popen([sys.executable, "-c", PAUSE, state], stdin=subprocess.PIPE) as caller:
        until(lambda: dns.status() == psutil.STATUS_STOPPED, what="coredns is paused")
        caller.kill()
    until(lambda: dns.status() != psutil.STATUS_STOPPED, what="coredns runs again")

    dns.kill()
    until(lambda: cluster.faults() == ["coredns does not run"], seen=cluster.faults)


def test_the_end_of_the_first_process_is_the_end_of_everything(
    cluster: Cluster, kernel: dict[str, str]
) -> None:
    if not isinstance(cluster, HostCluster):
        raise Unavailable("needs the provider host; set NOCTAYA_E2E_CLUSTER=host")
    state = cluster.kubeconfig.parent
    assert processes(cluster)

    os.kill(int((state / "pid").read_text()), signal.SIGKILL)
    until(lambda: not processes(cluster), what="all processes have ended")
    cluster.stop()

    assert not state.exists()
    assert not [*Path("/sys/fs/cgroup").glob(f"*/{cluster.key}")]
    assert not Path("/sys/class/net", cluster.key).exists()
    assert settings() == kernel


def processes(cluster: HostCluster) -> str:
    """Every process of the cluster is in a cgroup of its own or below it."""
    groups = Path("/sys/fs/cgroup").glob(f"**/{cluster.key}/**/cgroup.procs")
    return "".join(group.read_text() for group in groups)


def settings() -> dict[str, str]:
    """What kubelet and kube-proxy want to change."""
    names = (
        "vm/overcommit_memory",
        "kernel/panic",
        "kernel/panic_on_oops",
        "net/ipv4/conf/all/route_localnet",
    )
    return {name: Path("/proc/sys", name).read_text() for name in names}

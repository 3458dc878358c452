"""The cluster that all scenarios of a run share, with Noctaya installed."""

import itertools
import json
import os
import re
import subprocess
import sys
import tempfile
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, closing, contextmanager
from pathlib import Path
from typing import Any, Final

from noctaya_cluster import Cluster, ClusterError
from noctaya_kit import ApiClient, Child, Object, until

from noctaya_scenarios.reach import Reach
from noctaya_scenarios.release import LEASE, NAMESPACE, OPERATOR_LABELS, Release
from noctaya_scenarios.scene import POLL_SECONDS, Scene, ready_names
from noctaya_scenarios.traces import install_collector
from noctaya_scenarios.turns import Turns

LOCKS: Final = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache") / "noctaya" / "scenarios"
_numbers = itertools.count(1)


class Lab:
    def __init__(self, cluster: Cluster, api: ApiClient, *, gateways: int) -> None:
        self.cluster, self.api, self.gateways = cluster, api, gateways
        self.kubectl = cluster.kubectl.run
        self.release = Release(cluster, api)
        self.reach = Reach(cluster, api)

    def noctaya(self, *arguments: str) -> tuple[int, Any]:
        """The exit code and JSON output of a `noctaya` command."""
        options = ("--output=json", f"--kubeconfig={self.cluster.kubeconfig}")
        command = [sys.executable, "-m", "noctaya_cli", *arguments, *options]
        done = subprocess.run(command, capture_output=True, text=True, check=False, timeout=300)
        assert done.stdout, f"{arguments} ended with {done.returncode}: {done.stderr}"
        return done.returncode, json.loads(done.stdout)

    def turns(self, others_have_begun: Callable[[], bool] = lambda: True) -> Turns:
        folder = LOCKS / self.api.get("/api/v1/namespaces/kube-system")["metadata"]["uid"]
        return Turns(folder, others_have_begun)

    def operators(self) -> list[str]:
        return ready_names(self._operator_pods())

    def _operator_pods(self) -> list[Object]:
        return self.api.items(f"/api/v1/namespaces/{NAMESPACE}/pods", labelSelector=OPERATOR_LABELS)

    def leader(self) -> str:
        """The ready operator that holds the lease; empty if none does."""
        holder: str = (self.api.find(LEASE) or {"spec": {}})["spec"].get("holderIdentity") or ""
        return next((pod for pod in self.operators() if holder.startswith(pod)), "")

    def await_operators(self) -> str:
        """Returns the leader. `helm --wait` may end while an operator of the former release still leads."""

        def settled_leader() -> str:
            pods = [pod for pod in self._operator_pods() if "deletionTimestamp" not in pod["metadata"]]
            revisions = {pod["metadata"]["labels"]["pod-template-hash"] for pod in pods}
            return self.leader() if (len(ready_names(pods)), len(revisions)) == (2, 1) else ""

        return until(
            settled_leader,
            what="two ready operators, one of them leading",
            seen=lambda: (self.operators(), self.leader()),
            every=POLL_SECONDS,
        )

    def scene(self, name: str) -> closing[Scene]:
        """A new namespace, deleted after the block."""
        namespace = f"{namespace_prefix(name)}-{os.getpid()}-{next(_numbers)}"
        self.api.create({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": namespace}})
        return closing(Scene(self.api, namespace, self.kubectl, self.reach, self.gateways))


@contextmanager
def open_lab(
    cluster: Cluster,
    *,
    gateways: int = 2,
    values: Sequence[str] = (),
    as_installed: bool = False,
    report: Callable[[str], None] = print,
) -> Iterator[Lab]:
    """Start the cluster, load the images and install the chart with these `values`, unless `as_installed`."""
    if not as_installed:
        cluster.start()
    with _proxied_api(cluster) as api:
        if not as_installed:
            release = Release(cluster, api)
            release.load_images(report)
            install_collector(api)
            release.install(*values, gateways=gateways)
        yield Lab(cluster, api, gateways=gateways)


@contextmanager
def _proxied_api(cluster: Cluster) -> Iterator[ApiClient]:
    """`kubectl proxy` logs in for us, so any kubeconfig works."""
    with tempfile.NamedTemporaryFile() as log, ExitStack() as stack:
        proxy = Child("kubectl proxy", [*cluster.kubectl.prefix, "proxy", "--port=0"], log=Path(log.name))
        stack.callback(proxy.stop)

        def address() -> re.Match[str] | None:
            proxy.check_running()
            return re.search(r"Starting to serve on (\S+)", proxy.output())

        yield stack.enter_context(closing(ApiClient(f"http://{until(address, what='kubectl proxy')[1]}")))


def is_up(cluster: Cluster) -> bool:
    try:
        cluster.status()
    except ClusterError:
        return False
    return True


def namespace_prefix(name: str) -> str:
    return re.sub(r"[^a-z0-9]+", "-", name.lower())[:40].strip("-") or "scenario"

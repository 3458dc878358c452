"""A fleet on rented nodes, which Karpenter adds and removes."""

from pathlib import Path
from typing import Final

from noctaya_apiserver.control_plane import API_SERVER
from noctaya_kit import load_objects, until
from noctaya_parts import go_source
from noctaya_parts.versions import KARPENTER, KUEUE, KWOK

from ..deployed import DeployedFleet
from ..fleet import START_SECONDS, have_programs
from .hpa import aggregation_flags
from .karpenter import API, FILES, Karpenter
from .network import only_loopback

PLAIN: Final = "/apis/apps/v1/namespaces/default/deployments/plain"


class RentedFleet(DeployedFleet):
    """All pools begin at zero nodes."""

    controllers = (
        *DeployedFleet.controllers,
        "node-lifecycle-controller",
        "pod-garbage-collector-controller",
    )

    def __init__(self, folder: Path, *further_programs: str) -> None:
        super().__init__(folder)
        self._further_programs = further_programs
        # kwok watches from version 0. With this feature on, such a watch fails on etcd before 3.4.31.
        self.plane.extra_flags[API_SERVER] = ["--feature-gates=WatchList=false", *aggregation_flags(folder)]

    def _start(self) -> None:
        # Karpenter and KEDA's adapter serve their metrics on all addresses. No download works after this.
        programs = ("kube-scheduler", "helm", "karpenter", "kwok", *self._further_programs)
        have_programs(*programs)
        for module, version in (("karpenter", KARPENTER), ("kwok", KWOK), ("kueue", KUEUE)):
            if module in programs:
                go_source(f"sigs.k8s.io/{module}", version)
        self._stack.enter_context(only_loopback())
        super()._start()

    def _start_nodes(self) -> None:
        self.karpenter = Karpenter(self.plane, self._folder / "karpenter", self._stack)
        self.karpenter.start()

    def clear(self) -> None:
        """Remove what a test made, down to the last node."""
        self.api.delete(PLAIN)
        super().clear()
        self.karpenter.reset_pools()
        self.api.delete(f"{API}/nodeclaims")
        until(lambda: not self.api.items(f"{API}/nodeclaims"), what="no node", every=0.5)

    def scale_plain(self, replicas: int) -> None:
        """Scale a plain Deployment whose Pods each need an L4."""
        self.api.apply_all(load_objects(FILES / "plain.yaml", replicas=replicas))

    def await_no_gpu_node(self) -> None:
        until(
            lambda: not self.karpenter.gpu_nodes() and not self.karpenter.gpu_claims(),
            within=START_SECONDS,
            what="no GPU node",
            seen=self.karpenter.gpu_nodes,
            every=0.5,
        )

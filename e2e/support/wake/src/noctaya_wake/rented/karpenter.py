"""Karpenter with its kwok provider, kwok, which keeps the nodes ready, and kube-scheduler, as processes."""

import json
from collections.abc import Sequence
from contextlib import ExitStack
from pathlib import Path
from typing import Final

import httpx
from noctaya_apiserver.control_plane import ControlPlane
from noctaya_apiserver.operator_process import metric_in
from noctaya_kit import Child, Object, free_ports, load_objects
from noctaya_kit.child import start_server
from noctaya_parts import ensure, go_source
from noctaya_parts.versions import KARPENTER, KWOK

from ..machines import ZONE

FILES: Final = Path(__file__).parent
API: Final = "/apis/karpenter.sh/v1"
POOL: Final = "karpenter.sh/nodepool"
GENERAL: Final = "general"
GPU_POOLS: Final = ("l4", "h100")
ZONES: Final = ("zone-a", "zone-b")
PRICE_SHARES: Final = {"on-demand": 1.0, "spot": 0.3}
ROUNDS: Final = "karpenter_voluntary_disruption_decision_evaluation_duration_seconds_count"
STAGES: Final = ("fast/node-initialize.yaml", "heartbeat-with-lease/node-heartbeat-with-lease.yaml")
"""kwok gets no stages for Pods, since they run as processes."""


class Karpenter:
    """Runs until `stack` is closed."""

    def __init__(self, plane: ControlPlane, folder: Path, stack: ExitStack) -> None:
        self._api, self._folder, self._stack = plane.client(), folder, stack
        self._kubeconfig = plane.kubeconfig()
        self._programs = ensure("kube-scheduler", "kwok", "karpenter")

    def start(self) -> None:
        self._folder.mkdir()
        source = go_source("sigs.k8s.io/karpenter", KARPENTER)
        crds = [*source.glob("pkg/apis/crds/karpenter.sh_*"), *source.glob("kwok/apis/crds/*.yaml")]
        self._api.install(load_objects(*crds))
        for obj in load_objects(FILES / "cloud.yaml"):
            self._api.create(obj)
        self.reset_pools()
        kubeconfig = f"--kubeconfig={self._kubeconfig}"
        self._run("kube-scheduler", kubeconfig, "--leader-elect=false", "--secure-port=0")
        stages = go_source("sigs.k8s.io/kwok", KWOK) / "kustomize/stage/node"
        configs = (f"--config={stages / stage}" for stage in STAGES)
        self._run("kwok", kubeconfig, "--manage-all-nodes", "--node-lease-duration-seconds=40", *configs)
        start_server(self._run_karpenter, lambda: httpx.get(self._readiness_url, trust_env=False))

    def reset_pools(self) -> None:
        for name in (GENERAL, *GPU_POOLS):
            self.set_pool(name)

    def set_pool(
        self,
        name: str,
        *,
        gpus: int = 8,
        spot: bool = False,
        cards: Sequence[str] = (),
        zones: Sequence[str] = ZONES,
    ) -> None:
        """Apply a NodePool. Allowing `spot` gives Karpenter a reason to replace each of its nodes."""
        has_gpus = name in GPU_POOLS
        (pool,) = load_objects(
            FILES / "pool.yaml",
            name=name,
            label="instance-gpu-name" if has_gpus else "instance-family",
            values=json.dumps(cards or [name if has_gpus else "m7i"]),
            zones=json.dumps(zones),
            taints=json.dumps([{"key": "nvidia.com/gpu", "effect": "NoSchedule"}] if has_gpus else []),
            capacity_types=json.dumps(list(PRICE_SHARES) if spot else ["on-demand"]),
            gpus=gpus,
            # Tests call a gateway's Pod directly, so it stays unless the test is about consolidation.
            consolidate_after="0s" if has_gpus or spot else "Never",
        )
        self._api.apply(pool)

    def gpu_claims(self) -> list[str]:
        """List the pool of each NodeClaim for a GPU."""
        return _gpu_pools(self._api.items(f"{API}/nodeclaims"))

    def gpu_nodes(self) -> list[str]:
        """List the pool of each node with a GPU."""
        return _gpu_pools(self._api.items("/api/v1/nodes"))

    def rounds(self) -> int:
        """Count how often Karpenter has looked for a single node to consolidate."""
        scrape = httpx.get(self._metrics_url, trust_env=False, timeout=60).text
        return int(metric_in(scrape, ROUNDS, consolidation_type="single"))

    def _run_karpenter(self) -> Child:
        file = self._folder / "instance-types.json"
        file.write_text(json.dumps(list(map(_instance_type, load_objects(FILES / "instance_types.yaml")))))
        metrics, health = free_ports(2)
        self._metrics_url = f"http://127.0.0.1:{metrics}/metrics"
        self._readiness_url = f"http://127.0.0.1:{health}/readyz"
        ports = f"--metrics-port={metrics}", f"--health-probe-port={health}"
        return self._run(
            "karpenter", f"--instance-types-file-path={file}", "--disable-leader-election", *ports
        )

    def _run(self, name: str, *flags: str) -> Child:
        env = {"KUBECONFIG": str(self._kubeconfig), "KWOK_WORKDIR": str(self._folder)}
        child = Child(name, [self._programs[name], *flags], log=self._folder / f"{name}.log", env=env)
        self._stack.callback(child.kill)
        return child


def _gpu_pools(objects: list[Object]) -> list[str]:
    pools = (each["metadata"]["labels"].get(POOL) for each in objects)
    return sorted(pool for pool in pools if pool in GPU_POOLS)


def _instance_type(described: Object) -> Object:
    """Write an instance type for the kwok provider, which takes further labels only from offerings."""
    labels = {f"karpenter.k8s.aws/{key}": value for key, value in described["labels"].items()}
    offerings = []
    for zone in described["zones"]:
        for capacity_type, share in PRICE_SHARES.items():
            offered = labels | {ZONE: zone, "karpenter.sh/capacity-type": capacity_type}
            terms = [{"key": key, "operator": "In", "values": [value]} for key, value in offered.items()]
            if "nvidia.com/gpu" not in described["resources"]:  # else the type would suit any card's pool
                terms.append({"key": "karpenter.k8s.aws/instance-gpu-name", "operator": "DoesNotExist"})
            offerings.append({"Price": described["price"] * share, "Requirements": terms})
    return {
        "name": described["name"],
        "architecture": "amd64",
        "operatingSystems": ["linux"],
        "resources": described["resources"] | {"ephemeral-storage": "200Gi"},
        "offerings": offerings,
    }

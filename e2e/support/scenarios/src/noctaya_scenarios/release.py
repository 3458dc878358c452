"""Noctaya's images and Helm release in a cluster."""

from collections.abc import Callable, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Final

import noctaya_parts
from noctaya_cluster import Cluster
from noctaya_engine import images
from noctaya_kit import ApiClient, path_of
from noctaya_parts.commands import run

from noctaya_scenarios.traces import ENDPOINT

RELEASE: Final = "noctaya"
NAMESPACE: Final = "noctaya-system"
OPERATOR: Final = "noctaya-controller-manager"
OPERATOR_LABELS: Final = "app.kubernetes.io/name=noctaya,app.kubernetes.io/component=controller-manager"
LEASE: Final = f"/apis/coordination.k8s.io/v1/namespaces/{NAMESPACE}/leases/6d7012cb.noctaya.io"
REPOSITORY: Final = Path(__file__).parents[5]
CHART: Final = REPOSITORY / "charts" / "operator"
PRODUCT_IMAGES: Final = ("operator", "gateway", "aggregate-scaler", "prewarm-agent")
TEST_IMAGES: Final = ("oras", "model-hub", "model-stub", "llamacpp-server")
LOADED: Final = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "noctaya-scenarios-images"}}
"""Records which build of each image the nodes have."""
OPTIONS: Final = (f"--namespace={NAMESPACE}", "--wait", "--timeout=240s")


@dataclass(frozen=True)
class Release:
    cluster: Cluster
    api: ApiClient

    def helm(self, *arguments: str, program: str = "helm") -> str:
        """Helm's output. Raises ClusterError."""
        path = noctaya_parts.ensure(program)[program]
        return run(path, f"--kubeconfig={self.cluster.kubeconfig}", *arguments, timeout=300)

    def install(self, *more_values: str, gateways: int) -> str:
        values = [
            f"--set=gateway.replicas={gateways}",
            f"--set=tracing.endpoint={ENDPOINT}",
            "--set=tracing.samplingRatio=0",  # trace only the requests that ask for it
            # A new build of the image must replace the Pods, although its tag is the same.
            f"--set-string=operator.podAnnotations.image={self._loaded().get('operator', '')}",
            *more_values,
        ]
        return self.helm("upgrade", "--install", RELEASE, str(CHART), "--create-namespace", *OPTIONS, *values)

    def install_part(self, chart: str, name: str, namespace: str, values: Mapping[str, object]) -> None:
        """Install the chart of one part, which needs no operator. It doesn't wait for the Pods."""
        settings = [f"--set={key}={value}" for key, value in values.items()]
        self.helm("install", name, str(CHART.with_name(chart)), f"--namespace={namespace}", *settings)

    def rollback(self) -> None:
        self.helm("rollback", RELEASE, *OPTIONS)

    def uninstall(self) -> None:
        self.helm("uninstall", RELEASE, "--ignore-not-found", *OPTIONS)

    def load_images(self, report: Callable[[str], None]) -> None:
        built = images.ensure(*PRODUCT_IMAGES, *TEST_IMAGES, report=report).values()
        loaded = self._loaded()
        if missing := [image for image in built if loaded.get(image.name) != image.key]:
            report(f"loading {', '.join(image.name for image in missing)}")
            self.cluster.load_image(*(image.tar for image in missing))
            self.api.apply({**LOADED, "data": {image.name: image.key for image in built}})

    def _loaded(self) -> dict[str, str]:
        return dict((self.api.find(path_of(LOADED)) or {}).get("data", {}))

"""Checks that a cluster has what the tests need."""

from collections.abc import Iterator, Sequence

from noctaya_kit.kubernetes import conditions_of
from noctaya_parts import ToolError

from .kubectl import Kubectl

KEDA_DEPLOYMENTS = {
    "keda-operator": "keda-operator",
    "keda-metrics-apiserver": "keda-operator-metrics-apiserver",
    "keda-admission": "keda-admission-webhooks",
}
"""Maps the names in KEDA's manifests to those in its chart."""
METRICS_PATH = "/apis/external.metrics.k8s.io/v1beta1"
DEFAULT_CLASS = "storageclass.kubernetes.io/is-default-class"


def find_faults(kubectl: Kubectl, required_nodes: Sequence[str] = ()) -> Iterator[str]:
    try:
        kubectl.run("get", "--raw", "/readyz", timeout=60)
    except ToolError as error:
        yield f"the API server is not ready ({error})"
        return
    nodes = kubectl.items("/api/v1/nodes")
    ready = {node["metadata"]["name"]: node for node in nodes if conditions_of(node).get("Ready") == "True"}
    if not ready:
        yield "no node is ready"
    for name in required_nodes:
        if name not in ready:
            yield f"{name} is not ready"
        elif ready[name]["spec"].get("unschedulable"):
            yield f"{name} is cordoned"
    keda = kubectl.items("/apis/apps/v1/namespaces/keda/deployments")
    available = {obj["metadata"]["name"] for obj in keda if conditions_of(obj).get("Available") == "True"}
    for name, name_in_chart in KEDA_DEPLOYMENTS.items():
        if not available & {name, name_in_chart}:
            yield f"{name} is not available in namespace keda"
    # The APIService is Available some seconds before requests get through.
    if not kubectl.answers(METRICS_PATH):
        yield f"KEDA's external metrics API ({METRICS_PATH}) does not answer"
    classes = kubectl.items("/apis/storage.k8s.io/v1/storageclasses")
    if not any(obj["metadata"].get("annotations", {}).get(DEFAULT_CLASS) == "true" for obj in classes):
        yield f"there is no default StorageClass (annotation {DEFAULT_CLASS})"

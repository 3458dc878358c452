"""The commands that set up a cluster on one GPU machine. A test holds them against the manual."""

from dataclasses import dataclass
from typing import Final

from noctaya_cli.views.objects import Object, field

DRIVER: Final = ("sudo ubuntu-drivers install", "sudo reboot")
TOOLKIT: Final = "sudo apt-get install -y nvidia-container-toolkit"
TOOLKIT_SOURCE: Final = "https://nvidia.github.io/libnvidia-container"
RUNTIME_CLASS: Final = (
    """echo '{"apiVersion":"node.k8s.io/v1","kind":"RuntimeClass","metadata":{"name":"nvidia"},"""
    """"handler":"nvidia"}' | kubectl apply -f -"""
)
DEVICE_PLUGIN: Final = (
    "helm upgrade --install nvdp nvidia-device-plugin --repo https://nvidia.github.io/k8s-device-plugin "
    "--version 0.19.3 -n nvidia-device-plugin --create-namespace "
    "--set runtimeClassName=nvidia,gfd.enabled=true"
)
LOCAL_PATH: Final = (
    "kubectl apply -f https://raw.githubusercontent.com/rancher/local-path-provisioner/v0.0.37/deploy/"
    "local-path-storage.yaml"
)
KEDA: Final = (
    "helm install keda keda --repo https://kedacore.github.io/charts -n keda --create-namespace --wait"
)
KEDA_WITHOUT_METRICS: Final = (
    "--set metricsServer.enabled=false,certificates.operator.apiServicePatching.enabled=false"
)
"""Without the second value, KEDA writes its certificate into the APIService of another adapter."""
LOAD_IMAGES: Final = "./dev images load"
ONE_OPERATOR: Final = "--wait --set operator.replicas=1"
DEFAULT_CLASS: Final = "storageclass.kubernetes.io/is-default-class"


def make_default(storage_class: str) -> str:
    """Write the command that makes a StorageClass the default."""
    return f"kubectl annotate --overwrite storageclass {storage_class} {DEFAULT_CLASS}=true"


@dataclass(frozen=True, kw_only=True)
class Distribution:
    """A Kubernetes that people install on their own machine."""

    name: str
    kubeconfig: str
    marker: str
    """A path that shows any user that its server is installed."""
    storage: tuple[str, ...] = (LOCAL_PATH, make_default("local-path"))
    restart: str = ""
    """The command after which it finds a new container runtime."""
    gpu_addon: str = ""
    """The command that installs the toolkit, the RuntimeClass and the device plugin together."""

    @property
    def access(self) -> tuple[str, ...]:
        """The commands that give a user its kubeconfig. They leave ~/.kube/config alone."""
        copy = f"~/.kube/{self.name.lower()}.yaml"
        return (
            "mkdir -p ~/.kube",
            f"sudo install -m 600 -o $USER {self.kubeconfig} {copy}",
            f"export KUBECONFIG={copy}",
        )


K3S: Final = Distribution(
    name="k3s",
    kubeconfig="/etc/rancher/k3s/k3s.yaml",
    marker="etc/rancher/k3s/k3s.yaml",
    restart="sudo systemctl restart k3s",
)
RKE2: Final = Distribution(
    name="RKE2",
    kubeconfig="/etc/rancher/rke2/rke2.yaml",
    marker="etc/rancher/rke2/rke2.yaml",
    restart="sudo systemctl restart rke2-server",
)
MICROK8S: Final = Distribution(
    name="MicroK8s",
    kubeconfig="/var/snap/microk8s/current/credentials/client.config",
    marker="var/snap/microk8s/current/credentials",
    storage=("sudo microk8s enable hostpath-storage",),
    gpu_addon="sudo microk8s enable nvidia",
)
DISTRIBUTIONS: Final = (K3S, RKE2, MICROK8S)


def distribution_of(node: Object) -> Distribution | None:
    """Find which of these distributions runs a node."""
    version = str(field(node, "status", "nodeInfo").get("kubeletVersion"))
    if "+k3s" in version:
        return K3S
    if "+rke2" in version:
        return RKE2
    return MICROK8S if "microk8s.io/cluster" in field(node, "metadata", "labels") else None

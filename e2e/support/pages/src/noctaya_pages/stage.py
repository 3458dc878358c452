"""Where commands of a page are run: a shell in a checkout, and an API server with an operator at work."""

import os
import re
import subprocess
import sys
from collections.abc import Mapping
from contextlib import ExitStack
from pathlib import Path
from typing import Final

import noctaya_parts
from noctaya_apiserver import ControlPlane
from noctaya_apiserver.installed import installed_operator, unchecked_kind
from noctaya_apiserver.keda import keda_crds
from noctaya_apiserver.operator_process import OperatorProcess
from noctaya_apiserver.world import stand_ins
from noctaya_kit import until

from noctaya_pages.commands import OUTPUT, REPOSITORY, fences

SECONDS: Final = 900.0
"""For one command; the slowest installs packages, which takes a busy machine more than five minutes."""
CRDS: Final = [f"{kind}.serving.noctaya.io" for kind in ("llmservices", "llmgateways", "inferenceruntimes")]
NAMES: Final = {"SERVICE": "smollm2", "NODE": "node-a", "NAMESPACE": "default"}
"""Words that stand for something in the pages."""
FOREIGN_KINDS: Final = (
    ("monitoring.coreos.com", "ServiceMonitor", "servicemonitors"),
    ("monitoring.coreos.com", "PodMonitor", "podmonitors"),
    ("monitoring.coreos.com", "PrometheusRule", "prometheusrules"),
    ("cert-manager.io", "Certificate", "certificates"),
    ("cert-manager.io", "Issuer", "issuers"),
    ("gateway.networking.k8s.io", "HTTPRoute", "httproutes"),
    ("inference.networking.k8s.io", "InferencePool", "inferencepools"),
    ("networking.serving.volcano.sh", "ModelServer", "modelservers", "v1alpha1"),
    ("networking.serving.volcano.sh", "ModelRoute", "modelroutes", "v1alpha1"),
    ("networking.gke.io", "GCPBackendPolicy", "gcpbackendpolicies"),
    ("networking.gke.io", "HealthCheckPolicy", "healthcheckpolicies"),
    ("gateway.k8s.aws", "LoadBalancerConfiguration", "loadbalancerconfigurations"),
    ("gateway.k8s.aws", "TargetGroupConfiguration", "targetgroupconfigurations"),
    ("karpenter.sh", "NodePool", "nodepools"),
    ("karpenter.k8s.aws", "EC2NodeClass", "ec2nodeclasses"),
    ("karpenter.azure.com", "AKSNodeClass", "aksnodeclasses", "v1beta1"),
    ("scheduling.volcano.sh", "Queue", "queues", "v1beta1"),
    ("kustomize.toolkit.fluxcd.io", "Kustomization", "kustomizations"),
    ("source.toolkit.fluxcd.io", "HelmRepository", "helmrepositories"),
    ("source.toolkit.fluxcd.io", "OCIRepository", "ocirepositories"),
    ("helm.toolkit.fluxcd.io", "HelmRelease", "helmreleases", "v2"),
    ("nfd.k8s-sigs.io", "NodeFeatureRule", "nodefeaturerules", "v1alpha1"),
)
INSTALL: Final = "helm install noctaya charts/operator -n noctaya-system --create-namespace --wait"
REMOVE: Final = (
    "kubectl delete llmservices,llmgateways --all-namespaces --all",
    "helm uninstall noctaya -n noctaya-system",
    f"kubectl delete crd {' '.join(CRDS)}",
)
QUICKSTART: Final = "kubectl apply -f examples/quickstart/runtime.yaml -f examples/quickstart/service.yaml"


class Shell:
    """Runs a page's commands in the repository, with `folder` as home and `programs` first on the PATH."""

    def __init__(
        self,
        folder: Path,
        *,
        kubeconfig: Path | None = None,
        names: Mapping[str, str] = NAMES,
        programs: Path = Path(sys.executable).parent,
    ) -> None:
        self._names = names
        kept = {
            name: value
            for name, value in os.environ.items()
            if not name.startswith(("HELM_", "KUBE", "XDG_"))
        }
        found = noctaya_parts.ensure("helm", "kubectl").values()
        self.environment = {
            **kept,
            "PATH": ":".join(map(str, (programs, *(program.parent for program in found), kept["PATH"]))),
            "HOME": str(folder),
            "KUBECONFIG": str(kubeconfig or folder / "no-cluster"),
        }

    def run(self, command: str, *, within: float = SECONDS, code: int = 0) -> str:
        """Check the command's exit code and output, and return the output."""
        for word, name in self._names.items():
            command = re.sub(rf"\b{re.escape(word)}\b", name, command)
        try:
            done = subprocess.run(
                ["bash", "-o", "pipefail", "-c", command],
                cwd=REPOSITORY,
                env=self.environment,
                stdin=subprocess.DEVNULL,
                stdout=subprocess.PIPE,
                stderr=subprocess.STDOUT,
                text=True,
                check=False,
                timeout=within,
            )
        except subprocess.TimeoutExpired as error:
            output = error.output or b""
            printed = f"printed {len(output)} bytes, the last being {output[-300:]!r}"
            raise AssertionError(f"still ran after {within:g} s and {printed}\n{command}") from None
        assert done.returncode == code, f"{command}\nended with {done.returncode}:\n{done.stdout}"
        expected = next((pattern for start, pattern in OUTPUT.items() if command.startswith(start)), "")
        assert re.search(expected, done.stdout), f"{command}\ndid not print {expected!r}:\n{done.stdout}"
        return done.stdout


class Stage:
    """An API server with a shell. An operator runs with the chart's rights while the chart is installed."""

    def __init__(self, folder: Path, cleanup: ExitStack) -> None:
        self._folder = folder
        self._operator: OperatorProcess | None = None
        self._starts = 0
        objects = [*keda_crds(), *(unchecked_kind(*kind) for kind in FOREIGN_KINDS)]
        self._plane = cleanup.enter_context(ControlPlane(folder / "plane", objects=objects))
        cleanup.enter_context(stand_ins(self._plane))
        cleanup.callback(lambda: self._operator and self._operator.stop())
        self.api = self._plane.client()
        self.shell = Shell(folder, kubeconfig=self._plane.kubeconfig())
        for name in ("apps", "monitoring", "flux-system"):
            self.api.create({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name}})
        self.shell.run("kubectl create namespace models --save-config")  # an example applies it too

    def prepare(self, *, installed: bool) -> None:
        """Install Noctaya with the quickstart's service, or remove both."""
        if installed:
            self.run(QUICKSTART if self._operator else INSTALL)
        elif self._operator is not None:
            for command in REMOVE:
                self.run(command)

    def write_files(self, page: str) -> None:
        """Write each block of a page that begins with `# ~/NAME` into the shell's home folder."""
        for block in fences(page):
            if named := re.match(r"# ~/([\w.-]+)\n", block.content):
                (self._folder / named[1]).write_text(block.content, encoding="utf-8")

    def run(self, command: str) -> str:
        if command.startswith("helm uninstall noctaya ") and self._operator is not None:
            self._operator.stop()
            self._operator = None
        output = self.shell.run(command)
        if command.startswith("helm install noctaya "):
            self.api.wait_for_crds(CRDS)
            self._starts += 1
            self._operator = installed_operator(self._plane, self._folder, name=f"operator-{self._starts}")
            self._operator.start()
            self.shell.run(QUICKSTART)
        if command.startswith("kubectl delete crd "):
            path = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions"
            until(lambda: not any(self.api.find(f"{path}/{name}") for name in CRDS), what="CRDs are gone")
        return output

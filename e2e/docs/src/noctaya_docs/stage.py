"""Where commands of a page are run: a shell in a checkout, and an API server with an operator at work."""

from __future__ import annotations

import os
import re
import subprocess
import sys
from collections.abc import Mapping
from contextlib import ExitStack
from pathlib import Path
from typing import Final, Self

import noctaya_parts
from noctaya_apiserver import ControlPlane
from noctaya_apiserver.installed import installed_operator, unchecked_kind
from noctaya_apiserver.keda import keda_crds
from noctaya_apiserver.operator_process import OperatorProcess
from noctaya_apiserver.world import stand_ins
from noctaya_kit import ApiClient, until

from noctaya_docs.commands import REPOSITORY, fault_of

SECONDS: Final = 900.0
"""For one command; the slowest installs packages, which takes a busy machine more than five minutes."""
CRDS: Final = tuple(
    f"{kind}.serving.noctaya.io" for kind in ("llmservices", "llmgateways", "inferenceruntimes")
)
NAMES: Final = {"SERVICE": "smollm2", "NODE": "node-a", "NAMESPACE": "default"}
"""Words that stand for something in the pages."""
FOREIGN_KINDS: Final = (
    ("monitoring.coreos.com", "ServiceMonitor", "servicemonitors"),
    ("monitoring.coreos.com", "PodMonitor", "podmonitors"),
    ("monitoring.coreos.com", "PrometheusRule", "prometheusrules"),
    ("cert-manager.io", "Certificate", "certificates"),
    ("cert-manager.io", "Issuer", "issuers"),
    ("gateway.networking.k8s.io", "HTTPRoute", "httproutes"),
)
INSTALL: Final = "helm install noctaya charts/operator -n noctaya-system --create-namespace --wait"
REMOVE: Final = (
    "kubectl delete llmservices,llmgateways --all-namespaces --all",
    "helm uninstall noctaya -n noctaya-system",
    f"kubectl delete crd {' '.join(CRDS)}",
)
READERS_HAVE: Final = "kubectl apply -f examples/quickstart/runtime.yaml -f examples/quickstart/service.yaml"


class CommandFailed(AssertionError):
    """A command ended or spoke otherwise than the page promises; the message has all of it."""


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
        kept = {name: value for name, value in os.environ.items() if not name.startswith(("HELM_", "KUBE"))}
        found = noctaya_parts.ensure("helm", "kubectl").values()
        self.environment = {
            **kept,
            "PATH": ":".join(map(str, (programs, *(program.parent for program in found), kept["PATH"]))),
            "HOME": str(folder),
            "KUBECONFIG": str(kubeconfig or folder / "no-cluster"),
        }

    def run(self, command: str) -> str:
        """What it prints. Raises CommandFailed."""
        for word, name in self._names.items():
            command = re.sub(rf"\b{re.escape(word)}\b", name, command)
        done = subprocess.run(
            ["bash", "-c", command],
            cwd=REPOSITORY,
            env=self.environment,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            check=False,
            timeout=SECONDS,
        )
        if fault := fault_of(command, done.returncode, done.stdout):
            raise CommandFailed(f"{command}\n{fault}:\n{done.stdout}")
        return done.stdout


class Stage:
    """An API server that knows KEDA, and a shell for it. A context manager.

    While the release is there the operator works, with the rights of the chart's ServiceAccount. The service
    that `SERVICE` stands for comes with the release.
    """

    def __init__(self, folder: Path) -> None:
        self._folder = folder
        self._stack = ExitStack()
        self._operator: OperatorProcess | None = None
        self._starts = 0

    def __enter__(self) -> Self:
        objects = [*keda_crds(), *(unchecked_kind(*kind) for kind in FOREIGN_KINDS)]
        with ExitStack() as stack:
            self._plane = stack.enter_context(ControlPlane(self._folder / "plane", objects=objects))
            stack.enter_context(stand_ins(self._plane))
            stack.callback(lambda: self._operator and self._operator.stop())
            self._stack = stack.pop_all()
        self.api: ApiClient = self._plane.client()
        self.shell = Shell(self._folder, kubeconfig=self._plane.kubeconfig())
        for name in ("apps", "models", "monitoring"):
            self.api.create({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name}})
        return self

    def __exit__(self, *_: object) -> None:
        self._stack.close()

    def prepare(self, *, installed: bool) -> None:
        """As the reader of a page has it: Noctaya with the quickstart's service, or nothing of ours."""
        if installed and self._operator is None:
            self.run(INSTALL)
        if installed:
            self.run(READERS_HAVE)
        elif self._operator is not None:
            for command in REMOVE:
                self.run(command)

    def run(self, command: str) -> str:
        """What a command prints; the operator comes and goes with the release. Raises CommandFailed."""
        if command.startswith("helm uninstall noctaya ") and self._operator is not None:
            self._operator.stop()
            self._operator = None
        output = self.shell.run(command)
        if command.startswith("helm install noctaya "):
            self.api.wait_for_crds(CRDS)
            self._starts += 1
            self._operator = installed_operator(self._plane, self._folder, name=f"operator-{self._starts}")
            self._operator.start()
            self.shell.run(READERS_HAVE)
        if command.startswith("kubectl delete crd "):
            path = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions"
            until(lambda: not any(self.api.find(f"{path}/{name}") for name in CRDS), what="CRDs are gone")
        return output

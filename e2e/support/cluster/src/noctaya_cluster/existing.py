"""Provider `existing`: the kubeconfig's cluster. Missing parts are reported, not installed."""

import os
from pathlib import Path

from noctaya_parts.commands import Report, ToolError, run

from .provider import Cluster

FLAG = "--yes-use-this-cluster"


class ExistingCluster(Cluster):
    name = "existing"

    def __init__(self, folder: Path, *, confirmed: bool, report: Report = print) -> None:
        super().__init__(folder, report=report)
        self._confirmed = confirmed

    def start(self) -> None:
        """Copies the kubeconfig, so that a change of context does not affect a running test."""
        if not self._confirmed:
            raise ToolError(
                "provider existing makes namespaces and installs charts in the cluster of your kubeconfig; "
                f"say {FLAG} if that is what you want"
            )
        label = f"the kubeconfig {os.environ.get('KUBECONFIG', '~/.kube/config')} can't be used"
        content = run(self.kubectl.prefix[0], "config", "view", "--minify", "--flatten", "--raw", label=label)
        self._folder.mkdir(parents=True, exist_ok=True)
        self.kubeconfig.touch(mode=0o600)
        self.kubeconfig.write_text(content)
        if faults := self.faults():
            raise ToolError(f"this cluster can't be used: {'; '.join(faults)}")

    def stop(self) -> None:
        self.kubeconfig.unlink(missing_ok=True)

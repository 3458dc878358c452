"""Writes a cluster's objects, events and logs into a folder."""

from contextlib import suppress
from pathlib import Path
from typing import Final

from noctaya_parts import ToolError

from .kubectl import Kubectl

SYSTEM: Final = ("kube-system", "keda", "noctaya-system")
COMMANDS: Final = {
    "overview.txt": "get nodes,pods,services,jobs,hpa,pvc -A -o wide",
    "events.txt": "get events -A --sort-by=.lastTimestamp",
    "pods.txt": "describe nodes,pods -A",
    "noctaya.yaml": "get llmservices,inferenceruntimes -A -o yaml",
    "keda.yaml": "get scaledobjects,hpa -A -o yaml",
    "workloads.yaml": "get jobs,endpointslices,pdb,networkpolicies,pvc,configmaps,leases -A -o yaml",
    "cluster.yaml": "get nodes,pv,storageclasses,apiservices,validatingwebhookconfigurations -o yaml",
}
"""None of them reads Secrets."""


def collect(kubectl: Kubectl, folder: Path, namespaces: tuple[str, ...]) -> None:
    """`namespaces` limits the logs to these and the system's. A failed command leaves its error instead."""

    def save(name: str, *arguments: str) -> None:
        try:
            (folder / name).write_text(kubectl.run(*arguments, timeout=60))
        except ToolError as error:
            (folder / name).write_text(f"{error.output}{error}\n")

    folder.mkdir(parents=True, exist_ok=True)
    for name, command in COMMANDS.items():
        save(name, *command.split())
    scope = f"--namespaces={','.join(SYSTEM + namespaces)}" if namespaces else "--all-namespaces"
    save("dump.txt", "cluster-info", "dump", scope, "--output=yaml", f"--output-directory={folder}")
    with suppress(ToolError):  # overview.txt has the same error
        for pod in kubectl.items("/api/v1/pods"):
            namespace, name = pod["metadata"]["namespace"], pod["metadata"]["name"]
            statuses = pod["status"].get("containerStatuses", [])
            for container in (status["name"] for status in statuses if status["restartCount"]):
                logs = ["logs", f"--namespace={namespace}", name, f"--container={container}", "--previous"]
                save(f"{namespace}.{name}.{container}.previous.log", *logs)

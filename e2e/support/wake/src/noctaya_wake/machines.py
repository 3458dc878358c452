"""Stand-ins for what simulated nodes lack: kubelets and disks."""

import json
from typing import Final

import httpx
from noctaya_api import names
from noctaya_kit import ApiClient, Object

from .node import Node

ZONE: Final = "topology.kubernetes.io/zone"
STALL: Final = "example.com/stall"
"""While an LLMService has this annotation, its engines go on loading and its downloads don't end."""
SELECTED_NODE: Final = "volume.kubernetes.io/selected-node"
PINNED: Final = json.dumps({"code": 0, "revision": "1" * 40})
"""The report of a Job whose commit replicas or copies download later."""


class Kubelets(Node):
    """Runs the Pods that a real scheduler has bound, on whichever node."""

    def register(self) -> None:
        """Register no node, since the fleet makes them."""

    def _step(self, uid: str, pod: Object, http: httpx.Client) -> None:
        if not pod["spec"].get("nodeName"):
            return
        if (
            _downloads(pod)
            and pod["status"]["phase"] == "Pending"
            and "deletionTimestamp" not in pod["metadata"]
        ):
            if "podIP" not in pod["status"]:
                self.initialize(pod)
            elif not self._is_stalled(pod):
                self.initialized(pod)
            return
        running = pod["status"]["phase"] == "Running" and "deletionTimestamp" not in pod["metadata"]
        if running and uid not in self._containers and self._is_stalled(pod):
            return
        if running and pod["spec"]["containers"][0]["name"] == names.CONTAINER_PREWARM:
            self.finish(pod, PINNED if self._needs_commit(pod) else "")
        elif running and pod["spec"].get("restartPolicy") == "Never":
            self.finish(pod)  # the pull of the engine's image, which would keep its node
        else:
            super()._step(uid, pod, http)

    def _needs_commit(self, pod: Object) -> bool:
        has_copies = "maxCopies" in self._service_of(pod).get("spec", {}).get("cache", {})
        return has_copies or pod["spec"]["containers"][0]["args"][0] == "resolve"

    def _is_stalled(self, pod: Object) -> bool:
        return STALL in self._service_of(pod).get("metadata", {}).get("annotations", {})

    def _service_of(self, pod: Object) -> Object:
        metadata = pod["metadata"]
        if not (name := metadata.get("labels", {}).get(names.LABEL_LLMSERVICE)):
            return {}
        path = f"/apis/{names.API_VERSION}/namespaces/{metadata['namespace']}/llmservices/{name}"
        return self._api.find(path) or {}


def _downloads(pod: Object) -> bool:
    """Tell whether an engine's Pod downloads its own weights."""
    return any(each["name"] == names.CONTAINER_PREWARM for each in pod["spec"].get("initContainers", ()))


def provision(api: ApiClient, claim: Object) -> None:
    """Make a claim's volume in the zone of the node that the scheduler chose, as the driver of EBS does."""
    metadata, spec = claim["metadata"], claim["spec"]
    node = metadata.get("annotations", {}).get(SELECTED_NODE)
    if not node or spec.get("volumeName"):
        return
    zone = api.get(f"/api/v1/nodes/{node}")["metadata"]["labels"][ZONE]
    in_zone = {"matchExpressions": [{"key": ZONE, "operator": "In", "values": [zone]}]}
    volume = {
        "capacity": spec["resources"]["requests"],
        "accessModes": spec["accessModes"],
        "storageClassName": spec["storageClassName"],
        "claimRef": {key: metadata[key] for key in ("namespace", "name", "uid")},
        "csi": {"driver": "ebs.csi.aws.com", "volumeHandle": metadata["uid"]},
        "nodeAffinity": {"required": {"nodeSelectorTerms": [in_zone]}},
    }
    name = f"pvc-{metadata['uid']}"
    api.apply({"apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": name}, "spec": volume})

"""Stand-in for scheduler and kubelet: binds Pods to a node and says what becomes of them. Nothing runs.

What a Pod does is told by the image of its first container: `.../missing:1` can't be pulled, `.../slow:1`
runs and gets ready when it is told to, `.../unschedulable:1` finds no node, `.../crash:1` crashes again and
again. Pods of Jobs succeed. Everything else is ready at once.
"""

from __future__ import annotations

import itertools
from collections.abc import Callable
from datetime import UTC, datetime
from typing import Final

from noctaya_kit import Object
from noctaya_kit.kubernetes import MERGE

NODE: Final = "node-a"


class FakeNode:
    """What to do with each Pod; give `seen` to a Follower of `/api/v1/pods`."""

    def __init__(self, request: Callable[..., object]) -> None:
        self._request = request
        self._addresses = itertools.count(2)

    def register(self) -> None:
        """Make the Node object and a default StorageClass."""
        node = {"metadata": {"name": NODE, "labels": {"kubernetes.io/hostname": NODE}}}
        self._request("POST", "/api/v1/nodes", node)
        # The API server marks each new node as not ready.
        untainted: Object = {"spec": {"taints": []}}
        self._request("PATCH", f"/api/v1/nodes/{NODE}", untainted, content_type=MERGE)
        default = {"storageclass.kubernetes.io/is-default-class": "true"}
        storage: Object = {
            "metadata": {"name": "standard", "annotations": default},
            "provisioner": "example.com/none",
            "volumeBindingMode": "WaitForFirstConsumer",
        }
        self._request("POST", "/apis/storage.k8s.io/v1/storageclasses", storage)

    def seen(self, pod: Object) -> None:
        """One step towards the Pod's fate."""
        metadata, spec = pod["metadata"], pod["spec"]
        if "deletionTimestamp" in metadata:
            if spec.get("nodeName"):
                self._request("DELETE", _path(pod), {"gracePeriodSeconds": 0})
            return
        fate = fate_of(pod)
        if fate == "unschedulable":
            if not pod["status"].get("conditions"):
                self.find_no_node(pod, "0/1 nodes are available: 1 Insufficient gpu.")
        elif not spec.get("nodeName"):
            binding = {"metadata": {"name": metadata["name"]}, "target": {"kind": "Node", "name": NODE}}
            self._request("POST", f"{_path(pod)}/binding", binding)
        elif "podIP" not in pod["status"]:
            address = self.address(pod)
            placed = {"podIP": address, "podIPs": [{"ip": address}], "hostIP": "10.0.0.1"}
            self._report(pod, {**_status(pod, fate), **placed})

    def address(self, pod: Object) -> str:
        """A multicast address: the API server accepts it, and connections to it fail at once."""
        high, low = divmod(next(self._addresses), 250)
        return f"239.255.{high % 250}.{low + 1}"

    def find_no_node(self, pod: Object, why: str) -> None:
        condition = {**_condition("PodScheduled", False), "reason": "Unschedulable", "message": why}
        self._report(pod, {"conditions": [condition]})

    def loaded(self, pod: Object) -> None:
        """Make a slow Pod ready."""
        status = pod["status"]
        containers = [{**old, "ready": True, "started": True} for old in status["containerStatuses"]]
        conditions = [
            old if old["status"] == "True" else _condition(old["type"], True) for old in status["conditions"]
        ]
        self._report(pod, {"containerStatuses": containers, "conditions": conditions})

    def _report(self, pod: Object, status: Object) -> None:
        self._request("PATCH", f"{_path(pod)}/status", {"status": status}, content_type=MERGE)


def fate_of(pod: Object) -> str:
    """The last part of the image's name, where it is one of those with a meaning; else `ready`."""
    image = str(pod["spec"]["containers"][0]["image"]).rpartition("/")[2].partition(":")[0]
    if image in {"missing", "slow", "unschedulable", "crash"}:
        return image
    owners = pod["metadata"].get("ownerReferences") or [{}]
    return "succeeded" if owners[0].get("kind") == "Job" else "ready"


def _status(pod: Object, fate: str) -> Object:
    ready = fate == "ready"
    states: Object = {
        "missing": {"waiting": {"reason": "ImagePullBackOff", "message": "Back-off pulling image"}},
        "crash": {"waiting": {"reason": "CrashLoopBackOff", "message": "back-off 5m0s restarting"}},
        "succeeded": {"terminated": {"exitCode": 0, "reason": "Completed"}},
    }
    status: Object = {
        "imageID": "",
        "ready": ready,
        "started": ready,
        "restartCount": 5 if fate == "crash" else 0,
        "state": states.get(fate, {"running": {"startedAt": _now()}}),
        "lastState": {"terminated": {"exitCode": 1, "reason": "Error"}} if fate == "crash" else {},
    }
    containers = [
        {"name": each["name"], "image": each["image"], **status} for each in pod["spec"]["containers"]
    ]
    held = {"Initialized": True, "PodScheduled": True, "ContainersReady": ready, "Ready": ready}
    return {
        "phase": {"succeeded": "Succeeded", "missing": "Pending"}.get(fate, "Running"),
        "startTime": _now(),
        "containerStatuses": containers,
        "conditions": [_condition(name, holds) for name, holds in held.items()],
    }


def _condition(name: str, holds: bool) -> Object:
    return {"type": name, "status": str(holds), "lastTransitionTime": _now()}


def _now() -> str:
    return datetime.now(UTC).strftime("%Y-%m-%dT%H:%M:%SZ")


def _path(pod: Object) -> str:
    return f"/api/v1/namespaces/{pod['metadata']['namespace']}/pods/{pod['metadata']['name']}"

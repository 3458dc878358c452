"""Stand-in for the scheduler and the kubelet. No container runs: a Pod's image decides its status."""

import itertools
from collections.abc import Callable
from datetime import UTC, datetime
from typing import Final

from noctaya_kit import Object, load_objects, path_of
from noctaya_kit.kubernetes import MERGE

from . import hami
from .control_plane import FILES

NODE: Final = "node-a"


class FakeNode:
    def __init__(self, request: Callable[..., object]) -> None:
        self._request = request
        self._addresses = itertools.count(2)

    def register(self) -> None:
        for obj in load_objects(FILES / "node.yaml", name=NODE):
            self._request("POST", path_of(obj, named=False), obj)
        # The API server taints each new node as not ready.
        self._request("PATCH", f"/api/v1/nodes/{NODE}", {"spec": {"taints": []}}, content_type=MERGE)

    def seen(self, pod: Object) -> None:
        """Take the next step for a Pod: bind it, report its status, or finish its deletion.

        A watch may show a Pod as it was before the last step. The server then refuses to repeat the step.
        """
        metadata, spec = pod["metadata"], pod["spec"]
        if "deletionTimestamp" in metadata:
            if spec.get("nodeName"):
                self._request("DELETE", _path(pod), {"gracePeriodSeconds": 0})
            return
        fate = fate_of(pod)
        shortage = "Insufficient gpu" if fate == "unschedulable" else hami.shortage(pod)
        if shortage:
            if not pod["status"].get("conditions"):
                self.find_no_node(pod, f"0/1 nodes are available: 1 {shortage}.")
        elif not spec.get("nodeName"):
            binding = {"metadata": {"name": metadata["name"]}, "target": {"kind": "Node", "name": NODE}}
            self._request("POST", f"{_path(pod)}/binding", binding)
        elif "podIP" not in pod["status"]:
            self._place(pod, _status(pod, fate))

    def initialize(self, pod: Object) -> None:
        """Run a bound Pod's init containers in order, up to the last, which goes on waiting."""
        self._place(pod, _status(pod, "initializing") | _init_status(pod, is_done=False))

    def initialized(self, pod: Object) -> None:
        """End the last init container, and start the Pod's containers."""
        self._report(pod, _status(pod, fate_of(pod)) | _init_status(pod, is_done=True))

    def _place(self, pod: Object, status: Object) -> None:
        address = self.address(pod)
        placed = {"podIP": address, "podIPs": [{"ip": address}], "hostIP": "10.0.0.1"}
        self._report(pod, status | placed, resourceVersion=pod["metadata"]["resourceVersion"])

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

    def crashed(self, pod: Object) -> None:
        """Report that the container of a slow Pod keeps failing."""
        self._report(pod, {"containerStatuses": _status(pod, "crash")["containerStatuses"]})

    def finish(self, pod: Object, message: str = "") -> None:
        """Let the slow Pod of a Job succeed, with a termination message."""
        status = _status(pod, "succeeded")
        status["containerStatuses"][0]["state"]["terminated"]["message"] = message
        self._report(pod, status)

    def _report(self, pod: Object, status: Object, **preconditions: str) -> None:
        body = {"metadata": preconditions, "status": status}
        self._request("PATCH", f"{_path(pod)}/status", body, content_type=MERGE)


def fate_of(pod: Object) -> str:
    """The last part of the image's name, where it is one of those with a meaning; else `ready`."""
    image = str(pod["spec"]["containers"][0]["image"]).rpartition("/")[2].partition(":")[0]
    if image in {"missing", "slow", "unschedulable", "crash"}:
        return image
    owners = pod["metadata"].get("ownerReferences") or [{}]
    return "succeeded" if owners[0].get("kind") == "Job" else "ready"


def _status(pod: Object, fate: str) -> Object:
    template = load_objects(FILES / "fates.yaml", now=now())[0][fate]
    status, ready = template["container"], fate == "ready"
    containers = [
        status | {"name": spec["name"], "image": spec["image"]} for spec in pod["spec"]["containers"]
    ]
    held = {
        "Initialized": fate != "initializing",
        "PodScheduled": True,
        "ContainersReady": ready,
        "Ready": ready,
    }
    return {
        "phase": template["phase"],
        "startTime": now(),
        "containerStatuses": containers,
        "conditions": [_condition(name, holds) for name, holds in held.items()],
    }


def _init_status(pod: Object, *, is_done: bool) -> Object:
    """Describe the init containers. A sidecar goes on running."""
    fates, specs, statuses = (
        load_objects(FILES / "fates.yaml", now=now())[0],
        pod["spec"]["initContainers"],
        [],
    )
    for spec in specs:
        is_sidecar = spec.get("restartPolicy") == "Always"
        fate = "ready" if is_sidecar else "succeeded" if is_done or spec is not specs[-1] else "slow"
        statuses.append(fates[fate]["container"] | {"name": spec["name"], "image": spec["image"]})
    return {"initContainerStatuses": statuses}


def _condition(name: str, holds: bool) -> Object:
    return {"type": name, "status": str(holds), "lastTransitionTime": now()}


def now() -> str:
    return datetime.now(UTC).strftime("%Y-%m-%dT%H:%M:%SZ")


def _path(pod: Object) -> str:
    return f"/api/v1/namespaces/{pod['metadata']['namespace']}/pods/{pod['metadata']['name']}"

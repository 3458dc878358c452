"""A pool of GPU nodes that has no node until a scenario adds one, as an autoscaler would."""

from contextlib import AbstractContextManager
from datetime import UTC, datetime
from typing import Any, Final

import pytest
from noctaya_cluster import Cluster, NodePool
from noctaya_engine import images
from noctaya_kit import Object

from noctaya_scenarios.manifests import ACCELERATOR
from noctaya_scenarios.scene import Scene

POOL: Final = "scenarios.noctaya.io/pool"
"""The key of a pool's label and of its taint. The taint keeps the Pods of other scenarios away."""
NOMINATED: Final = ("karpenter", "Nominated", "Pod should schedule on: nodeclaim/gpu-x7k2p")
TRIGGERED: Final = ("cluster-autoscaler", "TriggeredScaleUp", "pod triggered scale-up: [{gpu 0->1 (max: 1)}]")
"""Source, reason and message of the Event with which each autoscaler announces a node."""


class RentedPool:
    """The pool of one scene. Its nodes have one fake GPU each."""

    def __init__(self, cluster: Cluster, scene: Scene) -> None:
        if cluster.name != "host":
            pytest.skip(f"provider {cluster.name} can't add a node to a running cluster")
        self._cluster, self._scene = cluster, scene
        self._labels = {POOL: scene.namespace}
        self._taint = {"key": POOL, "value": scene.namespace, "effect": "NoSchedule"}

    def runtime(self, **options: Any) -> str:
        """Apply a stub runtime that runs only in this pool. Returns its name."""
        accelerator = {"nodeSelector": self._labels, "tolerations": [self._taint]}
        return self._scene.runtime(spec={"accelerator": accelerator}, **options)

    def node(self) -> AbstractContextManager[str]:
        """Add a node and yield its name. After the block, delete the node with its disk."""
        archives = [image.tar for image in images.ensure("model-stub", "prewarm-agent").values()]
        return self._cluster.added_node(
            NodePool(
                labels=self._labels, taints=[self._taint], accelerators={ACCELERATOR: "1"}, images=archives
            )
        )

    def announce_node(self, part: str, event: tuple[str, str, str] = NOMINATED) -> None:
        """Write an Event for each `backend` or `download` Pod that fits no node, until the status has it.

        The operator may still replace the first such Pod.
        """
        announced: set[str] = set()

        def coming(status: Object) -> bool:
            if (pod := self._unschedulable(part)) and pod["uid"] not in announced:
                announced.add(pod["uid"])
                self._write_event(pod, event)
            return bool(announced) and status.get("podWait", {}).get("cause") == "NodeComing"

        self._scene.await_status(coming)

    def _write_event(self, pod: Object, event: tuple[str, str, str]) -> None:
        scene, (source, reason, message) = self._scene, event
        regarding = {"apiVersion": "v1", "kind": "Pod"} | {
            key: pod[key] for key in ("namespace", "name", "uid")
        }
        now = f"{datetime.now(UTC):%Y-%m-%dT%H:%M:%SZ}"
        fields = {"type": "Normal", "reason": reason, "message": message, "source": {"component": source}}
        times = {"firstTimestamp": now, "lastTimestamp": now, "count": 1}
        scene.apply("v1", "Event", f"{pod['name']}.node", involvedObject=regarding, **fields, **times)

    def pods_on(self, node: str) -> list[str]:
        """List the Pods that would keep an autoscaler from finding the node empty."""
        selector = f"spec.nodeName={node},status.phase!=Succeeded,status.phase!=Failed"
        return [
            pod["metadata"]["name"] for pod in self._scene.api.items("/api/v1/pods", fieldSelector=selector)
        ]

    def _unschedulable(self, part: str) -> Object | None:
        for pod in self._scene.pods(part, leaving=False):
            reasons = {condition.get("reason") for condition in pod["status"].get("conditions", ())}
            if "Unschedulable" in reasons:
                return dict(pod["metadata"])
        return None

"""Weights in a directory of a node tie a service to it, but not to one that is gone."""

from __future__ import annotations

import pytest
from cluster import NAMESPACE, Cluster, running
from noctaya_operator.kinds import SCALED_OBJECTS
from noctaya_operator.kube.objects import Object
from noctaya_operator.kube.resources import JOBS, NODES, PODS
from samples import pod_of

pytestmark = pytest.mark.looptime

UNPLACED: Object = {
    "phase": "Pending",
    "conditions": [
        {"type": "PodScheduled", "status": "False", "reason": "Unschedulable", "message": "0/1 nodes"}
    ],
}


def tied_to(cluster: Cluster) -> str:
    return str(pod_of(cluster.the_deployment()).get("affinity"))


async def test_weights_that_are_gone_with_their_node_are_downloaded_on_another() -> None:
    async with Cluster() as cluster:
        for node in ("node-1", "node-2"):
            cluster.server.put({"apiVersion": "v1", "kind": "Node", "metadata": {"name": node}})
        await cluster.idle_service(cache={"strategy": "HostPath", "prewarm": True})
        await cluster.prewarm_pod({"phase": "Succeeded"}, node="node-1")
        await cluster.job_is("Complete", at=cluster.now())
        assert "node-1" in tied_to(cluster)
        first = cluster.the(JOBS, "chat-prewarm")["metadata"]["uid"]

        await cluster.scale(1)
        await cluster.pod(UNPLACED)
        assert "its weights are in a directory of node node-1" in cluster.message("Ready")
        assert cluster.the(JOBS, "chat-prewarm")["metadata"]["uid"] == first

        cluster.server.remove(NODES, "", "node-1")
        await cluster.pod({**UNPLACED, "message": "again"})
        assert cluster.the(JOBS, "chat-prewarm")["metadata"].get("deletionTimestamp")
        for resource, name in ((JOBS, "chat-prewarm"), (PODS, "chat-prewarm-x")):
            cluster.server.remove(resource, NAMESPACE, name)
        await cluster.settle()
        assert cluster.the(JOBS, "chat-prewarm")["metadata"]["uid"] != first
        paused = cluster.the(SCALED_OBJECTS, "chat")["metadata"]["annotations"]
        assert paused["autoscaling.keda.sh/paused-replicas"] == "0"

        await cluster.prewarm_pod(running(container="prewarm"), node="node-2")
        await cluster.job_is("Complete", at=cluster.now())
        assert "node-2" in tied_to(cluster)

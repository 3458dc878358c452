"""From no GPU node to an answer and back, with real nodes that join and are deleted."""

from dataclasses import replace

import pytest
from noctaya_scenarios.chat import Client, Stream
from noctaya_scenarios.delivery import DELIVERY_SECONDS, model
from noctaya_scenarios.hub import Hub
from noctaya_scenarios.lab import Lab
from noctaya_scenarios.manifests import LONG, SLOW, service_spec
from noctaya_scenarios.rented import NOMINATED, TRIGGERED, RentedPool
from noctaya_scenarios.scene import READY_SECONDS, Scene

pytestmark = pytest.mark.long

PROTECTION = {
    "karpenter.sh/do-not-disrupt": "true",
    "cluster-autoscaler.kubernetes.io/safe-to-evict": "false",
}


def protected(scene: Scene, part: str) -> int:
    """Count the Pods that neither autoscaler may evict."""
    annotations = (pod["metadata"].get("annotations", {}) for pod in scene.pods(part))
    return sum(PROTECTION.items() <= each.items() for each in annotations)


def hold_for_a_node(
    scene: Scene, pool: RentedPool, client: Client, event: tuple[str, str, str], *, tokens: int
) -> Stream:
    """Send a request while the pool is empty. The status and the progress must name the wait."""
    held = replace(client, headers={"x-noctaya-progress": "on"}).stream(tokens=tokens)
    pool.announce_node("download", event)
    scene.until(
        lambda: "a node is being added" in held.body or not held.running,
        within=90,
        what="progress that says so",
    )
    assert held.running, held
    return held


def test_a_held_request_gets_a_new_node_also_after_the_node_with_the_cache_was_deleted(
    lab: Lab, scene: Scene
) -> None:
    pool, hub = RentedPool(lab.cluster, scene), Hub(scene)
    hub.repository("org/model", model(1024))
    spec = service_spec(
        pool.runtime(**SLOW),
        model={"source": {"uri": "hf://org/model", "endpoint": hub.endpoint}},
        cache={"strategy": None, "size": "1Gi", "prewarm": True, "replaceStranded": True},
        scaling={"activationTimeout": "5m", "scaleDownStabilization": "10m"},
    )
    scene.create(**spec)
    scene.until(
        lambda: len(scene.ready_pods("gateway")) == scene.gateways, within=READY_SECONDS, what="gateways"
    )
    client = scene.await_reach()

    held = hold_for_a_node(scene, pool, client, NOMINATED, tokens=LONG)
    scene.until(lambda: protected(scene, "gateway") == 1, within=90, what="the holding gateway is protected")
    with pool.node() as first:
        held.await_tokens(within=DELIVERY_SECONDS)
        assert [pod["spec"]["nodeName"] for pod in scene.pods("backend")] == [first]
        scene.until(lambda: protected(scene, "backend"), within=60, what="the working engine is protected")
        scene.hurry(scene.replica())
        assert (held.result(60).whole, held.tokens) == (True, LONG), held
        engine = scene.replica()
        scene.until(
            lambda: not protected(scene, "backend") + protected(scene, "gateway"),
            within=120,
            what="no idle Pod is protected",
        )
        assert scene.replica() == engine
        scene.change(scaling={"scaleDownStabilization": "5s"})
        scene.await_zero()
        scene.until(lambda: not pool.pods_on(first), within=60, what="the node is empty")
        downloads = len(hub.requests("cdn"))
        assert downloads

    scene.during(
        lambda: all(pod["status"]["phase"] == "Succeeded" for pod in scene.pods("download")),
        seconds=10,
        what="no download asks for a node while the model sleeps",
    )
    assert len(hub.requests("cdn")) == downloads

    held = hold_for_a_node(scene, pool, client, TRIGGERED, tokens=1)
    with pool.node() as second:
        held.await_tokens(within=DELIVERY_SECONDS)
        assert [pod["spec"]["nodeName"] for pod in scene.pods("backend")] == [second]
        assert held.result(60).whole, held
        scene.await_event("CacheReplaced")
        assert len(hub.requests("cdn")) > downloads

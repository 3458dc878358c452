"""A new node gets the weights and the engine's image at the same time, and a further node gets a replica."""

import pytest
from noctaya_scenarios.chat import Client, Stream
from noctaya_scenarios.delivery import CACHE, DELIVERY_SECONDS, MIB, STAYS, assert_engine_has, model
from noctaya_scenarios.hub import Hub
from noctaya_scenarios.lab import Lab
from noctaya_scenarios.manifests import LONG, SLOW, service_spec
from noctaya_scenarios.rented import RentedPool
from noctaya_scenarios.scene import Scene
from noctaya_scenarios.slow_registry import slow_registry

pytestmark = [pytest.mark.long, pytest.mark.release]

FILES = model(MIB)
PER_REPLICA = {"strategy": "PerReplica", "size": "1Gi"}
PATIENT = STAYS | {"activationTimeout": "30m"}
"""Longer than the slow download would take, so that the gateways hold a request."""
SLOTS = 2
BACKLOG = 24


def sent(hub: Hub) -> int:
    return sum(request["sent"] for request in hub.requests("cdn"))


@pytest.mark.parametrize("cache", [CACHE, PER_REPLICA], ids=["job", "per_replica"])
def test_a_new_node_pulls_the_engines_image_while_it_downloads_the_weights(
    lab: Lab, scene: Scene, cache: dict[str, object]
) -> None:
    pool, hub = RentedPool(lab.cluster, scene), Hub(scene)
    hub.repository("org/model", FILES)
    source = {"source": {"uri": "hf://org/model", "endpoint": hub.endpoint}}

    with slow_registry(lab.cluster) as image:
        runtime = pool.runtime(image=image.reference)
        scene.create(**service_spec(runtime, model=source, cache=cache, scaling=PATIENT))
        held = scene.await_reach().stream(tokens=1)
        pool.announce_node("backend" if cache is PER_REPLICA else "download")
        hub.fault(route="cdn", effect={"bytes_per_second": 1024})
        pinned = sent(hub)  # pinning a revision reads the beginning of a file
        with pool.node():
            scene.until(
                lambda: image.asked.is_set() and sent(hub) > pinned,
                within=DELIVERY_SECONDS,
                what="both have begun",
            )
            assert sent(hub) < pinned + MIB

            hub.heal()
            scene.until(
                lambda: sent(hub) >= pinned + MIB,
                within=DELIVERY_SECONDS,
                what="the weights, before the image",
            )
            scene.until(lambda: scene.pods("backend"), within=DELIVERY_SECONDS, what="the engine's Pod")
            image.release.set()
            assert held.result(DELIVERY_SECONDS).whole, held
            assert_engine_has(scene, FILES)
            scene.until(lambda: not scene.pods("job", "chat-image"), within=60, what="the pull's Pod is gone")


def test_a_second_node_takes_half_of_a_backlog_and_the_scale_in_spares_the_long_answer(
    lab: Lab, scene: Scene
) -> None:
    pool, hub = RentedPool(lab.cluster, scene), Hub(scene)
    hub.repository("org/model", FILES)
    source = {"source": {"uri": "hf://org/model", "endpoint": hub.endpoint}}
    scaling = {"max": 2, "metric": "load", "concurrency": SLOTS, "scaleDownStabilization": "20s"}
    client = scene.deploy(
        runtime=pool.runtime(**SLOW), model=source, cache=PER_REPLICA, scaling=PATIENT | scaling
    )

    with pool.node() as first_node:
        backlog = [client.stream(tokens=LONG) for _ in range(BACKLOG)]
        scene.until(lambda: len(scene.pods("backend")) == 2, within=DELIVERY_SECONDS, what="a second Pod")
        first = scene.replica()
        before = sent(hub)
        with pool.node() as second_node:
            second = scene.await_another("backend", first)
            nodes = {pod["metadata"]["name"]: pod["spec"]["nodeName"] for pod in scene.pods("backend")}
            assert nodes == {first: first_node, second: second_node}
            assert sent(hub) >= before + MIB, "the second replica downloads its own weights"

            scene.await_known(2)
            scene.hurry(first, second)
            assert all(stream.result(DELIVERY_SECONDS).whole for stream in backlog), backlog
            shares = [scene.stub(pod)["completed"] for pod in (first, second)]
            assert min(shares) >= BACKLOG / 3, shares

            # Kubernetes alone would stop the younger replica, so that one gets the long answer.
            answer = long_answer_from(scene, client, second)
            scene.until(
                lambda: scene.running_pods("backend") == [second],
                within=DELIVERY_SECONDS,
                what="only the replica that answers is left",
            )
            assert answer.running, answer
            scene.hurry(second)
            assert (answer.result(60).whole, answer.tokens) == (True, LONG), answer


def long_answer_from(scene: Scene, client: Client, replica: str) -> Stream:
    """Fill both replicas with slow streams, and leave all but one stream of this replica."""
    for pod in scene.ready_pods("backend"):
        scene.stub(pod, tokenDelay=SLOW["STUB_TOKEN_DELAY"])
    streams = [client.stream(tokens=LONG) for _ in range(2 * SLOTS)]
    answer = scene.until(
        lambda: next((each for each in streams if each.headers.get("x-stub-pod") == replica), None),
        within=60,
        what="an answer of that replica",
    )
    for stream in streams:
        if stream is not answer:
            stream.leave()
    return answer

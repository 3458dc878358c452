"""From no GPU node to an answer and back, judged by real Karpenter and real Kueue."""

from collections.abc import Callable
from concurrent.futures import Future
from pathlib import Path

import pytest
from noctaya_api import names
from noctaya_apiserver.installed import USER
from noctaya_kit import Object, during, until
from noctaya_operator.render.affinity import off_node
from noctaya_wake import MODELS
from noctaya_wake.deployed import LARGE, SMALL
from noctaya_wake.machines import ZONE
from noctaya_wake.rented.fleet import PLAIN, RentedFleet
from noctaya_wake.rented.karpenter import GENERAL, GPU_POOLS, ZONES
from noctaya_wake.rented.kueue import QUEUE_LABEL, WORKLOADS, running_kueue, set_quota

pytestmark = pytest.mark.timeout(1200)

BRIEFLY = {"sleepAfter": "5s"}
GATEWAY = f"{names.LABEL_GATEWAY}="
FAMILY = "karpenter.k8s.aws/instance-family"
INSTANCE_TYPE = "node.kubernetes.io/instance-type"
ROUNDS = 20
LONG_SECONDS = 300


def pods(fleet: RentedFleet, selector: str) -> list[Object]:
    return fleet.api.items(f"/api/v1/namespaces/{MODELS}/pods", labelSelector=selector)


def running_pod(fleet: RentedFleet, model: str, container: str = names.CONTAINER_SERVING) -> Object:
    """Wait until a model's engine, or its download, runs on a node."""

    def look() -> Object | None:
        found = pods(fleet, f"{names.LABEL_LLMSERVICE}={model}")
        running = (pod for pod in found if pod["status"]["phase"] == "Running")
        return next((pod for pod in running if pod["spec"]["containers"][0]["name"] == container), None)

    return until(look, what=f"the container {container} of {model}", within=LONG_SECONDS, every=0.5)


def await_cause(fleet: RentedFleet, model: str, cause: str) -> str:
    """Wait until the status says why the engine has no node, and return its message."""

    def has_cause(status: Object) -> bool:
        wait = status.get("podWait", {})
        return wait.get("cause") == cause and not wait.get("download")

    return str(fleet.world().await_status(has_cause, model)["podWait"]["message"])


def await_sleep(fleet: RentedFleet, *models: str) -> None:
    """Wait until the models have their weights and sleep, and their nodes have gone."""
    for model in models:
        fleet.world().await_phase("ScaledToZero", model, within=LONG_SECONDS)
    fleet.await_no_gpu_node()


def assert_whole(answer: Future[str]) -> None:
    stream = answer.result(LONG_SECONDS)
    assert "token2" in stream and stream.rstrip().endswith("data: [DONE]"), stream


def is_protected(pod: Object) -> bool:
    return "karpenter.sh/do-not-disrupt" in pod["metadata"].get("annotations", {})


def evicted(fleet: RentedFleet) -> set[str]:
    """Name the Pods that Karpenter has tried to evict."""
    return {each.name for each in fleet.plane.requests() if each.subresource == "eviction"}


def assert_operator_rests(fleet: RentedFleet) -> None:
    def writes() -> int:
        return sum(each.user == USER and each.writes for each in fleet.plane.requests())

    def rests() -> bool:
        before = writes()
        during(lambda: writes() == before, seconds=15, what="the operator writes nothing")
        return True

    until(rests, what="the operator at rest")


@pytest.mark.parametrize("kills", [False, True], ids=["undisturbed", "operator killed in each step"])
def test_a_request_brings_a_node_of_the_right_pool_and_silence_removes_it(
    fleet: RentedFleet, kills: bool
) -> None:
    step: Callable[[], None] = fleet.restart_operator if kills else lambda: None
    models = {"small": {"source": SMALL, **BRIEFLY}, "large": {"source": LARGE, **BRIEFLY}}
    fleet.deploy(models)
    until(fleet.karpenter.gpu_claims, what="a node for a download")
    step()
    await_sleep(fleet, *models)

    for model, pool in (("small", "l4"), ("large", "h100"), ("small", "l4")):
        fleet.stall(model)
        answer = fleet.ask(model)
        assert until(fleet.karpenter.gpu_claims, what="a NodeClaim") == [pool]
        if not kills:
            await_cause(fleet, model, "NodeComing")
        step()
        node = running_pod(fleet, model)["spec"]["nodeName"]
        step()
        # GPU Feature Discovery adds this label, which Karpenter can't know of a pool without nodes.
        fleet.api.merge(f"/api/v1/nodes/{node}", {"metadata": {"labels": {"nvidia.com/gpu.product": pool}}})
        fleet.deploy(models)
        fleet.stall(model, stalled=False)
        assert_whole(answer)
        assert fleet.karpenter.gpu_nodes() == [pool]
        step()
        until(lambda model=model: fleet.replicas(model) == 0, what="the end of the idle time")
        step()
        await_sleep(fleet, model)
        if not kills:
            assert "node" in fleet.world().status(model)["lastActivation"]["durations"]
    assert_operator_rests(fleet)


def node_labels(fleet: RentedFleet, pod: Object) -> Object:
    labels: Object = fleet.api.get(f"/api/v1/nodes/{pod['spec']['nodeName']}")["metadata"]["labels"]
    return labels


def test_a_model_wakes_without_its_first_family_and_then_without_its_zone(fleet: RentedFleet) -> None:
    def wake() -> tuple[str, str]:
        """Get an answer, see all GPU nodes go, and return the family and the zone that answered."""
        answer = fleet.ask("small")
        labels = node_labels(fleet, running_pod(fleet, "small"))
        assert_whole(answer)
        await_sleep(fleet, "small")
        return labels[FAMILY], labels[ZONE]

    # The pool h100 is in this zone too, and adds a misleading part to Karpenter's refusals.
    fleet.karpenter.set_pool("l4", cards=["l4", "a10g"], zones=["zone-b"])
    model = {"source": SMALL, "nodeSelector": {FAMILY: ["g6", "g5"]}, **BRIEFLY}
    fleet.deploy({"small": model}, "--cache-copies=2")
    await_sleep(fleet, "small")
    family, zone = wake()
    assert family == "g6"

    fleet.karpenter.set_pool("l4", cards=["a10g"])
    assert wake() == ("g5", zone)
    assert len(fleet.api.items(f"/api/v1/namespaces/{MODELS}/persistentvolumeclaims")) == 1

    (other_zone,) = set(ZONES) - {zone}
    fleet.karpenter.set_pool("l4", cards=["a10g"], zones=[other_zone])
    assert wake() == ("g5", other_zone)
    copies = fleet.world().status("small")["cache"]["copies"]
    assert [each["state"] for each in copies] == ["Complete", "Complete"]
    assert_operator_rests(fleet)


def test_a_pod_that_avoids_a_node_as_a_repair_does_gets_a_new_one(fleet: RentedFleet) -> None:
    def placed(other_than: str = "") -> Object | None:
        found = fleet.api.items("/api/v1/namespaces/default/pods")
        return next((pod for pod in found if pod["spec"].get("nodeName", other_than) != other_than), None)

    # With one zone, Karpenter has to go on to the affinity's second term.
    fleet.karpenter.set_pool("l4", cards=["l4", "a10g"], zones=ZONES[:1])
    fleet.scale_plain(1)
    first = until(placed, what="the first node", every=0.5)
    node = first["spec"]["nodeName"]
    labels = {key: node_labels(fleet, first)[key] for key in (ZONE, INSTANCE_TYPE)}
    fleet.api.merge(PLAIN, {"spec": off_node(fleet.api.get(PLAIN), node, labels)["spec"]})
    second = until(lambda: placed(other_than=node), what="another node", every=0.5)
    assert node_labels(fleet, second)[FAMILY] == "g5"


def test_a_request_waits_at_the_limit_of_a_pool_and_the_status_says_so(fleet: RentedFleet) -> None:
    fleet.deploy({"small": {"source": SMALL, **BRIEFLY}})
    await_sleep(fleet, "small")
    fleet.karpenter.set_pool("l4", gpus=1)
    fleet.scale_plain(1)
    until(fleet.karpenter.gpu_nodes, what="the only node that the limit allows")

    answer = fleet.ask("small")
    assert "l4" in await_cause(fleet, "small", "NodeLimitReached")
    fleet.restart_operator()
    explanation = fleet.noctaya("explain", "small")
    assert "limit" in explanation and "Nothing is wrong" not in explanation
    assert fleet.karpenter.gpu_claims() == ["l4"]
    assert not answer.done()
    until(lambda: is_protected(*pods(fleet, GATEWAY)), what="protection for the gateway that only holds")

    fleet.karpenter.set_pool("l4", gpus=2)
    assert_whole(answer)
    assert fleet.karpenter.gpu_nodes() == ["l4", "l4"]
    fleet.scale_plain(0)
    await_sleep(fleet, "small")

    fleet.karpenter.set_pool("l4", gpus=1)
    assert_whole(fleet.ask("small"))


def test_consolidation_evicts_only_what_does_not_work(fleet: RentedFleet) -> None:
    models = {name: {"source": SMALL, "sleepAfter": "1h"} for name in ("loading", "answering", "idle")}
    fleet.deploy(models)
    for model in models:
        fleet.world().await_phase("ScaledToZero", model, within=LONG_SECONDS)
    # The download is alone in its pool, so no engine protects its node.
    fleet.deploy(models | {"downloading": {"source": LARGE}})
    fleet.stall("downloading")
    fleet.stall("loading")
    fleet.node.extra["answering"]["STUB_TOKEN_DELAY"] = "1s"
    requests = [fleet.ask("loading"), fleet.ask("answering", tokens=3600)]
    assert_whole(fleet.ask("idle"))
    until(lambda: fleet.engines("answering"), what="the engine that answers")
    workers = [
        running_pod(fleet, "loading"),
        running_pod(fleet, "answering"),
        running_pod(fleet, "downloading", names.CONTAINER_PREWARM),
        *pods(fleet, GATEWAY),
    ]
    working = {pod["metadata"]["name"] for pod in workers}
    idle = running_pod(fleet, "idle")["metadata"]["name"]

    def offer_cheaper_nodes() -> None:
        # Karpenter skips its rounds while nothing changes, and a new limit is a change.
        for pool in (GENERAL, *GPU_POOLS):
            fleet.karpenter.set_pool(pool, spot=True, gpus=100 + fleet.karpenter.rounds())

    def consolidated() -> bool:
        offer_cheaper_nodes()
        gone = evicted(fleet)
        if gone & working or any(request.done() for request in requests):
            pytest.fail(f"work was cut; evicted: {gone}")
        return fleet.karpenter.rounds() >= first + ROUNDS and idle in gone

    first = fleet.karpenter.rounds()
    until(consolidated, within=600, what=f"{ROUNDS} rounds, and the idle engine evicted", every=5)

    def work_is_evicted() -> bool:
        offer_cheaper_nodes()
        return working <= evicted(fleet)

    # Only the protection has kept these Pods.
    fleet.restart_operator("--protect-work=false")
    try:
        until(work_is_evicted, within=600, what="evictions", seen=lambda: working - evicted(fleet), every=5)
    finally:
        fleet.restart_operator()


def test_a_request_waits_until_kueue_admits_the_engine(fleet: RentedFleet, tmp_path: Path) -> None:
    with running_kueue(fleet.plane, tmp_path):
        set_quota(fleet.api, gpus=1)
        fleet.deploy({"small": {"source": SMALL, **BRIEFLY}})
        fleet.api.merge(fleet.world().path("small"), {"metadata": {"labels": QUEUE_LABEL}})
        await_sleep(fleet, "small")
        fleet.scale_plain(0)
        fleet.api.merge(PLAIN, {"metadata": {"labels": QUEUE_LABEL}})
        fleet.scale_plain(1)
        until(fleet.karpenter.gpu_claims, what="a node for the workload that has the quota")

        answer = fleet.ask("small")
        await_cause(fleet, "small", "AwaitingAdmission")
        (engine,) = (pod for pod in pods(fleet, names.LABEL_LLMSERVICE) if pod["spec"].get("schedulingGates"))
        assert QUEUE_LABEL.items() <= engine["metadata"]["labels"].items()
        assert "Kueue" in fleet.noctaya("explain", "small")
        during(
            lambda: fleet.karpenter.gpu_claims() == ["l4"] and not answer.done(),
            seconds=15,
            what="the request waits, and no node is rented for it",
        )

        fleet.scale_plain(0)
        assert_whole(answer)
        await_sleep(fleet, "small")
        assert not fleet.api.items(WORKLOADS), "a sleeping model holds no quota"
        assert_operator_rests(fleet)

        # Kueue's webhook refuses to take the label off a Deployment.
        set_quota(fleet.api, gpus=0)
        fleet.api.merge(fleet.world().path("small"), {"metadata": {"labels": dict.fromkeys(QUEUE_LABEL)}})
        assert_operator_rests(fleet)
        assert_whole(fleet.ask("small"))


def test_a_request_for_a_mistyped_kueue_queue_fails_soon(fleet: RentedFleet, tmp_path: Path) -> None:
    with running_kueue(fleet.plane, tmp_path):
        set_quota(fleet.api, gpus=1)
        fleet.deploy({"small": {"source": SMALL, **BRIEFLY}})
        labels = dict.fromkeys(QUEUE_LABEL, "gpsu")
        fleet.api.merge(fleet.world().path("small"), {"metadata": {"labels": labels}})
        fleet.world().await_phase("ScaledToZero", "small", within=LONG_SECONDS)

        answer = fleet.ask("small")
        assert "LocalQueue gpsu doesn't exist" in await_cause(fleet, "small", "QueueUnusable")
        unwrapped = " ".join(fleet.noctaya("explain", "small").split())
        assert "LocalQueue gpsu doesn't exist" in unwrapped
        assert "its queue is missing" in answer.result(LONG_SECONDS)

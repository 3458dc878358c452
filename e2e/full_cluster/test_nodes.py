"""Nodes that are drained, and nodes that die."""

from __future__ import annotations

from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack

import pytest
from noctaya_api import names
from noctaya_kit import Object, Unavailable, until
from noctaya_scenarios import faults
from noctaya_scenarios.chat import Client, Stream
from noctaya_scenarios.lab import Lab
from noctaya_scenarios.manifests import LONG, SLOW, service_spec
from noctaya_scenarios.scene import WAKE_SECONDS, Scene
from noctaya_scenarios.traffic import Traffic
from noctaya_scenarios.turns import Turns

pytestmark = [pytest.mark.alone, pytest.mark.fault]


def await_recovery(lab: Lab, node: str) -> None:
    """The node's taint outlasts the fault, and the next scenario would find one node less."""
    until(lambda: node in lab.cluster.nodes, every=2, what=f"{node} accepts Pods again")  # starts kubectl
    lab.await_operators()
    faults.await_keda(lab.api)


def start_on(scene: Scene, node: str, name: str) -> str:
    """Wake a service on this node, without tying it there. Returns its replica."""
    field = {"key": "metadata.name", "operator": "In", "values": [node]}
    terms = [{"weight": 100, "preference": {"matchFields": [field]}}]
    affinity = {"nodeAffinity": {"preferredDuringSchedulingIgnoredDuringExecution": terms}}
    scene.change(
        name, runtime={"name": scene.runtime(name, spec={"podTemplate": {"spec": {"affinity": affinity}}})}
    )
    scene.await_idle(name)
    assert scene.client(name).ask().status == 200
    assert [pod["spec"]["nodeName"] for pod in scene.pods("backend", name)] == [node]
    return scene.replica(name)


def stream_at(scene: Scene, gateway: Object, name: str) -> Stream:
    return Client(*scene.reach.pod(gateway, names.GATEWAY_PORT), service=name).stream(tokens=5)


def await_failure(scene: Scene, reason: str, name: str) -> str:
    """The message with which the service has become Degraded for a reason. Its Event outlasts that state."""

    def note() -> str:
        return next((event["note"] for event in scene.events(name) if event["reason"] == reason), "")

    return scene.until(note, within=WAKE_SECONDS, what=f"{name} reports {reason}")


@pytest.mark.release
def test_a_node_drain_fails_no_request_and_cuts_no_stream(lab: Lab, scene: Scene, turns: Turns) -> None:
    if len(lab.cluster.nodes) < 2:
        raise Unavailable("a cluster with one node has none to drain to: use one with two")
    with turns.alone(), ThreadPoolExecutor() as pool:
        # An upgrade between deployment and turn would replace the gateways twice, and late.
        client = scene.deploy(
            runtime=scene.runtime(**SLOW), scaling={"drainTimeout": "30s", "activationTimeout": "5m"}
        )
        streams = [client.stream(tokens=LONG) for _ in range(6)]
        for stream in streams:
            stream.await_tokens(within=WAKE_SECONDS)
        (backend,) = scene.pods("backend")
        name, node = backend["metadata"]["name"], backend["spec"]["nodeName"]

        def let_it_end() -> None:
            """Once the backend leaves, its streams need not be slow any more."""
            scene.until(lambda: name not in scene.ready_pods("backend"), within=180, what=f"{name} leaves")
            scene.hurry(name)

        hurrying = pool.submit(let_it_end)
        with Traffic(client, clients=2, tokens=1) as traffic:
            with faults.drained(lab, node):
                hurrying.result()
                ended = [stream.result(120) for stream in streams]
                assert client.ask().status == 200
                places = {pod["spec"]["nodeName"] for pod in scene.pods("backend", leaving=False)}
                assert node not in places
            traffic.stop_and_check(at_least=10)
        await_recovery(lab, node)
    assert all(seen.whole and seen.tokens == LONG for seen in ended), ended


def test_when_a_node_dies_a_cold_model_wakes_without_its_scaler_and_a_warm_one_moves(
    lab: Lab, scene: Scene, turns: Turns
) -> None:
    if len(lab.cluster.nodes) < 2:
        raise Unavailable("a cluster with one node has none to go on with: use one with two")
    with turns.alone():
        # A drain between deployment and turn would move both gateways to one node.
        usual = {"activationTimeout": "5m", "scaleDownStabilization": "5m", "drainTimeout": "2m"}
        scene.create("warm", **service_spec(scene.runtime(), scaling=usual))
        scene.deploy(scaling={"activationTimeout": "5m"})
        (scaler,) = scene.pods("scaler")
        node = scaler["spec"]["nodeName"]
        gateways = {pod["spec"]["nodeName"]: pod for pod in scene.pods("gateway")}
        assert len(gateways) == 2, "each gateway has a node of its own"
        dying = [pod["metadata"]["name"] for pod in (scaler, gateways.pop(node))]
        (living,) = gateways.values()
        engine = start_on(scene, node, "warm")
        callers = scene.pods("gateway", "warm")
        caller = next(pod for pod in callers if pod["spec"]["nodeName"] != node)
        with (
            ExitStack() as dead,
            faults.parted(scene.reach, engine, [pod["status"]["podIP"] for pod in callers]),
        ):
            streams = {"warm": stream_at(scene, caller, "warm")}
            # The kubelet comes after the engine: once the node is lost, the operator reports only that.
            dead.enter_context(lab.cluster.pause_component(f"{node}/kubelet"))
            # What is stopped keeps its connections open in silence, as a dead node does.
            dead.enter_context(faults.stopped(scene.reach, *dying))
            streams["chat"] = stream_at(scene, living, "chat")
            for reason in ("EngineUnreachable", "NodeLost"):
                assert node in await_failure(scene, reason, "warm")
            for name, stream in streams.items():
                # Kubernetes by itself would move the engine after 350 s.
                seen = stream.result(WAKE_SECONDS)
                assert seen.whole, seen
                print(f"{name} answered after {seen.first_token_at - seen.sent_at:.0f} s")
            scene.await_condition("Degraded", "False", "Healthy", "warm")
        await_recovery(lab, node)
    scene.await_zero()

"""Drains and deletions end under traffic, with the default times: nobody waits for what can't come."""

from __future__ import annotations

import time
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Final

import pytest
from noctaya_kit import Unavailable, until
from noctaya_scenarios import faults
from noctaya_scenarios.chat import Client, Stream
from noctaya_scenarios.lab import Lab
from noctaya_scenarios.scene import READY_SECONDS, WAKE_SECONDS, Scene
from noctaya_scenarios.traffic import Traffic
from noctaya_scenarios.turns import Turns

pytestmark = pytest.mark.release

ALLOWED: Final = 120.0
"""Seconds beyond the running answers."""
RESYNC: Final = 300.0
"""Kubernetes looks at a deleted namespace again after half its Pods' grace period, or after this time."""
PATIENT: Final = 600.0
"""Seconds for which a client waits, which is longer than the default `activationTimeout`."""
TOKENS: Final = 30
VLLM: Final = {"vllm": True, "STUB_TOKEN_DELAY": "1s"}
"""It ends with its last answer."""
MODELS: Final = ("chat", "member")


def deploy(scene: Scene) -> dict[str, Client]:
    """Wake two models with one cache each, of which `member` is behind an LLMGateway."""
    spec = {
        "model": {"source": {"uri": "hf://stub/model"}},
        "runtime": {"name": scene.runtime(**VLLM)},
        "cache": {"size": "1Gi"},
    }
    version = "serving.noctaya.io/v1alpha1"
    labels = {"gateway": "models"}
    scene.apply(version, "LLMGateway", "models", spec={"serviceSelector": {"matchLabels": labels}})
    metadata = {"name": "member", "namespace": scene.namespace, "labels": labels}
    scene.apply(version, "LLMService", "member", metadata=metadata, spec=spec)
    scene.create("chat", **spec)
    scene.await_idle()
    scene.await_phase("ScaledToZero", "member")
    await_answers(scene)
    return {name: scene.client(name) for name in MODELS}


def await_answers(scene: Scene) -> None:
    for name in MODELS:
        client = scene.await_reach(name)
        scene.until(
            lambda: client.ask(model=name, tokens=1, within=WAKE_SECONDS).status == 200,  # noqa: B023
            within=READY_SECONDS,
            what=f"an answer of {name}",
        )


@contextmanager
def busy(clients: dict[str, Client]) -> Iterator[list[Stream]]:
    """Run a long answer of each model, and keep asking both."""
    streams = [client.stream(model=name, tokens=TOKENS) for name, client in clients.items()]
    for stream in streams:
        stream.await_tokens(within=WAKE_SECONDS)
    chat, member = (Traffic(clients[name], model=name, tokens=1, pause=1, within=PATIENT) for name in MODELS)
    with chat, member:
        yield streams
    print(f"  outcomes: chat {dict(chat.outcomes)}, member {dict(member.outcomes)}")


def assert_in_time(what: str, streams: list[Stream], *, began: float, allowed: float = ALLOWED) -> None:
    seconds = time.monotonic() - began
    ended = [stream.result(WAKE_SECONDS) for stream in streams]
    answers = max(seen.ended_at for seen in ended) - began
    print(f"{what}: {seconds:.0f} s, and the running answers took {answers:.0f} s")
    assert all(seen.whole for seen in ended), ended
    assert seconds <= answers + allowed


def move_gateways_to_the_engine(lab: Lab, scene: Scene) -> str:
    """Make sure that a drain meets a gateway beside its model's only cache. Returns that node."""
    (engine,) = scene.pods("backend")
    home: str = engine["spec"]["nodeName"]
    if any(pod["spec"]["nodeName"] == home for pod in scene.pods("gateway")):
        return home
    others = [node for node in lab.cluster.nodes if node != home]
    try:
        lab.kubectl("cordon", *others)
        old = scene.ready_pods("gateway")[0]
        scene.delete_pod(old)
        scene.until(
            lambda: len(scene.pods("gateway")) == len(scene.ready_pods("gateway")) == scene.gateways,
            within=READY_SECONDS,
            what=f"a gateway on {home}",
        )
    finally:
        lab.kubectl("uncordon", *others)
    return home


@pytest.mark.alone
@pytest.mark.parametrize("gateways", [1, 2])
def test_the_drain_of_each_node_ends(lab: Lab, scene: Scene, turns: Turns, gateways: int) -> None:
    nodes = list(lab.cluster.nodes)
    if len(nodes) < 2:
        raise Unavailable("a cluster with one node has none to drain to: use one with two")
    with turns.alone():
        try:
            lab.release.install(gateways=gateways)
            scene.gateways = gateways
            clients = deploy(scene)
            home = move_gateways_to_the_engine(lab, scene)
            for node in sorted(nodes, key=lambda node: node != home):
                await_answers(scene)
                with busy(clients) as streams:
                    began = time.monotonic()
                    with faults.drained(lab, node):
                        assert_in_time(f"drain of {node} with {gateways} gateways", streams, began=began)
                    began = time.monotonic()
                    await_answers(scene)
                    print(f"  both answer {time.monotonic() - began:.0f} s after the uncordon")
                lab.await_operators()
                faults.await_keda(lab.api)
        finally:
            lab.release.install(gateways=lab.gateways)


def test_the_namespace_of_busy_models_goes(scene: Scene) -> None:
    clients = deploy(scene)
    path = f"/api/v1/namespaces/{scene.namespace}"
    # More than the engine has room for, so that some still wait when it has ended.
    scene.change("chat", scaling={"concurrency": 1})
    scene.await_status(lambda _: True)
    scene.until(
        lambda: (
            [each.room for listed in scene.listed() for each in listed] == [1] * scene.gateways
            and len(scene.pods("gateway")) == scene.gateways
        ),
        within=READY_SECONDS,
        what="gateways that send one request at a time",
    )
    streams = [client.stream(model=name, tokens=TOKENS) for name, client in clients.items()]
    for stream in streams:
        stream.await_tokens(within=WAKE_SECONDS)
    waiting = [clients["chat"].stream(model="chat", tokens=1) for _ in range(20)]
    scene.await_demand(len(waiting) + 1)

    began = time.monotonic()
    scene.api.delete(path)
    pods = f"{path}/pods"
    scene.until(lambda: not scene.api.items(pods), within=PATIENT, what="no Pod is left")
    assert_in_time("the Pods of a deleted namespace", streams, began=began)
    codes = [error["code"] for stream in waiting for error in stream.result(WAKE_SECONDS).errors]
    assert "draining" in codes, waiting
    until(lambda: scene.api.find(path) is None, within=PATIENT, what="the namespace is gone")
    assert_in_time("the namespace", streams, began=began, allowed=ALLOWED + RESYNC)

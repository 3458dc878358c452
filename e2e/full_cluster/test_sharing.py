"""Models and Jobs share one DRA device by memory, also while the operator is killed at each step."""

from __future__ import annotations

import time
from collections.abc import Callable
from functools import partial

import pytest
from noctaya_scenarios import faults
from noctaya_scenarios.chat import Client, Stream
from noctaya_scenarios.dra import DraDevice, dra_device
from noctaya_scenarios.lab import Lab
from noctaya_scenarios.manifests import LONG
from noctaya_scenarios.release import NAMESPACE
from noctaya_scenarios.scarcity import ANSWER_SECONDS, await_giving, gives, sleeping_models
from noctaya_scenarios.scene import READY_SECONDS, WAKE_SECONDS, Scene, holds
from noctaya_scenarios.turns import Turns

MEMORY = {"chat": "12Gi", "embedder": "4Gi", "reranker": "4Gi", "coder": "16Gi"}
"""Of the device's 24Gi. The coder fits if, and only if, chat leaves."""
SMALL = ("embedder", "reranker")
EAGER = {"minRunTime": "0s", "maxWait": "0s"}
WARM = {"scaleDownStabilization": "1s", "keepWarm": "1h"}
HOPELESS_SECONDS = 5
"""For so long, Jobs that can't run must take nothing. Several times what the coder needs to yield."""

Kill = Callable[[str], None]
"""Is called in the middle of each step, with the Pod of the operator that leads."""


@pytest.mark.long
@pytest.mark.release
def test_models_and_a_job_share_a_device_by_memory(lab: Lab, scene: Scene) -> None:
    with dra_device(lab.cluster, scene) as device:
        share(lab, device, create_models(device), kill=lambda _: None)


@pytest.mark.alone
@pytest.mark.fault
@pytest.mark.release
def test_a_device_is_shared_although_the_operator_is_killed_at_each_step(
    lab: Lab, scene: Scene, turns: Turns
) -> None:
    with dra_device(lab.cluster, scene) as device, turns.alone():
        # An upgrade between deployment and turn would drop `keepWarm`, which the CRDs of 0.5.0 lack.
        share(lab, device, create_models(device), kill=partial(kill_operator, lab))
        lab.await_operators()


def create_models(device: DraDevice) -> Client:
    scaling = dict.fromkeys(MEMORY, EAGER) | {"coder": EAGER | WARM}
    return sleeping_models(device.scene, device.runtime(), scaling, memory=MEMORY)


def share(lab: Lab, device: DraDevice, client: Client, *, kill: Kill) -> None:
    scene = device.scene
    three_models_share(lab, device, client, kill)
    small = [scene.replica(name) for name in SMALL]
    a_fourth_makes_room(lab, device, client, kill)
    hopeless_jobs_take_nothing(lab, device)
    a_job_takes_the_room_of_the_warm_model(lab, device, kill)
    the_warm_model_answers_again(lab, device, client, kill)
    assert [scene.replica(name) for name in SMALL] == small
    usage_counts_all(lab, scene)


def three_models_share(lab: Lab, device: DraDevice, client: Client, kill: Kill) -> None:
    leader = lab.await_operators()
    streams = [client.stream(model=name) for name in ("chat", *SMALL)]
    kill(leader)
    assert_whole(*streams)
    assert device.allocated() == ["12Gi", "4Gi", "4Gi"]


def a_fourth_makes_room(lab: Lab, device: DraDevice, client: Client, kill: Kill) -> None:
    scene = device.scene
    replica = scene.replica("chat")
    scene.stub(replica, tokenDelay="2s")
    running = client.stream(model="chat", tokens=LONG)
    running.await_tokens()
    waiting = client.stream(model="coder")
    await_giving(scene, "chat")
    kill(lab.await_operators())
    assert running.running
    scene.hurry(replica)
    assert_whole(running, waiting)
    assert device.allocated() == ["16Gi", "4Gi", "4Gi"]


def hopeless_jobs_take_nothing(lab: Lab, device: DraDevice) -> None:
    replica = device.scene.replica("coder")
    lab.await_operators()
    device.scene.until(
        lambda: not holds(device.scene.scaled_object("coder")["status"], "Active"),
        within=READY_SECONDS,
        what="the coder is idle",
    )
    device.submit_job("too-wide", "20Gi")  # needs the room of a small model too, which is not just kept warm
    device.submit_job("too-heavy", "16Gi", ram="640Ti")
    time.sleep(HOPELESS_SECONDS)
    assert not gives(device.scene, "coder")
    assert device.scene.replica("coder") == replica


def a_job_takes_the_room_of_the_warm_model(lab: Lab, device: DraDevice, kill: Kill) -> None:
    leader = lab.await_operators()
    device.submit_job("training", "14Gi")
    device.scene.until(  # an idle model's turn may be over between two polls
        lambda: gives(device.scene, "coder") or device.job_runs("training"),
        within=WAKE_SECONDS,
        what="the coder yields",
    )
    kill(leader)
    device.await_job("training")
    assert device.allocated() == ["14Gi", "4Gi", "4Gi"]


def the_warm_model_answers_again(lab: Lab, device: DraDevice, client: Client, kill: Kill) -> None:
    scene = device.scene
    waiting = client.stream(model="coder")
    scene.until(lambda: scene.pods("backend", "coder", leaving=False), within=READY_SECONDS, what="its Pod")
    kill(lab.await_operators())
    assert device.job_runs("training")
    device.delete_job("training")
    assert_whole(waiting)
    assert device.allocated() == ["16Gi", "4Gi", "4Gi"]


def usage_counts_all(lab: Lab, scene: Scene) -> None:
    for name, memory in MEMORY.items():
        share = pytest.approx(int(memory.removesuffix("Gi")) / 24, abs=1e-3)
        scene.await_status(lambda status, share=share: status["usage"].get("share") == share, name)
    code, report = lab.noctaya("usage", f"--namespace={scene.namespace}")
    assert code == 0, report
    assert {each["name"] for each in report["services"] if each["hours"]["held"]} == MEMORY.keys(), report


def kill_operator(lab: Lab, operator: str) -> None:
    """Its Pod is replaced too, because the kubelet doubles its delay with each restart."""
    faults.kill_containers(lab.reach, operator)
    lab.api.delete(f"/api/v1/namespaces/{NAMESPACE}/pods/{operator}")


def assert_whole(*streams: Stream) -> None:
    answers = [stream.result(ANSWER_SECONDS) for stream in streams]
    assert all(answer.whole for answer in answers), answers

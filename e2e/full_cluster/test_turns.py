"""Models behind one URL take turns on the only accelerator of its kind."""

from __future__ import annotations

import random
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor

import pytest
from noctaya_api import names
from noctaya_scenarios import faults
from noctaya_scenarios.chat import Client
from noctaya_scenarios.lab import Lab
from noctaya_scenarios.manifests import LONG, service_spec
from noctaya_scenarios.scarcity import (
    ANSWER_SECONDS,
    accelerators,
    await_giving,
    contend,
    gives,
    one_accelerator,
    sleeping_models,
)
from noctaya_scenarios.scene import WAKE_SECONDS, ZERO_SECONDS, Scene

pytestmark = pytest.mark.release

MODELS = ("red", "green", "blue")
CLIENTS = 3


@pytest.mark.long
def test_three_models_asked_at_random_take_turns_and_each_request_is_answered(
    scene: Scene, pytestconfig: pytest.Config
) -> None:
    with one_accelerator(scene, MODELS, minRunTime="5s", maxWait="20s") as client:
        end = time.monotonic() + 60 * pytestconfig.option.minutes
        with ThreadPoolExecutor(CLIENTS) as clients:
            asking = [clients.submit(ask_at_random, client, seed, end) for seed in range(CLIENTS)]
            waits = sorted(seconds for future in asking for seconds in future.result())
        print(f"{len(waits)} answers: median {waits[len(waits) // 2]:.1f} s, longest {waits[-1]:.1f} s")
        await_no_turn(scene)


def ask_at_random(client: Client, seed: int, end: float) -> list[float]:
    """Seconds that each answer took; every third is a stream."""
    chance, waits = random.Random(seed), []
    while (began := time.monotonic()) < end or len(waits) < len(MODELS):
        model = chance.choice(MODELS)
        if len(waits) % 3:
            answer = client.ask(model=model, within=ANSWER_SECONDS)
            assert answer.status == 200, answer
        else:
            stream = client.stream(model=model, tokens=30).result(ANSWER_SECONDS)
            assert stream.whole, stream
        waits.append(time.monotonic() - began)
        time.sleep(chance.random())
    return waits


def await_no_turn(scene: Scene) -> None:
    scene.until(
        lambda: not any(gives(scene, name) for name in MODELS),
        within=ZERO_SECONDS,
        what="no model is held at zero",
    )


def test_a_turn_cuts_no_answer_and_the_higher_priority_gets_the_accelerator(scene: Scene) -> None:
    eager = {"minRunTime": "0s", "maxWait": "0s", "drainTimeout": "1s"}
    with accelerators(scene) as runtime:
        client = sleeping_models(
            scene, runtime, {"busy": eager, "low": eager, "high": eager | {"priority": 1}}
        )
        assert client.ask(model="busy").status == 200
        replica = scene.replica("busy")
        scene.stub(replica, tokenDelay="2s")
        running = client.stream(model="busy", tokens=LONG)
        running.await_tokens()
        waiting = {}
        for name in ("low", "high"):
            waiting[name] = client.stream(model=name)
            scene.await_status(lambda status: "turn" in status, name)
        scene.await_status(
            lambda status: status.get("turn", {}).get("services") == [f"{scene.namespace}/high"], "busy"
        )
        assert scene.ready_pods("backend", "busy") == [replica]
        scene.hurry(replica)
        answers = [stream.result(ANSWER_SECONDS) for stream in (running, waiting["high"], waiting["low"])]
    assert all(answer.whole for answer in answers), answers
    assert answers[1].first_token_at < answers[2].first_token_at


def test_one_replica_of_several_yields_and_only_within_its_namespace_below_its_minimum(
    lab: Lab, scene: Scene
) -> None:
    with accelerators(scene, 3) as runtime, lab.scene("neighbour") as neighbour:
        eager = {"priority": 1, "maxWait": "0s"}
        stranger = sleeping_models(neighbour, runtime, {"stranger": eager})
        client = sleeping_models(scene, runtime, {"urgent": eager})
        scene.create("wide", **service_spec(runtime, scaling={"min": 3, "max": 3}))
        scene.until(
            lambda: len(scene.ready_pods("backend", "wide")) == 3, within=WAKE_SECONDS, what="3 replicas"
        )
        before = set(scene.ready_pods("backend", "wide"))

        stream = stranger.stream(model="stranger")
        neighbour.await_status(lambda status: status.get("turn", {}).get("reason") == "Kept", "stranger")
        assert set(scene.ready_pods("backend", "wide")) == before
        stream.leave()
        neighbour.api.delete(neighbour.path("stranger"))

        assert client.ask(model="urgent", within=ANSWER_SECONDS).status == 200
        # The minimum takes the accelerator back from the idle model.
        scene.until(
            lambda: len(scene.ready_pods("backend", "wide")) == 3 and not scene.replicas("urgent"),
            within=WAKE_SECONDS,
            what="the minimum is met again",
        )
        assert len(set(scene.ready_pods("backend", "wide")) & before) == 2


@pytest.mark.fault
def test_a_turn_ends_though_the_scaler_is_killed_in_its_middle(scene: Scene) -> None:
    with one_accelerator(scene, MODELS[:2], minRunTime="0s", maxWait="1s") as client:
        # The giver finishes this answer first, which keeps the turn open for the kill.
        running = client.stream(model="red", tokens=200)
        running.await_tokens(within=WAKE_SECONDS)
        waiting = client.stream(model="green")
        await_giving(scene, "red")
        scalers = scene.api.items(
            f"/api/v1/namespaces/{scene.namespace}/pods", labelSelector=names.LABEL_SCALER
        )
        faults.kill_containers(scene.reach, *(pod["metadata"]["name"] for pod in scalers))
        answers = [stream.result(ANSWER_SECONDS) for stream in (running, waiting)]
    assert all(answer.whole for answer in answers), answers


@pytest.mark.long
def test_two_models_that_are_always_asked_both_get_their_turns(scene: Scene) -> None:
    with one_accelerator(scene, MODELS[:2], minRunTime="10s", maxWait="1s") as client:
        runs = contend(scene, client, MODELS[:2], runs=4)
    assert Counter(run.model for run in runs) == {"red": 2, "green": 2}

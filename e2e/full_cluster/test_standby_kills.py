"""Processes die in each state of a swap. The fake device fails the scenario if two engines are ever awake."""

from __future__ import annotations

import signal
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from itertools import cycle, pairwise

import pytest
from noctaya_scenarios import faults
from noctaya_scenarios.chat import Client, Stream
from noctaya_scenarios.processes import processes_of
from noctaya_scenarios.scene import WAKE_SECONDS, Scene
from noctaya_scenarios.standby import GATEWAY_PODS, SharedDevice, shared_device, swap

pytestmark = [pytest.mark.long, pytest.mark.fault, pytest.mark.release]

MODELS = ("red", "green", "blue", "gold")
"""So many that no container dies more than twice: the kubelet waits longer before each restart."""
KILLS = (
    ("supervisor", "starting"),
    ("supervisor", "waking"),
    ("supervisor", "sleeping"),
    ("supervisor", "waiting"),
    ("engine", "awake"),
    ("engine", "standby"),
    ("engine", "draining"),
    ("engine", "waking"),
    ("scaler", "sleeping"),
    ("gateway", "draining"),
    ("scaler", "waking"),
    ("gateway", "waking"),
)
KEY = "the-key-of-the-scenario"


def test_no_kill_in_a_swap_wakes_two_engines_or_loses_a_held_request(scene: Scene) -> None:
    scene.secret("keys", keys=KEY)
    keys = {"secretRef": {"name": "keys", "key": "keys"}}
    eager = {"minRunTime": "0s", "maxWait": "0s"}
    # As in vLLM, a child of the engine has the device's memory and outlives its parent.
    with shared_device(scene, shares=len(MODELS), STUB_CORE="1h") as device:
        device.behind_one_url(dict.fromkeys(MODELS, eager), authentication=keys)
        client = scene.reach_unready("models").with_key(KEY)
        swap(client, *MODELS[1:])
        for (victim, state), (model, other) in zip(KILLS, pairwise(cycle(MODELS)), strict=False):
            print(f"{victim} killed while {model} is {state}")
            with in_state(device, client, state, model, other) as held:
                kill(scene, victim, model)
            if state == "standby":
                device.await_state(client, model, "waiting")
                assert device.awake() == [other], "its restart takes no device without a request"
            ended = [stream.result(WAKE_SECONDS) for stream in held]
            if victim == "gateway":  # its connections die with it, and the client asks again
                scene.until(
                    lambda name=other: client.stream(model=name).result(WAKE_SECONDS).whole,
                    within=WAKE_SECONDS,
                    what="an answer through a restarted gateway",
                )
            else:
                assert all(stream.whole for stream in ended), (victim, state, ended)
            swap(client, other, model)
        restarts = [
            pod["status"]["containerStatuses"][0]["restartCount"]
            for model in MODELS
            for pod in scene.pods("backend", model)
        ]
        # An engine that dies in a wake or a sleep is started by its supervisor, in the same container.
        # Blue's death ends its drain, so the sleep may begin before the supervisor learns of that death.
        assert restarts in ([2, 2, 2, 1], [2, 2, 1, 1]), "a kill restarts its own container and no other"


@contextmanager
def in_state(
    device: SharedDevice, client: Client, state: str, model: str, other: str
) -> Iterator[list[Stream]]:
    """Keep `model` in a state. Yields the requests that its engine's death must not fail."""
    holder, next_one = (model, other) if state in {"awake", "draining", "sleeping"} else (other, model)
    steps = {"starting": "start", "waking": "wake", "sleeping": "sleep"}
    swap(client, holder)
    streams = []
    with ExitStack() as holds:
        if state in steps:
            holds.enter_context(device.held(model, steps[state]))
        if state in {"draining", "waiting"}:
            holds.enter_context(device.held(holder, "stream"))
            running = client.stream(model=holder, tokens=1)
            running.await_tokens()
            streams += [running] if holder == other else []
        if state not in {"awake", "standby"}:
            streams.append(client.stream(model=next_one))
        device.await_state(client, model, state)
        yield streams


def kill(scene: Scene, victim: str, model: str) -> None:
    """SIGKILL for the LLMGateway's gateway or scaler, or for one process of the model's container."""
    if victim in {"gateway", "scaler"}:
        faults.kill_containers(
            scene.reach, *scene.until(lambda: scene.ready_pods(victim, GATEWAY_PODS), within=120, what=victim)
        )
        return
    (pod,) = scene.pods("backend", model)
    # The engine's command line is also the end of the supervisor's.
    supervisor, *engines = processes_of(scene.reach, pod["metadata"]["name"], argument="--middleware")
    target = engines[0] if victim == "engine" else supervisor
    target.send(signal.SIGKILL)
    scene.until(target.has_ended, within=60, what=f"the {victim} ends")

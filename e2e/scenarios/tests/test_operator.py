"""E3: the operator that leads dies at every step of an activation; requests don't depend on it."""

from __future__ import annotations

from collections.abc import Callable

import pytest
from noctaya_scenarios import faults
from noctaya_scenarios.lab import Lab
from noctaya_scenarios.manifests import service_spec
from noctaya_scenarios.scene import WAKE_SECONDS, Scene, holds
from noctaya_scenarios.turns import Turns

pytestmark = [pytest.mark.alone, pytest.mark.fault, pytest.mark.release]


def steps(scene: Scene) -> dict[str, Callable[[str], object]]:
    """The steps of an activation, the last one first, each with a look that tells whether it has come."""

    def started(pod: dict[str, object]) -> bool:
        status = pod["status"]
        assert isinstance(status, dict)
        return any("running" in each["state"] for each in status.get("containerStatuses") or [])

    return {
        "ready": lambda name: scene.ready_pods("backend", name),
        "started": lambda name: any(map(started, scene.pods("backend", name))),
        "scheduled": lambda name: any(
            holds(pod["status"], "PodScheduled") for pod in scene.pods("backend", name)
        ),
        "replica-written": lambda name: scene.replicas(name) == 1,
        "demand-told": lambda name: scene.demand(name) == 1,
    }


def test_e3_an_operator_killed_at_every_step_of_an_activation_costs_the_client_nothing(
    lab: Lab, scene: Scene, turns: Turns
) -> None:
    # Up for long enough to be seen ready by an operator that has to wait for the lease first.
    spec = service_spec(scene.runtime(STUB_STARTUP_DELAY="5s"), scaling={"scaleDownStabilization": "2m"})
    with turns.alone():
        # An upgrade between deployment and turn would replace the gateways twice, and late.
        for step in steps(scene):
            scene.create(step, **spec)
        for step in steps(scene):
            scene.await_idle(step)
        killed = lab.await_operators()
        scene.change("ready", scaling={"target": 7})
        streams = {}
        for step, has_come in steps(scene).items():
            streams[step] = scene.client(step).stream(tokens=5)
            scene.until(lambda has=has_come, name=step: has(name), within=120, what=f"{step}")  # type: ignore[misc]
        faults.kill_containers(scene.reach, killed)
        for step, stream in streams.items():
            seen = stream.result(WAKE_SECONDS)
            assert seen.whole, f"killed when {step}: {seen}"
            status = scene.await_phase("Ready", step)
            # An activation that was over before another operator led has no record, but never a wrong one.
            record = status.get("lastActivation")
            assert record is None or record["outcome"] == "Succeeded", f"killed when {step}: {status}"
        scene.until(
            lambda: scene.scaled_object("ready")["spec"]["triggers"][0]["metadata"]["targetValue"] == "7",
            within=120,
            what="what was asked just before is done",
        )
        lab.await_operators()

"""The operator that leads fails. Another takes over, and requests depend on neither."""

from __future__ import annotations

from collections.abc import Callable

import pytest
from noctaya_scenarios import faults
from noctaya_scenarios.lab import Lab
from noctaya_scenarios.manifests import service_spec
from noctaya_scenarios.release import NAMESPACE
from noctaya_scenarios.scene import READY_SECONDS, WAKE_SECONDS, Scene, holds
from noctaya_scenarios.turns import Turns

pytestmark = [pytest.mark.alone, pytest.mark.fault]


def test_the_second_operator_takes_over_when_the_lease_expires(lab: Lab, scene: Scene, turns: Turns) -> None:
    with turns.alone():
        leader = lab.await_operators()
        # A frozen leader can't release its lease. A killed one would restart and compete for it.
        with faults.stopped(scene.reach, leader):
            scene.create(**service_spec("no-such-runtime"))  # it needs an operator, but costs no Pod
            scene.until(lambda: lab.leader() not in {"", leader}, within=READY_SECONDS, what="another leader")
            scene.await_condition("Degraded", "True", "RuntimeResolution")
            # The former leader would otherwise restart during the next scenario.
            path = f"/api/v1/namespaces/{NAMESPACE}/pods/{leader}"
            lab.api.request("DELETE", path, {"gracePeriodSeconds": 0})
        lab.await_operators()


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


@pytest.mark.release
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

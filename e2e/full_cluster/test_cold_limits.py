"""The limits of a cold start: a full queue, a timeout, and reject mode.

Each scenario also gets its weights in a way that no other scenario of CI does, which saves two services.
"""

from concurrent.futures import ThreadPoolExecutor

import pytest
from noctaya_scenarios.chat import Client
from noctaya_scenarios.delivery import DELIVERY_SECONDS, assert_engine_has, assert_read_only, model
from noctaya_scenarios.hub import Hub
from noctaya_scenarios.lab import Lab
from noctaya_scenarios.manifests import MORE_THAN_ANY_NODE_HAS
from noctaya_scenarios.scene import WAKE_SECONDS, Scene, holds

pytestmark = pytest.mark.long

FILES = model(1024)
TIMEOUT_SECONDS = 10
LONGER_THAN_THE_TEST = "10m"


def test_a_full_queue_refuses_and_a_wait_ends_with_its_timeout(scene: Scene) -> None:
    hub = Hub(scene)
    hub.repository("org/model", FILES)
    client = scene.deploy(
        runtime=scene.loading_runtime(),
        model={"source": {"uri": "modelscope://org/model", "endpoint": hub.endpoint}},
        cache={"strategy": "HostPath", "prewarm": True},
        scaling={"activationTimeout": f"{TIMEOUT_SECONDS}s", "scaleDownStabilization": LONGER_THAN_THE_TEST},
        endpoint={"maxQueue": 1},
    )
    scene.await_cold(client)
    scene.await_demand(0)
    overfill_the_queues(scene, client)
    scene.await_demand(0)  # although the model is still loading

    def wakes_again() -> bool:
        if scene.demand():
            return scene.replicas() == 1
        client.stream(tokens=1)  # a gateway pauses after a failed start, so one request may not do
        return False

    scene.until(wakes_again, within=WAKE_SECONDS, what="a later request raises the demand again")
    scene.finish_loading()
    scene.await_answer()
    assert_engine_has(scene, FILES)


def overfill_the_queues(scene: Scene, client: Client) -> None:
    """Send more requests at once than all gateways hold together."""
    count = 2 * scene.gateways + 1
    with ThreadPoolExecutor(count) as pool:
        asked = [pool.submit(client.ask) for _ in range(count)]
    answers = [each.result() for each in asked]
    assert {(each.status, each.code) for each in answers} == {
        (429, "queue_full"),
        (503, "activation_timeout"),
    }
    assert all(int(each.headers["retry-after"]) > 0 for each in answers if each.status == 429)
    held = [each for each in answers if each.status == 503]
    assert len(held) <= scene.gateways
    assert min(each.seconds for each in held) >= TIMEOUT_SECONDS - 1


def test_reject_mode_refuses_a_cold_request_at_once_and_wakes_the_model(lab: Lab, scene: Scene) -> None:
    stage_with_the_agents_chart(lab, scene)
    client = scene.deploy(
        model={"source": {"uri": "pvc://models/model"}},
        resources={"accelerators": MORE_THAN_ANY_NODE_HAS},
        scaling={"activationTimeout": LONGER_THAN_THE_TEST, "scaleDownStabilization": LONGER_THAN_THE_TEST},
        endpoint={"coldStart": {"mode": "reject"}},
    )
    assert "jobs/chat-prewarm" not in scene.objects()

    refused = client.ask()
    assert (refused.status, refused.code) == (503, "cold_start")
    assert 1 <= int(refused.headers["retry-after"]) <= 60
    scene.await_demand(1)
    scene.await_condition("Ready", "True", "SchedulingDelayed")

    scene.change(resources={"accelerators": 1})
    scene.replica()
    scene.await_answer()
    assert_engine_has(scene, FILES)
    assert_read_only(scene)


def stage_with_the_agents_chart(lab: Lab, scene: Scene) -> None:
    """Download a model to the claim `models`, before any LLMService exists."""
    hub = Hub(scene)
    hub.repository("org/model", FILES)
    claim = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}
    scene.apply("v1", "PersistentVolumeClaim", "models", spec=claim)
    values = {"source.uri": "hf://org/model", "source.endpoint": hub.endpoint, "claim.name": "models"}
    lab.release.install_part("prewarm-agent", "weights", scene.namespace, values)

    def is_complete() -> bool:
        (job,) = scene.api.items(f"/apis/batch/v1/namespaces/{scene.namespace}/jobs")
        return holds(job["status"], "Complete")

    scene.until(is_complete, within=DELIVERY_SECONDS, what="the chart's Job is complete")

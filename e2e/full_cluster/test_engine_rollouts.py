"""A rollout of the engine, with room for a second replica and without."""

from __future__ import annotations

import pytest
from noctaya_scenarios.manifests import MISSING_IMAGE
from noctaya_scenarios.scene import Scene


@pytest.mark.long
@pytest.mark.release
def test_o8_a_bad_image_stops_nothing_and_a_rollout_needs_no_spare_accelerator(scene: Scene) -> None:
    resource = f"noctaya.io/{scene.namespace}"
    node = f"/api/v1/nodes/{scene.api.items('/api/v1/nodes')[0]['metadata']['name']}"
    spec = {"accelerator": {"resourceName": resource}}

    def offer(count: str | None) -> None:
        scene.api.merge(f"{node}/status", {"status": {"capacity": {resource: count}}})

    offer("2")
    try:
        scaling = {"max": 1, "scaleDownStabilization": "1h", "drainTimeout": "10s"}
        client = scene.deploy(runtime=scene.runtime(spec=spec), scaling=scaling)
        scene.await_answer()
        old = scene.replica()
        scene.await_condition("Ready", "True", "Available")

        scene.runtime(spec=spec, image=MISSING_IMAGE)
        scene.await_condition("Degraded", "True", "ImagePullFailed")
        assert scene.ready_pods("backend") == [old]
        assert {client.ask().pod for _ in range(4)} == {old}

        offer("1")
        scene.until(
            lambda: scene.api.get(node)["status"]["allocatable"][resource] == "1",
            within=90,
            what="one accelerator",
        )
        scene.runtime(spec=spec, STUB_TOKEN_DELAY="1ms")
        new = scene.await_another("backend", old)
        scene.until(lambda: client.ask().pod == new, within=60, what="an answer from the new replica")
        scene.await_condition("Degraded", "False", "Healthy")
    finally:
        offer(None)

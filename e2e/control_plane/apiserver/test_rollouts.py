"""O8 with the real Deployment controller."""

from __future__ import annotations

import pytest
from noctaya_apiserver.keda_stand_in import scale
from noctaya_apiserver.world import World, condition_of, runtime
from noctaya_kit import until

pytestmark = pytest.mark.slow


def test_o8_the_old_replica_stays_for_a_bad_image_and_goes_for_a_pod_without_room(world: World) -> None:
    name = f"engine-{world.namespace}"

    def use(image: str) -> None:
        gpu = {"resourceName": "nvidia.com/gpu"}
        world.api.apply(runtime(name, image=f"example.com/{image}", vendor="nvidia", accelerator=gpu))

    def images() -> set[str]:
        path = f"/api/v1/namespaces/{world.namespace}/pods"
        pods = world.api.items(path, labelSelector="serving.noctaya.io/runtime")
        return {pod["spec"]["containers"][0]["image"].removeprefix("example.com/") for pod in pods}

    use("engine:1")
    world.create(runtime={"name": name})
    world.await_condition("AutoscalingReady", "True", "ScaledObjectApplied")
    scale(world.api, namespace=world.namespace, deployment="chat", replicas=1)
    world.await_condition("Ready", "True", "Available")

    use("missing:1")
    status = world.await_condition("Degraded", "True", "ImagePullFailed")
    assert condition_of(status, "Ready") == ("True", "Available")
    assert images() == {"engine:1", "missing:1"}

    use("engine:2")
    until(lambda: images() == {"engine:2"}, what="the repaired replica alone", seen=images)

    use("unschedulable:1")
    until(lambda: images() == {"unschedulable:1"}, within=180, what="the old replica gone", seen=images)

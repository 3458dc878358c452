"""The real API server and controllers, with webhooks that answer as HAMi's and Kyverno's do."""

from __future__ import annotations

import pytest
from noctaya_apiserver.hami import CORES, GPU, MEMORY, SCHEDULER, gpu_memory
from noctaya_apiserver.keda_stand_in import scale
from noctaya_apiserver.webhooks import hami_webhook, webhook
from noctaya_apiserver.world import World, condition_of, runtime
from noctaya_kit import Object, Refused, until

pytestmark = pytest.mark.slow

QUOTA = 10_000


def pods(world: World) -> list[Object]:
    return world.api.items(f"/api/v1/namespaces/{world.namespace}/pods")


def kyverno(request: Object) -> Object:
    """Admit only the Pods of ReplicaSets, and name the Pod in a denial that has no code."""
    metadata = request["object"]["metadata"]
    if any(owner["kind"] == "ReplicaSet" for owner in metadata.get("ownerReferences", ())):
        return {"allowed": True}
    pod = f"Pod/{request['namespace']}/{metadata['name']}"
    message = f"\n\nresource {pod} was blocked due to the following policies \n\nowners:\n  kind: wrong\n"
    return {"allowed": False, "status": {"status": "Failure", "message": message}}


def await_webhook(world: World) -> None:
    container = {"name": "probe", "image": "probe", "resources": {"limits": {MEMORY: str(QUOTA + 1)}}}
    metadata = {"name": "probe", "namespace": world.namespace}
    probe = {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": {"containers": [container]}}

    def is_denied() -> bool:
        try:
            world.api.create(probe, dryRun="All")
        except Refused as error:
            return "denied the request" in error.message
        return False

    until(is_denied, what="the webhook takes effect")


def wake(world: World, name: str) -> None:
    world.await_condition("AutoscalingReady", "True", "ScaledObjectApplied", name)
    scale(world.api, namespace=world.namespace, deployment=name, replicas=1)
    world.await_condition("Ready", "True", "Available", name)


@pytest.mark.parametrize("rolls", [False, pytest.param(True, marks=pytest.mark.release)])
def test_hamis_full_quota_degrades_no_model_and_stalls_no_rollout(world: World, rolls: bool) -> None:
    name = f"engine-{world.namespace}"
    accelerator = {"resourceName": GPU, "sharing": {"method": "HAMi"}}
    spec: Object = {"runtime": {"name": name}, "resources": {"fraction": {"memory": "8Gi"}}}
    world.api.apply(runtime(name, vendor="nvidia", accelerator=accelerator))
    with hami_webhook(world, quota=QUOTA):
        await_webhook(world)
        world.create("chat", **spec)
        wake(world, "chat")

        world.create("neighbour", **spec)
        status = world.await_condition("Ready", "True", "ScaledToZero", "neighbour")
        assert condition_of(status, "Degraded") == ("False", "Inactive")

        if rolls:
            world.change(resources={"fraction": {"memory": "9Gi"}})
            until(lambda: 9 * 1024 in map(gpu_memory, pods(world)), within=120, what="the new replica")
        world.await_condition("Degraded", "False", "Healthy")


@pytest.mark.release
def test_a_model_that_wakes_while_hami_is_away_starts_once_hami_is_back(world: World) -> None:
    name = f"engine-{world.namespace}"
    accelerator = {"resourceName": GPU, "sharing": {"method": "HAMi"}}
    world.api.apply(runtime(name, vendor="nvidia", accelerator=accelerator))
    with hami_webhook(world, quota=QUOTA) as away:
        await_webhook(world)
        world.create("whole", runtime={"name": name})
        world.create("chat", runtime={"name": name}, resources={"fraction": {"memory": "8Gi"}})
        wake(world, "whole")
        [running] = [pod for pod in pods(world) if pod["spec"]["schedulerName"] == SCHEDULER]
        assert running["spec"]["containers"][0]["resources"]["limits"][CORES] == "100"
        world.await_condition("AutoscalingReady", "True", "ScaledObjectApplied")

        away.set()
        scale(world.api, namespace=world.namespace, deployment="chat", replicas=1)
        world.await_status(lambda status: "HAMi's webhook" in status.get("podWait", {}).get("message", ""))
        away.clear()

        world.await_condition("Ready", "True", "Available", within=120)
        assert running in pods(world)


def test_a_webhook_that_refuses_only_dry_runs_degrades_no_model(world: World) -> None:
    with webhook(world, kyverno, kind="Validating", name="validate.kyverno.svc-fail"):
        await_webhook(world)
        for name in ("first", "second", "sleeper"):
            world.create(name)
        for name in ("first", "second"):
            wake(world, name)
            assert condition_of(world.status(name), "Degraded") == ("False", "Healthy")
        world.await_condition("Degraded", "False", "Inactive", "sleeper")

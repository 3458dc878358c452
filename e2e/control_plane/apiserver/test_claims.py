"""Claim templates, as the real API server stores them."""

from noctaya_apiserver.world import World, condition_of, runtime
from noctaya_kit import Object, until


def test_a_fraction_is_stored_or_refused_but_never_dropped(world: World) -> None:
    def request() -> Object:
        pod = (world.get("apps/v1/deployments", "chat") or {})["spec"]["template"]["spec"]
        name = pod["resourceClaims"][0]["resourceClaimTemplateName"]
        template = world.get("resource.k8s.io/v1/resourceclaimtemplates", name) or {}
        return dict(template["spec"]["spec"]["devices"]["requests"][0]["exactly"])

    name = f"engine-{world.namespace}"
    shared = {"deviceClassName": "gpu.nvidia.com", "sharing": {"method": "DRA"}}
    world.api.apply(runtime(name, vendor="nvidia", accelerator=shared))
    world.create(runtime={"name": name}, resources={"accelerators": 2})
    world.await_condition("AutoscalingReady", "True", "ScaledObjectApplied")
    world.change(resources={"accelerators": 1, "fraction": {"memory": "6Gi"}})
    until(lambda: world.status()["observedGeneration"] == 2, what="the change is seen")
    # The default of the gate depends on the version of Kubernetes.
    if condition_of(world.status(), "Degraded") == ("True", "DeviceClaim"):
        assert "DRAConsumableCapacity" in str(world.status())
        assert request()["count"] == 2
    else:
        assert request()["capacity"] == {"requests": {"memory": "6Gi"}}

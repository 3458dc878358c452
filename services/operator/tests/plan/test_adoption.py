"""A backend of the v0.4 alpha is taken over without restarting its Pods."""

from __future__ import annotations

from copy import deepcopy

import alpha
import pytest
from noctaya_operator.cluster.drift import drifted, with_pod_hash
from noctaya_operator.intent.adoption import keep_running_template, with_defaults
from noctaya_operator.kube.objects import Object
from noctaya_operator.render import backend as renderer
from samples import FROM_ALPHA, backend, plan, pod_of, raw_service, runtime, service

OWNER = raw_service()


def test_the_selector_is_the_alphas() -> None:
    assert backend(plan())["spec"]["selector"] == alpha.backend(OWNER)["spec"]["selector"]


def test_the_alphas_template_is_kept() -> None:
    planned = plan()
    desired, live = backend(planned), alpha.backend(OWNER)
    kept = keep_running_template(desired, live, planned)
    assert with_defaults(kept["spec"]["template"]) == with_defaults(live["spec"]["template"])
    # What doesn't restart Pods is applied at once.
    assert kept["spec"]["strategy"] == desired["spec"]["strategy"]
    assert kept["spec"]["progressDeadlineSeconds"] == desired["spec"]["progressDeadlineSeconds"]
    assert "replicas" not in kept["spec"]


def test_nothing_given_is_changed() -> None:
    planned = plan()
    desired, live = backend(planned), alpha.backend(OWNER)
    before = deepcopy((desired, live))
    keep_running_template(desired, live, planned)
    assert (desired, live) == before


def test_the_alphas_waiting_script_is_kept() -> None:
    planned = plan(service(cache={"strategy": "SharedPVC", "prewarm": True}), precedent=FROM_ALPHA)
    desired = backend(planned)
    live = alpha.backend(OWNER, shared_and_prewarmed=True)
    kept = pod_of(keep_running_template(desired, live, planned))
    assert kept["initContainers"] == pod_of(live)["initContainers"]


def test_replicas_that_share_a_claim_are_not_restarted_for_their_affinity() -> None:
    planned = plan(service(scaling={"max": 2}))
    desired = backend(planned)
    assert "affinity" in pod_of(desired)
    assert "affinity" not in pod_of(keep_running_template(desired, alpha.backend(OWNER), planned))


def test_metadata_of_others_does_not_matter() -> None:
    live = alpha.backend(OWNER)
    template = live["spec"]["template"]["metadata"]
    template["annotations"] = {"kubectl.kubernetes.io/restartedAt": "2026-11-01T00:00:00Z"}
    template["labels"]["team"] = "blue"
    assert "securityContext" not in pod_of(keep_running_template(backend(plan()), live, plan()))


def test_quantities_are_compared_by_amount() -> None:
    resources = {"cpu": "8", "memory": "32Gi"}
    live = alpha.backend(OWNER)
    pod_of(live)["containers"][0]["resources"] = {
        "requests": {"cpu": "8000m", "memory": "32768Mi", "nvidia.com/gpu": "1"},
        "limits": {"memory": "32768Mi", "nvidia.com/gpu": "1"},
    }
    planned = plan(service(resources=resources))
    desired = backend(planned)
    assert "securityContext" not in pod_of(keep_running_template(desired, live, planned))


def left_by_0_5(desired: Object, *, drain: int = 0) -> Object:
    """The same Deployment as release 0.5.0 left it, its model running."""
    live = deepcopy(desired)
    pod = pod_of(live)
    del pod["enableServiceLinks"]
    serving = pod["containers"][0]
    serving["env"] = [entry for entry in serving["env"] if entry["name"] != "VLLM_CACHE_ROOT"]
    serving["startupProbe"] |= {"periodSeconds": 10, "failureThreshold": 60}
    for container in pod.get("initContainers", ()):
        container["image"] = "example.com/prewarm:0"
        container.pop("resources", None)
    if drain:
        hook = {"exec": {"command": ["/bin/sh", "-c", f"sleep {drain}"]}}
        pod["containers"][0]["lifecycle"] = {"preStop": hook}
        pod["containers"][0]["args"] = ["org/model"]
        pod["terminationGracePeriodSeconds"] = drain + 10
    live["spec"]["replicas"] = 1
    return live


@pytest.mark.parametrize("image", ["vllm/vllm-openai:v0.25.1", "example.com/engine:1"])
def test_a_running_engine_is_not_restarted_to_drain_better(image: str) -> None:
    on = runtime(container={"image": image}, lifecycle={"preStopDrain": True})
    planned = plan(service(scaling={"drainTimeout": "90s"}), on=on)
    desired = backend(planned)
    live = left_by_0_5(desired, drain=90)
    kept = keep_running_template(desired, live, planned)
    assert kept["spec"]["template"] == live["spec"]["template"]
    assert not drifted(kept, live)
    live["spec"]["replicas"] = 0
    assert keep_running_template(desired, live, planned) is desired
    assert drifted(desired, live)


@pytest.mark.parametrize("image", ["vllm/vllm-openai:v0.35.0", "vllm/vllm-openai:latest"])
def test_a_running_engine_is_not_restarted_to_be_killed_sooner(image: str) -> None:
    def applied(live: Object, **lifecycle: object) -> Object:
        on = runtime(container={"image": image}, lifecycle={"preStopDrain": True, **lifecycle})
        planned = plan(service(scaling={"drainTimeout": "90s"}), on=on)
        return with_pod_hash(keep_running_template(backend(planned), live or None, planned))

    new, earlier = applied({}), applied({})
    pod_of(earlier)["terminationGracePeriodSeconds"] += 8
    earlier = with_pod_hash(earlier)
    assert applied(earlier) == earlier != new
    assert applied({**earlier, "spec": {**earlier["spec"], "replicas": 0}}) == new
    assert pod_of(applied(earlier, terminationGracePeriodSeconds=300))["terminationGracePeriodSeconds"] == 300
    assert applied(applied({}, terminationGracePeriodSeconds=300)) == new


def test_service_links_alone_are_changed_at_zero() -> None:
    planned = plan()
    desired = backend(planned)
    live = left_by_0_5(desired)
    assert keep_running_template(desired, live, planned)["spec"]["template"] == live["spec"]["template"]
    live["spec"]["replicas"] = 0
    assert drifted(keep_running_template(desired, live, planned), live)


def test_another_version_of_the_agent_restarts_no_engine() -> None:
    given = service(cache={"strategy": "SharedPVC", "prewarm": True})
    planned = plan(given)
    desired = backend(planned)
    for live in (left_by_0_5(desired), deepcopy(desired)):
        pod_of(live)["initContainers"][0]["image"] = "example.com/prewarm:0"
        kept = keep_running_template(desired, live, planned)
        assert kept["spec"]["template"] == live["spec"]["template"]


def test_a_new_image_reaches_a_users_init_container_that_is_named_like_one_of_ours() -> None:
    planned = plan()
    desired, live = backend(planned), backend(planned)
    pod_of(desired)["initContainers"] = [{"name": "prewarm", "image": "example.com/mine:2"}]
    pod_of(live)["initContainers"] = [{"name": "prewarm", "image": "example.com/mine:1"}]
    assert keep_running_template(desired, with_pod_hash(live), planned) == desired


def changed_image(live: Object) -> None:
    pod_of(live)["containers"][0]["image"] = "example.com/engine:0"


def removed_env(live: Object) -> None:
    pod_of(live)["containers"][0]["env"].append({"name": "OLD", "value": "1"})


def removed_limit(live: Object) -> None:
    pod_of(live)["containers"][0]["resources"]["limits"]["memory"] = "1Gi"


def removed_queue(live: Object) -> None:
    live["spec"]["template"]["metadata"]["annotations"] = {"scheduling.volcano.sh/queue-name": "q"}


def other_runtime(live: Object) -> None:
    live["spec"]["template"]["metadata"]["labels"]["serving.noctaya.io/runtime"] = "former"


def other_directory(live: Object) -> None:
    pod_of(live)["volumes"][1] = {"name": "model-cache", "hostPath": {"path": "/x", "type": ""}}


@pytest.mark.parametrize(
    "change", [changed_image, removed_env, removed_limit, removed_queue, other_runtime, other_directory]
)
def test_a_change_that_restarts_pods_anyway_brings_everything(change: object) -> None:
    live = alpha.backend(OWNER)
    assert callable(change)
    change(live)
    planned = plan()
    desired = backend(planned)
    assert keep_running_template(desired, live, planned) is desired


def test_at_zero_replicas_nothing_would_restart() -> None:
    planned = plan()
    desired, live = backend(planned), alpha.backend(OWNER)
    live["spec"]["replicas"] = 0
    live["status"] = {"replicas": 1}
    assert keep_running_template(desired, live, planned) is not desired
    live["status"] = {}
    assert keep_running_template(desired, live, planned) is desired


def test_our_own_deployment_is_not_kept_back() -> None:
    planned = plan()
    desired = renderer.render_backend(planned)
    ours = deepcopy(desired)
    ours["spec"]["template"]["spec"] |= {"dnsPolicy": "ClusterFirst"}
    assert keep_running_template(desired, ours, planned) is desired


@pytest.mark.parametrize("live", [None, {}, {"spec": {}}, {"spec": {"template": {}}}])
def test_without_a_deployment_there_is_nothing_to_keep(live: Object | None) -> None:
    planned = plan()
    desired = backend(planned)
    assert keep_running_template(desired, live, planned) is desired


def test_a_runtime_without_a_device_is_taken_over_too() -> None:
    live = alpha.backend(OWNER)
    pod_of(live)["containers"][0]["resources"] = {}
    planned = plan(on=runtime(vendor="cpu"))
    desired = backend(planned)
    assert "securityContext" not in pod_of(keep_running_template(desired, live, planned))


def test_the_directory_for_bytecode_waits_until_no_replica_runs() -> None:
    planned = plan(service(cache={"kernels": True}), on=runtime(family="vllm"))
    desired = backend(planned)
    former = deepcopy(desired)
    (serving,) = pod_of(former)["containers"]
    serving["env"] = [entry for entry in serving["env"] if entry["name"] != "PYTHONPYCACHEPREFIX"]
    assert former != desired
    live = with_pod_hash(former)
    assert keep_running_template(desired, live, planned) == former
    live["spec"]["replicas"] = 0
    assert keep_running_template(desired, live, planned) == desired


def test_running_pods_keep_their_long_wait_for_the_weights() -> None:
    planned = plan(service(cache={"prewarm": True}))
    desired = backend(planned)
    former = deepcopy(desired)
    pod_of(former)["initContainers"][0]["args"][-1] = "10m"
    live = with_pod_hash(former)
    assert keep_running_template(desired, live, planned) == former != desired

"""Images of ours that can't be had: a service says what to set, and comes up once that is set."""

from __future__ import annotations

from dataclasses import replace

import pytest
from cluster import Cluster, waiting
from noctaya_core.cluster.pull_failure import pull_failure
from noctaya_core.engine.errors import known_cause
from noctaya_operator.defaults import GATEWAY_IMAGE
from noctaya_operator.intent.adoption import keep_running_template
from noctaya_operator.kube.objects import Object
from noctaya_operator.kube.resources import DEPLOYMENTS, JOBS
from samples import IMAGES, backend, objects, plan, pod_of, service

GATEWAY: Object = {"app.kubernetes.io/managed-by": "noctaya", "serving.noctaya.io/gateway": "chat"}
ADVICE = "set image.registry of Noctaya's chart, and global.imagePullSecrets if the registry asks for a login"
PREWARMED: Object = {"cache": {"prewarm": True, "strategy": "SharedPVC"}}


def secrets_of(found: dict[str, Object], name: str) -> list[str]:
    return [secret["name"] for secret in pod_of(found[name]).get("imagePullSecrets", ())]


def test_pull_secrets_of_the_chart_reach_every_pod_that_has_an_image_of_ours() -> None:
    given = service(**PREWARMED, imagePullSecrets=[{"name": "own"}, {"name": "both"}])
    found = objects(plan(given, gateways=2, pull_secrets=("both", "chart")))
    for name in ("Deployment/chat", "Deployment/chat-gateway", "Deployment/chat-scaler", "Job/chat-prewarm"):
        assert secrets_of(found, name) == ["own", "both", "chart"]


def test_an_engine_that_waits_for_no_weights_has_only_the_secrets_of_its_service() -> None:
    found = objects(plan(pull_secrets=("chart",)))
    assert secrets_of(found, "Deployment/chat") == []
    assert secrets_of(found, "Deployment/chat-gateway") == ["chart"]


def test_a_model_that_runs_is_not_restarted_for_a_pull_secret_of_the_chart() -> None:
    live = backend(plan(service(**PREWARMED, imagePullSecrets=[{"name": "own"}])))
    live["spec"]["replicas"] = 1
    wanted = plan(service(**PREWARMED, imagePullSecrets=[{"name": "own"}]), pull_secrets=("chart",))
    kept = keep_running_template(backend(wanted), live, wanted)
    assert kept["spec"]["template"] == live["spec"]["template"]
    own = plan(service(**PREWARMED, imagePullSecrets=[{"name": "chart"}]), pull_secrets=("chart",))
    changed = keep_running_template(backend(own), live, own)
    assert changed == backend(own), "a Secret of the service itself is worth a new Pod"


@pytest.mark.parametrize(
    ("said", "cause"),
    [
        (
            "pull access denied, repository does not exist or may require authorization: failed",
            ": it does not exist, or access is denied; check imagePullSecrets",
        ),
        ("no match for platform in manifest: not found", ": it was built for another kind of processor"),
    ],
)
def test_what_containerd_says_of_an_image_that_is_there_is_not_taken_for_a_wrong_name(
    said: str, cause: str
) -> None:
    message = f'failed to resolve reference "r.example.com/x:1": {said}'
    assert pull_failure({"reason": "ErrImagePull", "message": message}) == cause


@pytest.mark.looptime
@pytest.mark.parametrize("pulled", [True, False])
async def test_a_gateway_for_another_processor_says_so_on_the_service(pulled: bool) -> None:
    status = waiting("ErrImagePull", message="no match for platform in manifest", container="gateway")
    if pulled:
        status = waiting("CrashLoopBackOff", container="gateway")
        ended = {"exitCode": 255, "message": "exec /opt/noctaya/bin/noctaya-gateway: exec format error\n"}
        status["containerStatuses"][0]["lastState"] = {"terminated": ended}
    async with Cluster() as cluster:
        await cluster.service()
        await cluster.pod(status, name="chat-gateway-x", labels=GATEWAY)
        assert "it was built for another kind of processor" in cluster.message("Ready")
        assert "--platform" in cluster.message("Ready")


def test_an_engine_for_another_processor_is_a_known_cause() -> None:
    cause = known_cause("exec /usr/bin/python3: exec format error\n")
    assert cause is not None
    assert cause.name == "OtherProcessor"


@pytest.mark.looptime
async def test_a_gateway_whose_image_is_missing_says_on_the_service_what_to_set() -> None:
    async with Cluster() as cluster:
        await cluster.service()
        missing = waiting("ErrImagePull", message="manifest unknown", container="gateway")
        await cluster.pod(missing, name="chat-gateway-x", labels=GATEWAY)
        for condition in ("Ready", "AutoscalingReady"):
            said = cluster.message(condition)
            assert "container gateway in Pod chat-gateway-x can't be pulled: it does not exist" in said
            assert said.endswith(ADVICE)


@pytest.mark.looptime
@pytest.mark.parametrize(
    ("reason", "message"),
    [
        ("ErrImagePull", f'failed to resolve reference "{GATEWAY_IMAGE}": 403 Forbidden'),
        ("ImagePullBackOff", f'Back-off pulling image "{GATEWAY_IMAGE}"'),
    ],
)
async def test_a_default_image_that_was_not_loaded_is_named_as_the_cause(reason: str, message: str) -> None:
    async with Cluster() as cluster:
        await cluster.service()
        missing = waiting(reason, message=message, container="gateway")
        await cluster.pod(missing, name="chat-gateway-x", labels=GATEWAY)
        cause = "no registry has this name, and it was not loaded into the node"
        assert cluster.message("Ready").endswith(f"{cause}; {ADVICE}")


@pytest.mark.looptime
async def test_an_upgrade_whose_gateway_has_no_image_is_told_while_the_former_one_serves() -> None:
    async with Cluster() as cluster:
        await cluster.idle_service()
        denied = waiting("ErrImagePull", message="403 Forbidden", container="gateway")
        await cluster.pod(denied, name="chat-gateway-y", labels=GATEWAY)
        assert cluster.condition("AutoscalingReady") == ("True", "ScaledObjectApplied")
        assert f"access is denied; {ADVICE}" in cluster.message("AutoscalingReady")


@pytest.mark.looptime
async def test_a_download_that_lacks_its_image_begins_anew_with_that_of_another_registry() -> None:
    async with Cluster() as cluster:
        await cluster.idle_service(**PREWARMED)
        await cluster.prewarm_pod(waiting("ImagePullBackOff", message="not found", container="prewarm"))
        assert cluster.status()["prewarm"]["message"].endswith(ADVICE)
        before = cluster.the(JOBS, "chat-prewarm")["metadata"]["uid"]
        await cluster.restart()
        assert cluster.the(JOBS, "chat-prewarm")["metadata"]["uid"] == before, "nothing else would come of it"
        await cluster.restart(images=replace(IMAGES, prewarm="mirror.example.com/prewarm:1"))
        going = cluster.the(JOBS, "chat-prewarm")
        assert going["metadata"].get("deletionTimestamp")
        assert pod_of(cluster.the(DEPLOYMENTS, "chat"))["initContainers"][0]["image"].startswith("mirror.")

"""Models of a hub, a registry and a bucket: downloaded by a Job before they are served, once and whole."""

from __future__ import annotations

import json
from collections.abc import Mapping

import pytest
from noctaya_scenarios import faults, manifests
from noctaya_scenarios.delivery import (
    DELIVERY_SECONDS,
    MIB,
    SHARED,
    STAYS,
    assert_engine_has,
    assert_read_only,
    await_bytes,
    await_download,
    await_failure,
    give_up,
    model,
    model_path,
    nothing_runs,
    paused_at_zero,
)
from noctaya_scenarios.hub import Hub, pull_secret
from noctaya_scenarios.scene import READY_SECONDS, Scene
from noctaya_scenarios.small_disk import disk_full, small_disk

pytestmark = pytest.mark.long

SIZE = 16 * MIB
FILES = model(SIZE)
USER, PASSWORD = "puller", "password-of-the-test"
DISK_MIB = 128
"""The model, the 64 MiB that the agent leaves free, and some."""


@pytest.fixture
def hub(scene: Scene) -> Hub:
    return Hub(scene)


def make(scene: Scene, source: Mapping[str, object], **changes: object) -> None:
    spec = manifests.service_spec(
        scene.runtime(), model={"source": dict(source)}, cache=SHARED, scaling=STAYS
    )
    scene.create(**manifests.merged(spec, dict(changes)))


def assert_served(scene: Scene, files: Mapping[str, str] = FILES) -> None:
    """The model answers, and its server has just these files."""
    scene.await_answer()
    assert_engine_has(scene, files)


def test_o6_a_model_comes_ahead_of_its_accelerator_and_is_then_served_read_only(
    scene: Scene, hub: Hub
) -> None:
    sha = hub.repository("org/model", FILES)
    hub.fault(route="cdn", effect={"bytes_per_second": MIB / 16})
    # The kubelet tells gateways of a download within about a minute and a half; until then they hold.
    make(scene, {"uri": "hf://org/model", "endpoint": hub.endpoint}, scaling={"activationTimeout": "20s"})
    scene.await_phase("Prewarming")
    assert await_bytes(scene)["bytesTotal"] == SIZE + len(FILES["config.json"])
    scene.until(
        lambda: len(scene.ready_pods("gateway")) == scene.gateways, within=READY_SECONDS, what="the gateways"
    )
    client = scene.await_reach()

    def refused() -> bool:
        answer = client.ask(within=60)
        return (answer.status, answer.code) == (503, "prewarming") and int(answer.headers["retry-after"]) > 0

    scene.until(refused, within=120, what="a refusal that says why and when to come again")
    # A request that a gateway held before it knew of the download counts until the trigger's linger is over.
    scene.until(lambda: not scene.demand(), within=120, what="nobody waits for the model")
    linger = float(scene.scaled_object()["spec"]["triggers"][0]["metadata"]["lingerSeconds"])
    scene.during(lambda: nothing_runs(scene), seconds=linger, what="nothing holds an accelerator")
    hub.heal()
    scene.await_idle(within=DELIVERY_SECONDS)
    assert not paused_at_zero(scene)
    assert scene.status()["prewarm"]["state"] == "Complete"
    scene.await_status(lambda status: status["model"]["revision"] == sha)
    assert_served(scene)
    assert_read_only(scene)
    (pod,) = scene.pods("backend", leaving=False)
    (serving,) = pod["spec"]["containers"]
    assert {each["name"]: each.get("value") for each in serving["env"]}["HF_HUB_OFFLINE"] == "1"
    large = [one for one in hub.requests("cdn") if one["method"] == "GET"]
    assert sum(one["sent"] for one in large) == SIZE, "every byte once"


@pytest.mark.fault
@pytest.mark.release
def test_m2_a_download_survives_kill_9_and_a_full_disk(scene: Scene, hub: Hub) -> None:
    hub.repository("org/model", FILES)
    hub.fault(route="cdn", effect={"bytes_per_second": MIB / 16})
    with small_disk(scene, mebibytes=DISK_MIB) as storage_class:
        cache = {"strategy": "NodeLocalPVC", "storageClassName": storage_class}
        make(scene, {"uri": "hf://org/model", "endpoint": hub.endpoint}, cache=cache)
        await_bytes(scene)
        faults.kill_containers(scene.reach, *(pod["metadata"]["name"] for pod in scene.pods("download")))
        with disk_full(scene):
            await_failure(scene, "NoSpace")
            assert nothing_runs(scene)
        hub.heal()
        scene.await_idle(within=DELIVERY_SECONDS)
        assert_served(scene)


@pytest.mark.release
def test_o6_a_model_that_serves_goes_on_while_its_successor_fails_to_come_and_is_replaced_by_it(
    scene: Scene, hub: Hub
) -> None:
    hub.repository("org/model", FILES)
    source = {"uri": "hf://org/model", "endpoint": hub.endpoint}
    make(scene, source, cache={"replace": True}, scaling={"min": 1})
    scene.await_phase("Ready", within=DELIVERY_SECONDS)
    former = model_path(scene)
    scene.change(model={"source": {"uri": "hf://org/next"}})
    await_failure(scene, "NotAuthorised")  # what the hub says of names it does not know
    give_up(scene)
    scene.await_condition("Degraded", "True", "PrewarmFailed")
    assert scene.status()["phase"] == "Ready"
    assert_served(scene)
    successor = model(2 * MIB, seed=5)
    hub.repository("org/next", successor)

    def replaced() -> bool:
        served = [pod["spec"]["containers"][0]["args"][0] for pod in scene.pods("backend")]
        return (
            former != model_path(scene)
            and served == [model_path(scene)]
            and len(scene.ready_pods("backend")) == 1
        )

    scene.until(replaced, within=DELIVERY_SECONDS, what="a replica with the successor, and none without it")
    assert_served(scene, successor)


@pytest.mark.release
def test_m5_m6_a_tag_of_a_private_registry_is_pulled_once_the_secret_works(scene: Scene, hub: Hub) -> None:
    files = model(MIB)
    digest = hub.artifact("team/model", files, tag="v1", users={USER: PASSWORD})

    def give(content: str) -> None:
        secret = {"type": "kubernetes.io/dockerconfigjson", "stringData": {".dockerconfigjson": content}}
        scene.apply("v1", "Secret", "pull", **secret)

    give(json.dumps({"auths": {hub.host: {}}, "credsStore": "desktop"}))
    uri = f"oci://{hub.host}/team/model:v1"
    make(
        scene,
        {"uri": uri, "endpoint": hub.endpoint, "allowTags": True, "secretRef": {"name": "pull"}},
    )
    helper = "docker-credential-desktop"
    await_download(scene, lambda status: helper in status.get("message", ""), helper)
    give(pull_secret(hub.host, user=USER, password=PASSWORD))
    scene.await_idle(within=DELIVERY_SECONDS)
    assert scene.status()["model"]["digest"] == digest
    assert_served(scene, files)


@pytest.mark.release
def test_m5_an_unusable_artifact_is_refused_once_before_its_pull_and_a_modelcar_is_served(
    scene: Scene, hub: Hub
) -> None:
    unusable = hub.artifact("team/model", {"../config.json": "{}"})
    make(scene, {"uri": f"oci://{hub.host}/team/model@{unusable}", "endpoint": hub.endpoint})
    scene.await_condition("Degraded", "True", "PrewarmFailed")
    await_failure(scene, "Refused")
    assert "'../config.json'" in scene.status()["prewarm"]["message"]
    assert (len(hub.requests("oci-manifest")), len(hub.requests("oci-blob"))) == (1, 0)
    modelcar = hub.artifact("team/model", FILES, modelcar=True)
    scene.change(model={"source": {"uri": f"oci://{hub.host}/team/model@{modelcar}"}})
    scene.await_idle(within=DELIVERY_SECONDS)
    assert_served(scene)
    assert len(hub.requests("oci-blob")) == 3, "the configuration, the base and the model of one platform"


@pytest.mark.release
def test_a_model_of_a_bucket_is_kept_when_its_service_goes_and_not_fetched_again(
    scene: Scene, hub: Hub
) -> None:
    key, secret = "access-key-of-the-test", "secret-key-of-the-test"
    hub.bucket("models", {f"team/{path}": content for path, content in FILES.items()}, keys={key: secret})
    scene.secret("bucket", AWS_ACCESS_KEY_ID=key, AWS_SECRET_ACCESS_KEY=secret)
    source = {"uri": "s3://models/team", "endpoint": hub.s3_endpoint, "secretRef": {"name": "bucket"}}
    make(scene, source, cache={"retain": True})
    scene.await_idle(within=DELIVERY_SECONDS)
    fetched = len(hub.requests("s3-get"))
    scene.delete()
    scene.await_gone("apps/v1/deployments", "chat", within=DELIVERY_SECONDS)
    scene.await_gone("batch/v1/jobs", "chat-prewarm", within=DELIVERY_SECONDS)
    assert scene.get("v1/persistentvolumeclaims", "chat-cache") is not None
    make(scene, source, cache={"retain": True})
    scene.await_idle(within=DELIVERY_SECONDS)
    assert_served(scene)
    assert len(hub.requests("s3-get")) == fetched, "what is there is not fetched again"

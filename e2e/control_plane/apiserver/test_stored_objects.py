"""Objects as earlier releases left them in a cluster are taken over as they run."""

from __future__ import annotations

import base64
import hashlib
import json
import zlib
from collections.abc import Callable, Iterable
from pathlib import Path

import pytest
import yaml
from noctaya_api.names import ANNOTATION_REPAIR
from noctaya_apiserver import ControlPlane
from noctaya_apiserver.follower import Follower
from noctaya_apiserver.keda_stand_in import scale
from noctaya_apiserver.operator_process import OperatorProcess
from noctaya_apiserver.world import API, World, condition_of
from noctaya_core.standby import SUPERVISOR_FILE
from noctaya_kit import Object, path_of, until

pytestmark = pytest.mark.slow

STORED = Path(__file__).parents[2] / "promises/stored/objects.yaml"
STORED_GATEWAY = STORED.with_name("gateway.yaml")
STORED_STANDBY = STORED.with_name("standby.yaml")
STORED_FALLBACK = STORED.parent / "b89481d3/gateway.yaml"
STORED_REPLICAS = STORED.parent / "3134a243/gateway.yaml"
STORED_LABELS = STORED.parent / "7b2340cf/gateway.yaml"
STORED_UPDATES = STORED.parent / "dd57bbe9/gateway.yaml"
STORED_VARIANTS = STORED.parent / "1cb7b655/gateway.yaml"
STORED_COPIES = STORED.parent / "37efa8a7/gateway.yaml"
APPLIED = {"Service", "PodDisruptionBudget", "ScaledObject", "NetworkPolicy"}
"""What the operator keeps by server-side apply; the rest it creates."""
SINCE = "2026-01-01T00:00:00Z"
"""Since when the stored service was ready."""


def left_by_the_release(world: World) -> None:
    """The service with all its objects, its model running."""
    runtime, service, *rendered = yaml.safe_load_all(STORED.read_text().replace("NAMESPACE", world.namespace))
    world.api.apply(runtime)
    service["metadata"]["namespace"] = world.namespace
    uid = world.api.create(service)["metadata"]["uid"]
    for obj in rendered:
        obj["metadata"]["namespace"] = world.namespace
        obj["metadata"]["ownerReferences"][0]["uid"] = uid
        if obj["kind"] in APPLIED:
            world.api.apply(obj, manager="noctaya-operator")
        else:
            world.api.create(obj, fieldManager="noctaya-operator-create")
    world.api.merge(f"{world.path()}/status", {"status": service["status"]}, manager="noctaya-operator")
    scale(world.api, namespace=world.namespace, deployment="chat", replicas=1)
    until(lambda: _status(world, "apps/v1/deployments", "chat").get("readyReplicas"), what="a ready engine")
    until(lambda: _status(world, "batch/v1/jobs", "chat-prewarm").get("succeeded"), what="the download")


def _status(world: World, kind: str, name: str) -> Object:
    return world.await_object(kind, name).get("status") or {}


def _but_strategy(obj: Object) -> Object:
    """The spec without a Deployment's strategy, whose change restarts no Pod."""
    return {name: value for name, value in obj["spec"].items() if name != "strategy"}


def test_a_running_service_is_taken_over_without_a_restart_or_a_download(
    bench: World, start_operator: Callable[..., OperatorProcess]
) -> None:
    left_by_the_release(bench)
    before = bench.objects()
    start_operator("--gateway-replicas=2")
    bench.change(scaling={"target": 5})  # the status of this generation comes after a whole pass
    status = bench.await_phase("Ready")
    assert condition_of(status, "Degraded") == ("False", "Healthy")
    assert {each["type"]: each["lastTransitionTime"] for each in status["conditions"]}["Ready"] == SINCE

    after = bench.objects()
    assert {name: obj["metadata"]["uid"] for name, obj in after.items()} == {
        name: obj["metadata"]["uid"] for name, obj in before.items()
    }
    for name in ("deployments/chat", "persistentvolumeclaims/chat-cache", "jobs/chat-prewarm"):
        assert _but_strategy(after[name]) == _but_strategy(before[name])
    assert after["secrets/chat-demand-auth"]["data"] == before["secrets/chat-demand-auth"]["data"]


def restore_gateway(world: World, file: Path = STORED_GATEWAY) -> list[Object]:
    """Create the stored LLMGateway, its members and their objects. Returns them as the server has them."""
    text = file.read_text().replace("NAMESPACE", world.namespace)
    stored = list(yaml.safe_load_all(text))
    while stored[0]["kind"] == "InferenceRuntime":
        world.api.apply(stored.pop(0))
    uids: dict[tuple[str, str], str] = {}
    addresses: dict[str, str] = {}
    created: dict[str, str] = {}
    made = []
    # The documents come last, because they name the addresses and creation times that the server assigns.
    for obj in sorted(stored, key=lambda obj: (obj["kind"] == "ConfigMap", _belongs_to_deployment(obj))):
        kind, metadata, status = obj["kind"], obj["metadata"], obj.pop("status", None)
        metadata["namespace"] = world.namespace
        repair = metadata.get("annotations", {}).pop(ANNOTATION_REPAIR, None)
        for owner in metadata.get("ownerReferences", ()):
            owner["uid"] = uids[owner["kind"], owner["name"]]
        if kind == "Service" and obj["spec"]["clusterIP"] != "None":
            former = obj["spec"].pop("clusterIP")
            addresses[former] = world.api.apply(obj, manager="noctaya-operator")["spec"]["clusterIP"]
        elif kind == "ConfigMap":
            for name, document in documents_in(obj).items():
                owner = "models" if "remoteUrl" in document else document["name"]
                obj["data"][name] = obj["data"][name].replace(document["created"], created[owner])
            for former, address in addresses.items():
                obj["data"] = {name: data.replace(former, address) for name, data in obj["data"].items()}
        elif kind == "Deployment" and metadata["ownerReferences"][0]["kind"] == "LLMService":
            world.api.create(obj, fieldManager="noctaya-operator-create")
            del obj["spec"]["replicas"]  # KEDA owns them
        if kind in APPLIED | {"Deployment"} or "policy.json" in obj.get("data", ()):
            made.append(world.api.apply(obj, manager="noctaya-operator"))
        else:
            made.append(world.api.create(obj, fieldManager="noctaya-operator"))
        if repair:  # the operator patches it in, so that its next apply doesn't remove it
            patch = {"metadata": {"annotations": {ANNOTATION_REPAIR: repair}}}
            world.api.merge(path_of(obj), patch, manager="noctaya-operator")
        uids[kind, metadata["name"]] = made[-1]["metadata"]["uid"]
        if kind in {"LLMGateway", "LLMService"}:
            created[metadata["name"]] = made[-1]["metadata"]["creationTimestamp"]
        if status:
            status["observedGeneration"] = made[-1]["metadata"]["generation"]  # which begins anew
            world.api.merge(f"{path_of(obj)}/status", {"status": status}, manager="noctaya-operator")
    running = (obj for obj in made if obj["kind"] == "Deployment" and obj["spec"]["replicas"])
    for name in (obj["metadata"]["name"] for obj in running):
        until(lambda name=name: _status(world, "apps/v1/deployments", name).get("readyReplicas"), what=name)
    return made


def _belongs_to_deployment(obj: Object) -> bool:
    return any(owner["kind"] == "Deployment" for owner in obj["metadata"].get("ownerReferences", ()))


def documents_in(config_map: Object) -> dict[str, Object]:
    data = config_map.get("data", {})
    files = (name for name in data if name.endswith(".json") and name != "policy.json")
    return {name: json.loads(data[name]) for name in files}


def test_an_llmgateway_is_taken_over_without_a_restart_and_its_members_keep_their_keys(
    workshop: ControlPlane, bench: World, start_operator: Callable[..., OperatorProcess]
) -> None:
    before = restore_gateway(bench)
    stored = {obj["metadata"]["name"]: documents_in(obj) for obj in before if obj["kind"] == "ConfigMap"}
    versions: list[Object] = []
    config_maps = f"/api/v1/namespaces/{bench.namespace}/configmaps"
    follower = Follower(workshop.client(), config_maps, versions.append)
    follower.start()
    try:
        start_operator()
        for name in ("chat", "code"):
            bench.change(name, endpoint={"maxQueue": 7})

        def rewritten() -> set[str]:
            found = (document for obj in versions for document in documents_in(obj).values())
            return {document["name"] for document in found if int(document["maxQueue"]) == 7}

        until(lambda: rewritten() == {"chat", "code"}, what="both documents written by today's operator")
        for name, phase in (("chat", "Ready"), ("code", "ScaledToZero")):
            assert bench.await_phase(phase, name)["gateway"] == "models"
    finally:
        follower.stop()

    for version in versions:  # no document was missing or without keys in between
        for name, document in stored.get(version["metadata"]["name"], {}).items():
            found, kept = documents_in(version)[name], document.keys() - {"maxQueue"}
            assert {key: found.get(key) for key in kept} == {key: document[key] for key in kept}
    for old in before:
        new = bench.api.get(path_of(old))
        assert new["metadata"]["uid"] == old["metadata"]["uid"]
        if old["kind"] == "Service":
            assert new["spec"]["selector"] == old["spec"]["selector"]
        elif old["kind"] == "Secret":
            assert new["data"] == old["data"]
        elif (old["kind"], old["metadata"]["name"]) == ("Deployment", "chat"):
            assert _but_strategy(new) == _but_strategy(old)
    pod = bench.await_object("apps/v1/deployments", "models-llmgateway")["spec"]["template"]["spec"]
    sources = (
        source for volume in pod["volumes"] for source in volume.get("projected", {}).get("sources", ())
    )
    mounted = {item["path"] for source in sources for item in source.get("secret", {}).get("items", ())}
    assert {"shared-keys/keys", "own-keys/keys"} <= mounted


def test_a_member_that_left_while_no_operator_ran_keeps_the_keys_that_it_inherited(
    bench: World, start_operator: Callable[..., OperatorProcess]
) -> None:
    restore_gateway(bench)
    bench.api.merge(bench.path(), {"metadata": {"labels": None}})
    start_operator()
    pod = bench.await_object("apps/v1/deployments", "chat-gateway")["spec"]["template"]["spec"]
    assert "shared-keys" in {volume.get("secret", {}).get("secretName") for volume in pod["volumes"]}
    env = {variable["name"]: variable.get("value") for variable in pod["containers"][0]["env"]}
    assert env["NOCTAYA_CLIENT_API_KEY_FILE"]
    assert env["NOCTAYA_KEY_REQUESTS_PER_MINUTE"] == "600"


def test_residents_are_taken_over_without_a_restart_and_their_usage_goes_on(
    bench: World, start_operator: Callable[..., OperatorProcess]
) -> None:
    before = restore_gateway(bench, STORED_STANDBY)
    stored = {name: bench.status(name)["usage"] for name in ("red", "green")}
    start_operator()
    for name, old in stored.items():
        bench.change(name, endpoint={"maxQueue": 7})  # the status of this generation comes after a whole pass
        usage = bench.await_status(bool, name)["usage"]
        assert (usage["since"], usage["history"][0]) == (old["since"], old["history"][0])
        assert usage["starts"] >= old["starts"] and usage["wakes"] >= old["wakes"]
        for state, seconds in old["acceleratorSeconds"].items():
            assert usage["acceleratorSeconds"][state] >= seconds
        files = bench.await_object("v1/configmaps", f"{name}-standby")["data"]
        assert files[SUPERVISOR_FILE.name] == SUPERVISOR_FILE.read_text(), "a new container gets today's"
    for old in before:
        new = bench.api.get(path_of(old))
        assert new["metadata"]["uid"] == old["metadata"]["uid"]
        if old["kind"] == "Deployment" and old["metadata"]["name"] in stored:
            assert new["spec"] == old["spec"]


def _owner_annotation(obj: Object) -> str | None:
    """Read the annotation that the stored `commonMetadata` asks for."""
    return obj["metadata"].get("annotations", {}).get("example.com/owner")


@pytest.mark.parametrize(
    ("file", "running"),
    [
        (STORED_FALLBACK, ["chat"]),
        pytest.param(
            STORED_REPLICAS, ["chat", "code", "plain-vllm", "plain-llama"], marks=pytest.mark.release
        ),
        pytest.param(STORED_LABELS, ["chat", "code"], marks=pytest.mark.release),
        (STORED_COPIES, ["chat", "code", "plain"]),
    ],
    ids=["a remote model", "replicas", "commonMetadata", "reading ahead on a list of GPUs"],
)
def test_a_deployed_file_is_taken_over_without_a_restart_or_a_download(
    bench: World, start_operator: Callable[..., OperatorProcess], file: Path, running: list[str]
) -> None:
    before = restore_gateway(bench, file)
    services = {obj["metadata"]["name"]: obj["spec"] for obj in before if obj["kind"] == "LLMService"}
    config_maps = [obj for obj in before if obj["kind"] == "ConfigMap"]
    start_operator()
    for name in services:
        bench.change(name, endpoint={"maxQueue": 7})

    def documents(objects: Iterable[Object]) -> dict[str, Object]:
        return {name: document for obj in objects for name, document in documents_in(obj).items()}

    def rewritten() -> dict[str, Object] | None:
        found = documents(bench.api.get(path_of(obj)) for obj in config_maps)
        return found if {found[f"{name}.json"].pop("maxQueue") for name in services} == {"7"} else None

    found = until(rewritten, what="all documents written by today's operator")
    for name, document in documents(config_maps).items():
        document.pop("maxQueue", None)
        assert found[name].items() >= document.items()
    for name, spec in services.items():
        if "fallback" in spec["endpoint"]:
            bench.await_condition("Fallback", "True", "FallbackConfigured", name)
    for name in running:
        bench.await_phase("Ready", name)
    for old in before:
        new = bench.api.get(path_of(old))
        assert new["metadata"]["uid"] == old["metadata"]["uid"]
        assert new["metadata"].get("labels", {}).items() >= old["metadata"].get("labels", {}).items()
        assert _owner_annotation(new) == _owner_annotation(old)
        if old["kind"] == "Secret":
            assert new["data"] == old["data"]
        elif (
            old["kind"] in {"Deployment", "Job"}
            and old["metadata"]["name"].removesuffix("-prewarm") in running
        ):
            assert new["spec"] == old["spec"]


def set_retry(world: World, at: str) -> None:
    """Move the next try of `code`, so that the test doesn't depend on today's date."""
    change = {"status": {"update": {"retryAt": at}}}
    world.api.merge(f"{world.path('code')}/status", change, manager="noctaya-operator")


def test_a_failed_retry_after_the_upgrade_keeps_the_serving_replica(
    bench: World, start_operator: Callable[..., OperatorProcess]
) -> None:
    def template() -> Object:
        return bench.await_object("apps/v1/deployments", "code")["spec"]["template"]

    restore_gateway(bench, STORED_UPDATES)
    set_retry(bench, SINCE)
    serving = template()
    start_operator()
    bench.await_status(lambda found: found["update"].get("retryAt", SINCE) != SINCE, "code")
    until(lambda: "crash" not in template()["spec"]["containers"][0]["image"], what="the way back")
    assert template() == serving


def test_updates_are_taken_over_without_a_restart_and_keep_their_last_good_revisions(
    bench: World, start_operator: Callable[..., OperatorProcess]
) -> None:
    before = restore_gateway(bench, STORED_UPDATES)
    set_retry(bench, "2100-01-01T00:00:00Z")
    states = {"chat": "Verified", "code": "RolledBack", "idle": "Untried"}
    stored = {name: bench.status(name)["update"] for name in states}
    start_operator()
    for name, old in stored.items():
        bench.change(name, endpoint={"maxQueue": 7})  # the status of this generation comes after a whole pass
        update = bench.await_status(bool, name)["update"]
        assert (update["state"], update["revision"]) == (states[name], old["revision"])
        for field in old["lastGood"].keys() - {"inputs"}:  # whose format is internal
            assert update["lastGood"][field] == old["lastGood"][field]
    for old in before:
        new = bench.api.get(path_of(old))
        assert new["metadata"]["uid"] == old["metadata"]["uid"]
        if old["kind"] == "Deployment" and old["metadata"]["name"] in {"chat", "code"}:
            assert _but_strategy(new) == _but_strategy(old)

    # Only the stored record says how `idle` ran before its new flag.
    good = stored["idle"]["lastGood"]
    crashing = {"spec": {"container": {"image": "example.com/crash:1"}}}
    runtime = bench.api.get(f"/apis/{API}/inferenceruntimes/{good['runtime']}")
    runtime = bench.api.create(runtime | {"metadata": {"name": bench.namespace}})
    bench.api.merge(path_of(runtime), crashing)
    bench.change("idle", runtime={"name": bench.namespace})
    bench.await_status(bool, "idle")
    scale(bench.api, namespace=bench.namespace, deployment="idle", replicas=1)
    bench.await_status(lambda found: found["update"]["state"] == "RolledBack", "idle")

    def engine() -> Object:
        return bench.await_object("apps/v1/deployments", "idle")["spec"]["template"]["spec"]["containers"][0]

    until(lambda: engine()["image"] == good["image"], what="the last good image")
    assert "--enforce-eager" not in engine()["args"]


def name_the_new_claim(world: World) -> None:
    """Put the restored PVC's id into the record of the adapters, hashed as 0.11.0 hashes it."""
    uid = world.await_object("v1/persistentvolumeclaims", "chat-cache")["metadata"]["uid"]
    config_map = world.await_object("v1/configmaps", "chat-adapters")
    record = json.loads(zlib.decompress(base64.b64decode(config_map["data"]["record"])))
    (base,) = record["bases"].values()
    base["volume"] = hashlib.sha256(json.dumps([uid, "", None]).encode()).hexdigest()[:10]
    packed = base64.b64encode(zlib.compress(json.dumps(record).encode())).decode()
    world.api.merge(path_of(config_map), {"data": {"record": packed}}, manager="noctaya-operator")


def test_adapters_files_and_a_repair_are_taken_over_without_a_restart_or_a_download(
    bench: World, start_operator: Callable[..., OperatorProcess]
) -> None:
    before = restore_gateway(bench, STORED_VARIANTS)
    name_the_new_claim(bench)
    stored = {name: bench.status(name) for name in ("chat", "code", "mended")}
    assert stored["chat"]["variants"][0]["digest"]
    assert stored["mended"]["repair"]["state"] == "Repaired"
    start_operator()
    for name, old in stored.items():
        bench.change(name, endpoint={"maxQueue": 7})  # the status of this generation comes after a whole pass
        status = bench.await_phase("Ready", name)
        assert status["update"]["state"] == "Verified"
        assert status["update"]["revision"] == old["update"]["revision"]
        assert status.get("variants") == old.get("variants")
        assert status.get("repair") == old.get("repair")
    assert bench.get("batch/v1/jobs", "chat-lora") is None
    for old in before:
        new = bench.api.get(path_of(old))
        assert new["metadata"]["uid"] == old["metadata"]["uid"]
        if old["kind"] == "Deployment" and old["metadata"]["name"] in stored:
            assert _but_strategy(new) == _but_strategy(old)

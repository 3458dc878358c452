"""One service goes through its whole life, from the download to two replicas and back to zero.

The steps share the service because each Pod costs seconds of CPU.
docs/internals/architecture-tests.md says which promises they test.
"""

import json
from http import HTTPStatus
from pathlib import Path

import grpc
import pytest
from noctaya_api import names
from noctaya_kit import Object, Refused
from noctaya_scenarios import faults, mtls
from noctaya_scenarios.chat import Client, Stream
from noctaya_scenarios.delivery import DELIVERY_SECONDS, SHARED, assert_engine_has, assert_read_only, model
from noctaya_scenarios.hub import Hub, pull_secret
from noctaya_scenarios.lab import Lab
from noctaya_scenarios.manifests import LONG, SLOW, service_spec
from noctaya_scenarios.scene import READY_SECONDS, WAKE_SECONDS, ZERO_SECONDS, Scene, at_every_gateway
from noctaya_scenarios.traffic import Traffic
from noctaya_service.externalscaler.client import ClientTls

pytestmark = [pytest.mark.long, pytest.mark.fault]

FILES = model(1024)
USER = "puller"
PASSWORD = "password-of-the-test"
OLD_KEY = "the-old-key-of-the-test"
NEW_KEY = "the-new-key-of-the-test"
ROTATION_SECONDS = 180
"""The kubelet brings a changed Secret within about a minute and a half."""
TARGET = 2
"""Requests for one replica. With one stream on each of two replicas, a busy replica has to go."""
SCALING = {
    "max": 2,
    "target": TARGET,
    "activationTimeout": "10m",
    "scaleDownStabilization": "25s",
    "drainTimeout": "5m",
}
SPREAD = {
    "topologyKey": "kubernetes.io/hostname",
    "maxSkew": 1,
    "whenUnsatisfiable": "DoNotSchedule",
    "labelSelector": {"matchExpressions": [{"key": names.LABEL_RUNTIME, "operator": "Exists"}]},
    "nodeTaintsPolicy": "Honor",
}
RUNTIME = {
    # The stub cuts its answers at SIGTERM, so only the preStop hook can save them.
    "lifecycle": {"shell": True},
    "podTemplate": {"spec": {"topologySpreadConstraints": [SPREAD]}},
}
NO_CONVERSATION = [{"role": "user", "content": ""}]
"""Requests with the same prompt count as one conversation, which may stay on a busy replica."""


def test_a_service_goes_from_its_download_to_two_replicas_and_back_to_zero(
    lab: Lab, scene: Scene, tmp_path: Path
) -> None:
    authority = mtls.Authority("ours")
    scene.secret("keys", keys=OLD_KEY)
    spec = service_spec(
        scene.loading_runtime(spec=RUNTIME, **SLOW),
        cache=SHARED,
        scaling={**SCALING, "externalScaler": mtls.prepare(scene, authority)},
        endpoint={"authentication": {"secretRef": {"name": "keys", "key": "keys"}}},
    )
    stage_a_pinned_artifact(scene, spec)
    client = scene.client().with_key(OLD_KEY)

    assert_idle_with_all_its_objects(scene)
    assert_keda_listens_to_the_scaler(scene)
    assert_the_scaler_needs_a_certificate(scene, authority, tmp_path)
    assert_only_work_with_a_key_is_demand(scene, client)

    wake_and_disconnect(scene, client)
    first = hold_through_the_scalers_death(scene, client)
    busy = serve_once_ready(scene, first)
    assert_metrics_can_be_discovered(scene)

    load = scene.stream_everywhere(client, count=TARGET, tokens=LONG)
    client = rotate_the_key(scene, client)  # KEDA starts the second replica meanwhile
    second = scale_out(scene, client, busy)
    assert_replicas_share_the_claim(scene, nodes=len(lab.cluster.nodes))

    for stream in load:
        stream.leave()
    drain_to_zero(scene, [first, second])
    evict_one_gateway_but_not_both(scene)


def stage_a_pinned_artifact(scene: Scene, spec: Object) -> None:
    """Create the service. Its first artifact is unusable, and the second one arrives."""
    hub = Hub(scene)
    login = {".dockerconfigjson": pull_secret(hub.host, user=USER, password=PASSWORD)}
    scene.apply("v1", "Secret", "pull", type="kubernetes.io/dockerconfigjson", stringData=login)

    def pinned(digest: str) -> Object:
        uri = f"oci://{hub.host}/team/model@{digest}"
        return {"source": {"uri": uri, "endpoint": hub.endpoint, "secretRef": {"name": "pull"}}}

    unusable = hub.artifact("team/model", {"../config.json": "{}"}, users={USER: PASSWORD})
    scene.create(**spec | {"model": pinned(unusable)})
    scene.await_condition("Degraded", "True", "PrewarmFailed", within=DELIVERY_SECONDS)

    digest = hub.artifact("team/model", FILES, users={USER: PASSWORD})
    scene.change(model=pinned(digest))
    scene.await_idle(within=DELIVERY_SECONDS)
    assert PASSWORD not in json.dumps([scene.status(), scene.pods("download")])


def assert_idle_with_all_its_objects(scene: Scene) -> None:
    assert not scene.pods("backend")
    told = [event["reason"] for event in scene.events() if event["regarding"]["kind"] == "Deployment"]
    assert told == [], "the backend's Deployment was scaled though nobody asked for it"
    expected = {
        "deployments/chat",
        "deployments/chat-gateway",
        "deployments/chat-scaler",
        "services/chat",
        "services/chat-backend",
        "services/chat-pods",
        "services/chat-scaler",
        "scaledobjects/chat",
        "secrets/chat-demand-auth",
        "poddisruptionbudgets/chat-gateway",
        "persistentvolumeclaims/chat-cache",
        "jobs/chat-prewarm",
    }
    # The Job that pulls the engine's image comes and goes with the download.
    assert set(scene.objects(of="chat")) - {"jobs/chat-image"} == expected


def assert_keda_listens_to_the_scaler(scene: Scene) -> None:
    (trigger,) = scene.scaled_object()["spec"]["triggers"]
    assert trigger["type"] == "external-push"
    # The operator appends the Service's uid if KEDA's first poll came before the Service was reachable.
    address = f"chat-scaler.{scene.namespace}.svc:9090"
    uid = scene.await_object("v1/services", "chat-scaler")["metadata"]["uid"]
    assert trigger["metadata"]["scalerAddress"] in {address, f"{address}?uid={uid}"}
    scene.until(lambda: scene.streams() == 1, within=60, what="KEDA listens once")
    scene.until(
        lambda: (
            scene.scaler_sample("noctaya_scaler_gateway_members") == scene.gateways
            and scene.scaler_sample("noctaya_scaler_demand_unknown") == 0
        ),
        within=60,
        what="every gateway reports",
    )


def assert_the_scaler_needs_a_certificate(scene: Scene, ours: mtls.Authority, folder: Path) -> None:
    known = mtls.files(folder / "known", ours.client(), trusted=ours.pem)
    foreign = mtls.files(folder / "foreign", mtls.Authority("foreign").client(), trusted=ours.pem)

    def answers(tls: ClientTls | None) -> bool:
        try:
            mtls.is_active(scene, tls)
        except grpc.aio.AioRpcError:
            return False
        return True

    scene.until(lambda: answers(known), within=READY_SECONDS, what="the scaler answers a known client")
    assert not answers(foreign)
    assert not answers(None)


def assert_only_work_with_a_key_is_demand(scene: Scene, client: Client) -> None:
    stranger = scene.client()
    for path in ("/healthz", "/metrics", "/noctaya/queue"):
        assert stranger.get(path).status == 200, path
    for refused in (stranger.ask(), stranger.with_key("wrong").ask()):
        assert (refused.status, refused.code) == (401, "invalid_api_key")

    scene.await_cold(client)
    favicon = client.get("/favicon.ico")
    assert (favicon.status, favicon.code) == (503, "cold_start")
    scene.during(lambda: scene.demand() == 0 and scene.replicas() == 0, seconds=4, what="no demand")


def wake_and_disconnect(scene: Scene, client: Client) -> None:
    stream = client.stream()
    stream.await_heartbeats()
    stream.leave()
    scene.await_condition("Ready", "True", "ModelLoading")
    scene.await_demand(1)


def hold_through_the_scalers_death(scene: Scene, client: Client) -> Stream:
    held = client.stream(tokens=LONG)
    held.await_heartbeats(2)
    scaler = scene.scaler()
    scene.delete_pod(scaler, grace=0)
    scene.await_another("scaler", scaler)
    scene.until(scene.demand, within=WAKE_SECONDS, what="the new scaler knows the demand")
    return held


def serve_once_ready(scene: Scene, held: Stream) -> str:
    """Returns the replica."""
    assert (held.running, held.tokens) == (True, 0), held
    (replica,) = scene.finish_loading()
    held.await_tokens(within=WAKE_SECONDS)
    assert held.headers["content-type"] == "text/event-stream"
    assert held.headers["x-noctaya-cold-start"] == "true"
    assert scene.stub(replica)["asked"] == 1, "the request of the client that left reached the engine"
    assert_read_only(scene)
    return replica


def assert_metrics_can_be_discovered(scene: Scene) -> None:
    for name in ("chat", "chat-backend"):
        service = scene.await_object("v1/services", name)
        assert service["metadata"]["labels"]["serving.noctaya.io/llmservice"] == "chat"
        (port,) = [each["port"] for each in service["spec"]["ports"] if each["name"] == "http"]
        scene.await_reach(name, port=port, path="/metrics")


def rotate_the_key(scene: Scene, old: Client) -> Client:
    """Add a key and remove the old one, while no request fails. Returns a client with the new key."""

    def await_everywhere(client: Client, status: int) -> None:
        scene.until(
            lambda: at_every_gateway(lambda: client.get("/v1/models").status == status),
            within=ROTATION_SECONDS,
            what=f"{status} for a key at every gateway",
        )

    new = old.with_key(NEW_KEY)
    gateways = scene.running_pods("gateway")
    with Traffic(old, clients=1, tokens=1) as traffic:
        scene.secret("keys", keys=f"{OLD_KEY}\n{NEW_KEY}")
        await_everywhere(new, 200)
        traffic.stop_and_check(at_least=1)
    with Traffic(new, clients=1, tokens=1) as traffic:
        scene.secret("keys", keys=NEW_KEY)
        await_everywhere(old, 401)
        traffic.stop_and_check(at_least=1)
    assert set(scene.running_pods("gateway")) <= set(gateways), "a gateway was replaced"
    return new


def scale_out(scene: Scene, client: Client, busy: str) -> Stream:
    """Wait for a second replica, which gets the new requests. Returns a stream that runs on it."""
    (free,) = set(scene.finish_loading(2)) - {busy}
    scene.await_known(2)
    scene.hurry(free)
    statuses = set()

    def is_answered_warm() -> bool:
        answer = client.ask(messages=NO_CONVERSATION)
        statuses.add(answer.status)
        return answer.pod == free and "x-noctaya-cold-start" not in answer.headers

    scene.until(
        lambda: at_every_gateway(is_answered_warm), within=WAKE_SECONDS, what="the free replica answers"
    )
    assert statuses == {200}
    scene.stub(free, tokenDelay=SLOW["STUB_TOKEN_DELAY"])

    def stream_there() -> Stream | None:
        stream = client.stream(tokens=LONG, messages=NO_CONVERSATION)
        stream.await_tokens()
        if scene.stub(free)["running"]:
            return stream
        stream.leave()  # a gateway avoids a replica that has just stalled
        return None

    return scene.until(stream_there, within=WAKE_SECONDS, what="a stream on the second replica")


def assert_replicas_share_the_claim(scene: Scene, *, nodes: int) -> None:
    claim = scene.await_object("v1/persistentvolumeclaims", "chat-cache")
    assert claim["spec"]["accessModes"] == ["ReadWriteMany"]
    replicas = scene.pods("backend", leaving=False)
    assert len({pod["spec"]["nodeName"] for pod in replicas}) == min(nodes, 2)
    for pod in replicas:
        assert_engine_has(scene, FILES, pod["metadata"]["name"])


def drain_to_zero(scene: Scene, streams: list[Stream]) -> None:
    """KEDA removes a replica while each has a stream. Both streams end whole, and the last replica goes."""
    scene.until(
        lambda: len(scene.pods("backend", leaving=False)) == 1, within=ZERO_SECONDS, what="a scale-in"
    )
    for stream in streams:
        stream.await_tokens(stream.tokens + 2)
    scene.hurry(*scene.running_pods("backend"))
    for stream in streams:
        assert stream.result(WAKE_SECONDS).whole, stream
        assert (stream.tokens, stream.body) == (LONG, "")
    scene.await_zero()
    assert scene.demand() == 0


def evict_one_gateway_but_not_both(scene: Scene) -> None:
    def evict(pod: str) -> int:
        eviction = {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": pod}}
        try:
            scene.api.request("POST", f"/api/v1/namespaces/{scene.namespace}/pods/{pod}/eviction", eviction)
        except Refused as error:
            return error.status
        return HTTPStatus.CREATED

    first, second = scene.running_pods("gateway")
    with faults.no_new_pods(scene):
        scene.until(lambda: evict(first) == HTTPStatus.CREATED, within=READY_SECONDS, what="an eviction")
        scene.until(lambda: scene.ready_pods("gateway") == [second], within=READY_SECONDS, what="one gateway")
        assert evict(second) == HTTPStatus.TOO_MANY_REQUESTS
        scene.await_reach()

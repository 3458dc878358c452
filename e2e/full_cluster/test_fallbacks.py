"""While the GPU node is away, a remote model answers at both gateways. Then the model takes over."""

import json
import subprocess
import sys
from contextlib import ExitStack
from pathlib import Path

import pytest
from noctaya_api import names
from noctaya_kit import Object
from noctaya_scenarios.chat import Client
from noctaya_scenarios.lab import Lab
from noctaya_scenarios.manifests import STUB_IMAGE, server, service_spec
from noctaya_scenarios.rented import RentedPool
from noctaya_scenarios.scene import READY_SECONDS, Scene
from noctaya_scenarios.traffic import ANSWERED, WHOLE, Traffic

pytestmark = [pytest.mark.long, pytest.mark.release]

PROVIDER_KEY, CLIENT_KEY = "key-of-the-provider", "key-of-the-client"
ENOUGH = 20
"""New connections after which each of two gateways was asked, but for once in half a million times."""
TAKEOVER_SECONDS = 300
"""For the first Pod of a new node, on a machine that is busy with other scenarios."""
LONG = 12_000
"""The provider needs ten minutes for so many tokens, unless the scenario takes its delay away."""


def start_provider(scene: Scene, name: str = "provider", key: str = PROVIDER_KEY) -> Object:
    """Run a stub that insists on its key and on its model's name. Returns its entry in `remoteModels`."""
    deployment, service = server(name, scene.namespace, 8000, image=STUB_IMAGE)
    variables = {"STUB_FAMILY": "vllm", "STUB_MODEL": "org/large", "VLLM_API_KEY": key}
    (container,) = deployment["spec"]["template"]["spec"]["containers"]
    container["env"] = [{"name": variable, "value": value} for variable, value in variables.items()]
    scene.api.apply_all([deployment, service])
    scene.secret(name, key=key)
    url = f"http://{name}.{scene.namespace}.svc:8000/v1"
    return {"url": url, "model": "org/large", "keyRef": {"name": name, "key": "key"}}


def answerers(client: Client) -> set[str]:
    """Ask `chat` at every gateway, and return the models that answered."""
    found = set()
    for _ in range(ENOUGH):
        answer = client.ask(model="chat", within=60)
        assert answer.status == 200, answer
        assert answer.json()["model"] == answer.headers["x-noctaya-service"].partition("/")[2]
        found.add(answer.json()["model"])
    return found


def test_a_remote_model_answers_until_the_node_has_come(lab: Lab, scene: Scene) -> None:
    pool = RentedPool(lab.cluster, scene)
    scene.secret("clients", keys=CLIENT_KEY)
    gateway = {
        "replicas": 2,
        "drainTimeout": "5s",
        "authentication": {"secretRef": {"name": "clients", "key": "keys"}},
        "remoteModels": {"hosted": start_provider(scene)},
    }
    scene.apply(names.API_VERSION, names.LLMGATEWAY_KIND, "models", spec=gateway)
    scaling = {"activationTimeout": "5m", "scaleDownStabilization": "10m"}
    scene.create(**service_spec(pool.runtime(), scaling=scaling, endpoint={"fallback": "hosted"}))
    scene.await_condition("Fallback", "True", "FallbackConfigured")
    scene.until(lambda: len(scene.ready_pods("gateway", "")) == 2, within=READY_SECONDS, what="two gateways")
    gateways = [pod["metadata"]["name"] for pod in scene.pods("gateway", "", leaving=False)]
    scene.await_members({"chat", "hosted"})
    provider = scene.await_reach("provider", port=8000, path="/health")
    assert provider.ask(model="org/large").status == 401
    client = scene.await_reach("models").with_key(CLIENT_KEY)

    # The pool is empty, so a request that waited for `chat` would get no answer.
    assert answerers(client) == {"hosted"}

    def used_by_both() -> bool:
        """The Service may lead to the second gateway only seconds after that is ready."""
        counts = [scene.gateway_sample(pod, "fallback_requests_total", fallback="hosted") for pod in gateways]
        if not all(counts) and (found := answerers(client)) != {"hosted"}:
            pytest.fail(f"{found} answered")
        return all(counts)

    scene.until(used_by_both, within=READY_SECONDS, what="each gateway has used the fallback")
    begun = client.stream(model="chat", tokens=LONG, ignore_eos=True)
    begun.await_tokens()
    pool.announce_node("backend")

    own_url = scene.await_reach().with_key(CLIENT_KEY)
    with Traffic(own_url, model="chat", clients=1, streams=1, pause=1) as traffic, ExitStack() as later:
        # Otherwise the scenario would pass with requests that wait for a quick node.
        scene.until(
            lambda: {ANSWERED, WHOLE} <= {*traffic.outcomes}, within=60, what="answers without a node"
        )
        node = later.enter_context(pool.node())
        scene.until(lambda: answerers(client) == {"chat"}, within=TAKEOVER_SECONDS, what="answers of chat")
        assert [pod["spec"]["nodeName"] for pod in scene.pods("backend")] == [node]
        traffic.stop_and_check(at_least=10)
        assert begun.running, begun
        assert provider.post("/control", tokenDelay="0s").status == 200
        assert (begun.result(60).whole, begun.tokens) == (True, LONG), begun
        scene.await_phase("Ready")

    code, usage = lab.noctaya("usage", f"--namespace={scene.namespace}")
    tokens = {each["name"]: each["traffic"]["outputTokens"] for each in usage["services"]}
    assert (code, 0 < tokens["chat"] < LONG < tokens["hosted"]) == (0, True), usage
    logs = [scene.kubectl("logs", pod) for pod in gateways]
    objects = scene.kubectl("get", "llmgateways,llmservices,configmaps,events", "--output=json")
    assert not [text for text in (*logs, objects) if PROVIDER_KEY in text]


def test_no_request_fails_while_a_remote_model_changes(lab: Lab, scene: Scene, tmp_path: Path) -> None:
    """Each provider refuses the key of the other, so a key that went astray would fail a request."""
    keys = {"first": "key-of-the-first", "second": "key-of-the-second"}
    entries = {name: start_provider(scene, name, key) for name, key in keys.items()}
    (tmp_path / "keys.txt").write_text(CLIENT_KEY)

    def noctaya(*words: str) -> str:
        place = f"--namespace={scene.namespace}", f"--kubeconfig={lab.cluster.kubeconfig}"
        argv = [sys.executable, "-m", "noctaya_cli", *words, *place]
        return subprocess.check_output(argv, text=True, timeout=READY_SECONDS)

    def deploy(name: str, provider: str, *options: str) -> None:
        (tmp_path / "provider.key").write_text(keys[provider])
        entry = f"{{url: '{entries[provider]['url']}', model: org/large, keyFile: provider.key}}"
        text = f"keys: keys.txt\nmodels:\n  {name}: {entry}\naliases: {{gpt: {name}}}\n"
        (file := tmp_path / "models.yaml").write_text(text)
        noctaya("deploy", str(file), *options)

    def patch(name: str, **spec: object) -> None:
        scene.kubectl("patch", name, "--type=merge", f"--patch={json.dumps({'spec': spec})}")

    def gateways() -> set[str]:
        return {pod["metadata"]["name"] for pod in scene.pods("gateway", "")}

    def await_answers(model: str, *, of: str) -> None:
        def everywhere() -> bool:
            return all(client.ask(model=model).json().get("model") == of for _ in range(ENOUGH))

        scene.until(everywhere, within=READY_SECONDS, what=f"{of} answers for {model}")

    for name in keys:
        scene.await_reach(name, port=8000, path="/health")
    deploy("hosted", "first")
    patch("llmgateway/models", replicas=2)
    spec = service_spec(RentedPool(lab.cluster, scene).runtime(), endpoint={"fallback": "hosted"})
    service = scene.service(**spec)
    service["metadata"]["labels"] = {"gateway": "models"}
    scene.api.create(service)
    scene.await_condition("Fallback", "True", "FallbackConfigured")
    # A second replica changes the Pods' template, and so replaces the first.
    scene.kubectl("rollout", "status", "deployment/models-llmgateway")
    scene.until(lambda: len(gateways()) == 2, within=READY_SECONDS, what="two gateways")
    scene.await_members({"chat", "hosted"})
    client, first_pods = scene.await_reach("models").with_key(CLIENT_KEY), gateways()
    await_answers("chat", of="hosted")

    # The pool is empty, so a request for `chat` that missed its fallback would get no answer.
    with (
        Traffic(client, model="gpt", clients=1) as direct,
        Traffic(client, model="chat", clients=1) as waiting,
    ):
        deploy("hosted", "second")
        deploy("cloud", "second")
        patch("llmservice/chat", endpoint={"fallback": "cloud"})
        deploy("cloud", "second", "--prune")
        scene.kubectl("delete", "deployment/first", "service/first")
        await_answers("chat", of="cloud")
        assert gateways() == first_pods

        patch("llmgateway/models", remoteModels={"cloud": entries["second"]})
        scene.until(lambda: gateways().isdisjoint(first_pods), within=TAKEOVER_SECONDS, what="new gateways")
        scene.until(
            lambda: "models-remote-keys" not in scene.kubectl("get", "configmaps", "--output=json"),
            within=READY_SECONDS,
            what="the document with the new reference",
        )
        await_answers("chat", of="cloud")
        direct.stop_and_check(at_least=ENOUGH)
        waiting.stop_and_check(at_least=ENOUGH)
    assert "chat loses its fallback cloud" in noctaya("remove", "cloud")

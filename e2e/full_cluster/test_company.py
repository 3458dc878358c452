"""A company's cluster: six rules in one namespace, a restore from a backup, and no internet."""

import json
import time
from collections.abc import Iterator
from contextlib import ExitStack, closing, contextmanager
from pathlib import Path

import pytest
from noctaya_apiserver.world import condition_of
from noctaya_cluster.host.cluster import HostCluster
from noctaya_parts.registry import running_registry
from noctaya_scenarios.chat import CHAT
from noctaya_scenarios.company import LABEL, POLICIES, Rules, back_up, delete_namespace, restore
from noctaya_scenarios.delivery import assert_engine_has, model, prewarmed
from noctaya_scenarios.lab import Lab
from noctaya_scenarios.offline import GUIDES_MODEL, OfflineSite, printed
from noctaya_scenarios.scene import READY_SECONDS, WAKE_SECONDS, Scene
from noctaya_scenarios.turns import Turns
from noctaya_scenarios.visitor import QUESTION, Visitor, visiting

pytestmark = pytest.mark.long

LABELS = {LABEL: "4711"}
RESTRICTED = {"podSecurity": {"level": "restricted"}}
RESOURCES = {"cpu": "10m", "cpuLimit": "1", "memory": "1100Mi"}
"""More memory than a gateway has, so that a LimitRange can refuse the engine and replace no gateway."""


@pytest.mark.release
def test_a_sleeping_model_names_each_broken_rule_and_answers_after_a_restore(lab: Lab, scene: Scene) -> None:
    with (
        closing(Rules(scene, "noctaya.invalid")) as rules,
        visiting(lab, "client", **{"client-access": "true"}) as client,
    ):
        rules.enforce()
        scene.kubectl("apply", "-k", str(POLICIES))
        spec = prewarmed(client.scene, scene.runtime(spec=RESTRICTED), resources=RESOURCES)
        scene.create(**spec, commonMetadata={"labels": LABELS})
        scene.await_condition("Ready", "True", "ScaledToZero")
        assert_the_status_names_each_rule(scene, rules)

        delete_and_restore(scene, "chat")
        await_answer(scene, client, "chat", gateway="chat")
        assert_engine_has(scene, model(1024))
        with same_engines(scene, "chat", new_label="team"):
            scene.change(commonMetadata={"labels": {"team": "search"}})


def assert_the_status_names_each_rule(scene: Scene, rules: Rules) -> None:
    def await_refusal(reason: str, words: str) -> None:
        with timed(f"the status says {words!r}"):
            scene.await_status(
                lambda status: (
                    condition_of(status, "Degraded") == ("True", reason)
                    and condition_of(status, "Ready")[0] == "False"
                    and words in json.dumps(status["conditions"])
                )
            )

    scene.runtime()
    await_refusal("PodSecurityDenied", "restricted")
    scene.runtime(spec=RESTRICTED)
    for change, reason, words in (
        ({"quota": "128Mi"}, "QuotaExceeded", "team-quota"),
        ({"most": "1Gi"}, "AdmissionDenied", "maximum memory usage per Container"),
        ({"label": "department"}, "AdmissionDenied", "department"),
        ({"registry": "other.invalid"}, "AdmissionDenied", "other.invalid"),
    ):
        rules.enforce(**change)
        await_refusal(reason, words)
    rules.enforce()
    status = scene.await_condition("Ready", "True", "ScaledToZero")
    assert "lastActivation" not in status


@pytest.mark.release
@pytest.mark.alone
def test_the_bundle_and_the_guide_lead_to_two_replicas_under_all_rules(
    lab: Lab, scene: Scene, turns: Turns, tmp_path: Path
) -> None:
    if not isinstance(lab.cluster, HostCluster):
        pytest.skip("only the provider `host` pulls from a registry of this machine")
    with ExitStack() as stack:
        registry = stack.enter_context(running_registry(tmp_path, address=lab.cluster.outside))
        lab.cluster.trust_registry(registry)
        site = OfflineSite(tmp_path, lab.cluster.kubeconfig, registry)
        site.collect()
        site.carry_in()
        site.run(f"kubectl config set-context --current --namespace {scene.namespace}")
        rules = stack.enter_context(closing(Rules(scene, registry)))
        rules.enforce()

        stack.enter_context(turns.alone())
        stack.callback(reinstall, lab, registry)
        lab.release.uninstall()
        site.run(printed("helm install noctaya "))
        lab.await_operators()
        assert_deploy_names_each_rule(scene, site, rules)

        site.write_models(labels=LABELS)
        assert "NetworkPolicy" not in site.deploy()
        assert_two_replicas_answer(lab, scene, site)
        site.write_models(labels=LABELS | {"team": "search"})
        with same_engines(scene, GUIDES_MODEL, new_label="team"):
            site.deploy()

        delete_and_restore(scene, GUIDES_MODEL)
        assert_two_replicas_answer(lab, scene, site)
        assert f"unchanged: {GUIDES_MODEL}" in site.deploy()


def assert_deploy_names_each_rule(scene: Scene, site: OfflineSite, rules: Rules) -> None:
    def assert_named(words: str, options: str = "", *, code: int = 1) -> None:
        with timed(f"deploy says {words!r}"):
            assert words in site.deploy(options, code=code)
        scene.kubectl("delete", "llmservices,llmgateways", "--all")

    site.write_models(minReplicas=0)
    assert_named("NetworkPolicy deny-all", "--no-wait", code=0)
    site.run("kubectl apply -k examples/security/network-policies-egress")
    assert_named(LABEL)
    site.write_models(minReplicas=0, labels=LABELS)
    rules.enforce(quota="128Mi")
    assert_named("ResourceQuota team-quota")
    rules.enforce(most="128Mi")
    assert_named("LimitRange team-limits")
    rules.enforce(registry="other.invalid")
    assert_named("other.invalid")
    rules.enforce()


def assert_two_replicas_answer(lab: Lab, scene: Scene, site: OfflineSite) -> None:
    scene.until(
        lambda: len(scene.ready_pods("backend", GUIDES_MODEL)) == 2, within=READY_SECONDS, what="two replicas"
    )
    scene.await_condition("AutoscalingReady", "True", "ScaledObjectApplied", GUIDES_MODEL)
    with visiting(lab, "client", **{"client-access": "true"}) as client:
        await_answer(scene, client, GUIDES_MODEL, gateway="models")
    assert site.run(f"{printed('noctaya chat ')} 2>/dev/null").strip()


def await_answer(scene: Scene, client: Visitor, name: str, *, gateway: str) -> None:
    url = f"http://{gateway}.{scene.namespace}.svc{CHAT}"
    messages = [{"role": "user", "content": "Hello"}]
    question = json.dumps(json.loads(QUESTION) | {"model": name, "messages": messages})
    scene.until(lambda: client.fetch(url, question).startswith("200 "), within=WAKE_SECONDS, what="an answer")


def delete_and_restore(scene: Scene, name: str) -> None:
    backup = back_up(scene)
    assert {"LLMService", "HorizontalPodAutoscaler", "Pod"} <= {each["kind"] for each in backup}
    delete_namespace(scene)
    with timed("the restored service is ready"):
        restore(scene, backup)
        scene.await_status(lambda status: condition_of(status, "Ready")[0] == "True", name)


@contextmanager
def same_engines(scene: Scene, name: str, *, new_label: str) -> Iterator[None]:
    """Assert that the block's label reaches the engines' Deployment, and replaces none of its Pods."""

    def deployment(part: str) -> dict[str, dict[str, object]]:
        return dict(scene.await_object("apps/v1/deployments", name)[part])

    template, engines = deployment("spec")["template"], scene.running_pods("backend", name)
    yield
    scene.until(lambda: new_label in deployment("metadata")["labels"], within=READY_SECONDS, what="the label")
    assert deployment("spec")["template"] == template
    assert scene.running_pods("backend", name) == engines != []


def reinstall(lab: Lab, registry: str) -> None:
    """Leave the other scenarios no release and no runtime that needs the registry."""
    for runtime in json.loads(lab.kubectl("get", "inferenceruntimes", "--output=json"))["items"]:
        if runtime["spec"]["container"]["image"].startswith(registry):
            lab.kubectl("delete", "inferenceruntime", runtime["metadata"]["name"])
    lab.release.install(gateways=lab.gateways)
    lab.await_operators()


@contextmanager
def timed(what: str) -> Iterator[None]:
    start = time.monotonic()
    yield
    print(f"{what} after {time.monotonic() - start:.1f} s")

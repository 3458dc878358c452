"""`noctaya doctor` on API keys: engines that can be reached around them, and retained keys."""

from pathlib import Path
from typing import Any

import pytest
import yaml
from noctaya_api import names
from noctaya_cli.cluster.access import Cluster
from noctaya_cli.doctor.report import examine
from noctaya_cli.shipped import shipped
from noctaya_cli.views.finding import Finding, Level
from noctaya_cli.views.objects import Object

from . import objects
from .conftest import NOW
from .fake_api import FakeApi

POLICIES = "/apis/networking.k8s.io/v1/networkpolicies"
KEYS = {"secretRef": {"name": "keys", "key": "all"}}
GATEWAYS = {"podSelector": {"matchLabels": {names.LABEL_GATEWAY: "chat"}}}
ANYBODY: Object = {"namespaceSelector": {}}
UNISOLATED = (
    "models/chat: API keys can be bypassed: no NetworkPolicy isolates the engine, so any Pod can call it"
)


def engine(name: str = "chat", **pod: Any) -> Object:
    labels = {
        names.LABEL_MANAGED_BY: names.MANAGED_BY,
        names.LABEL_LLMSERVICE: name,
        names.LABEL_RUNTIME: "vllm",
    }
    container = {"name": "serving", "ports": [{"name": "http", "containerPort": 8000}]}
    template = {"metadata": {"labels": labels}, "spec": {"containers": [container], **pod}}
    return {
        "metadata": {"namespace": "models", "name": name, "labels": labels},
        "spec": {"template": template},
    }


def policy(*rules: Object, name: str = "other", namespace: str = "models", **spec: Any) -> Object:
    whole = {"podSelector": {}, "policyTypes": ["Ingress"], "ingress": list(rules)} | spec
    return {"metadata": {"namespace": namespace, "name": name}, "spec": whole}


ISOLATING = policy(
    {"from": [GATEWAYS]}, name="chat-backend", podSelector={"matchLabels": {names.LABEL_LLMSERVICE: "chat"}}
)


@pytest.fixture
def service(api: FakeApi) -> Object:
    """A service with keys in force, its engine, and no policy."""
    keyed = objects.llm_service(authentication=KEYS)
    api.collections[objects.ALL_SERVICES] = [keyed]
    api.collections[objects.DEPLOYMENTS].append(engine())
    api.collections[POLICIES] = []
    return keyed


def findings(cluster: Cluster) -> list[Finding]:
    return [finding for finding in examine(cluster, now=NOW) if finding.area == "keys"]


@pytest.mark.usefixtures("service")
@pytest.mark.parametrize(
    "irrelevant",
    [
        policy(namespace="elsewhere"),
        policy(policyTypes=["Egress"]),
        policy(podSelector={"matchLabels": {names.LABEL_LLMSERVICE: "code"}}),
        policy(
            podSelector={
                "matchExpressions": [{"key": names.LABEL_RUNTIME, "operator": "NotIn", "values": ["vllm"]}]
            }
        ),
    ],
)
def test_an_engine_that_no_policy_selects_is_a_warning_that_names_the_field(
    api: FakeApi, cluster: Cluster, irrelevant: Object
) -> None:
    api.collections[POLICIES] = [irrelevant]
    (found,) = findings(cluster)
    assert (found.level, found.what) == (Level.WARNING, UNISOLATED)
    assert found.remedy == "Set spec.endpoint.isolateEngine: true."


@pytest.mark.usefixtures("service")
@pytest.mark.parametrize(
    ("rule", "bypassed"),
    [
        ({}, True),
        ({"from": [{"podSelector": {}}]}, True),
        ({"from": [GATEWAYS, {"ipBlock": {"cidr": "10.0.0.0/8"}}]}, True),
        ({"from": [GATEWAYS | ANYBODY]}, True),
        (
            {
                "from": [
                    {
                        "podSelector": {
                            "matchExpressions": [{"key": names.LABEL_GATEWAY, "operator": "DoesNotExist"}]
                        }
                    }
                ]
            },
            True,
        ),
        ({"ports": [{"port": 8000}]}, True),
        ({"ports": [{"port": "http"}]}, True),
        ({"ports": [{"port": 7000, "endPort": 9000}]}, True),
        ({"ports": [{"protocol": "TCP"}]}, True),
        ({"ports": [{"port": 9400}, {"port": "metrics"}, {"port": 8000, "protocol": "UDP"}]}, False),
        (
            {
                "from": [
                    GATEWAYS
                    | {"namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": "models"}}}
                ]
            },
            False,
        ),
    ],
)
def test_a_second_policy_that_admits_others_is_named(
    api: FakeApi, cluster: Cluster, rule: Object, bypassed: bool
) -> None:
    api.collections[POLICIES] = [ISOLATING, policy(rule)]
    (found,) = findings(cluster)
    assert found.level is (Level.WARNING if bypassed else Level.GOOD)
    assert ("NetworkPolicy other admits more than the gateways" in found.what) is bypassed


@pytest.mark.usefixtures("service")
def test_the_example_policies_isolate_engines_until_monitoring_is_let_in(
    api: FakeApi, cluster: Cluster
) -> None:
    for example, level in (("network-policies", Level.GOOD), ("network-policies-monitoring", Level.WARNING)):
        for item in yaml.safe_load_all(
            Path(shipped(f"examples/security/{example}/policies.yaml")).read_text()
        ):
            item["metadata"]["namespace"] = "models"
            api.collections[POLICIES].append(item)
        (found,) = findings(cluster)
        assert found.level is level
    assert "NetworkPolicy noctaya-allow-monitoring-to-backend admits" in found.what


def test_an_engine_key_lessens_it_and_a_missing_policy_is_told_apart(
    service: Object, cluster: Cluster
) -> None:
    service["spec"]["endpoint"] = {"engineKeyRef": {"name": "engine"}, "isolateEngine": True}
    (found,) = findings(cluster)
    assert "bypassed" not in found.what
    assert "only the engine's own key protects it" in found.what
    assert "its policy is missing" in found.remedy


@pytest.mark.usefixtures("service")
def test_no_policy_protects_an_engine_on_the_hosts_network(api: FakeApi, cluster: Cluster) -> None:
    api.collections[POLICIES] = [ISOLATING]
    api.collections[objects.DEPLOYMENTS][-1] = engine(hostNetwork=True)
    (found,) = findings(cluster)
    assert "uses the host's network" in found.what


def test_members_of_a_gateway_with_keys_share_one_finding_and_public_ones_have_none(
    api: FakeApi, cluster: Cluster
) -> None:
    members = [objects.llm_service(f"m{number}", gateway="all-models") for number in range(8)]
    members[0]["spec"]["endpoint"] = {"public": True}
    gateway = objects.llm_gateway()
    gateway["spec"]["authentication"] = KEYS
    api.collections |= {objects.ALL_SERVICES: members, objects.ALL_GATEWAYS: [gateway], POLICIES: []}
    api.collections[objects.DEPLOYMENTS] += [engine(f"m{number}") for number in range(8)]
    (found,) = findings(cluster)
    assert found.what.startswith("models/m1, m2, m3, m4, m5 and 2 more: API keys can be bypassed")


def test_retained_keys_are_said_without_the_right_to_list_policies(
    api: FakeApi, service: Object, cluster: Cluster
) -> None:
    service["status"]["conditions"].append(
        objects.condition("Protected", "True", "RetainedKeys", "keys of LLMGateway old")
    )
    api.forbidden.add("/networkpolicies")
    retained, unknown = findings(cluster)
    assert retained.what == "models/chat runs on keys retained from an LLMGateway: keys of LLMGateway old"
    assert "spec.endpoint.public" in retained.remedy
    assert (retained.level, unknown.level) == (Level.WARNING, Level.UNKNOWN)


def test_without_keys_no_policy_is_read(api: FakeApi, cluster: Cluster) -> None:
    assert findings(cluster) == []
    assert ("GET", POLICIES) not in api.seen


@pytest.mark.usefixtures("service")
@pytest.mark.parametrize("is_ours", [True, False])
def test_the_operators_rule_for_monitoring_is_named_and_is_no_warning(
    api: FakeApi, cluster: Cluster, is_ours: bool
) -> None:
    monitoring = {"namespaceSelector": {"matchLabels": {names.LABEL_MONITORING_ACCESS: "true"}}}
    stored = policy({"from": [GATEWAYS]}, {"from": [monitoring]})
    stored["metadata"]["labels"] = {names.LABEL_MANAGED_BY: names.MANAGED_BY if is_ours else "Helm"}
    api.collections[POLICIES] = [stored]
    (found,) = findings(cluster)
    assert found.level is (Level.GOOD if is_ours else Level.WARNING)
    assert (names.LABEL_MONITORING_ACCESS in found.what) is is_ours

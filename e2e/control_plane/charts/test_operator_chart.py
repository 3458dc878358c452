"""The operator's chart: rights, flags, CRDs, what is there only when asked for."""

from __future__ import annotations

import json
from functools import cache
from importlib.metadata import version
from typing import Any

import pytest
import yaml
from noctaya_api.quantity import parse_quantity
from noctaya_charts.generated import CHARTS, NAMES
from noctaya_core.cluster.operator_rights import (
    CLUSTER_SCOPED,
    DEMAND_SECRETS,
    KEPT_IMAGES,
    LEADER_ELECTION,
    NAMESPACED,
)
from noctaya_helm.helm import Helm, Object
from noctaya_helm.shapes import SHAPES
from noctaya_kit import load_objects
from noctaya_operator.defaults import Images
from noctaya_operator.render.frontend import ACCELERATOR_NODE_LABELS
from noctaya_operator.settings import OFF, load_settings

CHART = CHARTS / "operator"
FULL_NAME = "noctaya"
ONE_GATEWAY = tuple(rule for rule in NAMESPACED if rule != DEMAND_SECRETS)


@cache
def _render_once(helm: Helm, values: str, release: str) -> list[Object]:
    return helm.template(CHART, json.loads(values), release=release)


def render(
    helm: Helm, values: dict[str, Any] | None = None, *, release: str = "noctaya"
) -> dict[tuple[str, str, str], Object]:
    """Return the chart's objects by kind, namespace and name. Tests share them, and must not change them."""
    objects = _render_once(helm, json.dumps(values or {}), release)
    return {(o["kind"], o["metadata"].get("namespace", ""), o["metadata"]["name"]): o for o in objects}


def rules(*groups: Any) -> list[Any]:
    return [rule.manifest() for group in groups for rule in group]


def deployment(helm: Helm, values: dict[str, Any] | None = None) -> Object:
    values = {"crds": {"install": False}, **(values or {})}  # the CRDs are half of a rendering's time
    return render(helm, values)["Deployment", "noctaya-system", f"{FULL_NAME}-controller-manager"]


def container(helm: Helm, values: dict[str, Any] | None = None) -> Object:
    (found,) = deployment(helm, values)["spec"]["template"]["spec"]["containers"]
    return dict(found)


def test_the_operator_has_exactly_the_rights_its_tests_hold_its_requests_against(helm: Helm) -> None:
    found = render(helm)
    role = found["ClusterRole", "", f"{FULL_NAME}-manager-role"]
    assert role["rules"] == rules(CLUSTER_SCOPED, ONE_GATEWAY)
    assert [rule["verbs"] for rule in role["rules"] if "secrets" in rule["resources"]] == [["create"]]
    several = render(helm, {"gateway": {"replicas": 2}})["ClusterRole", "", f"{FULL_NAME}-manager-role"]
    assert several["rules"] == rules(CLUSTER_SCOPED, NAMESPACED)
    lease = found["Role", "noctaya-system", f"{FULL_NAME}-leader-election"]
    assert lease["rules"] == rules(LEADER_ELECTION)
    assert found["Role", "noctaya-system", f"{FULL_NAME}-kept-images"]["rules"] == rules(KEPT_IMAGES)
    account = {
        "kind": "ServiceAccount",
        "name": f"{FULL_NAME}-controller-manager",
        "namespace": "noctaya-system",
    }
    for kind, namespace, name in (
        ("ClusterRoleBinding", "", f"{FULL_NAME}-manager-rolebinding"),
        ("RoleBinding", "noctaya-system", f"{FULL_NAME}-leader-election"),
        ("RoleBinding", "noctaya-system", f"{FULL_NAME}-kept-images"),
    ):
        assert found[kind, namespace, name]["subjects"] == [account]
    assert ("ServiceAccount", "noctaya-system", account["name"]) in found


@pytest.mark.parametrize("namespaces", [[], ["team"]])
def test_the_right_to_read_logs_can_be_withheld(helm: Helm, namespaces: list[str]) -> None:
    for granted in (True, False):
        found = render(helm, {"rbac": {"engineLogs": granted}, "namespaces": namespaces})
        assert ("pods/log" in str([each.get("rules") for each in found.values()])) is granted


def test_the_right_to_create_pods_can_be_withheld(helm: Helm) -> None:
    role = render(helm, {"rbac": {"podDryRuns": False}})["ClusterRole", "", f"{FULL_NAME}-manager-role"]
    assert not any("pods" in rule["resources"] and "create" in rule["verbs"] for rule in role["rules"])


def test_with_namespaces_it_has_rights_in_those_only(helm: Helm) -> None:
    found = render(helm, {"namespaces": ["a", "b", "a"]})
    assert found["ClusterRole", "", f"{FULL_NAME}-manager-role"]["rules"] == rules(CLUSTER_SCOPED)
    for namespace in ("a", "b"):
        role = found["Role", namespace, f"{FULL_NAME}-manager-role"]
        assert role["rules"] == rules(ONE_GATEWAY)
        binding = found["RoleBinding", namespace, f"{FULL_NAME}-manager-rolebinding"]
        assert binding["roleRef"] == {
            "apiGroup": "rbac.authorization.k8s.io",
            "kind": "Role",
            "name": role["metadata"]["name"],
        }
        assert binding["subjects"][0]["namespace"] == "noctaya-system"
    assert "--namespaces=a,b" in container(helm, {"namespaces": ["a", "b", "a"]})["args"]


def test_without_leader_election_there_is_no_right_to_leases_and_never_a_second_operator(helm: Helm) -> None:
    alone = {"operator": {"replicas": 1, "leaderElect": False}}
    found = render(helm, alone)
    kinds = {"Role", "RoleBinding", "PodDisruptionBudget"}
    assert {name for kind, _, name in found if kind in kinds} == {f"{FULL_NAME}-kept-images"}
    assert deployment(helm, alone)["spec"]["strategy"] == {"type": "Recreate"}
    assert "topologySpreadConstraints" not in deployment(helm, alone)["spec"]["template"]["spec"]


@pytest.mark.parametrize("shape", SHAPES["operator"])
def test_the_operator_takes_every_flag_it_is_given(
    helm: Helm, shape: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    for name in ("NOCTAYA_NAMESPACES", "NOCTAYA_WORKERS"):
        monkeypatch.delenv(name, raising=False)
    settings = load_settings(container(helm, SHAPES["operator"][shape])["args"])
    assert settings.leader_elect is (shape != "one")
    assert (settings.metrics_bind_address == OFF) is (shape == "one")
    assert settings.namespaces == (("default", "kube-public") if shape == "restricted" else ())
    assert settings.gateway_replicas == (3 if shape == "several gateways" else 1)


@pytest.mark.parametrize(
    ("values", "images"),
    [
        (
            {},
            {
                "operator": "noctaya.invalid/noctaya/noctaya:0.13.0",
                "gateway": "noctaya.invalid/noctaya/noctaya-gateway:0.13.0",
                "aggregate-scaler": "noctaya.invalid/noctaya/noctaya-aggregate-scaler:0.13.0",
                "prewarm": "noctaya.invalid/noctaya/noctaya-prewarm-agent:0.13.0",
                "oras": "ghcr.io/oras-project/oras:v1.3.0",
            },
        ),
        (
            {
                "image": {
                    "registry": "r.example.com:5000/team/",
                    "tag": "9",
                    "gateway": "gw@sha256:1",
                    "oras": "oras",
                }
            },
            {
                "operator": "r.example.com:5000/team/noctaya:9",
                "gateway": "r.example.com:5000/team/gw@sha256:1",
                "oras": "r.example.com:5000/team/oras:9",
            },
        ),
        (
            {"image": {"registry": ""}, "global": {"imageRegistry": "mirror:5000/"}},
            {
                "operator": "mirror:5000/noctaya:0.13.0",
                "oras": "mirror:5000/oras-project/oras:v1.3.0",
            },
        ),
        (
            {"global": {"imageRegistry": "mirror.example.com/cache"}},
            {
                "operator": "mirror.example.com/cache/noctaya/noctaya:0.13.0",
                "gateway": "mirror.example.com/cache/noctaya/noctaya-gateway:0.13.0",
                "oras": "mirror.example.com/cache/oras-project/oras:v1.3.0",
            },
        ),
    ],
)
def test_images_are_registry_name_and_tag_unless_they_say_otherwise(
    helm: Helm, values: dict[str, Any], images: dict[str, str]
) -> None:
    found = container(helm, values)
    flags = dict(arg.removeprefix("--").split("=", 1) for arg in found["args"])
    given = {
        "operator": found["image"],
        **{name: flags.get(f"{name}-image") for name in images if name != "operator"},
    }
    assert {name: given[name] for name in images} == images


def test_pull_secrets_for_all_images_go_to_the_operator_and_through_it_to_services(helm: Helm) -> None:
    values: Object = {"global": {"imagePullSecrets": ["a", {"name": "b"}, "a"]}, "imagePullSecrets": ["own"]}
    pod = deployment(helm, values)["spec"]["template"]["spec"]
    assert pod["imagePullSecrets"] == [{"name": "a"}, {"name": "b"}, {"name": "own"}]
    assert load_settings(container(helm, values)["args"]).defaults().pull_secrets == ("a", "b")
    assert not [arg for arg in container(helm)["args"] if "pull-secrets" in arg]


def test_the_crds_are_those_that_are_generated_and_survive_the_release(helm: Helm) -> None:
    rendered = {
        o["metadata"]["name"]: o for key, o in render(helm).items() if key[0] == "CustomResourceDefinition"
    }
    files = sorted((CHART / "files" / "crds").glob("*.yaml"))
    generated = {crd["metadata"]["name"]: crd for crd in load_objects(*files)}
    assert rendered.keys() == generated.keys()
    assert generated
    for name, crd in generated.items():
        assert rendered[name]["spec"] == crd["spec"]
        annotations = rendered[name]["metadata"]["annotations"]
        assert annotations["helm.sh/resource-policy"] == "keep"
        assert annotations.items() >= crd["metadata"]["annotations"].items()
    without = render(helm, {"crds": {"install": False}})
    assert not [key for key in without if key[0] == "CustomResourceDefinition"]


def test_nothing_says_keep_that_annotations_of_the_user_could_overrule(helm: Helm) -> None:
    found = render(helm, {"crds": {"annotations": {"helm.sh/resource-policy": "delete"}}})
    crds = [each for key, each in found.items() if key[0] == "CustomResourceDefinition"]
    assert {each["metadata"]["annotations"]["helm.sh/resource-policy"] for each in crds} == {"keep"}


def test_users_get_llmservices_with_kubernetes_own_roles_and_runtimes_for_reading_only(helm: Helm) -> None:
    found = render(helm)
    prefix = "rbac.authorization.k8s.io/aggregate-to-"
    into = {
        name.removeprefix(f"{FULL_NAME}-"): {
            label.removeprefix(prefix) for label in each["metadata"]["labels"] if label.startswith(prefix)
        }
        for (kind, _, name), each in found.items()
        if kind == "ClusterRole" and not name.endswith("manager-role")
    }
    assert into == {
        "llmservice-admin-role": {"admin"},
        "llmservice-editor-role": {"admin", "edit"},
        "llmservice-viewer-role": {"admin", "edit", "view"},
        "llmgateway-admin-role": {"admin"},
        "llmgateway-editor-role": {"admin", "edit"},
        "llmgateway-viewer-role": {"admin", "edit", "view"},
        "inferenceruntime-admin-role": set(),
        "inferenceruntime-editor-role": set(),
        "inferenceruntime-viewer-role": {"admin", "edit", "view"},
    }
    admin, editor, viewer = (
        found["ClusterRole", "", f"{FULL_NAME}-llmservice-{role}-role"]["rules"]
        for role in ("admin", "editor", "viewer")
    )
    status = {"apiGroups": ["serving.noctaya.io"], "resources": ["llmservices/status"], "verbs": ["get"]}
    assert [rules[1] for rules in (admin, editor, viewer)] == [status] * 3
    assert admin[0]["verbs"] == ["*"]
    assert set(editor[0]["verbs"]) == {"create", "delete", "get", "list", "patch", "update", "watch"}
    assert set(viewer[0]["verbs"]) == {"get", "list", "watch"}
    alone = render(helm, {"rbac": {"userRoles": {"aggregate": False}}})
    assert prefix not in str(alone)


@pytest.mark.parametrize(
    ("release", "values", "name"),
    [
        ("noctaya", {}, "noctaya"),
        ("my-noctaya", {}, "my-noctaya"),
        ("prod", {}, "prod-noctaya"),
        ("prod", {"nameOverride": "llm"}, "prod-llm"),
        ("prod", {"fullnameOverride": "whole"}, "whole"),
    ],
)
def test_names_begin_with_release_and_chart(
    helm: Helm, release: str, values: dict[str, Any], name: str
) -> None:
    found = render(helm, values, release=release)
    assert ("Deployment", "noctaya-system", f"{name}-controller-manager") in found
    assert ("ClusterRole", "", f"{name}-manager-role") in found
    assert ("ClusterRole", "", f"{name}-llmservice-editor-role") in found
    assert ("Role", "noctaya-system", f"{name}-leader-election") in found


def test_the_preference_against_accelerators_yields_only_to_a_users_node_preferences(helm: Helm) -> None:
    def affinity(given: Object) -> Any:
        return deployment(helm, {"operator": {"affinity": given}})["spec"]["template"]["spec"]["affinity"]

    preferred = "preferredDuringSchedulingIgnoredDuringExecution"
    terms = [{"matchExpressions": [{"key": "pool", "operator": "Exists"}]}]
    required = {"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": terms}}
    merged = affinity({"nodeAffinity": required})["nodeAffinity"]
    (term,) = merged.pop(preferred)
    assert tuple(each["key"] for each in term["preference"]["matchExpressions"]) == ACCELERATOR_NODE_LABELS
    assert merged == required
    assert affinity({"nodeAffinity": {preferred: []}}) == {"nodeAffinity": {preferred: []}}


@pytest.mark.parametrize(
    ("key", "count"), [("topology.kubernetes.io/zone", 3), ("kubernetes.io/hostname", 1)]
)
def test_only_a_users_spread_over_nodes_replaces_ours(helm: Helm, key: str, count: int) -> None:
    given = {"maxSkew": 1, "topologyKey": key, "whenUnsatisfiable": "ScheduleAnyway"}
    pod = deployment(helm, {"operator": {"topologySpreadConstraints": [given]}})["spec"]["template"]["spec"]
    assert len(pod["topologySpreadConstraints"]) == count


def test_several_operators_prefer_different_nodes_and_one_of_them_stays(helm: Helm) -> None:
    pod = deployment(helm)["spec"]["template"]["spec"]
    spread, weaken = pod["topologySpreadConstraints"]
    assert (spread["maxSkew"], weaken["maxSkew"]) == (1, 2)
    assert weaken["labelSelector"] != spread["labelSelector"]
    assert spread["labelSelector"] == deployment(helm)["spec"]["selector"]
    budget = render(helm)["PodDisruptionBudget", "noctaya-system", f"{FULL_NAME}-controller-manager"]
    assert budget["spec"]["minAvailable"] == 1
    assert budget["spec"]["unhealthyPodEvictionPolicy"] == "AlwaysAllow", "a broken one blocks no drain"


def test_traces_are_switched_on_by_their_endpoint_alone(helm: Helm) -> None:
    assert "env" not in container(helm, {"tracing": {"samplingRatio": 0.5}})
    env = {
        entry["name"]: entry["value"] for entry in container(helm, SHAPES["operator"]["everything"])["env"]
    }
    assert env == {
        "OTEL_EXPORTER_OTLP_ENDPOINT": "http://collector.observability:4318",
        "OTEL_RESOURCE_ATTRIBUTES": "deployment.environment=test",
        "OTEL_TRACES_SAMPLER": "parentbased_traceidratio",
        "OTEL_TRACES_SAMPLER_ARG": "0.25",
        "NOCTAYA_TRACES_HEADERS_FILE": "/var/run/noctaya/traces/headers",
        "LANG": "C",
    }


def test_headers_for_the_collector_are_a_secret_s_and_handed_on_by_its_name(helm: Helm) -> None:
    alone: Object = {"tracing": {"headersSecret": "collector"}}
    assert "volumes" not in deployment(helm, alone)["spec"]["template"]["spec"]
    assert "--traces-headers-secret=collector" not in container(helm, alone)["args"]
    traced: Object = {"tracing": {"endpoint": "http://collector:4318", "headersSecret": "collector"}}
    pod = deployment(helm, traced)["spec"]["template"]["spec"]
    (volume,) = pod["volumes"]
    assert volume["secret"]["secretName"] == "collector"
    assert volume["secret"]["optional"] is True
    assert [item["path"] for item in volume["secret"]["items"]] == ["headers", "ca.crt"]
    assert pod["securityContext"]["fsGroup"] == 65532, "who reads it is no root"
    (mount,) = container(helm, traced)["volumeMounts"]
    settings = load_settings(container(helm, traced)["args"])
    environ = {each["name"]: each["value"] for each in container(helm, traced)["env"]}
    assert settings.defaults(environ).traces_headers_secret == "collector"
    assert environ["NOCTAYA_TRACES_HEADERS_FILE"] == f"{mount['mountPath']}/headers"


def test_the_charts_have_the_version_of_what_they_install() -> None:
    for name in NAMES:
        chart = yaml.safe_load((CHARTS / name / "Chart.yaml").read_text())
        assert chart["version"] == chart["appVersion"] == version("noctaya-operator"), name


def test_the_images_are_the_operator_s_own_defaults(helm: Helm) -> None:
    settings = load_settings(container(helm)["args"])
    assert settings.defaults().images == Images()


def test_the_cpu_limit_leaves_the_event_loop_a_whole_core(helm: Helm) -> None:
    assert parse_quantity(container(helm)["resources"]["limits"]["cpu"]) >= 1


def test_pod_templates_reach_the_operator_as_written(helm: Helm) -> None:
    templates = {
        pod: {"metadata": {"annotations": {pod: '$(HOME) $$ \\$ "ü": #\n'}}, "spec": {"priority": 2_000_000}}
        for pod in ("gateway", "scaler", "prewarm")
    }
    args = container(helm, {"podTemplates": {"allow": "all", **templates}})["args"]
    assert "$" not in "".join(args), "the kubelet would expand it"
    found = load_settings(args).defaults().pod_templates
    assert found.allow == "all"
    assert {pod: getattr(found, pod)[0].template for pod in templates} == templates
    assert load_settings(container(helm)["args"]).allow_pod_templates == "runtimes"


@pytest.mark.parametrize("keys", [["*"], [], ["team", "example.com/*"]])
def test_the_allowed_metadata_keys_reach_the_operator(helm: Helm, keys: list[str]) -> None:
    args = container(helm, {"commonMetadata": {"allowedKeys": keys}})["args"]
    assert load_settings(args).defaults().allowed_metadata_keys == tuple(keys)

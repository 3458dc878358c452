"""The Pods that we render, before the rules of Karpenter's providers and of GKE Autopilot.

The rules were read in the providers' NodeClaim CRDs and in Autopilot's refusals. No cloud has confirmed them.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import replace
from typing import Any

import pytest
from noctaya_api.v1alpha1 import InferenceRuntime, LLMService
from noctaya_apiserver.control_plane import FILES
from noctaya_apiserver.noctaya import REPOSITORY
from noctaya_cli.nodes.autoscaling import lasting_selector
from noctaya_helm.helm import Helm
from noctaya_kit import ApiClient, Object, Refused, load_objects, until
from noctaya_kit.kubernetes import plural_of
from noctaya_operator.decide.download_site import choose_site
from noctaya_operator.defaults import Defaults
from noctaya_operator.facts.engine_nodes import needs_site
from noctaya_operator.plan.prewarm import NO_PRECEDENT
from noctaya_operator.plan.service import ServicePlan, plan_service
from noctaya_operator.render import render_all
from noctaya_operator.render.kept_image import render_daemon_set, render_pull_job
from noctaya_parts import ensure

pytestmark = pytest.mark.slow

GPU = "nvidia.com/gpu"
L4 = {"cloud.google.com/gke-accelerator": "nvidia-l4"}
SOURCES = ("hf://org/model", f"oci://registry/model@sha256:{'0' * 64}")
RESERVED_DOMAINS = {
    "karpenter.sh": {"nodepool", "capacity-type"},
    "karpenter.k8s.aws": {"instance-family", "instance-gpu-name"},
    "eks.amazonaws.com": {"instance-family", "instance-gpu-name"},
    "karpenter.azure.com": {"sku-name", "sku-gpu-name"},
    "kubernetes.azure.com": {"mode", "cluster"},
    "kubernetes.io": {"os", "arch"},
    "k8s.io": set(),
}
"""A NodeClaim takes only listed labels of a domain that ends like this. These are some of them."""
OPEN_DOMAINS = ("node.kubernetes.io", "topology.kubernetes.io")
AZURES_OWN = {"accelerator", "agentpool", "storageprofile", "storagetier"}


def is_claimable(label: str) -> bool:
    """Tell whether the NodeClaims of AWS, EKS Auto Mode and Azure all take a requirement on a label."""
    domain, _, name = label.partition("/")
    reserved = (names for end, names in RESERVED_DOMAINS.items() if domain.endswith(end))
    return label not in AZURES_OWN and (
        domain.endswith(OPEN_DOMAINS) or all(name in each for each in reserved)
    )


def claimed_labels(pod: Object) -> Iterator[str]:
    """List the labels that Karpenter may copy from a Pod into a NodeClaim.

    It tries one preference after the other as a requirement. If no NodePool knows a label, it copies a demand
    that the label be absent, and drops a preference that it be present. It removes the host name.
    """
    yield from pod.get("nodeSelector", ())
    affinity = pod.get("affinity", {})
    nodes = affinity.get("nodeAffinity", {})
    for term in nodes.get("requiredDuringSchedulingIgnoredDuringExecution", {}).get("nodeSelectorTerms", ()):
        yield from (each["key"] for each in term.get("matchExpressions", ()))
    for term in nodes.get("preferredDuringSchedulingIgnoredDuringExecution", ()):
        expressions = term["preference"]["matchExpressions"]
        yield from (each["key"] for each in expressions if each["operator"] in {"NotIn", "DoesNotExist"})
    beside = affinity.get("podAffinity", {}).get("requiredDuringSchedulingIgnoredDuringExecution", ())
    keys = {each["topologyKey"] for each in (*beside, *pod.get("topologySpreadConstraints", ()))}
    yield from keys - {"kubernetes.io/hostname"}


def node(name: str, labels: dict[str, str], *, gpus: int) -> Object:
    status = {"allocatable": {GPU: gpus, "memory": 2**40, "cpu": 2**40}}
    return {"metadata": {"name": name, "labels": labels}, "spec": {}, "status": status}


def planned(
    nodes: list[Object], *, selector: dict[str, str] | None = L4, uri: str = SOURCES[0], **spec: Any
) -> ServicePlan:
    """Plan a service on these nodes. Without a `selector` it runs on CPUs."""
    args = ["{{ .Model.Path }}", "--gpu-memory-utilization=0.8"]
    container = {"image": "vllm/vllm-openai:v0.35.0", "args": args, "port": {}}
    runtime: Object = {"vendor": "cpu", "family": "vllm", "container": container}
    if selector is not None:
        tolerations = [{"key": GPU, "operator": "Exists"}]
        accelerator: Object = {"resourceName": GPU, "nodeSelector": selector, "tolerations": tolerations}
        accelerator |= {"sharing": {"timeSliced": True}} if "scaling" in spec else {}  # for standby
        runtime |= {"vendor": "nvidia", "accelerator": accelerator}
    defaults = {"cache": {"prewarm": True}, "resources": {"memory": "8Gi"}}
    spec = {"model": {"source": {"uri": uri}}, "runtime": {"name": "engine"}} | defaults | spec
    metadata = {"name": "chat", "namespace": "team", "uid": "uid-of-chat", "generation": 1}
    plan = plan_service(
        LLMService.model_validate({"metadata": metadata, "spec": spec}),
        runtimes=[InferenceRuntime.model_validate({"metadata": {"name": "engine"}, "spec": runtime})],
        defaults=Defaults(gateway_replicas=2),
        precedent=NO_PRECEDENT,
    )
    return replace(plan, download_site=choose_site(plan, nodes, ())) if needs_site(plan) else plan


def objects_of(plan: ServicePlan) -> list[Object]:
    return [each.object for each in render_all(plan, demand_token="t" * 43)]


def templates(objects: Iterable[Object]) -> dict[str, Object]:
    workloads = (obj for obj in objects if obj.get("kind") in {"Deployment", "Job", "DaemonSet"})
    return {obj["metadata"]["name"]: obj["spec"]["template"] for obj in workloads}


@pytest.fixture(scope="module")
def charts(tmp_path_factory: pytest.TempPathFactory) -> list[Object]:
    """Render each chart with the values of its own trials, and the operator with two replicas."""
    helm = Helm(program=ensure("helm")["helm"], home=tmp_path_factory.mktemp("helm"))
    objects = helm.template(REPOSITORY / "charts/operator", {"operator": {"replicas": 2}})
    for values in sorted(REPOSITORY.glob("charts/*/ci/*.yaml")):
        objects += helm.template(values.parents[1], release=values.stem, flags=(f"--values={values}",))
    return objects


def test_karpenter_can_claim_a_node_for_each_pod(charts: list[Object]) -> None:
    """DaemonSets and the image pull are left out, because Karpenter claims no node for them."""
    karpenters = node("one", {"karpenter.sh/nodepool": "l4", "node.kubernetes.io/instance-type": "a"}, gpus=1)
    groups = [
        charts,
        objects_of(planned([karpenters], selector={})),
        objects_of(replace(planned([], selector={}), download_site=None)),
        *(load_objects(file) for file in REPOSITORY.glob("services/operator/tests/render/golden/*/*.yaml")),
    ]
    pods = [template["spec"] for objects in groups for template in templates(objects).values()]
    labels = {label for pod in pods for label in claimed_labels(pod)}
    assert labels >= {"nvidia.com/gpu.present", "node.kubernetes.io/instance-type", "kubernetes.io/os"}
    assert {label for label in labels if not is_claimable(label)} == set()


def test_karpenter_can_claim_a_node_for_the_examples() -> None:
    """No provider rents out Ascend's cards, whose nodes have the label `accelerator`."""
    runtimes = [obj["spec"] for obj in load_objects(*REPOSITORY.glob("examples/**/runtime.yaml"))]
    accelerators = [spec.get("accelerator", {}) for spec in runtimes if spec["vendor"] != "ascend"]
    labels = {label for each in accelerators for label in each.get("nodeSelector", ())}
    assert labels
    assert all(map(is_claimable, labels))


@pytest.mark.parametrize(
    "label",
    [
        "karpenter.k8s.aws/instance-family",
        "eks.amazonaws.com/instance-family",
        "karpenter.azure.com/sku-gpu-name",
        "node.kubernetes.io/instance-type",
    ],
)
def test_karpenter_can_claim_the_node_that_deploy_selects(label: str) -> None:
    labels = dict.fromkeys(
        (label, "karpenter.sh/nodepool", "kubernetes.azure.com/agentpool", *AZURES_OWN), "a"
    )
    assert label in lasting_selector(labels)
    assert all(map(is_claimable, lasting_selector(labels)))


def refusals(api: ApiClient, objects: Iterable[Object]) -> dict[str, str]:
    """Name the workloads whose Pods Autopilot refuses, each with the first rule that it breaks."""
    found = {}
    for name, template in templates(objects).items():
        pod = template | {"metadata": template["metadata"] | {"name": "trial"}}
        try:
            api.request("POST", "/api/v1/namespaces/autopilot/pods", pod, dryRun="All")
        except Refused as error:
            found[name] = error.message.rpartition("denied request: ")[2]
    return found


@pytest.fixture(scope="module")
def autopilot(api: ApiClient) -> ApiClient:
    """Apply Autopilot's rules to one namespace."""
    *rules, namespace = load_objects(FILES / "autopilot.yaml")
    for rule in rules:
        api.request("POST", f"/apis/{rule['apiVersion']}/{plural_of(rule['kind'])}", rule)
    api.apply(namespace)
    pull = render_pull_job(planned([]), "node")
    until(lambda: refusals(api, [pull]), what="the policy takes effect")
    return api


NO_GPU_NODE = [node("gk3-cpu", {}, gpus=0)]
A_GPU_NODE = [*NO_GPU_NODE, node("gk3-gpu", L4, gpus=1)]


def test_autopilot_admits_the_charts(autopilot: ApiClient, charts: list[Object]) -> None:
    assert refusals(autopilot, charts) == {}


@pytest.mark.parametrize("nodes", [NO_GPU_NODE, A_GPU_NODE], ids=["no GPU node", "a GPU node"])
@pytest.mark.parametrize("strategy", ["NodeLocalPVC", "PerReplica"])
@pytest.mark.parametrize("uri", SOURCES, ids=["hub", "artifact"])
@pytest.mark.release(but_every=3)
def test_autopilot_admits_a_service(
    autopilot: ApiClient, nodes: list[Object], strategy: str, uri: str
) -> None:
    objects = objects_of(planned(nodes, uri=uri, cache={"prewarm": True, "strategy": strategy}))
    assert templates(objects).keys() == {"chat", "chat-prewarm", "chat-gateway", "chat-scaler"}
    assert refusals(autopilot, objects) == {}


def test_autopilot_admits_a_service_on_cpus(autopilot: ApiClient) -> None:
    assert refusals(autopilot, objects_of(planned(A_GPU_NODE, selector=None))) == {}


@pytest.mark.parametrize(
    ("given", "workload", "rule"),
    [
        ({"selector": {}}, "chat", "GPU without its type"),
        ({"selector": L4 | {"cloud.google.com/gke-nodepool": "a"}}, "chat", "node label"),
        ({"scaling": {"standby": "8h"}}, "chat", "host path"),
        ({"cache": {"strategy": "HostPath"}}, "chat", "host path"),
        (
            {"cache": {"strategy": "SharedPVC", "prewarm": True}},
            "chat-prewarm",
            "GPU toleration without a GPU",
        ),
        (
            {"selector": None, "cache": {"strategy": "PerReplica", "size": "11Gi"}},
            "chat",
            "more than 10Gi of disk without a GPU",
        ),
    ],
)
def test_autopilot_refuses_what_deploy_warns_of(
    autopilot: ApiClient, given: Object, workload: str, rule: str
) -> None:
    assert refusals(autopilot, objects_of(planned(A_GPU_NODE, **given)))[workload] == rule


def test_autopilot_refuses_the_pods_that_only_bring_the_image(autopilot: ApiClient) -> None:
    plan = planned(A_GPU_NODE)
    found = refusals(autopilot, [render_daemon_set(plan), render_pull_job(plan, "gk3-gpu")])
    assert list(found.values()) == ["GPU toleration without a GPU"] * 2

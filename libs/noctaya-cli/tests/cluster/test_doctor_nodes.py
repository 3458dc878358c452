"""What `noctaya doctor` says of accelerator nodes."""

import json
from typing import Any

import pytest
import yaml
from noctaya_api import names
from noctaya_cli.cluster.access import Cluster
from noctaya_cli.doctor.node_checks import check_nodes

from . import objects
from .conftest import NOW
from .fake_api import FakeApi, Object
from .test_doctor_devices import said as examined
from .test_doctor_devices import use
from .test_next_sleep import activity_path

NODES, PODS = "/api/v1/nodes", "/api/v1/pods"
POOLS, BUDGETS = "/apis/karpenter.sh/v1/nodepools", "/apis/policy/v1/poddisruptionbudgets"
STATUS = "/api/v1/namespaces/kube-system/configmaps/cluster-autoscaler-status"
NAME, GPU, PRODUCT = "gke-prod-l4-1a2b3c4d-x7k2", "nvidia.com/gpu", "nvidia.com/gpu.product"
GKE_GROUP = "https://www.googleapis.com/compute/v1/projects/p/zones/z/instanceGroups/gke-prod-l4-1a2b3c4d-grp"
KEEP, EVICT = "karpenter.sh/do-not-disrupt", "cluster-autoscaler.kubernetes.io/safe-to-evict"
OURS = {names.LABEL_MANAGED_BY: names.MANAGED_BY, names.LABEL_LLMSERVICE: "chat"}
EMPTY, MOVABLE = "no Pod keeps", "moves that Pod (warning)"


def cluster_with(
    api: FakeApi, autoscaler: str, *pods: Object, group: str = GKE_GROUP, least: int = 0
) -> Object:
    """Give the cluster one GPU node with these Pods, and return the node."""
    labels = {PRODUCT: "NVIDIA-L4"} | ({"karpenter.sh/nodepool": "l4"} if autoscaler == "karpenter" else {})
    ready = objects.condition("Ready", "True", "KubeletReady")
    status = {"capacity": {GPU: "1"}, "allocatable": {GPU: "1"}, "conditions": [ready]}
    node = {"metadata": {"name": NAME, "labels": labels}, "status": status}
    api.collections[NODES] = [node]
    api.collections[PODS] += pods
    if autoscaler == "groups":
        health = {"cloudProviderTarget": 1, "minSize": least, "maxSize": 2}
        text = yaml.safe_dump({"nodeGroups": [{"name": group, "health": health}]})
        api.objects[STATUS] = {"data": {"status": text}}
    return node


def pod(
    owner: str = "ReplicaSet", *, phase: str = "Running", spec: Object | None = None, **more: Any
) -> Object:
    owners = [{"kind": owner}] if owner else []
    return {
        "metadata": {"namespace": "web", "name": "shop", "ownerReferences": owners, **more},
        "spec": {"nodeName": NAME, **(spec or {})},
        "status": {"phase": phase, "startTime": "2026-11-30T09:00:00Z"},
    }


def said(api: FakeApi, cluster: Cluster) -> str:
    found = check_nodes(cluster, api.collections[objects.ALL_SERVICES], now=NOW)
    return "\n".join(f"{each.what} ({each.level})" for each in found)


@pytest.mark.parametrize(
    ("found", "karpenter", "groups"),
    [
        (pod("DaemonSet"), EMPTY, EMPTY),
        (pod("Node"), EMPTY, EMPTY),
        (pod("", annotations={"kubernetes.io/config.mirror": "1"}), EMPTY, EMPTY),
        (pod("Job", phase="Succeeded", annotations={KEEP: "true"}), EMPTY, EMPTY),
        (pod(deletionTimestamp="2026-11-30T09:59:00Z"), EMPTY, EMPTY),
        (pod(), "Pod web/shop keeps it until Karpenter", MOVABLE),
        (pod(annotations={KEEP: "true"}), KEEP, MOVABLE),
        (pod(annotations={KEEP: "2h"}), KEEP, MOVABLE),
        (pod(annotations={KEEP: "30m"}), MOVABLE, MOVABLE),
        (pod("DaemonSet", annotations={KEEP: "true"}), KEEP, EMPTY),
        (pod(annotations={EVICT: "false"}), MOVABLE, EVICT),
        (pod(""), MOVABLE, "has no controller"),
        (pod("", annotations={EVICT: "true"}), MOVABLE, MOVABLE),
        (pod(namespace="kube-system"), MOVABLE, "is in kube-system"),
        (pod(spec={"volumes": [{"name": "tmp", "emptyDir": {}}]}), MOVABLE, "local volume tmp"),
        (pod(spec={"volumes": [{"name": "shm", "emptyDir": {"medium": "Memory"}}]}), MOVABLE, MOVABLE),
        (pod(labels={"app": "strict"}), "web/strict allows no eviction", "web/strict allows no eviction"),
        (pod(labels={"app": "lax"}), MOVABLE, MOVABLE),
        (pod("Job", labels=OURS), "works on it (good)", "works on it (good)"),
        (pod(spec={"containers": [{"resources": {"limits": {GPU: "1"}}}]}), "works on it", "works on it"),
    ],
)
def test_what_keeps_a_node(
    api: FakeApi, cluster: Cluster, found: Object, karpenter: str, groups: str
) -> None:
    api.collections[BUDGETS] = [
        {
            "metadata": {"namespace": "web", "name": name},
            "spec": {"selector": {"matchLabels": {"app": name}}},
            "status": {"disruptionsAllowed": allowed},
        }
        for name, allowed in (("strict", 0), ("lax", 1))
    ]
    cluster_with(api, "fixed", found)
    assert (
        said(api, cluster)
        == f"1 accelerator node, 0 of them from an autoscaler; no model runs on {NAME} (good)"
    )
    for autoscaler, expected in (("karpenter", karpenter), ("groups", groups)):
        cluster_with(api, autoscaler)
        assert expected in said(api, cluster).partition(f"{NAME} has no model")[2]


def test_the_pod_that_can_not_move_is_named_first(api: FakeApi, cluster: Cluster) -> None:
    cluster_with(api, "karpenter", pod(), pod(name="db", annotations={KEEP: "true"}))
    assert examined(cluster, "nodes").endswith(
        f"Pod web/db keeps it: the Pod has the annotation {KEEP}; 2 Pods must leave in all (warning)"
    )


def test_settings_that_keep_an_empty_node(api: FakeApi, cluster: Cluster) -> None:
    cluster_with(api, "groups", least=1)
    assert "at its minimum size (warning)" in said(api, cluster)
    node = cluster_with(api, "karpenter")
    api.collections[POOLS] = [
        {"metadata": {"name": "l4"}, "spec": {"disruption": {"consolidateAfter": "Never"}}}
    ]
    assert "NodePool l4 never consolidates" in said(api, cluster)
    node["metadata"]["annotations"] = {KEEP: "true"}
    assert f"its annotation {KEEP} keeps it" in said(api, cluster)
    api.collections[POOLS][0]["spec"] = {"replicas": 1}
    assert "warning" not in said(api, cluster)


def test_only_the_nodes_of_a_group_that_scales_are_rented(api: FakeApi, cluster: Cluster) -> None:
    node = cluster_with(api, "groups", pod(), group="eks-gpu-l4-0ac4e1b2-1111-2222-3333-444455556666")
    for label, rented in (("gpu", False), ("gpu-l4", True)):
        node["metadata"]["labels"]["eks.amazonaws.com/nodegroup"] = label
        assert ("warning" in said(api, cluster)) == rented
    api.objects[STATUS]["data"]["status"] = "Cluster-autoscaler status at 10:00:\n  Health: Healthy: (ready=1"
    assert "warning" not in said(api, cluster)


def test_without_the_right_to_list_all_pods(api: FakeApi, cluster: Cluster) -> None:
    cluster_with(api, "karpenter", pod())
    api.forbidden |= {PODS, POOLS, BUDGETS, STATUS}
    assert said(api, cluster).endswith("a Pod that you may not list could keep it (unknown)")
    api.collections["/api/v1/namespaces/models/pods"].append(pod(namespace="models"))
    assert "Pod models/shop keeps it" in said(api, cluster)


@pytest.mark.parametrize(
    ("scaling", "idle", "expected"),
    [
        ({"keepWarm": "1h"}, 600, "idle models: models/chat is kept warm, and sleeps in 50m (warning)"),
        ({"keepWarm": "1h"}, 60, "from an autoscaler (good)"),
        ({"keepWarm": "1h", "min": 1}, 600, "from an autoscaler (good)"),
        ({}, 60, "from an autoscaler (good)"),
    ],
)
def test_a_model_that_is_only_kept_warm(
    api: FakeApi, cluster: Cluster, scaling: Object, idle: int, expected: str
) -> None:
    cluster_with(api, "karpenter", pod(namespace="models", labels=OURS | {names.LABEL_RUNTIME: "vllm"}))
    service = objects.llm_service(phase="Ready", replicas=1)
    service["spec"]["scaling"] = scaling
    api.collections[objects.ALL_SERVICES] = [service]
    api.texts[activity_path(objects.gateway_pod())] = json.dumps({"services": {"": {"idleSeconds": idle}}})
    assert said(api, cluster).endswith(expected)


def test_a_selector_with_which_a_pool_can_not_return(api: FakeApi, cluster: Cluster) -> None:
    warning = f"runtime engine selects nodes by {PRODUCT}"
    use(api, {"resourceName": GPU, "nodeSelector": {PRODUCT: "NVIDIA-L4"}})
    assert said(api, cluster) == ""
    cluster_with(api, "karpenter")
    assert warning in said(api, cluster)
    api.collections[NODES], api.collections[POOLS] = [], [{"metadata": {"name": "l4"}, "spec": {}}]
    assert warning in said(api, cluster)
    cluster_with(api, "fixed")
    assert warning not in said(api, cluster)
    cluster_with(api, "karpenter")
    api.collections[POOLS][0]["spec"] = {"template": {"metadata": {"labels": {PRODUCT: "NVIDIA-L4"}}}}
    assert warning not in said(api, cluster)
    use(api, {"resourceName": GPU, "nodeSelector": {"karpenter.k8s.aws/instance-gpu-name": "l4"}})
    assert "warning" not in said(api, cluster)


def test_a_broken_device_plugin(api: FakeApi, cluster: Cluster) -> None:
    status = cluster_with(api, "fixed")["status"]
    status["allocatable"] = {GPU: "0"}
    assert f"{NAME} has 1 accelerator and offers none" in said(api, cluster)
    status["capacity"] = status["allocatable"] = {}
    assert "warning" not in said(api, cluster), "a new node is still installing its driver"
    status["conditions"][0]["lastTransitionTime"] = "2026-11-30T09:00:00Z"
    assert "has the label of a GPU and offers no GPU" in said(api, cluster)
    slices = [{"metadata": {}, "spec": {"nodeName": NAME, "driver": "gpu.nvidia.com"}}]
    api.collections["/apis/resource.k8s.io/v1/resourceslices"] = slices
    assert "warning" not in said(api, cluster)


@pytest.mark.parametrize(
    ("key", "home", "cache", "node_spec", "is_named"),
    [
        ("host", "other", {}, {}, True),
        ("zone", "b", {}, {}, True),
        ("driver", "other", {}, {}, True),
        ("zone", "a", {}, {}, False),
        ("host", "other", {"maxCopies": 2, "prewarm": True}, {}, False),
        ("host", "other", {"strategy": "PerReplica"}, {}, False),
        ("host", "other", {}, {"unschedulable": True}, False),
        ("host", "other", {}, {"taints": [{"key": "training", "effect": "NoSchedule"}]}, False),
    ],
)
def test_a_gpu_that_no_cache_reaches(
    api: FakeApi, cluster: Cluster, *, key: str, home: str, cache: Object, node_spec: Object, is_named: bool
) -> None:
    node = cluster_with(api, "fixed")
    node["metadata"]["labels"] |= {"host": NAME, "zone": "a"}
    node["spec"] = node_spec
    use(api, {"resourceName": GPU, "tolerations": [{"key": GPU, "operator": "Exists"}]})
    api.collections[objects.ALL_SERVICES][0]["spec"]["cache"] = cache
    term = {"matchExpressions": [{"key": key, "operator": "In", "values": [home]}]}
    volume = {
        "claimRef": {"namespace": "models", "name": "chat-cache"},
        "nodeAffinity": {"required": {"nodeSelectorTerms": [term]}},
    }
    api.collections["/api/v1/persistentvolumes"] = [
        {"metadata": {}, "spec": volume, "status": {"phase": "Bound"}}
    ]
    assert (
        f"{NAME}, because the weights of models/chat are cached elsewhere" in said(api, cluster)
    ) == is_named


def test_a_gpu_that_no_model_selects(api: FakeApi, cluster: Cluster) -> None:
    cluster_with(api, "fixed")
    use(api, {"resourceName": GPU, "nodeSelector": {PRODUCT: "NVIDIA-A10"}})
    assert f"no model selects {NAME}" in said(api, cluster)
    for second, is_named in (("NVIDIA-L4", False), ("Tesla-T4", True)):
        use(api, {"resourceName": GPU, "nodeSelectorIn": {PRODUCT: ["NVIDIA-A10", second]}})
        assert ("no model selects" in said(api, cluster)) == is_named

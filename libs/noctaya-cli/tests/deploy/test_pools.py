"""`deploy` for pools that an autoscaler fills and empties."""

from typing import Any

import pytest
from noctaya_cli.cluster.access import SERVICES
from noctaya_cli.deploy import lookup
from noctaya_cli.models.settings.selector import labels_of
from noctaya_cli.nodes.autoscaling import NODE_POOL, admits
from noctaya_cli.nodes.node_pools import NODE_POOLS, with_node_pools

from . import samples
from .conftest import Deploy
from .samples import GIB, Object, gpu_node, node
from .store import NODES, RUNTIMES, SERVICE, Store, specs

AWS, AUTO_MODE, AZURE, KWOK = (
    "karpenter.k8s.aws",
    "eks.amazonaws.com",
    "karpenter.azure.com",
    "karpenter.kwok.sh",
)
TYPE, FAMILY, CARD = "node.kubernetes.io/instance-type", f"{AWS}/instance-family", f"{AWS}/instance-gpu-name"
GKE_CARD, GKE_POOL = "cloud.google.com/gke-accelerator", "cloud.google.com/gke-nodepool"
PRODUCT, GPU = "nvidia.com/gpu.product", "nvidia.com/gpu"
GPU_TAINT = {"key": GPU, "effect": "NoSchedule"}
SMALL, BOTH = (
    "models:\n  small: hf://org/small\n",
    "models:\n  large: hf://org/large\n  small: hf://org/small\n",
)


def node_pool(
    name: str, allowed: Object, *, group: str = AWS, taint: Object = GPU_TAINT, **spec: Any
) -> Object:
    template = {
        "nodeClassRef": {"group": group, "kind": "NodeClass", "name": "default"},
        "requirements": [
            {"key": key, "operator": "In", "values": each.split()} for key, each in allowed.items()
        ],
        "taints": [taint] if taint else [],
        "startupTaints": [{"key": "node.cilium.io/agent-not-ready", "effect": "NoExecute"}],
    }
    defaults = {"template": {"spec": template}, "disruption": {"consolidateAfter": "5m"}}
    return {"metadata": {"name": name}, "spec": defaults | spec}


def resize(api: Store, group: str, *, least: int = 0) -> None:
    """List a node group, whose name begins the names of its nodes, in the Cluster Autoscaler's status."""
    status = f"nodeGroups: [{{name: {group}, health: {{minSize: {least}, maxSize: 2}}}}]"
    path = "/api/v1/namespaces/kube-system/configmaps/cluster-autoscaler-status"
    api.objects[path] = {"data": {"status": status}}


def accelerator(api: Store, service: str = "qwen3-8b") -> Object:
    found: Object = api.objects[f"{RUNTIMES}/{specs(api)[service]['runtime']['name']}"]["spec"]["accelerator"]
    return found


@pytest.fixture(autouse=True)
def cloud(api: Store, deploy: Deploy, monkeypatch: pytest.MonkeyPatch) -> None:
    """Leave one rented node without GPUs, and give the hub models of other sizes."""
    api.collections[NODES] = [node(labels={GKE_POOL: "system"})]
    others = {"hf://org/large": samples.checkpoint(size=56 * GIB), "hf://org/gguf": samples.gguf()}
    monkeypatch.setattr(lookup, "inspect_model", lambda uri, **_: others.get(uri) or samples.checkpoint())


@pytest.mark.parametrize("group", [AWS, KWOK])
def test_each_model_gets_the_empty_pool_that_suits_it(api: Store, apply: Deploy, group: str) -> None:
    team = {"key": "team", "value": "ml", "effect": "NoSchedule"}
    api.collections[NODE_POOLS] = [
        node_pool("general", {FAMILY: "m7i"}, group=group, taint={}),
        node_pool("l4", {CARD: "l4"}, group=group, limits={GPU: 2}),
        node_pool("h100", {CARD: "h100"}, group=group, taint=team),
    ]
    said = apply(BOTH).stdout
    small, large = accelerator(api, "small"), accelerator(api, "large")
    assert (small["nodeSelector"][NODE_POOL], large["nodeSelector"][NODE_POOL]) == ("l4", "h100")
    assert small["tolerations"] == [{"key": GPU, "operator": "Exists"}]
    assert large["tolerations"] == [{"key": "team", "value": "ml", "operator": "Equal"}]
    spec = specs(api)["small"]
    assert "keepWarm" not in spec["scaling"]
    assert (spec["scaling"]["activationTimeout"], spec["cache"]["replaceStranded"]) == ("37m", True)
    for words in ("for about 15m after the last request", "it rents a node", "reserved by the taint team=ml"):
        assert words in said
    api.writes.clear()
    apply(BOTH)
    assert api.writes == []


@pytest.mark.parametrize(
    ("group", "allowed", "small", "large"),
    [
        (AWS, {f"{AWS}/instance-category": "g p"}, "g5", "p5"),
        (AWS, {TYPE: "g4dn.xlarge g6.xlarge g6e.12xlarge m5.large"}, "g6", "g6e"),
        (AUTO_MODE, {f"{AUTO_MODE}/instance-family": "g6 p4d"}, "g6", "g6"),
        (AZURE, {f"{AZURE}/sku-family": "N"}, "Standard_NV36ads_A10_v5", "Standard_NC24ads_A100_v4"),
        (KWOK, {TYPE: "g6.4xlarge g6.xlarge p5.4xlarge"}, "g6.xlarge", "p5.4xlarge"),
    ],
)
def test_a_pool_of_several_cards_gives_each_model_the_cheapest_that_fits(
    api: Store, apply: Deploy, group: str, allowed: Object, *, small: str, large: str
) -> None:
    api.collections[NODE_POOLS] = [node_pool("gpu", allowed, group=group)]
    apply(BOTH)
    assert set(accelerator(api, "small")["nodeSelector"].values()) == {"gpu", small}
    assert set(accelerator(api, "large")["nodeSelector"].values()) == {"gpu", large}


def test_the_pod_fits_the_smallest_instance_type(api: Store, deploy: Deploy) -> None:
    api.collections[NODE_POOLS] = [node_pool("gpu", {FAMILY: "g6"})]
    deploy()
    assert api.objects[SERVICE]["spec"]["resources"] == {"accelerators": 1, "cpu": "1", "memory": "11Gi"}


@pytest.mark.parametrize(
    ("operator", "values", "allowed"),
    [
        *(("In", ["4"], "4"), ("NotIn", ["4"], "18"), ("Exists", None, "148"), ("DoesNotExist", None, "")),
        *(("Gt", ["4"], "8"), ("Gte", ["4"], "48"), ("Lt", ["4"], "1"), ("Lte", ["4"], "14")),
    ],
)
def test_each_operator_of_a_requirement(operator: str, values: list[str] | None, allowed: str) -> None:
    requirements = [{"key": "count", "operator": operator, "values": values}]
    assert "".join(each for each in "148" if admits(requirements, {"count": each})) == allowed


def test_limits_rule_types_out_and_a_general_pool_rents_no_gpu() -> None:
    limited = node_pool("gpu", {FAMILY: "g6"}, limits={GPU: 2, "cpu": "8"})
    assert [each.labels[TYPE] for each in with_node_pools((), [limited])] == ["g6.xlarge", "g6.2xlarge"]
    (general,) = with_node_pools((), [node_pool("default", {"kubernetes.io/arch": "amd64"}, taint={})])
    assert not general.accelerators
    assert not with_node_pools((), [node_pool("static", {FAMILY: "g6"}, replicas=2)])


@pytest.mark.parametrize(
    ("spec", "said"),
    [
        ({"limits": {GPU: "0"}}, "its limits allow no such node"),
        ({"disruption": {"consolidateAfter": "Never"}}, "never removes an empty node"),
        (
            {"disruption": {"consolidateAfter": "1m", "budgets": [{"nodes": "0"}]}},
            "never removes an empty node",
        ),
    ],
)
def test_a_node_that_cannot_come_or_go_is_warned_of(
    api: Store, deploy: Deploy, spec: Object, said: str
) -> None:
    api.collections[NODE_POOLS] = [node_pool("gpu", {FAMILY: "g6"}, **spec)]
    assert said in deploy().stdout


def test_weight_decides_between_equal_cards_and_twins_are_left_to_karpenter(
    api: Store, deploy: Deploy
) -> None:
    api.collections[NODE_POOLS] = [
        node_pool("a10g", {FAMILY: "g5"}),
        *(node_pool(kind, {FAMILY: "g6"}, weight=weight) for kind, weight in (("spot", 9), ("on-demand", 1))),
    ]
    deploy()
    assert accelerator(api)["nodeSelector"] == {FAMILY: "g6"}


@pytest.mark.parametrize(
    ("labels", "keys"),
    [
        ({GKE_CARD: "nvidia-l4", GKE_POOL: "gpu"}, {GKE_CARD}),
        ({"eks.amazonaws.com/nodegroup": "gpu", TYPE: "g6.xlarge"}, {"eks.amazonaws.com/nodegroup"}),
        ({"kubernetes.azure.com/agentpool": "gpu"}, {"kubernetes.azure.com/agentpool"}),
        ({NODE_POOL: "gpu", FAMILY: "g6", CARD: "l4", TYPE: "g6.xlarge"}, {NODE_POOL, FAMILY}),
        ({}, {PRODUCT}),
    ],
)
def test_only_a_fixed_node_is_selected_by_a_daemonsets_label(
    api: Store, apply: Deploy, labels: Object, keys: set[str]
) -> None:
    api.collections[NODES] = [gpu_node("NVIDIA-L4", labels=labels)]
    apply(SMALL)
    assert accelerator(api, "small")["nodeSelector"].keys() == keys
    assert ("keepWarm" in specs(api)["small"]["scaling"]) == (NODE_POOL not in labels)


@pytest.mark.parametrize("scales", [True, False])
def test_a_group_of_a_fixed_size_keeps_its_times_and_runtimes(
    api: Store, apply: Deploy, *, scales: bool
) -> None:
    api.collections[NODES] = [gpu_node("NVIDIA-L4", labels={GKE_CARD: "nvidia-l4"})]
    api.collections[RUNTIMES] = [own := samples.runtime("own")]
    own["spec"]["accelerator"] = {"resourceName": GPU, "nodeSelector": {PRODUCT: "NVIDIA-L4"}}
    resize(api, "nvidia-l4", least=0 if scales else 2)
    apply(SMALL)
    spec = specs(api)["small"]
    found = (spec["runtime"]["name"], spec["scaling"].get("keepWarm"), spec["scaling"]["activationTimeout"])
    assert found == (("vllm-nvidia-l4", None, "37m") if scales else ("own", "1h", "22m"))


@pytest.mark.parametrize("nodes", [{"NVIDIA-L4": "ab"}, {"NVIDIA-L4": "a", "Tesla-T4": "a"}])
def test_fixed_groups_that_are_not_one_for_each_card_are_selected_by_the_card(
    api: Store, deploy: Deploy, nodes: dict[str, str]
) -> None:
    api.collections[NODES] = [
        gpu_node(card, 23_028 if "L4" in card else 15_360, labels={"eks.amazonaws.com/nodegroup": group})
        for card, groups in nodes.items()
        for group in groups
    ]
    assert "which only a running node has" in deploy().stdout
    assert accelerator(api)["nodeSelector"] == {PRODUCT: "NVIDIA-L4"}


def test_an_unlisted_type_is_used_only_for_its_larger_card() -> None:
    pools = with_node_pools((), [node_pool("gpu", {FAMILY: "p3 g5 g7e"})])
    assert {each.labels[FAMILY] for each in pools} == {"g5", "g7e"}


def test_a_node_pool_that_can_add_no_node_comes_last(api: Store, deploy: Deploy) -> None:
    api.collections[NODE_POOLS] = [
        node_pool("closed", {FAMILY: "g6"}, limits={GPU: 0}, weight=9),
        node_pool("open", {FAMILY: "g5"}),
    ]
    deploy()
    assert accelerator(api)["nodeSelector"][NODE_POOL] == "open"


def test_a_running_node_and_its_empty_pool_share_one_runtime(api: Store, apply: Deploy) -> None:
    api.collections[NODE_POOLS] = [node_pool("gpu", {FAMILY: "g6"})]
    labels = {NODE_POOL: "gpu", FAMILY: "g6", TYPE: "g6.xlarge"}
    api.collections[NODES] = [gpu_node("NVIDIA-L4", labels=labels, taints=[GPU_TAINT])]
    apply(SMALL)
    api.collections[NODES] = []
    apply(SMALL + "  second: hf://org/second\n")
    assert len(api.collections[RUNTIMES]) == 1


def test_memory_alone_is_enough_where_no_card_is_known(deploy: Deploy) -> None:
    done = deploy("--accelerator-memory=24G")
    assert (done.exit_code, "name its pool with --node-selector" in done.stdout) == (0, True)


@pytest.mark.parametrize(("groups", "scales", "code"), [("a", True, 0), ("ab", False, 0), ("ab", True, 1)])
def test_memory_describes_unlabelled_cards_unless_several_pools_could_be_meant(
    api: Store, deploy: Deploy, groups: str, code: int, *, scales: bool
) -> None:
    api.collections[NODES] = [
        node(f"gpu-{each}", labels={GKE_POOL: each}, resources={GPU: "1"}) for each in groups
    ]
    api.collections[RUNTIMES] = [samples.runtime("older")]
    resize(api, "gpu", least=0 if scales else 2)
    assert deploy("--accelerator-memory=24G").exit_code == code


def test_memory_alone_names_no_pool_beside_a_smaller_card(api: Store, deploy: Deploy) -> None:
    api.collections[NODES] += [gpu_node("NVIDIA-L4", labels={GKE_CARD: "nvidia-l4"})]
    refused = deploy("--accelerator-memory=80G")
    assert (refused.exit_code, api.writes, "--node-selector" in refused.stderr) == (1, [], True)
    assert deploy("--accelerator-memory=80G", f"--node-selector={GKE_CARD}=nvidia-l4").exit_code == 1
    assert deploy("--accelerator-memory=80G", f"--node-selector={GKE_POOL}=large").exit_code == 0
    assert accelerator(api)["nodeSelector"] == {GKE_POOL: "large"}
    assert deploy("--name=other", "--accelerator-memory=141G").exit_code == 1, "that pool is not for all"


def test_a_file_names_pools_without_nodes(api: Store, apply: Deploy) -> None:
    assert "with `nodeSelector`" in apply(SMALL, code=1).stderr
    defaults = f"defaults:\n  nodeSelector: {{{GKE_CARD}: nvidia-l4}}\n"
    assert "does not fit" in apply(BOTH + defaults, code=1).stderr
    large = "  large: {source: hf://org/large, nodeSelector: {pool: big}, acceleratorMemory: 80G}\n"
    cpus = "  gguf: {source: hf://org/gguf, nodeSelector: pool=cpus}\n"
    assert "these labels name no card" in apply(SMALL + large + cpus + defaults).stdout
    assert [accelerator(api, name)["nodeSelector"] for name in ("small", "large", "gguf")] == [
        {GKE_CARD: "nvidia-l4"},
        {"pool": "big"},
        {"pool": "cpus"},
    ]
    assert (
        "models.yaml:3: defaults.nodeSelector"
        in apply(SMALL + "defaults: {nodeSelector: gpu}", code=1).stderr
    )


def test_a_selector_may_be_a_pair_in_braces(apply: Deploy) -> None:
    assert labels_of({"pool=gpu": None, "spot": None}) == {"pool": "gpu", "spot": ""}
    assert "use acceleratorMemory" in apply(SMALL + "defaults: {gpuMemory: 24G}", code=1).stderr
    said = apply(SMALL + "defaults: {nodeSelector: {pool=a b}}", code=1).stderr
    assert "'pool=a b' is not a label" in said


def test_labels_may_be_a_list_of_mappings(api: Store, apply: Deploy) -> None:
    labels = "defaults:\n  labels:\n    - cost-centre: 0471\n    - team=ml\n"
    apply(SMALL + labels, f"--node-selector={GKE_CARD}=nvidia-l4")
    assert specs(api)["small"]["commonMetadata"]["labels"] == {"cost-centre": "0471", "team": "ml"}


def test_a_stated_idle_time_counts_even_if_it_is_the_default(api: Store, apply: Deploy) -> None:
    option = f"--node-selector={GKE_CARD}=nvidia-l4"
    apply(SMALL, option)
    assert "for 1h after the last request" in apply(SMALL + "defaults: {sleepAfter: 1h}", "--keep").stdout
    assert specs(api)["small"]["scaling"]["keepWarm"] == "1h"
    apply(SMALL, option)
    assert "keepWarm" not in specs(api)["small"]["scaling"]


def test_a_model_tied_to_a_late_label_is_moved_only_when_asked(api: Store, apply: Deploy) -> None:
    api.collections[NODES] = [worker := gpu_node("NVIDIA-L4")]
    apply(SMALL)
    worker["metadata"]["labels"][GKE_CARD] = "nvidia-l4"
    resize(api, "nvidia-l4")
    api.writes.clear()
    assert f"deploy with `nodeSelector` {GKE_CARD}=nvidia-l4" in apply(SMALL).stdout
    assert api.writes == []
    apply(SMALL + "  second: hf://org/second\ndefaults: {sleepAfter: 5m}")
    assert accelerator(api, "small")["nodeSelector"].keys() == {PRODUCT}
    assert accelerator(api, "second")["nodeSelector"].keys() == {GKE_CARD}
    assert "only a running node" not in apply(SMALL, f"--node-selector={GKE_CARD}=nvidia-l4").stdout
    assert accelerator(api, "small")["nodeSelector"].keys() == {GKE_CARD}


def test_a_late_label_that_the_user_types_is_warned_of(deploy: Deploy) -> None:
    done = deploy(f"--node-selector={PRODUCT}=NVIDIA-L4")
    assert (done.exit_code, "which only a running node has" in done.stdout) == (0, True)


@pytest.mark.parametrize("words", [("gpu",), ("a=b c",), ("a=b,a=c",), ("a=b", "--runtime=mine")])
def test_a_wrong_selector_is_a_usage_error(deploy: Deploy, words: tuple[str, ...]) -> None:
    assert deploy("--node-selector", *words).exit_code == 2


def test_without_the_right_to_list_node_pools_the_role_is_named(api: Store, deploy: Deploy) -> None:
    api.objects["/apis/karpenter.sh/v1"] = {}
    api.forbidden.add(f"GET {NODE_POOLS}")
    assert "NodePools were not checked, which the role noctaya-planner allows" in deploy().stderr
    assert deploy(f"--node-selector={FAMILY}=g6").exit_code == 0


def test_older_crds_get_no_field_that_they_lack(api: Store, apply: Deploy) -> None:
    api.collections[NODES] = [gpu_node()]
    api.objects[f"/openapi/v3{SERVICES}"] = schema = {"keepWarm": {}}
    apply(SMALL)
    assert "replaceStranded" not in specs(api)["small"]["cache"]
    schema["replaceStranded"] = {}
    apply(SMALL + "defaults: {priority: 1}")
    assert specs(api)["small"]["cache"]["replaceStranded"]


def test_a_changed_model_stays_in_its_empty_node_group(api: Store, deploy: Deploy) -> None:
    worker = gpu_node("NVIDIA-L4", labels={"eks.amazonaws.com/nodegroup": "gpu"})
    api.collections[NODES].append(worker)
    deploy("--name=chat", uri="hf://org/gguf")
    api.collections[NODES].remove(worker)
    changed = ("--name=chat", "--context-length=8k")
    assert "they name no card" in deploy(*changed, uri="hf://org/gguf").stderr
    assert deploy(*changed, "--accelerator-memory=24G", uri="hf://org/gguf").exit_code == 0
    assert len(api.collections[RUNTIMES]) == 1


def test_a_model_on_cpus_gets_a_larger_node_but_no_gpu_pools_taint(api: Store, deploy: Deploy) -> None:
    api.collections[NODES] = [node(ram="2Gi", labels={"kubernetes.io/arch": "amd64"})]
    api.collections[NODE_POOLS] = [
        node_pool("general", {FAMILY: "m7i"}, taint={}),
        node_pool("gpu", {FAMILY: "g6"}),
    ]
    done = deploy(
        "--name=chat", "--accelerators=0", "--node-selector=kubernetes.io/arch=amd64", uri="hf://org/gguf"
    )
    assert done.exit_code == 0, done.output
    assert accelerator(api, "chat") == {"nodeSelector": {"kubernetes.io/arch": "amd64"}}


def test_where_nothing_shows_an_autoscaler_memory_alone_gets_a_warning(api: Store, deploy: Deploy) -> None:
    api.collections[NODES] = [node()]
    assert "may get any GPU, however small" in deploy("--accelerator-memory=80G", "--dry-run").stderr
    api.collections[NODES] = [gpu_node()]
    assert "its cards have only 22.5 GiB" in deploy("--accelerator-memory=80G", "--dry-run").stderr


def test_a_reserved_pool_names_its_toleration(api: Store, deploy: Deploy) -> None:
    taint = {"key": "team", "value": "ml", "effect": "NoSchedule"}
    api.collections[NODES] = [node(labels={"pool": "cpus"}, taints=[taint])]
    assert "give --toleration team=ml" in deploy("--node-selector=pool=cpus", uri="hf://org/gguf").stderr


def test_karpenter_is_said_to_ignore_dra(api: Store, deploy: Deploy) -> None:
    api.collections[NODE_POOLS] = [node_pool("gpu", {FAMILY: "g6"})]
    api.collections[RUNTIMES] = [claiming := samples.runtime("claiming")]
    claiming["spec"]["accelerator"] = {"deviceClassName": "gpu.nvidia.com", "nodeSelector": {FAMILY: "g6"}}
    assert "IGNORE_DRA_REQUESTS=false" in deploy("--runtime=claiming").stdout

"""`deploy` with a list of GPU kinds for one model."""

import re

import pytest
from noctaya_cli.cluster.access import SERVICES
from noctaya_cli.nodes.node_pools import NODE_POOLS

from .conftest import Deploy
from .samples import Object, gpu_node, node
from .store import NODES, Store, specs
from .test_pools import CARD, FAMILY, GKE_CARD, GPU, PRODUCT, TYPE, accelerator, cloud, node_pool

__all__ = ["cloud"]

ZONE = "topology.kubernetes.io/zone"


def model(name: str, selector: str, source: str = "small") -> str:
    return f"  {name}:\n    source: hf://org/{source}\n    nodeSelector: {{{selector}}}\n"


def chat(selector: str, source: str = "small") -> str:
    return "models:\n" + model("chat", selector, source)


@pytest.mark.parametrize(
    ("key", "large", "small", "nodes", "pools"),
    [
        (PRODUCT, "A100", "L4", [gpu_node("A100", 81920), gpu_node("L4"), gpu_node("T4", 15360)], []),
        (PRODUCT, "A100", "L4", [gpu_node("A100", 81920)], []),
        (GKE_CARD, "nvidia-h100-80gb", "nvidia-l4", [], []),
        (TYPE, "g6e.xlarge", "g5.xlarge", [], []),
        (FAMILY, "g6e", "g6", [], [node_pool("gpu", {FAMILY: "g4dn g6 g6e"})]),
        (CARD, "h100", "l4", [], [node_pool("h100", {CARD: "h100"}), node_pool("l4", {CARD: "l4"})]),
    ],
)
def test_one_runtime_reaches_all_kinds_and_fits_the_smallest(
    api: Store, apply: Deploy, *, key: str, large: str, small: str, nodes: list[Object], pools: list[Object]
) -> None:
    api.collections[NODES] += nodes
    api.collections[NODE_POOLS] = pools
    others = model("small", f"{key}: [{small}]") + model("large", f"{key}: {large}")
    said = apply(chat(f"{key}: [{large}, {small}]") + others).stdout
    assert accelerator(api, "chat")["nodeSelectorIn"] == {key: sorted([large, small])}
    assert "nodeSelector" not in accelerator(api, "chat")
    assert accelerator(api, "small")["nodeSelector"][key] == small
    on_either, on_small, on_large = re.findall(r"Available +(\S+)", said)
    assert on_either == on_small != on_large

    api.writes.clear()
    apply(chat(f"{key}: [{small}, {large}]") + others)
    assert api.writes == []


def test_the_oldest_card_counts_although_it_has_more_memory(api: Store, apply: Deploy) -> None:
    turing = {f"{GPU}.compute.major": "7", f"{GPU}.compute.minor": "5"}
    api.collections[NODES] = [gpu_node("L4"), gpu_node("Old", 49152, labels=turing, ram="16Gi")]
    said = apply(chat(f"{PRODUCT}: [L4, Old]") + model("old", f"{PRODUCT}: Old")).stdout
    assert "1 x Old (100% of 22.5 GiB, by the listed L4)" in said
    assert specs(api)["chat"]["resources"] == specs(api)["old"]["resources"]


def test_the_option_takes_a_list_beside_other_labels_and_keep_keeps_it(api: Store, deploy: Deploy) -> None:
    deploy("--node-selector", f"{TYPE} in (g6.xlarge, g5.xlarge),team=ml")
    again = deploy("--keep", "--context-length=4096")
    assert again.exit_code == 0, again.output
    assert accelerator(api)["nodeSelector"] == {"team": "ml"}
    assert accelerator(api)["nodeSelectorIn"] == {TYPE: ["g5.xlarge", "g6.xlarge"]}


def test_a_list_of_zones_leaves_the_card_to_the_plan(api: Store, apply: Deploy) -> None:
    api.collections[NODE_POOLS] = [node_pool("gpu", {FAMILY: "g4dn p5"})]
    apply(chat(f"{ZONE}: [a, b]", "large"))
    assert accelerator(api, "chat")["nodeSelector"][FAMILY] == "p5"
    assert accelerator(api, "chat")["nodeSelectorIn"] == {ZONE: ["a", "b"]}


def test_a_list_opens_only_the_reserved_pools_that_it_needs(api: Store, apply: Deploy) -> None:
    api.collections[NODE_POOLS] = [
        node_pool("open", {FAMILY: "g6"}),
        node_pool("theirs", {FAMILY: "g6"}, taint={"key": "theirs", "effect": "NoSchedule"}),
        node_pool("needed", {FAMILY: "g5"}, taint={"key": "needed", "effect": "NoSchedule"}),
    ]
    said = apply(chat(f"{FAMILY}: [g5, g6, g6e]")).output
    assert [each["key"] for each in accelerator(api, "chat")["tolerations"]] == [GPU, "needed"]
    assert f"no suitable node has {FAMILY}=g6e" in said


def test_a_model_on_cpus_takes_a_list_too(api: Store, apply: Deploy) -> None:
    api.collections[NODES] = [node(name, labels={"pool": name}) for name in "abc"]
    apply(chat("pool: [a, b]", "gguf"))
    assert accelerator(api, "chat") == {"nodeSelectorIn": {"pool": ["a", "b"]}}


@pytest.mark.parametrize(
    ("selector", "cause"),
    [
        ("pool: []", "the list of pool is empty"),
        ("pool: [a, b c]", "'b c' in the list of pool"),
        ("pool: [a, [b]]", "in the list of pool is not a label's value"),
        ("a b: [a, b]", "'a b' is not the key"),
        (f"pool: {list(range(33))}", "at most 32 values"),
        ("pool: [green, red]", "pool=green has nvidia, pool=red has amd"),
        (f"{TYPE}: [g6.xlarge, Standard_ND96isr_MI300X_v5]", "two vendors"),
        ("pool: [green, sliced]", "pool=sliced has shares of nvidia.com/gpu"),
        ("pool: [green, gren]", "no node with pool=gren offers a GPU"),
        (f"{TYPE}: [g6.xlarge, m5.large]", "m5.large offers a GPU"),
        (f"{TYPE}: [g6.12xlarge, g5.xlarge]", "g5.xlarge has only 1"),
    ],
)
def test_a_list_that_cannot_work_is_refused(api: Store, apply: Deploy, selector: str, cause: str) -> None:
    api.collections[NODES] = [
        gpu_node(labels={"pool": "green"}),
        gpu_node("L4", count=4, labels={"pool": "sliced", f"{GPU}.replicas": "4"}),
        node("red", labels={"pool": "red"}, resources={"amd.com/gpu": "1"}),
    ]
    assert cause in " ".join(apply(chat(selector, "large"), code=1).output.split())
    assert api.writes == []


def test_older_crds_get_no_list_to_drop(api: Store, deploy: Deploy) -> None:
    api.objects[f"/openapi/v3{SERVICES}"] = {"keepWarm": {}}
    assert "too old for a list" in deploy("--node-selector", f"{FAMILY} in (g5,g6)").output
    assert api.writes == []

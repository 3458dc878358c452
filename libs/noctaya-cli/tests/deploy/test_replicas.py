"""`deploy` for models with several replicas, and for edits that must restart no engine."""

import copy
import json

import pytest
from noctaya_api import names
from noctaya_api.v1alpha1 import LLMService
from noctaya_cli.cluster.access import SERVICES
from noctaya_cli.deploy import lookup
from noctaya_cli.deploy.following import follow
from noctaya_cli.deploy.ownership import ANNOTATION
from noctaya_cli.nodes.node_pools import NODE_POOLS
from noctaya_cli.planner import manifests

from . import samples
from .conftest import Deploy
from .samples import Object, gpu_node, node
from .store import NODES, OWN_SERVICES, SERVICE, Store, specs
from .test_pools import FAMILY, GKE_CARD, GPU, TYPE, node_pool
from .test_sharing import share

CLASSES = "/apis/storage.k8s.io/v1/storageclasses"


def chat(fields: str = "") -> str:
    return f"models:\n  chat: {{source: hf://org/chat, {fields}}}\n"


def fill_defaults(api: Store) -> None:
    """Give the services the defaults that an API server fills in."""
    for each in api.collections[OWN_SERVICES]:
        whole = LLMService.model_validate(each | {"status": None}).spec
        for part in ("scaling", "cache", "endpoint"):
            each["spec"][part] = getattr(whole, part).model_dump(
                mode="json", by_alias=True, exclude_none=True
            )


def engine(api: Store, name: str = "chat") -> Object:
    return copy.deepcopy({part: specs(api)[name][part] for part in ("runtime", "resources")})


def test_replicas_on_rented_nodes(api: Store, apply: Deploy) -> None:
    api.collections |= {NODES: [], NODE_POOLS: [node_pool("gpu", {TYPE: "g6.xlarge"})]}
    said = apply(chat("minReplicas: 1, maxReplicas: 3, sleepAfter: 2h")).stdout
    spec = specs(api)["chat"]
    assert spec["scaling"] == {
        "min": 1,
        "max": 3,
        "metric": "load",
        "scaleUpStabilization": "1m",
        "scaleDownStabilization": "10m",
        "keepWarm": "2h",
        "activationTimeout": "37m",
        "drainTimeout": "5m",
    }
    assert (spec["cache"]["strategy"], spec["endpoint"]["maxQueue"]) == ("PerReplica", 3072)
    assert "at most they rent 3 x l4 on up to 3 nodes; 1 x l4 on 1 node will be paid for at all times" in said
    assert "each new replica downloads 15.3 GiB to its node's disk" in said
    assert [words for words in ("it rents a node", "asleep", "has room for") if words in said] == []


def test_fixed_nodes_keep_the_default_times_and_need_no_storage_class(api: Store, deploy: Deploy) -> None:
    api.collections |= {NODES: [gpu_node(count=2)], CLASSES: []}
    said = deploy("--max-replicas=100", "--sleep-after=2 hours").stdout
    spec = api.objects[SERVICE]["spec"]
    assert "scaleUpStabilization" not in spec["scaling"]
    assert (spec["scaling"]["scaleDownStabilization"], spec["scaling"]["keepWarm"]) == ("10m", "2h")
    assert spec["endpoint"]["maxQueue"] == 8192
    assert "warning: the cluster has room for 2 of its 100 replicas" in said


def test_the_limit_of_a_node_pool_is_warned_of(api: Store, deploy: Deploy) -> None:
    api.collections |= {NODES: [], NODE_POOLS: [node_pool("gpu", {FAMILY: "g6"}, limits={GPU: 2})]}
    assert "has room" not in deploy("--max-replicas=2").stdout
    assert "has room for 2 of its 3 replicas" in deploy("--max-replicas=3").stdout


def test_minimums_that_do_not_fit_together_are_reported_before_any_write(api: Store, apply: Deploy) -> None:
    api.collections[NODES] = [gpu_node(count=3)]
    text = chat("minReplicas: 2, maxReplicas: 2") + "  other: {source: hf://org/other, maxReplicas: 2, %s}"
    assert "the minimums" not in apply(text % "minReplicas: 1").stdout
    said = apply(text % "minReplicas: 2").stdout
    assert said.index("chat, other need 4 accelerators, and their nodes have 3") < said.index("updated")


def test_a_deployed_model_gets_replicas_and_loses_them(api: Store, apply: Deploy) -> None:
    api.collections[CLASSES] = [{"metadata": {"name": "only"}}]
    apply(chat())
    first = copy.deepcopy(specs(api)["chat"])
    fill_defaults(api)
    said = apply(chat("maxReplicas: 3, priority: 1")).stdout
    assert ("can't be changed" in said, "the PVC chat-cache stays" in said) == (False, True)
    spec = specs(api)["chat"]
    assert (spec["scaling"]["metric"], spec["cache"]["strategy"]) == ("load", "PerReplica")
    assert "storageClassName" not in spec["cache"]
    apply(chat("maxReplicas: 3"), "--storage-class=only")
    assert spec["cache"]["storageClassName"] == "only"
    fill_defaults(api)
    assert "drops" not in apply(chat(), "--keep").output
    assert (spec["scaling"]["max"], "metric" in spec["scaling"]) == (1, False)
    assert (spec["cache"], spec["endpoint"]["maxQueue"]) == (first["cache"], 1024)


def test_the_owners_cache_and_queue_stay(api: Store, apply: Deploy) -> None:
    apply(chat())
    api.edit(f"{OWN_SERVICES}/chat", {"spec": {"cache": {"strategy": "None"}, "endpoint": {"maxQueue": 500}}})
    apply(chat("maxReplicas: 2"))
    spec = specs(api)["chat"]
    assert (spec["scaling"]["max"], spec["cache"]["strategy"], spec["endpoint"]["maxQueue"]) == (
        2,
        "None",
        500,
    )


def test_a_shared_class_is_for_models_with_several_replicas(api: Store, apply: Deploy) -> None:
    api.collections[CLASSES].append({"metadata": {"name": "nfs"}})
    option, text = "--shared-storage-class=nfs", chat("maxReplicas: 2") + "  one: hf://org/one\n"
    assert "one of nfs, standard" in apply(text, option + "4", code=1).stderr
    assert "each new replica" not in apply(text, option).stdout
    shared, one = (specs(api)[name]["cache"] for name in ("chat", "one"))
    assert (shared["strategy"], shared["storageClassName"], "strategy" in one) == ("SharedPVC", "nfs", False)
    assert "can't become shared" in apply(text + "defaults: {maxReplicas: 2}", option, code=1).stderr
    apply(chat())
    assert (shared["strategy"], shared["storageClassName"]) == ("SharedPVC", "nfs")


def test_options_that_are_left_out_are_named_or_kept(api: Store, deploy: Deploy) -> None:
    deploy("--min-replicas=1", "--max-replicas=3", "--sleep-after=30m")
    scaling = api.objects[SERVICE]["spec"]["scaling"]
    deploy("--keep", "--min-replicas=2")
    assert (scaling["min"], scaling["max"], scaling["keepWarm"]) == (2, 3, "30m")
    deploy("--keep", "--min-replicas=0")
    assert (scaling["min"], scaling["max"]) == (0, 3)
    drops = [line.split()[4] for line in deploy().stderr.splitlines() if "this run drops" in line]
    assert (drops, scaling["max"], "keepWarm" in scaling) == (["--max-replicas", "--sleep-after"], 1, False)


@pytest.mark.parametrize(
    ("words", "said"),
    [
        ("--min-replicas=2", "set --max-replicas to 2 or more"),
        ("--max-replicas=2 --standby=1h", "--standby works with one replica"),
        ("--max-replicas=0", "--max-replicas"),
        ("--sleep-after=30", "has no unit"),
    ],
)
def test_bad_options_change_nothing(api: Store, deploy: Deploy, words: str, said: str) -> None:
    done = deploy(*words.split())
    assert (bool(done.exit_code), said in done.stderr, api.writes) == (True, True, [])


def test_older_crds_and_options_beside_a_file_are_refused(api: Store, apply: Deploy) -> None:
    assert "write `minReplicas` in" in apply(chat(), "--min-replicas=0", code=2).stderr
    api.objects[f"/openapi/v3{SERVICES}"] = {"keepWarm": {}, "overflowAfter": {}}
    assert "too old for `maxReplicas`" in apply(chat("maxReplicas: 2"), code=1).stderr
    assert api.writes == []
    apply(chat("minReplicas: 1"))


def test_no_download_is_awaited_that_only_a_replica_would_start(api: Store, deploy: Deploy) -> None:
    deploy("--max-replicas=2")
    service = api.objects[SERVICE] | {"status": {"conditions": [{"type": "Ready", "status": "True"}]}}
    lines = follow(lambda: service, timeout=9, clock=lambda: 0, pause=print)
    assert next(lines) == "waiting for the gateway and KEDA"


@pytest.mark.parametrize("was_up", [False, True])
@pytest.mark.parametrize("listing", [samples.checkpoint, samples.gguf])
@pytest.mark.parametrize("pool", ["group", "labelled", "NodePool"])
def test_an_edit_is_planned_alike_whether_a_node_is_up(
    api: Store, apply: Deploy, monkeypatch: pytest.MonkeyPatch, *, was_up: bool, listing: object, pool: str
) -> None:
    monkeypatch.setattr(lookup, "inspect_model", lambda *_, **__: listing())  # type: ignore[operator]
    labels, fields = {
        "group": ({GKE_CARD: "nvidia-l4"}, f"nodeSelector: {GKE_CARD}=nvidia-l4"),
        "labelled": ({"pool": "gpu"}, "nodeSelector: pool=gpu, acceleratorMemory: 24G"),
        "NodePool": ({"karpenter.sh/nodepool": "gpu", FAMILY: "g6", TYPE: "g6.xlarge"}, "task: generate"),
    }[pool]
    api.collections[NODE_POOLS] = [node_pool("gpu", {FAMILY: "g6"})] * (pool == "NodePool")
    worker = gpu_node("NVIDIA-L4", 22_000, ram="12Gi", labels=labels)
    api.collections[NODES] = [node(), *[worker] * was_up]
    apply(chat(fields))
    before = copy.deepcopy(specs(api)["chat"])
    api.collections[NODES] = [node(), *[worker] * (not was_up)]
    apply(chat(f"{fields}, priority: 1"))
    before["scaling"]["priority"] = 1
    assert specs(api)["chat"] == before


@pytest.mark.parametrize("size", [samples.QWEN3_8B_BYTES, 4 * 2**30], ids=["same", "smaller"])
@pytest.mark.parametrize(
    ("stored", "is_older", "scales"), [(37, True, True), (22, True, False), (37, False, False)]
)
def test_only_the_timeout_of_an_older_record_tells_whether_the_pool_scales(
    api: Store,
    apply: Deploy,
    monkeypatch: pytest.MonkeyPatch,
    *,
    stored: int,
    is_older: bool,
    scales: bool,
    size: int,
) -> None:
    """Releases have stored these minutes for this model, so they stay when the estimate changes."""
    worker, fields = (
        gpu_node("NVIDIA-L4", labels={GKE_CARD: "nvidia-l4"}),
        f"nodeSelector: {GKE_CARD}=nvidia-l4",
    )
    api.collections[NODES] = [node(), worker]
    with monkeypatch.context() as former:
        former.setattr(manifests, "_start_minutes", lambda *_: stored)
        apply(chat(fields))
    assert specs(api)["chat"]["scaling"]["activationTimeout"] == f"{stored}m"
    if is_older:
        annotations = api.objects[f"{OWN_SERVICES}/chat"]["metadata"]["annotations"]
        record = json.loads(annotations[ANNOTATION])
        del record["pool_scales"], record["engine_request"]
        annotations[ANNOTATION] = json.dumps(record)
    monkeypatch.setattr(lookup, "inspect_model", lambda *_, **__: samples.checkpoint(size=size))
    apply(chat(f"{fields}, maxReplicas: 2"))
    assert ("scaleUpStabilization" in specs(api)["chat"]["scaling"]) == scales


def test_a_model_that_shares_a_card_keeps_its_engine_and_its_description(api: Store, apply: Deploy) -> None:
    share(api, "HAMi", mib=81_920, ram="200Gi")
    apply(chat() + "  other: hf://org/other\n")
    annotations = api.objects[f"{OWN_SERVICES}/chat"]["metadata"]["annotations"]
    before = engine(api), annotations[names.ANNOTATION_DESCRIPTION]
    assert "fraction" in before[0]["resources"]
    apply(chat("maxReplicas: 2") + "  other: hf://org/other\n")
    assert (engine(api), annotations[names.ANNOTATION_DESCRIPTION]) == before
    apply(chat("context: 4k") + "  other: hf://org/other\n")
    assert engine(api) != before[0]

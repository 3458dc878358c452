"""The CPU and the memory that `deploy` requests for a model on accelerators."""

from dataclasses import replace
from typing import Any

import pytest
from noctaya_api.quantity import parse_quantity
from noctaya_api.v1alpha1.inference_runtime import Family
from noctaya_cli.deploy import lookup
from noctaya_cli.nodes.offers import read_nodes
from noctaya_cli.planner.target import Target
from noctaya_service.weights.listing import ModelListing

from .conftest import Deploy
from .samples import GIB, QWEN3_GGUF, Object, checkpoint, gguf, gpu_node, runtime
from .store import NODES, Store, specs
from .test_planning import plan
from .test_sharing import share

EMBEDDER = gguf(
    610 << 20,
    gguf={
        **QWEN3_GGUF,
        "qwen3.block_count": 28,
        "qwen3.embedding_length": 1024,
        "qwen3.vocab_size": 151_669,
        "qwen3.pooling_type": 3,
    },
)
WINDOWED = gguf(
    2 * GIB,
    gguf={key.replace("qwen3", "gemma3"): value for key, value in QWEN3_GGUF.items()}
    | {"general.architecture": "gemma3", "gemma3.attention.sliding_window": 1024},
)


def requests(listing: ModelListing, *objects: Object, **options: Any) -> tuple[str, str]:
    resources = plan(listing, *(objects or [gpu_node()]), **options).service["spec"]["resources"]
    return resources["cpu"], resources["memory"]


def target(node: Object, **rules: Any) -> Target:
    return Target(pools=read_nodes([node]), storage_classes={"standard": True}, **rules)


def rule(**spec: object) -> tuple[Object]:
    return ({"metadata": {"name": "team"}, "spec": spec},)


def limits(**fields: object) -> Object:
    return {"limit_ranges": rule(limits=[{"type": "Container", **fields}])}


def test_a_small_embedder_requests_little() -> None:
    assert requests(EMBEDDER, context_length=2048) == ("500m", "3Gi")


def test_a_chat_model_has_room_for_its_weights_and_its_prompt_cache() -> None:
    # 5 GiB of weights, 4.5 GiB for a conversation of 32,768 tokens, 1 GiB for the driver, and the server
    assert requests(gguf(), context_length=32_768) == ("500m", "11Gi")


def test_an_engine_that_compiles_keeps_its_memory_and_gets_a_core_for_each_accelerator() -> None:
    assert requests(checkpoint(), gpu_node(count=2, ram="128Gi"), accelerators=2) == ("2", "27Gi")


@pytest.mark.parametrize(
    ("options", "memory"),
    [
        ({"concurrency": 4}, "4Gi"),  # idle slots fill the prompt cache
        ({"engine_args": ("--parallel", "2", "--cache-ram", "3072")}, "6Gi"),
        ({"engine_args": ("--parallel", "2", "--cache-ram", "-1")}, "8Gi"),
        ({"engine": Family.OLLAMA}, "8Gi"),  # nothing bounds its prompt cache
        ({"engine": Family.OLLAMA, "env": {"LLAMA_ARG_CACHE_RAM": "0"}}, "2Gi"),
    ],
)
def test_the_memory_follows_the_prompt_cache(options: Object, memory: str) -> None:
    assert requests(EMBEDDER, context_length=2048, **options)[1] == memory


def test_the_memory_holds_all_checkpoints_of_sliding_windows() -> None:
    def memory(*words: str) -> int:
        asked = requests(WINDOWED, context_length=4096, engine_args=("--parallel", "1", *words))[1]
        return int(parse_quantity(asked)) // GIB

    # Each takes 120 MiB, and llama-server keeps 32.
    assert memory() - memory("--ctx-checkpoints", "6") == 3


@pytest.mark.parametrize(
    ("listing", "options"),
    [
        (gguf(30 * GIB), {}),
        (gguf(30 * GIB), {"accelerator_memory": 48 * GIB}),
        (gguf(), {"engine_args": ("--n-gpu-layers", "10")}),
        (gguf(), {"engine_args": ("--no-kv-offload",)}),
        (gguf(), {"engine_args": ("-ot", "blk.1[0-9].ffn=CPU")}),
        (checkpoint(), {"engine_args": ("--cpu-offload-gb", "4")}),
    ],
)
def test_a_model_that_runs_partly_on_cpus_keeps_its_cores(listing: ModelListing, options: Object) -> None:
    assert requests(listing, **options)[0] == "4"


def test_a_script_keeps_its_room_since_its_flags_are_unknown() -> None:
    script = runtime("own", Family.LLAMACPP, command=["sh", "-c", "exec /start.sh"])
    script["spec"] |= {"vendor": "nvidia", "accelerator": {"resourceName": "nvidia.com/gpu"}}
    assert requests(EMBEDDER, gpu_node(), script, runtime="own", context_length=2048) == ("4", "8Gi")


@pytest.mark.parametrize(
    ("rules", "cpu"),
    [
        ({"quotas": rule(hard={"limits.cpu": "100"})}, {"cpu": "4", "cpuLimit": "4"}),
        ({"quotas": rule(hard={"requests.cpu": "2"})}, {"cpu": "500m"}),
        (limits(default={"cpu": "500m"}), {"cpu": "4", "cpuLimit": "4"}),
        (limits(default={"cpu": "8"}), {"cpu": "500m"}),
        (limits(min={"cpu": "1"}), {"cpu": "4"}),
    ],
)
def test_a_small_request_never_becomes_a_limit(rules: Object, cpu: Object) -> None:
    resources = plan(gguf(), inventory=target(gpu_node(), **rules)).service["spec"]["resources"]
    assert {name: value for name, value in resources.items() if name.startswith("cpu")} == cpu


def test_autopilot_keeps_the_cores() -> None:
    node = gpu_node()
    node["metadata"]["name"] = "gk3-one"
    assert requests(gguf(), node)[0] == "4"


@pytest.mark.parametrize(
    ("listing", "ram", "context", "memory"),
    [
        (EMBEDDER, "120Gi", 2048, "4Gi"),
        (gguf(40 * GIB), "120Gi", 32_768, "50Gi"),  # the weights, the KV cache and one conversation
        (gguf(6 * GIB), "7900Mi", 4096, "7505Mi"),
    ],
)
def test_an_integrated_gpu_takes_its_memory_from_the_request(
    listing: ModelListing, ram: str, context: int, memory: str
) -> None:
    cluster = target(gpu_node(ram=ram))
    (pool,) = cluster.pools
    gpu = replace(pool.accelerators["nvidia.com/gpu"], shares_host_memory=True, memory=pool.memory)
    cluster = replace(cluster, pools=(replace(pool, accelerators={gpu.resource: gpu}),))
    assert requests(listing, inventory=cluster, context_length=context)[1] == memory


def test_models_that_share_a_card_request_little(
    api: Store, apply: Deploy, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(lookup, "inspect_model", lambda uri, **_: EMBEDDER if "embed" in uri else gguf())
    share(api, "HAMi", ram="128Gi")
    file = "models:\n  chat: hf://org/chat\n  embed: {source: hf://org/embed, context: 2048}\n"
    apply(file)
    resources = {name: spec["resources"] for name, spec in specs(api).items()}
    assert resources["chat"]["cpu"] == "500m"
    assert 2 * GIB < parse_quantity(resources["embed"]["memory"]) < 3 * GIB
    api.writes.clear()
    apply(file)
    assert api.writes == []


@pytest.mark.parametrize("is_shared", [False, True])
def test_services_with_larger_requests_keep_them(
    api: Store, apply: Deploy, monkeypatch: pytest.MonkeyPatch, is_shared: bool
) -> None:
    monkeypatch.setattr(lookup, "inspect_model", lambda _uri, **_: EMBEDDER)
    api.collections[NODES] = [gpu_node()]
    if is_shared:
        share(api, "HAMi", ram="128Gi")
    file = "defaults: {context: 2048}\nmodels:\n  a: hf://org/a\n  b: hf://org/b\n"
    with monkeypatch.context() as earlier:
        earlier.setattr("noctaya_cli.planner.requests._is_wholly_on_devices", lambda _: False)
        apply(file)
    larger = specs(api)["a"]["resources"]
    assert parse_quantity(larger["memory"]) >= 8 * GIB
    api.writes.clear()
    apply(file)
    assert api.writes == []
    apply(file.replace("2048}", "2048, sleepAfter: 2h}") + "  c: hf://org/c\n")
    assert specs(api)["a"]["resources"] == larger
    assert parse_quantity(specs(api)["c"]["resources"]["memory"]) <= 3 * GIB

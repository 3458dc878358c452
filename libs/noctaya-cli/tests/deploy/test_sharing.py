"""`noctaya deploy` on accelerators that are shared by memory, or claimed through DRA."""

import json

import pytest
from noctaya_api.quantity import parse_quantity
from noctaya_cli.cluster.access import SERVICES
from noctaya_cli.deploy import lookup
from noctaya_cli.errors import ModelUnavailable

from . import samples
from .conftest import Deploy
from .samples import GIB, Object
from .store import NODES, OWN_SERVICES, RUNTIMES, Store, specs

DRA, CLASS, MIB = "/apis/resource.k8s.io/v1", "gpu.nvidia.com", 46_068
TWO = "models:\n  chat: hf://org/chat\n  embed: hf://org/embed\n"
THREE = TWO + "  rerank: hf://org/rerank\n"


@pytest.fixture(autouse=True)
def hub(deploy: Deploy, monkeypatch: pytest.MonkeyPatch) -> None:
    listings = {"large": samples.checkpoint(size=28 * GIB), "gguf": samples.gguf()}
    for name, kind in (("embed", "Model"), ("rerank", "ForSequenceClassification")):
        config = samples.config(
            24,
            16,
            16,
            1024,
            8192,
            architectures=[f"XLMRoberta{kind}"],
            model_type="xlm-roberta",
            num_labels=1,
        )
        listings[name] = samples.checkpoint(config, GIB)
    monkeypatch.setattr(
        lookup, "inspect_model", lambda uri, **_: listings.get(uri.split("/")[-1], samples.checkpoint())
    )


def share(api: Store, method: str, *, mib: int = MIB, ram: str = "30Gi") -> None:
    """Gives the cluster one L40S, and a node without a GPU."""
    node = samples.node("gpu", ram=ram, labels={"kubernetes.io/hostname": "gpu"})
    resources, annotations = node["status"]["allocatable"], node["metadata"].setdefault("annotations", {})
    if method == "HAMi":
        resources["nvidia.com/gpu"] = "10"
        gpu = {"id": "GPU-1", "count": 10, "devmem": mib, "type": "NVIDIA L40S", "health": True}
        annotations["hami.io/node-nvidia-register"] = json.dumps([gpu])
    elif method == "Volcano":
        resources["volcano.sh/vgpu-number"] = "10"
        annotations["volcano.sh/node-vgpu-register"] = f"GPU-1,10,{mib},NVIDIA-NVIDIA L40S,true,hami-core:"
    elif method == "DRA":
        policy = {"default": f"{mib}Mi", "validRange": {"min": "1Gi", "step": "1Gi"}}
        capacity = {"memory": {"value": f"{mib}Mi", "requestPolicy": policy}}
        device = {"name": "gpu-0", "allowMultipleAllocations": True, "capacity": capacity}
        pool = {"name": "gpu", "generation": 1, "resourceSliceCount": 1}
        spec = {"driver": CLASS, "nodeName": "gpu", "pool": pool, "devices": [device]}
        selectors = [{"cel": {"expression": f"device.driver == '{CLASS}'"}}]
        api.collections[f"{DRA}/resourceslices"] = [{"metadata": {"name": "gpu"}, "spec": spec}]
        api.collections[f"{DRA}/deviceclasses"] = [
            {"metadata": {"name": CLASS}, "spec": {"selectors": selectors}}
        ]
    else:
        node = samples.gpu_node("L40S", mib, 4, ram="64Gi", labels={"nvidia.com/gpu.replicas": "4"})
    api.collections[NODES] = [node, samples.node()]


def size(spec: Object) -> int:
    return int(parse_quantity(spec["resources"]["fraction"]["memory"]))


def flag(spec: Object, name: str) -> float:
    words = spec["runtime"]["argsOverride"]
    return float(words[words.index(name) + 1])


@pytest.mark.parametrize("method", ["HAMi", "Volcano", "DRA", "standby"])
def test_three_models_fit_one_gpu_and_its_node(api: Store, apply: Deploy, method: str) -> None:
    share(api, method)
    text = THREE + "defaults: {standby: 8h}" * (method == "standby")
    assert "chat, embed, rerank fit together on 1 x" in apply(text).stdout
    (runtime,), chat = api.collections[RUNTIMES], specs(api)["chat"]
    accelerator = runtime["spec"]["accelerator"]
    assert accelerator["sharing"].get("method", "standby") == method
    assert ("scheduler" in accelerator) == (method == "Volcano")
    assert 0.8 * MIB < sum(map(size, specs(api).values())) >> 20 <= MIB
    for name in ("cpu", "memory"):
        total = sum(parse_quantity(each["resources"][name]) for each in specs(api).values())
        assert total < parse_quantity(api.collections[NODES][0]["status"]["allocatable"][name])
    assert samples.QWEN3_8B_BYTES + flag(chat, "--kv-cache-memory-bytes") < size(chat)
    for spec in specs(api).values():
        seen = size(spec) if method in {"HAMi", "Volcano"} else MIB << 20
        assert size(spec) - 2 * GIB < flag(spec, "--gpu-memory-utilization") * seen < size(spec)
        assert method != "DRA" or size(spec) % GIB == 0
    api.writes.clear()
    apply(text)
    assert api.writes == []


def test_a_further_model_resizes_only_those_in_its_way(api: Store, apply: Deploy) -> None:
    share(api, "HAMi")
    apply("models: {chat: hf://org/chat}")
    assert "fraction" not in specs(api)["chat"]["resources"]
    for text, resized in ((TWO, [f"{OWN_SERVICES}/chat"]), (THREE, [])):
        api.writes.clear()
        assert "fit together" in apply(text).stdout
        assert [path for _, path in api.writes[1:]] == [*resized, OWN_SERVICES]
    api.writes.clear()
    assert "large fits beside embed, rerank\n" in apply(THREE + "  large: hf://org/large").stdout
    assert api.writes[1:] == [("POST", OWN_SERVICES)]
    api.writes.clear()
    assert "chat is resized" in apply(THREE + "  small: hf://org/gguf").stdout
    assert [path for method, path in api.writes[1:] if method == "PATCH"] == [f"{OWN_SERVICES}/chat"]


def test_thirty_models_leave_room_for_the_helpers(api: Store, apply: Deploy) -> None:
    share(api, "DRA")
    said = apply(THREE + "".join(f"  m{n}: hf://org/large\n" for n in range(27)), "--dry-run").stderr
    assert said.count("fits beside embed, rerank\n") == 28


def test_a_stated_size_comes_and_goes(api: Store, apply: Deploy) -> None:
    share(api, "HAMi")
    apply("models: {chat: {source: hf://org/gguf, memory: 9Gi}}")
    chat = specs(api)["chat"]
    assert size(chat) == 9 * GIB
    assert flag(chat, "--ctx-size") < 32_768
    apply("models: {chat: hf://org/gguf}")
    assert "fraction" not in chat["resources"]


def test_one_model_on_dra_is_downloaded_to_the_devices_node(api: Store, deploy: Deploy) -> None:
    share(api, "DRA")
    api.forbidden = {DRA}
    assert "DRA devices were not checked" in deploy().stderr
    api.forbidden = set()
    assert deploy("--keep-image").exit_code == 0
    spec = api.collections[RUNTIMES][0]["spec"]
    assert (spec["keepImage"], spec["accelerator"]["deviceClassName"]) == (True, CLASS)
    assert spec["accelerator"]["nodeSelector"] == {"kubernetes.io/hostname": "gpu"}
    assert "fraction" not in specs(api)["qwen3-8b"]["resources"]


@pytest.mark.parametrize("obstacle", ["old CRDs", "unusual memory factor", "no right"])
def test_whole_devices_where_sharing_is_out_of_reach(api: Store, apply: Deploy, obstacle: str) -> None:
    share(api, "HAMi")
    if obstacle == "unusual memory factor":
        share(api, "Volcano", mib=MIB // 7)
    if obstacle == "old CRDs":
        api.objects[f"/openapi/v3{SERVICES}"] = {"components": {}}
    if obstacle == "no right":
        api.collections[RUNTIMES], api.forbidden = [samples.runtime("theirs")], {f"POST {RUNTIMES}"}
    assert "chat, embed can't share by memory" in apply(TWO, "--accelerator-memory=44Gi").stdout
    chat = specs(api)["chat"]
    assert "fraction" not in chat["resources"]
    assert chat["scaling"]["scaleDownStabilization" if obstacle == "old CRDs" else "keepWarm"] == "1h"


def test_a_deployed_model_keeps_its_room_while_its_hub_is_down(
    api: Store, apply: Deploy, monkeypatch: pytest.MonkeyPatch
) -> None:
    share(api, "HAMi")
    apply(TWO)
    listing_of = lookup.inspect_model

    def inspect(uri: str, **_: object) -> object:
        if uri.endswith("embed"):
            raise ModelUnavailable("Failed", "the hub is down")
        return listing_of(uri)

    monkeypatch.setattr(lookup, "inspect_model", inspect)
    said = apply(TWO.replace("hf://org/chat", "{source: hf://org/chat, priority: 1}")).stdout
    assert sum(map(size, specs(api).values())) >> 20 <= MIB
    assert "chat, embed fit together" in said


def test_a_further_model_moves_no_other_away_from_its_weights(api: Store, apply: Deploy) -> None:
    apply("models: {chat: hf://org/chat}")
    nodes, before = api.collections[NODES], json.dumps(specs(api)["chat"])
    share(api, "DRA")
    api.collections[NODES] += nodes
    apply(TWO)
    assert json.dumps(specs(api)["chat"]) == before


@pytest.mark.parametrize(
    ("edit", "moves"), [("priority: 1", False), ("env: {A: b}", False), ("memory: 40Gi", True)]
)
def test_an_edited_model_leaves_its_weights_only_if_it_must(
    api: Store, apply: Deploy, edit: str, *, moves: bool
) -> None:
    apply("models: {chat: hf://org/chat}")
    nodes = api.collections[NODES]
    share(api, "DRA")
    api.collections[NODES] += nodes
    result = apply(f"models: {{chat: {{source: hf://org/chat, {edit}}}}}")
    used = specs(api)["chat"]["runtime"]["name"]
    (runtime,) = (each for each in api.collections[RUNTIMES] if each["metadata"]["name"] == used)
    assert result.exit_code == 0
    assert ("deviceClassName" in runtime["spec"]["accelerator"]) == moves
    assert ("can no longer run on node" in result.stdout) == moves


@pytest.mark.parametrize("options", [(), ("--image=example.org/own:1",)])
def test_an_image_that_delays_each_turn_gets_a_note(apply: Deploy, options: tuple[str, ...]) -> None:
    said = apply("models: {chat: hf://org/gguf}", *options).stdout
    assert ("always takes 300 s to stop" in said) == bool(options)

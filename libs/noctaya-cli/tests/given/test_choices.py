"""The engine, accelerators, names and defaults that models of the command line get."""

import json
from pathlib import Path

import pytest
from noctaya_cli.local.plan.loading import make_plans
from noctaya_cli.local.replicas.accelerators import Accelerators
from noctaya_cli.machine.hardware import detect_hardware
from noctaya_cli.text.notes import Level

from .conftest import Host

NVIDIA = "printf '0, 24576\\n1, 24576\\n2, 81920\\n3, 24576\\n'"
NPU = """printf '\tNPU ID\tChip ID\tChip Logic ID\tChip Name
\t1\t0\t0\tAscend 310P3\n\t1\t1\t1\tAscend 310P3\n\t1\t2\t-\tMcu\n'"""
SERVICE = """
apiVersion: serving.noctaya.io/v1alpha1
kind: InferenceRuntime
metadata: {name: llamacpp}
spec: {family: custom, vendor: VENDOR, container: {image: a, command: [mine], port: {}},
  accelerator: {resourceName: example.com/gpu}}
---
apiVersion: serving.noctaya.io/v1alpha1
kind: LLMService
metadata: {name: a}
spec: {model: {source: {uri: "hf://org/a"}}, runtime: {name: llamacpp}}
"""


def test_each_model_gets_the_best_installed_engine(host: Host) -> None:
    host.write("a.gguf")
    host.weights("b")
    host.install("ollama", "sglang")
    assert [plan.runtime for plan in host.plans("a.gguf", "b")] == ["ollama", "sglang"]
    host.install("llama-server", "vllm")
    assert [plan.runtime for plan in host.plans("a.gguf", "b")] == ["llamacpp", "vllm"]
    assert host.plans("a.gguf", engine="ollama")[0].runtime == "ollama"
    assert host.plans("a.gguf", engine="llama-server")[0].runtime == "llamacpp"


@pytest.mark.parametrize(
    ("words", "engine", "parts"),
    [
        (
            ["b"],
            None,
            ["needs vllm, sglang or", "To install vLLM: https://", "give llama-server a GGUF version"],
        ),
        (["b"], "llamacpp", ["llama-server can't load", "vllm, sglang or"]),
        (["a.gguf"], "vllm", ["vllm can't load", "llama-server or ollama can"]),
        (["a.gguf"], "ollama", ["needs ollama", "https://ollama.com/install.sh | sh"]),
        (["s-00001-of-00002.gguf"], None, ["s-00002-of-00002.gguf is missing"]),
        (["m.yaml"], "vllm", ["spec.runtime"]),
        (["m.yaml", "--", "-c"], None, ["spec.runtime"]),
    ],
)
def test_refusals_say_what_would_work(
    host: Host, words: list[str], engine: str | None, parts: list[str]
) -> None:
    for name in ("a.gguf", "s-00001-of-00002.gguf"):
        host.write(name)
    host.weights("b")
    host.install("llama-server")
    message = host.refusal(*words, engine=engine)
    assert [part for part in parts if part not in message] == []


def test_manifests_may_stand_on_both_sides_of_the_two_dashes(host: Host) -> None:
    host.write("-odd.yaml", b"")
    assert [file.name for file in host.options("m.yaml", "--", "-odd.yaml").files] == ["m.yaml", "-odd.yaml"]


def test_arguments_and_paths_reach_the_engine_as_they_are(host: Host) -> None:
    file = host.write("$$ {{ .X }} $(PORT)/a.gguf")
    host.install("llama-server")
    words = ["--chat-template", "{{ messages }} $$ $(PORT)"]
    command = host.command(str(file), "--", *words)
    assert (command[command.index("--model") + 1], command[-2:]) == (str(file), words)


def test_arguments_go_only_to_an_engine_that_can_take_them(host: Host) -> None:
    host.write("a.gguf")
    host.weights("b")
    host.install("ollama", "vllm")
    assert "would go to ollama and vllm" in host.refusal("a.gguf", "b", "--", "--seed=1")
    refusal = host.refusal("a.gguf", "--", "--seed=1")
    assert "lines of a Modelfile" in refusal
    assert "which --engine llamacpp chooses" in refusal


def test_llama_server_gets_the_first_shard_and_the_projector(host: Host) -> None:
    first, second, projector = map(
        host.write, ("m/a-00001-of-00002.gguf", "m/a-00002-of-00002.gguf", "m/mmproj-f16.gguf")
    )
    host.install("llama-server")
    assert f"--model {first} --mmproj {projector}" in " ".join(host.command("m"))
    assert str(first) in host.command(str(second))


def test_memory_on_a_cpu_is_bounded_unless_the_user_says_otherwise(host: Host) -> None:
    host.write("a.gguf")
    host.weights("b")
    host.install("llama-server", "vllm")
    assert "--ctx-size" in host.command("a.gguf")
    assert "--ctx-size" not in host.command("a.gguf", "--", "-c", "512")
    assert "--max-model-len auto --enforce-eager" in " ".join(host.command("b"))
    assert "VLLM_CPU_KVCACHE_SPACE" in dict(host.plans("b")[0].container.environment)
    (plan,) = host.plans("b", "--", "--kv-cache-memory-bytes=1000")
    assert "VLLM_CPU_KVCACHE_SPACE" not in dict(plan.container.environment)
    host.install("nvidia-smi", script=NVIDIA)
    assert "--ctx-size" not in host.command("a.gguf")
    assert "--enforce-eager" not in host.command("b")


def test_each_ollama_has_a_store_of_its_own_in_the_cache(host: Host, weights_cache: Path) -> None:
    host.write("one/a.gguf")
    host.write("two/a.gguf")
    host.install("ollama")
    plans = [*host.plans("one/a.gguf"), *host.plans("two/a.gguf")]
    stores = [dict(plan.container.environment)["OLLAMA_MODELS"] for plan in plans]
    assert len(set(stores)) == 2
    assert all(store.startswith(f"{weights_cache}/") for store in stores)


@pytest.mark.parametrize(
    ("tool", "script", "variables", "found"),
    [
        ("nvidia-smi", NVIDIA, {}, "4 NVIDIA GPUs"),
        ("nvidia-smi", "echo '0, [N/A]'", {}, "1 NVIDIA GPU"),
        ("nvidia-smi", NVIDIA, {"CUDA_VISIBLE_DEVICES": "3,1,-1,0"}, "2 NVIDIA GPUs"),
        ("nvidia-smi", "echo '0, 81920'", {"CUDA_VISIBLE_DEVICES": "MIG-a,MIG-b"}, "2 NVIDIA GPUs"),
        ("nvidia-smi", NVIDIA, {"CUDA_VISIBLE_DEVICES": ""}, "the CPU"),
        ("nvidia-smi", NVIDIA, {"CUDA_VISIBLE_DEVICES": "-1"}, "the CPU"),
        ("nvidia-smi", "echo '0, no driver'; exit 9", {}, "the CPU"),
        ("amd-smi", "printf 'GPU: 0\\n    BDF: 0000:0c:00.0\\nGPU: 1\\n'", {}, "2 AMD GPUs"),
        ("amd-smi", "printf 'GPU: 0\\nGPU: 1\\n'", {"ROCR_VISIBLE_DEVICES": "1"}, "1 AMD GPU"),
        ("rocm-smi", "printf 'GPU[0]\\t: Device Name: a\\nGPU[0]\\t: Device ID: 1\\n'", {}, "1 AMD GPU"),
        ("npu-smi", NPU, {}, "2 Ascend NPUs"),
        (
            "xpu-smi",
            """echo '{"device_list": [{"device_id": 0, "pci_device_id": "0x1"}]}'""",
            {},
            "1 Intel GPU",
        ),
    ],
)
def test_accelerators_are_counted(
    host: Host, monkeypatch: pytest.MonkeyPatch, tool: str, script: str, variables: dict[str, str], found: str
) -> None:
    monkeypatch.setattr("platform.system", lambda: "Linux")
    host.install(tool, script=script)
    hardware = detect_hardware({"PATH": host.path, **variables})
    assert hardware.description == found
    assert Accelerators(hardware.count, environment=variables).free == hardware.count


def test_apple_silicon_is_one_accelerator(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("platform.system", lambda: "Darwin")
    monkeypatch.setattr("platform.machine", lambda: "arm64")
    hardware = detect_hardware({"PATH": ""})
    assert (hardware.description, hardware.count) == ("Apple silicon", 1)


def test_a_model_takes_the_gpus_that_its_weights_or_its_arguments_need(host: Host) -> None:
    host.install("vllm")
    host.install("nvidia-smi", script=NVIDIA)
    folder = host.weights("b")
    assert host.plans("b")[0].turns.accelerators == 1
    assert host.plans("b", "--", "-tp", "2", "-pp=2")[0].turns.accelerators == 4
    assert "takes 8" in host.refusal("b", "--", "-tp", "8")
    with (folder / "model.safetensors").open("wb") as file:
        file.truncate(30 << 30)
    assert host.plans("b")[0].turns.cards == {"2"}
    (plan,) = host.plans("b", env={"CUDA_VISIBLE_DEVICES": "0,1,3", "CUDA_DEVICE_ORDER": "PCI_BUS_ID"})
    assert (plan.turns.accelerators, plan.turns.vendor) == (2, "nvidia")
    assert "--tensor-parallel-size 2" in " ".join(plan.container.arguments)


def test_manifests_take_turns_only_beside_a_model_on_accelerators_that_were_found(host: Host) -> None:
    def turns(*words: str, accelerators: int | None = None) -> tuple[int | None, list[int]]:
        options = host.options(*words, accelerators=accelerators)
        return options.accelerators, [plan.turns.accelerators for plan in make_plans(options, path=host.path)]

    host.install("llama-server", "mine")
    host.write("b.gguf")
    for vendor in ("cpu", "nvidia"):
        host.write(f"{vendor}.yaml", SERVICE.replace("VENDOR", vendor).encode())
    assert turns("cpu.yaml", "b.gguf") == (1, [0, 1])
    assert turns("cpu.yaml", "b.gguf", accelerators=3) == (3, [1, 1])
    host.install("nvidia-smi", script=NVIDIA)
    assert turns("nvidia.yaml") == (None, [0])
    assert turns("nvidia.yaml", "b.gguf") == (4, [1, 1])
    assert turns("cpu.yaml", "b.gguf") == (4, [0, 1])


def test_names_are_unique_and_a_reload_changes_nothing(host: Host) -> None:
    host.install("llama-server", "mine")
    host.write("m.yaml", SERVICE.replace("VENDOR", "cpu").encode())
    host.write("one/a.gguf")
    host.write("two/a.gguf")
    options = host.options("one/a.gguf", "m.yaml", "two/a.gguf")
    plans = make_plans(options, path=host.path)
    assert [(plan.name, plan.container.command[0]) for plan in plans] == [
        ("a", "mine"),
        ("a-2", "llama-server"),
        ("a-3", "llama-server"),
    ]
    assert make_plans(options, path=host.path) == plans


DISTILBERT = {"architectures": ["DistilBertForSequenceClassification"], "model_type": "distilbert"}


@pytest.mark.parametrize(
    ("config", "reason"),
    [
        (DISTILBERT | {"num_labels": 2}, "vLLM is not known to run distilbert models"),
        ({"architectures": ["Dinov2Model"], "num_channels": 3}, "it is no language model"),
    ],
)
def test_a_model_that_no_engine_runs_gets_a_warning_and_no_task(
    host: Host, config: dict[str, object], reason: str
) -> None:
    host.install("vllm")
    host.weights("b")
    host.write("b/config.json", json.dumps(config).encode())
    (planned,) = host.options("b").lineup.plan.models.values()
    assert any(reason in each.text for each in planned.notes if each.level is Level.WARNING)
    assert planned.service.spec.model.task is None
    assert '"capabilities":[]' in "".join(planned.manifest["metadata"]["annotations"].values())


def test_no_engine_is_advised_for_a_voice(host: Host) -> None:
    host.write("voice/config.json", b'{"model_type": "style_text_to_speech_2"}')
    host.write("voice/model.onnx", b"weights")
    message = host.refusal("voice")
    assert "no engine is known to run it" in message
    assert "install" not in message

"""What `deploy --standby` chooses, and what it refuses."""

from pathlib import Path
from typing import Any

import pytest
from noctaya_api.v1alpha1.inference_runtime import Family
from noctaya_cli.deploy import lookup
from noctaya_cli.deploy.target import without_cluster
from noctaya_cli.main import app
from noctaya_cli.text.yaml_text import yaml_text
from noctaya_cli.validation import validate
from typer.testing import CliRunner

from .samples import GIB, Object, checkpoint, gguf, gpu_node, node, runtime
from .store import NODES, SERVICE, Store
from .test_planning import A100, args, plan, refusal, runtime_name

SHARED = "nvidia.com/gpu.shared"
PRIORITIES = "--enable-priority-scheduling --default-priority-value 0 --disable-priority-preemption"


def shared_node(product: str = "NVIDIA-L40S", mib: int = 46_068, shares: int = 3, **more: Any) -> Object:
    made = gpu_node(
        product, mib, labels={"nvidia.com/gpu.replicas": str(shares), **more.pop("labels", {})}, **more
    )
    made["status"]["allocatable"] |= {"nvidia.com/gpu": "0", SHARED: str(shares * more.get("count", 1))}
    return made


@pytest.mark.parametrize(
    ("options", "flags"),
    [
        ({}, "--max-model-len auto --gpu-memory-utilization 0.900"),
        ({"engine": Family.SGLANG}, f"--mem-fraction-static 0.950 --max-total-tokens 136053 {PRIORITIES}"),
        ({"image": "example/vllm:1"}, "--gpu-memory-utilization 0.900"),
    ],
)
def test_it_takes_the_shared_resource_and_writes_what_validate_accepts(
    tmp_path: Path, options: Object, flags: str
) -> None:
    made = plan(
        checkpoint(), gpu_node(*A100), shared_node(ram="128Gi"), runtime("whole"), standby="8h", **options
    )
    assert made.new_objects[0]["spec"]["accelerator"]["resourceName"] == SHARED
    assert args(made) == flags
    spec = made.service["spec"]
    assert (spec["scaling"]["standby"], spec["resources"]["memory"]) == ("8h", "23Gi")  # over 15.3 + 4
    assert made.notes == ()
    (file := tmp_path / "all.yaml").write_text(yaml_text([*made.new_objects, made.service]))
    assert validate([file]).problems == ()


@pytest.mark.parametrize("options", [{"accelerators": 2}, {"engine_args": ("--tensor-parallel-size", "2")}])
def test_it_takes_several_cards_that_are_asked_for_and_names_the_risk(
    tmp_path: Path, options: Object
) -> None:
    made = plan(checkpoint(), shared_node(count=2, ram="128Gi"), standby="8h", **options)
    assert made.service["spec"]["resources"]["accelerators"] == 2
    assert "--tensor-parallel-size 2" in args(made)
    assert " GiB of each device are left" in "\n".join(made.summary)
    assert ["may be of one and the same device" in note for note in made.notes] == [True]
    (file := tmp_path / "all.yaml").write_text(yaml_text([*made.new_objects, made.service]))
    assert validate([file]).problems == ()


@pytest.mark.parametrize(("version", "memory"), [("0.34.1", "26Gi"), ("0.35.0", "20Gi")])
def test_an_older_vllm_gets_memory_for_its_larger_copy(version: str, memory: str) -> None:
    made = plan(checkpoint(), shared_node(ram="64Gi"), standby="8h", image=f"vllm/vllm-openai:v{version}")
    assert made.service["spec"]["resources"]["memory"] == memory


def test_the_share_leaves_2_gb_for_each_other_model_and_decides_the_context() -> None:
    made = plan(checkpoint(), shared_node("NVIDIA-A10", 23_028, ram="56Gi"), standby="8h")
    assert args(made).endswith("--gpu-memory-utilization 0.830")
    summary = "\n".join(made.summary)
    assert "about 6,144 of the model's 40,960 tokens" in summary
    assert "3.8 GiB of the device are left for 2 other models" in summary
    assert made.notes == ("node nvidia-a10 has 3 shares, but RAM for only 2 of this size on standby",)


def test_too_many_shares_are_refused_with_a_share_that_works() -> None:
    crowded = shared_node("NVIDIA-A10", 23_028, shares=8)
    said = refusal(checkpoint(), crowded, standby="8h")
    assert "room for only 2 other models on standby: pass -- --gpu-memory-utilization 0.83" in said
    made = plan(checkpoint(), crowded, standby="8h", engine_args=("--gpu-memory-utilization", "0.83"))
    assert args(made).count("--gpu-memory-utilization") == 1


def test_a_runtimes_own_share_gives_way() -> None:
    own = runtime("own", args=("--gpu-memory-utilization", "0.98"))
    own["spec"]["accelerator"]["resourceName"] = SHARED
    made = plan(checkpoint(), shared_node("NVIDIA-A10", 23_028), own, standby="8h")
    assert (runtime_name(made), args(made).split()[-1]) == ("own", "0.830")


def test_a_period_shorter_than_the_idle_time_gets_a_note() -> None:
    made = plan(checkpoint(), shared_node(), standby="90s")
    assert any("scaleDownStabilization" in note for note in made.notes)


def test_without_a_cluster_it_assumes_a_shared_gpu_and_two_other_models() -> None:
    made = plan(checkpoint(), inventory=without_cluster("none"), standby="8h", accelerator_memory=24 * GIB)
    assert made.new_objects[0]["spec"]["accelerator"] == {"resourceName": SHARED}
    assert args(made).endswith("0.840")


@pytest.mark.parametrize(
    ("objects", "options", "said"),
    [
        ([gpu_node(*A100)], {}, "node nvidia-a100-sxm4-80gb has nvidia.com/gpu, not shared"),
        ([gpu_node(*A100)], {"accelerator_memory": 80 * GIB}, "needs a time-sliced accelerator"),
        ([node()], {}, "needs a time-sliced accelerator"),
        ([shared_node(labels={"nvidia.com/gpu.sharing-strategy": "mps"})], {}, "split by MPS"),
        ([shared_node(ram="19Gi")], {}, "needs 20.0 GiB of RAM on standby"),
        (
            [shared_node()],
            {"engine": Family.TGI},
            "needs vLLM or SGLang, but hf://org/model would run on tgi",
        ),
        ([gpu_node(*A100), runtime("whole")], {"runtime": "whole"}, "nvidia.com/gpu is not shared"),
        ([gpu_node(*A100), runtime("tgi", Family.TGI)], {"runtime": "tgi"}, "but tgi runs tgi"),
        ([shared_node()], {"engine_args": ("--gpu-memory-utilization", "1")}, "leaves no room"),
        ([shared_node()], {"engine_args": ("-tp", "2")}, "no suitable node has 2 time-sliced cards"),
        ([shared_node(count=2)], {"accelerators": 4}, "no suitable node has 4 time-sliced cards"),
        ([gpu_node(*A100, count=2)], {"accelerators": 2}, "needs a time-sliced accelerator"),
    ],
)
def test_what_cannot_work_is_refused(objects: list[Object], options: Object, said: str) -> None:
    assert said in refusal(checkpoint(), *objects, standby="8h", **options)


def test_a_gguf_model_is_refused() -> None:
    assert "would run on llamacpp or ollama" in refusal(gguf(), shared_node(), standby="8h")


@pytest.mark.parametrize("words", [["soon"], ["8"], ["500ms"], ["9000h"]])
def test_wrong_usage(words: list[str]) -> None:
    result = CliRunner().invoke(app, ["deploy", "hf://org/model", "--dry-run", "--standby", *words])
    assert (result.exit_code, "--standby" in result.stderr) == (2, True)


@pytest.mark.parametrize(
    ("level", "code", "said"),
    [
        ("baseline", 1, "label the namespace pod-security.kubernetes.io/enforce=privileged"),
        ("privileged", 0, "on standby after 10m idle"),
        ("hidden", 0, "needs the Pod Security level privileged, which was not checked"),
    ],
)
def test_the_namespace_is_checked_before_anything_is_written(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, level: str, code: int, said: str
) -> None:
    monkeypatch.setattr(lookup, "inspect_model", lambda *_, **__: checkpoint())
    with Store() as api:
        api.collections[NODES] = [shared_node()]
        namespace = "/api/v1/namespaces/models"
        api.objects[namespace] = {"metadata": {"labels": {"pod-security.kubernetes.io/enforce": level}}}
        api.forbidden |= {f"GET {namespace}"} if level == "hidden" else set()
        words = [
            "deploy",
            "hf://Qwen/Qwen3-8B",
            "--standby",
            "8h",
            "--kubeconfig",
            str(api.kubeconfig(tmp_path)),
        ]
        result = CliRunner().invoke(app, words)
    assert (result.exit_code, said in result.output) == (code, True), result.output
    assert (bool(api.writes), SERVICE in api.objects) == (not code, not code)

"""What the engine's Pod gets from its family."""

from __future__ import annotations

from typing import Any

import pytest
from noctaya_api.v1alpha1.inference_runtime import Family
from noctaya_operator.kube.objects import Object
from samples import engine, env_of, gateway, plan, pod_of, runtime, service

HEALTH = {"httpGet": {"path": "/health", "port": "http"}}
VLLM = {"image": "vllm/vllm-openai:v0.35.0"}
PREWARM = {"prewarm": True}
SHARED = {"strategy": "SharedPVC", "prewarm": True}


def container(family: str, spec: Object | None = None, **runtime_spec: Any) -> Object:
    return engine(plan(service(**(spec or {})), on=runtime(family=family, **runtime_spec)))


@pytest.mark.parametrize("family", Family)
def test_the_runtimes_own_variables_win(family: Family) -> None:
    spec = {"model": {"source": {"secretRef": {"name": "hub"}}}, "cache": {"kernels": True}}
    health = {"startup": {**HEALTH, "failureThreshold": 100}}
    own = [{"name": entry["name"], "value": "own"} for entry in container(family, spec, health=health)["env"]]
    assert container(family, spec, health=health, container={"env": own})["env"] == own


def test_sglang_generates_no_token_for_a_probe_and_gets_five_seconds() -> None:
    health = {"liveness": HEALTH, "readiness": {**HEALTH, "timeoutSeconds": 2}}
    sglang = container("sglang", health=health)
    assert env_of(sglang)["SGLANG_ENABLE_HEALTH_ENDPOINT_GENERATION"] == "false"
    timeouts = [sglang[f"{kind}Probe"]["timeoutSeconds"] for kind in ("startup", "liveness", "readiness")]
    assert timeouts == [5, 5, 2]


@pytest.mark.parametrize(("failures", "seconds"), [(180, "1830"), (3, None), (2**30, "2000000")])
def test_vllm_loads_as_long_as_the_startup_probe_allows(failures: int, seconds: str | None) -> None:
    health = {"startup": {**HEALTH, "initialDelaySeconds": 30, "failureThreshold": failures}}
    assert env_of(container("vllm", health=health)).get("VLLM_ENGINE_READY_TIMEOUT_S") == seconds


@pytest.mark.parametrize(
    ("family", "variable"), [("vllm", "VLLM_CACHE_ROOT"), ("sglang", "SGLANG_CACHE_DIR")]
)
def test_compiled_code_is_kept_by_image(family: str, variable: str) -> None:
    first, again, newer = (
        env_of(container(family, container={"image": f"a:{tag}"}))[variable] for tag in "112"
    )
    assert first == again != newer
    assert first.startswith("/cache/compiled/engine-")


@pytest.mark.parametrize(
    ("cache", "runtime_spec", "kept"),
    [
        (PREWARM, {"container": VLLM}, True),
        (PREWARM, {"podSecurity": {"runAsUser": 1000}}, True),
        (PREWARM, {}, False),
        (PREWARM, {"container": VLLM, "podTemplate": {"spec": {"securityContext": {"runAsUser": 7}}}}, False),
        ({}, {"container": {"env": [{"name": "HF_HOME", "value": "/home/engine"}]}}, False),
        ({**PREWARM, "strategy": "HostPath"}, {"container": VLLM}, True),
        ({**PREWARM, "strategy": "HostPath"}, {"container": VLLM, "podSecurity": {"runAsUser": 1000}}, False),
        (SHARED, {"container": VLLM}, False),
        ({"strategy": "None"}, {"container": VLLM}, False),
    ],
)
def test_compiled_code_is_kept_only_where_the_engine_can_write(
    cache: Object, runtime_spec: Object, kept: bool
) -> None:
    assert ("VLLM_CACHE_ROOT" in str(container("vllm", {"cache": cache}, **runtime_spec))) is kept


@pytest.mark.parametrize(
    ("family", "vendor", "kept", "absent"),
    [
        (
            "vllm",
            "nvidia",
            "TRITON_CACHE_DIR FLASHINFER_WORKSPACE_BASE CUDA_CACHE_PATH",
            "AMD_COMGR_CACHE_DIR",
        ),
        ("sglang", "amd", "SGLANG_JIT_CACHE_DIR MIOPEN_CUSTOM_CACHE_DIR", "CUDA_CACHE_PATH"),
        ("llamacpp", "nvidia", "CUDA_CACHE_PATH", "TRITON_CACHE_DIR"),
    ],
)
def test_kernels_are_kept_on_request(family: str, vendor: str, kept: str, absent: str) -> None:
    env = env_of(container(family, {"cache": {"kernels": True}}, vendor=vendor))
    assert all(env[name].startswith("/cache/compiled/engine-") for name in kept.split())
    assert absent not in env
    assert env_of(container(family, vendor=vendor)).keys().isdisjoint(kept.split())


@pytest.mark.parametrize(
    ("family", "cache", "kept"),
    [
        ("vllm", {"kernels": True}, True),
        ("vllm", {}, False),
        ("vllm", {"kernels": True, "strategy": "PerReplica"}, False),
        ("vllm", {"kernels": True, **SHARED}, False),
        ("sglang", {"kernels": True}, False),
    ],
)
def test_vllms_bytecode_is_kept_with_the_kernels_on_a_lasting_disk(
    family: str, cache: Object, kept: bool
) -> None:
    env = env_of(container(family, {"cache": cache}, container={"image": "vllm/vllm-openai:v0.31.0"}))
    assert env.get("PYTHONPYCACHEPREFIX", "").startswith("/cache/compiled/engine-") is kept


@pytest.mark.parametrize(
    ("image", "has_bytecode"),
    [
        ("vllm/vllm-openai:v0.32.0-cu129", True),
        ("mirror.example:5000/vllm/vllm-openai:v0.35.0", True),
        ("vllm/vllm-openai-cpu:v0.35.0", True),
        ("vllm/vllm-openai-rocm:v0.35.0", False),
        ("vllm/vllm-openai:latest", False),
        ("team/vllm-openai:v0.35.0", False),
        ("quay.io/ascend/vllm-ascend:v0.35.0rc1", False),
    ],
)
def test_an_images_own_bytecode_is_not_hidden(image: str, has_bytecode: bool) -> None:
    env = env_of(container("vllm", {"cache": {"kernels": True}}, container={"image": image}))
    assert ("PYTHONPYCACHEPREFIX" not in env) is has_bytecode


def test_a_tenant_of_a_shared_claim_can_write_only_its_own_kernels() -> None:
    serving = container("vllm", {"cache": {**SHARED, "claimName": "all", "kernels": True}}, container=VLLM)
    assert env_of(serving)["VLLM_CACHE_ROOT"].startswith("/cache/compiled/")
    assert serving["volumeMounts"][1:] == [
        {"name": "model-cache", "mountPath": "/cache", "readOnly": True},
        {"name": "model-cache", "mountPath": "/cache/compiled", "subPath": "compiled/service_chat"},
    ]


@pytest.mark.parametrize(("cache", "cause"), [(SHARED, "podSecurity"), ({"strategy": "None"}, "None")])
def test_a_note_says_why_kernels_are_not_kept(cache: Object, cause: str) -> None:
    planned = plan(service(cache={**cache, "kernels": True}))
    assert "/cache/compiled" not in str(engine(planned))
    assert any("cache.kernels" in note and cause in note for note in planned.notes)


def test_weights_stay_read_only_beside_compiled_code() -> None:
    assert container("vllm", {"uri": "s3://bucket/model"}, container=VLLM)["volumeMounts"][1:] == [
        {"name": "model-cache", "mountPath": "/cache", "readOnly": True},
        {"name": "model-cache", "mountPath": "/cache/compiled", "subPath": "compiled"},
    ]


@pytest.mark.parametrize(
    "args",
    [
        ["--served_model_name", "own"],
        ["--served_model_name=own"],
        ["--config", "/etc/vllm.yaml"],
        ["bash", "-ec", "vllm serve \\\n--served-model-name own"],
    ],
)
def test_no_second_name_is_added(args: list[str]) -> None:
    assert container("vllm", {"cache": PREWARM}, container={"args": args})["args"] == args


@pytest.mark.parametrize(
    ("family", "prewarm", "variables"),
    [
        ("vllm", False, ["VLLM_USE_MODELSCOPE"]),
        ("sglang", False, ["SGLANG_USE_MODELSCOPE"]),
        ("vllm", True, []),
        ("sglang", True, []),
        ("custom", True, ["VLLM_USE_MODELSCOPE"]),
    ],
)
def test_modelscope_is_chosen_by_the_familys_variable(
    family: str, prewarm: bool, variables: list[str]
) -> None:
    env = env_of(container(family, {"uri": "modelscope://org/model", "cache": {"prewarm": prewarm}}))
    assert [name for name in env if name.endswith("USE_MODELSCOPE")] == variables


@pytest.mark.parametrize(
    ("uri", "advice"),
    [("modelscope://org/model", "set cache.prewarm"), ("hf://hf.co/org/model", "write hf://org/model")],
)
def test_a_model_that_the_engine_will_not_find_is_noted(uri: str, advice: str) -> None:
    (note,) = plan(service(uri=uri), on=runtime(family="tgi")).notes
    assert note.endswith(advice)


@pytest.mark.parametrize(
    ("family", "args", "offline"),
    [
        ("vllm", ["--lora-modules", "a=/adapters/a", "b=org/b"], False),
        ("vllm", ["--speculative_config", '{"model": "org/draft"}'], False),
        ("vllm", ["--speculative-config.model=org/draft"], False),
        ("sglang", ["--tokenizer-path", "org/tokenizer"], False),
        ("tgi", ["--lora-adapters", "org/a@v1,org/b@v1"], False),
        ("vllm", ["--lora-modules", "org/a=/adapters/a", "--tokenizer", "{{ .Model.Path }}"], True),
        ("vllm", ["--served-model-name", "org/name", "-sc", '{"method": "ngram"}'], True),
        ("custom", ["--tokenizer", "org/tokenizer"], True),
    ],
)
def test_the_hub_is_off_unless_another_repository_is_named(
    family: str, args: list[str], offline: bool
) -> None:
    env = env_of(container(family, {"cache": PREWARM, "runtime": {"argsOverride": args}}))
    assert ("HF_HUB_OFFLINE" in env, "TRANSFORMERS_OFFLINE" in env) == (offline, offline)


def test_further_downloads_use_the_mirror_and_avoid_a_read_only_cache() -> None:
    spec = {"cache": SHARED, "model": {"source": {"endpoint": "https://mirror.example.com"}}}
    env = env_of(container("vllm", spec, container={"env": [{"name": "HF_HUB_OFFLINE", "value": "0"}]}))
    assert env.keys() == {"HF_HUB_OFFLINE", "HF_MODULES_CACHE", "HF_ENDPOINT"}


def test_ollama_listens_on_the_port_keeps_its_model_and_is_probed_at_the_root() -> None:
    planned = plan(on=runtime(family="ollama", container={"port": {"containerPort": 9000}}))
    expected = {"OLLAMA_HOST": "0.0.0.0:9000", "OLLAMA_KEEP_ALIVE": "-1", "OLLAMA_MODELS": "/cache/ollama"}
    assert expected.items() <= env_of(engine(planned)).items()
    assert engine(planned)["startupProbe"]["httpGet"]["path"] == "/"
    assert env_of(pod_of(gateway(planned))["containers"][0])["NOCTAYA_HEALTH_PATH"] == "/"


@pytest.mark.parametrize("family", ["tgi", "tei"])
def test_hugging_faces_engines_get_the_revision(family: str) -> None:
    spec = {"uri": "hf://org/model@v2"}
    assert container(family, spec)["args"] == ["org/model", "--revision", "v2"]
    own = {"env": [{"name": "REVISION", "value": "v1"}]}
    assert container(family, spec, container=own)["args"] == ["org/model"]


@pytest.mark.parametrize("family", ["llamacpp", "tgi", "tei"])
def test_m3_an_engine_that_reads_no_token_file_gets_a_note_and_no_variable(family: str) -> None:
    model, on = {"source": {"secretRef": {"name": "hub"}}}, runtime(family=family)
    planned = plan(service(model=model), on=on)
    assert "secretKeyRef" not in str(engine(planned))
    assert planned.notes[0].endswith("or set cache.prewarm")
    assert plan(service(model=model, cache=PREWARM), on=on).notes == ()


def test_only_engines_that_cut_answers_wait_for_the_last_connection() -> None:
    tgi, ollama, tei = (
        container(family, lifecycle={"preStopDrain": True})["lifecycle"]["preStop"]
        for family in ("tgi", "ollama", "tei")
    )
    assert tgi.keys() == ollama.keys() == {"exec"}
    assert tei == {"sleep": {"seconds": 2}}

"""From manifests to what will be run."""

import sys
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest
from noctaya_api.v1alpha1 import InferenceRuntime, LLMService
from noctaya_cli.errors import OptionError
from noctaya_cli.fit.size import Capacity, Memory, Size
from noctaya_cli.local.plan.gateway_plan import optional_settings
from noctaya_cli.local.plan.planning import UNUSED_SIZE, Provisions
from noctaya_cli.local.plan.probes import Exec, GrpcHealth, HttpGet, Probe, TcpSocket
from noctaya_cli.local.plan.scaling_policy import ScalingPolicy
from noctaya_cli.local.plan.service_plan import ServicePlan
from noctaya_cli.local.plan.variants import check_variant_names, with_adapters
from noctaya_cli.manifests.rendering import PlanError
from noctaya_core.engine.adapters import AdapterVersion
from noctaya_service.demand.need import ScaleOut

from .planned import plan_services

PYTHON = Path(sys.executable)


def runtime(container: dict[str, Any] | None = None, **spec: Any) -> InferenceRuntime:
    default = {
        "image": "example/model",
        "command": [PYTHON.name],
        "args": ["--model", "{{ .Model.Path }}", "--port", "8000"],
        "port": {},
    }
    whole = {"vendor": "cpu", "container": default | (container or {})} | spec
    return InferenceRuntime.model_validate({"metadata": {"name": "engine"}, "spec": whole})


def service(uri: str = "pvc://models/tiny", **spec: Any) -> LLMService:
    whole = {"model": {"source": {"uri": uri}}, "runtime": {"name": "engine"}} | spec
    return LLMService.model_validate({"metadata": {"name": "tiny"}, "spec": whole})


@pytest.fixture
def here(tmp_path: Path) -> Provisions:
    (tmp_path / "models" / "tiny").mkdir(parents=True)
    (tmp_path / "keys").mkdir()
    (tmp_path / "keys" / "api").write_text("secret\n")
    volumes, secrets = {"models": tmp_path / "models"}, {"keys": tmp_path / "keys"}
    return Provisions(volumes=volumes, secrets=secrets, path=str(PYTHON.parent))


def plan(
    here: Provisions, svc: LLMService | None = None, engine: InferenceRuntime | None = None
) -> ServicePlan:
    (planned,) = plan_services([svc or service()], [engine or runtime()], here)
    return planned


def refusal(here: Provisions, svc: LLMService | None = None, engine: InferenceRuntime | None = None) -> str:
    with pytest.raises(PlanError) as caught:
        plan(here, svc, engine)
    return str(caught.value)


def test_a_claim_is_the_directory_that_was_given_for_it(here: Provisions) -> None:
    container = plan(here).container
    directory = here.volumes["models"] / "tiny"
    assert container.command_line(port=8123) == [PYTHON.name, "--model", str(directory), "--port", "8123"]


def test_a_claim_without_a_directory_names_the_option(here: Provisions) -> None:
    assert refusal(here, service("pvc://other/x")) == (
        "LLMService/tiny: spec.model.source.uri: say where the claim other is: --volume other=DIR"
    )


def test_a_path_that_is_not_in_the_claim_is_an_error(here: Provisions) -> None:
    message = refusal(here, service("pvc://models/none"))
    assert "models/none does not exist" in message


def test_hub_models_are_passed_on_with_a_note(here: Provisions) -> None:
    planned = plan(here, service("hf://org/name"))
    assert "org/name" in planned.container.command_line(port=1)
    assert any("downloads hf://org/name itself" in note for note in map(str, planned.notes))


def test_modelscope_models_bring_their_environment(here: Provisions) -> None:
    planned = plan(here, service("modelscope://org/name"))
    assert planned.container.process_environment(port=1, base={})["VLLM_USE_MODELSCOPE"] == "true"


def test_oci_models_are_refused_with_a_way_out(here: Provisions) -> None:
    assert "use pvc://" in refusal(here, service(f"oci://registry.example/m@sha256:{'0' * 64}"))


def test_an_image_without_a_command_can_not_be_run(here: Provisions) -> None:
    assert refusal(here, None, runtime({"command": []})) == (
        "InferenceRuntime/engine: spec.container.command: is needed without a cluster: what the image "
        "example/model would start is not known here"
    )


def test_a_command_that_is_no_program_here_is_an_error(here: Provisions) -> None:
    assert "no-such-engine is not a program" in refusal(here, None, runtime({"command": ["no-such-engine"]}))


def test_values_from_elsewhere_are_refused(here: Provisions) -> None:
    env = [{"name": "TOKEN", "valueFrom": {"secretKeyRef": {"name": "s", "key": "k"}}}]
    message = refusal(here, None, runtime({"env": env}))
    assert message.startswith(
        "InferenceRuntime/engine: spec.container.env[TOKEN].valueFrom: can't be resolved"
    )


def test_environment_is_rendered_then_expanded_and_port_is_ours(here: Provisions) -> None:
    env = [
        {"name": "NAME", "value": "{{ .Service.Name }}"},
        {"name": "WHERE", "value": "$(NAME):$(PORT)"},
        {"name": "PORT", "value": "8000"},
    ]
    planned = plan(here, None, runtime({"env": env, "args": ["$(WHERE)", "$$(NAME)"]}))
    environment = planned.container.process_environment(port=8123, base={"HOME": "/home/me"})
    assert environment == {"HOME": "/home/me", "NAME": "tiny", "WHERE": "tiny:8123", "PORT": "8123"}
    assert planned.container.command_line(port=8123)[1:] == ["tiny:8123", "$(NAME)"]


@pytest.mark.parametrize(
    ("arguments", "expected", "fixed"),
    [
        (["--port", "8000"], ["--port", "8123"], "--port 8000"),
        (["--port=8000"], ["--port=8123"], "--port=8000"),
        (["--port", "$(PORT)"], ["--port", "8123"], ""),
        (["--metrics", "8000", "8000"], ["--metrics", "8000", "8000"], ""),
        (["--port", "9000"], ["--port", "9000"], ""),
    ],
)
def test_only_the_containers_port_after_the_port_option_is_rewritten(
    here: Provisions, arguments: list[str], expected: list[str], fixed: str
) -> None:
    planned = plan(here, None, runtime({"args": arguments}))
    assert planned.container.command_line(port=8123)[1:] == expected
    assert planned.container.fixed_port == fixed
    assert any("a free port" in note for note in map(str, planned.notes)) == bool(fixed)


def test_arguments_of_the_service_come_after_those_of_the_runtime(here: Provisions) -> None:
    svc = service(runtime={"name": "engine", "argsOverride": ["--name", "{{ .Service.Name }}"]})
    assert plan(here, svc).container.command_line(port=1)[-2:] == ["--name", "tiny"]


def test_probes_default_to_health_on_the_replicas_own_port(here: Provisions) -> None:
    probes = plan(here).container.probes
    assert probes.startup == Probe(HttpGet("/health"), period=1, failure_threshold=600)
    assert probes.readiness == Probe(HttpGet("/health"), period=10, timeout=1, failure_threshold=3)
    assert probes.liveness is None


def test_probes_of_every_kind_are_taken_over(here: Provisions) -> None:
    health = {
        "startup": {"tcpSocket": {"port": "http"}, "periodSeconds": 2, "failureThreshold": 9},
        "readiness": {
            "httpGet": {"path": "/ready", "port": 8000, "httpHeaders": [{"name": "x", "value": "y"}]},
            "successThreshold": 2,
        },
        "liveness": {"exec": {"command": ["true"]}, "initialDelaySeconds": 3, "timeoutSeconds": 4},
    }
    planned = plan(here, None, runtime(health=health))
    assert planned.container.probes.startup == Probe(TcpSocket(), period=2, failure_threshold=9)
    assert planned.container.probes.readiness == Probe(
        HttpGet("/ready", headers=(("x", "y"),)), success_threshold=2
    )
    assert planned.container.probes.liveness == Probe(Exec(("true",)), initial_delay=3, timeout=4)
    assert planned.endpoint.health_path == "/ready"


def test_a_probe_of_another_port_keeps_it(here: Provisions) -> None:
    planned = plan(here, None, runtime(health={"startup": {"grpc": {"port": 9000, "service": "s"}}}))
    assert planned.container.probes.startup is not None
    assert planned.container.probes.startup.action == GrpcHealth(port=9000, service="s")


def test_a_probe_of_an_unknown_port_name_is_an_error(here: Provisions) -> None:
    engine = runtime(health={"startup": {"tcpSocket": {"port": "grpc"}}})
    assert "unknown port 'grpc'" in refusal(here, None, engine)


@pytest.mark.parametrize(
    ("lifecycle", "drain_timeout", "drain", "grace"),
    [
        (None, "2m", 0, 30),
        ({"terminationGracePeriodSeconds": 7}, "2m", 0, 7),
        ({"preStopDrain": True}, "90s", 90, 92),
        ({"preStopDrain": True, "shell": False}, "90s", 90, 100),
        ({"preStopDrain": True, "terminationGracePeriodSeconds": 300}, "90s", 90, 300),
        ({"preStopDrain": True}, "1500ms", 2, 4),
        ({"preStopDrain": True, "terminationGracePeriodSeconds": 5}, "1500ms", 2, 5),
        ({"preStopDrain": True}, "0s", 0, 30),
    ],
)
def test_drain_and_grace(
    here: Provisions, lifecycle: dict[str, Any] | None, drain_timeout: str, drain: float, grace: float
) -> None:
    svc = service(scaling={"drainTimeout": drain_timeout})
    container = plan(here, svc, runtime(lifecycle=lifecycle)).container
    assert (container.drain, container.grace) == (drain, grace)


def test_scaling_and_endpoint_are_taken_over(here: Provisions) -> None:
    svc = service(
        scaling={
            "min": 1,
            "max": 3,
            "target": 7,
            "scaleDownStabilization": "40s",
            "activationTimeout": "90s",
        },
        endpoint={
            "maxQueue": 5,
            "coldStart": {"mode": "reject", "heartbeats": False, "heartbeatInterval": "300ms"},
            "authentication": {
                "secretRef": {"name": "keys", "key": "api"},
                "limits": {"concurrentRequests": 3},
            },
            "accessLog": "all",
            "streamUsage": "always",
            "stallTimeout": "5m",
            "cors": {"origins": ["*"]},
            "engineKeyRef": {"name": "keys", "key": "api"},
        },
    )
    planned = plan(here, svc)
    assert planned.scaling == ScalingPolicy(
        minimum=1, maximum=3, target=7, stabilization=40, scale_out=ScaleOut(seconds=15)
    )
    endpoint = planned.endpoint
    assert (endpoint.max_queue, endpoint.cold_start_mode) == (5, "reject")
    assert optional_settings(endpoint) == {
        "NOCTAYA_HEARTBEATS": "false",
        "NOCTAYA_ACCESS_LOG": "all",
        "NOCTAYA_STREAM_USAGE": "always",
        "NOCTAYA_STALL_TIMEOUT": "5m0s",
        "NOCTAYA_KEY_CONCURRENT_REQUESTS": "3",
        "NOCTAYA_CORS_ORIGINS": "*",
        "NOCTAYA_MODEL_DESCRIPTION": '{"sleepAfter":31536000}',
        "NOCTAYA_SERVICE_NAME": str(here.volumes["models"] / "tiny"),
    }
    assert (endpoint.heartbeat_interval, endpoint.activation_timeout) == (0.3, 90)
    assert endpoint.api_key_file == endpoint.engine_key_file == here.secrets["keys"] / "api"


def test_authentication_without_its_secret_names_the_option(here: Provisions) -> None:
    svc = service(endpoint={"authentication": {"secretRef": {"name": "other", "key": "api"}}})
    assert "--secret other=DIR" in refusal(here, svc)


def test_a_key_that_is_not_in_the_secret_is_an_error(here: Provisions) -> None:
    svc = service(endpoint={"authentication": {"secretRef": {"name": "keys", "key": "none"}}})
    assert "keys/none does not exist" in refusal(here, svc)


def test_the_yield_timeout_counts_without_turns_too(here: Provisions) -> None:
    assert plan(here, service(scaling={"yieldTimeout": "7s"})).turns.yield_timeout == 7


def test_accelerators_are_noted(here: Provisions) -> None:
    engine = runtime(vendor="nvidia", accelerator={"resourceName": "nvidia.com/gpu"})
    assert "accelerators (nvidia.com/gpu) are not reserved or limited here" in map(
        str, plan(here, None, engine).notes
    )


def test_accelerators_that_are_counted_are_shared_and_more_than_there_are_is_refused(
    here: Provisions,
) -> None:
    engine = runtime(vendor="nvidia", accelerator={"resourceName": "nvidia.com/gpu"})
    large = service(resources={"accelerators": 2}, scaling={"priority": 3, "minRunTime": "5s"})
    counted = replace(here, accelerators=2)
    planned = plan(counted, large, engine)
    assert not [note for note in map(str, planned.notes) if "accelerators" in note]
    assert (planned.turns.accelerators, planned.turns.priority, planned.turns.min_run) == (2, 3, 5.0)
    assert plan(counted, large, runtime()).turns.accelerators == 1, "on a CPU"
    message = refusal(replace(here, accelerators=1), large, engine)
    assert message.endswith("spec.resources.accelerators: the model needs 2, and --accelerators is 1")


def test_a_service_on_the_cpu_takes_an_accelerator_only_if_no_other_names_one(here: Provisions) -> None:
    gpu = runtime(vendor="nvidia", accelerator={"resourceName": "nvidia.com/gpu"})
    gpu = gpu.model_copy(update={"metadata": gpu.metadata.model_copy(update={"name": "gpu"})})
    embedder, chat = service(), service(runtime={"name": "gpu"})

    def taken(*services: LLMService) -> list[int]:
        plans = plan_services(list(services), [runtime(), gpu], replace(here, accelerators=1))
        return [each.turns.accelerators for each in plans]

    assert taken(embedder, chat) == [0, 1]
    assert taken(embedder, embedder) == [1, 1]


def test_a_missing_runtime_names_the_field(here: Provisions) -> None:
    assert refusal(here, service(runtime={"name": "none"})).startswith("LLMService/tiny: spec.runtime.name: ")
    message = refusal(here, service(runtime={"selector": {"vendor": ["nvidia"]}}))
    assert message.startswith("LLMService/tiny: spec.runtime.selector.vendor: ")


def test_the_annotation_keep_is_part_of_the_plan(here: Provisions) -> None:
    kept = service()
    kept.metadata.annotations["serving.noctaya.io/keep"] = "awake 2"
    planned = plan(here, kept)
    assert planned.scaling.minimum == 0
    assert planned.keep is not None
    assert planned.keep.text == "awake 2"
    kept.metadata.annotations["serving.noctaya.io/keep"] = "for ever"
    assert refusal(here, kept).startswith("LLMService/tiny: metadata.annotations[serving.noctaya.io/keep]: ")


def test_revision_mirror_and_token_reach_the_engine_as_on_a_cluster(here: Provisions) -> None:
    source = {"uri": "hf://org/name@v2", "endpoint": "https://mirror.example", "secretRef": {"name": "keys"}}
    svc, token = service(model={"source": source}), here.secrets["keys"] / "token"
    assert any("--secret keys=DIR" in note for note in map(str, plan(here, svc).notes))
    token.write_text("token\n")
    container = plan(here, svc).container
    assert container.arguments[-2:] == ("--revision", "v2")
    assert container.process_environment(port=1, base={}) == {
        "HF_ENDPOINT": "https://mirror.example",
        "HF_TOKEN_PATH": str(token),
        "PORT": "1",
    }
    assert any("revision 'v2'" in note for note in map(str, plan(here, svc, runtime(family="custom")).notes))


def test_ollama_listens_on_the_replicas_own_port(here: Provisions) -> None:
    planned = plan(here, None, runtime({"args": ["serve"]}, family="ollama"))
    assert planned.container.process_environment(port=8123, base={})["OLLAMA_HOST"] == "127.0.0.1:8123"
    assert planned.endpoint.health_path == "/"
    (note,) = planned.notes
    assert note.text.startswith("the command line names no model, so the engine is asked for tiny")


def test_the_images_version_and_user_do_not_apply_to_a_local_program(here: Provisions) -> None:
    image = {"image": "vllm/vllm-openai:v0.35.0", "args": []}
    engine = runtime(image, lifecycle={"preStopDrain": True}, podSecurity={"runAsUser": 1000})
    container = plan(here, None, engine).container
    assert (container.arguments, container.environment) == ((), ())


GIB = 1 << 30
CARDS = Capacity(devices=(Memory(total=8 * GIB), Memory(total=24 * GIB)), host=Memory(total=16 * GIB))
GPU = runtime(vendor="nvidia", accelerator={"resourceName": "nvidia.com/gpu"})
SIZED = service(resources={"fraction": {"memory": "12Gi"}, "memory": "2Gi"})


@pytest.mark.parametrize(
    ("engine", "capacity", "amount", "size"),
    [
        (GPU, CARDS, 1, Size(device=12 * GIB, host=2 * GIB)),
        (runtime(), CARDS, 0, Size(host=12 * GIB)),
        (GPU, None, 1, None),
        (GPU, replace(CARDS, devices=(Memory(), Memory())), 1, None),
    ],
)
def test_a_fraction_is_the_size_where_memory_is_counted(
    here: Provisions, engine: InferenceRuntime, capacity: Capacity | None, amount: int, size: Size | None
) -> None:
    planned = plan(replace(here, accelerators=2, capacity=capacity), SIZED, engine)
    assert (planned.turns.accelerators, planned.turns.size) == (amount, size)
    assert (UNUSED_SIZE in map(str, planned.notes)) == (size is None)


def test_a_fraction_is_refused_beyond_the_accelerators_memory(here: Provisions) -> None:
    wide = service(resources={"fraction": {"memory": "12Gi"}, "accelerators": 2})
    assert refusal(replace(here, accelerators=2, capacity=CARDS), wide, GPU).endswith(
        "fraction.memory: 12.0 GiB is more than each of 2 accelerators has (8.0 GiB)"
    )


@pytest.mark.parametrize(
    ("variant", "message"),
    [
        ({"adapter": {"uri": "pvc://other/sql"}}, "--volume other=DIR"),
        ({"defaults": {"temprature": 0}}, "did you mean temperature"),
    ],
)
def test_a_mistake_in_a_variant_names_it(here: Provisions, variant: dict[str, Any], message: str) -> None:
    text = refusal(here, service(variants=[{"name": "sql", **variant}]))
    assert "spec.variants[sql]" in text
    assert message in text


def test_a_variant_shares_its_name_with_nothing(here: Provisions) -> None:
    planned = plan(here, service(variants=[{"name": "sql", "defaults": {"seed": 1}}]))
    with pytest.raises(OptionError, match="and an alias"):
        check_variant_names([planned], {"sql": ("tiny",)})
    with pytest.raises(OptionError, match="and a variant of tiny"):
        check_variant_names([planned, replace(planned, name="other")], {})


def test_adapters_are_a_new_engine_for_sglang(here: Provisions) -> None:
    tuned = service(variants=[{"name": "sql", "adapter": {"uri": "hf://acme/sql"}}])
    bare = plan(here, tuned, runtime(family="sglang"))
    assert bare.adapter_base.location.uri == str(here.volumes["models"] / "tiny")
    version = AdapterVersion(folder="sql-1", digest="1", rank=8)
    planned = with_adapters(bare, bare.adapter_base.support.for_engine([version], "/a$$b"))
    assert "--lora-paths sql-1=/a$$b/sql-1" in " ".join(planned.container.command_line(port=1))
    assert planned.engine != bare.engine


@pytest.mark.parametrize("files", [{}, {"chat.jinja": "text"}])
def test_a_run_warns_that_it_ignores_a_services_files(here: Provisions, files: dict[str, str]) -> None:
    notes = plan(here, service(runtime={"name": "engine", "files": files})).notes
    assert any("runtime.files is ignored" in each.text for each in notes) is bool(files)

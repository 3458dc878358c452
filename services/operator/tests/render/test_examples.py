"""The shipped examples, read from their files: valid, resolved among each other, rendered whole."""

from __future__ import annotations

from dataclasses import dataclass
from pathlib import Path

import pytest
import yaml
from noctaya_api.v1alpha1 import InferenceRuntime, LLMService
from noctaya_api.v1alpha1.inference_runtime import Family
from noctaya_core.manifests.loading import Manifests, load_manifests
from noctaya_operator.defaults import Defaults
from noctaya_operator.kube.objects import Object
from noctaya_operator.plan.service import ServicePlan, plan_service
from noctaya_operator.render.backend import render_backend_service
from samples import IMAGES, backend, engine, objects, plan, pod_of

EXAMPLES = Path(__file__).parents[4] / "examples"
ENGINES = [f"engines/{family}" for family in Family if family is not Family.CUSTOM]
PRODUCT = "serving.noctaya.io/ascend-product"


@dataclass(frozen=True, kw_only=True)
class Profile:
    runtime: str
    service: str
    image: str
    resource: str
    nodes: dict[str, str]
    failures: int
    command: tuple[str, ...] = ()
    grace: int = 124
    """The default drain of 120 s, 2 s before it and 2 s more."""


def nvidia(device: str, service: str, nodes: dict[str, str]) -> Profile:
    return Profile(
        runtime=f"vllm-nvidia-{device}",
        service=service,
        image="vllm/vllm-openai:v0.35.0",
        resource="nvidia.com/gpu",
        nodes=nodes,
        failures=1200,
    )


def ascend(runtime: str, service: str, tag: str, chip: str, product: str, *, grace: int = 124) -> Profile:
    return Profile(
        runtime=runtime,
        service=service,
        image=f"quay.io/ascend/vllm-ascend:{tag}",
        resource=f"huawei.com/{chip}",
        nodes={"accelerator": f"huawei-{chip}", PRODUCT: product},
        failures=1800,
        command=("vllm", "serve"),
        grace=grace,
    )


PROFILES = {
    "nvidia/a10": nvidia("a10", "qwen2-5-7b-a10", {"nvidia.com/gpu.product": "NVIDIA-A10"}),
    "nvidia/a100": nvidia(
        "a100", "qwen3-8b-a100", {"nvidia.com/gpu.compute.major": "8", "nvidia.com/gpu.compute.minor": "0"}
    ),
    "ascend/310p-duo": ascend(
        "vllm-ascend-310p-duo",
        "qwen-310p-duo-validation",
        "v0.22.1rc1-310p",
        "Ascend310P",
        "atlas-300i-duo",
    ),
    "ascend/310p-pro": ascend(
        "vllm-ascend-310p-pro",
        "qwen-310p-pro-validation",
        "v0.22.1rc1-310p",
        "Ascend310P",
        "atlas-300i-pro",
    ),
    "ascend/910b3": ascend(
        "vllm-ascend", "qwen-910b-validation", "v0.21.0rc1", "Ascend910", "ascend-910b3", grace=64
    ),
}


def planned(folder: str, *, among: tuple[InferenceRuntime, ...] = (), gateways: int = 1) -> ServicePlan:
    manifests = load_manifests([EXAMPLES / folder])
    defaults = Defaults(images=IMAGES, gateway_replicas=gateways)
    given = in_a_cluster(manifests.services[0])
    return plan_service(given, runtimes=among or manifests.runtimes, defaults=defaults)


def in_a_cluster(service: LLMService) -> LLMService:
    placed: Object = service.manifest()
    placed["metadata"] |= {"namespace": "team", "uid": f"uid-of-{service.name}", "generation": 1}
    return LLMService.model_validate(placed)


def everything() -> Manifests:
    return load_manifests([EXAMPLES / folder for folder in (*PROFILES, *ENGINES, "quickstart")])


def test_r25_there_is_an_example_for_each_profile_and_no_other() -> None:
    folders = {str(file.parent.relative_to(EXAMPLES)) for file in EXAMPLES.rglob("service.yaml")}
    plain = {"quickstart", "second-model", "schedules", "pod-template", "fallback"}
    plain |= {"schedulers/hami", "schedulers/volcano", "render-node"}
    assert {name for name in folders if not name.startswith("security/")} == {*PROFILES, *ENGINES, *plain}


@pytest.mark.parametrize("folder", PROFILES)
def test_r25_an_example_is_one_runtime_and_one_service_that_kustomize_finds(folder: str) -> None:
    manifests = load_manifests([EXAMPLES / folder])
    profile = PROFILES[folder]
    assert [runtime.name for runtime in manifests.runtimes] == [profile.runtime]
    assert [service.name for service in manifests.services] == [profile.service]
    listed = yaml.safe_load((EXAMPLES / folder / "kustomization.yaml").read_text())["resources"]
    assert set(listed) == {"runtime.yaml", "service.yaml"}


@pytest.mark.parametrize("folder", PROFILES)
def test_r25_an_example_gets_its_device_and_its_nodes(folder: str) -> None:
    profile, plan = PROFILES[folder], planned(folder)
    pod, container = pod_of(backend(plan)), engine(plan)
    assert container["image"] == profile.image
    assert container["resources"]["limits"][profile.resource] == "1"
    assert pod["nodeSelector"] == profile.nodes
    assert pod["terminationGracePeriodSeconds"] == profile.grace
    assert container["startupProbe"]["failureThreshold"] == profile.failures
    assert container["livenessProbe"]["failureThreshold"] == (30 if folder.startswith("nvidia/") else 6)
    assert container["args"][: len(profile.command)] == list(profile.command)
    path = plan.source.path if plan.prewarm is None else plan.prewarm.target
    assert container["args"][len(profile.command)] == path
    assert profile.service in container["args"]
    assert ("--max-model-len auto" in " ".join(container["args"])) is folder.startswith("nvidia/")


@pytest.mark.parametrize("gateways", [1, 2])
@pytest.mark.parametrize("folder", [*PROFILES, *ENGINES, "quickstart"])
def test_r25_every_example_renders_whole(folder: str, gateways: int) -> None:
    plan = planned(folder, gateways=gateways)
    rendered = objects(plan)
    assert len(rendered) == len(plan.wanted())
    assert "{{" not in str(rendered)


@pytest.mark.parametrize("folder", [*PROFILES, *ENGINES, "quickstart"])
def test_r25_every_example_finds_its_runtime_among_all_of_them(folder: str) -> None:
    alone = planned(folder)
    assert planned(folder, among=everything().runtimes).runtime == alone.runtime


def test_r25_weights_are_downloaded_ahead_where_they_are_large() -> None:
    prewarmed = {folder for folder in PROFILES if planned(folder).prewarm is not None}
    assert prewarmed == {"nvidia/a10", "nvidia/a100"}


def test_the_quickstart_needs_no_device_and_mounts_the_claim_it_names() -> None:
    plan = planned("quickstart")
    assert "Job/smollm2-prewarm" not in objects(plan)
    assert engine(plan)["resources"] == {
        "requests": {"cpu": "200m", "memory": "1Gi"},
        "limits": {"memory": "1Gi"},
    }
    claims = [volume.get("persistentVolumeClaim") for volume in pod_of(backend(plan))["volumes"]]
    assert {"claimName": "models", "readOnly": True} in claims


def test_the_second_model_runs_with_the_runtime_of_the_quickstart() -> None:
    plan = planned("second-model", among=load_manifests([EXAMPLES / "quickstart"]).runtimes)
    assert plan.runtime == planned("quickstart").runtime


def test_the_root_of_the_examples_applies_nothing() -> None:
    root = yaml.safe_load((EXAMPLES / "kustomization.yaml").read_text())
    assert root["kind"] == "Kustomization"
    assert root["resources"] == []


@pytest.mark.parametrize("folder", ENGINES)
def test_the_example_of_a_family_reads_prewarmed_weights_and_frees_an_idle_replica(folder: str) -> None:
    plan = planned(folder)
    assert (f"engines/{plan.runtime.spec.family}", plan.notes) == (folder, ())
    assert plan.prewarm is not None
    assert plan.prewarm.target in str(engine(plan))
    assert plan.serving.drain is not None
    assert plan.serving.drain.watch or plan.serving.drain.wait == 2
    assert plan.serving.keeps_compiled is folder.endswith(("vllm", "sglang"))


def test_the_pod_template_example_reaches_the_engine_and_its_download() -> None:
    manifests = load_manifests([EXAMPLES / "pod-template", EXAMPLES / "nvidia/a10/runtime.yaml"])
    found = objects(plan(in_a_cluster(manifests.services[0]), on=manifests.runtimes[0]))
    for name in ("Deployment/qwen-dedicated", "Job/qwen-dedicated-prewarm"):
        assert pod_of(found[name])["tolerations"][-1]["key"] == "dedicated"


@pytest.mark.parametrize(
    "folders",
    ["quickstart second-model", "many-models/cpu", "engines/llamacpp", "engines/ollama", "engines/tei"],
)
def test_the_models_of_an_example_for_cpus_fit_one_kind_node_with_two_cores(folders: str) -> None:
    free = 2000 - 1250 - 100  # millicores, less those of Kubernetes with KEDA, and of Noctaya's own Pods
    services = load_manifests([EXAMPLES / folder for folder in folders.split()]).services
    assert 0 < sum(1000 * service.spec.resources.cpu.amount for service in services) <= free


METRICS_ON = {"name": "LLAMA_ARG_ENDPOINT_METRICS", "value": "1"}


def with_template(**serving: object) -> Object:
    return {"podTemplate": {"spec": {"containers": [{"name": "serving", **serving}]}}}


@pytest.mark.parametrize(
    ("folder", "without", "fields", "scraped"),
    [
        ("quickstart", "", {}, True),
        ("engines/vllm", "", {}, True),
        ("engines/llamacpp", "", {}, True),
        ("engines/llamacpp", "--metrics", {}, False),
        ("engines/llamacpp", "--metrics", {"metrics": {"queueDepth": "waiting"}}, True),
        ("engines/llamacpp", "--metrics", with_template(env=[METRICS_ON]), True),
        ("engines/llamacpp", "--metrics", with_template(envFrom=[{"configMapRef": {"name": "env"}}]), True),
        ("engines/ollama", "", with_template(envFrom=[{"configMapRef": {"name": "env"}}]), False),
        ("engines/sglang", "", {}, True),
        ("engines/sglang", "--enable-metrics", {}, False),
        ("engines/ollama", "", {}, False),
    ],
)
def test_prometheus_is_told_of_an_engine_without_metrics(
    folder: str, without: str, fields: Object, scraped: bool
) -> None:
    runtime = load_manifests([EXAMPLES / folder]).runtimes[0].manifest()
    runtime["spec"] |= fields
    if without:
        runtime["spec"]["container"]["args"].remove(without)
    service = render_backend_service(planned(folder, among=(InferenceRuntime.model_validate(runtime),)))
    expected = None if scraped else {"serving.noctaya.io/metrics": "false"}
    assert service["metadata"].get("annotations") == expected

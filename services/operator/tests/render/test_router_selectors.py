"""What the manual and the examples tell other projects' routers to select is a gateway, and nothing else."""

import re
from pathlib import Path

import pytest
from noctaya_api.v1alpha1 import LLMGateway, LLMService
from noctaya_core.manifests.loading import load_manifests
from noctaya_kit import Object, load_objects
from noctaya_operator.defaults import Defaults
from noctaya_operator.render.shared_gateway import render_gateway
from samples import IMAGES, objects, plan

ROOT = Path(__file__).parents[4]
EXAMPLE = ROOT / "examples" / "many-models"
SHARED = [("models-llmgateway", "http")]


def named(manifest: Object, name: str) -> Object:
    return manifest | {"metadata": {"name": name, "namespace": "team", "uid": name, "generation": 1}}


@pytest.fixture(scope="module")
def workloads() -> list[Object]:
    """Gateways, scalers, engine and download of an LLMGateway and of a service with gateways of its own."""
    given = load_manifests([EXAMPLE / "cpu"])
    gateway = LLMGateway.model_validate(named(given.gateways[0].manifest(), "models"))
    service = LLMService.model_validate(named(given.services[0].manifest(), "smollm2"))
    rendered = [each.object for each in render_gateway(gateway, Defaults(images=IMAGES), ())]
    rendered += objects(plan(service, on=given.runtimes[0], gateways=2)).values()
    return [each for each in rendered if each["kind"] in {"Deployment", "Job"}]


def reached(workloads: list[Object], labels: dict[str, str], port: int) -> list[tuple[str, str | None]]:
    """List the workloads whose Pods have these labels, each with its name for the port."""
    found = []
    for workload in workloads:
        pod = workload["spec"]["template"]
        if labels.items() <= pod["metadata"]["labels"].items():
            ports = {each["containerPort"]: each["name"] for each in pod["spec"]["containers"][0]["ports"]}
            found.append((workload["metadata"]["name"], ports.get(port)))
    return found


def test_kthena_reaches_only_the_shared_gateways(workloads: list[Object]) -> None:
    spec = load_objects(EXAMPLE / "kthena/route.yaml")[0]["spec"]
    assert reached(workloads, spec["workloadSelector"]["matchLabels"], spec["workloadPort"]["port"]) == SHARED


def test_the_inference_pool_has_only_the_shared_gateways(workloads: list[Object]) -> None:
    spec = load_objects(EXAMPLE / "inference-pool/pool.yaml")[0]["spec"]
    (port,) = spec["targetPorts"]
    assert reached(workloads, spec["selector"]["matchLabels"], port["number"]) == SHARED


def test_the_labels_of_the_guide_find_shared_and_own_gateways(workloads: list[Object]) -> None:
    guide = (ROOT / "docs/guides/other-platforms.md").read_text()
    found = [
        reached(workloads, dict(re.findall(r"`(\S+): (\S+)`", labels)), int(port))
        for labels, port in re.findall(r"\| (`.+`) \| (\d+) \|", guide)
    ]
    assert found == [SHARED, [("smollm2-gateway", "http")]]
    assert ("smollm2", "http") in reached(workloads, {"serving.noctaya.io/llmservice": "smollm2"}, 8000)

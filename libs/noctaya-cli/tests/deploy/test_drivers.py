"""`deploy` holds an image against the nodes' drivers, and a new probe changes nothing that exists."""

from typing import Any

import pytest
from noctaya_cli.manifests.runtimes import health_of
from noctaya_cli.planner import engines
from noctaya_cli.views.processor import cpu_problem

from . import samples
from .conftest import Deploy
from .store import NODES, RUNTIMES, Store

GEFORCE = "NVIDIA-GeForce-RTX-4090"
A10 = "NVIDIA-A10"
VLLM = "--engine=vllm"
SGLANG = "--engine=sglang"


def driver_lines(deploy: Deploy, *options: str) -> list[str]:
    done = deploy(*options, "--dry-run")
    assert done.exit_code == 0, done.output
    return [line for line in done.stderr.splitlines() if "NVIDIA's driver" in line]


@pytest.mark.parametrize(
    ("product", "driver", "option", "needed", "image"),
    [
        (GEFORCE, "580", VLLM, 595, "vllm/vllm-openai:v0.34.0"),
        (GEFORCE, "575", VLLM, 595, "vllm/vllm-openai:v0.32.0-cu129"),
        (GEFORCE, "595", SGLANG, 615, "lmsysorg/sglang:v0.5.23"),
        (A10, "570", VLLM, 580, "vllm/vllm-openai:v0.32.0-cu129"),
        (A10, "570", "--image=lmsysorg/sglang:v0.5.12", 580, "lmsysorg/sglang:v0.5.19-cu129"),
    ],
)
def test_an_old_driver_gets_one_warning_and_an_image_that_runs_on_it(
    api: Store, deploy: Deploy, product: str, driver: str, option: str, needed: int, image: str
) -> None:
    api.collections[NODES] = [samples.gpu_node(product, driver=driver)]
    engine = SGLANG if "sglang" in image else VLLM
    (line,) = driver_lines(deploy, option, engine)
    assert line.startswith("warning: ")
    assert f"driver {needed} or newer, but a node has {driver}" in line
    assert line.endswith(f"--image {image}")
    assert driver_lines(deploy, engine, f"--image={image}") == []


def test_no_image_is_named_if_none_runs_on_the_driver(api: Store, deploy: Deploy) -> None:
    api.collections[NODES] = [samples.gpu_node(GEFORCE, driver="570")]
    (line,) = driver_lines(deploy, VLLM)
    assert line.endswith("give the nodes a newer driver")


@pytest.mark.parametrize(("product", "driver"), [(A10, "580"), (GEFORCE, "595")])
def test_a_sufficient_driver_gets_no_line(api: Store, deploy: Deploy, product: str, driver: str) -> None:
    api.collections[NODES] = [samples.gpu_node(product, driver=driver)]
    assert driver_lines(deploy, VLLM) == []


def test_another_makers_image_is_only_held_against_cuda_13(api: Store, deploy: Deploy) -> None:
    api.collections[NODES] = [samples.gpu_node(GEFORCE, driver="580")]
    assert driver_lines(deploy, VLLM, "--image=team/engine:1") == []
    api.collections[NODES] = [samples.gpu_node(GEFORCE, driver="570")]
    (line,) = driver_lines(deploy, VLLM, "--image=team/engine:1")
    assert "need 580" in line


@pytest.mark.parametrize(
    ("product", "said"), [(A10, "580 or newer, and"), (GEFORCE, "580 or newer (595 on a GeForce), and")]
)
def test_a_node_that_hides_its_driver_is_told_the_needed_one(
    api: Store, deploy: Deploy, product: str, said: str
) -> None:
    api.collections[NODES] = [samples.gpu_node(product, driver="")]
    (line,) = driver_lines(deploy, VLLM)
    assert f"{said} the nodes' version is unknown" in line


def test_an_empty_pool_is_told_the_needed_driver(api: Store, deploy: Deploy) -> None:
    api.collections[NODES] = [samples.node()]
    (line,) = driver_lines(deploy, "--accelerator-memory=24G", "--node-selector=pool=gpu")
    assert "driver 580 or newer (595 on a GeForce)" in line


def test_llamacpp_on_the_cpu_after_error_804_names_the_cause() -> None:
    said = "ggml_cuda_init: failed to initialize CUDA: forward compatibility was attempted"
    assert "DriverTooOld: NVIDIA's driver is too old" in cpu_problem(said).message


@pytest.mark.parametrize(("options", "failures"), [((), 30), (("--image=team/engine:1",), 6)])
def test_only_a_probe_that_waits_for_a_step_gets_five_minutes(
    api: Store, deploy: Deploy, options: tuple[str, ...], failures: int
) -> None:
    deploy(*options)
    assert api.collections[RUNTIMES][0]["spec"]["health"]["liveness"]["failureThreshold"] == failures


@pytest.mark.parametrize("option", [VLLM, "--toleration=gpu:NoSchedule", "--image-registry=mirror.example"])
def test_a_runtime_with_the_short_probe_stays(
    api: Store, deploy: Deploy, monkeypatch: pytest.MonkeyPatch, option: str
) -> None:
    def short_probe(*args: Any, **options: Any) -> dict[str, Any]:
        health = health_of(*args, **options)
        health["liveness"]["failureThreshold"] = 6
        return health

    with monkeypatch.context() as earlier:
        earlier.setattr(engines, "health_of", short_probe)
        assert deploy(option).exit_code == 0
    (runtime,) = api.collections[RUNTIMES]
    api.writes.clear()
    assert (deploy(option).exit_code, api.writes) == (0, [])
    assert deploy(option, "--sleep-after=5m").exit_code == 0
    assert api.collections[RUNTIMES] == [runtime]

"""`--accelerators` beyond the devices of the machine, and the key of a given model's engine."""

import os

import pytest
from noctaya_cli.local.plan.gateway_plan import service_settings
from noctaya_cli.local.plan.loading import make_plans, start_warnings
from noctaya_cli.local.replicas.accelerators import Accelerators

from .conftest import Host
from .test_choices import SERVICE

ONE = ("nvidia-smi", "echo '0, 24576'")
TWO = ("nvidia-smi", "printf '0, 24576\\n1, 24576\\n'")
AMD = ("amd-smi", "printf 'GPU: 0\\nGPU: 1\\n'")


def handed_out(
    host: Host, *words: str, count: int, env: dict[str, str], amount: int = 1
) -> tuple[list[str], str]:
    """What each replica of a full run finds in its variable, and the run's warnings."""
    options = host.options(*words, accelerators=count, env=env)
    plans = make_plans(options, path=host.path)
    assert options.accelerators is not None
    pool = Accelerators(options.accelerators, environment=env, devices=options.devices)
    shares = [pool.environment(pool.take(amount), plans[0].turns.vendor) for _ in range(pool.count // amount)]
    return [value for share in shares for value in share.values()], "\n".join(start_warnings(plans, options))


@pytest.mark.parametrize("given", [True, False])
@pytest.mark.parametrize(
    ("tool", "env", "count", "devices", "said"),
    [
        (ONE, {}, 2, ["0", "0"], "only 1 NVIDIA GPU: up to 2 models share it"),
        (TWO, {}, 3, ["0", "1", "0"], "only 2 NVIDIA GPUs"),
        (TWO, {}, 2, ["0", "1"], ""),
        (TWO, {"CUDA_VISIBLE_DEVICES": "1"}, 2, ["1", "1"], "only 1 NVIDIA GPU"),
        (TWO, {"CUDA_VISIBLE_DEVICES": "1,2"}, 2, ["1", "1"], "only 1 NVIDIA GPU"),
        (ONE, {"CUDA_VISIBLE_DEVICES": "MIG-a,MIG-b"}, 2, ["MIG-a", "MIG-b"], ""),
        (AMD, {}, 3, ["0", "1", "0"], "only 2 AMD GPUs"),
        (AMD, {"ROCR_VISIBLE_DEVICES": "1"}, 2, ["0", "0"], "only 1 AMD GPU"),
    ],
)
def test_engines_share_the_devices_that_exist(
    host: Host,
    *,
    given: bool,
    tool: tuple[str, str],
    env: dict[str, str],
    count: int,
    devices: list[str],
    said: str,
) -> None:
    host.install("llama-server", "mine")
    host.install(tool[0], script=tool[1])
    host.write("a.gguf")
    host.write("a.yaml", SERVICE.replace("VENDOR", tool[0].partition("-")[0]).encode())
    found, warning = handed_out(host, "a.gguf" if given else "a.yaml", count=count, env=env)
    assert found == devices
    assert said in warning if said else not warning


def test_engines_that_claim_the_memory_take_turns_instead(host: Host) -> None:
    host.install("vllm")
    host.install(ONE[0], script=ONE[1])
    host.weights("a")
    found, warning = handed_out(host, "a", count=2, env={})
    assert (found, "models take turns on it" in warning) == (["0"], True)
    sized = ("a", "--", "--gpu-memory-utilization", "0.4")
    assert handed_out(host, *sized, count=2, env={})[0] == ["0", "0"]
    assert "takes 2 accelerators, and this run has 1" in host.refusal(*sized, "-tp", "2", accelerators=2)


def test_a_manifest_gets_no_device_twice_and_none_that_is_missing(host: Host) -> None:
    host.install("mine")
    host.write("a.yaml", SERVICE.replace("VENDOR", "nvidia").encode())
    found, warning = handed_out(host, "a.yaml", count=2, env={})
    assert (found, "can't be checked, as nvidia-smi is missing" in warning) == (["0", "1"], True)
    host.install(ONE[0], script=ONE[1])
    assert handed_out(host, "a.yaml", count=2, env={}, amount=2)[0] == ["0"]
    assert handed_out(host, "a.yaml", count=1, env={"HIP_VISIBLE_DEVICES": "-1"}) == (["0"], "")
    found, warning = handed_out(host, "a.yaml", count=1, env={"CUDA_VISIBLE_DEVICES": "3"})
    assert (found, "no NVIDIA GPU is visible" in warning) == (["-1"], True)


def test_a_given_llama_server_gets_a_key_unless_the_user_has_other_plans_for_its_port(host: Host) -> None:
    def key(*words: str, **options: object) -> str:
        (plan,) = host.plans("a.gguf", *words, **options)
        found = dict(plan.container.environment).get("LLAMA_API_KEY", "")
        assert ("NOCTAYA_ENGINE_API_KEY_FILE" in service_settings(plan, host.folder)) == bool(found)
        return found

    host.install("llama-server")
    host.write("a.gguf")
    assert key() not in ("", key())
    assert not key("--", "--api-key", "mine")
    assert not key(env={"LLAMA_API_KEY": "mine"})
    assert not key(expose_engines=True)


def test_a_models_size_includes_the_files_in_its_arguments(host: Host) -> None:
    host.install("llama-server")
    host.write("a.gguf")
    os.truncate(adapter := host.write("adapter.bin"), 100 << 20)
    assert "weights take 100 MiB" in host.refusal(
        "a.gguf", "--", "--lora", str(adapter), env={"NOCTAYA_HOST_MEMORY": "64Mi"}
    )

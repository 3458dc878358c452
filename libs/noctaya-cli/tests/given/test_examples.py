"""The examples for a cluster can be run on a machine that has their engines."""

from pathlib import Path

import pytest
import yaml
from noctaya_api.v1alpha1.inference_runtime import Family
from noctaya_cli.local.plan.gateway_plan import optional_settings
from noctaya_cli.local.plan.planning import Provisions, plan_probes, plan_service
from noctaya_cli.manifests.rendering import PlanError
from noctaya_cli.models.engines import GGUF_FAMILIES, PROGRAMS
from noctaya_cli.shipped import FILES
from noctaya_cli.validation import validate
from noctaya_core.engine.families import FAMILIES
from noctaya_core.engine.probes import health_path
from noctaya_core.manifests.loading import load_manifests

from .conftest import Host

EXAMPLES = (FILES / "examples").resolve()
FOLDERS = sorted(path.parent.relative_to(EXAMPLES) for path in EXAMPLES.rglob("runtime.yaml"))


@pytest.mark.parametrize("folder", FOLDERS, ids=str)
def test_run_starts_what_validate_prints(host: Host, folder: Path, weights_cache: Path) -> None:
    host.install(*PROGRAMS.values(), "noctaya-llamacpp")
    (host.folder / "smollm2-135m-instruct").mkdir()
    plans = host.plans(str(EXAMPLES / folder), volumes={"models": host.folder})
    printed = "\n".join(validate([EXAMPLES / folder]).summary).replace("<models>", str(host.folder))
    for plan in plans:
        line = " ".join((*plan.container.command, *plan.container.arguments))
        assert f"noctaya run starts: {line}\n" in printed or f"runtime {plan.runtime}: {line}" in printed
        assert line.split()[0] in {*PROGRAMS.values(), "noctaya-llamacpp", "/bin/sh"}
        assert plan.rolls_back
        assert "vllm serve vllm" not in line
        assert "HF_MODULES_CACHE" not in dict(plan.container.environment)
        if plan.weights is not None:
            assert f"{weights_cache}/" in line + str(plan.container.environment)
    prewarmed = [service.spec.cache.prewarm for service in load_manifests([EXAMPLES / folder]).services]
    assert [plan.weights is not None for plan in plans] == prewarmed


@pytest.mark.parametrize("family", PROGRAMS)
def test_a_missing_engine_comes_with_how_to_install_it(host: Host, family: str) -> None:
    assert "is not a program on this machine (PATH); install it: " in host.refusal(
        str(EXAMPLES / "engines" / family)
    )


@pytest.mark.parametrize("folder", FOLDERS, ids=str)
def test_an_example_recovers_from_a_frozen_engine_and_a_stalled_answer(folder: Path) -> None:
    found = load_manifests([EXAMPLES / folder])
    (runtime,) = found.runtimes
    assert {service.spec.endpoint.stall_timeout.seconds for service in found.services} == {600}
    assert health_path(runtime) == FAMILIES[runtime.spec.family].health_path
    if not all(service.spec.scaling.standby for service in found.services):
        probe = plan_probes(runtime).liveness
        # This route waits for the running step, to which vLLM gives five minutes.
        awaits_step = runtime.spec.family == "vllm" and probe.action.path == "/health_generate"
        seconds = 300 if awaits_step else 60
        assert (probe.period * probe.failure_threshold, probe.timeout, probe.grace) == (seconds, 10, 2)


@pytest.mark.parametrize("family", PROGRAMS)
def test_a_given_model_recovers_too_and_is_spared_while_busy(host: Host, family: Family) -> None:
    host.install(PROGRAMS[family])
    host.install("nvidia-smi", script="echo '0, 24576'")
    model = host.write("m.gguf") if family in GGUF_FAMILIES else host.weights("m")
    (plan,) = host.plans(str(model), engine=family)
    probes = plan.container.probes
    path = "/metrics" if family is Family.TEI else FAMILIES[family].health_path
    assert (probes.liveness.action.path, probes.spares_busy) == (path, True)
    assert optional_settings(plan.endpoint)["NOCTAYA_STALL_TIMEOUT"] == "10m0s"


def test_a_runtime_without_a_family_is_not_taken_for_vllm(host: Host) -> None:
    host.install("vllm")
    runtime = yaml.safe_load((EXAMPLES / "engines/vllm/runtime.yaml").read_text())
    del runtime["spec"]["family"]
    runtime["spec"]["container"]["image"] = "example/other"
    file = host.write("runtime.yaml", yaml.safe_dump(runtime).encode())
    manifests = load_manifests([file, EXAMPLES / "engines/vllm/service.yaml"])
    with pytest.raises(PlanError, match="is needed without a cluster"):
        plan_service(manifests.services[0], manifests.runtimes[0], Provisions(path=host.path))


def test_an_ollama_that_serves_the_users_models_keeps_the_users_store(host: Host) -> None:
    host.install("ollama")
    runtime = yaml.safe_load((EXAMPLES / "engines/ollama/runtime.yaml").read_text())
    del runtime["spec"]["container"]["command"]
    service = yaml.safe_load((EXAMPLES / "engines/ollama/service.yaml").read_text())
    del service["spec"]["runtime"]["argsOverride"]
    (plan,) = host.plans(str(host.write("all.yaml", yaml.safe_dump_all([runtime, service]).encode())))
    assert plan.container.command_line(port=1) == ["ollama", "serve"]
    assert "OLLAMA_MODELS" not in dict(plan.container.environment)

"""What `--standby` makes of given models and of manifests."""

import os

import pytest
from noctaya_cli.errors import OptionError
from noctaya_cli.local.plan.loading import check_standby_applies
from noctaya_cli.local.plan.service_plan import ServicePlan
from noctaya_cli.local.reload.reloader import with_engine_of
from noctaya_cli.main import app
from typer.testing import CliRunner

from .conftest import Host

HOUR = 3600.0
MANIFEST = """
apiVersion: serving.noctaya.io/v1alpha1
kind: InferenceRuntime
metadata: {name: r}
spec: {family: vllm, vendor: nvidia, container: {image: a, command: [vllm, serve], args: [a], port: {}},
  accelerator: {resourceName: nvidia.com/gpu}}
---
apiVersion: serving.noctaya.io/v1alpha1
kind: LLMService
metadata: {name: a}
spec: {model: {source: {uri: "hf://org/a"}}, runtime: {name: r, argsOverride: [%s]}, scaling: {%s}}
"""
SHARE = "--gpu-memory-utilization=0.8"


def value_of(flag: str, plan: ServicePlan) -> str | None:
    words = plan.container.command_line(port=1)
    assert words.count(flag) <= 1
    return words[words.index(flag) + 1] if flag in words else None


def models(host: Host, count: int) -> list[str]:
    return [host.weights(f"m{number}").name for number in range(count)]


@pytest.mark.parametrize(
    ("engine", "gibibytes", "count", "residents", "share", "fit"),
    [
        ("vllm", 24, 2, None, "0.87", 2),
        ("vllm", 24, 3, None, "0.79", 3),
        ("vllm", 24, 9, None, "0.7", 4),
        ("vllm", 24, 9, 2, "0.87", 2),
        ("vllm", 80, 2, None, "0.9", 4),
        ("vllm", 8, 3, None, "0.62", 2),
        ("sglang", 24, 3, None, "0.69", 3),
    ],
)
def test_the_share_leaves_room_for_the_residents_that_are_allowed(
    host: Host, engine: str, gibibytes: int, count: int, residents: int | None, share: str, fit: int
) -> None:
    host.install(engine)
    host.install("nvidia-smi", script=f"echo 0, {gibibytes * 1024}")
    plans = host.plans(*models(host, count), standby=HOUR, residents=residents)
    flag = "--gpu-memory-utilization" if engine == "vllm" else "--mem-fraction-static"
    assert {(value_of(flag, plan), plan.scaling.standby) for plan in plans} == {(share, HOUR)}


def test_a_share_of_the_user_wins_and_cpus_get_none(host: Host) -> None:
    host.install("vllm")
    (on_cpu,) = host.plans(*models(host, 1), standby=30.0)
    assert value_of("--gpu-memory-utilization", on_cpu) is None
    assert (on_cpu.scaling.standby, on_cpu.scaling.stabilization) == (30, 300)
    host.install("nvidia-smi", script="echo 0, 24576")
    (plan,) = host.plans("m0", "--", "--gpu-memory-utilization", "0.5", standby=HOUR, sleep_after=15.0)
    assert (value_of("--gpu-memory-utilization", plan), plan.scaling.stabilization) == ("0.5", 15)


@pytest.mark.parametrize(
    ("words", "gibibytes", "reason"),
    [
        (["a.gguf"], 0, "llama-server can't sleep"),
        (["m0"], 41, "it would sleep in"),
        (["m0"], 19, "leave no room for sleepers"),
        (["m0", "--", "--gpu-memory-utilization", "1"], 0, "leaves no room for models on standby"),
    ],
)
def test_a_model_that_cannot_have_standby_runs_as_before_and_says_why(
    host: Host, words: list[str], gibibytes: int, reason: str
) -> None:
    host.install("vllm", "llama-server")
    host.install("nvidia-smi", script="echo 0, 24576; echo 1, 24576")
    host.write("a.gguf")
    os.truncate(host.weights("m0") / "model.safetensors", (gibibytes << 30) + 1)
    others = [] if "--" in words else [host.weights("other").name]
    own_key = {"NOCTAYA_ENGINE_API_KEY_FILE": "key"}  # or each run makes up its own
    same = {"env": {"NOCTAYA_HOST_MEMORY": "48Gi"}, "gateway_settings": own_key}
    plan = host.plans(*others, *words, standby=HOUR, **same)[-1]
    assert plan.engine == host.plans(*others, *words, **same)[-1].engine
    assert any(
        note.startswith("warning: runs without standby") and reason in note for note in map(str, plan.notes)
    )
    with pytest.raises(OptionError, match=f"no model of this run can have standby\n.*{reason}"):
        check_standby_applies([plan], host.options(*words, standby=HOUR))


@pytest.mark.parametrize(
    ("arguments", "scaling", "flag", "period", "counted"),
    [
        (SHARE, "", None, None, None),
        (SHARE, "", HOUR, HOUR, 2),
        (SHARE, "standby: 2h", None, 2 * HOUR, 2),
        (SHARE, "standby: 2h", HOUR, 2 * HOUR, 2),
        ("", "", HOUR, None, 2),
        (SHARE, "max: 2", HOUR, None, 2),
    ],
)
def test_manifests_keep_their_own_period_and_count_accelerators_with_standby(
    host: Host, arguments: str, scaling: str, flag: float | None, period: float | None, counted: int | None
) -> None:
    host.install("vllm")
    host.install("nvidia-smi", script="echo 0, 24576; echo 1, 24576")
    host.write("m.yaml", (MANIFEST % (arguments, scaling)).encode())
    assert host.options("m.yaml", standby=flag).accelerators == counted
    (plan,) = host.plans("m.yaml", standby=flag, expose_engines=True)
    assert plan.scaling.standby == period
    assert value_of("--host", plan) == ("127.0.0.1" if period else None)
    assert any("runs without standby" in note for note in map(str, plan.notes)) == bool(flag and not period)


def test_only_a_time_slice_that_was_not_written_follows_the_swap(host: Host) -> None:
    host.install("vllm")
    host.write("default.yaml", (MANIFEST % (SHARE, "")).encode())
    host.write("written.yaml", (MANIFEST % (SHARE, "maxWait: 1m")).encode())
    arguments = (*models(host, 1), "default.yaml", "written.yaml")
    plans = [host.plans(each, standby=HOUR)[0] for each in arguments]
    assert [plan.turns.has_default_slice for plan in plans] == [True, True, False]


def test_a_manifest_whose_own_standby_cannot_work_is_refused_with_the_remedy(host: Host) -> None:
    host.install("vllm")
    host.write("m.yaml", (MANIFEST % ("", "standby: 1h")).encode())
    assert "add --gpu-memory-utilization" in host.refusal("m.yaml")


def test_a_resident_keeps_its_period_and_one_replica_until_its_engine_is_replaced(host: Host) -> None:
    host.install("vllm")
    plans = []
    for scaling in ("standby: 1h", "standby: 2h, priority: 3", "max: 2"):
        host.write("m.yaml", (MANIFEST % (SHARE, scaling)).encode())
        plans += host.plans("m.yaml", accelerators=2)
    running, longer, without = plans
    assert running.engine == longer.engine != without.engine
    assert with_engine_of(running, longer) == longer
    meanwhile = with_engine_of(running, without)
    assert (meanwhile.engine, meanwhile.scaling) == (running.engine, running.scaling)
    assert meanwhile.turns.resident


@pytest.mark.parametrize(
    ("option", "message"),
    [
        ("--standby=soon", "in whole seconds up to 365 days"),
        ("--standby=1y", "such as 30m, 8h or 2d"),
        ("--standby=500ms", "in whole seconds up to 365 days"),
        ("--standby=9000h", "in whole seconds up to 365 days"),
        ("--sleep-after=9000h", "in whole seconds up to 365 days"),
        ("--sleep-after=1m", "manifests, which have scaling.scaleDownStabilization"),
    ],
)
def test_bad_durations_are_refused(host: Host, option: str, message: str) -> None:
    host.write("m.yaml", (MANIFEST % (SHARE, "")).encode())
    result = CliRunner().invoke(app, ["run", "m.yaml", option])
    assert result.exit_code == 1
    assert message in " ".join(result.output.split())


def test_a_manifest_is_kept_warm_only_beyond_its_standby(host: Host) -> None:
    host.install("vllm")
    for scaling, seconds in (("keepWarm: 2h", 2 * HOUR), ("keepWarm: 2h, standby: 3h", 0), ("", 0)):
        host.write("m.yaml", (MANIFEST % (SHARE, scaling)).encode())
        assert host.plans("m.yaml")[0].scaling.keep_warm == seconds

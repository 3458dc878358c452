"""What standby adds to an engine, what rules it out, and the supervisor's policy."""

from __future__ import annotations

import json
from datetime import UTC, datetime
from typing import Any

import pytest
from noctaya_api.keep import parse_keep
from noctaya_api.v1alpha1 import InferenceRuntime, LLMService
from noctaya_api.v1alpha1.vendor import Vendor
from noctaya_core.engine.plan import EnginePlan, plan_engine
from noctaya_core.engine.storage import cluster_storage
from noctaya_core.scaling.override import override_at
from noctaya_core.scaling.schedules import parse_schedules
from noctaya_core.standby.engines import DEVICES
from noctaya_core.standby.plan import memory_note, pod_security_problem, policy, standby_problems

Spec = dict[str, Any]
SHARE = "--gpu-memory-utilization"
NOON = datetime(2026, 11, 30, 12, tzinfo=UTC)
ONE = NOON.replace(hour=13)
SGLANG: Spec = {"family": "sglang", "container": {"command": ["sglang", "serve"]}}
ARGS, COMMAND = "spec.runtime.argsOverride", "spec.container.command"


def merged(base: Spec, changes: Spec) -> Spec:
    nested = {k: merged(base[k], v) for k, v in changes.items() if isinstance(v, dict) and k in base}
    return {name: value for name, value in (base | changes | nested).items() if value is not None}


def service(changes: Spec) -> LLMService:
    spec = {
        "model": {"source": {"uri": "hf://org/model"}},
        "runtime": {"name": "engine", "argsOverride": [SHARE, "0.8"]},
        "resources": {"memory": "16Gi"},
        "scaling": {"standby": "8h"},
    }
    metadata = {"name": "chat", "namespace": "team"}
    return LLMService.model_validate({"metadata": metadata, "spec": merged(spec, changes)})


def runtime(changes: Spec) -> InferenceRuntime:
    spec = {
        "vendor": "nvidia",
        "container": {"image": "vllm/vllm-openai:v0.35.0", "args": ["{{ .Model.Path }}"], "port": {}},
        "accelerator": {"resourceName": "nvidia.com/gpu.shared"},
    }
    return InferenceRuntime.model_validate({"metadata": {"name": "engine"}, "spec": merged(spec, changes)})


def engine(of_service: Spec, of_runtime: Spec) -> EnginePlan:
    given, on = service(of_service), runtime(of_runtime)
    assert given.spec.model.source is not None
    source = given.spec.model.source.parsed()
    return plan_engine(
        given, on, source, cluster_storage(given, on, source, use_prewarmed=given.spec.cache.prewarm)
    )


def args(*words: str) -> Spec:
    return {"runtime": {"argsOverride": list(words)}}


def pod(**spec: Any) -> Spec:
    return {"podTemplate": {"spec": spec}}


def serving(**fields: Any) -> Spec:
    return pod(containers=[{"name": "serving", **fields}])


def variable(name: str, value: str) -> Spec:
    return {"container": {"env": [{"name": name, "value": value}]}}


WHOLE: Spec = {"accelerator": {"resourceName": "nvidia.com/gpu"}}
NO_DEVICE: Spec = {"resources": {"accelerators": 0}}
ACCEPTED: dict[str, tuple[Spec, Spec]] = {
    "the official image": ({}, {}),
    "a mirror of it": ({}, {"container": {"image": "registry:5000/vllm/vllm-openai@sha256:abc"}}),
    "the command among the arguments": ({}, {"container": {"image": "x", "args": ["vllm", "serve", "m"]}}),
    "a script in a file": ({}, {"container": {"command": ["sh", "/start.sh"]}}),
    "another spelling": (args("--gpu_memory_utilization=.95"), {}),
    "the last share": (args(SHARE, "1", SHARE, "0.5"), {}),
    "a share in a variable": (args(SHARE, "$(SHARE)"), variable("SHARE", "0.7")),
    "a share in a ConfigMap": (
        args(SHARE, "$(SHARE)") | serving(envFrom=[{"configMapRef": {"name": "c"}}]),
        {},
    ),
    "SGLang": (args("--mem-fraction-static", "0.8"), SGLANG),
    "declared time-slicing": ({}, merged(WHOLE, {"accelerator": {"sharing": {"timeSliced": True}}})),
    "a shared claim": (NO_DEVICE | pod(resourceClaims=[{"name": "g", "resourceClaimName": "gpu"}]), WHOLE),
    "CPUs": (args() | {"resources": {"accelerators": 2}}, {"vendor": "cpu", "accelerator": None}),
    "development mode already on": ({}, variable("VLLM_SERVER_DEV_MODE", "1")),
    "a short period": ({"scaling": {"standby": "1m"}}, {}),
    "no standby": ({"scaling": {"standby": None, "max": 3}}, {"family": "ollama"}),
}
EVERYWHERE: dict[str, tuple[Spec, Spec, str, str]] = {
    "another family": ({}, {"family": "llamacpp"}, "spec.scaling.standby", "choose another runtime"),
    "two replicas": ({"scaling": {"max": 2}}, {}, "spec.scaling.max", "set it to 1"),
    "no share": (args("--kv-cache-memory-bytes", "1G"), {}, ARGS, f"add {SHARE}"),
    "no share of SGLang": ({}, SGLANG, ARGS, "add --mem-fraction-static"),
    "all memory": (args(SHARE, "0.5", SHARE, "0.98"), {}, ARGS, "0.98 of the accelerator's memory leaves no"),
    "all memory in a variable": (args(SHARE, "$(SHARE)"), variable("SHARE", "1"), ARGS, "leaves no room"),
    "an undefined variable": (args(SHARE, "$(SHARE)"), {}, ARGS, "not a number"),
    "nan": (args(SHARE, "nan"), {}, ARGS, "not a number"),
    "a script": (
        {},
        {"container": {"command": ["bash", "-ec"], "args": ["vllm serve m"]}},
        COMMAND,
        "[vllm, serve]",
    ),
    "no guard": ({}, variable("VLLM_USE_RUST_FRONTEND", "1"), "spec.container.env[0]", "remove it"),
    "no development mode": ({}, variable("VLLM_SERVER_DEV_MODE", "0"), "spec.container.env[0]", "remove it"),
}
SERVING = "spec.podTemplate.spec.containers[0]"
IN_A_POD: dict[str, tuple[Spec, Spec, str, str]] = {
    "no memory": ({"resources": None}, {}, "spec.resources.memory", "their size plus 4Gi"),
    "a whole device": ({}, WHOLE, "spec.accelerator.resourceName", "timeSliced"),
    "no device": (NO_DEVICE, {}, "spec.resources.accelerators", "resourceClaimName"),
    "a claim of its own": (
        NO_DEVICE | pod(resourceClaims=[{"name": "g", "resourceClaimTemplateName": "gpu"}]),
        {},
        "spec.resources.accelerators",
        "resourceClaimName",
    ),
    "an unknown entrypoint": ({}, {"container": {"image": "example.com/mine:1"}}, COMMAND, "[vllm, serve]"),
    "no isolation": ({"endpoint": {"isolateEngine": False}}, {}, "spec.endpoint.isolateEngine", "remove it"),
    "restricted": ({}, {"podSecurity": {"level": "restricted"}}, "spec.podSecurity.level", "use baseline"),
    "the supervisor's port": (
        {},
        {"container": {"port": {"containerPort": 8093}}},
        "spec.container.port.containerPort",
        "choose another",
    ),
    "one address": (args(SHARE, "0.8", "--host", "$(POD_IP)"), {}, ARGS, "--host 0.0.0.0"),
    "the node's network": ({}, pod(hostNetwork=True), "spec.podTemplate.spec.hostNetwork", "remove it"),
    "a sandbox": (
        pod(runtimeClassName="kata-qemu"),
        {},
        "spec.podTemplate.spec.runtimeClassName",
        "remove it",
    ),
    "other locks": (
        pod(volumes=[{"name": "standby-locks", "emptyDir": {}}]),
        {},
        "spec.podTemplate.spec.volumes[0].name",
        "choose another",
    ),
    "a liveness probe": (
        serving(livenessProbe={"tcpSocket": {"port": 1}}),
        {},
        f"{SERVING}.livenessProbe",
        "health.liveness",
    ),
    "a token": (
        serving(env=[{"name": "NOCTAYA_STANDBY_TOKEN", "value": "x"}]),
        {},
        f"{SERVING}.env[0]",
        "remove it",
    ),
    "a port": (
        serving(ports=[{"containerPort": 8093}]),
        {},
        f"{SERVING}.ports[0].containerPort",
        "choose another",
    ),
}


@pytest.mark.parametrize("case", ACCEPTED)
def test_what_works_is_accepted(case: str) -> None:
    of_service, of_runtime = ACCEPTED[case]
    assert standby_problems(service(of_service), runtime(of_runtime), local=False) == []


@pytest.mark.parametrize("case", EVERYWHERE | IN_A_POD)
def test_y4_what_can_not_work_is_refused_with_its_field_and_remedy(case: str) -> None:
    of_service, of_runtime, field, remedy = (EVERYWHERE | IN_A_POD)[case]
    (problem,) = standby_problems(service(of_service), runtime(of_runtime), local=False)
    assert problem.field == field
    assert remedy in problem.message
    assert problem.of_runtime == (field.split(".")[1] in of_runtime)
    local = standby_problems(service(of_service), runtime(of_runtime), local=True)
    assert local == ([problem] if case in EVERYWHERE else [])


@pytest.mark.parametrize(
    ("level", "refused"), [("", False), ("privileged", False), ("baseline", True), ("restricted", True)]
)
def test_only_a_privileged_namespace_admits_the_locks(level: str, refused: bool) -> None:
    labels = {"pod-security.kubernetes.io/warn": "restricted"}
    labels |= {"pod-security.kubernetes.io/enforce": level} if level else {}
    assert (pod_security_problem("team", labels) is not None) == refused


@pytest.mark.parametrize(
    ("of_service", "of_runtime", "added"),
    [
        ({}, {}, "--enable-sleep-mode --middleware noctaya_supervisor.Guard"),
        ({}, {"vendor": "cpu"}, "--middleware noctaya_supervisor.Guard"),
        (
            {},
            SGLANG,
            "--enable-memory-saver --enable-weights-cpu-backup --admin-api-key @NOCTAYA_ENGINE_SECRET@",
        ),
        (args("--admin-api-key=$(KEY)"), SGLANG, "--enable-memory-saver --enable-weights-cpu-backup"),
    ],
)
def test_the_flags_of_standby_come_last(of_service: Spec, of_runtime: Spec, added: str) -> None:
    plain = engine(of_service | {"scaling": None}, of_runtime)
    planned = engine(of_service, of_runtime)
    assert planned.args == (*plain.args, *added.split())
    assert (planned.command, planned.models) == (plain.command, plain.models)
    new = [entry for entry in planned.env if entry not in plain.env]
    vllm = {"VLLM_SERVER_DEV_MODE": "1", "VLLM_USE_RUST_FRONTEND": "0"}
    assert {entry["name"]: entry["value"] for entry in new} == ({} if of_runtime is SGLANG else vllm)
    assert plain.standby is None


def test_the_supervisor_takes_over_the_probes_of_the_runtime() -> None:
    get = {"httpGet": {"path": "/ping", "port": "http"}}
    health = {
        "startup": get | {"failureThreshold": 90},
        "liveness": get | {"periodSeconds": 30, "failureThreshold": 2},
    }
    settings = engine({}, {"health": health, "container": {"port": {"containerPort": 9000}}}).standby
    assert settings is not None
    assert (settings.port, settings.health_path, settings.start_timeout) == (9000, "/ping", 900)
    assert (settings.health_period, settings.health_failures) == (30, 2)


def test_every_vendor_can_name_its_device() -> None:
    assert set(DEVICES) == set(Vendor)


def test_notes_name_what_may_surprise() -> None:
    prewarmed = {"cache": {"prewarm": True}}
    assert engine(prewarmed, {}).notes == ()
    assert "set cache.prewarm" in engine({}, {}).notes[0]
    assert "only when another" in engine(prewarmed | {"scaling": {"standby": "5m"}}, {}).notes[0]
    assert "frees no memory" in engine(prewarmed, {"vendor": "cpu"}).notes[0]
    assert "probes" in engine(prewarmed, {"health": {"readiness": {"tcpSocket": {"port": 8000}}}}).notes[0]


def test_several_accelerators_reach_the_supervisor_and_one_leaves_its_settings_as_they_were() -> None:
    two = {"resources": {"accelerators": 2}, "cache": {"prewarm": True}}
    plans = [engine(two, {}), engine({}, {}), engine(two, {"vendor": "cpu"})]

    assert standby_problems(service(two), runtime({}), local=False) == []
    assert [json.loads(plan.standby.to_json()).get("devices") for plan in plans if plan.standby] == [
        2,
        None,
        None,
    ]
    assert "may be of one and the same device" in plans[0].notes[0]


@pytest.mark.parametrize(
    ("written", "local", "follows"),
    [
        ({}, True, True),
        ({"minRunTime": "1m"}, True, False),
        ({"maxWait": "1m"}, True, False),
        ({}, False, False),
    ],
)
def test_only_a_default_time_slice_follows_the_swap(written: Spec, local: bool, follows: bool) -> None:
    rules = policy(
        service({"scaling": written}), tenant="", override=override_at((), None, NOON), local=local
    )
    assert rules.slice_follows_swap == follows


def test_memory_that_can_not_hold_the_weights_gets_a_warning() -> None:
    chat, new, old = service({}), runtime({}), runtime({"container": {"image": "vllm/vllm-openai:v0.34.1"}})
    assert memory_note(chat, new, 15 * 2**30).endswith("set it to 19Gi")
    assert memory_note(chat, old, 12 * 2**30).endswith("set it to 21Gi")
    assert memory_note(chat, new, 12 * 2**30) == memory_note(chat, new, None) == ""
    assert memory_note(service({"scaling": None}), new, 15 * 2**30) == ""


@pytest.mark.parametrize(
    ("keep", "window", "expected"),
    [
        (None, None, ("none", None)),
        ("awake", None, ("pinned", None)),
        ("awake until 2026-11-30T13:00:00Z", None, ("pinned", ONE)),
        ("awake 1 until 2026-11-30T13:00:00Z yielding", None, ("preferred", ONE)),
        ("awake until 2026-11-30T11:00:00Z", None, ("none", None)),
        (None, {"min": 1}, ("preferred", ONE)),
        (None, {"asleep": True}, ("none", None)),
        ("asleep", {"min": 1}, ("none", None)),
        ("awake", {"asleep": True}, ("pinned", None)),
    ],
)
def test_pins_and_schedules_become_the_policy(
    keep: str | None, window: Spec | None, expected: object
) -> None:
    lunch = {"name": "lunch", "start": "0 11 * * *", "end": "0 13 * * *", "timeZone": "UTC"}
    given = service({"scaling": {"min": 1, "schedules": [lunch | window] if window else []}})
    windows = parse_schedules(given.spec.scaling.schedules)
    rules = policy(given, tenant="", override=override_at(windows, parse_keep(keep) if keep else None, NOON))
    assert (rules.keep, rules.keep_until) == expected
    assert '"resident":true' in rules.to_json()


def test_the_policy_has_the_times_of_the_service() -> None:
    times = {
        "scaleDownStabilization": "1s",
        "minRunTime": "2s",
        "maxWait": "3s",
        "yieldAfterIdle": "0s",
        "yieldTimeout": "0s",
    }
    given = service({"scaling": times | {"priority": -4, "turns": False}})
    rules = policy(given, tenant="a", override=override_at((), None, NOON))
    assert (rules.service, rules.tenant, rules.priority, rules.turns) == ("team/chat", "a", -4, False)
    assert (rules.sleep_after, rules.min_run_time, rules.max_wait) == (1, 2, 3)
    assert (rules.yield_after_idle, rules.yield_timeout) == (0, 0)
    assert "resident" not in rules.to_json()

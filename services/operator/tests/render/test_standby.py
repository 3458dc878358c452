"""The rendered objects of a service with standby. The recordings in golden/ hold those without it."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

import pytest
import yaml
from noctaya_api.messages.standby import EngineSettings
from noctaya_core.engine.expansion import expand
from noctaya_operator.plan.service import ServicePlan
from samples import (
    STANDBY_RUNTIME,
    backend,
    engine,
    merged,
    objects,
    plan,
    pod_of,
    runtime,
    service,
    standby_spec,
)


def planned(of_service: dict[str, Any] | None = None, **of_runtime: Any) -> ServicePlan:
    return plan(
        service(**standby_spec(**of_service or {})), on=runtime(**merged(STANDBY_RUNTIME, of_runtime))
    )


def command_line(given: ServicePlan, **variables: str) -> list[str]:
    container = engine(given)
    return [expand(word, variables) for word in (*container["command"], *container["args"])]


@pytest.mark.parametrize("gateways", [1, 2])
def test_without_the_field_no_object_has_a_trace_of_it(gateways: int) -> None:
    given = service(**standby_spec(scaling={"standby": None}, cache={"prewarm": True}))
    found = objects(plan(given, on=runtime(**STANDBY_RUNTIME), gateways=gateways))
    text = json.dumps(found).lower()
    assert [
        word for word in ("standby", "supervisor", "8093", "dev_mode", "sleep-mode") if word in text
    ] == []
    assert not {name.partition("/")[0] for name in found} & {"ConfigMap", "NetworkPolicy"}


@pytest.mark.parametrize(
    "container",
    [
        {"command": ["vllm", "serve"]},
        {"command": [], "image": "vllm/vllm-openai:v0.35.0"},
        {"command": [], "args": ["vllm", "serve", "{{ .Model.Path }}"]},
    ],
)
def test_the_supervisor_starts_what_the_image_would_have(container: dict[str, Any]) -> None:
    words = command_line(planned(container=container))
    assert words[words.index("--") + 1 :][:3] == ["vllm", "serve", "org/model"]


def test_variables_are_expanded_for_the_engine_and_not_in_the_settings() -> None:
    health = {"readiness": {"httpGet": {"path": "/$(NAME)$$", "port": "http"}}}
    words = command_line(planned(container={"command": ["$(NAME)", "serve"]}, health=health), NAME="vllm")
    assert EngineSettings.model_validate_json(words[words.index("--engine") + 1]).health_path == "/$(NAME)$$"
    assert words[words.index("--") + 1] == "vllm"


def test_no_probe_of_the_kubelet_reaches_a_sleeper() -> None:
    liveness = {"httpGet": {"path": "/health_generate", "port": "http"}}
    container = engine(planned(health={"liveness": liveness}))
    probes = [container[f"{kind}Probe"]["httpGet"] for kind in ("startup", "readiness", "liveness")]
    assert probes == [{"path": path, "port": 8093} for path in ("/livez", "/readyz", "/livez")]


def test_an_engine_that_is_not_root_keeps_its_user_and_its_drain() -> None:
    settings: dict[str, Any] = {"podSecurity": {"runAsUser": 1000}, "lifecycle": {"preStopDrain": True}}
    given, plain = planned(**settings), planned({"scaling": {"standby": None}}, **settings)
    for field in ("securityContext", "terminationGracePeriodSeconds"):
        assert pod_of(backend(given))[field] == pod_of(backend(plain))[field]
    for field in ("securityContext", "lifecycle"):
        assert engine(given)[field] == engine(plain)[field]
    assert pod_of(backend(given))["initContainers"][0]["securityContext"]["runAsUser"] == 0


@pytest.mark.parametrize(("standby", "cooldown", "polling"), [("8760h", 31_536_000, 30), ("90.5s", 91, 9)])
def test_the_standby_period_is_the_cooldown_and_not_the_stabilization(
    standby: str, cooldown: int, polling: int
) -> None:
    scaling = {"standby": standby, "scaleDownStabilization": "20s"}
    spec = objects(planned({"scaling": scaling}))["ScaledObject/chat"]["spec"]
    assert (spec["cooldownPeriod"], spec["pollingInterval"]) == (cooldown, polling)
    behavior = spec["advanced"]["horizontalPodAutoscalerConfig"]["behavior"]
    assert behavior["scaleDown"]["stabilizationWindowSeconds"] == 20


def test_no_example_policy_opens_the_supervisor() -> None:
    labels = backend(planned())["spec"]["template"]["metadata"]["labels"]
    files = list((Path(__file__).parents[4] / "examples/security").glob("network-policies*/policies.yaml"))
    assert files
    for policy in (each for file in files for each in yaml.safe_load_all(file.read_text())):
        terms = policy["spec"]["podSelector"].get("matchExpressions", ())
        has_labels = policy["spec"]["podSelector"].get("matchLabels", {}).items() <= labels.items()
        if has_labels and all((term["key"] in labels) == (term["operator"] == "Exists") for term in terms):
            for rule in policy["spec"].get("ingress", ()):
                assert rule.get("ports") == [{"protocol": "TCP", "port": "http"}], policy["metadata"]


def test_a_rollout_never_has_two_residents() -> None:
    strategy = backend(planned(vendor="cpu", accelerator={"resourceName": None}))["spec"]["strategy"]
    assert strategy["rollingUpdate"]["maxSurge"] == 0

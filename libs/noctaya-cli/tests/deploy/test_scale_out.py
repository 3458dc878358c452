"""`deploy` on a cluster whose KEDA has no metrics server."""

from itertools import count

import pytest
from noctaya_cli.cluster.metrics_server import API_SERVICE
from noctaya_cli.deploy.following import WaitTimeout, follow

from .conftest import Deploy
from .samples import Object, gpu_node
from .store import NODES, SERVICE, Store

FILE = "models: {wide: {source: 'hf://org/wide', maxReplicas: 2}, narrow: 'hf://org/narrow'}"
NO_METRIC = "it can't scale out, because its autoscaler gets no metric"


@pytest.fixture(autouse=True)
def _four_gpus(api: Store) -> None:
    api.collections[NODES] = [gpu_node(count=4)]


def served_by(name: str) -> Object:
    return {"spec": {"service": {"namespace": "system", "name": name}}}


def awake(reason: str, message: str) -> Object:
    autoscaling = {"type": "AutoscalingReady", "status": "False", "reason": reason, "message": message}
    return {"phase": "Ready", "replicas": 1, "conditions": [{"type": "Ready", "status": "True"}, autoscaling]}


@pytest.mark.parametrize(
    ("options", "warns"),
    [((), False), (("--min-replicas=2", "--max-replicas=2"), False), (("--max-replicas=2",), True)],
)
def test_only_a_model_that_scales_by_load_gets_a_warning(
    deploy: Deploy, options: tuple[str, ...], warns: bool
) -> None:
    done = deploy(*options)
    assert done.exit_code == 0, done.output
    assert ("qwen3-8b can't scale out: KEDA runs without its metrics server" in done.stdout) is warns


def test_a_file_names_the_other_adapter_even_without_waiting(api: Store, apply: Deploy) -> None:
    api.objects[API_SERVICE] = served_by("prometheus-adapter")
    (warning,) = (line for line in apply(FILE, "--no-wait").stdout.splitlines() if "scale out" in line)
    assert "wide can't scale out: the external metrics API is served by system/prometheus-adapter" in warning


def test_there_is_no_warning_with_kedas_server_or_without_the_right_to_look(
    api: Store, apply: Deploy
) -> None:
    api.objects[API_SERVICE] = served_by("keda-operator-metrics-apiserver")
    assert "scale out" not in apply(FILE).stdout
    del api.objects[API_SERVICE]
    api.forbidden.add(f"GET {API_SERVICE}")
    assert "scale out" not in apply(FILE).stdout


@pytest.mark.parametrize("reason", ["HorizontalPodAutoscalerNotReady", "FallbackMetric"])
def test_an_awake_model_gets_one_warning_and_no_wait(api: Store, deploy: Deploy, reason: str) -> None:
    deploy("--max-replicas=2")
    api.objects[SERVICE]["status"] = awake(reason, NO_METRIC)
    done = deploy("--max-replicas=3", "--timeout=1s")
    assert done.exit_code == 0, done.output
    (warning,) = (line for line in done.stdout.splitlines() if "scale out" in line)
    assert f"warning: {reason}: {NO_METRIC}" in warning


def test_it_waits_for_a_scaler_that_does_not_answer_and_says_so() -> None:
    service = {"metadata": {"name": "chat"}, "status": awake("ScaledObjectNotReady", "no answer")}
    with pytest.raises(WaitTimeout, match="ScaledObjectNotReady: no answer"):
        list(follow(lambda: service, timeout=20, clock=count().__next__, pause=print))

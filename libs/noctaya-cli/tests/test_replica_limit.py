"""Why `explain` says that a busy model has no further replica."""

import json
from datetime import UTC, datetime
from typing import Any

import pytest
from noctaya_api.v1alpha1.llmservice_delivery import Cache
from noctaya_api.v1alpha1.llmservice_scaling import Scaling
from noctaya_cli.cluster.status import numbers_of
from noctaya_cli.gateway_client import Metrics
from noctaya_cli.views.demand import GatewayNumbers, Line
from noctaya_cli.views.explain import Explanation, draw_explanation, json_of
from noctaya_cli.views.gateway_problems import with_numbers
from noctaya_cli.views.origin import DEPLOYED
from noctaya_cli.views.replica_limit import DEFAULT_CACHE, DEFAULT_SCALE_UP, DEFAULT_TARGET
from noctaya_cli.views.service_view import view_of
from noctaya_service.demand.need import DEFAULT_SCALE_UP_SECONDS

BY_LOAD = {"max": 3, "metric": "load"}
OVERFLOW = {"fallback": "hosted", "overflowAfter": "0s"}


def requests(
    running: int, waiting: int = 0, *, room: int | None = 4, load: float = 0, gateways: int = 1
) -> GatewayNumbers:
    total = running + waiting
    line = Line(running, room, waiting, load=load)
    return GatewayNumbers(total, 0, total, gateways, fullest=total // gateways, line=line)


def explained(
    numbers: GatewayNumbers | None,
    status: dict[str, Any] | None = None,
    *,
    deployed: object = None,
    **spec: dict[str, Any],
) -> tuple[str | None, str]:
    """Return the cause in the JSON, and the text, for a cluster's service with a ready replica."""
    annotations = {} if deployed is None else {DEPLOYED: json.dumps(deployed)}
    stored = {
        "metadata": {"namespace": "models", "name": "chat", "annotations": annotations},
        "spec": {"scaling": BY_LOAD, **spec},
        "status": {"phase": "Ready", "replicas": 1, "desiredReplicas": 1, **(status or {})},
    }
    found = Explanation(service=with_numbers(view_of(stored), numbers), now=datetime.now(UTC))
    text, limit = " ".join(draw_explanation(found, width=500)), json_of(found)["replicaLimit"]
    if limit is None:
        return None, text
    assert limit["message"] in text
    assert text.count(limit["remedy"] or "models/chat") == 1
    assert "Nothing is wrong" not in text
    return limit["cause"], text


def pod_waits(cause: str) -> dict[str, Any]:
    return {"desiredReplicas": 2, "podWait": {"cause": cause, "message": "it waits"}}


def test_the_defaults_are_those_of_the_api() -> None:
    assert (Scaling().target, Cache().strategy) == (DEFAULT_TARGET, DEFAULT_CACHE)
    assert f"{DEFAULT_SCALE_UP_SECONDS:g}s" == DEFAULT_SCALE_UP


@pytest.mark.parametrize(
    ("deployed", "setting"),
    [
        (None, "`spec.scaling.max`"),
        ([], "`spec.scaling.max`"),
        ({"file_gateway": ""}, "`--max-replicas`"),
        ({"file_gateway": "models"}, "`maxReplicas`"),
    ],
)
def test_the_maximum_is_named_as_the_user_writes_it(deployed: object, setting: str) -> None:
    cause, text = explained(requests(4, 5, load=2.25), deployed=deployed, scaling={"max": 1})
    assert cause == "Maximum"
    assert setting in text


def test_a_model_with_standby_is_not_told_to_raise_its_maximum() -> None:
    cause, text = explained(requests(4, 5), scaling={"max": 1, "standby": "1h"})
    assert cause == "Maximum"
    assert "scaling.max" not in text


def test_a_model_whose_fallback_takes_the_overflow_is_busy() -> None:
    cause, text = explained(requests(4, load=2.5), scaling={"max": 1}, endpoint=OVERFLOW)
    assert cause == "Maximum"
    assert "its fallback answers some requests. For fewer answers from the fallback" in text


@pytest.mark.parametrize("numbers", [requests(4, load=1), requests(3, room=3, load=1.01, gateways=3), None])
def test_a_model_that_is_just_full_lacks_nothing(numbers: GatewayNumbers | None) -> None:
    cause, text = explained(numbers)
    assert cause is None
    assert "Nothing is wrong." in text


@pytest.mark.parametrize("desired", [2, None])
@pytest.mark.parametrize("cache", [{}, {"strategy": "HostPath", "prewarm": True}])
def test_a_cache_on_one_node_is_named(cache: dict[str, Any], desired: int | None) -> None:
    cause, text = explained(None, pod_waits("Unschedulable") | {"desiredReplicas": desired}, cache=cache)
    assert cause == "Cache"
    assert "`spec.cache.strategy` to `PerReplica`, or to `SharedPVC`" in text


@pytest.mark.parametrize(
    ("wait", "strategy", "expected", "advice"),
    [
        ("AcceleratorsInUse", "PerReplica", "Pool", "add a node"),
        ("NodeLimitReached", "SharedPVC", "Pool", "`spec.limits` of the NodePool"),
        ("ResourceQuota", "NodeLocalPVC", "Pool", "Raise the quota"),
        ("AwaitingAdmission", "NodeLocalPVC", "Pool", "free quota in the ClusterQueue"),
        ("OfALaterRelease", "None", "Pool", "scheduler's message"),
        ("NodeComing", "PerReplica", "Starting", "its new node"),
    ],
)
def test_a_pod_without_a_node_gets_the_remedy_of_its_cause(
    wait: str, strategy: str, expected: str, advice: str
) -> None:
    cause, text = explained(requests(4, 5, load=2.25), pod_waits(wait), cache={"strategy": strategy})
    assert cause == expected
    assert advice in text


def test_the_pod_of_a_rollout_is_no_further_replica() -> None:
    assert explained(None, pod_waits("Unschedulable") | {"desiredReplicas": 1})[0] is None


@pytest.mark.parametrize(
    ("download", "expected"), [("Running", "Downloading"), ("Failed", "Failing"), ("Complete", "Starting")]
)
def test_a_replica_that_was_asked_for_is_followed(download: str, expected: str) -> None:
    status = {"desiredReplicas": 2, "prewarm": {"state": download}}
    assert explained(requests(4, 5, load=2.25), status, cache={"strategy": "PerReplica"})[0] == expected


@pytest.mark.parametrize("room", [None, 128])
def test_a_queue_that_never_reaches_the_target_is_named_in_place_of_the_maximum(room: int | None) -> None:
    cause, text = explained(requests(100, room=room), scaling={"max": 3, "target": 128})
    assert cause == "Queue"
    assert "Raise `spec.endpoint.maxQueue` to at least 384." in text
    assert "spec.scaling.max" not in text


def test_a_target_far_above_the_room_gets_the_metric_load() -> None:
    cause, text = explained(requests(1, 8, room=1, load=9), scaling={"max": 3})
    assert cause == "Target"
    assert "starts only at 11 requests" in text
    assert "`spec.scaling.metric` to `load`" in text


def test_a_load_has_to_last_and_to_outlast_a_start() -> None:
    cause, text = explained(requests(4, 5, load=2.25), scaling={**BY_LOAD, "scaleUpStabilization": "1m"})
    assert cause == "NotLasted"
    assert "has lasted for 1m" in text
    assert explained(requests(4, 5, load=1))[0] == "SmallLoad"


def test_a_growth_that_kubernetes_ignores_promises_no_replica() -> None:
    status, scaling = {"replicas": 10, "desiredReplicas": 10}, {**BY_LOAD, "max": 20}
    assert explained(requests(40, 2, room=40, load=10.5), status, scaling=scaling)[0] == "SmallLoad"


def test_autoscaling_that_is_broken_promises_no_replica() -> None:
    broken = {"type": "AutoscalingReady", "status": "False", "reason": "HPANotReady", "message": "no metric"}
    assert explained(requests(4, 5, load=2.25), {"conditions": [broken]})[0] == "Autoscaling"


def test_the_loads_of_a_services_own_gateways_add_up() -> None:
    one = numbers_of(Metrics("noctaya_gateway_load 1.25\n"))
    assert (one + one).replicas_needed == 3

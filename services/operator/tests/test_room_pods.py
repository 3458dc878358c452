"""What a Pod asks for, which of its devices is the accelerator, and why it has no node."""

from __future__ import annotations

from typing import Any

import pytest
from noctaya_api import names
from noctaya_operator.kube.objects import Object
from noctaya_operator.observe.pruning import keep_pod
from noctaya_operator.room.accounts import lacks_room, pod_of_template, why_unplaced
from noctaya_operator.room.pods import limits_of, requests_of
from noctaya_operator.room.requests import accelerators_of
from rooms import GI, GPU, container, engine, refused_deployment


def cpu(amount: str, **more: Any) -> Object:
    return container(requests={"cpu": amount}, **more)


@pytest.mark.parametrize(
    ("spec", "millicores"),
    [
        ({"containers": [cpu("1"), cpu("250m")]}, 1250),
        ({"containers": [container({"cpu": "2"})]}, 2000),
        ({"containers": [container({"cpu": "2"}, {"cpu": "0"})]}, 0),
        ({"containers": [cpu("1")], "initContainers": [cpu("3"), cpu("2")]}, 3000),
        ({"containers": [cpu("1")], "initContainers": [cpu("2", restartPolicy="Always")]}, 3000),
        ({"containers": [cpu("1")], "initContainers": [cpu("2", restartPolicy="Always"), cpu("4")]}, 6000),
        ({"containers": [cpu("1")], "initContainers": [cpu("4"), cpu("2", restartPolicy="Always")]}, 4000),
        ({"containers": [cpu("1")], "overhead": {"cpu": "100m"}}, 1100),
        ({"containers": [cpu("1")], "resources": {"requests": {"cpu": "5"}}, "overhead": {"cpu": "1"}}, 6000),
        ({"containers": [cpu("1")], "resources": {"limits": {"cpu": "5"}}}, 1000),
        ({"containers": [container()], "resources": {"limits": {"cpu": "5"}}}, 5000),
        ({"containers": [cpu("100u")]}, 1),
    ],
)
def test_requests_are_added_up_as_the_scheduler_does(spec: Object, millicores: int) -> None:
    assert requests_of(spec).get("cpu", 0) == millicores


def test_overhead_is_added_only_to_limits_that_are_set() -> None:
    spec = {"containers": [container({"memory": "1Gi", GPU: "1"})], "overhead": {"cpu": "1", "memory": "1Gi"}}
    assert limits_of(spec) == {"memory": 2 * GI}


def created_with(pod: Object, *resources: str) -> Object:
    """The Pod with the record of what its ReplicaSet set."""
    limits = {"f:limits": {".": {}, **{f"f:{name}": {} for name in resources}}}
    fields = {"f:spec": {"f:containers": {'k:{"name":"serving"}': {".": {}, "f:resources": limits}}}}
    pod["metadata"]["managedFields"] = [
        {"manager": "kube-controller-manager", "operation": "Update", "fieldsV1": fields},
        {"manager": "kubelet", "subresource": "status", "fieldsV1": {"f:status": {}}},
    ]
    return pod


def test_a_device_that_a_webhook_adds_is_needed_but_is_not_the_accelerator() -> None:
    limits = {"a.example/nic": "1", "example.com/card": "2"}
    kept = keep_pod(created_with(engine("chat", limits), "example.com/card"))
    assert accelerators_of(kept) == ("example.com/card", 2)
    assert kept["spec"]["requests"] == {"a.example/nic": 1, "example.com/card": 2}


def test_a_device_that_a_webhook_adds_to_a_cpu_engine_is_no_accelerator() -> None:
    kept = keep_pod(created_with(engine("chat", {"cpu": "1", "intel.com/sriov": "1"}), "cpu"))
    assert accelerators_of(kept) is None
    assert kept["spec"]["requests"] == {"cpu": 1000, "intel.com/sriov": 1}


@pytest.mark.parametrize("recorded", [(), ("intel.com/sriov", GPU), ("example.com/renamed",)])
def test_without_a_useful_record_the_accelerator_is_told_by_its_name(recorded: tuple[str, ...]) -> None:
    pod = engine("chat", {"intel.com/sriov": "1", GPU: "2", "nvidia.com/gpucores": "100"})
    assert accelerators_of(keep_pod(created_with(pod, *recorded) if recorded else pod)) == (GPU, 2)


@pytest.mark.parametrize(("named", "found"), [("z.example/card", ("z.example/card", 1)), ("", None)])
def test_the_operators_annotation_names_the_accelerator_among_a_templates_devices(
    named: str, found: tuple[str, int] | None
) -> None:
    pod = engine("chat", {GPU: "1", "z.example/card": "1"}, annotations={names.ANNOTATION_ACCELERATOR: named})
    assert accelerators_of(keep_pod(pod)) == found


def test_a_pod_lacks_room_once_it_is_refused_or_gated_until_it_is_placed_or_deleted() -> None:
    fresh, gated, deleted = engine("chat"), engine("chat", schedulingGates=[{"name": "a/b"}]), engine("chat")
    fresh["status"]["conditions"] = gated["status"]["conditions"] = []
    deleted["metadata"]["deletionTimestamp"] = "2026-01-01T00:00:00Z"
    pods = (engine("chat", message="any wording"), gated, fresh, deleted, engine("chat", node="one"))
    assert [lacks_room(keep_pod(pod)) for pod in pods] == [True, True, False, False, False]


def test_the_reason_for_an_unplaced_pod_names_the_gate_or_quotes_the_scheduler() -> None:
    assert "gate example.com/budget, and turns don't see" in why_unplaced(
        keep_pod(engine("chat", schedulingGates=[{"name": "example.com/budget"}]))
    )
    message = "0/1 nodes are available: 1 too hot. preemption: 0/1 nodes are available: 1 No victims."
    assert why_unplaced(keep_pod(engine("chat", message=message, schedulerName="default-scheduler"))) == (
        "the scheduler has not placed its Pod (0/1 nodes are available: 1 too hot), "
        "and turns don't see that limit"
    )
    assert len(why_unplaced(keep_pod(engine("chat", message="x" * 30_000)))) < 400


def test_the_stand_in_for_a_refused_pod_has_the_amounts_that_admission_gave_it() -> None:
    requested = "limits.memory=2Gi,pods=1,requests.cpu=500m"
    stand_in = pod_of_template(refused_deployment(engine("chat"), requested))
    assert stand_in is not None
    assert (stand_in["spec"]["requests"], stand_in["spec"]["limits"]) == (
        {GPU: 1, "cpu": 500},
        {"memory": 2 * GI},
    )
    assert lacks_room(stand_in)
    assert accelerators_of(stand_in) == (GPU, 1)
    assert "ResourceQuota gpus" in why_unplaced(stand_in)


def test_there_is_no_stand_in_where_no_turn_can_help() -> None:
    asleep, unlimited = (refused_deployment(engine("chat"), "pods=1") for _ in range(2))
    asleep["spec"]["replicas"] = 0
    unlimited["status"]["conditions"][0]["message"] = (
        'pods "chat-1" is forbidden: failed quota: gpus: must specify limits.cpu for: serving'
    )
    gateway = refused_deployment(engine("chat", {"cpu": "1"}), "pods=1")
    del gateway["spec"]["template"]["metadata"]["labels"][names.LABEL_RUNTIME]
    assert [pod_of_template(each) for each in (asleep, unlimited, gateway, {"spec": {}})] == [None] * 4

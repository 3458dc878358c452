"""A runtime's keepImage."""

from __future__ import annotations

import math
from typing import Any

import pytest
from cluster import Cluster
from noctaya_operator.kinds import INFERENCE_RUNTIMES
from noctaya_operator.kube.objects import Object
from noctaya_operator.kube.resources import DAEMON_SETS
from noctaya_operator.render.kept_image import render_daemon_set
from samples import plan, pod_of, runtime, service

PLACE = (DAEMON_SETS, "noctaya-system", "noctaya-image-engine")
REQUIRED = "requiredDuringSchedulingIgnoredDuringExecution"


def rendered(**spec: Any) -> Object:
    return render_daemon_set(plan(service(), on=runtime(**spec)))


def affinity(operator: str) -> Object:
    term = {"matchExpressions": [{"key": "pool", "operator": operator, "values": ["a"]}]}
    return {
        "podTemplate": {"spec": {"affinity": {"nodeAffinity": {REQUIRED: {"nodeSelectorTerms": [term]}}}}}
    }


def reason(cluster: Cluster) -> str | None:
    conditions = cluster.server.all(INFERENCE_RUNTIMES)[0]["status"]["conditions"]
    return next((each["reason"] for each in conditions if each["type"] == "ImageKept"), None)


def test_the_pod_takes_the_engines_place_and_nothing_else() -> None:
    place = {"nodeSelector": {"pool": "a"}, "imagePullSecrets": [{"name": "registry"}]}
    rest = {"serviceAccountName": "engine", "priorityClassName": "high", "hostIPC": True}
    taint = {"key": "team", "operator": "Exists"}
    pod = pod_of(rendered(podTemplate={"spec": {**place, **rest}}, accelerator={"tolerations": [taint]}))
    assert {field: pod[field] for field in (*place, *rest) if field in pod} == place
    assert [each["key"] for each in pod["tolerations"]] == ["team", "nvidia.com/gpu"]
    assert pod["automountServiceAccountToken"] is False
    assert pod["containers"][0]["resources"]["limits"].keys() == {"cpu", "memory"}
    assert pod["containers"][0]["env"] == [{"name": "NVIDIA_VISIBLE_DEVICES", "value": "void"}]


@pytest.mark.parametrize(
    ("spec", "by_label"),
    [
        ({}, True),
        ({"accelerator": {"nodeSelector": {"kubernetes.io/os": "linux"}}}, True),
        ({"accelerator": {"nodeSelector": {"pool": "a"}}}, False),
        (affinity("NotIn"), True),
        (affinity("In"), False),
        ({"vendor": "cpu"}, False),
    ],
)
def test_a_gpu_image_stays_off_other_nodes(spec: Object, by_label: bool) -> None:
    found = str(pod_of(rendered(**spec)).get("affinity"))
    assert ("nvidia.com/gpu.present" in found) is by_label
    assert ("pool" in found) is ("podTemplate" in spec)


@pytest.mark.looptime
async def test_the_daemon_set_follows_the_runtime() -> None:
    async with Cluster() as cluster:
        server = cluster.server
        await cluster.settle(120)
        assert "daemonsets" not in str(server.requests)
        await cluster.change_runtime(keepImage=True)
        assert server.all(DAEMON_SETS)[0]["metadata"]["ownerReferences"][0]["name"] == "engine"
        for nodes, ready, expected in ((0, 0, "NoNodes"), (2, 1, "Pulling"), (2, 2, "Kept")):
            counts = {"desiredNumberScheduled": nodes, "updatedNumberScheduled": nodes, "numberReady": ready}
            server.set_status(*PLACE, {"observedGeneration": 1, **counts})
            await cluster.settle(61)
            assert reason(cluster) == expected
        cluster.forget_requests()
        await cluster.restart()
        await cluster.settle(300)
        assert cluster.writes() == []

        await cluster.change_runtime(keepImage=True, container={"image": "engine:2"})
        assert reason(cluster) == "Pulling"
        edited = server.all(DAEMON_SETS)[0]
        pod_of(edited)["containers"][0]["image"] = "other"
        edited["metadata"]["generation"] += 1
        for damage in (lambda: server.put(edited), lambda: server.remove(*PLACE)):
            damage()
            await cluster.settle(61)
            assert pod_of(server.all(DAEMON_SETS)[0])["containers"][0]["image"] == "engine:2"

        await cluster.restart()
        await cluster.change_runtime(keepImage=False)
        assert (reason(cluster), server.all(DAEMON_SETS)) == (None, [])


@pytest.mark.looptime
async def test_a_missing_right_is_reported_until_it_is_granted() -> None:
    async with Cluster() as cluster:
        cluster.server.faults.fail(status=403, reason="Forbidden", times=math.inf, resource=DAEMON_SETS)
        for wanted, expected in ((True, "Forbidden"), (False, None), (True, "Forbidden")):
            await cluster.change_runtime(keepImage=wanted)
            assert reason(cluster) == expected
        cluster.server.faults.clear()
        await cluster.settle(61)
        assert reason(cluster) == "Pulling"


@pytest.mark.looptime
async def test_a_restored_daemon_set_is_adopted() -> None:
    async with Cluster() as cluster:
        cluster.server.put(rendered())
        await cluster.change_runtime(keepImage=True)
        assert cluster.server.all(DAEMON_SETS)[0]["metadata"]["ownerReferences"][0]["name"] == "engine"


@pytest.mark.looptime
async def test_a_foreign_daemon_set_is_left_alone() -> None:
    async with Cluster() as cluster:
        unlabelled = rendered()
        del unlabelled["metadata"]["labels"]
        foreign = cluster.server.put(unlabelled)
        await cluster.change_runtime(keepImage=True)
        assert reason(cluster) == "Refused"
        await cluster.change_runtime(keepImage=False)
        assert cluster.server.all(DAEMON_SETS) == [foreign]


def test_with_a_device_class_the_pod_tolerates_what_the_engine_does() -> None:
    pod = pod_of(rendered(accelerator={"resourceName": None, "deviceClassName": "gpu.nvidia.com"}))
    assert [each["key"] for each in pod["tolerations"]] == ["nvidia.com/gpu"]


def test_the_image_is_kept_on_just_the_listed_kinds() -> None:
    pod = pod_of(rendered(accelerator={"nodeSelectorIn": {"card": ["a10g", "l4"]}}))
    term = {"matchExpressions": [{"key": "card", "operator": "In", "values": ["a10g", "l4"]}]}
    assert pod["affinity"] == {"nodeAffinity": {REQUIRED: {"nodeSelectorTerms": [term]}}}

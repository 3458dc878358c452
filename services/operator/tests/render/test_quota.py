"""A namespace with a quota takes every Pod."""

from __future__ import annotations

import pytest
from noctaya_operator.cluster.symptoms import refusal
from noctaya_operator.kube.objects import Object
from samples import OCI, engine, objects, plan, pod_of, runtime, service

WANTED = {"requests", "limits"}


def containers(pod: Object) -> list[Object]:
    return [*pod.get("initContainers", ()), *pod["containers"]]


@pytest.mark.parametrize("uri", ["hf://org/model", OCI])
def test_every_container_says_what_it_takes_and_needs_at_most(uri: str) -> None:
    resources = {"cpu": "4", "cpuLimit": "8", "memory": "32Gi"}
    secret = {"source": {"secretRef": {"name": "login"}}}
    planned = plan(service(uri=uri, model=secret, cache={"prewarm": True}, resources=resources), gateways=2)
    pods = [pod_of(each) for each in objects(planned).values() if "template" in each.get("spec", {})]
    assert len(pods) == 4
    for container in (each for pod in pods for each in containers(pod)):
        for kind in WANTED:
            assert {"cpu", "memory"} <= container["resources"][kind].keys(), container["name"]


def test_an_engine_has_no_limit_of_cpu_unless_asked_for() -> None:
    given = service(resources={"cpu": "4", "memory": "1Gi"})
    assert "cpu" not in engine(plan(given, on=runtime(vendor="cpu")))["resources"]["limits"]


def test_a_quota_that_refuses_a_pod_is_named_with_a_remedy() -> None:
    said = 'pods "chat-5d8-x7" is forbidden: failed quota: team-a: must specify limits.cpu for: serving'
    reason, message = refusal(said)
    assert reason == "QuotaExceeded"
    assert "the quota team-a of the namespace requires limits.cpu for: serving" in message
    assert "LimitRange" in message

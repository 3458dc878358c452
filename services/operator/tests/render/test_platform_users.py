"""Pods on OpenShift, whose constraint `restricted-v2` refuses users and groups of other namespaces."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace

import pytest
from noctaya_api.v1alpha1 import LLMGateway
from noctaya_operator.defaults import Defaults
from noctaya_operator.kube.objects import Object
from noctaya_operator.render.shared_gateway import render_gateway
from samples import OCI, engine, env_of, objects, plan, pod_of, runtime, service


def refused(pod: Object) -> Iterator[str]:
    """What `restricted-v2` has against a Pod, after OpenShift's SecurityContextConstraints: users and the
    volumes' group come from a range of the namespace, which fills what is left out."""
    for owner in (pod, *pod.get("initContainers", ()), *pod["containers"]):
        context = owner.get("securityContext", {})
        yield from (f"{field} {context[field]}" for field in ("runAsUser", "fsGroup") if field in context)
        if context.get("seccompProfile", {}).get("type", "RuntimeDefault") != "RuntimeDefault":
            yield "seccompProfile"
    for volume in pod.get("volumes", ()):
        if "hostPath" in volume:
            yield f"hostPath {volume['name']}"


def pods_of(found: dict[str, Object]) -> dict[str, Object]:
    return {name: pod_of(each) for name, each in found.items() if "template" in each.get("spec", {})}


@pytest.mark.parametrize("security", [None, {"level": "restricted"}])
@pytest.mark.parametrize("uri", ["hf://org/model", OCI])
def test_openshift_lets_every_pod_of_a_service_in(uri: str, security: Object | None) -> None:
    given = service(uri=uri, cache={"prewarm": True})
    planned = plan(given, on=runtime(podSecurity=security), gateways=2)
    pods = pods_of(objects(replace(planned, defaults=replace(planned.defaults, platform_users=True))))
    assert len(pods) == 4
    assert {name: list(refused(pod)) for name, pod in pods.items()} == {name: [] for name in pods}
    assert all(
        list(refused(pod)) for name, pod in pods_of(objects(planned)).items() if name != "Deployment/chat"
    )


def test_openshift_lets_the_pods_of_a_shared_gateway_in() -> None:
    gateway = LLMGateway.model_validate({"metadata": {"name": "all", "namespace": "team"}, "spec": {}})
    found = render_gateway(gateway, Defaults(platform_users=True), ())
    pods = [pod_of(each.object) for each in found if "template" in each.object["spec"]]
    assert [list(refused(pod)) for pod in pods] == [[], []]


def test_an_engine_whose_user_the_platform_made_up_has_a_home_and_a_name() -> None:
    planned = replace(plan(), defaults=Defaults(platform_users=True))
    assert env_of(engine(planned)).items() >= {"HOME": "/tmp", "USER": "engine"}.items()
    own = runtime(container={"env": [{"name": "HOME", "value": "/models"}]})
    assert env_of(engine(replace(plan(on=own), defaults=Defaults(platform_users=True))))["HOME"] == "/models"


def test_a_user_that_somebody_chose_stays() -> None:
    chosen = runtime(podSecurity={"runAsUser": 1000, "fsGroup": 2000})
    pod = pod_of(objects(replace(plan(on=chosen), defaults=Defaults(platform_users=True)))["Deployment/chat"])
    assert (pod["securityContext"]["runAsUser"], pod["securityContext"]["fsGroup"]) == (1000, 2000)

"""Standby with the operator's real rights, and before the real admission of Pod Security."""

from __future__ import annotations

import json

import pytest
from noctaya_apiserver.world import World, runtime
from noctaya_kit import until

pytestmark = pytest.mark.slow

DEPLOYMENTS, CONFIGMAPS = "apps/v1/deployments", "v1/configmaps"
POLICIES = "networking.k8s.io/v1/networkpolicies"


def test_standby_is_refused_by_pod_security_then_turned_on_pinned_and_turned_off(world: World) -> None:
    def enforce(level: str) -> None:
        labels = {"pod-security.kubernetes.io/enforce": level}
        world.api.merge(f"/api/v1/namespaces/{world.namespace}", {"metadata": {"labels": labels}})

    def supervised() -> bool:
        return "noctaya_supervisor.py" in json.dumps(world.await_object(DEPLOYMENTS, "chat")["spec"])

    def policy() -> str:
        return str(world.await_object(CONFIGMAPS, "chat-standby")["data"]["policy.json"])

    world.api.apply(runtime("sleeper", image="vllm/vllm-openai:v0.35.0", family="vllm"))
    enforce("baseline")
    world.create(runtime={"name": "sleeper"}, resources={"memory": "1Gi"})
    world.await_phase("ScaledToZero")
    world.change(scaling={"standby": "8h"})
    world.await_condition("Degraded", "True", "Standby")
    assert not supervised()

    # With a second owner of `rollingUpdate`, an apply alone could not change the type of the strategy.
    strategy = world.await_object(DEPLOYMENTS, "chat")["spec"]["strategy"]
    metadata = {"name": "chat", "namespace": world.namespace}
    world.api.apply(
        {"apiVersion": "apps/v1", "kind": "Deployment", "metadata": metadata, "spec": {"strategy": strategy}}
    )
    enforce("privileged")
    # A label starts no pass, and the next one would come after a minute.
    world.change(scaling={"priority": 1})
    until(supervised, what="the supervisor")
    assert world.get(POLICIES, "chat-backend")
    world.api.merge(world.path(), {"metadata": {"annotations": {"serving.noctaya.io/keep": "awake"}}})
    until(lambda: '"keep":"pinned"' in policy(), what="the pin")

    world.change(scaling={"standby": None})
    world.await_gone(CONFIGMAPS, "chat-standby")
    world.await_gone(POLICIES, "chat-backend")
    assert not supervised()
    assert "initContainers" not in world.await_object(DEPLOYMENTS, "chat")["spec"]["template"]["spec"]

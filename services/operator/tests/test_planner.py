"""A pass reuses the last plan only while nothing that it was made from has changed."""

from unittest.mock import Mock

import pytest
from cluster import Cluster
from noctaya_operator.intent import planner

pytestmark = pytest.mark.looptime


@pytest.fixture
def plan_service(monkeypatch):
    spy = Mock(wraps=planner.plan_service)
    monkeypatch.setattr(planner, "plan_service", spy)
    return spy


async def test_creation_and_activation_share_one_plan(plan_service):
    async with Cluster() as cluster:
        await cluster.idle_service()
        await cluster.scale(1, ready=1)

        assert cluster.status()["phase"] != "ScaledToZero"
        assert plan_service.call_count == 1


async def test_a_changed_service_or_runtime_is_planned_again(plan_service):
    async with Cluster() as cluster:
        await cluster.idle_service()
        await cluster.change(resources={"memory": "3Gi"})
        await cluster.change_runtime(container={"image": "example.com/engine:2"})

        (container,) = cluster.the_deployment()["spec"]["template"]["spec"]["containers"]
        assert container["image"] == "example.com/engine:2"
        assert container["resources"]["requests"]["memory"] == "3Gi"
        assert plan_service.call_count == 3


async def test_the_oldest_plan_makes_room(plan_service, monkeypatch):
    monkeypatch.setattr(planner, "MAX_PLANS", 1)
    async with Cluster() as cluster:
        await cluster.idle_service()
        await cluster.service(name="other")
        await cluster.scale(1)

        assert [call.args[0].name for call in plan_service.call_args_list] == ["chat", "other", "chat"]

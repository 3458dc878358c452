"""What gateways are told while a revision is tried and rolled back."""

import json
from dataclasses import replace
from unittest.mock import Mock

import pytest
from cluster import NAMESPACE, Cluster
from noctaya_api import names
from noctaya_api.v1alpha1.llmservice_status import StandbyState, StandbyStatus
from noctaya_operator.decide.update.gateways import WAKE_SECONDS
from noctaya_operator.judge.judgment import judge
from noctaya_operator.kinds import SCALED_OBJECTS
from noctaya_operator.kube.objects import Object
from noctaya_operator.kube.resources import DEPLOYMENTS
from noctaya_operator.report import notices
from noctaya_operator.report.notices import update_hold
from shared import document
from updates import CRASH, HANGS, Updating, flags, image, served, state
from world import World, simulated

OLD = {"argsOverride": ["--served-model-name=old", "--max-num-seqs=4"]}
NEW = ("--served-model-name=new", "--max-num-seqs=9")


def notices_in(world: Updating) -> dict[str, str]:
    """Read the annotations of the newest gateway."""
    return [pod for pod in world.state.pods.values() if names.LABEL_GATEWAY in pod.labels][-1].annotations


def told(world: Updating, annotation: str) -> Object:
    return json.loads(notices_in(world).get(annotation, "{}"))


def believed(world: Updating) -> tuple[list[str], list[str]]:
    engine = told(world, names.ANNOTATION_RUNNING_ENGINE)
    return engine["models"], engine["aliases"]


def gateway(cluster: Cluster) -> Object:
    return cluster.the(DEPLOYMENTS, "chat-gateway")["spec"]["template"]


@simulated
async def test_an_own_gateway_stays_and_follows_the_revision_that_answers():
    async with served(runtime=OLD | {"name": "engine"}) as world:
        before = gateway(world)
        await image(world, HANGS)
        await flags(world, *NEW)
        assert believed(world) == (["old"], ["new"])
        assert not told(world, names.ANNOTATION_PREWARMING)

        await world.settle(120)
        assert state(world) == "Trying"
        assert believed(world) == (["new"], ["old"])
        notice = told(world, names.ANNOTATION_PREWARMING)
        assert notice["queued"]
        assert gateway(world) == before
        await world.settle(70)
        assert told(world, names.ANNOTATION_PREWARMING)["renewal"] > notice["renewal"]

        await world.settle(400)
        assert state(world) == "RolledBack"
        assert believed(world) == (["old"], ["new"])
        assert not told(world, names.ANNOTATION_PREWARMING)
        assert gateway(world) == before

        await world.run(0)
        await image(world, "example.com/engine:2")
        await world.run(1)
        assert believed(world) == (["new"], [])
        (container,) = gateway(world)["spec"]["containers"]
        assert {"name": names.ENV_SERVICE_NAME, "value": "new"} in container["env"]


@pytest.mark.parametrize("policy", ["Replace", "Rollback"])
@simulated
async def test_an_own_gateway_stays_until_new_weights_have_woken_the_model(policy: str):
    async with World() as world:
        cache = {"prewarm": True, "replace": True}
        await world.create(updatePolicy=policy, cache=cache, runtime=OLD | {"name": "engine"})
        await world.settle(600)
        before = gateway(world)

        await world.change(model={"source": {"uri": "hf://org/new"}}, runtime={"argsOverride": list(NEW)})
        await world.settle(10)
        assert gateway(world) == before
        assert believed(world) == (["new"], [])
        assert (await world.ask()).source == "hf://org/new"

        await world.settle(WAKE_SECONDS)
        (container,) = gateway(world)["spec"]["containers"]
        assert {"name": names.ENV_SERVICE_NAME, "value": "new"} in container["env"]


@simulated
async def test_keys_that_came_with_the_failed_edit_stay():
    async with served() as world:
        await world.run(0)
        keys = {"authentication": {"secretRef": {"name": "new-keys", "key": "keys"}}}
        await world.change(runtime={"argsOverride": [CRASH]}, endpoint=keys)
        protected = gateway(world)
        assert "new-keys" in json.dumps(protected)
        await world.run(1)
        assert state(world) == "RolledBack"
        assert gateway(world) == protected


@simulated
async def test_requests_hear_of_it_when_the_last_good_revision_fails_too():
    async with served() as world:
        await world.run(0)
        await flags(world, CRASH)
        world.state.nodes["a"].images.clear()
        world.set_outage("registry", down=True)
        world.set_replicas(1)
        await world.settle(120)
        assert state(world) == "RolledBack"
        annotations = notices_in(world)
        assert "can't be pulled" in annotations[names.ANNOTATION_ACTIVATION_FAILURE]
        assert names.ANNOTATION_PREWARMING not in annotations


@simulated
async def test_an_llmgateway_routes_the_names_of_both_revisions():
    async with served(runtime=OLD | {"name": "engine"}) as world:
        await world.run(0)
        await world.create_gateway("models", serviceSelector={}, aliases={"fast": "chat"})
        await flags(world, *NEW, CRASH)
        await world.settle(10)
        assert document(world).items() >= {"models": ["new"], "aliases": ["fast", "old"]}.items()
        await world.run(1)
        assert document(world).items() >= {"models": ["old"], "aliases": ["fast", "new"]}.items()


@simulated
async def test_a_pod_that_never_ends_keeps_no_request_for_ever():
    async with served() as world:
        (old,) = world.replicas()
        await flags(world, *NEW)
        await world.until(lambda: old.is_leaving)
        world.set_node("a", up=False)
        await world.settle(30)
        assert told(world, names.ANNOTATION_PREWARMING)["queued"]
        await world.settle(200)
        assert state(world) == "Trying"
        assert not told(world, names.ANNOTATION_PREWARMING)["queued"]


@simulated
async def test_a_wait_for_a_device_keeps_no_request_for_ever(monkeypatch: pytest.MonkeyPatch):
    spy = Mock(wraps=update_hold)
    monkeypatch.setattr(notices, "update_hold", spy)
    async with served() as world:
        await image(world, HANGS)
        await world.settle(120)
    facts, observed = spy.call_args.args
    assert update_hold(facts, observed)
    standby = StandbyStatus.model_construct(state=StandbyState.WAITING)
    status = facts.status.model_copy(update={"standby": standby})
    facts = replace(facts, status=status)
    verdict = judge(facts).verdict
    assert update_hold(facts, replace(observed, verdict=verdict)) is None


@simulated
async def test_helm_does_not_wait_for_the_trial_of_a_paused_service():
    async with served(updatePolicy="Verify") as world:
        await world.run(0)
        pause = {"metadata": {"annotations": {names.ANNOTATION_KEDA_PAUSED: "true"}}}
        await world.user.patch_merge(SCALED_OBJECTS, NAMESPACE, "chat", pause)
        await flags(world, *NEW)
        assert state(world) == "Untried"
        assert "Reconciling" not in {each["type"] for each in world.status()["conditions"]}

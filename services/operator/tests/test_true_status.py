"""The status names an object that has gone missing without an edit of the service."""

import pytest
from cluster import NAMESPACE
from noctaya_operator.kube.objects import Key, condition_of
from noctaya_operator.kube.resources import CONFIGMAPS
from world import World, simulated

pytestmark = pytest.mark.slow

WITH_TEMPLATE = {
    "volumes": [{"name": "extra", "configMap": {"name": "template"}}],
    "containers": [{"name": "serving", "volumeMounts": [{"name": "extra", "mountPath": "/extra"}]}],
}
KEYS = {"secretRef": {"name": "keys", "key": "key"}}


def complaint(world: World, name: str = "chat") -> str:
    degraded = condition_of({"status": world.status(name)}, "Degraded")
    return degraded["message"] if degraded["status"] == "True" else ""


@pytest.mark.parametrize("policy", ["Replace", "Rollback"])
@simulated
async def test_a_pruned_config_map_is_named(policy):
    async with World() as world:
        world.put_config_map("template", {"chat": "text"})
        await world.change_runtime(podTemplate={"spec": WITH_TEMPLATE})
        await world.create(updatePolicy=policy)
        if policy == "Rollback":
            await world.ask()
            await world.until(lambda: not world.replicas())
            await world.change(runtime={"argsOverride": ["--max-modle-len"]})
        assert (await world.ask()).ok
        await world.until(lambda: not world.replicas())

        world.state.remove(CONFIGMAPS, Key(NAMESPACE, "template"))
        waiting = world.ask()
        await world.settle(30)
        assert 'configmap "template" not found' in complaint(world)
        assert "answers instead" not in str(world.status())
        assert "can't mount a volume" in (await waiting).text

        world.put_config_map("template", {"chat": "text"})
        await world.settle(180)
        assert (await world.ask()).ok
        await world.settle(10)
        assert "template" not in complaint(world)
        assert ("answers instead" in complaint(world)) == (policy == "Rollback")


@simulated
async def test_keys_that_an_llmgateway_cannot_read_are_named():
    async with World() as world:
        await world.create_gateway()
        await world.create(labels={"gateway": "shared"}, endpoint={"authentication": KEYS})
        await world.create("open", labels={"gateway": "shared"})
        await world.settle(120)
        assert (await world.ask(key="sk-of-this-test")).status == 503
        assert world.condition("Ready") == ("False", "KeyFileUnreadable")
        assert "Secret keys" in complaint(world)
        assert not complaint(world, "open")

        before = world.status()
        await world.restart()
        await world.settle(90)
        assert world.status()["conditions"] == before["conditions"]

        world.put_secret("keys", {"key": "sk-of-this-test"})
        await world.settle(120)
        assert not complaint(world)
        assert (await world.ask(key="sk-of-this-test")).ok


@simulated
async def test_a_missing_source_stays_named_while_its_download_is_tried_again():
    async with World() as world:
        await world.create(model={"source": {"uri": "hf://org/later"}}, cache={"strategy": "PerReplica"})
        await world.until(lambda: complaint(world))
        with pytest.raises(TimeoutError):
            await world.until(lambda: "hf://org/later does not exist" not in complaint(world), within=900)

        world.outside.sources["hf://org/later"] = world.outside.sources["hf://org/model"]
        await world.until(lambda: not complaint(world), within=900)
        assert (await world.ask()).ok

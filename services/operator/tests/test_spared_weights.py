"""Without an update policy, the weights that a replica was reading go once the new ones are loaded."""

import pytest
from noctaya_operator.kube.resources import JOBS
from world import World, simulated

pytestmark = pytest.mark.slow


@pytest.mark.parametrize(("source", "stay"), [("hf://org/new", False), ("hf://org/corrupt", True)])
@simulated
async def test_the_former_weights_stay_only_if_the_new_ones_do_not_load(source, stay):
    async with World() as world:
        await world.create(cache={"prewarm": True, "replace": True})
        former = await world.ask()
        await world.settle(10)

        await world.change(model={"source": {"uri": source}})
        await world.until(lambda: former.pod.has_ended)
        assert world.cached() == {former.source, source}

        await world.settle(900)
        assert world.cached() == ({former.source, source} if stay else {source})
        assert world.names_of(JOBS) == ["chat-prewarm"]


@pytest.mark.parametrize(("source", "stay"), [("hf://org/new", False), ("hf://org/corrupt", True)])
@simulated
async def test_under_a_later_policy_the_former_weights_stay_until_the_new_ones_have_served(source, stay):
    async with World() as world:
        await world.create(cache={"prewarm": True, "replace": True})
        former = await world.ask()
        await world.change(model={"source": {"uri": source}})
        await world.settle(5)

        await world.change(updatePolicy="Rollback")
        await world.settle(900)
        assert world.cached() == ({former.source, source} if stay else {source})


@pytest.mark.parametrize("policy", ["Replace", "Rollback"])
@simulated
async def test_the_former_weights_stay_if_their_owner_wants_them_after_all(policy):
    async with World() as world:
        await world.create(cache={"prewarm": True, "replace": True})
        former = await world.ask()
        await world.change(model={"source": {"uri": "hf://org/new"}})
        await world.settle(5)

        await world.change(cache={"replace": False}, updatePolicy=policy)
        await world.settle(900)
        assert world.cached() == {former.source, "hf://org/new"}


@simulated
async def test_the_former_manifest_removes_the_weights_that_replaced_its_own():
    async with World() as world:
        await world.create(cache={"prewarm": True}, scaling={"min": 1})
        former = await world.ask()
        for source, consents in (("hf://org/new", True), (former.source, False)):
            await world.change(model={"source": {"uri": source}}, cache={"replace": consents})
            await world.settle(600)
            assert world.cached() == {source}

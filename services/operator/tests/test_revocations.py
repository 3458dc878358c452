"""Keys that their owner has taken away stop working, whatever keeps the new ones from the gateway."""

import math
from unittest.mock import AsyncMock

import pytest
from cluster import NAMESPACE
from noctaya_operator.kinds import LLM_GATEWAYS
from noctaya_operator.kube.objects import Key
from noctaya_operator.kube.resources import CONFIGMAPS, SECRETS
from noctaya_operator.object_names import documents_ref
from noctaya_operator.observe.key_files import OwnKeyFiles
from noctaya_operator.observe.poller import ErrorStatus
from noctaya_operator.render import shards
from shared import document
from world import World, simulated

pytestmark = pytest.mark.slow

OLD = "sk-old-0123456789abcdef"
NEW = "sk-new-0123456789abcdef"
MEMBER = {"gateway": "shared"}


def keys(secret: str, entry: str = "key") -> dict[str, object]:
    return {"authentication": {"secretRef": {"name": secret, "key": entry}}}


async def protect(world: World, *, shared: bool = False, **spec: object) -> None:
    world.put_secret("old", {"key": OLD})
    world.put_secret("new", {"key": NEW})
    if shared:
        await world.create_gateway()
    await world.create(labels=MEMBER if shared else None, endpoint=keys("old"), **spec)
    await world.settle(60)
    assert (await world.ask(key=OLD)).ok


async def assert_closed(world: World, naming: str) -> None:
    await world.settle(200)
    assert not (await world.ask(key=OLD, patience=30)).ok
    assert world.condition("Degraded") == ("True", "KeyFileUnreadable")
    assert naming in world.message("Degraded")


async def assert_rotated(world: World) -> None:
    await world.settle(200)
    assert (await world.ask(key=OLD)).status in {401, 404}
    assert (await world.ask(key=NEW)).ok
    assert world.condition("Degraded")[0] == "False"
    assert world.condition("Protected") == ("True", "OwnKeys")


@simulated
async def test_a_misspelt_entry_closes_an_own_gateway_and_is_named():
    async with World() as world:
        await protect(world)
        await world.change(endpoint=keys("new", "kye"))
        await assert_closed(world, "entry kye of Secret new")

        before = world.status()["conditions"]
        await world.restart()
        await world.settle(10)
        assert world.status()["conditions"] == before

        world.put_secret("new", {"kye": NEW})
        await assert_rotated(world)


@pytest.mark.parametrize("left", [None, {"kye": NEW}, {"key": "# none"}], ids=["secret", "entry", "line"])
@simulated
async def test_keys_that_are_deleted_under_a_running_gateway_stop_working(left):
    async with World() as world:
        await protect(world)
        if left is None:
            world.state.remove(SECRETS, Key(NAMESPACE, "old"))
        else:
            world.put_secret("old", left)
        await assert_closed(world, "entry key of Secret old")


@pytest.mark.parametrize("secret", ["missing", "empty"])
@simulated
async def test_an_unusable_key_of_the_engine_is_named_and_the_old_pod_answers(secret):
    async with World() as world:
        world.put_secret("empty", {"key": ""})
        await protect(world)
        await world.change(endpoint={"engineKeyRef": {"name": secret, "key": "key"}})
        await world.settle(200)
        assert (await world.ask(key=OLD)).ok
        assert f"entry key of Secret {secret}" in world.message("Protected")


@simulated
async def test_a_pod_is_asked_about_its_keys_again_after_an_error(monkeypatch):
    async with World() as world:
        await protect(world)
        with monkeypatch.context() as patch:
            patch.setattr(OwnKeyFiles, "_get", AsyncMock(side_effect=ErrorStatus("status 503")))
            await world.settle(70)
        world.state.remove(SECRETS, Key(NAMESPACE, "old"))
        await assert_closed(world, "entry key of Secret old")


@simulated
async def test_a_second_rotation_gets_its_own_grace_which_further_edits_do_not_extend():
    async with World() as world:
        await protect(world, scaling={"drainTimeout": "600s", "min": 1})
        draining = world.ask(key=OLD, seconds=400)
        await world.settle(5)
        await world.change(endpoint=keys("new"))
        await world.settle(150)
        assert world.condition("Protected") == ("False", "KeysPending")

        world.put_quota({"pods": "0"})
        await world.change(endpoint=keys("third"))
        await world.settle(80)
        assert (await world.ask(key=NEW)).ok

        await world.change(endpoint=keys("fourth"))
        await world.settle(70)
        assert not (await world.ask(key=NEW, patience=5)).ok
        assert (await draining).ok


@simulated
async def test_keys_that_the_shared_pods_mount_already_wait_for_no_rollout():
    async with World() as world:
        await protect(world, shared=True, scaling={"min": 1})
        await world.create("neighbour", labels=MEMBER, endpoint=keys("new"))
        await world.settle(60)
        world.put_quota({"pods": "0"})
        await world.create("stuck", labels=MEMBER, endpoint=keys("third"))
        await world.settle(30)
        await world.change(endpoint=keys("new"))
        await world.settle(60)
        assert (await world.ask(key=NEW)).ok
        assert world.condition("Protected") == ("True", "OwnKeys")


@pytest.mark.parametrize("shared", [False, True])
@simulated
async def test_the_former_keys_end_though_no_new_pod_starts(shared):
    async with World() as world:
        await protect(world, shared=shared)
        world.put_quota({"pods": "0"})
        await world.change(endpoint=keys("new"))
        await world.settle(60)
        assert (await world.ask(key=OLD)).ok
        await assert_closed(world, "entry key of Secret new")
        assert any("exceeded quota" in each["message"] for each in world.status()["conditions"])

        world.put_quota({"pods": "100"})
        await world.until(lambda: world.condition("Protected")[0] == "True")
        await assert_rotated(world)


@simulated
async def test_a_remote_model_drops_the_former_keys_though_no_new_pod_starts():
    async with World(traffic=False, exact=True) as world:
        remote = {"url": "https://provider.example/v1", "model": "big"}
        await world.create_gateway(remoteModels={"big": remote}, **keys("old"))
        await world.settle(60)
        world.put_quota({"pods": "0"})
        await world.user.patch_merge(LLM_GATEWAYS, NAMESPACE, "shared", {"spec": keys("new")})
        for expected in ("old/key", "new/key"):
            await world.settle(70)
            assert document(world, "big.remote", gateway="shared")["clientApiKeyFile"].endswith(expected)


@simulated
async def test_only_growth_waits_for_room_in_an_llmgateway(monkeypatch):
    monkeypatch.setattr(shards, "_MAX_BYTES", 30_000)
    kept, removed = ({"name": name, "defaults": {"seed": 1}} for name in ("kept", "removed"))
    large = {"name": "large", "defaults": {"stop": "x" * 20_000}}
    async with World() as world:
        await protect(world, shared=True, variants=[kept, removed])
        await world.change(variants=[kept, large], endpoint=keys("new"))
        await assert_rotated(world)
        assert document(world, gateway="shared")["variants"]["variants"] == [kept]
        assert "no room" in world.variants()["large"]["message"]


@simulated
async def test_a_config_map_that_cannot_be_written_holds_up_no_other():
    candidates = (f"model-{number}" for number in range(200))
    other = next(name for name in candidates if shards.shard_of(name) < shards.shard_of("chat"))
    taken = documents_ref(Key(NAMESPACE, "shared"), shards.shard_of(other)).key.name
    async with World() as world:
        await protect(world, shared=True)
        world.put_config_map(taken, {"owner": "someone else"})
        await world.create(other, labels=MEMBER)
        await world.settle(30)
        await world.change(endpoint=keys("new"))
        await assert_rotated(world)
        assert taken in world.the(LLM_GATEWAYS, "shared")["status"]["conditions"][0]["message"]
        assert world.the(CONFIGMAPS, taken)["data"] == {"owner": "someone else"}

        world.state.remove(CONFIGMAPS, Key(NAMESPACE, taken))
        await world.settle(60)
        assert world.the(LLM_GATEWAYS, "shared")["status"]["conditions"][0]["status"] == "True"


@simulated
async def test_the_status_says_that_former_keys_work_while_their_config_map_cannot_be_written():
    async with World() as world:
        await protect(world, shared=True)
        for verb in ("patch", "update"):
            world.server.faults.fail(status=403, times=math.inf, verb=verb, resource=CONFIGMAPS)
        await world.change(endpoint=keys("new"))
        await world.settle(200)
        assert (await world.ask(key=OLD)).ok
        assert world.condition("Protected") == ("False", "KeysPending")
        for kind in ("Protected", "Degraded"):
            assert "still accepts the keys of Secret old" in world.message(kind)
        assert "former keys" in world.the(LLM_GATEWAYS, "shared")["status"]["conditions"][0]["message"]

        world.put_secret("old", {"key": "sk-other-0123456789abcdef"})
        await world.settle(120)
        assert (await world.ask(key=OLD)).status in {401, 404}


@simulated
async def test_a_key_is_revoked_in_the_secret_that_stands_in_for_an_invalid_name():
    async with World() as world:
        await protect(world)
        await world.change(endpoint=keys("New Keys"))
        await world.settle(30)
        assert "the keys of Secret old still work" in world.message("Protected")
        assert world.status()["authentication"]["secretRef"]["name"] == "old"

        world.put_secret("old", {"key": NEW})
        await world.settle(120)
        assert (await world.ask(key=OLD)).status == 401

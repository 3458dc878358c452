"""Whose API keys a service asks for, and that only its owner opens it."""

from __future__ import annotations

import math
from collections.abc import Awaitable, Callable

import pytest
from cluster import NAMESPACE, Cluster
from gateway_moves import (
    MISSING,
    Gateways,
    edit_gateway,
    gateway,
    key_file,
    keys,
    label,
)
from noctaya_operator.kinds import LLM_GATEWAYS, LLM_SERVICES
from noctaya_operator.kube.resources import CONFIGMAPS, DEPLOYMENTS
from samples import env_of, pod_of
from shared import document, leads_to
from world import simulated

MOVE = 240
"""Seconds in which a service leaves one gateway and joins another."""
ACCIDENTS: dict[str, Callable[[Cluster], Awaitable[object]]] = {
    "a removed label": lambda cluster: label(cluster, None),
    "a mistyped selector": lambda cluster: edit_gateway(
        cluster, "red", serviceSelector={"matchLabels": {"gateway": "rde"}}
    ),
    "a deleted gateway": lambda cluster: cluster.user.delete(LLM_GATEWAYS, NAMESPACE, "red"),
    "a gateway that loses its keys": lambda cluster: edit_gateway(cluster, "red", authentication=None),
    "a move to a gateway without keys": lambda cluster: label(cluster, "open"),
}


async def member(cluster: Cluster) -> None:
    """The service `chat` behind the LLMGateway `red`, which has keys."""
    await gateway(cluster, "red", keys("first", requestsPerMinute=60))
    await cluster.service()
    await label(cluster, "red")
    await cluster.settle(120)
    assert (leads_to(cluster), cluster.condition("Protected")) == ("red", ("True", "GatewayKeys"))


@pytest.mark.slow
@pytest.mark.release(but_every=2)
@pytest.mark.parametrize("accident", ACCIDENTS)
@simulated
async def test_a_service_keeps_inherited_keys_until_its_owner_opens_it(accident: str) -> None:
    async with Gateways() as world:
        await gateway(world, "open")
        await member(world)
        await ACCIDENTS[accident](world)
        for _ in range(MOVE):
            await world.settle(1)
            assert world.keys_at("chat") == {"first/keys"}
        assert world.condition("Protected") == ("True", "RetainedKeys")
        assert "Secret first, kept from LLMGateway red" in world.message("Protected")
        assert world.status()["authentication"] == {
            **keys("first", requestsPerMinute=60),
            "inheritedFrom": "red",
        }
        world.forget_requests()
        await world.restart()
        await world.settle(60)
        assert world.writes() == []

        await world.change(endpoint={"public": True})
        await world.settle(60)
        assert (world.keys_at("chat"), world.condition("Protected")) == ({""}, ("False", "Public"))
        await world.change(endpoint={"public": None})
        await world.settle(60)
        assert (world.keys_at("chat"), world.condition("Protected")) == ({""}, ("False", "NoKeys"))


@simulated
async def test_retained_keys_keep_their_limits() -> None:
    async with Gateways() as world:
        await member(world)
        await label(world, None)
        await world.settle()
        env = env_of(pod_of(world.the_deployment("chat-gateway"))["containers"][0])
        assert env["NOCTAYA_KEY_REQUESTS_PER_MINUTE"] == "60"


@simulated
async def test_a_move_between_gateways_with_keys_is_never_open_and_ends_with_the_new_keys() -> None:
    async with Gateways() as world:
        await gateway(world, "blue", keys("second"))
        await member(world)
        await label(world, "blue")
        for _ in range(MOVE + 60):
            await world.settle(1)
            assert set() < world.keys_at("chat") <= {"first/keys", "second/keys"}
        assert (leads_to(world), world.keys_at("chat")) == ("blue", {"second/keys"})
        assert world.message("Protected") == "clients need a key from Secret second, as LLMGateway blue says"


@simulated
async def test_own_keys_replace_inherited_ones_and_the_owner_may_remove_them() -> None:
    async with Gateways() as world:
        await member(world)
        await label(world, None)
        await world.change(endpoint={"authentication": keys("own")})
        await world.settle(MOVE)
        assert (world.keys_at("chat"), world.condition("Protected")) == (
            {"own/keys"},
            ("True", "OwnKeys"),
        )
        await world.change(endpoint={"authentication": None})
        await world.settle(60)
        assert world.keys_at("chat") == {""}


@simulated
async def test_a_public_service_needs_no_key_behind_a_gateway_with_keys() -> None:
    async with Gateways() as world:
        await member(world)
        await world.change(endpoint={"public": True})
        await world.settle(60)
        assert world.keys_at("red") == {""}


@simulated
async def test_keys_that_an_earlier_release_wrote_only_into_a_document_are_kept() -> None:
    async with Gateways() as world:
        await member(world)
        await world.stop()
        status = world.status()
        del status["authentication"]
        status["conditions"] = [entry for entry in status["conditions"] if entry["type"] != "Protected"]
        world.server.set_status(LLM_SERVICES, NAMESPACE, "chat", status)
        await label(world, None)
        world.start()
        await world.settle(MOVE)
        assert (leads_to(world), world.keys_at("chat")) == ("chat", {"first/keys"})
        assert world.status()["authentication"]["limits"] == {"requestsPerMinute": 60}


@simulated
async def test_inherited_keys_survive_a_status_that_was_never_written() -> None:
    async with Gateways() as world:
        await gateway(world, "red", keys("first"))
        await world.service()
        world.server.faults.hang(resource=LLM_SERVICES, subresource="status")
        await label(world, "red")
        await world.until(lambda: world.keys_at("chat") == {"first/keys"})
        await world.stop()
        await label(world, None)
        world.start()
        await world.settle(60)
        assert world.keys_at("chat") == {"first/keys"}


@pytest.mark.parametrize("shared", [False, True])
@simulated
async def test_protected_turns_true_only_when_no_pod_answers_without_a_key(shared: bool) -> None:
    async with Gateways() as world:
        await gateway(world, "open")
        await world.service()
        await label(world, "open" if shared else None)
        await world.settle(120)
        body = {"spec": {"endpoint": {"authentication": keys("own")}}}
        await world.user.patch_merge(LLM_SERVICES, NAMESPACE, "chat", body)
        await world.until(lambda: world.condition("Protected") == ("False", "KeysPending"))
        await world.until(lambda: world.condition("Protected") == ("True", "OwnKeys"))
        assert "" not in {key_file(pod) for pod in world.pods}


@simulated
async def test_a_service_that_was_open_closes_though_no_new_pod_starts() -> None:
    async with Gateways() as world:
        await world.service()
        await world.settle(600)
        world.put_quota({"pods": "0"})
        await world.change(endpoint={"authentication": keys("own")})
        await world.settle(60)
        assert (world.keys_at("chat"), world.condition("Protected")) == ({""}, ("False", "KeysPending"))
        assert "answers without a key until it is replaced" in world.message("Protected")
        await world.settle(100)
        assert (world.keys_at("chat"), world.condition("Protected")) == (
            set(),
            ("False", "KeysPending"),
        )
        assert world.message("Protected").endswith("no gateway Pod has started with it")
        world.put_quota({"pods": "100"})
        await world.settle(300)
        assert (world.keys_at("chat"), world.condition("Protected")[0]) == ({"own/keys"}, "True")
        strategy = world.the_deployment("chat-gateway")["spec"]["strategy"]
        assert strategy["rollingUpdate"]["maxUnavailable"] == 0


@pytest.mark.release(but_every=3)
@pytest.mark.parametrize(
    "endpoint",
    [
        {"authentication": keys("first", "api key")},
        {"authentication": keys("Team/keys")},
        {"engineKeyRef": {"name": "engine", "key": "api key"}},
        {"cors": {"origins": [f"https://{number}.example.com" for number in range(10_000)]}},
    ],
    ids=["key", "secret", "engine's key", "origins"],
)
@simulated
async def test_a_members_mistake_harms_only_that_member(endpoint: dict[str, object]) -> None:
    async with Gateways() as world:
        await member(world)
        before = document(world, gateway="red")
        await world.change(endpoint=endpoint)
        await world.service(name="other", endpoint={"authentication": keys("other")})
        await label(world, "red", "other")
        await world.settle(120)
        assert world.condition("Degraded") == ("True", "GatewayConfig")
        assert "endpoint." in world.message("Degraded")
        assert document(world, gateway="red") == before
        assert (leads_to(world, "other"), world.keys_at("red", "other")) == ("red", {"other/keys"})
        assert world.the(LLM_GATEWAYS, "red")["status"]["conditions"][0]["status"] == "True"


@simulated
async def test_an_invalid_reference_locks_members_that_had_no_keys_and_the_gateway_names_it() -> None:
    async with Gateways() as world:
        await gateway(world, "open")
        await world.service()
        await label(world, "open")
        await world.settle(120)
        await edit_gateway(world, "open", authentication=keys("first", "api key"))
        await world.settle(60)
        assert world.keys_at("chat") == {"invalid-key-reference/locked"}
        assert world.message("Protected").endswith("no key is accepted")
        ready, stalled = world.the(LLM_GATEWAYS, "open")["status"]["conditions"]
        assert (ready["reason"], stalled["status"]) == ("InvalidSpec", "True")
        assert ready["message"].startswith("spec.authentication.secretRef.key is not the name of a key")


@simulated
async def test_an_invalid_reference_that_an_earlier_release_stored_is_not_mounted() -> None:
    async with Gateways() as world:
        await member(world)
        await world.stop()
        (shard,) = world.names_of(CONFIGMAPS)
        stored = {"data": {"stuck.keys": "first/api key\nother/keys"}}
        await world.user.patch_merge(CONFIGMAPS, NAMESPACE, shard, stored)
        world.start()
        await world.settle(30)
        (volume,) = (
            entry
            for entry in pod_of(world.the(DEPLOYMENTS, "red-llmgateway"))["volumes"]
            if entry["name"] == "keys"
        )
        paths = [source["secret"]["items"][0]["path"] for source in volume["projected"]["sources"]]
        assert paths == ["first/keys", "other/keys"]


@pytest.mark.parametrize("whose", ["the gateway's", "its own"])
@simulated
async def test_a_member_gets_the_keys_of_another_secret_and_is_protected_only_then(whose: str) -> None:
    async with Gateways() as world:
        await member(world)
        if whose == "its own":
            await world.change(endpoint={"authentication": keys("new")})
        else:
            await edit_gateway(world, "red", authentication=keys("new"))
        await world.until(lambda: world.condition("Protected") == ("False", "KeysPending"))
        await world.until(lambda: world.condition("Protected")[0] == "True")
        assert world.keys_at("red") == {"new/keys"}


@simulated
async def test_a_gateway_that_is_deleted_with_its_secret_goes_and_its_member_stays_closed() -> None:
    async with Gateways() as world:
        await member(world)
        await edit_gateway(world, "red", authentication=keys(MISSING))
        await world.settle(60)
        await world.user.delete(LLM_GATEWAYS, NAMESPACE, "red")
        await world.settle(MOVE)
        assert (world.found(LLM_GATEWAYS, "red"), world.keys_at("chat")) == (None, {"missing/keys"})
        env = env_of(pod_of(world.the_deployment("chat-gateway"))["containers"][0])
        assert env["NOCTAYA_WAIT_FOR_KEYS"] == "true"


@simulated
async def test_keys_reach_a_member_whose_status_can_not_be_written() -> None:
    async with Gateways() as world:
        await gateway(world, "open")
        await world.service()
        await label(world, "open")
        await world.settle(120)
        world.server.faults.fail(status=403, times=math.inf, resource=LLM_SERVICES, subresource="status")
        await world.change(endpoint={"authentication": keys("own")})
        await world.settle(60)
        assert world.keys_at("open") == {"own/keys"}


@simulated
async def test_undoing_an_invalid_reference_leaves_the_retained_keys() -> None:
    async with Gateways() as world:
        await member(world)
        await label(world, None)
        await world.settle(MOVE)
        await world.change(endpoint={"authentication": keys("my keys")})
        assert world.message("Protected").startswith("authentication.secretRef.name is not the name")
        await world.change(endpoint={"authentication": None})
        await world.settle(60)
        assert world.keys_at("chat") == {"first/keys"}
        assert world.condition("Protected") == ("True", "RetainedKeys")

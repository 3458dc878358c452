"""Whose API keys a service asks for, and that only its owner opens it."""

from __future__ import annotations

import math
from collections.abc import Awaitable, Callable

import pytest
from cluster import NAMESPACE, Cluster
from noctaya_operator.kinds import LLM_GATEWAYS, LLM_SERVICES
from noctaya_operator.kube.resources import CONFIGMAPS, DEPLOYMENTS
from samples import env_of, pod_of
from shared import document, leads_to
from workloads import MISSING, edit_gateway, gateway, keys, label, playing

pytestmark = pytest.mark.looptime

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
@pytest.mark.parametrize("accident", ACCIDENTS)
async def test_a_service_keeps_inherited_keys_until_its_owner_opens_it(accident: str) -> None:
    async with playing() as (cluster, workloads):
        await gateway(cluster, "open")
        await member(cluster)
        await ACCIDENTS[accident](cluster)
        for _ in range(MOVE):
            await cluster.settle(1)
            assert workloads.keys_at("chat") == {"first/keys"}
        assert cluster.condition("Protected") == ("True", "RetainedKeys")
        assert "Secret first, kept from LLMGateway red" in cluster.message("Protected")
        assert cluster.status()["authentication"] == {
            **keys("first", requestsPerMinute=60),
            "inheritedFrom": "red",
        }
        cluster.forget_requests()
        await cluster.restart()
        await cluster.settle(60)
        assert cluster.writes() == []

        await cluster.change(endpoint={"public": True})
        await cluster.settle(60)
        assert (workloads.keys_at("chat"), cluster.condition("Protected")) == ({""}, ("False", "Public"))
        await cluster.change(endpoint={"public": None})
        await cluster.settle(60)
        assert (workloads.keys_at("chat"), cluster.condition("Protected")) == ({""}, ("False", "NoKeys"))


async def test_retained_keys_keep_their_limits() -> None:
    async with playing() as (cluster, _):
        await member(cluster)
        await label(cluster, None)
        await cluster.settle()
        env = env_of(pod_of(cluster.the_deployment("chat-gateway"))["containers"][0])
        assert env["NOCTAYA_KEY_REQUESTS_PER_MINUTE"] == "60"


async def test_a_move_between_gateways_with_keys_is_never_open_and_ends_with_the_new_keys() -> None:
    async with playing() as (cluster, workloads):
        await gateway(cluster, "blue", keys("second"))
        await member(cluster)
        await label(cluster, "blue")
        for _ in range(MOVE + 60):
            await cluster.settle(1)
            assert set() < workloads.keys_at("chat") <= {"first/keys", "second/keys"}
        assert (leads_to(cluster), workloads.keys_at("chat")) == ("blue", {"second/keys"})
        assert (
            cluster.message("Protected") == "clients need a key from Secret second, as LLMGateway blue says"
        )


async def test_own_keys_replace_inherited_ones_and_the_owner_may_remove_them() -> None:
    async with playing() as (cluster, workloads):
        await member(cluster)
        await label(cluster, None)
        await cluster.change(endpoint={"authentication": keys("own")})
        await cluster.settle(MOVE)
        assert (workloads.keys_at("chat"), cluster.condition("Protected")) == (
            {"own/keys"},
            ("True", "OwnKeys"),
        )
        await cluster.change(endpoint={"authentication": None})
        await cluster.settle(60)
        assert workloads.keys_at("chat") == {""}


async def test_a_public_service_needs_no_key_behind_a_gateway_with_keys() -> None:
    async with playing() as (cluster, workloads):
        await member(cluster)
        await cluster.change(endpoint={"public": True})
        await cluster.settle(60)
        assert workloads.keys_at("red") == {""}


async def test_keys_that_an_earlier_release_wrote_only_into_a_document_are_kept() -> None:
    async with playing() as (cluster, workloads):
        await member(cluster)
        await cluster.stop()
        status = cluster.status()
        del status["authentication"]
        status["conditions"] = [entry for entry in status["conditions"] if entry["type"] != "Protected"]
        cluster.server.set_status(LLM_SERVICES, NAMESPACE, "chat", status)
        await label(cluster, None)
        cluster.start()
        await cluster.settle(MOVE)
        assert (leads_to(cluster), workloads.keys_at("chat")) == ("chat", {"first/keys"})
        assert cluster.status()["authentication"]["limits"] == {"requestsPerMinute": 60}


async def test_inherited_keys_survive_a_status_that_was_never_written() -> None:
    async with playing() as (cluster, workloads):
        await gateway(cluster, "red", keys("first"))
        await cluster.service()
        cluster.server.faults.hang(resource=LLM_SERVICES, subresource="status")
        await label(cluster, "red")
        await cluster.until(lambda: workloads.keys_at("chat") == {"first/keys"})
        await cluster.stop()
        await label(cluster, None)
        cluster.start()
        await cluster.settle(60)
        assert workloads.keys_at("chat") == {"first/keys"}


@pytest.mark.parametrize("shared", [False, True])
async def test_protected_turns_true_only_when_no_pod_answers_without_a_key(shared: bool) -> None:
    async with playing() as (cluster, workloads):
        await gateway(cluster, "open")
        await cluster.service()
        await label(cluster, "open" if shared else None)
        await cluster.settle(120)
        body = {"spec": {"endpoint": {"authentication": keys("own")}}}
        await cluster.user.patch_merge(LLM_SERVICES, NAMESPACE, "chat", body)
        await cluster.until(lambda: cluster.condition("Protected") == ("False", "KeysPending"))
        await cluster.until(lambda: cluster.condition("Protected") == ("True", "OwnKeys"))
        assert "" not in {pod.key_file("chat") for pod in workloads.pods if pod.ready}


async def test_a_missing_secret_closes_a_service_that_was_open() -> None:
    async with playing() as (cluster, workloads):
        await cluster.service()
        await cluster.settle(600)
        await cluster.change(endpoint={"authentication": keys(MISSING)})
        await cluster.settle(60)
        assert (workloads.keys_at("chat"), cluster.condition("Protected")) == ({""}, ("False", "KeysPending"))
        assert "answers without a key until it is replaced" in cluster.message("Protected")
        await cluster.settle(100)
        assert (workloads.keys_at("chat"), cluster.condition("Protected")) == (
            set(),
            ("False", "KeysPending"),
        )
        assert cluster.message("Protected").endswith("check that the Secret and its key exist")
        await cluster.change(endpoint={"authentication": keys("own")})
        await cluster.settle(60)
        assert (workloads.keys_at("chat"), cluster.condition("Protected")[0]) == ({"own/keys"}, "True")
        strategy = cluster.the_deployment("chat-gateway")["spec"]["strategy"]
        assert strategy["rollingUpdate"]["maxUnavailable"] == 0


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
async def test_a_members_mistake_harms_only_that_member(endpoint: dict[str, object]) -> None:
    async with playing() as (cluster, workloads):
        await member(cluster)
        before = document(cluster, gateway="red")
        await cluster.change(endpoint=endpoint)
        await cluster.service(name="other", endpoint={"authentication": keys("other")})
        await label(cluster, "red", "other")
        await cluster.settle(120)
        assert cluster.condition("Degraded") == ("True", "GatewayConfig")
        assert "endpoint." in cluster.message("Degraded")
        assert document(cluster, gateway="red") == before
        assert (leads_to(cluster, "other"), workloads.keys_at("red", "other")) == ("red", {"other/keys"})
        assert cluster.the(LLM_GATEWAYS, "red")["status"]["conditions"][0]["status"] == "True"


async def test_an_invalid_reference_locks_members_that_had_no_keys_and_the_gateway_names_it() -> None:
    async with playing() as (cluster, workloads):
        await gateway(cluster, "open")
        await cluster.service()
        await label(cluster, "open")
        await cluster.settle(120)
        await edit_gateway(cluster, "open", authentication=keys("first", "api key"))
        await cluster.settle(60)
        assert workloads.keys_at("chat") == {"invalid-key-reference/locked"}
        assert cluster.message("Protected").endswith("no key is accepted")
        ready, stalled = cluster.the(LLM_GATEWAYS, "open")["status"]["conditions"]
        assert (ready["reason"], stalled["status"]) == ("InvalidSpec", "True")
        assert ready["message"].startswith("spec.authentication.secretRef.key is not the name of a key")


async def test_an_invalid_reference_that_an_earlier_release_stored_is_not_mounted() -> None:
    async with playing() as (cluster, _):
        await member(cluster)
        await cluster.stop()
        (shard,) = cluster.names_of(CONFIGMAPS)
        stored = {"data": {"stuck.keys": "first/api key\nother/keys"}}
        await cluster.user.patch_merge(CONFIGMAPS, NAMESPACE, shard, stored)
        cluster.start()
        await cluster.settle(30)
        (volume,) = (
            entry
            for entry in pod_of(cluster.the(DEPLOYMENTS, "red-llmgateway"))["volumes"]
            if entry["name"] == "keys"
        )
        paths = [source["secret"]["items"][0]["path"] for source in volume["projected"]["sources"]]
        assert paths == ["first/keys", "other/keys"]


@pytest.mark.parametrize("whose", ["the gateway's", "its own"])
async def test_a_member_gets_the_keys_of_another_secret_and_is_protected_only_then(whose: str) -> None:
    async with playing() as (cluster, workloads):
        await member(cluster)
        if whose == "its own":
            await cluster.change(endpoint={"authentication": keys("new")})
        else:
            await edit_gateway(cluster, "red", authentication=keys("new"))
        await cluster.until(lambda: cluster.condition("Protected") == ("False", "KeysPending"))
        await cluster.until(lambda: cluster.condition("Protected")[0] == "True")
        assert workloads.keys_at("red") == {"new/keys"}


async def test_former_keys_that_stay_because_the_new_secret_is_missing_are_reported() -> None:
    async with playing() as (cluster, workloads):
        await cluster.service(endpoint={"authentication": keys("leaked")})
        await cluster.settle(30)
        await cluster.change(endpoint={"authentication": keys(MISSING)})
        await cluster.settle(300)
        assert workloads.keys_at("chat") == {"leaked/keys"}
        assert cluster.condition("Protected") == ("False", "KeysPending")
        assert "accepts the keys of Secret leaked" in cluster.message("Protected")


async def test_a_gateway_that_is_deleted_with_its_secret_goes_and_its_member_stays_closed() -> None:
    async with playing() as (cluster, workloads):
        await member(cluster)
        await edit_gateway(cluster, "red", authentication=keys(MISSING))
        await cluster.settle(60)
        await cluster.user.delete(LLM_GATEWAYS, NAMESPACE, "red")
        await cluster.settle(MOVE)
        assert (cluster.found(LLM_GATEWAYS, "red"), workloads.keys_at("chat")) == (None, {"missing/keys"})
        env = env_of(pod_of(cluster.the_deployment("chat-gateway"))["containers"][0])
        assert env["NOCTAYA_WAIT_FOR_KEYS"] == "true"


async def test_keys_reach_a_member_whose_status_can_not_be_written() -> None:
    async with playing() as (cluster, workloads):
        await gateway(cluster, "open")
        await cluster.service()
        await label(cluster, "open")
        await cluster.settle(120)
        cluster.server.faults.fail(status=403, times=math.inf, resource=LLM_SERVICES, subresource="status")
        await cluster.change(endpoint={"authentication": keys("own")})
        await cluster.settle(60)
        assert workloads.keys_at("open") == {"own/keys"}


async def test_undoing_an_invalid_reference_leaves_the_retained_keys() -> None:
    async with playing() as (cluster, workloads):
        await member(cluster)
        await label(cluster, None)
        await cluster.settle(MOVE)
        await cluster.change(endpoint={"authentication": keys("my keys")})
        assert cluster.message("Protected").startswith("authentication.secretRef.name is not the name")
        await cluster.change(endpoint={"authentication": None})
        await cluster.settle(60)
        assert workloads.keys_at("chat") == {"first/keys"}
        assert cluster.condition("Protected") == ("True", "RetainedKeys")

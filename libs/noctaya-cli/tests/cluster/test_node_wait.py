"""What each view says while a Pod has no node, and when `explain` says that nothing is wrong."""

import json
from typing import Any

import pytest
from noctaya_api.conditions import WaitCause
from noctaya_api.keep import awake
from noctaya_cli.cluster.access import Cluster
from noctaya_cli.control.cluster import ClusterControl
from noctaya_cli.control.keeping import WaitTimeout
from noctaya_cli.ui import views

from . import objects
from .fake_api import FakeApi, Object
from .test_keeping import World
from .test_planted_faults import Command, put, told

__all__ = ["told"]

WORDS = "the operator's words"
TOO_FEW = {"state": "Waiting", "reason": "TooFew", "message": "fits no node"}
START = {name: objects.ACTIVATION[name] for name in ("requested", "replicasWritten")}
NODE = {"nodeRequested": "2026-11-30T09:50:00.700Z"}
START_FAILED = [objects.condition("Degraded", "True", "StartFailed", "an earlier start")]


def waiting(cause: str, **status: Any) -> Object:
    wait = {"cause": cause, "message": WORDS}
    return objects.llm_service(**{"phase": "Pending", "podWait": wait, "turn": TOO_FEW, **status})


def test_a_node_that_is_coming_is_no_problem(api: FakeApi, cluster: Cluster, told: Command) -> None:
    put(api, waiting("NodeComing", lastActivation={**START, **NODE, "outcome": "InProgress"}))
    table, page = told("status"), told("explain", "chat")
    assert "chat waiting 0/3" in table
    assert table.endswith(f"- chat: {WORDS}")
    assert f"node {WORDS} Nothing has failed, but requests have to wait until its Pod has a node." in page
    assert "fits no node" not in table + page
    control = ClusterControl(cluster, "models")
    assert views.fleet(control)["services"][0]["note"] == WORDS
    bar = views.service(control, "chat")["start"]["bars"][-1]
    assert (bar["label"], bar["begin"], bar["unfinished"]) == ("node", 0.7, True)


def test_a_wait_for_kueue_is_no_failure(api: FakeApi, told: Command) -> None:
    put(api, waiting("AwaitingAdmission"))
    assert "requests have to wait until Kueue admits its Pod." in told("explain", "chat")


def test_a_finished_start_has_the_phase_node(api: FakeApi, told: Command) -> None:
    put(api, objects.llm_service(lastActivation=objects.ACTIVATION | NODE))
    assert json.loads(told("explain", "chat", "-o", "json"))["phases"]["node"] == 0.3


@pytest.mark.parametrize("cause", [*(each for each in WaitCause if not each.passing), "OfANewerRelease"])
def test_a_lasting_cause_is_the_first_problem(api: FakeApi, told: Command, cause: str) -> None:
    put(api, waiting(cause))
    reason = cause.replace("OfANewerRelease", "Unschedulable")
    page = told("explain", "chat")
    assert f"✖ {reason} (Scheduling) {WORDS}" in page
    assert "→" in page
    assert [text for text in ("Nothing", "activationTimeout") if text in page] == []
    assert ("fits no node" in page) == (cause == "Unschedulable")
    assert f"{reason}: {WORDS}" in told("status")


@pytest.mark.parametrize(
    ("reason", "first"), [("StartFailed", "Unschedulable"), ("CacheStranded", "CacheStranded")]
)
def test_a_cause_stands_before_its_effect(api: FakeApi, told: Command, reason: str, first: str) -> None:
    conditions = [objects.condition("Degraded", "True", reason)]
    put(api, waiting("Unschedulable", phase="Degraded", conditions=conditions))
    assert json.loads(told("explain", "chat", "-o", "json"))["problems"][0]["reason"] == first


def test_a_turn_and_a_further_replica_are_no_problem(api: FakeApi, told: Command) -> None:
    put(api, waiting("AcceleratorsInUse", turn={"state": "Waiting", "message": "coder is stopping for it"}))
    page = told("explain", "chat")
    assert ("coder is stopping" in page, WORDS in page, "✖" in page) == (True, False, False)
    put(api, waiting("NodeLimitReached", phase="Ready", replicas=1))
    assert f"node {WORDS} Nothing has failed, but the model lacks a replica." in told("explain", "chat")


@pytest.mark.parametrize(
    ("status", "verdict"),
    [
        ({"keep": {"state": "Asleep"}}, "kept asleep. `noctaya unpin chat -n models` ends that"),
        ({"schedule": {"current": {"state": "Asleep"}}}, "kept asleep. `noctaya wake chat -n models`"),
        ({"phase": "Prewarming"}, "until its weights are downloaded"),
        ({"phase": "OfANewerRelease"}, "doesn't know its state"),
        ({"phase": "Pending"}, "until it has room"),
        ({"phase": "Pending", "turn": TOO_FEW}, "even if all other models stopped"),
        ({"phase": "Pending", "turn": TOO_FEW | {"reason": "Kept"}}, "the other model is kept awake"),
        ({"phase": "Pending", "turn": TOO_FEW | {"reason": "Unplaced"}}, "although there was room"),
        ({"phase": "Standby", "replicas": 1, "standby": {"state": "Waiting"}}, "until it has room"),
    ],
)
def test_the_verdict_says_why_a_request_gets_no_answer(
    api: FakeApi, told: Command, status: Object, verdict: str
) -> None:
    put(api, objects.llm_service(**status))
    page = told("explain", "chat")
    assert verdict in page
    assert "Nothing is wrong" not in page


def test_a_service_without_a_gateway_is_not_fine(api: FakeApi, told: Command) -> None:
    api.texts.clear()
    assert "but none of its gateways answers through the API server." in told("explain", "chat")
    api.collections["/api/v1/namespaces/models/pods"] = []
    assert "Nothing has failed, but none of its gateways is ready." in told("explain", "chat")


def test_wake_waits_for_the_node_although_an_earlier_start_failed() -> None:
    world, keep = World(awake()), {"state": "Awake", "replicas": 1}
    world.service["status"] = waiting("NodeComing", phase="Degraded", conditions=START_FAILED, keep=keep)[
        "status"
    ]
    with pytest.raises(WaitTimeout, match=f"last seen: waiting: {WORDS}$"):
        world.follow(timeout=120)


@pytest.mark.parametrize(
    ("lacking", "is_download", "advised"),
    [
        ("1 Insufficient cpu", False, ["resources.cpu"]),
        ("1 Insufficient memory, 1 node(s) had untolerated taint", False, ["resources.memory"]),
        ("1 Insufficient cpu, 1 Insufficient memory", False, ["resources.cpu", "resources.memory"]),
        ("1 Insufficient cpu", True, []),
        ("1 Insufficient cpu, 2 Insufficient nvidia.com/gpu", False, ["nodeSelector"]),
        ("2 node(s) didn't match Pod's node affinity/selector", False, ["nodeSelector"]),
    ],
)
def test_the_advice_names_the_field_for_what_the_nodes_lack(
    api: FakeApi, told: Command, lacking: str, is_download: bool, advised: list[str]
) -> None:
    message = f"0/2 nodes are available: {lacking}. no new claims to deallocate"
    wait = {"cause": "Unschedulable", "message": message, "download": is_download}
    put(api, waiting("Unschedulable", podWait=wait))
    advice = json.loads(told("explain", "chat", "-o", "json"))["problems"][0]["remedy"]
    fields = ("resources.cpu", "resources.memory", "nodeSelector")
    assert [field for field in fields if field in advice] == advised


@pytest.mark.parametrize("cause", ["AcceleratorsInUse", "Unschedulable"])
@pytest.mark.parametrize("tie", [{"cacheNode": "a"}, {"cacheZone": "west", "freeNode": "b"}])
def test_no_node_is_advised_that_the_cache_would_rule_out(
    api: FakeApi, told: Command, cause: str, tie: Object
) -> None:
    put(api, waiting(cause, podWait={"cause": cause, "message": WORDS} | tie))
    page = told("explain", "chat")
    assert "cache.maxCopies" in page
    assert "add a node" not in page
    assert page.count(WORDS) == 1


def test_a_free_node_is_shown_beside_a_turn(api: FakeApi, told: Command) -> None:
    wait = {"cause": "AcceleratorsInUse", "message": WORDS, "cacheNode": "a", "freeNode": "b"}
    put(api, waiting("AcceleratorsInUse", podWait=wait, turn={"state": "Waiting", "message": "code yields"}))
    page = told("explain", "chat")
    assert f"node {WORDS}" in page
    assert "code yields" in page

"""What the commands say of a cluster's remote models and fallbacks."""

import csv
import json
from typing import Any

import pytest
from noctaya_api import names

from . import objects
from .fake_api import FakeApi
from .test_shared_gateways import Command, say, shared

__all__ = ["say", "shared"]

URL = "https://api.example.com/v1"
PAGE = objects.services_path(objects.shared_pod())
MEANWHILE = "Until chat is awake, requests go to its fallback hosted."


def set_chat(api: FakeApi, **status: Any) -> None:
    chat = objects.llm_service("chat", gateway="all-models", **status)
    chat["spec"]["endpoint"] = {"fallback": "hosted", "fallbackAfter": "2s", "requestsToWake": 3}
    api.objects[f"{objects.OWN_SERVICES}/chat"] = chat
    api.collections[objects.OWN_SERVICES] = api.collections[objects.ALL_SERVICES] = [chat]


def set_listing(api: FakeApi, *, failure: str = "", **hosted: object) -> None:
    listing = json.loads(objects.listed("chat", "hosted"))
    listing["services"][1] |= {"state": "ready", "remote": {"url": URL, "failure": failure}, **hosted}
    api.texts[PAGE] = json.dumps(listing)


@pytest.fixture
def remote(shared: FakeApi) -> FakeApi:
    """`chat` has the remote model `hosted` as its fallback."""
    gateway = objects.llm_gateway()
    gateway["spec"]["remoteModels"] = {"hosted": {"url": URL, "model": "qwen3-32b"}}
    shared.collections[objects.GATEWAYS] = shared.collections[objects.ALL_GATEWAYS] = [gateway]
    set_chat(shared)
    set_listing(shared)
    return shared


def words(text: str) -> list[str]:
    return [" ".join(line.split()) for line in text.splitlines()]


@pytest.mark.usefixtures("remote")
def test_a_remote_model_is_shown_like_other_models(say: Command) -> None:
    assert words(say("status"))[1:3] == [
        "chat asleep 0/3 0 0 - hosted all-models -",
        "hosted remote - 0 0 - - all-models -",
    ]
    chat, hosted = json.loads(say("status", "-o", "json"))
    assert (chat["fallback"], hosted["remote"]) == ("hosted", {"url": URL, "model": "qwen3-32b"})
    assert chat.keys() - {"fallback"} <= hosted.keys()
    assert words(say("list"))[2] == f"hosted - remote - {URL}"
    assert "hosted" not in say("ps")
    explained = say("explain", "hosted")
    assert f"model qwen3-32b at {URL}" in words(explained)
    assert "Nothing is known to be wrong." in explained
    assert "cold start" not in explained


@pytest.mark.usefixtures("remote")
@pytest.mark.parametrize("command", ["wake", "pin", "unpin", "sleep", "stop", "logs"])
def test_a_remote_model_has_no_engine(say: Command, command: str) -> None:
    assert "hosted is a remote model: another server runs it" in say(command, "hosted", code=1)


@pytest.mark.parametrize(
    "status", [{}, {"keep": {"state": "Asleep", "replicas": 0}}, {"phase": "Pending"}], ids=str
)
def test_explain_says_that_the_fallback_answers(
    remote: FakeApi, say: Command, status: dict[str, Any]
) -> None:
    set_chat(remote, **status)
    text = " ".join(say("explain", "chat").split())
    assert "after a wait of 2s; 3 requests within ten minutes start chat" in text
    assert MEANWHILE in text
    assert "have to wait" not in text
    assert "refuses" not in text


@pytest.mark.parametrize("open_replicas", [0, 1])
def test_the_fallback_of_a_failing_engine_answers_only_once_that_is_closed(
    remote: FakeApi, say: Command, open_replicas: int
) -> None:
    failing = objects.condition("Degraded", "True", "RequestsFailing")
    set_chat(remote, phase="Degraded", replicas=1, conditions=[failing])
    remote.texts[PAGE] = objects.listed("chat", "hosted", readyEndpoints=open_replicas)
    assert (MEANWHILE in say("explain", "chat")) == (open_replicas == 0)


def test_explain_promises_no_fallback_that_is_not_used(remote: FakeApi, say: Command) -> None:
    set_chat(remote, phase="Ready", replicas=1)
    assert MEANWHILE not in say("explain", "chat")
    set_chat(remote, conditions=[objects.condition("Fallback", "False", "FallbackIgnored")])
    text = say("explain", "chat")
    assert "FallbackIgnored" in text
    assert "hosted" not in text


def test_the_troubles_of_a_remote_model_are_named(remote: FakeApi, say: Command) -> None:
    set_listing(remote, failure="its server refused the key")
    for text in (say("status"), say("explain", "hosted"), say("doctor", code=1)):
        assert "its last request failed: its server refused the key" in " ".join(text.split())
    remote.texts[PAGE] = objects.listed("chat")
    assert "does not know hosted" in " ".join(say("doctor", code=1).split())
    remote.collections[objects.GATEWAYS][0]["status"]["unreachableNames"] = {"hosted": "it has no keys"}
    (problem,) = json.loads(say("explain", "hosted", "-o", "json"))["problems"]
    assert (problem["reason"], problem["message"]) == ("RemoteRefused", "it has no keys")


def test_every_view_of_a_model_names_the_failure_of_its_fallback(remote: FakeApi, say: Command) -> None:
    listing = json.loads(remote.texts[PAGE])
    listing["services"][0] |= {"fallback": "hosted", "fallbackFailure": "status 400"}
    remote.texts[PAGE] = json.dumps(listing)
    for text in (say("status"), say("list"), say("explain", "chat"), say("doctor", code=1)):
        assert "its fallback hosted has failed: status 400" in " ".join(text.split())
        assert MEANWHILE not in text


def test_usage_sums_the_answers_of_a_fallback_over_gateways(remote: FakeApi, say: Command) -> None:
    pods = [objects.shared_pod(number=number) for number in (1, 2)]
    remote.collections["/api/v1/namespaces/models/pods"] = pods
    time, counts = "2026-11-30T09:00:00Z", {"requests": 2, "inputTokens": 30, "outputTokens": 7}
    hosted = {"namespace": "models", "name": "hosted", "since": time, "keys": {"": counts}}
    hosted["fallbackFor"] = [{"model": "chat", "reason": "starting", **counts}]
    page = json.dumps({"gateway": "a", "started": time, "now": time, "services": [hosted]})
    for pod in pods:
        remote.texts[objects.services_path(pod).replace(names.PATH_SERVICES, names.PATH_USAGE)] = page
    for service in ((), ("chat",), ("hosted",)):
        assert "chat hosted starting 4 60 14" in words(say("usage", *service))
    assert "hours" not in say("usage", "hosted").lower()
    report = json.loads(say("usage", "-o", "json"))
    assert [row["traffic"]["requests"] for row in report["services"]] == [0, 4]
    assert report["fallbacks"] == [
        {"day": None, "namespace": "models", "model": "chat", "fallback": "hosted", "reason": "starting"}
        | {name: 2 * count for name, count in counts.items()}
    ]
    (row,) = (row for row in csv.DictReader(say("usage", "-o", "csv").splitlines()) if row["fallback_for"])
    cells = ("row", "service", "fallback_for", "fallback_reason", "requests", "input_tokens")
    assert [row[name] for name in cells] == ["fallback", "hosted", "chat", "starting", "4", "60"]


def test_explain_says_when_a_busy_model_overflows(remote: FakeApi, say: Command) -> None:
    assert "is busy" not in say("explain", "chat")
    remote.objects[f"{objects.OWN_SERVICES}/chat"]["spec"]["endpoint"]["overflowAfter"] = "5s"
    assert "have waited 5s while chat is busy" in " ".join(say("explain", "chat").split())

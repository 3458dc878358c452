"""What the commands say of gateways that services share."""

import json
from collections.abc import Callable
from email.utils import format_datetime
from pathlib import Path

import pytest
from noctaya_api import names
from noctaya_cli.main import app
from typer.testing import CliRunner

from . import objects
from .conftest import NOW
from .fake_api import FakeApi

Command = Callable[..., str]


@pytest.fixture
def say(api: FakeApi, tmp_path: Path) -> Command:
    file = api.kubeconfig(tmp_path)

    def run(*words: str, code: int = 0) -> str:
        api.date = format_datetime(NOW, usegmt=True) if "doctor" in words else None  # that of the Lease
        result = CliRunner().invoke(app, [*words, "--kubeconfig", str(file)], catch_exceptions=False)
        assert result.exit_code == code, result.output
        return result.output

    return run


@pytest.fixture
def shared(api: FakeApi) -> FakeApi:
    """`chat` and `code` behind one gateway, `own` with a gateway of its own."""
    services = [
        objects.llm_service("chat", gateway="all-models"),
        objects.llm_service("code", gateway="all-models"),
        objects.llm_service("own"),
    ]
    pods = [objects.shared_pod(), objects.gateway_pod("own"), objects.shared_pod(label=names.LABEL_SCALER)]
    for path in (objects.OWN_SERVICES, objects.ALL_SERVICES):
        api.collections[path] = services
    for service in services:
        api.objects[f"{objects.OWN_SERVICES}/{service['metadata']['name']}"] = service
    for path in (objects.GATEWAYS, objects.ALL_GATEWAYS):
        api.collections[path] = [objects.llm_gateway()]
    for path in ("/api/v1/pods", "/api/v1/namespaces/models/pods"):
        api.collections[path] = pods
    api.texts[objects.services_path(pods[0])] = objects.listed("chat", "code", demand=3, held=2, pending=3)
    api.texts[objects.metrics_path(pods[0])] = "noctaya_gateway_document_faults 0\n"
    api.texts[objects.metrics_path(pods[1])] = objects.metrics(demand=1)
    api.texts[objects.metrics_path(pods[2], names.AGGREGATOR_PORT)] = "noctaya_gateway_scaler_streams 2\n"
    return api


def test_status_lists_shared_gateways_and_through_which_each_service_is_reached(
    shared: FakeApi, say: Command
) -> None:
    header, chat, code, own, blank, titles, gateway = say("status").splitlines()
    assert header.split()[-2:] == ["GATEWAY", "PROBLEM"]
    assert [line.split() for line in (chat, code, own)] == [
        ["chat", "starting", "0/3", "3", "2", "-", "all-models", "-"],
        ["code", "starting", "0/3", "3", "2", "-", "all-models", "-"],
        ["own", "asleep", "0/3", "1", "0", "-", "-", "-"],
    ]
    assert blank == ""
    assert titles.split() == ["GATEWAY", "URL", "SERVICES", "REPLICAS", "PROBLEM"]
    assert gateway.split() == ["all-models", "http://all-models.models.svc/v1", "2", "1/1", "-"]
    found = {service["name"]: service["gateway"] for service in json.loads(say("status", "-o", "json"))}
    assert found == {"chat": "all-models", "code": "all-models", "own": None}


@pytest.mark.parametrize("name", ["chat", "own"])
def test_explain_shows_what_requests_were_answered_without(shared: FakeApi, say: Command, name: str) -> None:
    pods = [objects.gateway_pod(name)] if name == "own" else [objects.shared_pod(number=n) for n in (1, 2)]
    shared.collections["/api/v1/namespaces/models/pods"] = pods
    for number, pod in enumerate(reversed(pods)):
        listing = json.loads(objects.listed(name))
        note = {"reason": "InputCut", "message": f"cut {number}", "requests": 3, "lastAt": number}
        listing["services"][0]["notes"] = [note]
        shared.texts[objects.services_path(pod)] = json.dumps(listing)
    page = " ".join(say("explain", name).split())
    assert f"requests cut {len(pods) - 1} ({3 * len(pods)} requests, the last " in page
    (listed,) = json.loads(say("explain", name, "-o", "json"))["requestNotes"]
    assert (listed["reason"], listed["requests"]) == ("InputCut", 3 * len(pods))


def test_status_names_a_service_that_a_shared_gateway_does_not_know(shared: FakeApi, say: Command) -> None:
    shared.texts[objects.services_path(objects.shared_pod())] = objects.listed("chat")
    first = say("status").splitlines()[1]
    assert first.startswith("code ")
    assert "NotAtGateway: 1 Pod of the LLMGateway all-models did not get this service yet" in first


def test_status_names_aliases_that_lead_nowhere(shared: FakeApi, say: Command) -> None:
    names_ = {"gpt-4o": "there is no LLMService cat"}
    shared.collections[objects.GATEWAYS] = [objects.llm_gateway(unreachableNames=names_)]
    assert "NameLeadsNowhere: gpt-4o: there is no LLMService cat" in say("status").splitlines()[-1]


def test_status_of_a_cluster_without_the_kind_is_as_before(shared: FakeApi, say: Command) -> None:
    del shared.collections[objects.GATEWAYS]
    assert say("status").splitlines()[-1].startswith("own ")
    shared.forbidden.add("/llmgateways")
    assert say("status").splitlines()[-1].startswith("own ")


def test_status_shows_a_gateway_that_has_no_service_yet(shared: FakeApi, say: Command) -> None:
    shared.collections[objects.OWN_SERVICES] = []
    first, *_, gateway = say("status").splitlines()
    assert first.startswith("There is no LLMService in namespace models.")
    assert gateway.startswith("all-models ")


def test_explain_names_the_gateway_and_the_phase_that_took_the_time(shared: FakeApi, say: Command) -> None:
    shared.objects[f"{objects.OWN_SERVICES}/chat"] = objects.llm_service(
        gateway="all-models", lastActivation=objects.ACTIVATION
    )
    text = say("explain", "chat")
    assert "gateway  all-models, http://all-models.models.svc/v1 (2 services, 1 of 1 Pods ready)" in text
    assert "demand   3 at 1 gateway (1 request running, 2 requests queued)" in text
    assert "Nothing is wrong." in text
    assert "most of it: load, 85 %" in text


def test_explain_says_what_is_wrong_with_the_gateway_of_a_service(shared: FakeApi, say: Command) -> None:
    conditions = [objects.condition("Ready", "False", "ScalerNotReady", "no Pod of the scaler is ready")]
    broken = objects.llm_gateway(conditions=conditions, unreachableNames={"gpt-4o": "nobody has it"})
    shared.collections[objects.GATEWAYS] = [broken]
    text = say("explain", "chat")
    assert "✖ ScalerNotReady" in text
    assert "gpt-4o" not in text
    assert "ScalerNotReady" not in say("explain", "own")


def test_explain_says_when_keda_does_not_listen_to_the_shared_scaler(shared: FakeApi, say: Command) -> None:
    scaler = objects.shared_pod(label=names.LABEL_SCALER)
    shared.texts[objects.metrics_path(scaler, names.AGGREGATOR_PORT)] = "noctaya_gateway_scaler_streams 0\n"
    assert "✖ KedaNotListening" in say("explain", "code")


def test_explain_of_a_gateway_says_that_it_is_one(shared: FakeApi, say: Command) -> None:
    assert say("explain", "all-models", code=1).startswith(
        "error: all-models is an LLMGateway, not an LLMService"
    )


def doctor(shared: FakeApi, say: Command, *, code: int = 0) -> list[tuple[str, str]]:
    found = json.loads(say("doctor", "-o", "json", code=code))
    return [(each["level"], each["what"]) for each in found if each["area"] == "llmgateways"]


def test_doctor_finds_nothing_wrong_with_a_shared_gateway(shared: FakeApi, say: Command) -> None:
    assert doctor(shared, say) == [
        ("good", "models/all-models: 2 services at http://all-models.models.svc/v1")
    ]
    found = json.loads(say("doctor", "-o", "json"))
    assert {each["level"] for each in found if each["area"] in {"crds", "gateways", "demand"}} == {"good"}


def unready(shared: FakeApi, label: str) -> None:
    pods = [pod for pod in shared.collections["/api/v1/pods"] if label not in pod["metadata"]["labels"]]
    shared.collections["/api/v1/pods"] = pods


def unheard(shared: FakeApi, streams: int) -> None:
    scaler = objects.shared_pod(label=names.LABEL_SCALER)
    shared.texts[objects.metrics_path(scaler, names.AGGREGATOR_PORT)] = (
        f"noctaya_gateway_scaler_streams {streams}\n"
    )


def undelivered(shared: FakeApi) -> None:
    shared.texts[objects.services_path(objects.shared_pod())] = objects.listed("code")


def unusable(shared: FakeApi) -> None:
    shared.texts[objects.metrics_path(objects.shared_pod())] = "noctaya_gateway_document_faults 3\n"


def misnamed(shared: FakeApi) -> None:
    gateway = objects.llm_gateway(unreachableNames={"gpt-4o": "there is no LLMService cat"})
    shared.collections[objects.ALL_GATEWAYS] = [gateway]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("broken", "level", "what"),
    [
        (lambda api: unready(api, names.LABEL_SCALER), "problem", "no Pod of its scaler is ready"),
        (lambda api: unready(api, names.LABEL_GATEWAY), "problem", "no Pod of its gateway is ready"),
        (lambda api: unheard(api, 0), "problem", "KEDA has no stream open to its scaler"),
        (lambda api: unheard(api, 1), "warning", "KEDA listens to 1 of 2 services"),
        (undelivered, "problem", "Pod all-models-gateway-1 does not know chat"),
        (unusable, "problem", "can't use 3 of the documents"),
        (misnamed, "warning", "NameLeadsNowhere: gpt-4o: there is no LLMService cat"),
    ],
)
def test_doctor_names_what_is_wrong_with_a_shared_gateway(
    shared: FakeApi, say: Command, broken: Callable[[FakeApi], None], level: str, what: str
) -> None:
    broken(shared)
    (found,) = doctor(shared, say, code=int(level == "problem"))
    assert found[0] == level
    assert what in found[1]


def test_doctor_does_not_miss_streams_of_a_gateway_without_services(shared: FakeApi, say: Command) -> None:
    shared.collections[objects.ALL_SERVICES] = []
    unheard(shared, 0)
    assert [level for level, _ in doctor(shared, say)] == ["good"]


@pytest.mark.parametrize("words", [("status",), ("explain", "chat"), ("explain", "own"), ("doctor",)])
def test_gateways_are_asked_at_their_operations_port(
    shared: FakeApi, say: Command, words: tuple[str, ...]
) -> None:
    before = say(*words)
    for pod in shared.collections["/api/v1/pods"][:2]:
        pod["spec"]["containers"][0]["ports"] = [{"name": "operations", "containerPort": 8081}]
    shared.texts = {path.replace(":8080/", ":8081/"): text for path, text in shared.texts.items()}
    shared.seen.clear()
    assert say(*words) == before
    assert any(":8081/proxy/" in path for _, path in shared.seen)
    assert not any(":8080/proxy/" in path for _, path in shared.seen)


@pytest.mark.parametrize(
    ("field", "metric", "said", "level"),
    [
        ({"problem": "no file"}, "unavailable", "KeyFileUnreadable: requests get 503", "problem"),
        ({"keyFileMalformed": True}, "malformed", "KeyFileMalformed: the key file has an invalid", "warning"),
    ],
)
def test_a_bad_key_file_is_reported(
    shared: FakeApi, say: Command, *, field: dict[str, int], metric: str, said: str, level: str
) -> None:
    shared.texts[objects.services_path(objects.shared_pod())] = objects.listed("chat", "code", **field)
    own = objects.metrics_path(objects.gateway_pod("own"))
    shared.texts[own] += f"noctaya_gateway_key_file_{metric} 1.0\n"
    assert [said in row for row in say("status").splitlines()[1:4]] == [True] * 3
    findings = json.loads(say("doctor", "-o", "json", code=int(level == "problem")))
    found = [finding for finding in findings if said in finding["what"]]
    assert [(finding["level"], finding["what"].partition(" at ")[0]) for finding in found] == [
        (level, "models/chat, code"),
        (level, "models/own"),
    ]


def test_status_shows_pending_keys_and_doctor_warns_once(shared: FakeApi, say: Command) -> None:
    chat, code, _ = (service["status"]["conditions"] for service in shared.collections[objects.OWN_SERVICES])
    chat.append(objects.condition("Protected", "False", "NoKeys", "clients need no API key"))
    code.append(objects.condition("Protected", "False", "KeysPending", "a Pod is open"))
    text = say("status")
    assert "KeysPending: a Pod is open" in text
    assert "NoKeys" not in text
    findings = json.loads(say("doctor", "-o", "json"))
    assert [finding["level"] for finding in findings if "a Pod is open" in finding["what"]] == ["warning"]

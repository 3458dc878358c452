"""`noctaya usage` against an API server whose Pods answer what the test wants."""

import csv
import io
import json
from collections.abc import Callable
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

import pytest
from noctaya_api import names
from noctaya_api.messages.gateway_usage import parse_gateway_usage
from noctaya_api.v1alpha1.llmservice_usage import SpanState
from noctaya_cli.cluster.access import Cluster
from noctaya_cli.control.cluster import ClusterControl
from noctaya_cli.main import app
from noctaya_cli.views.usage.table import draw_usage
from noctaya_service.usage.ledger import AlwaysOn, Holding, record
from noctaya_service.usage.traffic import reading_of, record_traffic
from typer.testing import CliRunner, Result

from . import objects
from .fake_api import FakeApi, Object

PODS = "/api/v1/namespaces/models/pods"
STARTED, RESTARTED = "2020-01-01T00:00:00.000Z", "2020-01-02T00:00:00.000Z"
Command = Callable[..., Result]


def ledger(accelerators: float) -> Object:
    """Ten hours: one starting, three awake of which two serving, and six at zero."""
    begin, always_on = datetime.now(UTC) - timedelta(hours=10), AlwaysOn(accelerators=accelerators)
    place: dict[str, Any] = {"accelerators": accelerators, "node": "node-1", "device": "0"}
    usage = record(None, begin, [Holding(state=SpanState.STARTING, **place)], always_on=always_on)
    awake = [Holding(state=SpanState.AWAKE, **place)]
    usage = record(usage, begin + timedelta(hours=1), awake, always_on=always_on, starts=1)
    return record(usage, begin + timedelta(hours=4), [], always_on=always_on, busy_seconds=7200).manifest()


def path(pod: Object, page: str = names.PATH_USAGE) -> str:
    return objects.metrics_path(pod).removesuffix("/metrics") + page


def page(services: dict[str, Object], *, started: str = STARTED) -> str:
    """From the keys of each service, which is named `NAMESPACE/NAME`."""
    listed = [
        {"namespace": key.split("/")[0], "name": key.split("/")[1], "since": started, "keys": keys}
        for key, keys in services.items()
    ]
    return json.dumps({"gateway": "g", "started": started, "now": started, "services": listed})


def used(tokens: int, **more: float) -> Object:
    return {"requests": 1, "inputTokens": tokens, "outputTokens": 2 * tokens, **more}


@pytest.fixture
def usage(api: FakeApi, tmp_path: Path) -> Command:
    """`chat` with a gateway of its own; `code` and `tiny`, on CPUs, behind two Pods of a shared one."""
    own, first, second = objects.gateway_pod(), objects.shared_pod(), objects.shared_pod(number=2)
    services = [
        objects.llm_service(usage=ledger(2)),
        objects.llm_service("code", usage=ledger(0.5), gateway="all-models"),
        objects.llm_service("tiny", usage=ledger(0), gateway="all-models"),
    ]
    api.collections |= {objects.OWN_SERVICES: services, objects.ALL_SERVICES: services}
    api.collections |= {PODS: [own, first, second], "/api/v1/pods": [own, first, second]}
    api.objects[f"{objects.OWN_SERVICES}/code"] = services[1]
    api.texts[path(own)] = page({"/model": {"ann": used(1, waited=1, waitSeconds=4, longestWaitSeconds=4)}})
    api.texts[path(first)] = page({"models/code": {"ann": used(10), "bob": used(100)}})
    api.texts[path(second)] = page({"models/code": {"ann": used(1000)}}, started=RESTARTED)

    def invoke(*words: str) -> Result:
        return CliRunner().invoke(app, ["usage", *words, "--kubeconfig", str(api.kubeconfig(tmp_path))])

    return invoke


def rows(text: str, name: str) -> list[list[str]]:
    """The cells after the period, in each line of a service or key."""
    return [line.split()[2:] for line in text.splitlines() if line.startswith(f"{name} ")]


def test_json_has_the_sums_of_all_replicas_and_their_periods(usage: Command) -> None:
    report = json.loads(usage("-o", "json").stdout)
    chat, code, tiny = report["services"]
    hours = [chat["hours"][name] for name in ("starting", "serving", "idle", "standby", "held", "starts")]
    assert (hours, round(chat["hours"]["saved"])) == ([2, 4, 2, 0, 8, 1], 12)
    assert (code["hours"]["held"], tiny["hours"]["held"], tiny["hours"]["unit"]) == (2, 4, "replica")
    assert (code["traffic"]["inputTokens"], code["traffic"]["outputTokens"]) == (1110, 2220)
    assert (code["traffic"]["since"], code["traffic"]["allSince"]) == (STARTED, RESTARTED)
    assert tiny["traffic"]["requests"] == 0
    keys = [(key["name"], key["services"], key["traffic"]["inputTokens"]) for key in report["keys"]]
    assert keys == [("ann", ["chat", "code"], 1011), ("bob", ["code"], 100)]
    (timeline,) = report["accelerators"]
    assert [span["state"] for span in timeline["spans"]] == ["starting"] * 3 + ["awake"] * 3
    assert report["notes"] == []


def test_the_table_keeps_replica_hours_out_of_the_accelerators_total(usage: Command) -> None:
    text = usage().stdout
    assert rows(text, "(total)")[0] == ["2.5", "5.0", "2.5", "0", "10.0", "15.0", "2", "0", "0"]
    assert rows(text, "ann") == [["3", "1,011", "2,022", "0", "1", "(4.0s)", "4.0s"]]
    assert "since counting began (2020-01-01T00:00:00Z to 2020-01-02T00:00:00Z)" in text
    assert rows(usage("-A").stdout, "models/bob")
    one = usage("code").stdout
    assert (rows(one, "chat"), rows(one, "ann")[0][1]) == ([], "1,010")


def test_a_narrow_terminal_loses_no_number(usage: Command, cluster: Cluster) -> None:
    report = ClusterControl(cluster, None).usage()
    wide, narrow = (list(draw_usage(report, everywhere=False, width=width)) for width in (None, 36))
    assert max(map(len, narrow)) <= 36
    for name in ("chat ", "(total) ", "ann "):
        cells = [
            [cell for line in lines if line.startswith(name) for cell in line.split()[1:]]
            for lines in (wide, narrow)
        ]
        assert cells[0] == cells[1] != []


@pytest.mark.parametrize(
    ("answer", "pages", "note"),
    [
        (None, None, "gateways that don't answer: all-models-gateway-2"),
        (None, '{"paths": {"/readyz": {}}}', "older release count no tokens: all-models-gateway-2"),
        ("<html>", '{"paths": {"/readyz": {}}}', "older release"),
        ("<html>", None, "answer is invalid"),
        (page({"models/code": {"ann": used(-1)}}), None, "answer is invalid"),
        (page({"models/code": {"ann": used(10**400)}}), None, "answer is invalid"),
        (page({"models/code": {"ann": used(1, waitSeconds=1e308)}}), None, "answer is invalid"),
        (page({"models/code": {"a" * 300: used(1)}}), None, "answer is invalid"),
        (page({}, started="0001-01-01T00:00:00+10:00"), None, "answer is invalid"),
    ],
    ids=range(9),
)
def test_a_replica_that_cannot_be_read_makes_sums_lower_bounds(
    api: FakeApi, usage: Command, answer: str | None, pages: str | None, note: str
) -> None:
    pod = objects.shared_pod(number=2)
    del api.texts[path(pod)]
    api.texts |= {path(pod): answer} if answer else {}
    api.texts |= {path(pod, names.PATH_OPENAPI): pages} if pages else {}
    text = usage().stdout
    assert note in text
    assert rows(text, "code")[1][:3] == ["2+", "110+", "220+"]
    assert rows(text, "tiny")[1][:3] == ["0+", "?", "?"]
    assert rows(text, "chat")[1][:3] == ["1", "1", "2"]


def test_a_service_has_its_stored_sums_plus_what_gateways_have_counted_since(
    api: FakeApi, usage: Command
) -> None:
    ended = page({"models/code": {"eve": used(50_000)}}, started="2019-01-01T00:00:00Z")
    pages = [parse_gateway_usage(text.encode()) for text in (ended, page({"models/code": {"ann": used(10)}}))]
    began = datetime.fromisoformat(STARTED)
    stored = record_traffic(
        None, [reading_of(each, each.services[0], began) for each in pages], began, complete=True
    )
    assert stored is not None
    api.collections[objects.OWN_SERVICES][1]["status"]["usage"]["traffic"] = stored.manifest()
    text = usage().stdout
    assert (rows(text, "code")[1][:3], rows(text, "eve")) == (["4", "51,110", "102,220"], [])
    assert "sums by key are only those of the running gateways" in text
    api.forbidden.add("/proxy/")
    assert rows(usage().stdout, "code")[1][:2] == ["2+", "50,010+"]


def test_unknown_is_never_zero(api: FakeApi, usage: Command) -> None:
    api.forbidden.add("/proxy/")
    chat, code, _ = api.collections[objects.OWN_SERVICES]
    del chat["status"]["usage"]
    code["status"]["usage"]["accelerators"] = {"idle": 1e308}
    text = usage().stdout
    assert {cell for row in rows(text, "chat") for cell in row} == {"?"}
    assert "permission to get pods/proxy" in text
    assert "the hours of chat, code are unknown" in text
    first = json.loads(usage("-o", "json").stdout)["services"][0]
    assert (first["hours"], first["traffic"]) == (None, None)
    result = usage("-o", "csv")
    row = next(csv.DictReader(io.StringIO(result.stdout)))
    assert {name for name, cell in row.items() if cell} == {"row", "namespace", "service", "until"}
    assert "pods/proxy" in result.stderr


def test_answers_without_usage_mark_the_tokens(api: FakeApi, usage: Command) -> None:
    keys = {"ann": used(1, answersWithoutUsage=1), "eve": used(0, answersWithoutUsage=1)}
    api.texts[path(objects.gateway_pod())] = page({"/model": keys})
    text = usage().stdout
    assert (rows(text, "chat")[1][:4], rows(text, "eve")[0][:3]) == (["2", "1+", "2+", "2"], ["1", "?", "?"])
    assert "2 answers of chat came without usage" in text


def test_waits_for_a_start_stand_apart_from_those_at_a_busy_model(api: FakeApi, usage: Command) -> None:
    assert "FOR A START" not in usage().stdout
    busy = used(1, waited=3, waitSeconds=9.5, busyWaited=1, busyWaitSeconds=2.5)
    for number in (1, 2):
        api.texts[path(objects.shared_pod(number=number))] = page({"models/code": {"eve": busy}})
    assert "FOR A START WHILE BUSY code 4 (14.0s) 2 (5.0s)" in " ".join(usage("code").stdout.split())
    header, row, *_ = csv.reader(io.StringIO(usage("code", "-o", "csv").stdout))
    assert (header[-3:-1], row[-3:-1]) == (["requests_busy_waited", "busy_wait_seconds"], ["2", "5"])


def test_variants_are_summed_and_the_table_has_the_busiest(api: FakeApi, usage: Command) -> None:
    document = json.loads(page({"models/code": {"eve": used(200)}}))
    document["services"][0]["variants"] = {f"v{each}": used(1) for each in range(199)} | {
        "z": used(1, requests=9)
    }
    for number in (1, 2):
        api.texts[path(objects.shared_pod(number=number))] = json.dumps(document)
    text = " ".join(usage("code").stdout.split())
    assert "VARIANT OF REQUESTS INPUT OUTPUT z code 18 2 4 " in text
    assert "(180 more) code 360 360 720" in text
    *_, last = csv.DictReader(io.StringIO(usage("code", "-o", "csv").stdout))
    assert (last["row"], last["variant"], last["requests"]) == ("variant", "z", "18")


def test_estimates_stand_apart_from_reported_tokens(api: FakeApi, usage: Command) -> None:
    assert "ESTIMATED" not in usage().stdout
    left = used(1, answersWithoutUsage=1, estimatedInputTokens=30, estimatedOutputTokens=450)
    for number in (1, 2):
        api.texts[path(objects.shared_pod(number=number))] = page({"models/code": {"eve": left}})
    (row,) = rows(usage("code").stdout, "eve")
    assert (row[1:3], row[-1]) == (["2+", "4+"], "~960")
    traffic = json.loads(usage("code", "-o", "json").stdout)["keys"][0]["traffic"]
    assert (traffic["estimatedInputTokens"], traffic["estimatedOutputTokens"]) == (60, 900)
    cells = next(csv.DictReader(io.StringIO(usage("code", "-o", "csv").stdout)))
    assert (cells["estimated_input_tokens"], cells["estimated_output_tokens"]) == ("60", "900")


@pytest.mark.parametrize(
    ("newer", "expected"),
    [
        ({}, {"key-1": 100, "key-2": 20, "web": 7}),
        ({"key-1": used(1), "web": used(2)}, {"(removed)": 100, "key-1": 21, "web": 9}),
    ],
)
def test_keys_without_names_are_summed_by_key_though_replicas_number_them_differently(
    api: FakeApi, usage: Command, newer: Object, expected: dict[str, int]
) -> None:
    older = json.loads(page({"models/code": {"key-1": used(100), "key-2": used(20), "key-3": used(7)}}))
    older["services"][0]["renamed"] = {"key-1": "", "key-2": "key-1", "key-3": "web"}
    api.texts[path(objects.shared_pod())] = json.dumps(older)
    api.texts[path(objects.shared_pod(number=2))] = page({"models/code": newer}, started=RESTARTED)
    report = json.loads(usage("code", "-o", "json").stdout)
    assert {key["name"]: key["traffic"]["inputTokens"] for key in report["keys"]} == expected
    assert ("numbered as in their file now" in str(report["notes"])) == bool(newer)


def test_a_pod_speaks_only_for_the_services_of_its_gateway(api: FakeApi, usage: Command) -> None:
    api.texts[path(objects.gateway_pod())] = page({"models/code": {"eve": used(7)}})
    api.texts[path(objects.shared_pod())] = page(
        {"models/chat": {"eve": used(50)}, "b/code": {"eve": used(9)}}
    )
    services = json.loads(usage("-o", "json").stdout)["services"]
    assert [each["traffic"]["inputTokens"] for each in services] == [7, 1000, 0]


def test_names_stay_text(api: FakeApi, usage: Command) -> None:
    safe = {
        "=1+1": "'=1+1",
        " @SUM(A1)": "' @SUM(A1)",
        "-2": "'-2",
        'a,"b"': 'a,"b"',
        "a;=1": r"a\x3b=1",
        "a\r\n=1": r"a\r\n=1",
        "\x1b[2J\u202e": r"\x1b[2J\u202e",
    }
    api.texts[path(objects.gateway_pod())] = page({"/model": {name: used(1) for name in safe}})
    text, table = usage("-o", "csv").stdout, usage().stdout
    lines = list(csv.DictReader(io.StringIO(text)))
    assert {row["key"] for row in lines if (row["row"], row["service"]) == ("key", "chat")} == {
        *safe.values()
    }
    assert len(lines) + 1 == len(text.splitlines())
    assert (lines[0]["held_hours"], lines[0]["input_tokens"], lines[0]["requests_since"]) == (
        "8",
        "7",
        STARTED,
    )
    assert all(line.isprintable() for line in (text + table).split("\n"))


def test_a_thousand_services_take_one_request_for_each_gateway_pod(api: FakeApi, usage: Command) -> None:
    status, pod = ledger(1), objects.shared_pod()
    services = [objects.llm_service(f"m{n}", usage=status, gateway="all-models") for n in range(1000)]
    api.collections |= {objects.OWN_SERVICES: services, PODS: [pod]}
    api.texts[path(pod)] = page({f"models/m{n}": {"ann": used(1)} for n in range(1000)})
    assert rows(usage().stdout, "ann")[0][:3] == ["1,000", "1,000", "2,000"]
    lists = [objects.OWN_SERVICES, objects.OWN_SERVICES, objects.GATEWAYS, PODS]
    assert [asked for _, asked in api.seen] == [*lists, path(pod)]


def test_wrong_usage_is_named(usage: Command) -> None:
    assert "leave out -A" in usage("code", "-A").stderr
    missing = usage("cod")
    assert (missing.exit_code, "cod" in missing.stderr) == (1, True)


def test_since_says_that_a_cluster_keeps_no_days(usage: Command) -> None:
    report = json.loads(usage("--since", "7d", "-o", "json").stdout)
    assert (len(report["services"]), report["days"]) == (3, [])
    assert report["notes"][0].startswith("--since was not applied")

from __future__ import annotations

import logging

import pytest
from noctaya_gateway.documents.hosts import comparable_host
from noctaya_gateway.routing.names import Names

from .described import service


def test_a_service_is_found_by_all_its_names() -> None:
    names = Names()
    names.put([service("qwen", models=("Qwen/Qwen2.5", "lora"), aliases=("gpt-4o",)), service("llama")])
    for name in ("default/qwen", "qwen", "Qwen/Qwen2.5", "lora", "gpt-4o"):
        assert names.find(name) == "default/qwen"
    assert names.find("llama") == "default/llama"
    assert names.find("gpt-5") is None


@pytest.mark.parametrize(
    "header",
    [
        "qwen.default.svc",
        "QWEN.Default.svc:8080",
        "qwen.default.svc.",
        "qwen.default.svc.:80",
        "[FD00:0::7]:80",
        "[fd00::7]",
    ],
)
def test_letter_case_port_and_trailing_dot_of_a_host_do_not_matter(header: str) -> None:
    names = Names()
    names.put([service("qwen", hosts=("qwen.default.svc", "fd00::7")), service("llama", hosts=("llama",))])
    assert names.find_host(header) == "default/qwen"
    assert names.find_host("other.default.svc") is None


@pytest.mark.parametrize("header", ["", ":", ":80", "[", "[::1", "a:b:c", "]:", "x" * 100_000])
def test_a_host_that_is_none_leads_nowhere(header: str) -> None:
    comparable_host(header)
    assert Names().find_host(header) is None


def test_the_older_service_has_a_name_and_the_other_says_why_it_has_not(
    caplog: pytest.LogCaptureFixture,
) -> None:
    names = Names()
    names.put([service("young", hour=14, aliases=("gpt",), hosts=("x",))])
    names.put([service("old", hour=13, aliases=("gpt",), hosts=("x",))])
    assert (names.find("gpt"), names.find_host("x")) == ("default/old", "default/old")
    assert names.unreachable("default/old") == {}
    assert names.unreachable("default/young") == {
        "gpt": "'gpt' leads to default/old, which is the older service",
        "x": "'x' leads to default/old, which is the older service",
    }
    reported = [(vars(record)["llmservice"], vars(record)["claimed"]) for record in caplog.records]
    assert reported == [("default/young", "gpt"), ("default/young", "x")]


def test_when_the_older_goes_or_gives_a_name_up_the_younger_gets_it(
    caplog: pytest.LogCaptureFixture,
) -> None:
    caplog.set_level(logging.INFO)
    names = Names()
    names.put([service("old", hour=13, aliases=("a", "b")), service("young", hour=14, aliases=("a", "b"))])
    names.put([service("old", hour=13, aliases=("a",))])
    assert (names.find("a"), names.find("b")) == ("default/old", "default/young")
    names.remove("default/old")
    assert names.find("a") == "default/young"
    assert names.unreachable("default/young") == {}
    assert names.find("old") is None
    assert caplog.messages.count("a name leads to its service now") == 2


def test_without_a_date_the_service_that_is_known_longer_is_the_older() -> None:
    moments = iter([100.0, 200.0, 300.0])
    names = Names(now=lambda: next(moments))
    names.put([service("b", aliases=("gpt",))])
    names.put([service("a", aliases=("gpt",))])
    assert names.find("gpt") == "default/b"
    names.put([service("b", aliases=("gpt", "more"))])
    assert names.find("gpt") == "default/b"


def test_gateways_that_read_the_same_documents_agree() -> None:
    documents = [service("b", aliases=("gpt",)), service("a", aliases=("gpt",))]
    for order in (documents, documents[::-1]):
        names = Names()
        names.put(order)
        assert names.find("gpt") == "default/a"


def test_nobody_else_gets_the_own_name_of_a_service() -> None:
    names = Names()
    names.put([service("thief", hour=1, aliases=("default/qwen",), models=("default/qwen",))])
    assert names.find("default/qwen") == "default/thief"
    names.put([service("qwen", hour=20)])
    assert names.find("default/qwen") == "default/qwen"
    assert names.unreachable("default/thief") == {
        "default/qwen": "'default/qwen' is the own name of the service default/qwen"
    }


def test_a_service_is_listed_by_names_that_lead_to_it() -> None:
    names = Names()
    names.put(
        [
            service("first", hour=1, models=("Org/A", "lora")),
            service("second", hour=2, models=("Org/A",)),
            service("first", hour=3, namespace="other", models=("Org/A",)),
        ]
    )
    assert names.listed("default/first").ids == ("Org/A", "lora")
    assert names.listed("default/second").ids == ("second",)
    assert names.listed("other/first").ids == ("other/first",)
    names.remove("default/first")
    assert names.listed("default/second").ids == ("Org/A",)
    assert names.listed("other/first").ids == ("first",)


def test_a_change_of_one_service_looks_at_its_own_names_only(monkeypatch: pytest.MonkeyPatch) -> None:
    names = Names()
    names.put([service(f"s{number}", aliases=(f"a{number}",)) for number in range(1000)])
    looks: list[str] = []
    find = names._names.add
    monkeypatch.setattr(
        names._names, "add", lambda name, claimant: (looks.append(name), find(name, claimant))
    )
    names.put([service("s500", aliases=("new",))])
    assert looks == ["default/s500", "s500", "new"]
    assert (names.find("new"), names.find("a500")) == ("default/s500", None)


def test_a_full_name_counts_only_in_the_clusters_own_domain() -> None:
    names = Names(search=("default.svc.corp.example", "svc.corp.example", "corp.example", "other.example"))
    names.put([service("qwen", hosts=("qwen.default.svc",))])
    assert names.find_host("qwen.default.svc.Corp.example.:80") == "default/qwen"
    assert names.find_host("qwen.default.svc.other.example") is None

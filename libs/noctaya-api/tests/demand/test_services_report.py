import json
from typing import Any

import pytest
from hypothesis import example, given
from hypothesis import strategies as st
from noctaya_service.demand.report import (
    INT64_MAX,
    MAX_BODY_BYTES,
    MAX_SERVICES,
    MAX_SERVICES_BODY_BYTES,
    DemandReport,
    InvalidReport,
    ReportedActivation,
    ServicesReport,
    parse_any_report,
    parse_report,
)

GOOD: dict[str, Any] = {"memberID": "uid/0123", "sequence": 7, "version": 2, "services": {"models/qwen": 3}}
LABELS = st.from_regex("[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?", fullmatch=True)
SERVICES = st.builds("{}/{}".format, LABELS, LABELS)


def body(**changes: Any) -> bytes:
    return json.dumps({**GOOD, **changes}).encode()


def test_a_report_of_services_with_demand_has_a_version_and_a_map() -> None:
    report = ServicesReport(member_id="uid/0123", sequence=7, services={"models/qwen": 3})
    assert json.loads(report.to_json()) == GOOD


@given(
    services=st.dictionaries(SERVICES, st.integers(1, INT64_MAX), max_size=5),
    idle=st.none() | st.lists(SERVICES, max_size=5).map(tuple),
    activations=st.none()
    | st.dictionaries(
        SERVICES, st.builds(ReportedActivation, id=st.from_regex("[0-9a-f]{32}", fullmatch=True)), max_size=3
    ),
)
def test_every_valid_report_survives_the_wire(services: Any, idle: Any, activations: Any) -> None:
    report = ServicesReport(
        member_id="uid/1", sequence=1, services=services, idle=idle, activations=activations
    )
    assert parse_any_report(report.to_json()) == report


def test_both_versions_are_read_for_ever_and_each_is_itself() -> None:
    first = DemandReport(member_id="uid/1", sequence=1, demand=2)
    assert first.to_json() == b'{"memberID":"uid/1","sequence":1,"demand":2}'
    assert parse_any_report(first.to_json()) == first
    assert parse_any_report(b'{"MemberId":"uid/1","SEQUENCE":1,"demand":2}') == first


def test_a_reader_of_the_first_version_says_why_it_refuses_the_second() -> None:
    with pytest.raises(InvalidReport, match="version: only reports of version 1"):
        parse_report(body())


@pytest.mark.parametrize(
    ("changes", "said"),
    [
        ({"version": 3}, "version: only 2 is known"),
        ({"version": "2"}, "version: only 2 is known"),
        ({"services": {"qwen": 1}}, "services: must name each service NAMESPACE/NAME"),
        ({"services": {"a/b/c": 1}}, "services: must name"),
        ({"services": {"Models/qwen": 1}}, "services: must name"),
        ({"services": {"a/" + "b" * 126: 1}}, "services: must name"),
        ({"services": {"a/b": 0}}, "services: .* above 0"),
        ({"services": {"a/b": INT64_MAX + 1}}, "services"),
        ({"services": {"a/b": 1.5}}, "services"),
        ({"services": {"a/b": True}}, "services"),
        ({"services": ["a/b"]}, "services"),
        ({"services": None}, "services"),
        (
            {"services": {f"a/{number}": 1 for number in range(MAX_SERVICES + 1)}},
            "has more than 10000 services",
        ),
        ({"idle": ["a/b"] * (MAX_SERVICES + 1)}, "idle: has more than 10000 services"),
        ({"idle": ["b"]}, "idle: must name"),
        ({"idle": "a/b"}, "idle: must name"),
        ({"activations": {"a/b": {"id": "x"}}}, "activations: must have an activation"),
        ({"demand": 1}, "unknown field"),
        ({"sequence": 0}, "sequence"),
        ({"memberID": ""}, "memberID"),
    ],
)
def test_a4_what_is_out_of_bounds_is_refused_in_plain_words(changes: dict[str, Any], said: str) -> None:
    with pytest.raises(InvalidReport, match=said) as refused:
        parse_any_report(body(**changes))
    assert len(str(refused.value)) < 120


def test_a4_only_the_second_version_may_be_longer_than_64_kib() -> None:
    padding = b" " * MAX_BODY_BYTES
    assert isinstance(parse_any_report(body() + padding), ServicesReport)
    with pytest.raises(InvalidReport, match=str(MAX_BODY_BYTES)):
        parse_any_report(b'{"memberID":"a","sequence":1,"demand":2}' + padding)
    with pytest.raises(InvalidReport, match=str(MAX_SERVICES_BODY_BYTES)):
        parse_any_report(b" " * (MAX_SERVICES_BODY_BYTES + 1))


def test_as_many_services_as_allowed_fit_with_the_longest_names() -> None:
    names = [f"{number:05}{'a' * 58}/{'b' * 63}" for number in range(MAX_SERVICES)]
    report = ServicesReport(
        member_id="m" * 512, sequence=1, services=dict.fromkeys(names, INT64_MAX), idle=()
    )
    assert parse_any_report(report.to_json()) == report


JSON = st.recursive(
    st.none() | st.booleans() | st.integers() | st.floats() | st.text(max_size=5),
    lambda inner: st.lists(inner, max_size=3) | st.dictionaries(st.text(max_size=5), inner, max_size=3),
    max_leaves=5,
)


@given(changes=st.dictionaries(st.sampled_from([*GOOD, "idle", "activations", "demand"]), JSON))
@example(changes={"idle": ["\ud800/a"]})
@example(changes={"services": {"a/b": 1, "a/b\n": 1}})
def test_no_body_makes_the_parser_fail_otherwise(changes: dict[str, Any]) -> None:
    try:
        parse_any_report(body(**changes))
    except InvalidReport as error:
        assert str(error)

"""Traffic, manifests, names: what the scenarios rely on."""

from __future__ import annotations

from dataclasses import replace

import pytest
from noctaya_kit import until
from noctaya_kit.repetition import repeating
from noctaya_model_stub import Stub
from noctaya_scenarios.chat import Client
from noctaya_scenarios.lab import namespace_prefix
from noctaya_scenarios.manifests import merged, service_spec
from noctaya_scenarios.traffic import CUT, UNFINISHED, WHOLE, Traffic


def test_traffic_tells_what_each_request_came_to(stub: Stub, client: Client) -> None:
    with Traffic(client, clients=2, pause=0.01) as traffic:
        until(lambda: traffic.outcomes.get("200", 0) >= 5, what="answers")
        stub.behaviour.fail_status = 503
        until(lambda: traffic.outcomes.get("503 None", 0) >= 2, what="refusals")
    with pytest.raises(AssertionError, match=r"503.*first: sent \d\d:\d\d:\d\d\.\d+, .* later: 503"):
        traffic.stop_and_check(at_least=1)


def test_a_request_without_an_answer_is_reported_with_its_logs(stub: Stub, client: Client) -> None:
    stub.behaviour.token_delay = 60
    logging = replace(client, logs=lambda request_id, _: [f"gateway: {request_id}"])
    with Traffic(logging, clients=1, within=0.05) as traffic:
        until(lambda: traffic.first_failures, what="a timeout")
    with pytest.raises(AssertionError, match=r"(?s)no answer TimeoutError.*?\(id (\w+)\).*gateway: \1"):
        traffic.stop_and_check(at_least=1)


def test_a_stream_without_an_end_is_reported_and_hides_no_error(stub: Stub, client: Client) -> None:
    stub.behaviour.token_delay = 60
    logging = replace(client, logs=lambda request_id, _: [f"gateway: {request_id}"])
    report = rf"(?s)the block.*{UNFINISHED} Stream\(.*\(id (\w+)\).*gateway: \1"
    with pytest.raises(LookupError, match=report), Traffic(logging, clients=0, streams=1, within=0.1):
        until(lambda: stub.requests, what="a request")
        raise LookupError("the block")


def test_an_error_in_a_repeating_job_does_not_hide_that_of_the_block() -> None:
    with pytest.raises(LookupError, match="ZeroDivisionError"), repeating(lambda: 1 / 0) as stopped:
        stopped.wait(60)
        raise LookupError


def test_traffic_goes_on_until_it_has_made_enough_requests(client: Client) -> None:
    with Traffic(client, clients=1, pause=0.01) as traffic:
        traffic.stop_and_check(at_least=7)
    assert traffic.outcomes["200"] >= 7


def test_an_error_in_a_repeating_job_stops_the_others_and_is_raised() -> None:
    with pytest.raises(ZeroDivisionError), repeating(lambda: None, lambda: 1 / 0, pause=0.01) as stopped:
        was_stopped = stopped.wait(60)
    assert was_stopped


def test_traffic_that_hardly_flowed_proves_nothing(client: Client) -> None:
    with Traffic(client, clients=1, pause=60) as traffic:
        until(lambda: traffic.outcomes, what="an answer")
    with pytest.raises(AssertionError, match="only 1 requests"):
        traffic.stop_and_check(at_least=2, within=0.1)


def test_streams_of_traffic_count_only_when_whole(stub: Stub, client: Client) -> None:
    with Traffic(client, clients=0, streams=1, pause=0.01, tokens=1) as traffic:
        until(lambda: traffic.outcomes.get(WHOLE), what="a whole stream")
        stub.behaviour.cut_after = 2
        until(lambda: traffic.outcomes.get(CUT), what="a cut stream")
    with pytest.raises(AssertionError, match=CUT):
        traffic.stop_and_check(at_least=1)


def test_a_spec_is_merged_field_by_field_and_none_takes_a_field_away() -> None:
    spec = service_spec("r", scaling={"max": 3}, cache=None)
    assert (spec["scaling"]["max"], spec["scaling"]["target"]) == (3, 10)
    assert "cache" not in spec
    base = {"a": {"b": 1}}
    assert merged(base, {"a": {"c": 2}}) == {"a": {"b": 1, "c": 2}}
    assert base == {"a": {"b": 1}}


def test_names_of_namespaces_are_legal() -> None:
    assert namespace_prefix("test_E1[two gateways]-x" + "y" * 60).startswith("test-e1-two-gateways-x")
    assert len(namespace_prefix("y" * 99)) <= 40
    assert namespace_prefix("___") == "scenario"

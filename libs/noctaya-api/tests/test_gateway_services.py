"""The document of `/noctaya/services`, written by gateways and read by the `noctaya` command."""

from __future__ import annotations

import pytest
from noctaya_api.gateway_services import (
    ListedService,
    NotAServiceList,
    ServiceList,
    ServiceState,
    parse_service_list,
)

QWEN = ListedService(
    namespace="default",
    name="qwen",
    models=("Qwen/Qwen2.5-7B-Instruct",),
    aliases=("gpt-4o",),
    state=ServiceState.ACTIVATING,
    held=2,
    pending=2,
    demand=2,
    activating=True,
    moments={"requested": 1_766_000_000.5},
    unreachable_names={"small": "lab/phi has had it longer"},
    leaving=True,
    problem="no keys",
)


def test_the_wire_form_is_that_of_the_contract() -> None:
    assert ServiceList(services=(QWEN,), revisions={"services-3": "4d2f"}).to_json() == (
        b'{"services":[{"namespace":"default","name":"qwen","models":["Qwen/Qwen2.5-7B-Instruct"],'
        b'"aliases":["gpt-4o"],"state":"activating","readyEndpoints":0,"held":2,"pending":2,"demand":2,'
        b'"activating":true,"moments":{"requested":1766000000.5},'
        b'"unreachableNames":{"small":"lab/phi has had it longer"},"leaving":true,"problem":"no keys",'
        b'"keyFileMalformed":false}],'
        b'"revisions":{"services-3":"4d2f"}}'
    )


def test_what_is_written_is_read() -> None:
    written = ServiceList(
        services=(QWEN, ListedService(namespace="lab", name="phi", state=ServiceState.COLD))
    )
    assert parse_service_list(written.to_json()) == written


def test_fields_of_later_gateways_are_passed_over() -> None:
    body = b'{"services":[{"namespace":"a","name":"b","state":"ready","colour":"blue"}],"total":1}'
    assert parse_service_list(body).services[0].state is ServiceState.READY


@pytest.mark.parametrize(
    ("body", "place"),
    [
        (b"[]", ""),
        (b"{}", "services"),
        (b'{"services":[{"namespace":"a","name":"b","state":"cold","held":-1}]}', "services.0.held"),
        (b'{"services":[{"namespace":"a","state":"cold"}]}', "services.0.name"),
    ],
)
def test_anything_else_is_refused_with_its_place(body: bytes, place: str) -> None:
    with pytest.raises(NotAServiceList, match=f"^{place}: "):
        parse_service_list(body)

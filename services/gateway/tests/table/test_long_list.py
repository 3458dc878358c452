"""The list of thousands of models is made between other requests."""

from __future__ import annotations

import asyncio
import json
from pathlib import Path
from unittest.mock import Mock

import pytest
from noctaya_gateway.client.request import NOTABLE, Request
from noctaya_gateway.documents.contents import Added, Removed
from noctaya_gateway.reports import time_slice
from noctaya_gateway.routing.router import RoutingDispatcher
from noctaya_gateway.routing.table import ServiceTable
from noctaya_gateway.settings import GatewaySettings
from noctaya_gateway.wiring import build_gateway

from .described import service

MODELS = 50


@pytest.mark.parametrize(("path", "member"), [(b"/v1/models", "data"), (b"/api/tags", "models")])
async def test_a_long_list_lets_others_have_their_turn(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, path: bytes, member: str
) -> None:
    monkeypatch.setattr(time_slice, "LONGEST", 0.0)
    gateway = build_gateway(GatewaySettings(services_dir=tmp_path, access_log="none"))
    table = gateway.services
    assert isinstance(table, ServiceTable)
    table.give_address = lambda service, address: None
    documents = [service(f"model-{number}") for number in range(MODELS)]
    table.apply(map(Added, documents))
    client = Mock()
    request = Request(b"GET", path, [(b"Host", b"gateway")], notable=NOTABLE)
    exchange = RoutingDispatcher(gateway.context, table).open(client, request)
    exchange.begin()
    exchange.body_arrived(b"", whole=True)
    taken = 0
    while not client.send_own.called:
        await asyncio.sleep(0)
        taken += 1
        if taken == 2:
            table.apply([Removed(documents[-1])])
    assert taken >= MODELS
    body = client.send_own.call_args.args[2]
    assert len(json.loads(body)[member]) == MODELS - 1, "one has gone meanwhile"
    await table.stop()
    await gateway.pools.close()

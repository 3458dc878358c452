"""Only a replica that works can refuse an adapter."""

import asyncio
import json
from collections.abc import Sequence

import pytest
from noctaya_api.messages.variants import VariantTable
from noctaya_gateway.backends.balancer import Address
from noctaya_gateway.backends.json_client import Response, Unreadable
from noctaya_gateway.catalogue.model_names import ModelNames
from noctaya_gateway.proof.forms import Form
from noctaya_gateway.services.adapter_verdicts import AdapterVerdicts

TABLE = VariantTable.model_validate({"variants": [{"name": "sql", "adapter": {"folders": ["sql-2"]}}]})
WORDS = "LoRA adapter 'sql-2' was found but could not be loaded."
REPLIES = {
    "ok": (200, {}),
    "refuses": (400, {"error": {"message": WORDS}}),
    "echoes": (400, {"error": {"message": f"invalid role: {WORDS}"}}),
    "busy": (503, {}),
    "no-route": (404, {}),
}


async def after_suspicion(replicas: dict[Address, list[str]]) -> AdapterVerdicts:
    """Each replica gives its replies in turn, and then dies."""

    async def send(address: Address, lines: Sequence[bytes], form: Form, model: str) -> Response:
        if not replicas[address]:
            raise Unreadable("no connection")
        response = Response()
        response.status, document = REPLIES[replicas[address].pop(0)]
        response.on_body(json.dumps(document).encode())
        return response

    names = ModelNames(served=("base",), table=TABLE)
    verdicts = AdapterVerdicts(names=lambda: names, replicas=lambda: replicas, send=send)
    others = asyncio.all_tasks()
    verdicts.suspect("sql-2", ())
    verdicts.suspect("sql-2", ())
    (test,) = asyncio.all_tasks() - others
    await test
    return verdicts


@pytest.mark.parametrize(
    ("scripts", "is_refused"),
    [
        (["ok refuses ok"], True),
        (["no-route no-route ok refuses ok"], True),
        (["ok refuses ok", ""], True),
        (["ok refuses ok", "ok ok ok"], False),
        (["ok refuses"], False),
        (["ok refuses busy"], False),
        (["busy refuses ok"], False),
        (["ok busy ok"], False),
        (["ok echoes ok"], False),
    ],
)
async def test_a_refusal_counts_between_two_answers_of_the_base(scripts: list[str], is_refused: bool) -> None:
    replicas = {Address("replica", port): script.split() for port, script in enumerate(scripts)}
    report = (await after_suspicion(replicas)).report()
    assert bool(report and report.refused) is is_refused


async def test_a_refusal_goes_with_its_replica() -> None:
    replicas = {Address("replica", 1): ["ok", "refuses", "ok"]}
    verdicts = await after_suspicion(replicas)
    replicas.clear()
    report = verdicts.report()
    assert report is not None
    assert not report.refused

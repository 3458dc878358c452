"""Many models on one address: what names none of them gets a clear error and wakes nothing."""

from __future__ import annotations

import gzip
from typing import Any

from .conftest import Serve
from .harness.client import Reply, connected
from .harness.message import Header
from .harness.services import ServicesRig, chat
from .test_g3_websocket import UPGRADE

CHAT = b"/v1/chat/completions"
TOTAL = "noctaya_gateway_requests_total"
THERE_ARE = "org/One-7B, one-small, Two-1B"
FORM: Header = (b"Content-Type", b"multipart/form-data; boundary=x")
CODED: Header = (b"Content-Encoding", b"gzip")
FIELD = b'--x\r\nContent-Disposition: form-data; name="%b"\r\n\r\n%b'


def post(body: bytes | None, *headers: Header, target: bytes = CHAT) -> dict[str, Any]:
    return {"body": body, "headers": headers, "target": target}


def get(target: bytes, *headers: Header) -> dict[str, Any]:
    return {"method": b"GET", "target": target, "headers": headers, "body": None}


UNKNOWN = ("model_not_found", 404)
REQUIRED = ("model_required", 400)
BAD: dict[str, tuple[dict[str, Any], tuple[str, int], str]] = {
    "unknown": (post(chat("gpt-5")), UNKNOWN, "The model 'gpt-5' does not exist."),
    "misspelt": (post(chat("Two-1b")), UNKNOWN, "Did you mean 'Two-1B'?"),
    "unknown in the query": (post(chat("one"), target=CHAT + b"?model=nix"), UNKNOWN, "'nix'"),
    "unknown in the path": (post(None, target=b"/v1/models/a%2Fb"), UNKNOWN, "'a/b'"),
    "very long": (post(chat("x" * 1000)), UNKNOWN, "x" * 200 + "…"),
    "no model": (post(b'{"messages":[]}'), REQUIRED, "The request names no model."),
    "no string": (post(b'{"model":7}'), REQUIRED, "a non-empty string"),
    "null": (post(b'{"model":null}'), REQUIRED, "a non-empty string"),
    "empty": (post(b'{"model":""}'), REQUIRED, "a non-empty string"),
    "last one is no string": (post(b'{"model":"one","model":["two"]}'), REQUIRED, "a non-empty string"),
    "far too long": (post(chat("x" * 5000)), REQUIRED, "longer than 1024 bytes"),
    "no JSON": (post(b"{'model': 'one'}"), REQUIRED, "The body is not valid JSON"),
    "a list": (post(b'[{"model":"one"}]'), REQUIRED, "not a JSON object"),
    "text": (post(b"model=one"), REQUIRED, "not valid JSON"),
    "ends early": (post(b'{"messages":[{"role":"user"'), REQUIRED, "not valid JSON"),
    "ends early, large": (post(b'{"messages":["' + b"A" * 3_000_000), REQUIRED, "ends early"),
    "no body": (post(None), REQUIRED, "no body"),
    "empty body": (post(b""), REQUIRED, "no body"),
    "no gzip": (post(b"\x1f\x8b, or not", CODED), REQUIRED, "gzip"),
    "gzip ends early": (post(gzip.compress(b'{"a":1,"model":"one"}')[:14], CODED), REQUIRED, "ends early"),
    "form without": (post(FIELD % (b"file", b"x\r\n--x--\r\n"), FORM), REQUIRED, "`model`"),
    "form ends early": (post(FIELD % (b"file", b"RIFF" * 9), FORM), REQUIRED, "ends early"),
    "form ends in its model": (post(FIELD % (b"model", b"on"), FORM), REQUIRED, "ends early"),
    "form with empty model": (post(FIELD % (b"model", b"\r\n--x--\r\n"), FORM), REQUIRED, "`model` is empty"),
    "form without boundary": (post(b"--x", (b"Content-Type", b"multipart/form-data")), REQUIRED, "boundary"),
    "safe, for none": (get(b"/v1/files"), REQUIRED, "names no model"),
    "unknown, safe": (get(b"/v1/models/nix"), UNKNOWN, "'nix'"),
    "websocket": (get(b"/v1/realtime", *UPGRADE), REQUIRED, "names no model"),
    "websocket for none": (get(b"/v1/realtime?model=nix", *UPGRADE), UNKNOWN, "'nix'"),
}


async def test_each_bad_request_is_told_why_and_what_there_is(pair: ServicesRig) -> None:
    await pair.set_healthy(one=False, two=False)
    wrong = {}
    for name, (request, (code, status), reason) in BAD.items():
        reply: Reply = await pair.gateway.ask(**request)
        error = reply.error
        expected = (status, code, True, True)
        found = (reply.status, error["code"], reason in error["message"], THERE_ARE in error["message"])
        if found != expected or error["type"] != "invalid_request_error":
            wrong[name] = (reply.status, error)
    assert wrong == {}
    services = await pair.services()
    assert [(service.state, service.demand, service.moments) for service in services.values()] == [
        ("cold", 0, services["one"].moments), ("cold", 0, services["two"].moments),
    ]  # fmt: skip
    assert pair.calls() == {}
    refused = [
        await pair.gateway.metric(TOTAL, namespace="", service="", code=code) for code in ("400", "404")
    ]
    assert sum(refused) >= len(BAD)


async def test_a_body_that_is_broken_after_its_model_wakes_nothing(pair: ServicesRig) -> None:
    await pair.set_healthy(one=False, two=False)
    form = FIELD % (b"model", b"one\r\n") + FIELD % (b"file", b"RIFF")
    for request, reason in (
        (post(b'{"model":"one","messages":['), "not valid JSON"),
        (post(b'{"messages":[oops],"model":"Two-1B"}'), "not valid JSON"),
        (post(b'{"model":"one","messages":["' + b"A" * 3_000_000), "ends early"),
        (post(gzip.compress(b'{"model":"one","messages":['), CODED), "ends early"),
        (post(form, FORM), "ends early"),
        (post(form + b"A" * 3_000_000, FORM), "ends early"),
    ):
        reply = await pair.gateway.ask(**request)
        assert (reply.status, reply.error["type"]) == (400, "invalid_request_error")
        assert reason in reply.error["message"]
    assert {(service.state, service.demand) for service in (await pair.services()).values()} == {("cold", 0)}


async def test_a_model_behind_more_than_there_is_room_for(serve: Serve) -> None:
    """No try again would help, so the client is told what does."""
    rig = serve(NOCTAYA_MAX_BUFFERED_BYTES=str(8 * 1024 * 1024))
    await rig.add("one")
    await rig.gateway.start()
    await rig.set_healthy(one=True)
    text = b"A" * 6_000_000
    last, first = b'{"x":"%b","model":"one"}' % text, b'{"model":"one","x":"%b"}' % text
    error = (await rig.gateway.ask(body=last)).error
    assert error["code"] == "model_required"
    assert "MiB of the body name no model; put `model` first. Set `model` in the body, or" in error["message"]
    assert (await rig.gateway.ask(body=first)).status == 200
    assert (await rig.gateway.ask(body=last, target=CHAT + b"?model=one")).status == 200


async def test_a_body_that_its_client_breaks_off_wakes_nothing(pair: ServicesRig) -> None:
    await pair.set_healthy(one=False, two=False)
    async with connected(pair.gateway.port) as client:
        client.send(b"POST / HTTP/1.1\r\nHost: m\r\nContent-Length: 99\r\n\r\n" + b'{"model":"one"')
        client.leave()
    await pair.at_rest()
    assert {service.state for service in (await pair.services()).values()} == {"cold"}

"""The engine reads the name that it knows, and all else as the client wrote it."""

from __future__ import annotations

import gzip
import json
import zlib

import httpx
import pytest
from hypothesis import given
from hypothesis import strategies as st
from noctaya_gateway.bodies.body import BufferBudget, RequestBody
from noctaya_gateway.bodies.members import FormReader, MemberReader
from noctaya_gateway.bodies.model_name import body_fault
from noctaya_gateway.bodies.renamed_request import PLAIN_LIMIT, inflate, rename_model, rename_request
from noctaya_gateway.client.request import NOTABLE, Request
from noctaya_gateway.errors import BadRequest, RequestTooLarge
from noctaya_gateway.exchange.sse import asks_for_stream


def cut(data: bytes, size: int) -> list[bytes]:
    return [data[begin : begin + size] for begin in range(0, len(data), size)]


def renamed(reader: MemberReader, data: bytes, name: str, size: int) -> bytes:
    parts = cut(data, size)
    for part in parts:
        reader.feed(part)
    assert reader.model is not None
    result, longer = rename_model(parts, reader.model, name)
    assert sum(map(len, result)) == len(data) + longer
    assert all(result)
    return b"".join(result)


NAMES = st.text(min_size=1, max_size=12)


@given(old=NAMES, new=NAMES, escape=st.booleans(), size=st.integers(1, 80))
def test_only_the_last_model_of_a_json_body_changes(old: str, new: str, escape: bool, size: int) -> None:
    value = json.dumps(old, ensure_ascii=escape)
    begin = f'{{ "model":{value}, "a":[{{"model":{value}}}],"model" : '.encode("utf-8", "replace")
    end = f' ,"b":"\\"model\\":{value[1:-1]}", "c":1.50}}\n'.encode("utf-8", "replace")
    data = begin + value.encode("utf-8", "replace") + end
    assert renamed(MemberReader(), data, new, size) == begin + json.dumps(new).encode() + end


@pytest.mark.parametrize("size", [3, 50, 1 << 20])
def test_only_the_model_of_a_form_changes(size: int) -> None:
    request = httpx.Request("POST", "http://x", data={"model": "gpt-4o"}, files={"file": b'"gpt-4o"' * 99})
    reader = FormReader(request.headers["content-type"].encode())
    data = request.read()
    expected = data.replace(b"\r\n\r\ngpt-4o\r\n", b"\r\n\r\nQwen/Qw\xc3\xa4n\r\n")
    assert renamed(reader, data, "Qwen/Qw\u00e4n", size) == expected


@pytest.mark.parametrize("compress", [gzip.compress, zlib.compress])
@pytest.mark.parametrize("length", [0, 10, 1 << 18, 3_000_000])
def test_a_compressed_body_becomes_plain(compress: object, length: int) -> None:
    assert callable(compress)
    data = b"hello, you" * (length // 10) + b"!" * (length % 10)
    parts = cut(compress(data), 1000)
    assert b"".join(inflate(parts, length)) == data
    if length:
        with pytest.raises(RequestTooLarge):
            inflate(parts, length - 1)
    with pytest.raises(BadRequest, match="ends early"):
        inflate([*parts[:-1], parts[-1][:-1]], length)


def test_a_body_without_its_coding_is_refused() -> None:
    with pytest.raises(BadRequest, match="Content-Encoding"):
        inflate([b'{"model":"a"}'], 100)
    with pytest.raises(BadRequest, match="after its end"):
        inflate([gzip.compress(b"a"), gzip.compress(b"b")], 100)


def request_of(data: bytes, *headers: tuple[bytes, bytes], size: int = 100) -> tuple[Request, RequestBody]:
    """A request whose body has arrived in parts."""
    length = (b"Content-Length", b"%d" % len(data))
    request = Request(
        b"POST", b"/v1/completions", [(b"Host", b"h"), length, *headers], notable=NOTABLE, peer=b"::1"
    )
    body = RequestBody(1 << 24, BufferBudget(1 << 24), request.headers)
    for part in cut(data, size):
        body.arrived(part, whole=False, keep=True)
        body.members()
    body.arrived(b"", whole=True, keep=True)
    return request, body


@pytest.mark.parametrize("coding", [b"", b"gzip"])
@pytest.mark.parametrize("size", [100, 1 << 20])
def test_the_engine_gets_a_request_that_fits_its_new_body(coding: bytes, size: int) -> None:
    plain = b'{"prompt":"' + b"x" * 1000 + b'","model":"gpt-4o","stream":true}'
    data = gzip.compress(plain) if coding else plain
    request, body = request_of(data, (b"Accept-Encoding", b"gzip"), (b"Content-Encoding", coding), size=size)
    model = body.members().model
    assert model is not None
    rename_request(request, body, model, "qwen2-5-7b")
    sent = b"".join(body.parts)
    assert sent == plain.replace(b"gpt-4o", b"qwen2-5-7b")
    assert request.content_length == body.received == len(sent)
    lengths = [line for line in request.passing if b"ength" in line]
    assert lengths == [b"Content-Length: %d" % len(sent)]
    assert not {b"Accept-Encoding: gzip", b"Content-Encoding: gzip"} & set(request.passing)
    assert body.resendable
    assert asks_for_stream(body)


def test_what_follows_a_renamed_model_passes() -> None:
    request = Request(b"POST", b"/", [(b"Host", b"h"), (b"Content-Length", b"30")], notable=NOTABLE)
    budget = BufferBudget(1000)
    body = RequestBody(100, budget, request.headers)
    body.arrived(b'{"model":"a",', whole=False, keep=True)
    model = body.members().model
    assert model is not None
    rename_request(request, body, model, "abc")
    assert request.content_length == 32
    body.arrived(b'"prompt":"" }' + b" " * 4, whole=True, keep=True)
    assert body.received == request.content_length
    assert b"".join(body.parts) == b'{"model":"abc","prompt":"" }    '
    body.close()
    assert budget.used == 0


def test_a_large_compressed_body_is_refused_with_a_way_out() -> None:
    plain = b'{"model":"gpt-4o","prompt":"' + b"x" * PLAIN_LIMIT + b'"}'
    request, body = request_of(gzip.compress(plain), (b"Content-Encoding", b"gzip"))
    model = body.members().model
    assert model is not None
    with pytest.raises(BadRequest, match="or call the model qwen"):
        rename_request(request, body, model, "qwen")


def test_a_renamed_body_that_came_after_its_head_is_not_taken_for_broken() -> None:
    body = RequestBody(1000, BufferBudget(10_000))
    assert body.members().model is None
    body.arrived(b'{"model": "alias", "stream": true}', whole=True, keep=True)
    body.replace([b'{"model": "served", "stream": true}'])
    assert body_fault(body) == ""

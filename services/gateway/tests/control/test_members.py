"""What a request asks for is read without building its body."""

from __future__ import annotations

import json
import time
from functools import partial
from timeit import timeit

import pytest
from hypothesis import given
from hypothesis import strategies as st
from noctaya_gateway.bodies.members import MEMBER_LIMIT, TOKEN_LIMIT, MemberReader

READ = 256_000
"""Bytes that come with one read of a socket at most."""
WANTED = ("user", "stream")

SCALARS = st.none() | st.booleans() | st.integers() | st.text(max_size=10)
VALUES = st.recursive(
    SCALARS,
    lambda inner: st.lists(inner, max_size=4) | st.dictionaries(st.text(max_size=5), inner, max_size=4),
    max_leaves=15,
)
NAMES = st.sampled_from(("stream", "user", "messages", "Stream", "\\", '"', "}")) | st.text(max_size=5)


def read(body: bytes, *, size: int = READ) -> MemberReader:
    reader = MemberReader(WANTED)
    for begin in range(0, len(body), size):
        reader.feed(body[begin : begin + size])
    return reader


def filled(begin: bytes, filling: bytes, end: bytes, *, size: int = 2_000_000) -> bytes:
    return begin + filling * ((size - len(begin) - len(end)) // len(filling)) + end


@pytest.mark.parametrize(
    ("body", "stream"),
    [
        (b'{"stream":true}', True),
        (b' {\n "a" : [ "]" , {"stream": false} ] ,\n "stream" : true\n}\n', True),
        (b'{"Stream":true}', True),
        (b'{"str\\u0065am":true}', True),
        (b'{"stream":false,"STREAM":true}', True),
        (b'{"stream":true,"stream":false}', False),
        (b'{"stream":true,"stream":[true]}', None),
        (b'{"stream":1}', 1),
        (b'{"stream":"\\\\\\"}\\u00e4"}', '\\"}\u00e4'),
        (b'{"stream":"' + b"x" * (TOKEN_LIMIT + 1) + b'"}', ""),
        (b'{"a":{"stream":true}}', None),
        (b'{"a":"\\",\\"stream\\":true","b":"\\\\"}', None),
    ],
)
def test_a_wanted_member_has_the_value_that_an_engine_reads(body: bytes, stream: object) -> None:
    reader = read(body)
    assert reader.ended
    assert reader.values.get("stream") == stream


@pytest.mark.parametrize(
    "body",
    [
        b"",
        b"stream",
        b'"stream"',
        b'[{"stream":true}]',
        b'{"stream":true',
        b'{"stream":true,"a":"}',
        b'{"stream":true} x',
        b'{"stream":true} "',
    ],
)
def test_what_is_no_whole_object_never_ends(body: bytes) -> None:
    assert not read(body).ended
    assert not read(body, size=1).ended


@given(document=st.dictionaries(NAMES, VALUES, max_size=8), size=st.integers(1, 60), escape=st.booleans())
def test_any_object_is_read_alike_however_it_is_cut(
    document: dict[str, object], size: int, escape: bool
) -> None:
    expected = {name.lower(): value for name, value in document.items() if name.lower() in WANTED}
    reader = read(json.dumps(document, ensure_ascii=escape).encode("utf-8", "surrogatepass"), size=size)
    assert reader.ended
    for name, value in expected.items():
        assert reader.values[name] == (None if isinstance(value, dict | list) else value)
    assert reader.values.keys() == expected.keys()


@given(st.binary(max_size=200), st.integers(1, 50))
def test_any_bytes_are_read_without_harm(body: bytes, size: int) -> None:
    read(body, size=size)


@pytest.mark.parametrize(
    ("begin", "filling", "end"),
    [
        pytest.param(b'{"messages":[{"content":[{"url":"data:,', b"QUJDabc+/", b'"}]}]', id="picture"),
        pytest.param(b'{"prompt":["', b'x\\n\\"y\\" ', b'"]', id="text"),
        pytest.param(b'{"messages":[', b'{"role":"user","content":"What is it?"},', b"{}]", id="messages"),
        pytest.param(b'{"prompt":[', b"[12345,678],", b"[]]", id="tokens"),
    ],
)
def test_a_large_honest_body_is_read_to_its_end(begin: bytes, filling: bytes, end: bytes) -> None:
    assert read(filled(begin, filling, end + b',"stream":true}')).values == {"stream": True}


@pytest.mark.parametrize(
    ("begin", "filling"),
    [
        pytest.param(b'{"a":"', b"QUJDabc+/", id="picture"),
        pytest.param(b'{"a":[', b"{},", id="objects"),
        pytest.param(b'{"a":[', b"[[[]]],", id="nested lists"),
        pytest.param(b'{"a":', b"[" * READ + b"]" * READ, id="deep"),
        pytest.param(b'{"a":', b"[" * (READ // 2) + b"]" * (READ // 2), id="deep in one read"),
        pytest.param(b'{"a":[', b'"",', id="strings"),
        pytest.param(b'{"a":[', b'"\\"",', id="escapes"),
        pytest.param(b'{"a":"', b"\\\\", id="backslashes"),
        pytest.param(b'{"a":[', b"1,", id="numbers"),
        pytest.param(b"{", b'"a":1,', id="members"),
        pytest.param(b"{", b'"a":[[]],', id="members with lists"),
        pytest.param(b"", b" ", id="spaces"),
        pytest.param(b'{"a"', b" ", id="spaces in a member"),
        pytest.param(b'{"', b"a", id="name"),
        pytest.param(b'{"a":', b"1", id="number"),
    ],
)
def test_no_body_stops_the_event_loop(begin: bytes, filling: bytes) -> None:
    """10 ms are promised for one read; a busy machine may need five times the processor time."""
    body = filled(begin, filling, b"", size=3 * READ)
    readers = [MemberReader() for _ in range(5)]
    for position in range(0, len(body), READ):
        data = body[position : position + READ]
        # The least of five, without the garbage collector: the machine only ever adds time.
        costs = [timeit(partial(reader.feed, data), timer=time.thread_time, number=1) for reader in readers]
        assert min(costs) < 0.05


def test_an_object_of_too_many_members_is_given_up() -> None:
    members = b'"a":0,' * MEMBER_LIMIT
    reader = read(b"{" + members + b'"stream":true}')
    assert reader.done
    assert not reader.ended

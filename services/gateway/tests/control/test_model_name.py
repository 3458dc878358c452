"""The model that a request names is known as soon as it has arrived, in whatever form the body comes."""

from __future__ import annotations

import gzip
import json
import os
import random
from dataclasses import dataclass, field

import httpx
import pytest
from hypothesis import given
from hypothesis import strategies as st
from noctaya_gateway.bodies.members import MEMBER_LIMIT, TOKEN_LIMIT, MemberReader, reader_for
from noctaya_gateway.bodies.model_name import find_model, locate_model, plain_model
from noctaya_gateway.errors import LISTED_NAMES, ModelRequired

Headers = list[tuple[bytes, bytes]]


@dataclass
class Body:
    """What has arrived of a body."""

    headers: Headers = field(default_factory=list)
    parts: list[bytes] = field(default_factory=list)
    whole: bool = False

    def __post_init__(self) -> None:
        self._reader = reader_for(self.headers)
        self._read = 0

    def members(self) -> MemberReader:
        for part in self.parts[self._read :]:
            self._reader.feed(part)
        self._read = len(self.parts)
        return self._reader


def named(data: bytes, headers: Headers | None = None, *, size: int = 256_000) -> str:
    """The model of a body that arrives in parts; its place must have its name."""
    body = Body(headers or [])
    for begin in range(0, len(data), size):
        body.parts.append(data[begin : begin + size])
        body.whole = begin + size >= len(data)
        model = find_model(body, lambda: ("a", "b"))
    assert model is not None
    return model.name


def fault(data: bytes, headers: Headers | None = None) -> str:
    with pytest.raises(ModelRequired) as caught:
        find_model(Body(headers or [], [data] if data else [], whole=True), lambda: ("a", "b"))
    assert caught.value.message.endswith("Available models: a, b.")
    return caught.value.message.partition(" Set `model`")[0]


PICTURE = b'"messages":[{"content":"data:image/png;base64,' + b"QUJD" * 300_000 + b'","model":"no"}]'


@pytest.mark.parametrize("size", [1 << 22, 256_000, 65_537])
@pytest.mark.parametrize(
    "data",
    [
        b'{"model":"qwen",' + PICTURE + b"}",
        b"{" + PICTURE + b',"model":"qwen"}',
        b'{"model":"other",' + PICTURE + b',"model": "qwen" , "tools":[{"a":[{"model":"no"}]}]}',
    ],
    ids=["first", "last", "twice"],
)
def test_a_large_body_names_its_model_first_or_last(data: bytes, size: int) -> None:
    assert named(data, size=size) == "qwen"


@pytest.mark.parametrize("second", [rb'"\u006dodel"', rb'"mode\u006C"'])
@pytest.mark.parametrize("start", [b"{", b'{"a":[[1]],'])
def test_an_escaped_second_model_is_not_overlooked(start: bytes, second: bytes) -> None:
    """The engine reads the last one, so the first must not choose the service and its keys."""
    data = start + b'"model":"open",%b:"guarded"}' % second
    assert json.loads(data)["model"] == "guarded"
    assert plain_model(data) == named(data) == "guarded"


def test_the_name_is_known_before_the_body_is_whole() -> None:
    body = Body()
    body.parts.append(b'{"messages":[],"mod')
    assert find_model(body, tuple) is None
    body.parts.append(b'el":"qwen","prompt":"')
    model = find_model(body, tuple)
    assert model is not None
    assert (model.name, b"".join(body.parts)[model.start : model.end]) == ("qwen", b"qwen")


@pytest.mark.parametrize(
    ("data", "why"),
    [
        (b"", "The request has no body."),
        (b"model=a", "The body is not valid JSON: Expecting value: line 1 column 1 (char 0)."),
        (
            b'{"prompt":"',
            "The body is not valid JSON: Unterminated string starting at: line 1 column 11 (char 10).",
        ),
        (b'{"prompt":"' + b"x" * 70_000, "The body ends early, before a `model`."),
        (b'["model"]', "The body is not a JSON object."),
        (b'{"prompt":"x"}', "The request names no model."),
        (b'{"model":null}', "`model` must be a non-empty string."),
        (b'{"model":""}', "`model` must be a non-empty string."),
        (b'{"model":"a","model":["b"]}', "`model` must be a non-empty string."),
        (b'{"model":"' + b"x" * (TOKEN_LIMIT + 1) + b'"}', f"`model` is longer than {TOKEN_LIMIT} bytes."),
        (
            b"{" + b'"a":0,' * MEMBER_LIMIT + b'"model":"a","b":NaN}',
            f"The body has too many top-level fields; only the first {MEMBER_LIMIT} are read.",
        ),
        (
            b'{"a":' + b"[" * 100_000 + b"]" * 100_000 + b',"model":"a","b":[[]]}',
            "The JSON body is nested too deeply.",
        ),
    ],
)
def test_a_body_without_a_model_is_told_why(data: bytes, why: str) -> None:
    assert fault(data) == why


def test_the_error_is_openai_s_and_lists_no_thousand_models() -> None:
    error = ModelRequired("Why.", (f"m{number}" for number in range(1000)))
    assert (error.status, error.param, error.type) == (400, "model", "invalid_request_error")
    assert error.message.count("m1") == LISTED_NAMES - 9
    assert "?model=" in error.message
    assert error.message.endswith("and others that GET /v1/models lists.")


def form(data: dict[str, str], files: dict[str, bytes]) -> tuple[bytes, Headers]:
    request = httpx.Request("POST", "http://x", data=data, files=files)
    return request.read(), [(b"Content-Type", request.headers["content-type"].encode())]


@pytest.mark.parametrize("size", [1 << 22, 65_537, 5])
def test_a_form_names_its_model_between_files(size: int) -> None:
    trap = b'\r\nContent-Disposition: form-data; name="model"\r\n\r\nno\r\n'
    length = 2_000_000 if size > 5 else 5000
    data, headers = form({"model": "whisper \u00e4", "stream": "true"}, {"file": trap + os.urandom(length)})
    assert named(data, headers, size=size) == "whisper \u00e4"
    boundary = data[: data.index(b"\r\n")]
    second = b"\r\nContent-Disposition: form-data; name=model\r\nContent-Type: text/plain\r\n\r\nlast\r\n"
    assert named(data[:-2].removesuffix(b"--") + second + boundary + b"--\r\n", headers, size=size) == "last"


def test_a_form_without_a_model_is_told_why() -> None:
    data, headers = form({"prompt": "x"}, {"file": b"model"})
    assert fault(data, headers) == "The request names no model."
    assert fault(data[:-5], headers) == "The body ends early, before a `model`."
    assert fault(data, [(b"Content-Type", b"multipart/form-data")]).endswith("has no boundary.")
    data, headers = form({"model": ""}, {"file": b"model"})
    assert fault(data, headers) == "`model` is empty."


def test_a_compressed_body_names_its_model() -> None:
    data = b"{" + PICTURE + b',"model":"qwen"}'
    assert named(gzip.compress(data), [(b"Content-Encoding", b"gzip")], size=1000) == "qwen"
    assert fault(b"(\xb5/\xfd", [(b"Content-Encoding", b"zstd")]).startswith(
        "The compressed body is not valid gzip"
    )


KEYS = st.sampled_from(["model", "messages", "Model", "stream", 'x"model', "a\\", "models"])
SCALARS = st.sampled_from(["model", "a", 'x","model":"y"}', "\\", "\u00e4", "", True, None, 1.5, {}, []])
VALUES = st.recursive(
    SCALARS,
    lambda inner: st.lists(inner, max_size=3) | st.dictionaries(KEYS, inner, max_size=3),
    max_leaves=8,
)


@given(st.lists(st.tuples(KEYS, VALUES), max_size=6), st.integers(1, 40), st.randoms(use_true_random=False))
def test_every_way_of_reading_finds_what_an_engine_reads(
    members: list[tuple[str, object]], size: int, chance: random.Random
) -> None:
    """Keys may come twice, and be escaped; the parts may end anywhere."""
    written = [
        (chance.choice([json.dumps(key), '"' + "".join(f"\\u{ord(sign):04x}" for sign in key) + '"']), value)
        for key, value in members
    ]
    text = ", ".join(
        f"{key} :{json.dumps(value, ensure_ascii=chance.random() < 0.5)}" for key, value in written
    )
    data = ("{" + text + "}").encode()
    expected = json.loads(data).get("model")
    reader = MemberReader()
    for begin in range(0, len(data), size):
        reader.feed(data[begin : begin + size])
    assert reader.ended
    found = reader.model
    assert (found.name if found else None) == (expected if isinstance(expected, str) and expected else None)
    if found:
        assert json.loads(b'"%b"' % data[found.start : found.end]) == expected
    assert locate_model(Body(parts=[data], whole=True)) == found
    assert plain_model(data) in ("", expected)


@pytest.mark.parametrize(("name", "written"), [("a/b", r"a\/b"), ("ab", r"\u0061b"), ("\u0101", r"\u0101")])
def test_text_that_equals_an_escaped_name_is_not_taken_for_its_place(name: str, written: str) -> None:
    data = f'{{"prompt":"{name}","model":"{written}"}}'.encode()
    model = locate_model(Body(parts=[data], whole=True))
    assert model is not None
    assert (model.name, data[model.start : model.end]) == (name, written.encode())


@pytest.mark.parametrize("size", [1, 2, 4, 100])
def test_a_byte_order_mark_is_skipped_wherever_the_parts_end(size: int) -> None:
    assert named(b'\xef\xbb\xbf \r\n{"model":"qwen"}', size=size) == "qwen"

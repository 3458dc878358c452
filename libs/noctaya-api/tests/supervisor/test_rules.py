"""The supervisor's pure parts, and what it must have in common with the rest."""

import ast
import math
import sys
from datetime import UTC, datetime
from typing import Any

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st
from noctaya_api import turn_limits as limits
from noctaya_api.messages import standby as messages
from noctaya_core.standby import SUPERVISOR_FILE
from noctaya_core.turns import _victims
from noctaya_core.turns._victims import Holder
from noctaya_core.turns.facts import Contender

from .conftest import program

Note, Policy = program.Note, program.Policy
TENANTS, PRIORITIES = st.sampled_from("xy"), st.integers(-1, 1)
SECONDS = st.sampled_from([0.0, 0.25, 7.0, 60.0, 61.0, 599.0, 3000.0])


def test_its_constants_are_those_of_turns_and_of_the_messages() -> None:
    shared = {
        name: getattr(module, name)
        for module in (limits, messages)
        for name in vars(module)
        if name.isupper() and hasattr(program, name)
    }
    assert len(shared) == 14
    assert {name: getattr(program, name) for name in shared} == shared
    assert f"{SUPERVISOR_FILE.stem}.{program.Guard.__name__}" == messages.GUARD_MIDDLEWARE


@pytest.mark.parametrize(
    ("model", "kind"),
    [
        (messages.EngineSettings, program.Settings),
        (messages.Policy, Policy),
        (messages.Report, program.Report),
    ],
)
def test_it_reads_every_field_of_a_message_with_the_same_default(model: Any, kind: Any) -> None:
    assert {field.alias for field in model.model_fields.values()} == set(map(program.camel, kind._fields))
    for name, field in model.model_fields.items():
        assert field.is_required() or (field.default or None) == (kind._field_defaults[name] or None), name


def test_the_end_of_a_keep_is_unix_time() -> None:
    policy = messages.Policy(service="a/b", priority=-3, keep_until=datetime(1970, 1, 2, tzinfo=UTC))
    assert program.parse(Policy, policy.to_json()) == Policy("a/b", priority=-3, keep_until=86400)


@pytest.mark.parametrize(
    "text",
    [
        "",
        "[]",
        "[" * 5000,
        '{"since":NaN}',
        '{"since":1e999}',
        '{"since":-1}',
        '{"priority":true}',
        '{"need":1}',
    ],
    ids=lambda text: text[:20],
)
def test_a_malformed_document_is_refused(text: str) -> None:
    with pytest.raises(ValueError, match=r"JSON|Expecting|wrong type"):
        program.parse(Note, text)


def test_it_is_one_file_of_python_3_10_and_the_standard_library() -> None:
    nodes = list(ast.walk(ast.parse(SUPERVISOR_FILE.read_text(), feature_version=(3, 10))))
    names = [each.name for node in nodes if isinstance(node, ast.Import) for each in node.names]
    names += [node.module or "" for node in nodes if isinstance(node, ast.ImportFrom)]
    modules = {name.partition(".")[0] for name in names}
    assert modules <= sys.stdlib_module_names
    assert not modules & {"asyncio", "hashlib", "hmac", "http", "secrets", "ssl", "urllib"}  # megabytes each
    assert list(SUPERVISOR_FILE.parent.glob("*.py")) == [SUPERVISOR_FILE]


@settings(derandomize=True, deadline=None)
@given(st.lists(st.tuples(TENANTS, PRIORITIES, SECONDS, st.booleans()), max_size=6))
def test_the_queue_is_that_of_turns(waiters: list[tuple[str, int, float, bool]]) -> None:
    notes = [
        Note(str(index), "request", since, tenant, priority, promoted=promoted)
        for index, (tenant, priority, since, promoted) in enumerate(waiters)
    ]
    contenders = [
        Contender(
            name=each.name, resource="", tenant=each.tenant, priority=each.priority, waiting_since=each.since
        )
        for each in notes
    ]
    expected = _victims.queue(contenders, promoted={note.name for note in notes if note.promoted})
    assert [note.name for note in program.queue(notes, "")] == [each.name for each in expected]


def test_y12_the_last_holder_comes_after_other_requests_and_a_preference_last() -> None:
    notes = [Note("scheduled", "preference", 1, priority=9), Note("last", "request", 2, priority=9)]
    order = program.queue([*notes, Note("low", "request", 3)], "last")
    assert [note.name for note in order] == ["low", "last", "scheduled"]


@settings(derandomize=True, deadline=None, max_examples=300)
@given(
    tenant=TENANTS,
    priority=PRIORITIES,
    asked=st.booleans(),
    times=st.tuples(SECONDS, SECONDS, SECONDS, st.sampled_from([0.0, 4.0, 60.0])),
    yield_after_idle=st.none() | SECONDS,
    idle_since=st.none() | SECONDS,
)
def test_y12_a_holder_yields_as_in_turns_with_its_wake_as_its_start(
    *,
    tenant: str,
    priority: int,
    asked: bool,
    times: tuple[float, float, float, float],
    yield_after_idle: float | None,
    idle_since: float | None,
) -> None:
    min_run, max_wait, since, wake = times
    holder = Contender(
        name="a",
        resource="",
        tenant="x",
        serving_since=wake,
        idle_since=idle_since,
        min_run=min_run,
        yield_after_idle=yield_after_idle,
    )
    waiter = Contender(
        name="b",
        resource="",
        tenant=tenant,
        priority=priority,
        waiting_since=since,
        asked=asked,
        max_wait=max_wait,
    )
    assert Holder(holder, ()).yields_at(waiter) == program.yields_at(
        Policy(tenant="x", min_run_time=min_run, yield_after_idle=yield_after_idle),
        Note("b", "request" if asked else "start", since, tenant, priority, max_wait),
        awake_since=wake,
        idle_since=math.inf if idle_since is None else idle_since,
        last_wake=wake,
    )


@pytest.mark.parametrize(
    ("policy", "note", "expected"),
    [
        (Policy(keep="pinned"), Note(need="request", tenant="other"), math.inf),
        (Policy(turns=False), Note(need="request"), math.inf),
        (Policy(), Note(need="request", turns=False), math.inf),
        (Policy(keep="preferred"), Note(need="request"), 10.5),
        (Policy(keep="preferred"), Note(need="preference"), math.inf),
        (Policy(), Note(need="preference"), 70),
    ],
)
def test_pins_and_preferences(policy: Any, note: Any, expected: float) -> None:
    assert program.yields_at(policy, note, awake_since=0, idle_since=10, last_wake=1) == expected


@pytest.mark.parametrize(
    ("first", "second", "expected"),
    [
        (" Paris", " Paris", True),
        (" Paris", "!", False),
        ([0.6, 0.8], [0.601, 0.799], True),
        ([0.6, 0.8], [0.8, 0.6], False),
        ([0.6, 0.8], [0.6], False),
        ([0.6, 0.8], [math.nan, 0.8], False),
        ([0.6, 0.8], [None, None], False),
        ([[1.0], [2.0]], [[1.0], [2.001]], True),
    ],
)
def test_answers_agree_up_to_rounding(first: object, second: object, expected: bool) -> None:
    assert program.agree(first, second) is expected


@pytest.mark.parametrize(
    ("command", "expected"),
    [
        (["vllm", "--api-key", "one", "--api-key=two"], "two"),
        (["vllm", "--api_key", "one", "second"], "one"),
        (["bash", "-ec", 'exec vllm serve \\\n --api-key "$KEY"'], "from the environment"),
        (["sh", "-c", "echo 'open"], ""),
        (["vllm", "--api-key"], ""),
    ],
)
def test_the_engines_key_is_found(command: list[str], expected: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("KEY", "from the environment")
    assert program.option(command, "--api-key") == expected


@pytest.mark.parametrize(
    ("selection", "expected"),
    [("1", "GPU-ab2"), ("GPU-ab1", "GPU-ab1"), ("MIG-1f", "MIG-1f"), ("MIG-GPU-ab1/2/0", "MIG-GPU-ab1-2-0")],
)
def test_a_variable_selects_one_device(selection: str, expected: str) -> None:
    assert program.choose_devices(["GPU-ab1", "GPU-ab2"], selection, 1) == {expected: selection}


@pytest.mark.parametrize("selection", [None, "", "0,1", "2", "-1", "GPU-ab"])
def test_y14_a_device_is_never_guessed(selection: str | None) -> None:
    with pytest.raises(ValueError, match="devices are"):
        program.choose_devices(["GPU-ab1", "GPU-ab2"], selection, 1)


def test_two_shares_of_one_device_are_not_taken_for_two_devices() -> None:
    assert program.choose_devices(["GPU-a", "GPU-b"], "1,0", 2) == {"GPU-b": "1", "GPU-a": "0"}
    with pytest.raises(ValueError, match="one and the same device"):
        program.choose_devices(["GPU-a"], None, 2)


def test_a_response_is_read_with_a_length_in_chunks_or_to_its_end() -> None:
    head = b"HTTP/1.1 200 OK\r\n"
    sized = head + b"Content-Length: 2\r\n\r\n{}"
    chunked = head + b"Transfer-Encoding: chunked\r\n\r\n1\r\n{\r\n1\r\n}\r\n0\r\n\r\n"
    assert program.read_response(sized[:-1], ended=False) is None
    for data in (sized, chunked, head + b"\r\n{}"):
        assert program.read_response(data, ended=True) == (200, b"{}")
    with pytest.raises(ValueError, match="cut off"):
        program.read_response(sized[:-1], ended=True)

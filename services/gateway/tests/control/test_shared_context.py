"""Requests run together in llama-server's shared context only if they can't fill it."""

import json
import math
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st
from noctaya_gateway.line.shared_context import (
    Need,
    SharedContext,
    fits_beside,
    needs_one_slot,
    read_context,
    read_need,
)

CONTEXT = SharedContext(tokens=4096, slots=4)
CHAT = "/v1/chat/completions"


def need(path: str = CHAT, **members: Any) -> Need:
    return read_need(path.encode(), [json.dumps(members).encode()])


@pytest.mark.parametrize(
    ("path", "members", "leaves_room"),
    [
        (CHAT, {"max_tokens": 1000}, True),
        (CHAT, {"max_completion_tokens": 1000, "max_tokens": None}, True),
        ("/api/chat", {"options": {"num_predict": 1000}}, True),
        ("/v1/responses", {"max_output_tokens": 1000}, True),
        ("/v1/messages", {"max_tokens": 1000, "system": 'Say "image"'}, True),
        (CHAT, {}, False),
        (CHAT, {"max_tokens": 2100}, False),
        (CHAT, {"max_tokens": "9"}, False),
        (CHAT, {"max_tokens": 9, "n_predict": -1}, False),
        (CHAT, {"max_output_tokens": 9}, False),
        ("/api/chat", {"max_tokens": 9}, False),
    ],
)
def test_a_message_without_a_limit_joins_a_short_answer(
    path: str, members: dict[str, Any], leaves_room: bool
) -> None:
    assert fits_beside(need(), [need(path, **members)], CONTEXT) == leaves_room


@pytest.mark.parametrize(
    "members",
    [
        {"messages": [{"content": [{"type": "image_url", "image_url": {"url": "a.png"}}]}]},
        {"messages": [{"content": [{"type": "image"}]}]},
        {"messages": [{"images": ["AAAA"]}]},
        {"input": [{"content": [{"type": "input_image"}]}]},
        {"prompt": "a" * 4096},
        {"prompt": ["a", "b"]},
        {"n": 2},
        {"id_slot": 0},
        {"lora": []},
    ],
)
def test_requests_that_run_alone(members: dict[str, Any]) -> None:
    short, other = need(max_tokens=1), need(max_tokens=1, **members)
    assert not fits_beside(short, [other], CONTEXT)
    assert not fits_beside(other, [short], CONTEXT)


@pytest.mark.parametrize(
    ("members", "is_serial"),
    [
        ({"prompt": ["a" * 1100] * 4, "max_tokens": 1}, True),
        ({"prompt": [[1] * 1100] * 4, "max_tokens": 1}, True),
        ({"prompt": [{"prompt_string": "a", "multimodal_data": ["AAAA"]}] * 2, "max_tokens": 1}, True),
        ({"prompt": ["a", "b"]}, True),
        ({"prompt": ["a", "b"], "n": 2}, True),
        ({"prompt": ["a" * 100] * 100, "max_tokens": 100}, False),
        ({"prompt": ["a", "b"], "id_slot": 2}, False),
        ({"prompt": [1, 2]}, False),
        ({"prompt": ["a"]}, False),
        ({"prompt": "a", "n": 2}, False),
    ],
)
def test_prompts_that_may_not_fit_together_get_one_slot(members: dict[str, Any], is_serial: bool) -> None:
    assert needs_one_slot(need("/completion", **members), CONTEXT) == is_serial


def test_a_long_chat_template_counts() -> None:
    props = {
        "default_generation_settings": {"n_ctx": 4096},
        "total_slots": 4,
        "chat_template": "word " * 2100,
    }
    assert not fits_beside(Need(1, 1), [Need(1, 1)], read_context(json.dumps(props).encode()))


NEEDS = st.builds(Need, st.integers(1, 10), st.integers(1, 20) | st.just(math.inf))


@given(st.lists(NEEDS | st.none()))
def test_requests_never_fill_the_context_together(arrivals: list[Need | None]) -> None:
    context = SharedContext(tokens=40, slots=3)
    running: dict[int, Need] = {}
    for step, new in enumerate(arrivals + [None] * context.tokens):
        running = {began: each for began, each in running.items() if step - began <= each.answer}
        if new and (not running or fits_beside(new, running.values(), context)):
            running[step] = new
        used = sum(each.prompt + step - began for began, each in running.items())
        assert len(running) <= context.slots
        assert len(running) == 1 or used < context.tokens

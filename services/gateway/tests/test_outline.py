"""A prompt's outline follows its text, not the form of its request."""

import json

import pytest
from noctaya_gateway.prompt_cache.outline import Prompt, read_question

TEXT = 'She said: "type": "ü\\". ' * 100


def outline(*contents, **members):
    messages = [{"role": "user", "content": content} for content in contents]
    return read_question(json.dumps({"messages": messages, **members}).encode()).outline


def test_marks_and_parts_change_nothing():
    marked = [{"type": "text", "text": TEXT, "cache_control": {"type": "ephemeral", "ttl": "1h"}}]
    assert outline(marked, TEXT, temperature=1) == outline(TEXT, TEXT) != ()


def test_a_branch_shares_its_beginning_and_other_tools_share_nothing():
    prompt = Prompt(outline(TEXT, TEXT), 2000)
    assert prompt.common_tokens(outline(TEXT, TEXT.upper())) == pytest.approx(1000, abs=50)
    assert prompt.common_tokens(outline(TEXT, TEXT, tools=[{"name": "ls"}])) == 0


def test_an_image_is_short_but_differs_from_another():
    first, second = (outline([{"image_url": {"url": letter * 99_000}}], TEXT) for letter in "ab")
    assert first != second
    assert len(first) <= len(outline(TEXT)) + 1


@pytest.mark.parametrize("body", [b'{"l\\u006fra": []}', b'[{"id": 0}]', b"", b"\x1f\x8b"])
def test_an_unknown_body_may_scale_adapters(body):
    assert read_question(body).may_scale_adapters
    assert not read_question(b'{"prompt": "lora"}').may_scale_adapters

"""Which requests may run together in a llama-server whose spare slots share one context.

All running requests fail when they fill that context, so such a replica has room for one. Further requests
join it only if they surely fit. The gateway has no tokenizer, and counts each byte as a token.
"""

from __future__ import annotations

import math
import re
from collections.abc import Collection, Sequence
from typing import Final, NamedTuple

import msgspec

from noctaya_gateway.bodies.body import MEBIBYTE

_MEDIA: Final = re.compile(rb'"(?:input_)?(?:images?|audio|video|multimodal)(?:_url|_data)?"')
_LIST_OF_PROMPTS: Final = re.compile(rb'\[\s*["\[{]')
"""A list of numbers is the tokens of one prompt."""
_TEMPLATE_BYTES_A_TOKEN: Final = 3
"""A chat template adds only a part of its own text to a prompt, such as a default system message."""


class SharedContext(NamedTuple):
    """The context of one replica. Nothing surely fits until its size has been read."""

    tokens: int = 0
    slots: int = 1
    template_tokens: int = 0


class Need(NamedTuple):
    """The most tokens that a request takes in a slot; infinite where its body doesn't say."""

    prompt: float = math.inf
    answer: float = math.inf
    prompts: float = 1
    """How many prompts llama-server would spread over its slots."""


UNKNOWN_NEED: Final = Need()


class _SlotSettings(msgspec.Struct):
    n_ctx: int


class _Props(msgspec.Struct):
    default_generation_settings: _SlotSettings
    total_slots: int
    chat_template: str = ""


class _OllamaOptions(msgspec.Struct):
    num_predict: float | None = None


class _Request(msgspec.Struct):
    prompt: msgspec.Raw = msgspec.Raw()
    lora: msgspec.Raw = msgspec.Raw()
    id_slot: float | None = None
    n: float | None = None
    n_cmpl: float | None = None
    n_predict: float | None = None
    max_tokens: float | None = None
    max_completion_tokens: float | None = None
    max_output_tokens: float | None = None
    options: _OllamaOptions | None = None


def read_context(props: bytes) -> SharedContext:
    """Read llama-server's `/props`. Raises ValueError."""
    try:
        found = msgspec.json.decode(props, type=_Props)
    except msgspec.MsgspecError as error:
        raise ValueError(str(error)) from None
    template_tokens = len(found.chat_template.encode()) // _TEMPLATE_BYTES_A_TOKEN
    return SharedContext(found.default_generation_settings.n_ctx, found.total_slots, template_tokens)


def read_need(path: bytes, parts: Sequence[bytes]) -> Need:
    """Bound the tokens of a request by its whole body."""
    body = b"".join(parts)
    try:
        request = msgspec.json.decode(body, type=_Request)
    except (ValueError, RecursionError, msgspec.MsgspecError):
        return UNKNOWN_NEED
    if request.id_slot not in (None, -1):  # it may wait inside the engine for that slot
        return UNKNOWN_NEED
    is_list = _LIST_OF_PROMPTS.match(memoryview(request.prompt))
    has_choices = max(request.n or 1, request.n_cmpl or 1) > 1
    # Slots with different adapters don't advance together.
    if has_choices or request.lora or len(body) > MEBIBYTE or _MEDIA.search(body):
        return Need(prompts=math.inf) if is_list else UNKNOWN_NEED
    prompts = msgspec.json.decode(request.prompt, type=list[msgspec.Raw]) if is_list else []
    longest = max(map(len, prompts)) if len(prompts) > 1 else len(body)
    return Need(longest, _longest_answer(path, request), len(prompts) or 1)


def _longest_answer(path: bytes, request: _Request) -> float:
    if path.startswith(b"/api/"):
        limits = [request.options.num_predict if request.options else None]
    elif path.endswith(b"/responses"):
        limits = [request.max_output_tokens]
    elif path.endswith(b"/messages"):
        limits = [request.max_tokens]
    else:
        limits = [request.n_predict, request.max_tokens, request.max_completion_tokens]
    return max((each if each >= 1 else math.inf for each in limits if each is not None), default=math.inf)


def fits_beside(need: Need, running: Collection[Need], context: SharedContext) -> bool:
    """Tell whether a request surely fits beside the `running` ones.

    Each step of the engine gives every slot one token. So even a request without `max_tokens` grows only by
    the longest running answer before it has the context to itself.
    """
    longest = max((each.answer for each in running), default=0)
    together = [*running, need._replace(answer=min(need.answer, longest))]
    if len(together) > context.slots or any(each.prompts > 1 for each in together):
        return False
    return _tokens(together, context) < context.tokens


def needs_one_slot(need: Need, context: SharedContext) -> bool:
    """Tell whether a request's prompts must run one after another, since they may not fit together."""
    if need.prompts == 1:
        return False
    return min(need.prompts, context.slots) * _tokens([need], context) >= context.tokens


def _tokens(needs: Collection[Need], context: SharedContext) -> float:
    return sum(context.template_tokens + each.prompt + each.answer for each in needs)

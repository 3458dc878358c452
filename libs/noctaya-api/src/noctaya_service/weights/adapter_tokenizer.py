"""What follows when an adapter was trained with another tokenizer than its engine uses. Pure."""

from collections.abc import Iterator
from typing import Final

from noctaya_service.weights.listing_reader import Tokenizer

_MAX_END_TOKENS: Final = 8
_TOKENS_SHOWN: Final = 3


def own_end_tokens(own: Tokenizer, base: Tokenizer, vocabulary: int) -> tuple[int, ...]:
    """The IDs at which only the adapter stops. An engine refuses requests with one beyond its vocabulary."""
    ids = sorted(each for each in own.end_ids - base.end_ids if 0 <= each < vocabulary)
    return tuple(ids[:_MAX_END_TOKENS])


def caveats(own: Tokenizer, base: Tokenizer, vocabulary: int) -> Iterator[str]:
    """Say what the engine ignores of the adapter's tokenizer, and what helps."""
    if own.chat_template not in {"", base.chat_template}:
        yield "its chat template differs from the model's, and applies only as the engine's --chat-template"
    if base.added and (added := sorted(own.added.keys() - base.added.keys())):
        shown = ", ".join(added[:_TOKENS_SHOWN])
        yield f"its added tokens, such as {shown}, apply only if the engine's --tokenizer has them"
    if own_end_tokens(own, base, vocabulary):
        yield "its own end token doesn't apply on /v1/messages, so use OpenAI's or Ollama's API"
    elif own.end_token not in {"", base.end_token, *own.added}:
        yield f"its end token {own.end_token} applies only as the variant's parameter `stop`"

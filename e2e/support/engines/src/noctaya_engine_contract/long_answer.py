"""A streamed answer that is still being written while a test does something else."""

from collections.abc import Iterator
from contextlib import contextmanager

import openai
from openai.types.chat import ChatCompletionChunk

from .clients import MESSAGES, openai_client
from .run import Run


@contextmanager
def long_answer(run: Run, model: str, tokens: int = 0) -> Iterator[openai.Stream[ChatCompletionChunk]]:
    """The stream after its first token; by default it lasts minutes. The client leaves with the block."""
    with (
        openai_client(run.url) as client,
        client.chat.completions.create(
            model=model,
            messages=MESSAGES,
            stream=True,
            temperature=0,
            max_tokens=tokens or run.family.longest_answer,
            extra_body=run.family.long_answer,
        ) as stream,
    ):
        next(chunk for chunk in stream if chunk.choices[0].delta.content)
        yield stream

"""Clients that stream with the defaults of OpenAI's SDK. Heartbeats keep them from ever giving up."""

from collections.abc import Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import contextmanager

import openai

ANSWERED = "answered"
INTERRUPTED = {"backend_interrupted", "backend_unavailable"}
"""How a request ends when its engine dies."""


def stream_once(sdk: openai.OpenAI, text: str, members: dict[str, object]) -> str:
    """Return `ANSWERED`, or the code of the error with which the stream has ended."""
    try:
        chunks = sdk.chat.completions.create(
            model="chat",
            messages=[{"role": "user", "content": text}],
            max_tokens=1,
            stream=True,
            extra_body=members,
        )
        reasons = [choice.finish_reason for chunk in chunks for choice in chunk.choices]
    except openai.APIError as error:
        return str(error.code)
    return ANSWERED if any(reasons) else "unfinished"


@contextmanager
def patient_stream(
    url: str, text: str = "Hello", *, key: str = "none", **members: object
) -> Iterator[Future[str]]:
    """Ask the model `chat` in the background. Yields the result of `stream_once`."""
    pool = ThreadPoolExecutor(1)
    with openai.OpenAI(base_url=url, api_key=key) as sdk:
        yield pool.submit(stream_once, sdk, text, members)
    pool.shutdown(wait=False)

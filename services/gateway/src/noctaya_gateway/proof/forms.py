"""The tiny requests that a probe may send, and what a response to one of them means."""

from __future__ import annotations

import struct
from collections.abc import Mapping
from http import HTTPStatus
from typing import Final, NamedTuple

from noctaya_api.messages.probe import BROKEN
from noctaya_api.v1alpha1.task import Task
from pydantic_core import from_json, to_json

_TEXT: Final = "Hello"
_TOKENS: Final = 2
"""The first token comes from reading the prompt, so only the second shows that the engine can decode."""
_BOUNDARY: Final = b"noctaya-probe"
_SAMPLE_RATE: Final = 16_000


class Form(NamedTuple):
    """One way to ask a model for an answer."""

    path: str
    members: Mapping[str, object] | None
    """The JSON body without its `model`; None for an upload of audio."""

    def content(self, model: str) -> tuple[bytes, bytes]:
        """Return the media type and the body of a request to `model`."""
        if self.members is None:
            return b"multipart/form-data; boundary=" + _BOUNDARY, _upload(model)
        return b"application/json", to_json({"model": model, **self.members})


_FORMS: Final = {
    Task.GENERATE: (
        Form(
            "/v1/chat/completions", {"messages": [{"role": "user", "content": _TEXT}], "max_tokens": _TOKENS}
        ),
        Form("/v1/completions", {"prompt": _TEXT, "max_tokens": _TOKENS}),  # needs no chat template
    ),
    Task.EMBED: (Form("/v1/embeddings", {"input": _TEXT}),),
    Task.RERANK: (
        Form("/v1/rerank", {"query": _TEXT, "documents": [_TEXT]}),
        Form("/rerank", {"query": _TEXT, "texts": [_TEXT]}),  # Text Embeddings Inference
    ),
    Task.TRANSCRIBE: (Form("/v1/audio/transcriptions", None),),
}
_PROBE_PATHS: Final = {
    **{form.path.encode(): form.path for forms in _FORMS.values() for form in forms},
    **dict.fromkeys(
        (b"/chat/completions", b"/v1/messages", b"/v1/responses", b"/api/chat"), "/v1/chat/completions"
    ),
    b"/api/embed": "/v1/embeddings",  # not /embeddings, which llama-server also answers without pooling
}


def probe_path_of(target: bytes) -> str | None:
    """Return the path of the form that needs the same of an engine as a request to `target`, if any does."""
    return _PROBE_PATHS.get(target.partition(b"?")[0])


def forms_of(task: Task | None) -> list[Form]:
    """List the forms to try, in their order. For an unknown task, those are all."""
    tasks = list(_FORMS) if task is None else [task]
    return [form for each in tasks for form in _FORMS[each]]


def is_same_task(path: str, other: str) -> bool:
    """Tell whether the forms with these paths ask for the same kind of answer."""
    return any({path, other} <= {form.path for form in forms} for forms in _FORMS.values())


def effective_status(status: int, body: bytes, *, is_complete: bool) -> int:
    """Return the status that a response amounts to, since a 200 may be cut off or hold an error."""
    if not HTTPStatus.OK <= status < HTTPStatus.MULTIPLE_CHOICES:
        return status
    try:
        document = from_json(body)
    except ValueError:
        return status if is_complete else BROKEN
    match document:
        case {"error": {"code": int(code)}} if 400 <= code < 600:
            return code
        case {"error": error} if error:
            return HTTPStatus.BAD_REQUEST
    return status


def _upload(model: str) -> bytes:
    part = b"--" + _BOUNDARY + b"\r\nContent-Disposition: form-data; "
    lines = (
        part + b'name="model"\r\n',
        model.encode(),
        part + b'name="file"; filename="probe.wav"\r\nContent-Type: audio/wav\r\n',
        _silence(),
        b"--" + _BOUNDARY + b"--\r\n",
    )
    return b"\r\n".join(lines)


def _silence() -> bytes:
    """Make a WAV file of one second, with one channel of 16 bits."""
    samples = bytes(2 * _SAMPLE_RATE)
    layout = struct.pack("<4sIHHIIHH", b"fmt ", 16, 1, 1, _SAMPLE_RATE, 2 * _SAMPLE_RATE, 2, 16)
    chunks = b"WAVE" + layout + struct.pack("<4sI", b"data", len(samples)) + samples
    return struct.pack("<4sI", b"RIFF", len(chunks)) + chunks

"""What a key that is limited to some models may ask for (decision 0086).

Its request passes only if the gateway is certain which model the engine will use. So the routes are an allow
list, and a body that two programs could read differently is refused.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Sequence
from typing import Final

import msgspec
from noctaya_service.keys.key_file import ClientKey

from noctaya_gateway.bodies.members import BYTE_ORDER_MARK, FIELD_HEAD_LIMIT, FIELD_LIMIT, is_coded
from noctaya_gateway.bodies.outer_members import read_members
from noctaya_gateway.bodies.renamed_request import PLAIN_LIMIT, inflate
from noctaya_gateway.catalogue.model_names import ModelNames, other_spelling
from noctaya_gateway.client.request import Request
from noctaya_gateway.errors import BadRequest, LimitedKey

_OTHER_WEIGHTS: Final = re.compile(r"lora.*|adapter.*|models?|fallbacks", re.IGNORECASE)
"""Members that choose weights, at engines and providers. Ollama takes `Model` for `model`."""
_STORED: Final = ("previous_response_id", "conversation")
"""The gateway doesn't know which of a service's models has made a stored object."""

_UPLOAD_PATH: Final = re.compile(rb"(/v1)?/(audio/tra|images/(edits|variations)|videos)")
_FORM_TYPE: Final = re.compile(
    rb'multipart/form-data;(?: ?charset=[-\w]+;)? ?boundary=("?)(?P<boundary>[-\w\'()+./:=?]+)\1',
    re.IGNORECASE,
)
_OTHER_HEADERS: Final = rb"(?:\r\ncontent-(?:type|length|transfer-encoding):[^\r\n]*+)*"
_FIELD_HEAD: Final = re.compile(
    _OTHER_HEADERS
    + rb'\r\ncontent-disposition: ?form-data; ?name=("?)(?P<name>[-\w.\[\]]++)\1'
    + rb'(?P<file>; ?filename\*?=(?:"(?:[^"\\\r\n]|\\(?!"))*"|[^\s;"]++)){0,2}'
    + _OTHER_HEADERS
    + rb"\r\n\r\n",
    re.IGNORECASE,
)


def may_use(key: ClientKey | None, name: str, names: ModelNames) -> bool:
    """Tell whether a key may ask the service that has `names` for `name`."""
    if key is None or key.models is None:
        return True
    is_granted = name in key.models or other_spelling(name) in key.models
    return is_granted and names.declares(name)


def granted_names(key: ClientKey | None, names: ModelNames) -> tuple[str, ...] | None:
    """Return those of a limited key's names that a service has; None for any other key."""
    if key is None or key.models is None:
        return None
    return tuple(filter(names.declares, key.models))


def may_use_main(key: ClientKey | None, names: ModelNames) -> bool:
    """Tell whether a key may use a service's main model, under any name."""
    granted = granted_names(key, names)
    return granted is None or names.main in map(names.for_engine, granted)


def only_model(request: Request, parts: Sequence[bytes]) -> str:
    """Return the model that a whole body names; empty text if it names none.

    Raises:
        GatewayError: the body can't be read, or may lead to another model too.
    """
    data = b"".join(inflate(parts, PLAIN_LIMIT) if is_coded(request.headers) else parts)
    media = b"\n".join(value.strip() for name, value in request.headers if name.lower() == b"content-type")
    if not data:
        return ""
    if _UPLOAD_PATH.match(request.path) and b"form" in media.lower():
        return _model_in_form(b"".join(parts), media)  # engines don't inflate a form
    if b"multipart" in media.lower():
        raise LimitedKey("a form on this route")
    return _model_in_json(data)


def _model_in_json(data: bytes) -> str:
    try:
        members = read_members(data.removeprefix(BYTE_ORDER_MARK))
        model = msgspec.json.decode(members.pop("model", b'""'), type=str)
    except (ValueError, RecursionError, msgspec.MsgspecError):
        raise BadRequest("The body is not a valid JSON object whose `model` is a string.") from None
    _refuse_other_choices(name for name, value in members.items() if value != msgspec.Raw(b"null"))
    return model


def _model_in_form(data: bytes, media: bytes) -> str:
    unclear = BadRequest("The body is not a well-formed multipart form with one field `model`.")
    if (form := _FORM_TYPE.fullmatch(media)) is None:
        raise unclear
    pieces = data.split(b"--" + form["boundary"], FIELD_LIMIT + 1)
    if pieces[0] not in (b"", b"\r\n") or pieces[-1].rstrip() != b"--":
        raise unclear
    models = []
    for field in pieces[1:-1]:
        head = _FIELD_HEAD.match(field, 0, FIELD_HEAD_LIMIT)
        if head is None or not field.endswith(b"\r\n", head.end()):
            raise unclear
        if head["name"] == b"model" and not head["file"]:
            models.append(field[head.end() : -2].decode("utf-8", "replace"))
        else:
            _refuse_other_choices([head["name"].decode()])
    if len(models) > 1:
        raise unclear
    return "".join(models)


def _refuse_other_choices(members: Iterable[str]) -> None:
    for name in members:
        if name in _STORED or _OTHER_WEIGHTS.fullmatch(name):
            raise LimitedKey(f"the member `{name[:100]}`")

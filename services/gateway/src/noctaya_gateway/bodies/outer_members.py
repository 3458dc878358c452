"""Splits a whole JSON object into its members in one quick pass, without building their values."""

from __future__ import annotations

import json
from typing import Any

import msgspec

from noctaya_gateway.bodies.members import BYTE_ORDER_MARK, MEMBER_LIMIT, NO_OBJECT
from noctaya_gateway.bodies.renamed_request import PLAIN_LIMIT
from noctaya_gateway.errors import BadRequest


class _Name:
    """A type that the decoder doesn't know, so that it hands over each name, which can then be counted."""

    def __init__(self, text: str) -> None:
        self.text = text


def read_members(data: bytes) -> dict[str, msgspec.Raw]:
    """Return the members of an object. Of members with the same name the last one counts.

    Raises:
        BadRequest: it is no object, or has too many members.
        ValueError, RecursionError, msgspec.MsgspecError: it is not valid JSON.
    """
    count = 0

    def count_name(_: type, text: str) -> _Name:
        nonlocal count
        count += 1
        if count > MEMBER_LIMIT:
            raise BadRequest(f"The body has more than {MEMBER_LIMIT} members.")
        return _Name(text)

    try:
        members = msgspec.json.decode(data, type=dict[_Name, msgspec.Raw], dec_hook=count_name)
    except msgspec.ValidationError:
        raise BadRequest(NO_OBJECT) from None
    return {name.text: value for name, value in members.items()}


def read_object(data: bytes) -> dict[str, Any]:
    """Do as `read_members`, but take a byte order mark and half a character too. Raises only BadRequest."""
    data = data.removeprefix(BYTE_ORDER_MARK)
    try:
        try:
            return read_members(data)
        except msgspec.DecodeError:
            if len(data) > PLAIN_LIMIT:
                raise
        mended = json.dumps(json.loads(data), ensure_ascii=False)
        return read_members(mended.encode(errors="replace"))
    except (ValueError, RecursionError, msgspec.MsgspecError) as error:
        raise BadRequest(f"The body is not valid JSON: {error}.") from None

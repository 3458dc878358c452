"""Puts a variant's `defaults` and `overrides` into a request. Its messages are never decoded."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from functools import cached_property
from typing import Any, Final

import msgspec
from noctaya_api.messages.variant_parameters import Api, Edit, clients_choice, edits_for, parameter_problems
from noctaya_api.messages.variants import VariantEntry

from noctaya_gateway.bodies.outer_members import read_object
from noctaya_gateway.errors import BadRequest

Members = dict[str, Any]
"""A JSON object. The client's values stay `msgspec.Raw`, except for the objects that are edited."""

_APIS: Final = {
    **dict.fromkeys((b"/chat/completions", b"/chat/completions/batch"), Api.CHAT),
    **dict.fromkeys((b"/completions", b"/completion", b"/infill"), Api.COMPLETIONS),
    **dict.fromkeys((b"/api/chat", b"/api/generate"), Api.OLLAMA),
    b"/responses": Api.RESPONSES,
    b"/messages": Api.MESSAGES,
}
_NULL: Final = msgspec.Raw(b"null")
_LONGEST_DECODED: Final = 4096
_END_TOKEN_PLACES: Final = {
    **dict.fromkeys((b"/chat/completions", b"/chat/completions/batch"), "stop_token_ids"),
    **dict.fromkeys((b"/completions", b"/responses"), "stop_token_ids"),
    b"/inference/v1/generate": "sampling_params.stop_token_ids",
}
_SIZES: Final = frozenset(("max_tokens", "max_completion_tokens", "n", "tools"))


class Variant:
    """One entry of the table of a service."""

    def __init__(self, entry: VariantEntry) -> None:
        self.name = entry.name
        self.adapter = entry.adapter
        self._defaults = {key: value for key, value in entry.defaults.items() if key not in entry.overrides}
        self._overrides = entry.overrides
        self._edits: dict[tuple[Api, str], tuple[list[Edit], list[Edit]]] = {}

    @cached_property
    def problem(self) -> str:
        """What is wrong with its parameters; empty if nothing is."""
        return "; ".join(parameter_problems(self._defaults | self._overrides))

    @property
    def is_like_base(self) -> bool:
        """Whether it is only another name of its base."""
        return not (self.adapter or self._defaults or self._overrides)

    @cached_property
    def changes_size(self) -> bool:
        """Whether a request may need more of the context than the client's body says."""
        return not _SIZES.isdisjoint(self._defaults | self._overrides)

    def apply(self, members: Members, path: bytes, engine: str) -> None:
        """Edit the body of a request to `path`. Raises BadRequest."""
        if (api := _APIS.get(path.removeprefix(b"/v1"))) is None:
            return
        if (api, engine) not in self._edits:
            edits = edits_for(self._defaults, api, engine), edits_for(self._overrides, api, engine)
            self._edits[api, engine] = edits
        defaults, overrides = self._edits[api, engine]
        _put_all(members, [_unless_stated(members, edit, api, engine) for edit in defaults])
        for edit in overrides:
            for place in edit.rivals:
                holder, key = _find(members, place)
                holder.pop(key, None)
        _put_all(members, overrides)

    def end_tokens(self, folder: str) -> Sequence[int]:
        """Return the tokens at which this version of its adapter stops, and the base doesn't."""
        return self.adapter.end_tokens.get(folder, ()) if self.adapter else ()


def add_end_tokens(members: Members, path: bytes, tokens: Sequence[int]) -> None:
    """Have vLLM or SGLang stop at an adapter's end tokens as at the base's. Raises BadRequest."""
    if (place := _END_TOKEN_PLACES.get(path.removeprefix(b"/v1"))) is None:
        return
    holder, key = _find(members, place)
    own = _decoded(holder.get(key)) or []
    if isinstance(own, list) and _decoded(holder.get("ignore_eos")) is not True:
        put(members, place, [*own, *tokens])


def put(members: Members, place: str, value: object) -> None:
    """Set a member, as the last of its object: Ollama reads `Model` as `model`, and the last one counts."""
    holder, key = _find(members, place)
    holder.pop(key, None)
    holder[key] = value
    if holder is not members:
        put(members, place.partition(".")[0], holder)


def _put_all(members: Members, edits: list[Edit]) -> None:
    for edit in edits:
        for place, value in edit.values.items():
            put(members, place, value)


def _unless_stated(members: Members, default: Edit, api: Api, engine: str) -> Edit:
    """Return the default, or else the client's own choice in the spellings that the engine reads."""
    stated = {}
    for place in (*default.values, *default.rivals):
        holder, key = _find(members, place)
        if key in holder and holder[key] != _NULL:
            stated[place] = holder[key]
    if not stated:
        return default
    if engine == "remote" or not default.rivals:  # a provider may refuse a second spelling
        return Edit({})
    choice = clients_choice({place: _decoded(value) for place, value in stated.items()})
    values = (item for edit in edits_for(choice, api, engine) for item in edit.values.items())
    return Edit({place: value for place, value in values if place not in stated})


def _decoded(value: object) -> object:
    """Decode a client's value. One that is long or faulty stays as it is, for the engine to judge."""
    if isinstance(value, msgspec.Raw) and len(value) <= _LONGEST_DECODED:
        with suppress(ValueError, RecursionError, msgspec.MsgspecError):
            return msgspec.json.decode(value)
    return value


def _find(members: Members, place: str) -> tuple[Members, str]:
    """Return the object that a place is in, and its key there. A missing object is not added."""
    if "." not in place:
        return members, place
    outer, _, key = place.partition(".")
    holder = members.get(outer, _NULL)
    if holder == _NULL:
        return {}, key
    if isinstance(holder, msgspec.Raw):
        try:
            holder = members[outer] = read_object(bytes(holder))
        except BadRequest:
            raise BadRequest(f"`{outer}` must be a small JSON object.") from None
    return holder, key

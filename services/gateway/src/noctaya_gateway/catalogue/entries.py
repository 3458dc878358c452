"""What an engine has said about its models; the gateway keeps it while the engine sleeps."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field, replace
from functools import cached_property
from typing import Any, Final

from pydantic_core import to_json

from noctaya_gateway.catalogue.model_names import other_spelling
from noctaya_gateway.catalogue.patterns import LONGEST_NAME

MOST_LISTED_NAMES: Final = 1000

CONTEXT_MEMBERS: Final = ("max_model_len", "context_length", "context_window", "max_input_tokens")
"""The members in which clients look for the context length: vLLM's, OpenRouter's, Groq's and Anthropic's."""
_META_CONTEXT: Final = "n_ctx"
"""llama.cpp's, which is within the member `meta`."""

_OWN_MEMBERS: Final = ("id", "object", "created", "noctaya")
"""Written by the gateway. vLLM and llama.cpp give the time of the request as `created`."""
_NUM_CTX: Final = re.compile(r"^num_ctx +([0-9]{1,9})$", re.MULTILINE)

Members = Mapping[str, Any]


@dataclass(frozen=True)
class Entry:
    """One model of an engine."""

    members: Members = field(default_factory=dict)
    """Its entry in `/v1/models`, without the members that the gateway writes."""
    context: int | None = None
    """Tokens of a request and its answer."""
    tag: Members = field(default_factory=dict)
    """Its entry in Ollama's `/api/tags`."""
    loaded: Members = field(default_factory=dict)
    """Its entry in Ollama's `/api/ps`."""
    shown: str = ""
    """Ollama's answer to `/api/show`, as JSON."""

    @cached_property
    def text(self) -> str:
        """The members for `/v1/models` as JSON without braces, rendered once: a list has thousands."""
        members = {"owned_by": "noctaya", **self.members}
        if self.context is not None:
            members |= {name: self.context for name in CONTEXT_MEMBERS if members.get(name) is None}
            if isinstance(meta := members.get("meta") or {}, dict):
                members["meta"] = {_META_CONTEXT: self.context} | meta
        return json_text(members)[1:-1]

    def without_settings(self) -> Entry:
        """Leave out what may differ after a start with other settings: the context, and Ollama's details."""
        return Entry(_without_context(self.members), tag=self.tag)


NO_ENTRY: Final = Entry()


@dataclass(frozen=True)
class Catalogue:
    """The models of one engine."""

    entries: Mapping[str, Entry] = field(default_factory=dict)
    """By name, base models first."""
    beside_data: Members = field(default_factory=dict)
    """Further members of the list itself, such as llama.cpp's `models`."""
    ollama_version: str = ""
    """Empty for other engines."""

    @property
    def may_be_ollama(self) -> bool:
        """Whether every name has a tag, as in Ollama's list."""
        return all(":" in name for name in self.entries)

    @cached_property
    def engine(self) -> str:
        """The program that the list names as the owner of its models, such as `vllm`; else empty."""
        owners = {str(entry.members.get("owned_by", "")) for entry in self.entries.values()}
        if self.ollama_version or ("library" in owners and self.may_be_ollama):
            return "ollama"
        return owners.pop() if len(owners) == 1 else ""

    @property
    def only_base_model(self) -> str:
        """The first name, if all but those of adapters are for the same weights; else empty."""
        bases = {
            name: _without_context(entry.members)
            for name, entry in self.entries.items()
            if not entry.members.get("parent")
        }
        weights = {str(members.get("root") or members.get("meta") or name) for name, members in bases.items()}
        return next(iter(bases)) if len(weights) == 1 else ""

    @cached_property
    def has_several_models(self) -> bool:
        """Whether the names stand for different models. Ollama's copies of one have the same details."""
        details = [entry.tag.get("details") for entry in self.entries.values()]
        kinds = {
            str([each.get("family"), each.get("parameter_size")]) if isinstance(each, dict) else position
            for position, each in enumerate(details)
        }
        return len(kinds) > 1 and not self.only_base_model

    def get(self, name: str) -> Entry | None:
        """The entry of a name in either of its spellings."""
        return self.entries.get(name) or self.entries.get(other_spelling(name))


def json_text(value: object) -> str:
    """Compact JSON, with null for a number that is too large for a float."""
    return to_json(value, inf_nan_mode="null").decode()


def parse_list(document: Members, former: Catalogue | None) -> Catalogue:
    """The catalogue for an answer to `GET /v1/models`, with what `former` has from other routes.

    Raises:
        ValueError: it is no list of models, or too long.
    """
    if not isinstance(document.get("data", ""), list | None):  # Ollama writes null for an empty list
        raise ValueError("/v1/models: `data` is no list")  # noqa: TRY004
    former = former or Catalogue()
    models = dict(_named(document, "data", "id"))
    entries: dict[str, Entry] = {}
    for name, model in sorted(models.items(), key=lambda item: bool(item[1].get("parent"))):
        members = {key: value for key, value in model.items() if key not in _OWN_MEMBERS}
        entry = former.entries.get(name, NO_ENTRY)
        if "permission" in members and "permission" in entry.members:  # vLLM makes up a new id each time
            members["permission"] = entry.members["permission"]
        context = _context(model) or _context(models.get(str(model.get("parent")), {}))
        context = context or (entry.context if former.ollama_version else None)
        entries[name] = replace(entry, members=members, context=context)
        aliases = model.get("aliases")  # llama.cpp
        for alias in filter(_is_name, aliases if isinstance(aliases, list) else ()):
            entries.setdefault(alias, entries[name])
        if len(entries) > MOST_LISTED_NAMES:
            raise ValueError(f"/v1/models: more than {MOST_LISTED_NAMES} names")
    beside_data = {key: value for key, value in document.items() if key not in ("object", "data")}
    return Catalogue(entries, beside_data, former.ollama_version)


def with_ollama_lists(catalogue: Catalogue, *, version: str, tags: Members, loaded: Members) -> Catalogue:
    """The catalogue with Ollama's answers to `/api/version`, `/api/tags` and `/api/ps`."""
    tag_of, loaded_of = dict(_named(tags, "models", "name")), dict(_named(loaded, "models", "name"))
    entries = {}
    for name, former in catalogue.entries.items():
        tag, running = tag_of.get(name, {}), loaded_of.get(name, {})
        entry = former if tag.get("digest") == former.tag.get("digest") else Entry(former.members)
        entries[name] = replace(entry, tag=tag, loaded=running, context=_context(running) or entry.context)
    return replace(catalogue, entries=entries, ollama_version=version)


def with_ollama_details(catalogue: Catalogue, name: str, shown: Members) -> Catalogue:
    """The catalogue with Ollama's answer to `/api/show` for the model `name`."""
    entry = catalogue.entries[name]
    # The `context_length` in `model_info` is that of the training; Ollama often runs with far less.
    stated = _NUM_CTX.search(str(shown.get("parameters")))
    entry = replace(
        entry, shown=json_text(shown), context=entry.context or (stated and int(stated[1])) or None
    )
    return replace(catalogue, entries={**catalogue.entries, name: entry})


def _named(document: Members, member: str, key: str) -> Iterator[tuple[str, Members]]:
    """The objects in a list that have a usable name, with that name."""
    items = document.get(member)
    for item in items if isinstance(items, list) else ():
        if isinstance(item, dict) and _is_name(item.get(key)):
            yield item[key], item


def _is_name(value: object) -> bool:
    return isinstance(value, str) and 0 < len(value) <= LONGEST_NAME and value.isprintable()


def _without_context(model: Members) -> Members:
    members = {key: value for key, value in model.items() if key not in CONTEXT_MEMBERS}
    if isinstance(meta := members.get("meta"), dict):
        members["meta"] = {key: value for key, value in meta.items() if key != _META_CONTEXT}
    return members


def _context(model: Members) -> int | None:
    meta = model.get("meta")
    stated = (*map(model.get, CONTEXT_MEMBERS), meta.get(_META_CONTEXT) if isinstance(meta, dict) else None)
    return next((value for value in stated if type(value) is int and value > 0), None)

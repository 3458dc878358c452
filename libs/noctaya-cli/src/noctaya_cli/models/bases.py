"""Which model an adapter was trained on. Pure."""

import re
from collections.abc import Mapping
from contextlib import suppress
from pathlib import PurePath
from typing import Final

from noctaya_api.model_source import ModelSourceError, parse_model_source
from noctaya_service.weights.adapter_files import Adapter

_SNAPSHOT: Final = re.compile(r"/models--([^/]+?)--([^/]+)/snapshots/")
_REPOSITORY: Final = re.compile(r"\w[\w.-]*/\w[\w.-]*")
_PACKAGING: Final = re.compile(r"([-.](gguf|unsloth|bnb|[48]bit|awq|gptq|int[48]|fp8|b?f16|f32|i?q\d\w*))+$")
"""The ends of names by which copies of one model differ."""
_BITSANDBYTES: Final = re.compile(r"(-unsloth)?-bnb-[48]bit$", re.IGNORECASE)


def base_repository(adapter: Adapter) -> str:
    """Return the base as ORG/NAME, also from a path in the trainer's hub cache; empty for another path."""
    if cached := _SNAPSHOT.search(adapter.base):
        return "/".join(cached.groups())
    return adapter.base if _REPOSITORY.fullmatch(adapter.base) else ""


def base_text(adapter: Adapter) -> str:
    """Name the model that an adapter needs, for a message."""
    if not adapter.base:
        return "a GGUF model that it doesn't name" if adapter.is_gguf else "a model that it doesn't name"
    name = (base_repository(adapter) or adapter.base)[:200]
    return f"a GGUF of {name}" if adapter.is_gguf else name


def not_a_model(adapter: Adapter) -> str:
    """Say what to do with an adapter that was given as a model's source."""
    return (
        f"this is no model, but a LoRA adapter for {base_text(adapter)}; in a models file, put it under "
        "that model's `variants`, as `noctaya add ADAPTER --base MODEL` does"
    )


def likely_bases(adapter: Adapter, sources: Mapping[str, str]) -> list[str]:
    """Find the models that are an adapter's base, or else copies of it. `sources` are by name."""
    if not adapter.base:
        return []
    places = {name: _place(source) for name, source in sources.items()}
    wanted = (base_repository(adapter) or adapter.base).rstrip("/").lower()
    same = [name for name, place in places.items() if place == wanted]
    copies = [name for name, place in places.items() if _model_name(place) == _model_name(wanted)]
    fitting = [name for name in copies if names_gguf(sources[name]) == adapter.is_gguf]
    return [name for name in same if name in fitting] or fitting or same


def base_doubt(adapter: Adapter, source: str) -> str:
    """Say that a model may not be an adapter's base; empty if their names agree, or the adapter has none."""
    named = _model_name((base_repository(adapter) or adapter.base).lower())
    cached = _SNAPSHOT.search(source)
    given = _model_name(cached[2].lower() if cached else _place(source))
    if not named or _spelling(named) == _spelling(given):
        return ""
    return (
        f"it is an adapter for {base_text(adapter)}; if {source} is another model of the same shape, such as "
        "its base or instruct version, the answers will be poor"
    )


def without_bitsandbytes(source: str) -> str:
    """Name the original of a copy in bitsandbytes, by Unsloth's convention. Any other source stays."""
    return _BITSANDBYTES.sub("", source)


def names_gguf(source: str) -> bool:
    """Tell by its spelling whether a source has a GGUF file."""
    with suppress(ModelSourceError):
        if parse_model_source(source).is_hub and ":" in PurePath(source).name:  # a quantisation
            return True
    return "gguf" in PurePath(source).name.lower()


def _place(source: str) -> str:
    with suppress(ModelSourceError):
        if (parsed := parse_model_source(source)).is_hub:
            return parsed.repository.lower()
    return source.rstrip("/").lower()


def _model_name(place: str) -> str:
    return _PACKAGING.sub("", PurePath(place).name[:200])


def _spelling(name: str) -> str:
    """Drop what differs between uploads: punctuation, and the maker's name before Llama."""
    return re.sub(r"^meta|[\W_]", "", name)

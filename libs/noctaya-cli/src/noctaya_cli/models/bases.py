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

"""The valid part of a section of a manifest that is refused as a whole."""

from collections.abc import Mapping
from contextlib import suppress
from typing import Any, TypeVar

from pydantic import BaseModel, ValidationError

M = TypeVar("M", bound=BaseModel)


def readable(model: type[M], given: Mapping[str, Any]) -> M:
    """Make the model from those fields that are valid; the others have their defaults."""
    with suppress(ValidationError):
        return model.model_validate(given)
    kept: dict[str, Any] = {}
    # In this order `max` comes before `min`, and `authentication` before `public`.
    for name in sorted(given, key=str):
        with suppress(ValidationError):
            model.model_validate(kept | {name: given[name]})
            kept[name] = given[name]
    return model.model_validate(kept)


def mapping(value: object) -> Mapping[str, Any]:
    """Return a value that is a mapping, and an empty mapping for any other."""
    return value if isinstance(value, Mapping) else {}

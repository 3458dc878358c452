"""The lists of models in a key's line, as people type them."""

import re
from dataclasses import dataclass
from typing import Final

MODEL: Final = re.compile(r"[\w/.@][-\w/.@:+~]*")
"""The whole name of a model or variant."""

_QUOTES: Final = "\"'\N{LEFT DOUBLE QUOTATION MARK}\N{RIGHT DOUBLE QUOTATION MARK}"
_ITEM: Final = rf"(?: [{_QUOTES}] [^{_QUOTES}]* [{_QUOTES}] | \[ [^][]* \] | [^\s,;={_QUOTES}]+ ) (?![^\s,;])"
_LIST: Final = re.compile(
    rf"(?<!\S) models= \s? ( (?:{_ITEM})? (?: \s? [,;] \s? (?:{_ITEM})? )* )", re.VERBOSE | re.IGNORECASE
)
"""Goes on over a blank only beside a separator, so that a remark after the list opens no model."""


@dataclass(frozen=True)
class TypedModels:
    """The words of a line, split into what its lists hold and the rest."""

    items: tuple[str, ...]
    other_words: list[bytes]

    @property
    def names(self) -> tuple[str, ...]:
        """The items that are whole names, and no patterns."""
        return tuple(filter(MODEL.fullmatch, self.items))


def typed_models(words: list[bytes]) -> TypedModels:
    """Read each `models=`, in any letter case, and with blanks, quotes or brackets around the names."""
    text = b" ".join(words).decode("utf-8", "replace")
    parts = re.split("[,;]", ",".join(_LIST.findall(text)))
    items = filter(None, (part.strip(f" []{_QUOTES}") for part in parts))
    return TypedModels(tuple(dict.fromkeys(items)), _LIST.sub(" ", text).encode().split())

"""The lists of models in a key's line, as people type them."""

import re
from dataclasses import dataclass
from typing import Final

MODEL: Final = re.compile(r"[\w/.@][-\w/.@:+~]*")
"""The whole name of a model or variant."""

_QUOTES: Final = "\"'\N{LEFT DOUBLE QUOTATION MARK}\N{RIGHT DOUBLE QUOTATION MARK}"
_BRACKETS: Final = r"\[\]{}()<>"
"""No item holds these, since the commas of a pattern such as `q-{a,b,c}` separate no names."""
_WORD: Final = rf"[^{_BRACKETS}\s,;={_QUOTES}]+"
_QUOTED: Final = rf"[{_QUOTES}] [^{_BRACKETS}{_QUOTES}]* [{_QUOTES}]"
_ITEM: Final = rf"(?: (?: {_QUOTED} | \[ [^{_BRACKETS}]* \] | {_WORD} ) (?![^\s,;]) )"
_SEPARATOR: Final = r"\s?,\s? | ; | \s models="
"""A semicolon beside a blank may begin a remark, and a remark must open no model."""
_FLAGS: Final = re.VERBOSE | re.IGNORECASE
_LIST: Final = re.compile(rf"(?<!\S) models= \s? ( {_ITEM}? (?: (?:{_SEPARATOR}) {_ITEM}? )* )", _FLAGS)
_LIST_BEFORE_REMARK: Final = re.compile(rf"(?<!\S) models= ( {_ITEM}? (?: , {_ITEM}? )* )", _FLAGS)
"""Ends at the first blank, where the remark may begin: `models=a, b is forbidden`."""
_ATTRIBUTE_OR_END: Final = re.compile(r"\s?([-\w.]+=|$)")


@dataclass(frozen=True)
class TypedModels:
    """The words of a line, split into what its list holds and the rest."""

    items: tuple[str, ...]
    other_words: list[bytes]

    @property
    def names(self) -> tuple[str, ...]:
        """The items that are whole names, and no patterns."""
        return tuple(filter(MODEL.fullmatch, self.items))


def typed_models(words: list[bytes]) -> TypedModels:
    """Read the first `models=`, in any letter case, and with blanks, quotes or brackets around the names."""
    text = b" ".join(words).decode("utf-8", "replace")
    found = _LIST.search(text)
    if found and not _ATTRIBUTE_OR_END.match(text, found.end()):
        found = _LIST_BEFORE_REMARK.search(text)
    parts = re.split(_SEPARATOR, found[1], flags=_FLAGS) if found else []
    items = filter(None, (part.strip(f" []{_QUOTES}") for part in parts))
    return TypedModels(tuple(dict.fromkeys(items)), _LIST.sub(" ", text, count=1).encode().split())

"""What a gateway with many services says to a client that names a model which is not there.

All functions take the services that the caller's key may use, and tell of no other.
"""

from __future__ import annotations

import difflib
import heapq
from collections.abc import Collection, Iterable, Iterator
from itertools import islice
from typing import Final

from noctaya_gateway.errors import LISTED_NAMES, UnknownModel
from noctaya_gateway.routing.names import ListedService

_LONGEST_QUOTED: Final = 200
_COMPARED: Final = 16
_ALIKE: Final = 0.6
"""How alike two names are, from 0 to 1, for one to be taken for the other."""


def unknown_model(
    asked: str, services: Collection[ListedService], *, choices: str = "", keyed: bool = False
) -> UnknownModel:
    """The refusal of a request for a model that is not there, or not for this key. `choices` replaces what
    `there_are` says of the services. `keyed`: the gateway has services with keys, whether or not this
    model is one of them."""
    close = closest_name(asked, (name for service in services for name in service.names))
    guess = f" Did you mean {close!r}?" if close else ""
    hint = " The model may also need another API key." if keyed else ""
    choices = choices or there_are(services)
    return UnknownModel(f"The model {_cut(asked)!r} does not exist.{guess} {choices}{hint}")


def closest_name(asked: str, names: Iterable[str]) -> str | None:
    """The name that `asked` was most likely meant to be; None when none is like it.

    Comparing with each of some thousand names would take a tenth of a second. Two names that differ in one or
    two places have a third in common, so that only a few are compared that have one.
    """
    wanted = asked[:_LONGEST_QUOTED].casefold()
    size = max(1, -(-len(wanted) // 3))
    first, second, third = wanted[:size], wanted[size : 2 * size] or "\n", wanted[2 * size :] or "\n"
    scored = []
    for name in names:
        plain = name.casefold()
        if common := (first in plain) + (second in plain) + (third in plain):
            scored.append((common, -abs(len(plain) - len(wanted)), name))
    matcher = difflib.SequenceMatcher(b=wanted, autojunk=False)
    best, closest = 0.0, None
    for _, _, name in heapq.nlargest(_COMPARED, scored):
        plain = name.casefold()
        matcher.set_seq1(plain)
        alike = 1.0 if len(wanted) > 2 and wanted in plain else matcher.ratio()
        if alike > best:
            best, closest = alike, name
    return closest if best >= _ALIKE else None


def there_are(services: Collection[ListedService]) -> str:
    """A sentence that names the first models of the services."""
    shown = list(islice(_ids(services), LISTED_NAMES))
    if not shown:
        return "There is no model that this request may use."
    more = sum(len(service.ids) for service in services) - len(shown)
    rest = f" and {more} more, which GET /v1/models lists" if more else ""
    return f"Available models: {', '.join(map(_cut, shown))}{rest}."


def _ids(services: Iterable[ListedService]) -> Iterator[str]:
    return (model_id for service in services for model_id in service.ids)


def _cut(text: str) -> str:
    return text if len(text) <= _LONGEST_QUOTED else f"{text[:_LONGEST_QUOTED]}…"

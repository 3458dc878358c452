"""The labels of `nodeSelector` and `--node-selector`, and the taints of `--toleration`."""

import re
from collections.abc import Iterator, Mapping
from typing import Final

from noctaya_api.names import MAX_LISTED_LABELS, MAX_LISTED_VALUES

LABEL_WORD: Final = r"[A-Za-z0-9](?:[\w.-]{0,61}[A-Za-z0-9])?"
LABEL_KEY: Final = rf"(?:[a-z0-9](?:[a-z0-9.-]{{0,251}}[a-z0-9])?/)?{LABEL_WORD}"
_LABEL: Final = re.compile(rf"({LABEL_KEY})=({LABEL_WORD}|)", re.ASCII)
_TAINT: Final = re.compile(
    rf"(?P<key>{LABEL_KEY})"
    rf"(?:=(?P<value>{LABEL_WORD})?)?(?::(?P<effect>NoSchedule|PreferNoSchedule|NoExecute))?",
    re.ASCII,
)
_LIST: Final = re.compile(r"(\S+)\s+in\s*\(([^()]*)\)")
_LIST_OR_COMMA: Final = re.compile(r"\([^()]*\)|,")
_MAX_LABELS: Final = 64
Selector = Mapping[str, str | list[str]]
"""The labels of nodes, each with its value or with a list of the values that it may have."""


def labels_of(value: object, *, example: str = "karpenter.sh/nodepool=gpu") -> dict[str, str]:
    """Read a mapping, KEY=VALUE pairs between commas, or a list of these. Raises ValueError."""
    pairs: list[str] = []
    for item in value if isinstance(value, list) else [value]:
        if isinstance(item, dict):
            # YAML reads {pool=gpu} as a key without a value.
            pairs += [
                key if each is None and "=" in str(key) else f"{key}={'' if each is None else each}"
                for key, each in item.items()
            ]
        elif item:
            pairs += [pair.strip() for pair in str(item).split(",")]
    labels: dict[str, str] = {}
    for pair in pairs:
        if (found := _LABEL.fullmatch(pair)) is None:
            raise ValueError(f"{pair[:80]!r} is not a label such as {example}")
        if labels.setdefault(found[1], found[2]) != found[2]:
            raise ValueError(f"{found[1]} has two values, and a label takes only one")
    return labels


def parse_selector(value: object) -> Selector:
    """Read labels as `labels_of` does, and also lists of values and `KEY in (A,B)`. Raises ValueError."""
    selector: dict[str, str | list[str]] = {}
    for key, wanted in _requirements(value):
        if selector.setdefault(key, wanted) != wanted:
            raise ValueError(f"{key} has two values; to allow either, write '{key} in (A,B)'")
        if len(selector) > _MAX_LABELS:
            raise ValueError(f"expected at most {_MAX_LABELS} labels")
    if len(lists_in(selector)) > MAX_LISTED_LABELS:
        raise ValueError(f"at most {MAX_LISTED_LABELS} labels can have a list")
    return selector


def _requirements(value: object) -> Iterator[tuple[str, str | list[str]]]:
    for item in value if isinstance(value, list) else [value]:
        if isinstance(item, dict):
            for key, each in item.items():
                if isinstance(each, list):
                    yield str(key), _checked_list(str(key), each)
                else:
                    yield from labels_of({key: each}).items()
        elif item:
            yield from map(_requirement, _parts(str(item)))


def _parts(text: str) -> Iterator[str]:
    """Split at the commas outside of lists."""
    start = 0
    for found in _LIST_OR_COMMA.finditer(text):
        if found[0] == ",":
            yield text[start : found.start()]
            start = found.end()
    yield text[start:]


def _requirement(text: str) -> tuple[str, str | list[str]]:
    if found := _LABEL.fullmatch(text.strip()):
        return found[1], found[2]
    if found := _LIST.fullmatch(text.strip()):
        values = found[2].split(",") if found[2].strip() else []
        return found[1], _checked_list(found[1], [each.strip() for each in values])
    raise ValueError(
        f"{text.strip()[:80]!r} is not a label such as karpenter.sh/nodepool=gpu, "
        "or a list such as 'karpenter.sh/nodepool in (l4,a10g)'"
    )


def _checked_list(key: str, values: list[object]) -> str | list[str]:
    """Sort a label's values, so that their order restarts nothing. A list of one is just that value."""
    if not re.fullmatch(LABEL_KEY, key, re.ASCII):
        raise ValueError(f"{key[:80]!r} is not the key of a label, such as karpenter.sh/nodepool")
    if not values:
        raise ValueError(f"the list of {key} is empty, so no node would match")
    if len(values) > MAX_LISTED_VALUES:
        raise ValueError(f"the list of {key} can have at most {MAX_LISTED_VALUES} values")
    texts = sorted({"" if each is None else str(each) for each in values})
    for text in texts:
        if not re.fullmatch(LABEL_WORD, text, re.ASCII):
            raise ValueError(f"{text[:80]!r} in the list of {key} is not a label's value, such as g6.xlarge")
    return texts if len(texts) > 1 else texts[0]


def lists_in(selector: Selector) -> dict[str, list[str]]:
    """Pick the labels that have a list of values."""
    return {key: wanted for key, wanted in selector.items() if isinstance(wanted, list)}


def values_of(wanted: str | list[str]) -> list[str]:
    """List the values that a selector allows for one label."""
    return wanted if isinstance(wanted, list) else [wanted]


def first_labels(selector: Selector) -> dict[str, str]:
    """Make the labels of one node that a selector allows, from the first value of each list."""
    return {key: values_of(wanted)[0] for key, wanted in selector.items()}


def selector_text(selector: Selector) -> str:
    """Write labels as `--node-selector` takes them."""
    return ",".join(
        f"{key} in ({','.join(wanted)})" if isinstance(wanted, list) else f"{key}={wanted}"
        for key, wanted in sorted(selector.items())
    )


def merged_labels(*texts: str) -> dict[str, str]:
    """Read several lists of labels, of which a later one wins."""
    return {key: value for text in texts for key, value in labels_of(text).items()}


def parse_toleration(taint: str) -> dict[str, str]:
    """Make the toleration for `KEY[=VALUE][:EFFECT]`. Raises ValueError."""
    if (found := _TAINT.fullmatch(taint)) is None:
        raise ValueError(f"{taint[:80]!r} is not a taint such as team=ml or team=ml:NoSchedule")
    given = {name: value for name, value in found.groupdict().items() if value}
    return given | {"operator": "Equal" if "value" in given else "Exists"}

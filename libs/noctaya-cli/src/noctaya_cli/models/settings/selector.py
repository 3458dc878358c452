"""The labels of `nodeSelector` and `--node-selector`, and the taints of `--toleration`."""

import re
from collections.abc import Mapping
from typing import Final

LABEL_WORD: Final = r"[A-Za-z0-9](?:[\w.-]{0,61}[A-Za-z0-9])?"
LABEL_KEY: Final = rf"(?:[a-z0-9](?:[a-z0-9.-]{{0,251}}[a-z0-9])?/)?{LABEL_WORD}"
_LABEL: Final = re.compile(rf"({LABEL_KEY})=({LABEL_WORD}|)", re.ASCII)
_TAINT: Final = re.compile(
    rf"(?P<key>{LABEL_KEY})"
    rf"(?:=(?P<value>{LABEL_WORD})?)?(?::(?P<effect>NoSchedule|PreferNoSchedule|NoExecute))?",
    re.ASCII,
)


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


def selector_text(labels: Mapping[str, str]) -> str:
    """Write labels as `--node-selector` takes them."""
    return ",".join(f"{key}={value}" for key, value in sorted(labels.items()))


def merged_labels(*texts: str) -> dict[str, str]:
    """Read several lists of labels, of which a later one wins."""
    return {key: value for text in texts for key, value in labels_of(text).items()}


def parse_toleration(taint: str) -> dict[str, str]:
    """Make the toleration for `KEY[=VALUE][:EFFECT]`. Raises ValueError."""
    if (found := _TAINT.fullmatch(taint)) is None:
        raise ValueError(f"{taint!r} is not a taint such as team=ml or team=ml:NoSchedule")
    given = {name: value for name, value in found.groupdict().items() if value}
    return given | {"operator": "Equal" if "value" in given else "Exists"}

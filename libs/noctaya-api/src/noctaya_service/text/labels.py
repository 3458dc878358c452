"""The names that a model's service may have, given the model's own name. Pure."""

import hashlib
import re
import unicodedata
from collections.abc import Iterable, Iterator
from typing import Final

MAX_NAME_LENGTH: Final = 48
"""Leaves room for the suffixes of a service's objects within the 63 characters of a DNS label."""
NOT_LATIN: Final = re.compile("[^\0-\u036f\u1e00-\u1eff\u2000-\u206f]")
"""Anything but Latin letters, their accents, and punctuation."""
_DIGEST_LENGTH: Final = 8


def distinct_label(name: str) -> str:
    """Return a DNS label that only spellings of this name have: `Llama3.2:3b` gives `llama3-2-3b`.

    If the label can't hold the name, which is too long or in another script, it ends with the name's digest.
    """
    words = re.findall("[a-z0-9]+", name.lower())
    if words and len(whole_label(words)) <= MAX_NAME_LENGTH and not NOT_LATIN.search(name):
        return whole_label(words)
    digest = hashlib.sha256(unicodedata.normalize("NFC", name).encode(errors="replace")).hexdigest()
    return (
        f"{whole_label(words)[: MAX_NAME_LENGTH - _DIGEST_LENGTH - 1].rstrip('-')}-{digest[:_DIGEST_LENGTH]}"
    )


def short_label(name: str) -> str:
    """Return a DNS label of a name's Latin letters and digits. Different names may share it."""
    return whole_label(re.findall("[a-z0-9]+", name.lower()))[:MAX_NAME_LENGTH].rstrip("-")


def spellings(label: str, names: Iterable[str]) -> Iterator[str]:
    """Yield those of `names` from which `label` may have been made: `qwen3:4b` for `qwen3-4b`."""
    return (name for name in names if name != label and label in (short_label(name), distinct_label(name)))


def whole_label(words: list[str]) -> str:
    """Join words with hyphens, so that the result begins with a letter."""
    label = "-".join(words)
    return label if label[:1].isalpha() else f"model-{label}"

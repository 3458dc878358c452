"""The name of the service for a model that was given without a manifest. Pure."""

import re
import unicodedata
from collections import Counter
from collections.abc import Collection, Container, Iterable
from itertools import count
from typing import Final

from noctaya_service.text.labels import NOT_LATIN, distinct_label, short_label, whole_label

_SHARD: Final = re.compile(r"-\d{5}-of-\d{5}$")
_GENERIC_FILES: Final = re.compile(r"(ggml-)?model([-._].*)?|weights|(i?q\d|b?f\d\d).*")


def services_of(names: Collection[str]) -> dict[str, str]:
    """Return the service for each name in a models file: its short label, unless another name shares that.

    Usage and clusters store the short label, so a name gets a digest only when it needs one.
    """
    short = {name: short_label(name) for name in names}
    sharers = Counter(short.values())
    return {name: label if sharers[label] == 1 else distinct_label(name) for name, label in short.items()}


def services_meant(targets: Iterable[str], names: Collection[str]) -> dict[str, str]:
    """Return the service for each target of an alias in a models file whose entries have these names.

    A target is an entry's name, a service, or the name of a file in a folder, which has its short label.
    """
    services = {distinct_label(name): service for name, service in services_of(names).items()}
    taken, meant = set(services.values()), dict[str, str]()
    for target in targets:
        label, short = distinct_label(target), short_label(target)
        meant[target] = services.get(label, label if short in taken else short)
    return meant


def name_meant(text: str, names: Collection[str]) -> str:
    """Find the name that is closest to `text`, apart from letter case and `:latest`; else empty."""
    wanted = text.lower().removesuffix(":latest")
    alike = (each for each in names if each.lower().removesuffix(":latest") == wanted)
    return min(alike, key=lambda each: (each != text, each.lower() != text.lower()), default="")


def service_name(uri_or_path: str) -> str:
    """A DNS label for a model: `hf://Qwen/Qwen3-8B` gives `qwen3-8b`.

    A quantisation stays in the name (`qwen3-8b-q4-k-m`); the organisation, revision and format don't.
    """
    stem = "".join(each for each in _stem(uri_or_path) if not unicodedata.combining(each))
    words = re.findall("[a-z0-9]+", stem)
    return short_label("-".join(word for word in words if word != "gguf"))


def full_name(uri_or_path: str) -> str:
    """Return a model's name for a models file: like `service_name`, but uncut and in any script."""
    # Only Latin letters lose their accents: in other scripts, such marks tell words apart.
    stem = unicodedata.normalize("NFC", re.sub("(?<=[a-z])[\u0300-\u036f]+", "", _stem(uri_or_path)))
    letters = "".join(each if unicodedata.category(each)[0] in "LMN" else " " for each in stem)
    words = [word for word in letters.split() if word != "gguf"]
    return "-".join(words) if NOT_LATIN.search(letters) else whole_label(words).rstrip("-")


def _stem(uri_or_path: str) -> str:
    """Return the part of a source that names the model, in lower case and with its accents apart."""
    scheme, separator, location = uri_or_path.lower().rpartition("://")
    if separator:
        location = re.sub(r"@[^:]*?(?=:|/[^/]*\.gguf$|$)", "", location, count=1)
    if scheme == "oci":
        location = re.sub(r":[^/]*$", "", location)
    *folders, last = [part for part in location.split("/") if part not in {"", ".", ".."}] or [""]
    stem = _SHARD.sub("", last.removesuffix(".gguf"))
    if separator and folders and _GENERIC_FILES.fullmatch(stem) and last.endswith(".gguf"):
        stem = folders[-1] if stem in {"model", "weights"} else f"{folders[-1]}-{stem}"
    return unicodedata.normalize("NFKD", stem).lower()


def unique_name(name: str, taken: Container[str]) -> str:
    """`name`, or the first of `name-2`, `name-3`, ... that is not taken."""
    numbered = (f"{name}-{number}" if number > 1 else name for number in count(1))
    return next(candidate for candidate in numbered if candidate not in taken)

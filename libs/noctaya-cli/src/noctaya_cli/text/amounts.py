"""Durations, sizes and counts as people type them. Pure."""

import re
from decimal import Decimal
from typing import Final

from noctaya_api.duration import format_duration, parse_duration
from noctaya_api.quantity import parse_quantity

YEAR: Final = 8760 * 3600.0
"""The longest idle time of a model, in seconds."""
MAX_CONCURRENCY: Final = 1024
"""The most requests at once that a model may be given. A deployed model's queue holds no more."""
MAX_REPLICAS: Final = 100
"""The most replicas that a model without a manifest may be given."""
_SECONDS: Final = {
    word: seconds
    for words, seconds in (
        ("s sec secs second seconds", 1),
        ("m min mins minute minutes", 60),
        ("h hr hrs hour hours", 3600),
        ("d day days", 24 * 3600),
        ("w week weeks", 7 * 24 * 3600),
    )
    for word in words.split()
}
_TERM: Final = re.compile(r"([0-9]{1,9}(?:\.[0-9]{1,9})?)([a-z]++)")
_TERMS: Final = re.compile(f"(?:{_TERM.pattern}){{1,9}}")
_SIZE: Final = re.compile(r"([0-9.]+)([mgt])(i?)b?")
_THOUSANDS: Final = re.compile(r"[1-9][0-9]{0,2}(?:[,.'][0-9]{3})+")


def seconds_of(text: str) -> float:
    """Read a duration such as `1h30m`, `30 min` or `2 days`. Raises ValueError."""
    packed = _packed(text).lower()
    terms = _TERM.findall(packed) if _TERMS.fullmatch(packed) else []
    if terms and all(unit in _SECONDS for _, unit in terms):
        return float(sum(Decimal(number) * _SECONDS[unit] for number, unit in terms))
    return parse_duration(packed)


def idle_seconds_of(text: str) -> float:
    """Read the idle time of a model, which may also be `never`. Raises ValueError."""
    return YEAR if text.lower() in {"never", "forever", "off", "false", "no"} else seconds_of(text)


def duration_text(seconds: float | None) -> str:
    """Write a duration without its trailing zeros, such as 1h; empty for None."""
    return "" if seconds is None else re.sub(r"(?<=[hm])(0m)?0s$", "", format_duration(seconds))


def bytes_of(text: str) -> int:
    """Read a size such as `6Gi`, `6 GiB` or `8gb`. A unit without an i is decimal. Raises ValueError."""
    if found := _SIZE.fullmatch(_packed(text).lower()):
        return int(parse_quantity(found[1] + found[2].upper() + found[3]))
    return int(parse_quantity(_packed(text).removesuffix("B")))


def tokens_of(text: str) -> int:
    """Read a number of tokens such as `32768`, `32,768` or `32k`. Raises ValueError."""
    packed = _packed(text).lower().replace("_", "").removesuffix("tokens")
    digits = re.sub("[^0-9]", "", packed) if _THOUSANDS.fullmatch(packed) else packed
    if found := re.fullmatch(r"([1-9][0-9]{0,7})(k?)|([1-9][0-9]?)m", digits):
        return int(found[3]) << 20 if found[3] else int(found[1]) * (1024 if found[2] else 1)
    raise ValueError("expected a number of tokens, such as 32768 or 32k")


def _packed(text: str) -> str:
    return "".join(text.split())

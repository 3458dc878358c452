"""Alerts with shorter ranges, offsets and `for`, so that a test can wait for them."""

import copy
import re

from noctaya_kit import Object

MILLISECONDS = {"s": 1000, "m": 60_000, "h": 3_600_000, "d": 86_400_000}
DURATION = re.compile(r"(^|\[|offset )(\d+)([smhd])")


def quickened(
    rules: Object, *, factor: float, factors: dict[str, float], thresholds: dict[str, tuple[str, str]]
) -> Object:
    """`factors` and `thresholds` (old and new text of an expression) are exceptions by the alert's name."""
    rules = copy.deepcopy(rules)
    for group in rules["groups"]:
        for rule in group["rules"]:
            speed = factors.get(rule["alert"], factor)
            old, new = thresholds.get(rule["alert"], ("", ""))
            assert old in rule["expr"], f"{rule['alert']}: no {old!r}"
            rule["expr"] = divided(rule["expr"].replace(old, new), speed)
            rule["for"] = divided(rule["for"], speed)
    return rules


def divided(text: str, factor: float, *, least: float = 0.0) -> str:
    """The text with its durations divided, but not to less than `least` seconds."""

    def shorter(match: re.Match[str]) -> str:
        return f"{match[1]}{max(int(match[2]) * MILLISECONDS[match[3]] / factor, least * 1000):.0f}ms"

    return DURATION.sub(shorter, text)

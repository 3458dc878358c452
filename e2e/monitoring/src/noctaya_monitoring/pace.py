"""Alerts with their ranges, offsets and `for` shortened, so that a test can wait for them."""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Any, Final

UNITS: Final = {"s": 1, "m": 60, "h": 3600, "d": 86_400}
TIMES: Final = re.compile(r"(\[|offset )(\d+)([smhd])")


def quickened(
    rules: Mapping[str, Any],
    *,
    factor: float,
    factors: Mapping[str, float],
    thresholds: Mapping[str, tuple[str, str]],
) -> dict[str, Any]:
    """`factors` and `thresholds` (old and new text of an expression) are exceptions by the alert's name."""

    def faster(rule: Mapping[str, Any]) -> dict[str, Any]:
        by = factors.get(rule["alert"], factor)
        piece, instead = thresholds.get(rule["alert"], ("", ""))
        assert piece in rule["expr"], f"{rule['alert']}: no {piece!r}"
        expression = rule["expr"].replace(piece, instead) if piece else rule["expr"]
        return {**rule, "expr": divided(expression, by), "for": divided(f"[{rule['for']}", by)[1:]}

    return {
        "groups": [{**group, "rules": [faster(rule) for rule in group["rules"]]} for group in rules["groups"]]
    }


def divided(expression: str, factor: float) -> str:
    return TIMES.sub(
        lambda found: f"{found[1]}{round(1000 * int(found[2]) * UNITS[found[3]] / factor)}ms", expression
    )

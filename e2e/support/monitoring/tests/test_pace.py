"""Alerts in a fraction of their time: times are divided, everything else stays."""

import pytest
from noctaya_monitoring.pace import divided, quickened


@pytest.mark.parametrize(
    ("expression", "faster"),
    [
        ("rate(a[5m]) > 0.1", "rate(a[5000ms]) > 0.1"),
        ("increase(a[7d] offset 1h)", "increase(a[10080000ms] offset 60000ms)"),
        ("a - time() < 14 * 86400", "a - time() < 14 * 86400"),
    ],
)
def test_ranges_and_offsets_are_divided_and_numbers_stay(expression: str, faster: str) -> None:
    assert divided(expression, 60) == faster


def test_a_rule_keeps_its_labels_and_gets_its_own_factor_and_threshold() -> None:
    def rule(name: str) -> dict[str, object]:
        return {"alert": name, "expr": "a[1h] > 180", "for": "10m", "labels": {"severity": "warning"}}

    rules = {"groups": [{"name": "g", "rules": [rule("One"), rule("Two")]}]}
    quick = quickened(rules, factor=60, factors={"Two": 600}, thresholds={"One": ("> 180", "> 3")})
    one, two = quick["groups"][0]["rules"]
    assert one == {**rule("One"), "expr": "a[60000ms] > 3", "for": "10000ms"}
    assert two == {**rule("Two"), "expr": "a[6000ms] > 180", "for": "1000ms"}

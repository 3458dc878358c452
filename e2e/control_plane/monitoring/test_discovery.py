"""What the ServiceMonitors find, with which labels."""

from __future__ import annotations

import pytest
from noctaya_kit import until
from noctaya_monitoring.prometheus import Prometheus
from noctaya_wake import MODELS, PAIRS

EXPECTED = {
    (MODELS, "full", "full"): 1,
    (PAIRS, "pair", "pair"): 2,
    (PAIRS, "pair-scaler", "pair"): 1,
    ("noctaya-system", "noctaya-metrics", None): 2,
}
"""How many processes are scraped, by namespace, Service and label of the LLMService."""


@pytest.mark.usefixtures("faults")
def test_the_service_monitors_find_gateways_scalers_and_operators(prometheus: Prometheus) -> None:
    def counted() -> dict[tuple[str, str, str | None], int]:
        labels = [each["labels"] for each in prometheus.get("targets", state="active")["activeTargets"]]
        found = [(each["namespace"], each["service"], each.get("llmservice")) for each in labels]
        return {identity: found.count(identity) for identity in EXPECTED}

    until(lambda: counted() == EXPECTED, what=f"{EXPECTED}", seen=counted)
    assert not prometheus.values('{__name__=~"noctaya_gateway_.+",llmservice="",llmgateway=""}')
    assert not prometheus.values('{__name__=~"noctaya_gateway_.+",exported_namespace!=""}')

"""Nodes that follow the load, with real Karpenter, real KEDA and a real HorizontalPodAutoscaler."""

from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import httpx
import pytest
from noctaya_apiserver.operator_process import metric_in
from noctaya_kit import during, until
from noctaya_kit.repetition import repeating
from noctaya_wake.deployed import SMALL
from noctaya_wake.rented.fleet import RentedFleet
from noctaya_wake.rented.hpa import running_hpa

pytestmark = pytest.mark.timeout(1200)

MODEL = "chat"
SLOTS = 2
TOKENS = 10
"""Of a second each, so that a scale-in meets running answers."""
SPIKE_SECONDS = 15
"""With its last answers, a spike is longer than the period of the HPA, and shorter than a minute."""
LONG_SECONDS = 300


@contextmanager
def clients(fleet: RentedFleet, count: int) -> Iterator[None]:
    """Keep so many requests open, and check that each answer is whole."""

    def ask() -> None:
        stream = fleet.ask(MODEL, tokens=TOKENS).result(LONG_SECONDS)
        assert f"token{TOKENS - 1}" in stream and stream.rstrip().endswith("data: [DONE]"), stream

    with repeating(*[ask] * count):
        yield


def await_nodes(fleet: RentedFleet, count: int) -> None:
    """Wait until there are so many GPU nodes, and the gateway has a ready engine on each."""

    def counts() -> list[int]:
        karpenter = fleet.karpenter
        return [len(karpenter.gpu_claims()), len(karpenter.gpu_nodes()), len(fleet.engines(MODEL))]

    until(lambda: counts() == [count] * 3, within=LONG_SECONDS, what=f"{count} nodes", seen=counts, every=1)


def busy_engines(fleet: RentedFleet) -> int:
    addresses = (engine.address(port) for engine in fleet.engines(MODEL) for port in engine.ports)
    scrapes = (httpx.get(f"http://{each}/metrics", trust_env=False, timeout=60) for each in addresses)
    return sum(metric_in(scrape.text, "vllm:num_requests_running") > 0 for scrape in scrapes)


def test_nodes_follow_a_lasting_load_but_no_spike(
    fleet: RentedFleet, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(fleet.node, "reachable_engines", True)
    fleet.node.extra[MODEL]["STUB_TOKEN_DELAY"] = "1s"

    def has_one_replica() -> bool:
        return fleet.replicas(MODEL) == 1 and fleet.karpenter.gpu_claims() == ["l4"]

    with running_hpa(fleet.plane, fleet.keda, tmp_path):
        fleet.deploy({MODEL: {"source": SMALL, "maxReplicas": 3, "concurrency": SLOTS, "sleepAfter": "1m"}})
        fleet.world().await_phase("ScaledToZero", MODEL, within=LONG_SECONDS)
        assert not fleet.karpenter.gpu_claims()

        with clients(fleet, SLOTS):
            await_nodes(fleet, 1)
            with clients(fleet, SLOTS):
                during(has_one_replica, seconds=SPIKE_SECONDS, what="one node in a spike", every=1)
            during(has_one_replica, seconds=30, what="one node after a spike", every=1)

            with clients(fleet, 3 * SLOTS):  # with the first clients, enough for four replicas
                await_nodes(fleet, 3)
                until(lambda: busy_engines(fleet) == 3, what="requests at each engine", every=1)
                assert fleet.replicas(MODEL) == 3
            await_nodes(fleet, 1)
        await_nodes(fleet, 0)

"""A fleet with Karpenter, where this machine can have the programs for it."""

from collections.abc import Iterator

import pytest
from noctaya_apiserver.installed import USER
from noctaya_wake.rented.fleet import RentedFleet


@pytest.fixture(scope="session")
def shared_fleet(tmp_path_factory: pytest.TempPathFactory) -> Iterator[RentedFleet]:
    with RentedFleet(tmp_path_factory.mktemp("fleet"), "keda-adapter", "kueue") as running:
        yield running


@pytest.fixture
def fleet(shared_fleet: RentedFleet) -> Iterator[RentedFleet]:
    """Lend the fleet without a node, and check afterwards what the operator asked of the API server."""
    yield shared_fleet
    print(shared_fleet.describe())  # shown with a failure
    shared_fleet.clear()
    requests = [each for each in shared_fleet.plane.requests() if each.user == USER]
    assert {each.right for each in requests if each.code == 403} == set()
    assert not {each.resource for each in requests if each.writes} & {"nodes", "nodeclaims", "nodepools"}

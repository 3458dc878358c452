"""A fleet, where this machine can have the programs for it."""

from __future__ import annotations

from collections.abc import Iterator

import pytest
from noctaya_wake import Fleet, have_programs


@pytest.fixture(scope="session")
def shared_fleet(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Fleet]:
    """The API server, the node and KEDA, for all tests of an xdist group."""
    have_programs()
    with Fleet(tmp_path_factory.mktemp("fleet"), gateways={}) as running:
        yield running


@pytest.fixture
def fleet(shared_fleet: Fleet) -> Iterator[Fleet]:
    """One operator, whose services have two gateways and an aggregate scaler."""
    with shared_fleet.borrowed(gateways=2) as running:
        yield running
        print(running.describe())  # shown with a failure


@pytest.fixture
def one_gateway(shared_fleet: Fleet) -> Iterator[Fleet]:
    """One operator, whose services have one gateway."""
    with shared_fleet.borrowed(gateways=1) as running:
        yield running
        print(running.describe())  # shown with a failure


@pytest.fixture
def reachable(shared_fleet: Fleet) -> Iterator[Fleet]:
    """Like `fleet`, with gateways that answer the operator."""
    with shared_fleet.borrowed(gateways=2, reachable=True) as running:
        yield running
        print(running.describe())  # shown with a failure

"""Ports of services and replicas."""

import random
import socket
from collections.abc import Iterator

import pytest
from noctaya_cli.local.plan.ports import (
    LOOPBACK,
    PortPool,
    PortUnavailable,
    check_free,
    port_range,
    shared_port,
)


@pytest.fixture
def taken() -> Iterator[int]:
    with socket.create_server((LOOPBACK, 0)) as server:
        yield server.getsockname()[1]


def test_a_port_somebody_listens_on_is_named_in_the_error(taken: int) -> None:
    with pytest.raises(PortUnavailable, match=f"can't listen on 127.0.0.1:{taken}: Address already in use"):
        check_free(LOOPBACK, taken)


def test_an_address_that_is_not_here_is_an_error() -> None:
    with pytest.raises(PortUnavailable, match=r"192\.0\.2\.1"):
        check_free("192.0.2.1", 8080)


def test_the_pool_gives_each_port_once_until_it_comes_back() -> None:
    pool = PortPool()
    ports = [pool.take() for _ in range(50)]
    assert len(set(ports)) == 50
    low, high = port_range()
    assert all(low <= port <= high for port in ports)


def test_two_runs_that_draw_the_same_port_do_not_both_get_it() -> None:
    assert PortPool(random.Random(1)).take() != PortPool(random.Random(1)).take()


def test_replica_ports_are_outside_the_ephemeral_range() -> None:
    with socket.socket() as ephemeral:
        ephemeral.bind((LOOPBACK, 0))
        low, high = port_range()
        assert not low <= ephemeral.getsockname()[1] <= high


def test_a_wanted_port_that_is_taken_is_an_error(taken: int) -> None:
    with pytest.raises(PortUnavailable, match=str(taken)):
        shared_port(LOOPBACK, taken, PortPool())


def test_port_0_takes_any_free_ports() -> None:
    pool = PortPool()
    assert 0 < shared_port(LOOPBACK, 0, pool) != pool.take() > 0

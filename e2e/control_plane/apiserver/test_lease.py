"""Two operator processes and one Lease: hand-over when the leader stops, and when it is killed."""

from __future__ import annotations

import time
from collections.abc import Callable

import pytest
from noctaya_apiserver.operator_process import LONG_LEASE, OperatorProcess
from noctaya_apiserver.world import World
from noctaya_kit import WAIT_SECONDS, until

pytestmark = pytest.mark.slow

LEASE = "/apis/coordination.k8s.io/v1/namespaces/noctaya-system/leases/6d7012cb.noctaya.io"
DURATION = 14.0
FLAGS = ("--leader-elect", "--leader-election-namespace=noctaya-system")
SHORT_LEASE = (f"--lease-duration={DURATION:g}s", "--renew-deadline=10s", "--retry-period=1s")
BUSY = 8.0
"""What a busy machine may add to a bound, in seconds."""

Start = Callable[..., OperatorProcess]


def holder(world: World) -> str:
    lease = world.api.find(LEASE) or {"spec": {}}
    return lease["spec"].get("holderIdentity") or ""


def leads(operator: OperatorProcess) -> bool:
    return operator.metric("leader_election_master_status") == 1


@pytest.fixture(autouse=True)
def no_lease(bench: World) -> None:
    """Delete the Lease of an earlier test."""
    bench.api.delete(LEASE)


def start_pair(start_operator: Start, bench: World, *lease: str) -> tuple[OperatorProcess, OperatorProcess]:
    """Start a leader and a standby, and let one service converge."""
    first = start_operator(*FLAGS, *lease)
    until(lambda: leads(first), what="the first operator leading")
    second = start_operator(*FLAGS, *lease)
    assert not leads(second)
    bench.create()
    bench.await_condition("AutoscalingReady", "True", "ScaledObjectApplied")
    return first, second


def await_new_holder(world: World, old: str, *, within: float) -> float:
    """Wait for another holder; returns how long that took, in seconds."""
    began = time.monotonic()
    until(lambda: holder(world) not in {"", old}, within=within, what="a new leader")
    return time.monotonic() - began


def check_second_works(world: World, before: dict[str, str]) -> None:
    """The new leader does what came up meanwhile, and made nothing anew."""
    world.create("after")
    world.await_condition("AutoscalingReady", "True", "ScaledObjectApplied", "after")
    assert uids(world) == before


def uids(world: World) -> dict[str, str]:
    return {name: obj["metadata"]["uid"] for name, obj in world.objects(of="chat").items()}


def test_a_standby_writes_nothing_and_takes_over_at_once_from_a_leader_that_stops(
    start_operator: Start, bench: World
) -> None:
    first, second = start_pair(start_operator, bench, *LONG_LEASE)
    assert second.ready()
    assert second.metric("rest_client_requests_total", method="POST") == 0
    assert second.metric("rest_client_requests_total", method="PATCH") == 0

    old, before = holder(bench), uids(bench)
    assert first.stop() == 0
    await_new_holder(bench, old, within=WAIT_SECONDS)  # long before the Lease would have run out
    until(lambda: leads(second), what="the second operator leading")
    check_second_works(bench, before)


@pytest.mark.release
def test_a_killed_leader_is_replaced_after_one_lease_duration(start_operator: Start, bench: World) -> None:
    first, second = start_pair(start_operator, bench, *SHORT_LEASE)
    old, before = holder(bench), uids(bench)
    first.kill()
    took = await_new_holder(bench, old, within=DURATION + BUSY)
    # Not before the lease had run out, which the dead one renewed a retry period ago, or a busy machine's.
    assert took > DURATION - BUSY
    until(lambda: leads(second), what="the second operator leading")
    check_second_works(bench, before)


def test_a_leader_that_loses_the_lease_stops_working_and_ends(start_operator: Start, bench: World) -> None:
    operator = start_operator(*FLAGS, *SHORT_LEASE)
    until(lambda: holder(bench), what="the operator leading")
    stolen = {"holderIdentity": "somebody-else", "renewTime": "2100-01-01T00:00:00.000000Z"}
    bench.api.merge(LEASE, {"spec": stolen})
    assert operator.child.wait(WAIT_SECONDS) == 1  # ten seconds of it are the renew deadline
    assert holder(bench) == "somebody-else"

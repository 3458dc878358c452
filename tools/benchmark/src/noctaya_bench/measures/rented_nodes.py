"""N1: how much later Karpenter adds and removes a node for a model than for a plain Deployment."""

import time
from datetime import datetime
from statistics import mean
from typing import Final

from noctaya_kit import until
from noctaya_parts.versions import KARPENTER, KEDA, KUBERNETES
from noctaya_wake.deployed import SMALL
from noctaya_wake.rented.fleet import PLAIN, RentedFleet

from ..figures import written
from ..lab import Lab, say

IDLE_SECONDS: Final = 30
"""Longer than the 20 s for which Karpenter keeps a node that it has chosen for a Pod."""
KARPENTER_PAUSE: Final = 10
"""Seconds between Karpenter's searches for empty nodes."""


def measure(lab: Lab) -> None:
    lab.versions |= {"Kubernetes": KUBERNETES, "KEDA": KEDA, "Karpenter": KARPENTER}
    fleet = lab.stack.enter_context(RentedFleet(lab.folder))
    fleet.scale_plain(0)
    fleet.deploy({"small": {"source": SMALL, "sleepAfter": f"{IDLE_SECONDS}s"}})
    fleet.world().await_phase("ScaledToZero", "small", within=300)
    fleet.await_no_gpu_node()
    ours: list[tuple[float, float]] = []
    plain: list[tuple[float, float]] = []
    rounds = lab.pick(quick=1, full=5)
    for number in range(rounds):
        # Each removal starts Karpenter's pauses anew, so equal rounds would all meet them at the same point.
        delay = KARPENTER_PAUSE * number / rounds
        for results, cycle in ((ours, model_cycle), (plain, plain_cycle)):
            time.sleep(delay)
            results.append(cycle(fleet))
            say(f"{cycle.__name__}: NodeClaim after {results[-1][0]:.1f} s, removal {results[-1][1]:.1f} s")
    targets = (("from a request to the NodeClaim", 2), ("from the end of the idle time to no node", 15))
    for index, (what, limit) in enumerate(targets):
        model, by_hand = (mean(each[index] for each in results) for results in (ours, plain))
        note = f"a model {written(model)} s, a plain Deployment {written(by_hand)} s"
        lab.at_most(f"{what}, at most {limit} s more", model - by_hand, limit, "s", note)


def model_cycle(fleet: RentedFleet) -> tuple[float, float]:
    """Send one request. Return the seconds until the NodeClaim, and from the idle time's end to no node."""
    answer = fleet.ask("small")
    asked = time.time()
    stream = answer.result(300)
    assert "[DONE]" in stream, stream
    return delays(fleet, wanted=asked, unwanted=time.time() + IDLE_SECONDS)


def plain_cycle(fleet: RentedFleet) -> tuple[float, float]:
    """Scale a plain Deployment up, and down again after the idle time. Return the same two times."""
    scaled_up = time.time()
    fleet.scale_plain(1)
    until(lambda: fleet.api.get(PLAIN)["status"].get("readyReplicas"), what="the plain Pod", every=0.5)
    time.sleep(IDLE_SECONDS)
    scaled_down = time.time()
    fleet.scale_plain(0)
    return delays(fleet, wanted=scaled_up, unwanted=scaled_down)


def delays(fleet: RentedFleet, *, wanted: float, unwanted: float) -> tuple[float, float]:
    """Wait until the node has gone. The audit log says when its NodeClaim was made."""
    fleet.await_no_gpu_node()
    gone = time.time()
    claims = (
        each for each in fleet.plane.requests() if each.right == ("karpenter.sh", "nodeclaims", "create")
    )
    times = (datetime.fromisoformat(each.answered_at).timestamp() for each in claims)
    return min(at for at in times if at > wanted) - wanted, gone - unwanted

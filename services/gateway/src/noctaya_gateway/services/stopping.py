"""What a stop or a sleep does to the requests that wait for room at a running model.

They were accepted just as the running requests were, so the same replicas answer them before they stop.
"""

from __future__ import annotations

import math
from typing import TYPE_CHECKING, Final

from noctaya_api._shared.turns.gateways import Drain

from noctaya_gateway.engines.room_reader import source_of
from noctaya_gateway.errors import TurnTimeout

if TYPE_CHECKING:
    from noctaya_gateway.services.service import Service

_DRAIN_THEMSELVES: Final = ("vllm", "sglang")
"""In a terminating Pod these engines may take requests for only two more seconds, but finish their queue."""


def drain_in_force(service: Service, drain: Drain | None, now: float) -> Drain | None:
    """Return `drain`, or None while it is a stop and requests from before that stop still wait for room.

    Later requests stay in line. When the stop allows no more time, the earlier ones end like running answers.
    """
    line = service.line
    if drain is None or not drain.stop:
        line.cut_off(math.inf)
        return drain
    if service.ready:
        line.cut_off(min(line.cutoff, now))
    if line.cutoff == math.inf:  # its requests wait for a start, and get the next one
        return drain
    if drain.expired:
        why, seconds = service.turn.message, service.retry_after()
        line.fail_all(lambda: TurnTimeout(why, retry_seconds=seconds), arrived_before=line.cutoff)
    return None if service.ready and line.has_request_before_cutoff else drain


def check_stop(service: Service, *, accepted: float) -> None:
    """Raise TurnTimeout for a request from before a stop that allows no more time."""
    drain = service.turn.drain
    if drain is not None and drain.expired and accepted < service.line.cutoff < math.inf:
        raise TurnTimeout(service.turn.message, retry_seconds=service.retry_after())


def drop_demand(service: Service) -> None:
    """End the demand that no client is behind, since it would start a stopped model again."""
    activation = service.activation
    if service.fallback is not None:
        service.fallback.drop_demand()
    if not (service.line or activation.retries.outstanding(grace=activation.grace)):
        activation.call_off("the model was stopped on request")


def keep_replicas(service: Service) -> bool:
    """Let the replicas that leave for a sleep take the waiting requests, and tell whether any are left."""
    addresses = service.balancer.ready_addresses
    if not addresses or not (service.line or service.pool.is_connecting(addresses)):
        return False
    if service.held_requests.long_sleep(fresh=True) is None:
        return False
    if source_of(service.models, 0).engine in _DRAIN_THEMSELVES:
        for address in addresses:
            service.room.set_limit(address, None)
    return True

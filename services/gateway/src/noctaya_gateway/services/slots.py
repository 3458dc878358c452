"""How a request enters a service: its slot, and its replica if one is free."""

from __future__ import annotations

import asyncio
from collections.abc import Sequence

from noctaya_gateway.backends.balancer import Address
from noctaya_gateway.client.request import Request
from noctaya_gateway.errors import QueueFull
from noctaya_gateway.line.admission import Poll, Slot
from noctaya_gateway.line.work import Work
from noctaya_gateway.services.service import Service

DEMAND_AFTER = 1.0
"""Seconds after which a request on another path than those of inference counts as demand: a scanner's is
refused at once, and one that takes longer has found work to do."""


def take_slot(service: Service, work: Work | None) -> Slot:
    """Take a slot for a request for inference, if need be another client's. Raises QueueFull."""
    if service.activation.retries.due:
        service.activation.retries.arrived(grace=service.activation.grace)
    if work is not None and service.admission.pending == service.admission.limit:
        service.line.make_way_for(work.client_id, QueueFull(service.admission.limit))
    return service.admission.admit()


def replica_for(service: Service, work: Work | None, addresses: Sequence[Address]) -> Address | None:
    """Return the one of `addresses` that takes a new request now; None if the request must wait."""
    if work is None:
        return service.balancer.pick() if addresses else None
    return service.room.choose(work, addresses) if addresses and not service.line.length else None


def take_slot_without_waking(service: Service, request: Request, *, polls: bool) -> Slot | Poll | None:
    """A slot for a request that wakes nothing; it counts as demand when it lasts. A safe request needs
    none, and keeps the model awake only if it `polls` an object that a replica holds."""
    if request.safe and not request.upgrade:
        return service.admission.poll() if polls and not request.quiet else None
    slot = service.admission.admit(quiet=True)
    if not request.quiet:
        asyncio.get_running_loop().call_later(DEMAND_AFTER, slot.become_demand)
    return slot

"""Which target of a list alias gets a request, and whether a fallback does."""

from __future__ import annotations

import enum
from collections.abc import Sequence

from noctaya_api.messages.gateway_usage import FallbackReason

from noctaya_gateway.services.service import Service


class _Availability(enum.IntEnum):
    """How soon a service that is not awake can answer, soonest first."""

    WAKING = 1
    STANDBY = 2
    STARTING = 3
    LOADING = 4
    """It has a replica that is not ready, which another gateway may have asked for."""
    COLD = 5
    UNAVAILABLE = 6


def suited_targets(targets: Sequence[Service], path: bytes) -> Sequence[Service]:
    """The targets whose task fits a request for `path`; all if none does, so that one of them says why."""
    return [service for service in targets if not service.refuses(path)] or targets


def choose_target(targets: Sequence[Service]) -> Service:
    """The first target that is awake, else one on standby, else one that is starting, else the first that can
    be started, else the first."""
    for service in targets:
        if _is_awake(service):
            return service
    return min(targets, key=_availability)


def can_stand_in(fallback: Service, path: bytes) -> bool:
    """Say whether a fallback has a task that fits `path`, and is awake or can be started."""
    if fallback.removed or fallback.refuses(path):
        return False
    return _is_awake(fallback) or _availability(fallback) is not _Availability.UNAVAILABLE


def why_unable(service: Service) -> FallbackReason:
    """Name what keeps a service from answering now."""
    if (notice := service.obstacle) is not None and not notice.failed:
        return FallbackReason.ASLEEP if notice.asleep else FallbackReason.DOWNLOADING
    if notice is not None or service.activation.failures or service.failures.awaits_restart():
        return FallbackReason.FAILING
    if service.ready:  # it has no room, or no connection comes about
        return FallbackReason.FULL if service.balancer.trusted else FallbackReason.FAILING
    if service.balancer.suspicions.closed:
        return FallbackReason.FAILING
    # A wake stops the queue's clock too, although the model has its device.
    is_waking = service.standby is not None and service.standby.is_waking
    return FallbackReason.QUEUED if service.turn.queued and not is_waking else FallbackReason.STARTING


def _is_awake(service: Service) -> bool:
    return service.balancer.ready and not ((notice := service.obstacle) is not None and notice.asleep)


def _availability(service: Service) -> _Availability:
    balancer = service.balancer
    if service.obstacle is not None or service.leaving or balancer.all_drained or service.activation.paused:
        return _Availability.UNAVAILABLE
    if service.can_wake:
        return _Availability.WAKING if service.activation.pending else _Availability.STANDBY
    if service.failures.awaits_restart() or balancer.suspicions.closed:
        return _Availability.UNAVAILABLE
    if service.activation.pending:
        return _Availability.STARTING
    return _Availability.LOADING if balancer.unready else _Availability.COLD

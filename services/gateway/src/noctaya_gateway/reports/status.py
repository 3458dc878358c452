"""What the gateway's own routes say of it and of its services."""

from __future__ import annotations

import heapq
import ipaddress
import math
import os
import time
from collections.abc import Iterable, Iterator, Mapping, Sequence
from datetime import UTC, datetime
from itertools import chain
from pathlib import Path
from typing import Final

from noctaya_api.gateway_activations import LISTED, ActivationList, ListedActivation, ListedSwap
from noctaya_api.gateway_services import (
    ListedClient,
    ListedRemote,
    ListedReplica,
    ListedService,
    ListedStandby,
    ServiceList,
    ServiceState,
    UnresponsiveReplica,
)
from noctaya_api.messages.gateway_usage import FallbackUsage, GatewayUsage, KeyUsage, ServiceUsage
from noctaya_api.messages.turns import Activity, ActivityReport
from noctaya_service.process.supervisor import Supervisor
from pydantic import Field

from noctaya_gateway.activation.outlook import Prospect
from noctaya_gateway.activation.timeline import ActivationTimeline, Moments, Swap
from noctaya_gateway.backends.probe import REASONS
from noctaya_gateway.keys.usage import Tally
from noctaya_gateway.line.clients import ClientId, client_label
from noctaya_gateway.reports.time_slice import TimeSlice
from noctaya_gateway.services.service import Service
from noctaya_gateway.services.single_service import Services

BUSY_SECONDS = 10
"""A replica that has sent a byte within this time is too busy for its probes, and not unresponsive."""

LISTED_CLIENTS: Final = 3

SERVICES_PER_STEP: Final = 50
"""Services whose notices are read between two checks of the time slice."""


class Readiness(Prospect):
    """Whether this gateway takes requests, and what it knows; of several services all together."""

    ready: bool = Field(description="takes requests; false from SIGTERM on")
    draining: bool
    backend_ready: bool = Field(description="at least one backend address is ready")
    ready_endpoints: int = Field(ge=0, description="how many are")
    prewarming: bool = Field(description="the weights are being downloaded, and nothing starts before")
    asleep: bool = Field(description="the service is kept asleep")
    activating: bool = Field(description="an activation lease is held")
    held: int = Field(ge=0, description="requests waiting for a backend")
    demand: int = Field(ge=0, description="effective demand")
    demand_delivered: bool | None = Field(
        description="whether the scaler knows of the demand; null while it has had and needs no report"
    )
    undelivered_seconds: float = Field(ge=0, description="how long there has been undelivered demand")
    undelivered_reason: str = Field(description="last error of the delivery, or empty")
    failing_tasks: dict[str, str] = Field(
        default={}, description="background tasks that failed within the last minute, and why"
    )


async def readiness(services: Iterable[Service], supervisor: Supervisor, *, draining: bool) -> Readiness:
    """The readiness document of this moment."""
    time_slice, rows = TimeSlice(), []
    for service in services:
        delivery = service.delivery
        rows.append(
            (
                service.prewarming.notice(),
                len(service.balancer.ready_addresses),
                service.activation.pending,
                service.held,
                service.demand.effective,
                delivery.delivered,
                delivery.undelivered_seconds,
                delivery.last_error,
            )
        )
        await time_slice.pause()
    columns = zip(*rows, strict=True) if rows else [()] * 8
    found, endpoints, pending, held, demand, delivered, undelivered, errors = columns
    notices = [notice for notice in found if notice is not None]
    return Readiness(
        ready=not draining,
        draining=draining,
        backend_ready=any(endpoints),
        ready_endpoints=sum(endpoints),
        prewarming=any(not notice.state for notice in notices),
        asleep=any(notice.asleep for notice in notices),
        activating=any(pending),
        held=sum(held),
        demand=sum(demand),
        demand_delivered=False if False in delivered else True in delivered or None,
        undelivered_seconds=round(max(undelivered, default=0.0), 1),
        undelivered_reason=next(filter(None, errors), ""),
        failing_tasks=supervisor.failing,
    )


def prospect(services: Services, key: str | None) -> dict[str, object]:
    """Give what `/readyz` adds for a gateway that stops. An unknown name adds nothing, as most others do."""
    if key is None:
        return {}
    # A gateway for one service doesn't know its namespace.
    only = services.catch_all
    service = only if only is not None and key.rpartition("/")[2] in only.names.own else services.get(key)
    if service is None or service.ready:
        return {}
    if service is not only:
        return Prospect(stuck=service.prewarming.stuck).model_dump()
    notice = service.prewarming.notice()
    service.turn.look(fresh=False)
    is_downloading = notice is not None and not notice.state
    queued = service.turn.stops_timeouts
    under_way = is_downloading or queued
    return Prospect(stuck=service.prewarming.stuck, under_way=under_way, queued=queued).model_dump()


async def list_services(services: Services, chosen: Iterable[Service]) -> bytes:
    """The document of `/noctaya/services` about the chosen ones, serialized one service at a time."""
    time_slice, listed = TimeSlice(), []
    for service in sorted(chosen, key=lambda service: service.key):
        if services.get(service.key) is service:  # it may have gone meanwhile
            entry = _listed(service, services.unreachable(service.key))
            listed.append(entry.model_dump_json(by_alias=True).encode())
        await time_slice.pause()
    empty = ServiceList(services=(), revisions=services.revisions, can_probe=True).to_json()
    return empty.replace(b'"services":[]', b'"services":[%b]' % b",".join(listed), 1)


def _listed(service: Service, unreachable_names: Mapping[str, str]) -> ListedService:
    service.turn.look(fresh=False)
    probe = None if service.watch is None else service.watch.probe_report()
    left = service.turn.seconds_left
    failure, failure_seconds = _fallback_failure(service)
    return ListedService(
        namespace=service.namespace,
        name=service.name,
        models=service.names.served or service.names.listed,
        aliases=service.names.aliases,
        state=ServiceState(service.state),
        ready_endpoints=len(service.balancer.ready_addresses),
        held=service.held,
        pending=service.demand.pending,
        running=service.room.running,
        room=service.room.total,
        waiting=service.waiting,
        load=round(service.demand.replicas_filled, 2),
        clients=tuple(_heaviest_clients(service)) if service.waiting else (),
        demand=service.demand.effective,
        activating=service.activation.pending,
        moments=service.timeline.moments(),
        unreachable_names=unreachable_names,
        leaving=service.leaving,
        problem=service.auth.look(),
        key_file_malformed=service.auth.malformed,
        fallback=service.settings.fallback,
        fallback_problem="" if service.fallback is None else service.fallback.problem,
        fallback_failure=failure,
        fallback_failure_seconds=failure_seconds,
        turn=service.turn.message,
        turn_seconds_left=None if left is None else round(left),
        busy_seconds=round(service.balancer.busy_seconds, 3),
        answered_at=service.balancer.answered_at,
        standby=_listed_standby(service),
        remote=_listed_remote(service),
        replicas=tuple(_replicas(service)) if service.remote is None else (),
        unresponsive=tuple(_unresponsive(service)),
        failing=service.balancer.failing(),
        suspects=service.balancer.suspicions.suspects(),
        can_examine=service.remote is None,
        answered_probe=service.balancer.suspicions.answered_probe(),
        client_paths={
            str(address): tuple(sorted(paths)) for address, paths in service.balancer.client_paths.items()
        },
        progress_seconds=min(service.silence.replicas.values(), default=None),
        silent_seconds=service.silence.stream,
        unanswered_seconds=max(service.silence.first_output, service.balancer.suspicions.longest_wait()),
        resumed=service.resumed.total,
        adapters=None if service.watch is None else service.watch.adapters.report(),
        prompt_cache_problem="" if service.prompt_cache is None else service.prompt_cache.problem,
        notes=tuple(service.notes.by_reason.values()),
        probe=probe,
    )


def _heaviest_clients(service: Service) -> Iterator[ListedClient]:
    clients = service.room.clients.open.values()
    for client in heapq.nlargest(LISTED_CLIENTS, clients, key=lambda each: each.running + len(each.waiting)):
        yield ListedClient(name=public_label(client.id), running=client.running, waiting=len(client.waiting))


def public_label(client: ClientId) -> str:
    """Name a client on a page that needs no key: without a public address or the details of its machine."""
    if isinstance(client, str):
        return client
    address, agent = client
    try:
        is_private = ipaddress.ip_address(address.decode("latin-1")).is_private
    except ValueError:
        is_private = False
    return client_label((address if is_private else b"a client", agent.partition(b" ")[0]))


def _fallback_failure(service: Service) -> tuple[str, int]:
    """Say why a fallback fails, and since how many seconds. An unreadable key is known without a request."""
    if (fallback := service.fallback) is None or fallback.target is None:
        return "", 0
    if unreadable := fallback.target.auth.look():
        return unreadable, 0
    return fallback.failure, int(time.monotonic() - fallback.failed_at) if fallback.failure else 0


def _replicas(service: Service) -> Iterator[ListedReplica]:
    for address, requests in service.balancer.in_use().items():
        seconds = service.silence.oldest.get(address, 0) if requests else 0
        yield ListedReplica(address=str(address), requests=requests, oldest_seconds=seconds)


def _unresponsive(service: Service) -> Iterator[UnresponsiveReplica]:
    for address, seconds, outcome, _ in () if service.watch is None else service.watch.unresponsive():
        silent = service.silence.replicas.get(address, math.inf)
        if silent >= BUSY_SECONDS:
            reason = REASONS[outcome]
            yield UnresponsiveReplica(address=str(address), seconds=int(min(seconds, silent)), reason=reason)


def _listed_remote(service: Service) -> ListedRemote | None:
    if (remote := service.remote) is None:
        return None
    age = int(time.monotonic() - remote.failed_at) if remote.failure else 0
    return ListedRemote(url=remote.url, failure=remote.failure, failure_seconds=age)


def _listed_standby(service: Service) -> ListedStandby | None:
    if service.standby is None or (reply := service.standby.reply) is None:
        return None
    return ListedStandby(
        state=reply.state,
        message=reply.message,
        device=reply.device,
        memory_bytes=reply.device_memory_bytes,
        failed_wakes=reply.failed_wakes,
        failed_sleeps=reply.failed_sleeps,
    )


def list_activations(timelines: Sequence[ActivationTimeline]) -> ActivationList:
    """The document of `/noctaya/activations`, the newest first; of many services the last ones of all."""
    found = heapq.nlargest(LISTED, chain.from_iterable(timelines), key=lambda moments: moments.requested)
    now = timelines[0].now if timelines else time.time()
    return ActivationList(now=_moment(now), activations=[_listed_activation(moments) for moments in found])


def _listed_activation(moments: Moments) -> ListedActivation:
    return ListedActivation(
        id=moments.id,
        traceparent=moments.traceparent or None,
        requested=_moment(moments.requested),
        told=_maybe(moments.reported),
        ready=_maybe(moments.ready),
        first_byte=_maybe(moments.first_byte),
        ended=_maybe(moments.ended),
        outcome=moments.outcome,
        resident=moments.resident,
        swap=None if moments.swap is None or moments.ready is None else _listed_swap(moments.swap),
    )


def _listed_swap(swap: Swap) -> ListedSwap:
    return ListedSwap(
        device_wait_seconds=round(swap.device_wait, 3),
        other_sleep_seconds=round(swap.other_sleep, 3),
        wake_seconds=round(swap.wake, 3),
        other_model=swap.other,
        full_start=swap.full_start,
        reason=swap.reason,
    )


def _moment(seconds: float) -> datetime:
    return datetime.fromtimestamp(seconds, UTC)


def _maybe(seconds: float | None) -> datetime | None:
    return None if seconds is None else _moment(seconds)


class _Listings:
    """Directory listings, each made once: far cheaper than opening a thousand files that are not there."""

    def __init__(self) -> None:
        self._names: dict[str, frozenset[str] | None] = {}

    def may_exist(self, path: Path | None) -> bool:
        """False if `path` is known not to exist."""
        if path is None:
            return False
        directory, slash, name = str(path).rpartition("/")
        if (directory := directory + slash) not in self._names:
            try:
                self._names[directory] = frozenset(os.listdir(directory or "."))  # noqa: PTH208  paths are slow
            except OSError:
                self._names[directory] = None
        names = self._names[directory]
        return names is None or name in names


async def report_activity(services: Sequence[Service]) -> bytes:
    """The document of `/noctaya/activity`, from which turns are decided.

    It has those of `services` that are in use, after each has acted on its current notice.
    """
    time_slice, found = TimeSlice(), {}
    listings = _Listings() if len(services) > SERVICES_PER_STEP else None
    for index, service in enumerate(services, 1):
        if listings is None or service.turn.notice or listings.may_exist(service.prewarming.path):
            service.turn.look()
        if (activity := activity_of(service)) is not None:
            found[service.key if service.namespace else ""] = activity
        if index % SERVICES_PER_STEP == 0:
            await time_slice.pause()
    return ActivityReport(services=found).model_dump_json(by_alias=True, exclude_none=True).encode()


def activity_of(service: Service) -> Activity | None:
    """The requests of a service; None if it has none, no ready or resident replica and no turn notice."""
    admission, activation = service.admission, service.activation
    retry_expected = activation.awaits_retry
    busy = admission.demand > 0 or retry_expected
    standby = service.standby is not None and service.standby.is_dormant
    if not (busy or standby or service.balancer.ready or service.balancer.withheld or service.turn.notice):
        return None
    return Activity(
        # Requests that wait for room are work of the replicas, and ask for no turn.
        running=admission.demand - len(service.line) + service.waiting + admission.polls,
        waiting=len(service.line) - service.waiting,
        retry_expected=retry_expected,
        idle_seconds=None if busy else admission.idle_seconds,
        drained=service.turn.drained,
        standby=standby,
        busy_seconds=round(service.balancer.busy_seconds, 3),
    )


async def report_usage(
    services: Sequence[Service], *, gateway: str, started: datetime, unused: bool
) -> bytes:
    """The document of `/noctaya/usage`, serialized by service; without `unused`, only those with requests."""
    time_slice, listed = TimeSlice(), []
    for service in services:
        if unused or service.limits.tallies() or service.admission.pending or service.demand.activations:
            entry = _service_usage(service, started)
            listed.append(entry.model_dump_json(by_alias=True, exclude_none=True).encode())
            await time_slice.pause()
    empty = GatewayUsage(gateway=gateway, started=started, now=datetime.now(UTC), services=()).to_json()
    return empty.removesuffix(b"]}") + b",".join(listed) + b"]}"


def _service_usage(service: Service, started: datetime) -> ServiceUsage:
    admission, idle = service.admission, service.admission.idle_seconds
    tallies = service.limits.tallies()
    return ServiceUsage(
        namespace=service.namespace,
        name=service.name,
        since=max(started, datetime.fromtimestamp(service.models.created, UTC)),
        keys={name: key_usage(tally) for name, tally in tallies.items()},
        renamed={old: new for old, new in service.auth.renamed.items() if old in tallies} or None,
        fallback_for=tuple(fallback_usage(service)) or None,
        variants={name: key_usage(tally) for name, tally in service.counts.variants.items()} or None,
        active=admission.demand + admission.polls,
        idle_seconds=idle and round(idle, 3),
        busy_seconds=round(service.balancer.busy_seconds, 3),
    )


def fallback_usage(service: Service) -> Iterator[FallbackUsage]:
    """List what a service has answered as a fallback."""
    for (model, reason), tally in service.counts.fallback_for.items():
        yield FallbackUsage(
            model=model,
            reason=reason,
            requests=tally.requests,
            input_tokens=tally.input + tally.estimated_input,
            output_tokens=tally.output + tally.estimated_output,
        )


def key_usage(tally: Tally) -> KeyUsage:
    """A snapshot of a tally."""
    return KeyUsage(
        requests=tally.requests,
        input_tokens=tally.input,
        output_tokens=tally.output,
        estimated_input_tokens=tally.estimated_input,
        estimated_output_tokens=tally.estimated_output,
        answers_without_usage=tally.without_usage,
        waited=tally.waited,
        wait_seconds=round(tally.wait_seconds, 3),
        longest_wait_seconds=round(tally.longest_wait, 3),
        busy_waited=tally.busy_waited,
        busy_wait_seconds=round(tally.busy_wait_seconds, 3),
    )

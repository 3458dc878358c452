"""Gathers the facts for each service's ledger of accelerator time, and gives metrics the totals.

Prometheus takes any fall of a counter for a reset. So metrics show a ledger only once it is stored, and only
up to a time before which no later pass can book anything differently.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Final

from noctaya_api import names
from noctaya_api.gateway_services import ListedService
from noctaya_api.v1alpha1 import LLMGateway
from noctaya_api.v1alpha1.llmservice_usage import UsageAmounts, UsageStatus
from noctaya_service.process.supervisor import Supervisor
from noctaya_service.usage.ledger import CLOCK_JUMP, Totals, totals
from noctaya_service.usage.traffic import creation_time

from noctaya_operator.cluster.symptoms import unreported
from noctaya_operator.facts.usage import UsageFacts, counts_due, has_traffic, placed, sharing_group, write_due
from noctaya_operator.kinds import INFERENCE_RUNTIMES
from noctaya_operator.kube.objects import (
    Key,
    Object,
    condition_of,
    deleting,
    key_of,
    labels_of,
    uid_of,
)
from noctaya_operator.kube.pods import is_ready, node_of, overdue
from noctaya_operator.kube.resources import PODS
from noctaya_operator.observe.busy_poller import Answers, BusyPoller
from noctaya_operator.observe.caches import BY_SHARED_DEVICE, Caches
from noctaya_operator.observe.lookups import Lookups
from noctaya_operator.observe.poller import Fetch, pod_url
from noctaya_operator.observe.read_cache import RETRY_AFTER, Rechecks
from noctaya_operator.plan.autoscaling import last_active
from noctaya_operator.room.claims import device_class_of
from noctaya_operator.watched import Watched, operations_addresses

_DEAD_AFTER: Final = 60.0
"""Seconds after which a gateway that is neither ready nor answers is taken to have no requests."""


@dataclass(kw_only=True)
class _Account:
    uid: str
    created: datetime
    """When the service was created, as the last pass saw it."""
    origin: datetime
    """The ledger's time when the monotonic clock was at 0."""
    usage: UsageStatus | None = None
    """The stored ledger without its closed spans. It stands in where the CRD has no field for it."""
    resumed: bool = True
    """Whether this process has yet to bring the ledger up to date."""
    quiet_until: datetime | None = None
    """Up to when the gateways had no traffic that the ledger lacks."""
    shown_until: datetime | None = None
    """The limit for metrics while a pass may change the ledger."""
    urls: Sequence[str] = ()
    leaving: Sequence[str] = ()
    """Those of `urls` whose Pods are terminating."""
    stopping: bool = False
    health: Sequence[ListedService] | None = None
    """The gateways' reports of health that the last pass had."""


@dataclass
class Meter:
    """One account for each service that this leader has passed over; `now` is the wall clock."""

    caches: Caches
    lookups: Lookups
    fetch: Fetch
    now: Callable[[], datetime]
    monotonic: Callable[[], float]
    supervisor: Supervisor

    def __post_init__(self) -> None:
        self._accounts: dict[Key, _Account] = {}
        self._poller = BusyPoller(self.fetch, now=self._time, supervisor=self.supervisor)
        self._poller.subscribe(self._polled)
        self._changed: Callable[[Key], None] = lambda service: None
        self._watched_until: datetime | None = None

    def begin(self, changed: Callable[[Key], None], *, watched_until: datetime | None) -> None:
        """Start to count. `changed` queues a service; `watched_until` is the end of the former lease."""
        self._changed, self._watched_until = changed, watched_until

    async def close(self) -> None:
        """Stop counting: another operator may go on."""
        self._accounts.clear()
        await self._poller.close()

    def forget(self, service: Key) -> None:
        """The service is gone."""
        self._accounts.pop(service, None)
        self._poller.forget(service)

    async def read(self, watched: Watched, shared: LLMGateway | None, rechecks: Rechecks) -> UsageFacts:
        """Read the facts for the ledger, and the replicas' health. Metrics stand still until `stored`."""
        key, pods = key_of(watched.service), placed(watched.pods)
        wanted = {node_of([pod]) for pod in pods if pod["spec"].get("devices") and not device_class_of(pod)}
        nodes, failed = await self.lookups.nodes(wanted) if wanted else ({}, False)
        claimed, unread = await self.lookups.devices.parts(pods)
        account = self._account(watched.service)
        account.created = creation_time(watched.service)
        before = watched.status.usage or account.usage
        gateways = dict(self._gateways(watched, shared))
        account.urls = sorted(url for url, pod in gateways.items() if not overdue(pod, watched.now))
        account.leaving = [url for url in account.urls if deleting(gateways[url])]
        account.stopping = bool(account.leaving) or any(map(deleting, pods))
        account.shown_until = self._horizon(key)
        awaited = account.resumed and before is not None and self._resume(watched, before)
        answers = self._poller.answers(key)
        runtimes = {labels_of(pod)[names.LABEL_RUNTIME] for pod in pods}
        by_group = self.caches.reflectors[PODS].cache.by_index
        now, wall = self._time(key), self.now()
        as_of = datetime.fromisoformat(before.as_of) if before else now
        account.health = _health(answers, account.leaving)
        if failed or unread:
            rechecks.append(RETRY_AFTER)
        return UsageFacts(
            health=account.health,
            has_all_gateways=_has_all(answers, gateways, watched),
            remembered=account.usage,
            now=now,
            jumped_to=wall if abs(wall - max(now, as_of)) > CLOCK_JUMP else None,
            nodes=nodes,
            claimed=claimed,
            neighbours={name: len(by_group(BY_SHARED_DEVICE, name)) for name in map(sharing_group, pods)},
            time_sliced=frozenset(filter(self._time_sliced, runtimes)),
            readings=tuple(answers.readings.values()) if answers else (),
            all_answered=answers is not None
            and bool(account.urls)
            and answers.current.keys() >= {*account.urls},
            final=answers.final if answers else frozenset(),
            last_round=answers is not None and answers.closed,
            activations=(answers and answers.activations) or (),
            quiet_until=account.quiet_until,
            resumed=account.resumed,
            watched_until=self._watched_until,
            awaits_gateways=awaited and (answers is None or answers.asked is None),
        )

    def stored(self, service: Key, usage: UsageStatus | None, facts: UsageFacts) -> None:
        """A pass with these facts has ended, and the status has this ledger."""
        if (account := self._accounts.get(service)) is None or usage is None:
            return
        account.usage = _without_history(usage)
        if facts.awaits_gateways:
            return
        account.resumed, account.shown_until = False, None
        if facts.jumped_to and facts.now:
            account.origin, account.quiet_until = account.origin + (facts.jumped_to - facts.now), None
            self._poller.forget(service)
        if usage.replicas.idle:
            self._poller.follow(service, account.urls, stopping=account.stopping)
            self._poller.drop_counted(service, usage, account.created)
        elif facts.last_round:
            self._poller.forget(service)
        else:
            self._poller.finish(service)

    def totals(self) -> Iterator[tuple[Key, Totals, UsageAmounts]]:
        """The totals of each service, which never fall, and the accelerators that it holds."""
        for key, account in self._accounts.items():
            if account.usage is not None and not account.resumed:
                yield key, totals(account.usage, self._horizon(key)), account.usage.accelerators

    def _account(self, service: Object) -> _Account:
        key = key_of(service)
        if key not in self._accounts or self._accounts[key].uid != uid_of(service):
            self.forget(key)
            origin = self.now() - timedelta(seconds=self.monotonic())
            self._accounts[key] = _Account(uid=uid_of(service), created=self.now(), origin=origin)
        return self._accounts[key]

    def _gateways(self, watched: Watched, shared: LLMGateway | None) -> Iterator[tuple[str, Object]]:
        """The service's running gateway Pods, terminating ones too, each after the URL of its usage page."""
        key = key_of(watched.service)
        pods = {"": watched.labelled_pods(names.LABEL_GATEWAY)}
        if shared is not None:
            pods[f"?service={key}"] = self.caches.of_gateway(Key(key.namespace, shared.name))
        for query, found in pods.items():
            for pod in found:
                for address in operations_addresses([pod]):
                    yield pod_url(*address, names.PATH_USAGE + query), pod

    def _time(self, service: Key) -> datetime:
        return self._accounts[service].origin + timedelta(seconds=self.monotonic())

    def _horizon(self, service: Key) -> datetime:
        account = self._accounts[service]
        if account.shown_until is not None:
            return account.shown_until
        if account.usage is None or not account.usage.replicas.idle:
            return self._time(service)
        return account.quiet_until or datetime.fromisoformat(account.usage.as_of)

    def _resume(self, watched: Watched, before: UsageStatus) -> bool:
        """Ask the gateways if the service was awake or in demand while no operator ran; True if so."""
        key, as_of = key_of(watched.service), datetime.fromisoformat(before.as_of)
        account, active = self._accounts[key], last_active(watched.scaled_object)
        account.usage = _without_history(before)
        demanded = active is not None and active > max(as_of, self._watched_until or as_of)
        if not demanded and not before.replicas.idle:
            return False
        self._poller.follow(key, account.urls, stopping=account.stopping, activations=demanded)
        return True

    def _polled(self, service: Key) -> None:
        account, answers = self._accounts[service], self._poller.answers(service)
        if account.usage is None or answers is None:
            return
        readings, now = answers.readings.values(), self._time(service)
        traffic = has_traffic(account.usage, readings)
        if not traffic:
            account.quiet_until = answers.asked
        due = traffic and write_due(account.usage, now)
        due |= counts_due(account.usage, readings, final=answers.final, created=account.created, now=now)
        if account.resumed or due or answers.closed or _health(answers, account.leaving) != account.health:
            self._changed(service)

    def _time_sliced(self, runtime: str) -> bool:
        found: object = self.caches.get(INFERENCE_RUNTIMES, Key("", runtime))
        for name in ("spec", "accelerator", "sharing", "timeSliced"):
            found = found.get(name) if isinstance(found, dict) else None
        return found is True


def _health(answers: Answers | None, leaving: Sequence[str]) -> tuple[ListedService, ...] | None:
    if answers is None or answers.asked is None or answers.closing:
        return None
    return tuple(answers.health[url] for url in sorted(answers.health) if url not in leaving)


def _has_all(answers: Answers | None, gateways: Mapping[str, Object], watched: Watched) -> bool:
    """Tell whether each gateway that may have a request reports. A terminating one gets no notices."""
    heard = answers.health if answers else {}
    others = (pod for url, pod in gateways.items() if url not in heard or deleting(pod))
    return all(_is_dead(pod, watched) for pod in others)


def _is_dead(gateway: Object, watched: Watched) -> bool:
    # A gateway that drains is not ready either, but its kubelet says so.
    if deleting(gateway) and not unreported(gateway):
        return overdue(gateway, watched.now)
    unchanged_for = watched.age(condition_of(gateway, "Ready").get("lastTransitionTime"))
    return not is_ready(gateway) and unchanged_for >= _DEAD_AFTER


def _without_history(usage: UsageStatus) -> UsageStatus:
    return usage.model_copy(update={"history": [span for span in usage.history if span.until is None]})

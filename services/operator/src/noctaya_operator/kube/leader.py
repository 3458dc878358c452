"""One active process among several, by a Lease.

Numbers and rules are client-go's: a lease of 15 s, renewed every 2 s, given up by its holder when no renewal
went through for 10 s. Another's lease counts as expired when it was not seen to change for its duration on
our own monotonic clock; the times written in it don't decide that. Beyond client-go a candidate watches the
Lease, so a released one is taken within milliseconds, and the work under the lease has ended before it is
released.
"""

from __future__ import annotations

import asyncio
import logging
import random
from collections.abc import Callable, Coroutine
from contextlib import aclosing
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta
from typing import Any, NamedTuple

from noctaya_operator.kube.client import KubeClient
from noctaya_operator.kube.errors import AlreadyExists, ApiError, Conflict, NotFound
from noctaya_operator.kube.objects import Key, Object, resource_version_of
from noctaya_operator.kube.resources import LEASES

log = logging.getLogger(__name__)


FIELD_MANAGER = "leader-election"
MOMENT = 0.001
"""Seconds; a timer may fire a clock tick early, so what is waited for is a little later."""


class LeadershipLost(Exception):
    """The lease could not be renewed in time, or another holds it."""


class LeaseTiming(NamedTuple):
    """Seconds."""

    duration: float = 15.0
    """After which others may take a lease that does not change."""
    renew_deadline: float = 10.0
    """After which a holder without a successful renewal stops."""
    retry: float = 2.0
    """Between renewals, and between attempts to get the lease."""


@dataclass
class LeaderElector:
    """Takes part in the election of one Lease.

    Args:
        client: the API server.
        key: where the Lease is; it is created when missing.
        identity: who we are, unique for each process.
        timing: see `LeaseTiming`.
        now: wall clock, for the times written into the Lease.
        rng: randomness for jitter.
        on_change: called with True when leadership begins and False when it ends.
    """

    client: KubeClient
    key: Key
    identity: str
    timing: LeaseTiming = field(default_factory=LeaseTiming)
    now: Callable[[], datetime] = lambda: datetime.now(UTC)
    rng: random.Random = field(default_factory=random.Random)
    on_change: Callable[[bool], None] = lambda leading: None

    def __post_init__(self) -> None:
        self._lease: Object = {}
        self._changed_at = float("-inf")
        self.former_expiry: datetime | None = None
        """When the lease that we took was to end, by its holder's clock; None if there was none."""

    @property
    def holder(self) -> str:
        """Who held the lease when it was last seen; empty for nobody."""
        return str(_spec(self._lease).get("holderIdentity") or "")

    async def run(self, lead: Callable[[], Coroutine[Any, Any, None]]) -> None:
        """Wait for the lease, then run `lead` for as long as it is ours.

        `lead` is cancelled, and waited for, when leadership is lost or this is cancelled; only then is the
        lease released. Returns, and releases, when `lead` returns.

        Raises:
            LeadershipLost: the process must not go on as leader; run again or exit.
        """
        try:
            renewed_at = await self._acquire()
        except asyncio.CancelledError:
            await self._release_if_taken()
            raise
        self.on_change(True)
        log.info("leading as %s", self.identity)
        lost = False
        work = asyncio.create_task(lead(), name="leader")
        try:
            await self._renew_while(work, renewed_at)
        except LeadershipLost:
            lost = True
            raise
        finally:
            await _end(work)
            self.on_change(False)
            if not lost:
                await self._release()
        await work

    # Getting it

    async def _acquire(self) -> float:
        """Returns when the lease is ours, with the time before the write that made it so."""
        clock = asyncio.get_running_loop().time
        while True:
            began = clock()
            try:
                async with asyncio.timeout(self.timing.renew_deadline):
                    taken = await self._try_to_take()
                if taken:
                    return began
                await self._wait_for_change()
            except (AlreadyExists, Conflict):
                log.debug("another candidate was faster")
                await asyncio.sleep(self._jittered() / 20)
            except (ApiError, TimeoutError) as error:
                log.warning("lease %s: %s", self.key, error or "no answer in time")
                await asyncio.sleep(self._jittered())

    async def _try_to_take(self) -> bool:
        try:
            self._observe(await self.client.get(LEASES, self.key.namespace, self.key.name))
        except NotFound:
            self._observe(await self._create())
            return True
        if self._another_holds_it():
            return False
        spec = self._renewed()
        if self.holder != self.identity:
            self.former_expiry = _expiry(_spec(self._lease))
            transitions = _spec(self._lease).get("leaseTransitions")
            spec["leaseTransitions"] = (transitions if isinstance(transitions, int) else 0) + 1
            spec["acquireTime"] = spec["renewTime"]
        await self._put(spec)
        return True

    def _another_holds_it(self) -> bool:
        has_expired = asyncio.get_running_loop().time() >= self._expires_at()
        return self.holder not in {"", self.identity} and not has_expired

    async def _wait_for_change(self) -> None:
        """Until the Lease is released, deleted or expired, or the watch ended; else `ApiError`."""
        clock = asyncio.get_running_loop().time
        began = clock()
        events = self.client.watch(
            LEASES,
            self.key.namespace,
            resource_version=resource_version_of(self._lease),
            field_selector=f"metadata.name={self.key.name}",
        )
        try:
            async with asyncio.timeout_at(self._expires_at() + MOMENT) as limit, aclosing(events):
                async for event in events:
                    if event["type"] == "BOOKMARK":
                        continue
                    if event["type"] == "DELETED":
                        return
                    self._observe(event["object"])
                    if not self.holder:
                        return
                    if limit.expired():
                        return
                    limit.reschedule(self._expires_at() + MOMENT)
                if clock() - began < self.timing.retry:
                    await asyncio.sleep(self._jittered())
        except TimeoutError:
            return

    # Keeping it

    async def _renew_while(self, work: asyncio.Task[None], renewed_at: float) -> None:
        clock = asyncio.get_running_loop().time
        wait = self.timing.retry
        while True:
            deadline = renewed_at + self.timing.renew_deadline
            await asyncio.wait({work}, timeout=min(wait, max(0.0, deadline - clock())))
            if work.done():
                return
            if clock() >= deadline - MOMENT:
                raise LeadershipLost(f"not renewed for {self.timing.renew_deadline:.0f} s")
            began = clock()
            try:
                async with asyncio.timeout_at(deadline):
                    await self._renew()
                renewed_at, wait = began, self.timing.retry
            except TimeoutError:
                continue
            except ApiError as error:
                log.warning("lease %s can't be renewed: %s", self.key, error)
                wait = min(self._jittered(), self.timing.retry)

    async def _renew(self) -> None:
        try:
            await self._put(self._renewed())
        except NotFound:
            self._observe(await self._create())
        except Conflict:
            # Somebody touched it, or our last write went through without our hearing of it.
            if not await self._still_ours():
                raise LeadershipLost(f"the lease is held by {self.holder or 'nobody'}") from None
            await self._put(self._renewed())

    async def _still_ours(self) -> bool:
        self._observe(await self.client.get(LEASES, self.key.namespace, self.key.name))
        return self.holder == self.identity

    async def _release_if_taken(self) -> None:
        """A stop may come between the write that takes the lease and its answer."""
        if self._another_holds_it():
            return
        try:
            async with asyncio.timeout(self.timing.retry):
                is_ours = await self._still_ours()
        except (ApiError, TimeoutError):
            return
        if is_ours:
            await self._release()

    async def _release(self) -> None:
        # A second is the shortest the API allows; nobody holds it anyway.
        spec = {"holderIdentity": "", "leaseDurationSeconds": 1, "renewTime": self._time()}
        try:
            async with asyncio.timeout(self.timing.retry):
                try:
                    await self._put(spec)
                except Conflict:
                    if not await self._still_ours():
                        return
                    await self._put(spec)
            log.info("lease %s released", self.key)
        except (ApiError, TimeoutError) as error:
            log.warning("lease %s can't be released, it expires by itself: %s", self.key, error)

    # The Lease

    async def _create(self) -> Object:
        spec = self._renewed()
        lease = {
            "apiVersion": LEASES.api_version,
            "kind": LEASES.kind,
            "metadata": {"namespace": self.key.namespace, "name": self.key.name},
            "spec": spec | {"acquireTime": spec["renewTime"], "leaseTransitions": 0},
        }
        return await self.client.create(lease, field_manager=FIELD_MANAGER)

    def _renewed(self) -> Object:
        seconds = round(self.timing.duration)
        return {"holderIdentity": self.identity, "leaseDurationSeconds": seconds, "renewTime": self._time()}

    async def _put(self, spec: Object) -> None:
        changed = {**self._lease, "spec": {**_spec(self._lease), **spec}}
        self._observe(await self.client.replace(changed, field_manager=FIELD_MANAGER))

    def _observe(self, lease: Object) -> None:
        if resource_version_of(lease) != resource_version_of(self._lease):
            self._changed_at = asyncio.get_running_loop().time()
        self._lease = lease

    def _expires_at(self) -> float:
        seconds = _spec(self._lease).get("leaseDurationSeconds")
        theirs = float(seconds) if isinstance(seconds, int) and seconds > 0 else self.timing.duration
        return self._changed_at + theirs

    def _jittered(self) -> float:
        return self.timing.retry * self.rng.uniform(0.5, 1.2)

    def _time(self) -> str:
        return self.now().astimezone(UTC).strftime("%Y-%m-%dT%H:%M:%S.%fZ")


def _spec(lease: Object) -> Object:
    spec = lease.get("spec")
    return spec if isinstance(spec, dict) else {}


def _expiry(spec: Object) -> datetime | None:
    try:
        renewed = datetime.fromisoformat(spec["renewTime"]).astimezone(UTC)
        return renewed + timedelta(seconds=spec["leaseDurationSeconds"])
    except (KeyError, TypeError, ValueError, OverflowError):
        return None


async def _end(work: asyncio.Task[None]) -> None:
    """Cancel and wait, however often we are cancelled meanwhile: the lease may go only after the work."""
    cancelled = False
    while not work.done():
        work.cancel()
        try:
            await asyncio.wait({work})
        except asyncio.CancelledError:
            cancelled = True
    if cancelled:
        raise asyncio.CancelledError

"""Finds out, for a gateway that is stopping, whether its held requests wait in vain (rule G8).

The files of a terminating Pod change no more, and the gateway has no credentials. So it asks the model's
Service. A deleted model has left DNS, and for any other a gateway that stays has the operator's notice.
`lifecycle` runs this once the listeners are closed. The gateway only asks, so no caller can end a wait.
"""

from __future__ import annotations

import asyncio
import math
from collections.abc import Awaitable, Callable, Iterable, Sequence
from dataclasses import dataclass
from typing import Final

from noctaya_api import names
from noctaya_api.turn_limits import STUCK_RENEW_SECONDS
from pydantic import BaseModel, Field, ValidationError

from noctaya_gateway.backends import discovery
from noctaya_gateway.backends.balancer import Address
from noctaya_gateway.backends.json_client import Unreadable, read_json
from noctaya_gateway.backends.probe import HttpProbe
from noctaya_gateway.backends.search_domains import absolute

INTERVAL: Final = 2.0
"""Seconds between two questions about a model."""
TIMEOUT: Final = 3.0
CONFIRM_AFTER: Final = 25.0
"""Seconds for which the answers must agree. An autoscaler has announced its node by then."""
RENEWAL_COUNTS: Final = 2 * STUCK_RENEW_SECONDS
"""Seconds for which a renewal shows that the operator still means its notice."""
ALWAYS_THERE: Final = "kubernetes.default.svc"
"""Every cluster has this Service. A name server that doesn't know it says nothing about others."""


class Prospect(BaseModel):
    """What a gateway that stays says about a model, in its `/readyz`."""

    stuck: int | None = Field(
        default=None,
        exclude_if=lambda value: value is None,
        description="present, and growing, while a gateway stops and nothing is under way for `service`",
    )
    under_way: bool = Field(
        default=False,
        exclude_if=lambda value: not value,
        description="whether the operator has announced a download or another step; only for one service",
    )
    queued: bool = Field(
        default=False,
        exclude_if=lambda value: not value,
        description="whether `activationTimeout` stands still for that step",
    )


Ask = Callable[[Address, str], Awaitable[Prospect]]


@dataclass
class _Signs:
    """What the last answers about one model have in common. Times are those of the loop."""

    missing_since: float | None = None
    is_deleted: bool = False
    stuck_since: float | None = None
    renewal: int = 0
    renewed_at: float = -math.inf
    answered_at: float = -math.inf
    was_under_way: bool = False
    queued_at: float = -math.inf

    def note_name(self, now: float, *, is_missing: bool) -> None:
        if not is_missing:
            self.missing_since = None
        elif self.missing_since is None:
            self.missing_since = now
        self.is_deleted = self.missing_since is not None and now >= self.missing_since + CONFIRM_AFTER

    def note_prospect(self, now: float, prospect: Prospect) -> None:
        self.answered_at = now
        self.was_under_way |= prospect.under_way
        self.queued_at = now if prospect.queued else -math.inf
        renewal = prospect.stuck
        if renewal is None:
            self.stuck_since = None
        elif self.stuck_since is None:
            self.stuck_since = now
            self.renewal = renewal
        elif renewal > self.renewal:
            self.renewal = renewal
            self.renewed_at = now

    def is_stuck(self, now: float) -> bool:
        """Only a renewal counts, since a notice outlives an operator that is down."""
        if self.stuck_since is None or now > self.renewed_at + RENEWAL_COUNTS:
            return False
        return self.renewed_at >= self.stuck_since + CONFIRM_AFTER


async def ask_gateway(address: Address, service: str) -> Prospect:
    """Ask a gateway about the service `namespace/name`. Raises Unreadable and ValidationError."""
    probe = HttpProbe(path=names.PATH_READYZ, host=address.host.removesuffix("."), timeout=TIMEOUT)
    page = await read_json(probe, address, f"{names.PATH_READYZ}?service={service}")
    return Prospect.model_validate(page)


class Outlook:
    """What the Services of a gateway's models say about them.

    Args:
        public_service: `NAME.NAMESPACE.svc`, where `*` stands for each model's name.
        search: the machine's search list of domains.
    """

    def __init__(
        self,
        public_service: str,
        *,
        search: Sequence[str] = (),
        resolve: discovery.Resolve = discovery.resolve,
        ask: Ask = ask_gateway,
    ) -> None:
        self._public_service = public_service
        self._search = search
        self._resolve = resolve
        self._ask = ask
        self._clock = asyncio.get_running_loop().time
        self._signs: dict[str, _Signs] = {}

    def is_hopeless(self, model: str) -> bool:
        """Tell whether it is known that the model is deleted, or that nothing is under way for it."""
        signs = self._signs.get(model)
        return signs is not None and (signs.is_deleted or signs.is_stuck(self._clock()))

    def is_under_way(self, model: str) -> bool:
        """Tell whether a gateway that still answers has reported a step that ends with the model's start."""
        signs = self._signs.get(model)
        if signs is None or not signs.was_under_way:
            return False
        return self._clock() < signs.answered_at + CONFIRM_AFTER

    def is_queued(self, model: str) -> bool:
        """Tell whether the timeouts stand still at the gateway that has just answered."""
        signs = self._signs.get(model)
        return signs is not None and self._clock() < signs.queued_at + CONFIRM_AFTER

    async def follow(self, awaited: Callable[[], Iterable[str]]) -> None:
        """Keep asking about the models that requests wait for."""
        while True:
            self._signs = {model: self._signs.get(model) or _Signs() for model in awaited()}
            await asyncio.gather(*map(self._look, self._signs))
            await asyncio.sleep(INTERVAL)

    async def _look(self, model: str) -> None:
        signs = self._signs[model]
        host = self._public_service.replace("*", model)
        exists = await self._exists(host)
        is_missing = exists is False and await self._exists(ALWAYS_THERE) is True
        signs.note_name(self._clock(), is_missing=is_missing)
        if not exists:
            return
        name, namespace, _ = host.split(".")
        address = Address(absolute(host, self._search), names.SERVICE_PORT)
        try:
            async with asyncio.timeout(TIMEOUT):
                prospect = await self._ask(address, f"{namespace}/{name}")
        except (Unreadable, ValidationError, TimeoutError):
            return  # no other gateway is ready, or a network policy is in the way
        signs.note_prospect(self._clock(), prospect)

    async def _exists(self, host: str) -> bool | None:
        """Look a Service up; None if DNS can't say."""
        try:
            async with asyncio.timeout(TIMEOUT):
                return bool(await self._resolve(absolute(host, self._search), names.SERVICE_PORT))
        except OSError:
            return None

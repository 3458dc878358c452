"""Asks the gateways of services that are being stopped whether they have drained. No others are asked."""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from noctaya_operator.decide.turns.stop import after_stop, going_on, stop_status, with_stop
from noctaya_operator.kube.objects import Key, Object, key_of
from noctaya_operator.observe.activity_poller import ActivityPoller
from noctaya_operator.observe.caches import Caches
from noctaya_operator.observe.contenders import Contenders
from noctaya_operator.plan.turns import TurnOrders
from noctaya_operator.watched import Watched

POLL_INTERVAL: Final = 0.25


class Stops:
    """Turns stop requests into orders. It needs a poller of its own, and works while turns are off too."""

    def __init__(self, caches: Caches, activity: ActivityPoller) -> None:
        self._caches = caches
        self._activity = activity
        self._contenders: dict[Key, Contenders] = {}
        self._gateways: dict[Key, list[Object]] = {}

    def subscribe(self, enqueue: Callable[[Key], None]) -> None:
        """Call `enqueue` with each service that one of its gateways has reported something new about."""

        def changed(pod: Key) -> None:
            for service, gateways in self._gateways.items():
                if pod in map(key_of, gateways):
                    enqueue(service)

        self._activity.subscribe(changed)

    def orders(self, watched: Watched, of_referee: TurnOrders) -> TurnOrders:
        """Add to the referee's orders what follows from the service's last stop request."""
        key, status = key_of(watched.service), stop_status(watched)
        if status is None:
            self.forget(key)
            return of_referee
        if (stop := going_on(status)) is None:
            orders = after_stop(of_referee, watched, status)
        else:
            if key not in self._contenders:
                self._contenders[key] = Contenders(self._caches, self._activity, single_tenant=False)
            contenders = self._contenders[key]
            self._gateways[key] = contenders.gateways(key, watched.now)
            self._poll()
            observed = contenders.observe([key], {}, {str(key): stop.turn(str(key))}, watched.now)
            orders = with_stop(of_referee, watched, stop, observed[key])
        if going_on(orders.stop) is None:
            self.forget(key)
        return orders

    def forget(self, service: Key) -> None:
        """Stop asking about a service."""
        if self._contenders.pop(service, None) is not None:
            del self._gateways[service]
            self._poll()

    async def close(self) -> None:
        """Stop asking."""
        await self._activity.close()

    def _poll(self) -> None:
        pods = [pod for gateways in self._gateways.values() for pod in gateways]
        self._activity.follow(pods, (), interval=POLL_INTERVAL)

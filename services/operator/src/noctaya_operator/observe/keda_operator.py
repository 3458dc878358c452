"""Watches whether KEDA's operator runs. One that is down leaves its ScaledObjects looking healthy."""

from __future__ import annotations

from collections.abc import Callable
from datetime import datetime
from typing import Final

from noctaya_api import names

from noctaya_operator.kube.objects import Object, key_of, labels_of, metadata_of
from noctaya_operator.kube.resources import DEPLOYMENTS
from noctaya_operator.observe.caches import Caches
from noctaya_operator.watched import KedaOutage

_SELECTOR: Final = "app.kubernetes.io/name=keda-operator"


class KedaOperator:
    """Knows since when none of KEDA's Deployments has a ready Pod. If it finds none, it knows nothing."""

    def __init__(self, caches: Caches, now: Callable[[], datetime]) -> None:
        self.outage: KedaOutage | None = None
        self._now = now
        self._changed: Callable[[], None] = lambda: None
        self.reflector = caches.new_reflector(DEPLOYMENTS, label_selector=_SELECTOR, keep=_keep)
        self.reflector.subscribe(self._look)
        # An operator that is limited to some namespaces has no right to see KEDA's.
        if caches.namespaces is None:
            self.reflector.needed.set()

    def subscribe(self, changed: Callable[[], None]) -> None:
        """Call `changed` when an outage begins or ends."""
        self._changed = changed

    def _look(self, _old: Object | None, _new: Object | None) -> None:
        # A tenant can give our own Deployments that label, with `commonMetadata`.
        found = [each for each in self.reflector.cache if not each["isOurs"]]
        is_down = bool(found) and not any(each["isReady"] for each in found)
        if is_down == (self.outage is not None):
            return
        self.outage = KedaOutage(str(min(map(key_of, found))), self._now()) if is_down else None
        self._changed()


def _keep(deployment: Object) -> Object:
    return {
        "metadata": {name: metadata_of(deployment).get(name) for name in ("namespace", "name", "uid")},
        "isOurs": labels_of(deployment).get(names.LABEL_MANAGED_BY) == names.MANAGED_BY,
        "isReady": bool((deployment.get("status") or {}).get("readyReplicas")),
    }

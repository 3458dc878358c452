"""Decides which Pods to replace because HAMi's webhook was away when they were created. Pure.

That webhook gives a Pod to HAMi's scheduler, and it fails open. A Pod's scheduler can't be changed, so only a
new Pod helps. Naming the scheduler in the template would restart running engines, and its name is a setting.
"""

from __future__ import annotations

from collections.abc import Iterator
from datetime import timedelta
from typing import Final

from noctaya_api.conditions import StepReason

from noctaya_operator.decide.turns.room_requests import missed_hami
from noctaya_operator.decide.writes import Verb, Write
from noctaya_operator.kube.objects import key_of
from noctaya_operator.kube.pods import active
from noctaya_operator.kube.resources import PODS
from noctaya_operator.object_names import ObjectRef
from noctaya_operator.report.pod_wait import created_at
from noctaya_operator.snapshot import Snapshot, engines

REPLACE_AFTER: Final = timedelta(seconds=15)
"""Limits how many Pods are created while HAMi stays away. Passes repeat anyway while a Pod has no node."""


def missed_replacements(snapshot: Snapshot) -> Iterator[Write]:
    """Yield the deletions of the engine's Pods that no scheduler will ever place."""
    for pod in filter(active, engines(snapshot.pods)):
        if missed_hami(pod) and snapshot.now >= created_at(pod, snapshot.now) + REPLACE_AFTER:
            yield Write(Verb.DELETE, ObjectRef(PODS, key_of(pod)), StepReason.DELETE_FAILING_POD, pod)

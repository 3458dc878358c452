"""The deletion costs by which a ReplicaSet picks the replica that a scale-in takes. Pure.

A ReplicaSet removes the Pods that aren't ready first, then those with the lowest cost, and only then looks at
their nodes and ages.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from itertools import permutations
from typing import Final

from noctaya_api import names
from noctaya_api.gateway_services import ListedService
from noctaya_core.scaling.stop_order import Loss, loss_of

from noctaya_operator.facts.facts import FrontendFacts
from noctaya_operator.facts.suspects import closed_replicas, is_at
from noctaya_operator.judge.examination import only_errors
from noctaya_operator.kube.objects import Key, Object, annotations_of, key_of
from noctaya_operator.kube.pods import is_ready
from noctaya_operator.plan.turns import FIRST_TO_STOP, NEXT_TO_STOP, deletion_cost
from noctaya_operator.report.turns import yielding_pods

_ANSWERING: Final = range(2_000_000_000, 2_000_001_000)
"""The costs of replicas with long answers. A cost outside this unusual range counts as the user's own."""
_FORMER: Final = ("-2147483647", "-2147483646")
"""`FIRST_TO_STOP` and `NEXT_TO_STOP` up to release 0.8."""


def deletion_costs(facts: FrontendFacts) -> dict[Key, dict[str, str | None]]:
    """Find the annotations to change so that replicas stop in the right order; None removes a cost."""
    pods, reports = facts.active_pods(names.LABEL_LLMSERVICE), facts.gateway_health
    yielding = set(map(key_of, yielding_pods(facts)))
    wanted: dict[Key, str | None] = {}
    closed = closed_replicas(facts)
    working = []
    for pod in pods:
        if key_of(pod) in yielding:
            wanted[key_of(pod)] = FIRST_TO_STOP
        elif reports and _is_failing(pod, reports, closed):
            wanted[key_of(pod)] = NEXT_TO_STOP
        elif _written(pod) in {FIRST_TO_STOP, *_FORMER}:
            wanted[key_of(pod)] = None
        elif yielding and deletion_cost(pod) < int(FIRST_TO_STOP):
            wanted[key_of(pod)] = None  # a user's cost would stop this Pod in place of the drained one
        elif reports is None:
            continue  # a new operator has not heard the gateways yet
        elif _written(pod) == NEXT_TO_STOP:
            wanted[key_of(pod)] = None
        elif is_ready(pod) and (_written(pod) is None or deletion_cost(pod) in _ANSWERING):
            working.append(pod)
    wanted |= _costs_by_answers(working, reports or ())
    present = {key_of(pod): _written(pod) for pod in pods}
    return {
        key: {names.ANNOTATION_POD_DELETION_COST: cost}
        for key, cost in wanted.items()
        if cost != present[key]
    }


def _is_failing(pod: Object, reports: Sequence[ListedService], closed: Collection[str]) -> bool:
    """Tell whether a replica is of no use. A closed one with a long answer may only be busy with that."""
    is_closed = any(is_at(pod, address) for address in closed)
    return only_errors(pod, reports) or (is_closed and not _loss(pod, reports).answer_seconds)


def _costs_by_answers(pods: Sequence[Object], reports: Sequence[ListedService]) -> Mapping[Key, str | None]:
    """Rank the Pods by what they have to lose, unless their present costs give that order already."""
    losses = {key_of(pod): _loss(pod, reports) for pod in pods}
    costs = {key_of(pod): deletion_cost(pod) for pod in pods}
    if all(costs[one] < costs[other] for one, other in permutations(costs, 2) if losses[one] < losses[other]):
        return {}
    ranks = {loss: rank for rank, loss in enumerate(sorted(set(losses.values())))}
    return {key: str(_ANSWERING[ranks[loss]]) if ranks[loss] else None for key, loss in losses.items()}


def _loss(pod: Object, reports: Sequence[ListedService]) -> Loss:
    entries = [entry for report in reports for entry in report.replicas if is_at(pod, entry.address)]
    return loss_of(entries, is_ready=True, is_failing=False)


def _written(pod: Object) -> str | None:
    return annotations_of(pod).get(names.ANNOTATION_POD_DELETION_COST)

"""Finds the replicas that have been loading for much longer than usual."""

from __future__ import annotations

from collections.abc import Iterator

from noctaya_api.conditions import ObservationReason
from noctaya_core.engine.slow_load import UsualLoad, usual_load

from noctaya_operator.cluster.conditions import records_of
from noctaya_operator.cluster.crashes import engine_started
from noctaya_operator.cluster.symptoms import Finding, finding
from noctaya_operator.facts.facts import Facts
from noctaya_operator.judge.start import is_loading, load_seconds
from noctaya_operator.kube.objects import key_of


def slow_loads(facts: Facts) -> Iterator[Finding]:
    """Yield a finding for each such replica. It is a soft one, so requests go on waiting."""
    for pod, usual, left in _loads(facts):
        if left <= 0:
            remedy = "if it hangs, delete the Pod, or let the runtime's health.startup end such loads sooner"
            yield finding(ObservationReason.SLOW_LOAD, usual.complaint(f"Pod {pod}")).with_remark(remedy)


def next_slow_load(facts: Facts) -> float | None:
    """Count the seconds until a load turns slow."""
    return min((left for _, _, left in _loads(facts) if left > 0), default=None)


def _loads(facts: Facts) -> Iterator[tuple[str, UsualLoad, float]]:
    """Yield the name of each Pod that loads, the usual load, and the seconds that are left of its limit."""
    if facts.update is not None and facts.update.runs_successor:
        return  # earlier loads say nothing about an update, which has time limits of its own
    pods = [pod for pod in facts.backend_pods if is_loading(pod) and not engine_started(pod)]
    if pods and (usual := usual_load(records_of(facts.status))):
        for pod in pods:
            yield key_of(pod).name, usual, usual.limit - load_seconds(pod, facts)

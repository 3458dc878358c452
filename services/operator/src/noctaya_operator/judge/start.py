"""Reaches the verdict on a start, from the Pods of one revision and what holds them back.

Only progress has to be recognised. A Pod with a node has time limits, and a Pod without one waits, so a
failure that has no name here gets a verdict too.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace
from datetime import datetime
from typing import Final

from noctaya_api import names
from noctaya_api.conditions import ObservationReason, WaitCause
from noctaya_core.cluster.pull_failure import is_wrong_image
from noctaya_core.cluster.quotas import is_quota_full
from noctaya_core.cluster.waits import WAITS, Outlook
from noctaya_core.update.failure import FINAL_CRASHES, PROBE_FAILED, Failure
from noctaya_service.text.log_text import safe_line

from noctaya_operator.cluster.crashes import OUT_OF_MEMORY
from noctaya_operator.cluster.symptoms import Finding, pod_symptom, refusal
from noctaya_operator.facts.facts import Facts
from noctaya_operator.facts.pod_wait import MAX_DETAIL
from noctaya_operator.judge.admission import ENGINE, PodRefusal, replica_failure
from noctaya_operator.judge.demand import runs_for_trial
from noctaya_operator.judge.diagnosis import Diagnosis
from noctaya_operator.judge.prewarm import duration_text
from noctaya_operator.judge.probe import ProbeResult, Proof
from noctaya_operator.judge.standby import waits_for_device
from noctaya_operator.judge.turns import is_queued
from noctaya_operator.judge.verdict import Failed, Impossible, Progressing, Serving, StartVerdict, Waiting
from noctaya_operator.kube.objects import Object, condition_of, created_at, deleting, labels_of
from noctaya_operator.kube.pods import (
    INIT,
    MAIN,
    active,
    container_runs,
    container_status,
    container_statuses,
    finished,
    is_ready,
    node_of,
    state_of,
)
from noctaya_operator.plan.revision import stamp_of
from noctaya_operator.plan.turns import TurnOrders
from noctaya_operator.render.backend import progress_deadline

CONTROLLER_DELAY: Final = 5.0
"""Seconds for which a Deployment may report its former template, and a Pod may hide its crash."""
CLUSTER_DELAY: Final = 60.0
"""Seconds in which an autoscaler may offer a node, and a missing object may still be applied."""
FIRST_ANSWER: Final = 300.0
"""The least seconds for an answer to the probe, since an engine may compile its kernels first."""


def judge_start(
    facts: Facts,
    pods: Sequence[Diagnosis],
    *,
    stamp: str,
    probe: ProbeResult,
    turns: TurnOrders,
    forecast: PodRefusal | None,
) -> StartVerdict:
    """Judge the start of the revision whose Pods have this stamp."""
    own = [each for each in pods if stamp_of(each.pod) == stamp]
    has_ready = any(is_ready(each.pod) for each in own)
    ready_counts = has_ready and probe.proof in {Proof.REFUSED, Proof.SKIPPED}
    if ready_counts or probe.proof is Proof.ANSWERED:
        return Serving()
    if failure := next(_failures(facts, own, probe, stamp), None):
        return Failed(failure)
    if failure := next(_refusals(facts, stamp, forecast), None):
        return Impossible(failure)
    if waits_for_device(facts.status.standby):
        return Waiting(_no_node("other models use its device"), is_coming=True)
    if has_ready or node_of(each.pod for each in own):
        return Progressing(awaits_answer=has_ready)
    return _without_node(facts, turns)


def is_loading(pod: Object) -> bool:
    """Tell whether a Pod's engine runs, and is not ready."""
    # A supervisor's time includes its wait for the device, and it limits the load itself.
    is_supervised = names.LABEL_STANDBY in labels_of(pod)
    return container_runs(pod, names.CONTAINER_SERVING) and not (is_ready(pod) or is_supervised)


def load_seconds(pod: Object, facts: Facts) -> float:
    """Count for how long a Pod's engine has been loading; 0 before and after that."""
    if not is_loading(pod):
        return 0.0
    engine = container_status(pod, names.CONTAINER_SERVING)
    return facts.age((state_of(engine, "running") or {}).get("startedAt"))


def silent_seconds(pod: Object, probe: ProbeResult, facts: Facts) -> float:
    """Count for how long a ready Pod has left the probe unanswered."""
    if not (probe.is_under_way and is_ready(pod)):
        return 0.0
    return facts.age(condition_of(pod, "Ready").get("lastTransitionTime"))


def _failures(facts: Facts, pods: Sequence[Diagnosis], probe: ProbeResult, stamp: str) -> Iterator[Failure]:
    """Yield the failures of Pods that have a node, the most telling first."""
    crash = _crash(pods)
    if probe.proof is Proof.FAILED:
        if crash is not None:
            yield replace(
                crash, reason=PROBE_FAILED, message=f"at a test request, {crash.message}", may_pass=True
            )
        # If the engine has died, the grace lets its log be read before its Pod is removed.
        yield Failure(
            PROBE_FAILED,
            probe.message,
            may_pass=True,
            grace=CONTROLLER_DELAY,
            probe_status=probe.status,
            missed=probe.finding.missed,
        )
    if crash is not None:
        yield crash
    for each in pods:
        yield from _of_containers(each.pod, each.symptom)
    yield from _of_ended_pods(facts, stamp)
    for each in pods:
        if node_of([each.pod]) and (failure := _out_of_time(facts, each.pod, probe)):
            yield failure


def _crash(pods: Sequence[Diagnosis]) -> Failure | None:
    """Describe the engine's last crash. The first one decides already, because requests wait."""
    crashes = {each.crash: each.said for each in pods if each.crash}
    if not crashes:
        return None
    crash = max(crashes)
    said = crashes[crash]
    is_oom = crash.reason == OUT_OF_MEMORY
    reason = ObservationReason.OOM_KILLED if is_oom else ObservationReason.CRASH_LOOP_BACK_OFF
    ending = "ran out of memory" if is_oom else f"ended with exit code {crash.exit_code}"
    remedy = f"; {said.remedy}" if said and said.remedy else ""
    is_final = said is not None and said.cause in FINAL_CRASHES
    return Failure(reason, f"the new engine {ending}{remedy}", said, may_pass=not is_final)


def _of_containers(pod: Object, symptom: Finding) -> Iterator[Failure]:
    """Yield a hard symptom, also of a sidecar."""
    sidecars = {str(each.get("name")) for each in container_statuses(pod, MAIN)} - {names.CONTAINER_SERVING}
    found = min([symptom, *(pod_symptom(pod, container=name) for name in sidecars)])
    if found.hard:
        waits = (state_of(each, "waiting") or {} for each in container_statuses(pod, INIT, MAIN))
        yield Failure(found.reason, found.message, may_pass=not any(map(is_wrong_image, waits)))


def _of_ended_pods(facts: Facts, stamp: str) -> Iterator[Failure]:
    """Yield the evictions and rejections of this try. The Pods of earlier tries stay for days."""
    if facts.update is None or not facts.update.runs_successor:
        return
    since = datetime.fromisoformat(facts.update.status.since)
    for pod in filter(finished, facts.pods):
        is_of_this_try = stamp_of(pod) == stamp and created_at(pod, facts.now) >= since
        if is_of_this_try and names.LABEL_RUNTIME in labels_of(pod) and not deleting(pod):
            words = ": ".join(filter(None, map(pod["status"].get, ("reason", "message"))))
            message = (
                f"node {node_of([pod])} ended the new Pod ({safe_line(words, limit=MAX_DETAIL).rstrip('. ')})"
            )
            yield Failure(ObservationReason.POD_REJECTED, message, may_pass=True)


def _out_of_time(facts: Facts, pod: Object, probe: ProbeResult) -> Failure | None:
    """A Pod on a node has one time limit to start its engine, one to load, and one to answer the probe."""
    update = facts.update
    reason: str = ObservationReason.START_FAILED
    if is_ready(pod):
        took = silent_seconds(pod, probe, facts)
        limit = time_to_answer(facts)
        reason = PROBE_FAILED
        message = f"the new engine did not answer a test request within {duration_text(int(limit))}"
        message = probe.message or message
    elif state_of(container_status(pod, names.CONTAINER_SERVING), "running") is not None:
        took = load_seconds(pod, facts)
        limit, name = _time_limit(
            facts, may_take_long=bool(update and update.good and update.good.loads_slowly)
        )
        message = f"the new engine was not ready within {name}"
    else:
        took = facts.age(condition_of(pod, "PodScheduled").get("lastTransitionTime"))
        # No request waits for a trial, so a large image may take its time.
        limit, name = _time_limit(facts, may_take_long=facts.plan.replicas_download or runs_for_trial(facts))
        message = f"the new Pod's images and volumes were not ready within {name}"
    if took < limit:
        return None
    if node_of([pod]) in facts.unready_nodes:
        return Failure(
            ObservationReason.NODE_LOST, "the new Pod's node was lost during the start", may_pass=True
        )
    return Failure(reason, message, may_pass=True, probe_status=probe.status if is_ready(pod) else None)


def _time_limit(facts: Facts, *, may_take_long: bool) -> tuple[float, str]:
    """Give the seconds for one step of a start, and the name of that limit."""
    plan = facts.plan
    is_warm = plan.min_replicas > 0 or any(map(is_ready, filter(active, facts.engines)))
    # A service that is never cold may well load for longer than its activationTimeout.
    if may_take_long or is_warm:
        return progress_deadline(plan), "the Deployment's progress deadline"
    return plan.scaling.activation_timeout.seconds, "scaling.activationTimeout"


def time_to_answer(facts: Facts) -> float:
    """Give the seconds for the probe. A further try gets more, so that a slow engine arrives in the end."""
    first = max(FIRST_ANSWER, facts.plan.scaling.activation_timeout.seconds)
    is_retry = facts.update is not None and facts.update.is_retry
    # A model that never sleeps may have no room for a further try.
    is_last_chance = is_retry or facts.plan.min_replicas > 0
    return max(first, progress_deadline(facts.plan)) if is_last_chance else first


def _refusals(facts: Facts, stamp: str, forecast: PodRefusal | None) -> Iterator[Failure]:
    """A refusal may pass, because a rule or a quota can change without an edit of the service."""
    if facts.live_stamp != stamp:
        return
    # Beside running Pods, a refusal is reported only if it is certain.
    has_replica = any(map(is_ready, facts.engines))
    if forecast and forecast.part == ENGINE and (forecast.blocks or has_replica):
        yield Failure(forecast.reason, forecast.message, may_pass=True)
    denial = replica_failure(facts.deployment or {})
    if denial and not is_quota_full(denial):
        reason, cause = refusal(denial)
        yield Failure(reason, f"the new Pod can't be created: {cause}", may_pass=True, grace=CONTROLLER_DELAY)
    if facts.placing.missing_mount:
        message = f"the new Pod can't mount a volume: {facts.placing.missing_mount}"
        yield Failure(ObservationReason.START_FAILED, message, may_pass=True, grace=CLUSTER_DELAY)


def _without_node(facts: Facts, turns: TurnOrders) -> Waiting | Impossible:
    wait = facts.pod_wait
    fit = facts.update_fit
    is_coming = fit.room_can_be_made or is_queued(turns)
    if wait is None or wait.download:
        return Waiting(_no_node(fit.shortage or "no scheduler has placed it"), is_coming=is_coming)
    cause = _no_node(fit.shortage or wait.message, wait.cause)
    denial = replica_failure(facts.deployment or {})
    outlook = Outlook.OCCUPIED if is_quota_full(denial) else WAITS[wait.cause].outlook
    match outlook:
        case Outlook.COMING:
            return Waiting(cause, is_coming=True)
        case Outlook.REFUSED:
            return Impossible(_no_node(wait.message, wait.cause))
        case Outlook.NO_NODE_SUITS if fit.shortage and not is_coming:
            return Impossible(cause)
        case Outlook.NO_NEW_NODE:
            return Waiting(_no_node(wait.message, wait.cause), is_coming=is_coming)
    return Waiting(cause, is_coming=is_coming, is_occupied=outlook is Outlook.OCCUPIED)


def _no_node(why: str, reason: str = WaitCause.UNSCHEDULABLE) -> Failure:
    return Failure(reason, f"the new Pod got no node: {why}", may_pass=True, grace=CLUSTER_DELAY)

"""What is remembered of a revision that has served."""

from __future__ import annotations

from noctaya_api import names
from noctaya_api.keep import time_text
from noctaya_api.messages.probe import Mode
from noctaya_api.v1alpha1.llmservice_update import MAX_INPUTS_LENGTH, GoodRevision
from noctaya_core.cluster.pull_failure import OURS
from noctaya_core.update.baseline import is_missed_too, probed_path

from noctaya_operator.cluster.crashes import engine_started
from noctaya_operator.facts.facts import Facts
from noctaya_operator.facts.suspects import is_at
from noctaya_operator.intent.adoption import waits_long
from noctaya_operator.judge.judgment import Judgment
from noctaya_operator.judge.probe import Proof
from noctaya_operator.judge.start import load_seconds, silent_seconds
from noctaya_operator.judge.weights import downloaded_commit
from noctaya_operator.kube.objects import condition_of, time_of
from noctaya_operator.kube.pods import container_status, is_ready, state_of, template_of
from noctaya_operator.plan.revision import Record, Update, stamp_of
from noctaya_operator.plan.service import ServicePlan
from noctaya_operator.render.backend import progress_deadline


def remember(facts: Facts, update: Update, judgment: Judgment, plan: ServicePlan) -> GoodRevision | None:
    """Make `status.update.lastGood` of the wanted revision; None if that is too large."""
    known = update.status.last_good
    commit = downloaded_commit(facts)
    record = update.good
    if record is None or record.stamp != judgment.stamp:
        record = _first_record(facts, update, judgment)
    resolved = {"inputs": update.wanted, "digest": plan.source.digest, "commit": commit, "node": plan.node}
    record = with_findings(facts, update, judgment, record.model_copy(update=resolved))
    is_known = known is not None and known.revision == update.status.revision
    if is_known and record == update.good:
        return known
    if len(inputs := record.encode()) > MAX_INPUTS_LENGTH:
        return None
    source = update.wanted.model.source
    return GoodRevision(
        revision=update.status.revision,
        source=source.uri if source else None,
        runtime=plan.runtime.name,
        image=plan.runtime.spec.container.image,
        served_at=known.served_at if known and is_known else time_text(facts.now),
        unanswered=record.unprobed if record.awaits_answer else None,
        inputs=inputs,
    )


def with_findings(facts: Facts, update: Update, judgment: Judgment, record: Record) -> Record:
    """Add what the pass shows of a revision that has served."""
    found: dict[str, object] = {}
    timeout = facts.plan.scaling.activation_timeout.seconds
    loading = (pod for pod in facts.stamped_pods(record.stamp) if not engine_started(pod))
    if any(load_seconds(pod, facts) >= timeout for pod in loading):
        found["loads_slowly"] = True
    if judgment.probe.result.proof is Proof.ANSWERED:
        found["awaits_answer"] = False
    comparison = _comparison(facts, update, judgment)
    if comparison not in {Proof.PENDING, Proof.SKIPPED}:
        found["compared"] = update.status.since
        result = judgment.probe.result
        found["probed_path"] = probed_path(result.finding, record.probed_path)
        misses_too = is_missed_too(record.successor_missed, result.finding)
        if misses_too or comparison is Proof.FAILED:
            found["excuses"] = update.status.revision
            found["failed_alike"] = misses_too or result.status == record.successor_status
    return with_client_paths(facts, with_agent_images(facts, record)).model_copy(update=found)


def with_client_paths(facts: Facts, record: Record) -> Record:
    """Add the paths at which the revision's Pods have answered clients, unless a probe has told more."""
    if record.probed_path is not None:
        return record
    pods = [pod for pod in facts.engines if stamp_of(pod) == record.stamp]
    known = set(record.client_paths)
    for report in facts.gateway_health or ():
        for address, paths in report.client_paths.items():
            if any(is_at(pod, address) for pod in pods):
                known.update(paths)
    return record.model_copy(update={"client_paths": sorted(known)})


def _comparison(facts: Facts, update: Update, judgment: Judgment) -> Proof:
    """Read how the last good revision has fared with the probe. A long silence is a failure here too."""
    if judgment.probe.purpose is not Mode.COMPARE:
        return Proof.SKIPPED
    probe = judgment.probe.result
    silences = (silent_seconds(pod, probe, facts) for pod in facts.stamped_pods(judgment.stamp))
    since_rollback = facts.age(update.status.since)
    silence = min(max(silences, default=0.0), since_rollback)
    return Proof.FAILED if silence >= progress_deadline(facts.plan) else probe.proof


def with_agent_images(facts: Facts, record: Record) -> Record:
    """Add our images that an upgrade has left in the revision's template, while the Deployment has that."""
    if facts.live_stamp != record.stamp or not facts.engines:
        return record
    images = facts.plan.defaults.images
    pod = template_of(facts.deployment).get("spec") or {}
    ours = (each for each in pod.get("initContainers") or () if each["name"] in OURS)
    outdated = {
        each["name"]: each["image"] for each in ours if each["image"] not in {images.prewarm, images.oras}
    }
    return record.model_copy(update={"agent_images": outdated, "waits_long": waits_long(pod)})


def amended(update: Update, record: Record) -> GoodRevision | None:
    """Put a changed record into `lastGood`; None if it is the same, or too large."""
    known = update.status.last_good
    if known is None or record == update.good:
        return None
    inputs = record.encode()
    changes = {"inputs": inputs, "unanswered": known.unanswered if record.awaits_answer else None}
    return known.model_copy(update=changes) if len(inputs) <= MAX_INPUTS_LENGTH else None


def _first_record(facts: Facts, update: Update, judgment: Judgment) -> Record:
    """Begin the record of Pods that have just proved themselves."""
    stamp = judgment.stamp
    probe = judgment.probe.deciding
    record = Record(
        inputs=update.wanted,
        stamp=stamp,
        loads_slowly=_has_loaded_slowly(facts, stamp),
        probed_path="" if update.is_excused else probed_path(probe.finding),
    )
    if update.is_excused:
        why = "the previous revision failed the test request too"
        return record.model_copy(update={"unprobed": why, "awaits_answer": True})
    if judgment.probe.purpose is None or probe.proof is Proof.ANSWERED:
        return record
    return record.model_copy(update={"unprobed": probe.message, "awaits_answer": probe.is_possible})


def _has_loaded_slowly(facts: Facts, stamp: str) -> bool:
    for pod in filter(is_ready, facts.backend_pods):
        running = state_of(container_status(pod, names.CONTAINER_SERVING), "running") or {}
        started = time_of(running.get("startedAt"))
        ready = time_of(condition_of(pod, "Ready").get("lastTransitionTime"))
        if stamp_of(pod) == stamp and started and ready:
            return (ready - started).total_seconds() >= facts.plan.scaling.activation_timeout.seconds
    return False

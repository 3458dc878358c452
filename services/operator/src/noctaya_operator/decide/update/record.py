"""What is remembered of a revision that has served."""

from __future__ import annotations

from datetime import datetime

from noctaya_api import names
from noctaya_api.keep import time_text
from noctaya_api.v1alpha1.llmservice_update import MAX_INPUTS_LENGTH, GoodRevision
from noctaya_core.cluster.pull_failure import OURS

from noctaya_operator.decide.adoption import waits_long
from noctaya_operator.judge.engine_failure import engine_started
from noctaya_operator.judge.probe import probe_result
from noctaya_operator.judge.start import (
    deciding_probe,
    live_stamp,
    load_seconds,
    silent_seconds,
)
from noctaya_operator.kube.objects import condition_of, time_of
from noctaya_operator.kube.pods import container_status, is_ready, state_of, template_of
from noctaya_operator.plan.probe import Proof, Purpose
from noctaya_operator.plan.revision import Record, Update, stamp_of
from noctaya_operator.render.backend import progress_deadline
from noctaya_operator.snapshot import Snapshot, engines


def remember(snapshot: Snapshot, update: Update, stamp: str) -> GoodRevision | None:
    """Make `status.update.lastGood` of the wanted revision; None if that is too large."""
    plan = snapshot.plan
    known = update.status.last_good
    commit = downloaded_commit(snapshot)
    record = (
        update.good if update.good and update.good.stamp == stamp else _first_record(snapshot, update, stamp)
    )
    resolved = {"inputs": update.wanted, "digest": plan.source.digest, "commit": commit, "node": plan.node}
    record = with_findings(snapshot, update, record.model_copy(update=resolved))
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
        served_at=known.served_at if known and is_known else time_text(snapshot.now),
        unanswered=record.unprobed if record.awaits_answer else None,
        inputs=inputs,
    )


def downloaded_commit(snapshot: Snapshot) -> str:
    """Name the commit of the planned weights; empty without an update policy, or if no download has told."""
    plan = snapshot.plan
    if snapshot.update is None or plan.prewarm is None:
        return ""
    if plan.prewarm.per_replica:
        return plan.prewarm.revision
    model = snapshot.status.model
    if model is not None and model.uri == plan.source.uri:
        return model.revision or ""
    # The status forgets the commit while other weights are tried.
    good = snapshot.update.good
    if good is None or good.inputs.model.source is None:
        return ""
    return good.commit if good.inputs.model.source.uri == plan.source.uri else ""


def with_findings(snapshot: Snapshot, update: Update, record: Record) -> Record:
    """Add what the pass shows of a revision that has served."""
    found: dict[str, object] = {}
    timeout = snapshot.plan.scaling.activation_timeout.seconds
    loading = (pod for pod in snapshot.stamped_pods(record.stamp) if not engine_started(pod))
    if any(load_seconds(pod, snapshot.now) >= timeout for pod in loading):
        found["loads_slowly"] = True
    if probe_result(snapshot).proof is Proof.ANSWERED:
        found["awaits_answer"] = False
    comparison = _comparison(snapshot, update)
    if comparison not in {Proof.PENDING, Proof.SKIPPED}:
        found["compared"] = update.status.since
    if comparison is Proof.FAILED:
        found["excuses"] = update.status.revision
    return with_agent_images(snapshot, record).model_copy(update=found)


def _comparison(snapshot: Snapshot, update: Update) -> Proof:
    """Read how the last good revision has fared with the probe. A long silence is a failure here too."""
    order = snapshot.probe
    if order is None or order.purpose is not Purpose.COMPARE:
        return Proof.SKIPPED
    probe = probe_result(snapshot)
    silences = (silent_seconds(pod, probe, snapshot.now) for pod in snapshot.stamped_pods(order.stamp))
    since_rollback = (snapshot.now - datetime.fromisoformat(update.status.since)).total_seconds()
    silence = min(max(silences, default=0.0), since_rollback)
    return Proof.FAILED if silence >= progress_deadline(snapshot.plan) else probe.proof


def with_agent_images(snapshot: Snapshot, record: Record) -> Record:
    """Add our images that an upgrade has left in the revision's template, while the Deployment has that."""
    if live_stamp(snapshot) != record.stamp or not engines(snapshot.pods):
        return record
    images = snapshot.plan.defaults.images
    pod = template_of(snapshot.objects.get(snapshot.plan.names.backend)).get("spec") or {}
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


def _first_record(snapshot: Snapshot, update: Update, stamp: str) -> Record:
    """Begin the record of Pods that have just proved themselves."""
    record = Record(inputs=update.wanted, stamp=stamp, loads_slowly=_has_loaded_slowly(snapshot, stamp))
    probe = deciding_probe(snapshot)
    if update.is_excused:
        why = "the previous revision failed the test request too"
        return record.model_copy(update={"unprobed": why, "awaits_answer": True})
    if snapshot.probe is None or probe.proof is Proof.ANSWERED:
        return record
    return record.model_copy(update={"unprobed": probe.message, "awaits_answer": probe.is_possible})


def _has_loaded_slowly(snapshot: Snapshot, stamp: str) -> bool:
    for pod in filter(is_ready, snapshot.backend_pods):
        running = state_of(container_status(pod, names.CONTAINER_SERVING), "running") or {}
        started = time_of(running.get("startedAt"))
        ready = time_of(condition_of(pod, "Ready").get("lastTransitionTime"))
        if stamp_of(pod) == stamp and started and ready:
            return (ready - started).total_seconds() >= snapshot.plan.scaling.activation_timeout.seconds
    return False

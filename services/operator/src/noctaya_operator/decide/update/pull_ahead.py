"""Brings a new image to the node of a working replica before that replica stops for it. Pure.

The kubelet keeps a deleted Pod, and with it the accelerator, until its pull ends, so a rollback would free
nothing. The Job's Pod takes no accelerator. It also mounts the source's Secret, if that is new, because the
operator can't see whether a Secret exists. A Job that can't run for a reason of its own holds nothing up.
"""

from __future__ import annotations

from datetime import datetime
from typing import Final

from noctaya_api import names
from noctaya_api.conditions import ObservationReason
from noctaya_api.v1alpha1.llmservice_update import UpdateState
from noctaya_core.cluster.autopilot import is_autopilot_node
from noctaya_core.cluster.pull_failure import is_wrong_image, pull_failure
from noctaya_core.update.failure import Failure

from noctaya_operator.judge.diagnose import diagnose_pod
from noctaya_operator.judge.engine_failure import engine_started
from noctaya_operator.judge.pod_wait import created_at
from noctaya_operator.judge.start import CLUSTER_DELAY
from noctaya_operator.judge.verdict import Impossible, Progressing
from noctaya_operator.kube.objects import Object, annotations_of
from noctaya_operator.kube.pods import active, container_status, is_ready, node_of, state_of
from noctaya_operator.plan.download import JobState, job_state
from noctaya_operator.plan.revision import inputs_of, stamp_of
from noctaya_operator.render.backend import progress_deadline
from noctaya_operator.render.kept_image import IMAGE_CONTAINER, render_pull_ahead
from noctaya_operator.render.standby import has_standby_label
from noctaya_operator.snapshot import Snapshot, engines, pods_of

JOB_DELAY: Final = 30.0
"""Seconds in which the Job and its Pod must exist. A quota or a policy may refuse either."""


def wanted_pull(snapshot: Snapshot) -> Object | None:
    """Render the Job, if a replica of the last good revision works and its successor needs something new."""
    update = snapshot.update
    if update is None or update.good is None or update.good.inputs.runtime is None:
        return None
    if update.status.state is UpdateState.VERIFIED:
        return None
    plan = snapshot.plan
    secret = inputs_of(plan.service, plan.runtime).secret_in_pod
    new_secret = "" if secret == update.good.inputs.secret_in_pod else secret
    if not new_secret and plan.runtime.spec.container.image == update.good.inputs.runtime.container.image:
        return None
    former = (pod for pod in engines(snapshot.pods) if stamp_of(pod) == update.good.stamp)
    node = node_of(pod for pod in former if _works(pod, snapshot))
    if not node or is_autopilot_node(node):
        return None
    return render_pull_ahead(plan, node, secret=new_secret, attempt=update.status.attempt or "")


def purpose_of(job: Object | None) -> str:
    """Read what a Job pulls ahead; empty for the one that runs beside a download."""
    return annotations_of(job or {}).get(names.ANNOTATION_CREATE_ONCE_HASH, "")


def pull_pods(snapshot: Snapshot) -> list[Object]:
    """List the Job's active Pods."""
    job = snapshot.objects.get(snapshot.plan.names.image_pull_job)
    return list(filter(active, pods_of(job, snapshot.pods)))


def judge_pull(snapshot: Snapshot) -> Progressing | Impossible | None:
    """Say how the pull is going; None if there is nothing to wait for."""
    wanted = wanted_pull(snapshot)
    if wanted is None or snapshot.update is None:
        return None
    job = snapshot.objects.get(snapshot.plan.names.image_pull_job)
    if job is not None and purpose_of(job) == purpose_of(wanted):
        if job_state(job) is not JobState.RUNNING:
            return None
        if pods := pull_pods(snapshot):
            return _of_pod(snapshot, pods[0])
    status = snapshot.update.status
    waited = (snapshot.now - datetime.fromisoformat(status.since)).total_seconds()
    # A revision that has failed doesn't get the replica's place just because its Job is made anew.
    return Progressing() if waited < JOB_DELAY or status.state is UpdateState.FAILED else None


def _works(pod: Object, snapshot: Snapshot) -> bool:
    if snapshot.plan.engine.supervised and not has_standby_label(pod):
        return False  # standby is being turned on, and the gateways already wait for a supervisor
    return active(pod) and (is_ready(pod) or engine_started(pod))


def _of_pod(snapshot: Snapshot, pod: Object) -> Progressing | Impossible | None:
    image = snapshot.plan.runtime.spec.container.image
    waiting = state_of(container_status(pod, IMAGE_CONTAINER), "waiting") or {}
    if (why := pull_failure(waiting)) is not None:
        message = f"the new image {image} can't be pulled{why}"
        # A successor with another placement may be meant for nodes with another kind of processor.
        if is_wrong_image(waiting) and snapshot.update_fit.asks_no_more:
            return Impossible(Failure(ObservationReason.IMAGE_PULL_FAILED, message))
        return _may_pass(ObservationReason.IMAGE_PULL_FAILED, message)
    if snapshot.missing_mount:
        message = f"the new Pod can't mount a volume: {snapshot.missing_mount}"
        return _may_pass(ObservationReason.START_FAILED, message)
    if diagnose_pod(pod, container=IMAGE_CONTAINER).hard:
        return None  # this says nothing about the engine's Pod
    if (snapshot.now - created_at(pod, snapshot.now)).total_seconds() < progress_deadline(snapshot.plan):
        return Progressing()
    message = "the new Pod's images and volumes were not ready within the Deployment's progress deadline"
    return _may_pass(ObservationReason.START_FAILED, message)


def _may_pass(reason: str, message: str) -> Impossible:
    return Impossible(Failure(reason, message, may_pass=True, grace=CLUSTER_DELAY))

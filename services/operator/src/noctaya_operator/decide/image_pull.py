"""Decides when a Job pulls the engine's image ahead of the engine's Pod. Pure.

On the node that downloads the weights, the pull only saves time. Nothing waits for it, and its failure shows
nowhere: the engine's own Pod reports an image that can't be pulled.

An update goes first. It brings a new image to the node of a working replica before that replica stops for it.
The kubelet keeps a deleted Pod, and with it the accelerator, until its pull ends, so a rollback would free
nothing. The Job's Pod takes no accelerator. It also mounts the source's Secret, if that is new, because the
operator can't see whether a Secret exists. A Job that can't run for a reason of its own holds nothing up.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from noctaya_api.conditions import ObservationReason, StepReason
from noctaya_api.v1alpha1.llmservice_update import UpdateState
from noctaya_core.cluster.autopilot import is_autopilot_node
from noctaya_core.cluster.pull_failure import is_wrong_image, pull_failure
from noctaya_core.update.failure import Failure

from noctaya_operator.cluster.crashes import is_loaded
from noctaya_operator.cluster.symptoms import pod_symptom
from noctaya_operator.decide.writes import Verb, Write, owned
from noctaya_operator.facts.engine_nodes import downloading_node
from noctaya_operator.facts.facts import Facts
from noctaya_operator.intent.consent import stored_hash
from noctaya_operator.judge.start import CLUSTER_DELAY
from noctaya_operator.judge.verdict import Impossible, Progressing
from noctaya_operator.kube.objects import Object, controlled_by, deleting
from noctaya_operator.kube.pods import active, container_status, node_of, state_of, template_of
from noctaya_operator.plan.download import JobState, job_state
from noctaya_operator.plan.revision import inputs_of, stamp_of
from noctaya_operator.plan.service import ServicePlan
from noctaya_operator.render.backend import progress_deadline
from noctaya_operator.render.kept_image import IMAGE_CONTAINER, render_pull_ahead, render_pull_job
from noctaya_operator.render.standby import has_standby_label

JOB_DELAY: Final = 30.0
"""Seconds in which the Job and its Pod must exist. A quota or a policy may refuse either."""


def image_pull(facts: Facts, plan: ServicePlan) -> Iterator[Write]:
    """Yield the creation or the deletion of the Job."""
    ref, step = plan.names.image_pull_job, StepReason.APPLY_PREWARM_JOB
    job = facts.objects.get(ref)
    ahead = wanted_pull(facts, plan)
    if job is None:
        if ahead is not None:
            yield Write(Verb.CREATE, ref, step, owned(ahead, facts.service), optional=True)
        # Autopilot would refuse the Job, which has the engine's placement without its GPU.
        elif facts.cache.pull_on and not is_autopilot_node(facts.cache.pull_on):
            wanted = owned(render_pull_job(plan, facts.cache.pull_on), facts.service)
            yield Write(Verb.CREATE, ref, step, wanted, optional=True)
        return
    if deleting(job) or not controlled_by(job, facts.service):
        return
    # The Job that runs beside a download has no hash.
    is_for_another = stored_hash(job) != stored_hash(ahead)
    if is_for_another or (ahead is None and not _helps_download(facts, job)):
        yield Write(Verb.DELETE, ref, step, job, optional=True)


def wanted_pull(facts: Facts, plan: ServicePlan) -> Object | None:
    """Render the Job, if a replica of the last good revision works and its successor needs something new."""
    update = facts.update
    if update is None or update.good is None or update.good.inputs.runtime is None:
        return None
    if update.status.state is UpdateState.VERIFIED:
        return None
    secret = inputs_of(plan.service, plan.runtime).secret_in_pod
    new_secret = "" if secret == update.good.inputs.secret_in_pod else secret
    if not new_secret and plan.runtime.spec.container.image == update.good.inputs.runtime.container.image:
        return None
    former = (pod for pod in facts.engines if stamp_of(pod) == update.good.stamp)
    node = node_of(pod for pod in former if _works(pod, plan))
    if not node or is_autopilot_node(node):
        return None
    return render_pull_ahead(plan, node, secret=new_secret, attempt=update.status.attempt or "")


def pull_progress(facts: Facts, plan: ServicePlan) -> Progressing | Impossible | None:
    """Say how the pull is going; None if there is nothing to wait for."""
    wanted = wanted_pull(facts, plan)
    if wanted is None or facts.update is None:
        return None
    job = facts.objects.get(facts.plan.names.image_pull_job)
    if job is not None and stored_hash(job) == stored_hash(wanted):
        if job_state(job) is not JobState.RUNNING:
            return None
        if pods := facts.pull_pods:
            return _of_pod(facts, pods[0])
    status = facts.update.status
    waited = facts.age(status.since)
    # A revision that has failed doesn't get the replica's place just because its Job is made anew.
    return Progressing() if waited < JOB_DELAY or status.state is UpdateState.FAILED else None


def _works(pod: Object, plan: ServicePlan) -> bool:
    if plan.engine.supervised and not has_standby_label(pod):
        return False  # standby is being turned on, and the gateways already wait for a supervisor
    return active(pod) and is_loaded(pod)


def _of_pod(facts: Facts, pod: Object) -> Progressing | Impossible | None:
    image = facts.plan.runtime.spec.container.image
    waiting = state_of(container_status(pod, IMAGE_CONTAINER), "waiting") or {}
    if (why := pull_failure(waiting)) is not None:
        message = f"the new image {image} can't be pulled{why}"
        # A successor with another placement may be meant for nodes with another kind of processor.
        if is_wrong_image(waiting) and facts.update_fit.asks_no_more:
            return Impossible(Failure(ObservationReason.IMAGE_PULL_FAILED, message))
        return _may_pass(ObservationReason.IMAGE_PULL_FAILED, message)
    if facts.placing.missing_mount:
        message = f"the new Pod can't mount a volume: {facts.placing.missing_mount}"
        return _may_pass(ObservationReason.START_FAILED, message)
    if pod_symptom(pod, container=IMAGE_CONTAINER).hard:
        return None  # this says nothing about the engine's Pod
    if facts.age_of(pod) < progress_deadline(facts.plan):
        return Progressing()
    message = "the new Pod's images and volumes were not ready within the Deployment's progress deadline"
    return _may_pass(ObservationReason.START_FAILED, message)


def _may_pass(reason: str, message: str) -> Impossible:
    return Impossible(Failure(reason, message, may_pass=True, grace=CLUSTER_DELAY))


def _helps_download(facts: Facts, job: Object) -> bool:
    if downloading_node(facts) not in {"", template_of(job)["spec"].get("nodeName")}:
        return False
    # A finished Job stays during the download, so that the image is pulled once.
    return facts.running_download is not None or bool((job.get("status") or {}).get("active"))

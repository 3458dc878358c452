"""Decides when a Job pulls the engine's image to the node that downloads the weights. Pure.

The pull only saves time. Nothing waits for it, and its failure shows nowhere: the engine's own Pod reports an
image that can't be pulled. During an update, `update/pull_ahead.py` may need the same Job, and goes first.
"""

from __future__ import annotations

from collections.abc import Iterator

from noctaya_api.conditions import StepReason
from noctaya_core.cluster.autopilot import is_autopilot_node

from noctaya_operator.decide.update.pull_ahead import purpose_of, wanted_pull
from noctaya_operator.decide.writes import Verb, Write, owned
from noctaya_operator.facts.engine_nodes import downloading_node
from noctaya_operator.facts.facts import Facts
from noctaya_operator.kube.objects import Object, controlled_by, deleting
from noctaya_operator.kube.pods import template_of
from noctaya_operator.plan.download import JobState, job_state
from noctaya_operator.plan.service import ServicePlan
from noctaya_operator.render.kept_image import render_pull_job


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
    is_for_another = purpose_of(job) != purpose_of(ahead)
    if is_for_another or (ahead is None and not _helps_download(facts, job)):
        yield Write(Verb.DELETE, ref, step, job, optional=True)


def _helps_download(facts: Facts, job: Object) -> bool:
    if downloading_node(facts) not in {"", template_of(job)["spec"].get("nodeName")}:
        return False
    # A finished Job stays during the download, so that the image is pulled once.
    return job_state(facts.job) is JobState.RUNNING or bool((job.get("status") or {}).get("active"))

"""The first of the facts: a service's objects, as the intended revision sees them."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from functools import cached_property

from noctaya_api import names
from noctaya_api.v1alpha1.llmservice_update import UpdateState

from noctaya_operator.cluster.crashes import is_loaded
from noctaya_operator.cluster.symptoms import BackendState
from noctaya_operator.kube.objects import Object, deleting, labels_of
from noctaya_operator.kube.pods import active
from noctaya_operator.object_names import ObjectNames
from noctaya_operator.plan.download import JobState, job_state
from noctaya_operator.plan.revision import Update, inputs_of, stamp_of
from noctaya_operator.plan.service import ServicePlan
from noctaya_operator.watched import Watched, pods_of


@dataclass(frozen=True, kw_only=True)
class ServiceObjects(Watched):
    """What the readers of nodes, Events and logs start from. It has the objects that no watch shows too."""

    plan: ServicePlan
    """The intent's. What a pass decides about it is in `Orders.plan`."""
    update: Update | None = None

    @cached_property
    def names(self) -> ObjectNames:
        """The usual names, with the claim that the plan mounts."""
        planned = self.plan.names
        return planned.swapped() if planned.jobs_swapped else planned

    @cached_property
    def revision(self) -> str:
        """Identifies the planned settings of the engine, also without an update policy."""
        return inputs_of(self.plan.service, self.plan.runtime).revision

    @property
    def job(self) -> Object | None:
        """The prewarm Job, unless it is terminating or the plan has none."""
        return self.job_of(self.plan)

    @property
    def job_pods(self) -> list[Object]:
        """The Pods of that Job, finished ones too."""
        return pods_of(self.job, self.pods)

    @property
    def running_download(self) -> Object | None:
        """The Job that brings the weights now, into the mounted claim or into a copy."""
        jobs = (self.job, self.objects.get(self.names.copy_job))
        return next((job for job in jobs if job_state(job) is JobState.RUNNING), None)

    @property
    def pull_pods(self) -> list[Object]:
        """The active Pods of the Job that pulls the engine's image."""
        return list(filter(active, pods_of(self.objects.get(self.names.image_pull_job), self.pods)))

    @cached_property
    def abandoned(self) -> Sequence[Object]:
        """The Pods that never served, and whose revision was rolled back or edited away."""
        update = self.update
        if update is None or update.good is None:
            return []
        newest = {update.status.revision, self.live_stamp}
        in_use = {update.good.stamp} if update.runs_good else {update.good.stamp, *newest}
        others = (pod for pod in self.engines if stamp_of(pod) not in in_use)
        # A Pod that has failed the probe is ready, but got no client's request.
        failed = newest if update.status.state is UpdateState.ROLLED_BACK else set()
        return [pod for pod in others if stamp_of(pod) in failed or not is_loaded(pod)]

    @cached_property
    def backend_pods(self) -> Sequence[Object]:
        """Active Pods of the backend that have the runtime of the plan, and are not abandoned."""
        pods = (pod for pod in self.active_pods(names.LABEL_LLMSERVICE) if pod not in self.abandoned)
        return [pod for pod in pods if labels_of(pod).get(names.LABEL_RUNTIME) == self.plan.runtime.name]

    @cached_property
    def backend(self) -> BackendState:
        """The backend's Deployment, Pods and claim. The failures of abandoned Pods are not the service's."""
        return self.backend_without(self.abandoned)

    @property
    def downloading_plan(self) -> ServicePlan | None:
        """The plan whose weights are coming beside those that serve."""
        update = self.update
        return update.wanted_plan if update and update.status.state is UpdateState.DOWNLOADING else None

    @property
    def can_roll_back(self) -> bool:
        """Whether a new revision runs, and the last good one can take its place."""
        return self.update is not None and self.update.runs_successor and self.update.good_plan is not None

    def job_of(self, plan: ServicePlan) -> Object | None:
        """Find the prewarm Job of one revision, unless it is terminating."""
        job = self.objects.get(plan.names.prewarm_job)
        return None if plan.prewarm is None or job is None or deleting(job) else job

    def stamped_pods(self, stamp: str) -> list[Object]:
        """Select the backend's active Pods of one revision."""
        return [pod for pod in self.backend_pods if stamp_of(pod) == stamp]

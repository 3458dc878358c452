"""Every fact that one pass over a service decides by. `observe` fills it, `decide` reads nothing else."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import datetime
from typing import NamedTuple

from noctaya_api import names
from noctaya_api.conditions import ObservationReason
from noctaya_api.gateway_activations import ListedActivation
from noctaya_api.gateway_services import ListedService
from noctaya_api.messages.probe import ProbeReport
from noctaya_api.operations_port import operations_port
from noctaya_api.v1alpha1 import LLMGateway
from noctaya_api.v1alpha1.llmservice_repair import RepairStatus
from noctaya_api.v1alpha1.llmservice_status import (
    AuthenticationStatus,
    EngineFailure,
    LLMServiceStatus,
    PodWait,
)
from noctaya_api.v1alpha1.llmservice_usage import UsageStatus
from noctaya_api.v1alpha1.llmservice_variants import VariantStatus
from noctaya_core.engine.tasks import stated_task
from noctaya_core.remote_models import fallback_problem
from noctaya_service.usage.traffic import TrafficReading, creation_time

from noctaya_operator.kube.objects import Key, Object, controlled_by, deleting, labels_of
from noctaya_operator.kube.pods import active, address_of, finished, is_ready
from noctaya_operator.object_names import ObjectRef
from noctaya_operator.plan.download import Report
from noctaya_operator.plan.frontend import FrontendPlan
from noctaya_operator.plan.prewarm import DownloadSite
from noctaya_operator.plan.probe import ProbeOrder
from noctaya_operator.plan.revision import Update, stamp_of
from noctaya_operator.plan.service import ServicePlan
from noctaya_operator.plan.trial import NO_TRIAL, TrialOrders
from noctaya_operator.plan.turns import NO_ORDERS, TurnOrders
from noctaya_operator.render.shards import Files


@dataclass(frozen=True, kw_only=True)
class Membership:
    """The facts about a service and its LLMGateway. The defaults describe a service without one."""

    selecting: LLMGateway | None = None
    """The oldest LLMGateway that selects the service."""
    documented_keys: AuthenticationStatus | None = None
    """The client keys in the service's document; read only if the status has no record of keys."""
    gateway: LLMGateway | None = None
    """The LLMGateway that the service uses, or else `selecting`. The fields below describe this one."""
    deployment: Object | None = None
    pods: Sequence[Object] = ()
    """Its active gateway Pods."""
    scalers: Sequence[Object] = ()
    """Its scaler Pods, in any phase."""
    scaler_service: Object | None = None
    files: Files = field(default_factory=dict)
    """The service's files, including changes that are not written yet."""
    written: Files = field(default_factory=dict)
    """The service's files in the ConfigMap."""
    lacks_room: bool = False
    """Whether its changes wait for room in that ConfigMap."""
    delivered: bool = False
    """Whether every ready Pod has the written document."""
    fallback_served: bool = False
    """Whether it has a document of the service's fallback."""
    taken_names: frozenset[str] = frozenset()
    """The names of variants, and the main names of an update's two revisions, that others claim there."""
    rivals: Mapping[str, tuple[str, str]] = field(default_factory=dict)
    """By such a name: when the oldest other service with it was created, and which that is."""
    keys_unreadable: bool | None = False
    """Whether its Pods can't read the service's keys; None until they have been asked."""
    servable_for: float = 0.0
    """Seconds since a pass first found that the gateway can serve the joining service."""


@dataclass(frozen=True, kw_only=True)
class BusyReading(TrafficReading):
    """A reading with the replica-seconds in which the gateway had a request of the service."""

    busy_seconds: float
    last_request: datetime | None


@dataclass(frozen=True, kw_only=True)
class LostNode:
    """A node that is not ready, and has a replica or the weights of the service."""

    name: str
    has_weights: bool = False
    """Whether replicas can run nowhere else."""
    stays: str = ""
    """Why a replica is not moved from it; empty if it is."""
    move_at: datetime | None = None
    """When its replicas are deleted; None while Kubernetes has not tainted it."""


@dataclass(frozen=True, kw_only=True)
class PodRefusal:
    """Why admission refuses one of our Pods, or would refuse it."""

    part: str
    """Whose Pod it is: the engine's, the download's, the gateway's or the scaler's."""
    reason: ObservationReason
    message: str
    blocks: bool
    """Whether no such Pod runs, and surely none can be created."""
    fails_requests: bool
    """Whether a real Pod was refused that requests wait for."""


@dataclass(frozen=True, kw_only=True)
class UpdateFit:
    """What nodes, quotas and queues say about a new revision's Pod that has no node."""

    asks_no_more: bool = False
    """Whether it fits wherever a Pod of the last good revision fits."""
    room_can_be_made: bool = False
    """Whether it would be placed once an old replica has stopped, and other models have yielded."""
    former_would_fit: bool = False
    """Whether a Pod of the last good revision would be placed then."""
    shortage: str = ""
    """Why it would not fit even if all models stopped; empty if it would, or if that is unknown."""


@dataclass(frozen=True, kw_only=True)
class ProbeFacts:
    """What the gateways have said about one notice of a probe."""

    question: str = ""
    """The id of that notice."""
    reports: Sequence[ProbeReport] = ()
    too_old: bool = False
    """Whether all of them are of a release that can't probe."""
    silent: bool = False
    """Whether none has reported on it for a while."""


class SeenEvent(NamedTuple):
    """An Event, with the first and the last time that it occurred."""

    reason: str
    note: str
    first: datetime
    last: datetime


@dataclass(frozen=True, kw_only=True)
class UsageFacts:
    """The facts for the ledger of accelerator time. The defaults describe a service that has none yet."""

    remembered: UsageStatus | None = None
    """The ledger of the last pass, for a CRD that has no field for it."""
    now: datetime | None = None
    """The ledger's time, which does not jump with the wall clock."""
    jumped_to: datetime | None = None
    """The wall clock's time, if it has jumped away from the ledger's."""
    nodes: Mapping[str, Object] = field(default_factory=dict)
    """Those of the service's accelerators, as far as they can be read."""
    claimed: Mapping[str, Sequence[tuple[str, float | None]]] = field(default_factory=dict)
    """By Pod name: the devices of its claim, each with the part that it has, as far as they can be read."""
    neighbours: Mapping[str, int] = field(default_factory=dict)
    """The number of engines in each `sharing_group` of the service's Pods."""
    time_sliced: frozenset[str] = frozenset()
    """The runtimes of its Pods that declare their resource to be time-sliced."""
    readings: Sequence[BusyReading] = ()
    all_answered: bool = False
    """Whether there is a reading of every gateway."""
    final: frozenset[str] = frozenset()
    """The ids of the readings that no other will follow: the gateway has ended, or the service sleeps."""
    last_round: bool = False
    """Whether the readings were taken after the last replica had gone or fallen asleep."""
    quiet_until: datetime | None = None
    """Up to when metrics may have shown the awake replicas as idle."""

    resumed: bool = False
    """Whether the ledger is an earlier operator's, so that Pods may have come and gone unseen."""
    watched_until: datetime | None = None
    """When the lease of that operator ended, if it had one."""
    awaits_gateways: bool = False
    """Whether the ledger stays as it is until the gateways have been asked about that time."""
    activations: Sequence[ListedActivation] = ()
    """What they list of that time."""


@dataclass(frozen=True, kw_only=True)
class FrontendSnapshot:
    """The frontend of a service at one moment. The defaults describe a new one in a cluster with KEDA."""

    now: datetime
    service: Object
    """The LLMService as stored."""
    plan: FrontendPlan
    status: LLMServiceStatus = field(default_factory=LLMServiceStatus)
    """Its status before this pass."""
    demand_token: str
    """A random token, in case the Secret has to be created."""

    objects: Mapping[ObjectRef, Object] = field(default_factory=dict)
    """What exists under the names that the service uses, whoever owns it."""
    pods: Sequence[Object] = ()
    """Of backend, gateway, scaler and prewarm Job, in any phase."""
    hpa: Object | None = None
    keda_installed: bool = True
    scaler_answers: bool = False
    """Whether a Pod behind the service's own scaler Service is ready."""

    storage_classes: Mapping[str, bool] | None = None
    """Their names, and whether each is the default; None when they can't be read."""
    activations: Sequence[ListedActivation] = ()
    """As the gateways list them."""
    open_activations: Mapping[str, str | None] = field(default_factory=dict)
    """The id of the activation in progress, by the address of the gateway."""
    listed_services: Sequence[ListedService] | None = None
    """Of a service with a resident: its entry at each gateway that answers; None before they could."""
    gateway_health: Sequence[ListedService] | None = None
    """What each gateway that answers says about the health of running replicas; None before they could."""
    own_keys_unreadable: bool | None = False
    """Whether the own gateway can't read the service's keys; None until it has been asked."""
    membership: Membership = field(default_factory=Membership)
    variants: Sequence[VariantStatus] = ()
    """Their states. They are known once the pass has made the gateways' table."""
    turns: TurnOrders = NO_ORDERS
    trial: TrialOrders = NO_TRIAL
    pod_wait: PodWait | None = None
    """Why a Pod has no node."""
    usage: UsageFacts = field(default_factory=UsageFacts)
    failure: EngineFailure | None = None
    """The latest crash of an engine that has not loaded since."""
    requeue_after: float | None = None
    """Seconds after which one of these facts may have changed without an event."""

    @property
    def ledger(self) -> UsageStatus | None:
        """The ledger of accelerator time before this pass."""
        stored, remembered = self.status.usage, self.usage.remembered
        if stored and remembered and remembered.traffic and not stored.traffic:  # an older CRD drops it
            return stored.model_copy(update={"traffic": remembered.traffic})
        return stored or remembered

    @property
    def fallback_problem(self) -> str:
        """Why the service works without the fallback that it names; empty if it has none or can use it."""
        plan, fallback = self.plan, self.plan.endpoint.fallback
        if fallback is None:
            return ""
        served = {fallback} if self.membership.fallback_served and plan.placement.step.document else set()
        return fallback_problem(plan.names.service, fallback, [stated_task(plan.engine.variables)], served)

    @property
    def created(self) -> datetime:
        """When the service was created."""
        return creation_time(self.service)

    def active_pods(self, label: str) -> list[Object]:
        """Active Pods whose label names this service."""
        name = self.plan.names.service
        return [pod for pod in self.pods if labels_of(pod).get(label) == name and active(pod)]

    @property
    def gateway_pods(self) -> list[Object]:
        """Active Pods of the service's own gateway."""
        return self.active_pods(names.LABEL_GATEWAY)

    @property
    def backend_pods(self) -> list[Object]:
        """Active Pods of the backend."""
        return [
            pod for pod in self.active_pods(names.LABEL_LLMSERVICE) if names.LABEL_RUNTIME in labels_of(pod)
        ]

    @property
    def job(self) -> Object | None:
        """The prewarm Job, unless it is terminating."""
        job = self.objects.get(self.plan.names.prewarm_job)
        return None if job is None or deleting(job) else job

    @property
    def scaled_object(self) -> Object | None:
        """The ScaledObject."""
        return self.objects.get(self.plan.names.scaled_object)

    @property
    def may_attach(self) -> bool:
        """Whether a request could wake the service, so that the ScaledObject may be created."""
        gateways = self.gateway_pods if self.plan.aggregated else []
        starting = bool(gateways) and not any(map(is_ready, gateways))
        return (self.scaler_answers and not starting) or self.plan.placement.step.shared_scaler


@dataclass(frozen=True, kw_only=True)
class Snapshot(FrontendSnapshot):
    """The whole service at one moment, with the facts about its engine and its weights."""

    plan: ServicePlan
    """Of the revision that runs, which under an update policy may not be the spec's."""
    update: Update | None = None
    """None without an update policy."""
    probe: ProbeOrder | None = None
    """What the gateways are to find out. It is known once the pass has stamped the backend."""
    probe_facts: ProbeFacts = field(default_factory=ProbeFacts)
    abandoned: Sequence[Object] = ()
    """The Pods of a revision that is no longer tried. Their failures are not the service's."""
    update_fit: UpdateFit = field(default_factory=UpdateFit)
    missed_by_hami: Key | None = None
    """The waiting Pod, if HAMi's webhook did not give it to HAMi's scheduler."""
    missing_mount: str = ""
    """The kubelet's words for a ConfigMap or a Secret that the Pod of an unproven revision lacks."""
    growing_classes: frozenset[str] = frozenset()
    """Those that allow volume expansion."""
    claim_owner: str = ""
    """The existing LLMService that owns the claim of `cache.claimName`; empty for none."""
    node_lost: bool = False
    """Whether the node that held the weights has left the cluster, or has returned without them."""
    stranded_cache: str = ""
    """Why no node can reach the service's own claim any more; known only while a Pod waits for it."""
    misplaced_cache: str = ""
    """Why the engine can't run where its cache is, and what to do; known only while its Pod waits."""
    lost_nodes: Sequence[LostNode] = ()
    """In the order of their names."""
    has_other_node: bool = False
    """Whether another node suits the replica of `failure`, and can reach its volumes."""
    repair: RepairStatus | None = None
    """The current or last repair. It is known once the pass has decided on its next step."""
    namespace_labels: Mapping[str, str] = field(default_factory=dict)
    """Read only for a service with standby; empty when they can't be read."""
    download: Report | None = None
    """The prewarm agent's last answer."""
    update_download: Report | None = None
    """The last answer of the agent that brings new weights beside those that serve."""
    adapter_site: DownloadSite | None = None
    """Where the adapters' Job may run, if it is the first to use the service's claim."""
    pull_on: str = ""
    """The node of a running download, if the engine can run there and no Job pulls its image yet."""
    replica_download: Report | None = None
    """The last answer of the agent in the first replica that downloads."""
    job_refusal: str | None = None
    """Why the prewarm Job can't create its Pod."""
    job_denial: str = ""
    """The same in the API server's words."""
    pod_refusal: PodRefusal | None = None
    """Known only after the writes of the pass, so it changes none of them."""

    replica_removed: datetime | None = None
    """When a Pod of the backend may last have gone."""
    volume_contested: bool = False
    """Whether a rollout has put Pods on several nodes, with a volume that only one node can mount."""
    nodes_requested: Mapping[str, str] = field(default_factory=dict)
    """When an autoscaler began to add a node for a Pod, by the Pod's name."""
    images_pulled: Mapping[str, str] = field(default_factory=dict)
    """When the images of a Pod were on its node, by the Pod's name."""

    @property
    def backend_pods(self) -> list[Object]:
        """Active Pods of the backend that have the runtime of the plan."""
        runtime = self.plan.runtime.name
        pods = (pod for pod in super().backend_pods if pod not in self.abandoned)
        return [pod for pod in pods if labels_of(pod)[names.LABEL_RUNTIME] == runtime]

    def stamped_pods(self, stamp: str) -> list[Object]:
        """Select the backend's active Pods of one revision."""
        return [pod for pod in self.backend_pods if stamp_of(pod) == stamp]

    @property
    def job(self) -> Object | None:
        """The prewarm Job, unless it is terminating or the plan has none."""
        return None if self.plan.prewarm is None else super().job


def engines(pods: Sequence[Object]) -> list[Object]:
    """Select the unfinished Pods of engines, of any runtime. A terminating Pod still has its device."""
    return [pod for pod in pods if names.LABEL_RUNTIME in labels_of(pod) and not finished(pod)]


def pods_of(job: Object | None, pods: Sequence[Object]) -> list[Object]:
    """The Pods of a Job, finished ones too."""
    return [pod for pod in pods if job is not None and not deleting(pod) and controlled_by(pod, job)]


def soonest(*delays: float | None) -> float | None:
    """The shortest delay; None stands for never."""
    return min((delay for delay in delays if delay is not None), default=None)


def operations_addresses(gateways: Iterable[Object]) -> list[tuple[str, int]]:
    """IP address and port at which each running gateway Pod serves `/noctaya/*`."""
    return [(address, operations_port(pod)) for pod in gateways if (address := address_of(pod))]

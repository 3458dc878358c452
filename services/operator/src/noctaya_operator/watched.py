"""What the watches show of one service at one moment. Each pass starts from this."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import datetime
from functools import cached_property

from noctaya_api import names
from noctaya_api.operations_port import operations_port
from noctaya_api.v1alpha1 import LLMGateway
from noctaya_api.v1alpha1.llmservice_status import AuthenticationStatus, LLMServiceStatus
from noctaya_core.cluster.limit_ranges import Bounds

from noctaya_operator.cluster.crashes import engine_started
from noctaya_operator.cluster.symptoms import BackendState, unreported
from noctaya_operator.kube.objects import (
    Object,
    condition_holds,
    controlled_by,
    deleting,
    key_of,
    labels_of,
    metadata_of,
    time_of,
)
from noctaya_operator.kube.pods import (
    active,
    address_of,
    finished,
    is_evicted_from_lost_node,
    is_ready,
    overdue,
    stopping,
    template_of,
)
from noctaya_operator.object_names import ObjectNames, ObjectRef
from noctaya_operator.plan.autoscaling import keda_fails
from noctaya_operator.plan.copy_record import CopyRecord
from noctaya_operator.plan.frontend import FrontendPlan
from noctaya_operator.plan.revision import stamp_of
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
    has_stopping_pod: bool = False
    """Whether one of its gateway Pods terminates, and may still hold requests."""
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
    keys_unreadable: bool | None = False
    """Whether its Pods can't read the service's keys; None until they have been asked."""
    servable_for: float = 0.0
    """Seconds since a pass first found that the gateway can serve the joining service."""


@dataclass(frozen=True)
class KedaOutage:
    """KEDA's operator has no ready Pod."""

    deployment: str
    since: datetime
    """When this process first saw that."""


@dataclass(frozen=True, kw_only=True)
class Watched:
    """A service and its objects. The defaults describe a new one in a cluster with KEDA."""

    now: datetime
    service: Object
    """The LLMService as stored."""
    status: LLMServiceStatus = field(default_factory=LLMServiceStatus)
    """Its status before this pass."""
    objects: Mapping[ObjectRef, Object] = field(default_factory=dict)
    """What exists under the names that the service uses, whoever owns it."""
    pods: Sequence[Object] = ()
    """Of backend, gateway, scaler and prewarm Job, in any phase."""
    copies: CopyRecord | None = None
    """None unless its cache has further claims."""
    hpa: Object | None = None
    keda_installed: bool = True
    keda_outage: KedaOutage | None = None
    scaler_answers: bool = False
    """Whether a Pod behind the service's own scaler Service is ready."""
    storage_classes: Mapping[str, bool] | None = None
    """Their names, and whether each is the default; None when they can't be read."""
    bounds: tuple[Bounds, ...] = ()
    """What the namespace's LimitRanges allow."""
    own_keys_unreadable: bool | None = False
    """Whether the own gateway can't read the service's keys; None until it has been asked."""
    membership: Membership = field(default_factory=Membership)

    @cached_property
    def names(self) -> ObjectNames:
        """The usual names of the service's objects. A plan may swap those of the two Jobs."""
        key = key_of(self.service)
        return ObjectNames(service=key.name, namespace=key.namespace)

    @property
    def scaled_object(self) -> Object | None:
        """The ScaledObject."""
        return self.objects.get(self.names.scaled_object)

    @property
    def is_busy(self) -> bool:
        """Whether a replica is ready, and KEDA finds demand or can't tell."""
        may_be_asked = condition_holds(self.scaled_object, "Active") or keda_fails(self.scaled_object)
        return may_be_asked and any(map(is_ready, self.backend_pods))

    @property
    def deployment(self) -> Object | None:
        """The backend's Deployment."""
        return self.objects.get(self.names.backend)

    @cached_property
    def live_stamp(self) -> str:
        """The stamp of the revision that the Deployment had before the pass."""
        return stamp_of(template_of(self.deployment))

    @property
    def job(self) -> Object | None:
        """The prewarm Job, unless it is terminating."""
        job = self.objects.get(self.names.prewarm_job)
        return None if job is None or deleting(job) else job

    @cached_property
    def engines(self) -> Sequence[Object]:
        """The unfinished Pods of engines, of any revision, and terminating ones too."""
        return engines(self.pods)

    @cached_property
    def gateway_pods(self) -> Sequence[Object]:
        """Active Pods of the service's own gateway."""
        return self.active_pods(names.LABEL_GATEWAY)

    @cached_property
    def stopping_gateway_pods(self) -> Sequence[Object]:
        """Terminating Pods of the service's own gateway that may still hold requests."""
        return still_stopping(self.labelled_pods(names.LABEL_GATEWAY), self.now)

    @property
    def has_stopping_gateway(self) -> bool:
        """Whether a gateway Pod terminates that may hold requests for the service."""
        return self.membership.has_stopping_pod or bool(self.stopping_gateway_pods)

    @property
    def has_only_stopping_gateways(self) -> bool:
        """Whether no engine and no other gateway is left, as in a namespace that is being deleted."""
        return self.has_stopping_gateway and not (self.engines or self.gateway_pods or self.membership.pods)

    @cached_property
    def backend_pods(self) -> Sequence[Object]:
        """Active Pods of the backend."""
        return engines(self.active_pods(names.LABEL_LLMSERVICE))

    @cached_property
    def backend(self) -> BackendState:
        """The backend's Deployment, Pods and claim."""
        return self.backend_without(())

    def backend_without(self, withheld: Sequence[Object]) -> BackendState:
        """Describe the backend if these Pods get no client's request, even when they are ready."""
        pods = [pod for pod in self.active_pods(names.LABEL_LLMSERVICE) if pod not in withheld]
        return BackendState(
            names=self.names,
            deployment=self.deployment,
            pods=self.backend_pods,
            claim=self.objects.get(self.names.cache_claim),
            storage_classes=self.storage_classes,
            started=sum(map(engine_started, pods)),
            answering=sum(map(is_ready, engines(pods))) if withheld else None,
        )

    def labelled_pods(self, label: str) -> list[Object]:
        """Select the Pods whose label names this service, in any phase."""
        return [pod for pod in self.pods if labels_of(pod).get(label) == self.names.service]

    def active_pods(self, label: str) -> list[Object]:
        """Select the active Pods whose label names this service."""
        return list(filter(active, self.labelled_pods(label)))

    def may_attach(self, plan: FrontendPlan) -> bool:
        """Tell whether a request could wake the service, so that the ScaledObject may be created."""
        gateways = self.gateway_pods if plan.aggregated else []
        starting = bool(gateways) and not any(map(is_ready, gateways))
        return (self.scaler_answers and not starting) or plan.placement.step.shared_scaler

    def age(self, time: str | None) -> float:
        """Count the seconds since a time of the API; 0 without one."""
        return (self.now - (time_of(time) or self.now)).total_seconds()

    def age_of(self, obj: Object) -> float:
        """Count the seconds since an object was created."""
        return self.age(metadata_of(obj).get("creationTimestamp"))


def engines(pods: Sequence[Object]) -> list[Object]:
    """Select the unfinished Pods of engines, of any runtime. A terminating Pod still has its device."""
    return [pod for pod in pods if names.LABEL_RUNTIME in labels_of(pod) and not finished(pod)]


def still_stopping(pods: Sequence[Object], now: datetime) -> list[Object]:
    """Select the terminating Pods, except those that stay so because their node is lost."""
    ending = (pod for pod in pods if stopping(pod) and not overdue(pod, now))
    return [pod for pod in ending if not (unreported(pod) or is_evicted_from_lost_node(pod))]


def pods_of(job: Object | None, pods: Sequence[Object]) -> list[Object]:
    """The Pods of a Job, finished ones too."""
    return [pod for pod in pods if job is not None and not deleting(pod) and controlled_by(pod, job)]


def soonest(*delays: float | None) -> float | None:
    """The shortest delay; None stands for never."""
    return min((delay for delay in delays if delay is not None), default=None)


def operations_addresses(gateways: Iterable[Object]) -> list[tuple[str, int]]:
    """IP address and port at which each running gateway Pod serves `/noctaya/*`."""
    return [(address, operations_port(pod)) for pod in gateways if (address := address_of(pod))]

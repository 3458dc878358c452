"""The second value of a pass: all that was read about a service. It is complete when it is made."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from datetime import datetime
from typing import Final

from noctaya_api import names
from noctaya_api.conditions import ObservationReason
from noctaya_api.gateway_activations import ListedActivation
from noctaya_api.gateway_services import ListedService
from noctaya_api.messages.model_description import parse_description
from noctaya_api.messages.probe import ProbeReport
from noctaya_api.v1alpha1.inference_runtime import Family
from noctaya_api.v1alpha1.llmservice_status import EngineFailure, LLMServiceStatus, PodWait
from noctaya_api.v1alpha1.llmservice_update import UpdateState
from noctaya_api.v1alpha1.llmservice_usage import UsageStatus

from noctaya_operator.cluster.model_names import Rival
from noctaya_operator.facts.cache_home import CacheHome
from noctaya_operator.facts.objects import ServiceObjects
from noctaya_operator.facts.replica_download import ReplicaDownload
from noctaya_operator.facts.update_fit import UpdateFit
from noctaya_operator.facts.usage import UsageFacts
from noctaya_operator.kube.objects import Key, Object, annotations_of
from noctaya_operator.plan.download import Report
from noctaya_operator.plan.frontend import FrontendPlan
from noctaya_operator.plan.refused import FAMILY
from noctaya_operator.plan.revision import Update
from noctaya_operator.plan.service import ServicePlan
from noctaya_operator.plan.turns import NO_ORDERS, TurnOrders
from noctaya_operator.watched import Watched

NO_CONNECTION: Final = "no connection"
"""A gateway's reason for a probe that could not connect."""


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


@dataclass(frozen=True)
class NodeList:
    """The cluster's nodes, and the PersistentVolumes that a Pod would have to reach from one."""

    nodes: Sequence[Object] = ()
    volumes: Sequence[Object] = ()
    has_failed: bool = False
    """Whether the nodes are unknown for a reason that may pass."""


@dataclass(frozen=True, kw_only=True)
class CacheFacts:
    """What the nodes say about a cache. They are read only for a new Job, or while a Pod waits."""

    for_download: NodeList | None = None
    """Where the download could run; None if it needs no new place."""
    for_update: NodeList | None = None
    """The same for the download of an update."""
    for_adapters: NodeList | None = None
    """The same for the adapters' Job, if it is the first to use the service's claim."""
    node_lost: bool = False
    """Whether the node that held the weights has left the cluster, or has returned without them."""
    stranded: str = ""
    """Why no node can reach the service's own claim any more."""
    misplaced: str = ""
    """Why the engine can't run where its cache is, and what to do."""
    home: CacheHome | None = None
    """Where the cache ties a waiting replica to."""
    pull_on: str = ""
    """The node of a running download, if the engine can run there and no Job pulls its image yet."""


@dataclass(frozen=True, kw_only=True)
class CopyPlaces:
    """Where the copies of a cache are. This is read only for a new volume, or when a copy is to be chosen."""

    nodes: Sequence[Object] = ()
    volumes: Mapping[int, Sequence[Object]] = field(default_factory=dict)
    """The PersistentVolume of each copy, by its number."""


@dataclass(frozen=True, kw_only=True)
class PlacingFacts:
    """What Events and nodes say about the Pods that have not started yet."""

    wait: PodWait | None = None
    missed_by_hami: Key | None = None
    """The waiting Pod, if HAMi's webhook did not give it to HAMi's scheduler."""
    missing_mount: str = ""
    """The kubelet's words for a ConfigMap or a Secret that a Pod lacks."""
    nodes_requested: Mapping[str, str] = field(default_factory=dict)
    """When an autoscaler began to add a node for a Pod, by the Pod's name."""


@dataclass(frozen=True, kw_only=True)
class FrontendFacts(Watched):
    """The facts that a refused service has too."""

    plan: FrontendPlan
    """The intent's. What a pass decides about it is in `Orders.plan`."""
    update: Update | None = None
    demand_token: str
    """A random token, in case the Secret has to be created."""
    turn_orders: TurnOrders = NO_ORDERS
    """As the referee and a stop request give them. `Judgment.turns` has those that hold."""
    activations: Sequence[ListedActivation] = ()
    """As the gateways list them."""
    open_activations: Mapping[str, str | None] = field(default_factory=dict)
    """The id of the activation in progress, by the address of the gateway."""
    listed_services: Sequence[ListedService] | None = None
    """Of a service with a resident: its entry at each gateway that answers; None before they could."""
    taken_names: Mapping[str, Rival | None] = field(default_factory=dict)
    """Who else claims a name of its variants or revisions at the LLMGateway; None stands for an alias."""
    usage: UsageFacts = field(default_factory=UsageFacts)
    placing: PlacingFacts = field(default_factory=PlacingFacts)
    failure: EngineFailure | None = None
    """The latest crash of an engine that has not loaded since."""
    engine_logs: Mapping[str, str] = field(default_factory=dict)
    """Masked excerpts of the engines that are being replaced, by the name of the Pod."""
    requeue_after: float | None = None
    """Seconds after which one of these facts may have changed without an event."""

    @property
    def family(self) -> Family:
        """The engine's family. If the service is refused, its Deployment or its gateways tell it."""
        if isinstance(self.plan, ServicePlan):
            return self.plan.runtime.spec.family
        with suppress(ValueError):
            return Family(annotations_of(self.deployment or {}).get(FAMILY, ""))
        with suppress(ValueError):
            described = parse_description(self.plan.engine.variables.get(names.ENV_MODEL_DESCRIPTION, ""))
            return Family(str(described.engine))
        return Family.CUSTOM

    @property
    def pod_wait(self) -> PodWait | None:
        """Why a Pod has no node."""
        return self.placing.wait

    @property
    def gateway_health(self) -> Sequence[ListedService] | None:
        """What each gateway that answers says about running replicas; None before they could."""
        # The gateways of a resident are also asked while it sleeps.
        return self.usage.health if self.listed_services is None else self.listed_services

    @property
    def ledger(self) -> UsageStatus | None:
        """The ledger of accelerator time before this pass."""
        stored, remembered = self.status.usage, self.usage.remembered
        if stored and remembered and remembered.traffic and not stored.traffic:  # an older CRD drops it
            return stored.model_copy(update={"traffic": remembered.traffic})
        return stored or remembered


@dataclass(frozen=True, kw_only=True)
class Facts(ServiceObjects, FrontendFacts):
    """The whole service at one moment, with the facts about its engine and its weights."""

    probe: ProbeFacts = field(default_factory=ProbeFacts)
    update_fit: UpdateFit = field(default_factory=UpdateFit)
    unready_nodes: Mapping[str, Object | None] = field(default_factory=dict)
    """Those that have a replica or the weights, in the order of their names; None if one can't be read."""
    other_nodes: NodeList = field(default_factory=NodeList)
    """Read only beside an unready or avoided node, after a failed start, or before a replica is replaced."""
    namespace_labels: Mapping[str, str] = field(default_factory=dict)
    """Read only for a service with standby; empty when they can't be read."""
    whole_devices: Mapping[str, int] = field(default_factory=dict)
    """What a missing claim template must ask for to get whole devices."""
    replica_removed: datetime | None = None
    """When a Pod of the backend may last have gone."""
    images_pulled: Mapping[str, str] = field(default_factory=dict)
    """When the images of a Pod were on its node, by the Pod's name."""

    cache: CacheFacts = field(default_factory=CacheFacts)
    cached_models: Mapping[str, int] = field(default_factory=dict)
    """How many caches of other services each node has. They are counted only for a new Job."""
    directory_node: str = ""
    """The node on which a download last filled the HostPath cache, also after its Job is gone."""
    copy_places: CopyPlaces = field(default_factory=CopyPlaces)
    growing_classes: frozenset[str] = frozenset()
    """The StorageClasses that allow volume expansion."""
    claim_owner: str = ""
    """The existing LLMService that owns the claim of `cache.claimName`; empty for none."""
    volume_contested: bool = False
    """Whether a rollout has put Pods on several nodes, with a volume that only one node can mount."""
    download: Report | None = None
    """The prewarm agent's last answer."""
    update_download: Report | None = None
    """The last answer of the agent that brings new weights beside those that serve."""
    replica_downloads: Sequence[ReplicaDownload] = ()
    job_denial: str = ""
    """The API server's words for why the prewarm Job can't create its Pod."""


def without_failed_update(status: LLMServiceStatus, update: Update | None) -> LLMServiceStatus:
    """Leave out the conditions of a failed update, for which the revision that runs is not to blame."""
    if status.update is None or (update is not None and update.status.state is UpdateState.FAILED):
        return status
    others = [each for each in status.conditions if each.reason != ObservationReason.UPDATE_FAILED]
    return status.model_copy(update={"conditions": others})

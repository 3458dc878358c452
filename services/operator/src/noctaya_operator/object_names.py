"""Names of the objects that belong to one service or one LLMGateway, in one place.

Planning, reconciling, the check for foreign objects and the clean-up all use this list: an object that is
rendered under a name missing here would escape the collision check.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, field, replace
from functools import cached_property
from typing import NamedTuple

from noctaya_api import names
from noctaya_api.v1alpha1 import LLMGateway

from noctaya_operator.kinds import SCALED_OBJECTS
from noctaya_operator.kube.objects import Key
from noctaya_operator.kube.resources import (
    CONFIGMAPS,
    DEPLOYMENTS,
    JOBS,
    NETWORK_POLICIES,
    PDBS,
    PVCS,
    SECRETS,
    SERVICES,
    Resource,
)


class ObjectRef(NamedTuple):
    """One object by kind, namespace and name."""

    resource: Resource
    key: Key

    def __str__(self) -> str:
        return f"{self.resource.kind} {self.key}"


def _named(resource: Resource, name_of: Callable[[str], str] = str) -> cached_property[ObjectRef]:
    """Declare an object whose name follows from the service's. By default it is the same."""
    return cached_property(lambda own: ObjectRef(resource, Key(own.namespace, name_of(own.service))))


@dataclass(frozen=True, kw_only=True)
class ObjectNames:
    """Derived names of one service. Each cached property is one of its objects."""

    service: str
    namespace: str
    jobs_swapped: bool = False
    """Whether the weights came with the Job SERVICE-update; see `intent.jobs`."""
    copy: int | None = field(default=None, compare=False)
    """The number of the mounted copy of the cache; None unless the service has further claims."""

    scaled_object = _named(SCALED_OBJECTS)
    """KEDA's intent; also the name its HPA is derived from."""
    demand_secret = _named(SECRETS, names.demand_auth_secret_name)
    """Token of the demand reports."""
    copy_job = _named(JOBS, names.copy_job_name)
    """Download into a claim that isn't mounted."""
    image_pull_job = _named(JOBS, names.image_pull_job_name)
    """Pull of the engine's image during the download."""
    source_check_job = _named(JOBS, names.source_check_job_name)
    """Check of the source before the claim is replaced."""
    repair_job = _named(JOBS, names.repair_job_name)
    """Check of the cache after a failed start."""
    adapter_job = _named(JOBS, names.adapter_job_name)
    """Download and check of adapters."""
    adapter_record = _named(CONFIGMAPS, lambda service: f"{service}-adapters")
    """ConfigMap with the results of those checks."""
    backend = _named(DEPLOYMENTS)
    """Deployment of the engine."""
    backend_service = _named(SERVICES, names.backend_service_name)
    """Service in front of the engine."""
    backend_pods = _named(SERVICES, names.backend_pods_service_name)
    """Headless Service whose addresses are the engine's Pods."""
    engine_policy = _named(NETWORK_POLICIES, names.backend_service_name)
    """NetworkPolicy that admits only gateways to the engine."""
    standby_files = _named(CONFIGMAPS, lambda service: f"{service}-standby")
    """ConfigMap with standby's supervisor and its policy."""
    gateway = _named(DEPLOYMENTS, names.gateway_name)
    """Deployment of the gateway."""
    public_service = _named(SERVICES)
    """Service that clients use."""
    gateway_pdb = _named(PDBS, names.gateway_name)
    """Disruption budget of several gateways."""
    scaler = _named(DEPLOYMENTS, names.scaler_name)
    """Deployment of the aggregate scaler."""
    scaler_service = _named(SERVICES, names.scaler_name)
    """Service that KEDA dials."""

    @cached_property
    def cache_claim(self) -> ObjectRef:
        """Claim from which replicas read the weights."""
        return self.claim_of(self.copy or 1)

    def claim_of(self, copy: int) -> ObjectRef:
        """Name the claim of one copy of the cache."""
        return ObjectRef(PVCS, Key(self.namespace, names.copy_claim_name(self.service, copy)))

    @property
    def copy_labels(self) -> dict[str, str]:
        """The label of Pods that use the mounted claim. Those of SERVICE-cache have none."""
        return {} if self.copy in {None, 1} else {names.LABEL_CACHE_COPY: str(self.copy)}

    @cached_property
    def prewarm_job(self) -> ObjectRef:
        """One-time download."""
        name = names.update_job_name if self.jobs_swapped else names.prewarm_job_name
        return ObjectRef(JOBS, Key(self.namespace, name(self.service)))

    @cached_property
    def spare_job(self) -> ObjectRef:
        """Download of the other revision's weights, during an update."""
        return self.swapped().prewarm_job

    def swapped(self) -> ObjectNames:
        """Exchange the roles of the two Jobs."""
        return replace(self, jobs_swapped=not self.jobs_swapped)

    @property
    def hpa_name(self) -> str:
        """Name of the HorizontalPodAutoscaler that KEDA makes for the ScaledObject; never ours to write."""
        return f"keda-hpa-{self.service}"

    def all(self) -> tuple[ObjectRef, ...]:
        """Every object the service may ever have, whatever its settings, except unmounted claims."""
        declared = vars(ObjectNames).items()
        return tuple(getattr(self, name) for name, each in declared if isinstance(each, cached_property))

    def host(self, service: ObjectRef) -> str:
        """Name under which Pods of the cluster reach one of the Services, without the cluster domain."""
        return f"{service.key.name}.{self.namespace}.svc"


class GatewayNames:
    """The objects of an LLMGateway, under the attribute names of `ObjectNames`."""

    def __init__(self, owner: LLMGateway) -> None:
        name, namespace = owner.name, owner.namespace
        self.gateway = deployment_ref(Key(namespace, name))
        self.gateway_pdb = ObjectRef(PDBS, self.gateway.key)
        self.public_service = ObjectRef(SERVICES, Key(namespace, name))
        self.scaler = ObjectRef(DEPLOYMENTS, Key(namespace, names.shared_scaler_name(name)))
        self.scaler_service = ObjectRef(SERVICES, self.scaler.key)
        self.demand_secret = ObjectRef(SECRETS, Key(namespace, names.shared_demand_auth_secret_name(name)))


def deployment_ref(gateway: Key) -> ObjectRef:
    """The Deployment of the gateway Pods."""
    return ObjectRef(DEPLOYMENTS, Key(gateway.namespace, names.shared_gateway_name(gateway.name)))


def documents_ref(gateway: Key, shard: int) -> ObjectRef:
    """One of the ConfigMaps with documents of services."""
    return ObjectRef(CONFIGMAPS, Key(gateway.namespace, names.service_documents_name(gateway.name, shard)))


def shared_labels(gateway: str) -> dict[str, str]:
    """Labels of everything that belongs to an LLMGateway."""
    return {
        names.LABEL_NAME: names.shared_gateway_name(gateway),
        names.LABEL_MANAGED_BY: names.MANAGED_BY,
        names.LABEL_LLMGATEWAY: gateway,
    }


def shared_selector(gateway: str) -> dict[str, str]:
    """Labels of its gateway Pods. Network policies find them by the empty label, which no service matches."""
    return {**shared_labels(gateway), names.LABEL_GATEWAY: ""}

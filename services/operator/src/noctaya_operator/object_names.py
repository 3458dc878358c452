"""Names of the objects that belong to one service or one LLMGateway, in one place.

Planning, reconciling, the check for foreign objects and the clean-up all use this list: an object that is
rendered under a name missing here would escape the collision check.
"""

from __future__ import annotations

from dataclasses import dataclass, replace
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


@dataclass(frozen=True, kw_only=True)
class ObjectNames:
    """Derived names of one service."""

    service: str
    namespace: str
    jobs_swapped: bool = False
    """Whether the weights came with the Job SERVICE-update; see `intent.jobs`."""

    @cached_property
    def scaled_object(self) -> ObjectRef:
        """KEDA's intent; also the name its HPA is derived from."""
        return self._ref(SCALED_OBJECTS, self.service)

    @cached_property
    def demand_secret(self) -> ObjectRef:
        """Token of the demand reports."""
        return self._ref(SECRETS, names.demand_auth_secret_name(self.service))

    @cached_property
    def cache_claim(self) -> ObjectRef:
        """Claim that holds the weights."""
        return self._ref(PVCS, names.cache_claim_name(self.service))

    @cached_property
    def prewarm_job(self) -> ObjectRef:
        """One-time download."""
        name = names.update_job_name if self.jobs_swapped else names.prewarm_job_name
        return self._ref(JOBS, name(self.service))

    @cached_property
    def spare_job(self) -> ObjectRef:
        """Download of the other revision's weights, during an update."""
        return self.swapped().prewarm_job

    def swapped(self) -> ObjectNames:
        """Exchange the roles of the two Jobs."""
        return replace(self, jobs_swapped=not self.jobs_swapped)

    @cached_property
    def image_pull_job(self) -> ObjectRef:
        """Pull of the engine's image during the download."""
        return self._ref(JOBS, names.image_pull_job_name(self.service))

    @cached_property
    def source_check_job(self) -> ObjectRef:
        """Check of the source before the claim is replaced."""
        return self._ref(JOBS, names.source_check_job_name(self.service))

    @cached_property
    def repair_job(self) -> ObjectRef:
        """Check of the cache after a failed start."""
        return self._ref(JOBS, names.repair_job_name(self.service))

    @cached_property
    def adapter_job(self) -> ObjectRef:
        """Download and check of adapters."""
        return self._ref(JOBS, names.adapter_job_name(self.service))

    @cached_property
    def adapter_record(self) -> ObjectRef:
        """ConfigMap with the results of those checks."""
        return self._ref(CONFIGMAPS, f"{self.service}-adapters")

    @cached_property
    def backend(self) -> ObjectRef:
        """Deployment of the engine."""
        return self._ref(DEPLOYMENTS, self.service)

    @cached_property
    def backend_service(self) -> ObjectRef:
        """Service in front of the engine."""
        return self._ref(SERVICES, names.backend_service_name(self.service))

    @cached_property
    def backend_pods(self) -> ObjectRef:
        """Headless Service whose addresses are the engine's Pods."""
        return self._ref(SERVICES, names.backend_pods_service_name(self.service))

    @cached_property
    def engine_policy(self) -> ObjectRef:
        """NetworkPolicy that admits only gateways to the engine."""
        return self._ref(NETWORK_POLICIES, names.backend_service_name(self.service))

    @cached_property
    def standby_files(self) -> ObjectRef:
        """ConfigMap with standby's supervisor and its policy."""
        return self._ref(CONFIGMAPS, f"{self.service}-standby")

    @cached_property
    def gateway(self) -> ObjectRef:
        """Deployment of the gateway."""
        return self._ref(DEPLOYMENTS, names.gateway_name(self.service))

    @cached_property
    def public_service(self) -> ObjectRef:
        """Service that clients use."""
        return self._ref(SERVICES, self.service)

    @cached_property
    def gateway_pdb(self) -> ObjectRef:
        """Disruption budget of several gateways."""
        return self._ref(PDBS, names.gateway_name(self.service))

    @cached_property
    def scaler(self) -> ObjectRef:
        """Deployment of the aggregate scaler."""
        return self._ref(DEPLOYMENTS, names.scaler_name(self.service))

    @cached_property
    def scaler_service(self) -> ObjectRef:
        """Service that KEDA dials."""
        return self._ref(SERVICES, names.scaler_name(self.service))

    @cached_property
    def hpa_name(self) -> str:
        """Name of the HorizontalPodAutoscaler that KEDA makes for the ScaledObject; never ours to write."""
        return f"keda-hpa-{self.service}"

    def all(self) -> tuple[ObjectRef, ...]:
        """Every object the service may ever have, whatever its spec and the operator's settings say."""
        return (
            self.scaled_object,
            self.demand_secret,
            self.cache_claim,
            self.prewarm_job,
            self.spare_job,
            self.image_pull_job,
            self.source_check_job,
            self.repair_job,
            self.adapter_job,
            self.adapter_record,
            self.backend,
            self.backend_service,
            self.backend_pods,
            self.engine_policy,
            self.standby_files,
            self.gateway,
            self.public_service,
            self.gateway_pdb,
            self.scaler,
            self.scaler_service,
        )

    def host(self, service: ObjectRef) -> str:
        """Name under which Pods of the cluster reach one of the Services, without the cluster domain."""
        return f"{service.key.name}.{self.namespace}.svc"

    def _ref(self, resource: Resource, name: str) -> ObjectRef:
        return ObjectRef(resource=resource, key=Key(self.namespace, name))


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

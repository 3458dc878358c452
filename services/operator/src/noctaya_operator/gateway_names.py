"""Names and labels of the objects that belong to one LLMGateway."""

from __future__ import annotations

from noctaya_api import names
from noctaya_api.v1alpha1 import LLMGateway

from noctaya_operator.kube.objects import Key
from noctaya_operator.kube.resources import CONFIGMAPS, DEPLOYMENTS, PDBS, SECRETS, SERVICES
from noctaya_operator.object_names import ObjectRef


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

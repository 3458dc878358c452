"""Which peers a namespace's NetworkPolicies admit to an engine. The API server has validated the objects."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Mapping
from typing import Final

from noctaya_api import names
from noctaya_api.pod_template.merge import container_of

from noctaya_cli.cluster.access import Reader, core_path
from noctaya_cli.views.objects import Object, field, key_of

_NAMESPACE_LABEL: Final = "kubernetes.io/metadata.name"
_GATEWAY_LABELS: Final = frozenset({names.LABEL_GATEWAY, names.LABEL_LLMGATEWAY})


def read_policies(cluster: Reader) -> defaultdict[str, list[Object]]:
    """List the policies of each namespace."""
    policies = defaultdict(list)
    for policy in cluster.items(core_path("networkpolicies", group="networking.k8s.io/v1")):
        policies[key_of(policy)[0]].append(policy)
    return policies


def ingress_policies(pod: Object, policies: Iterable[Object]) -> list[Object]:
    """The policies that restrict connections to a Pod, or to the Pods of a template."""
    labels = field(pod, "metadata", "labels")
    return [
        policy
        for policy in policies
        if "Ingress" in ((spec := policy.get("spec") or {}).get("policyTypes") or ["Ingress"])
        and _selects(spec.get("podSelector") or {}, labels)
    ]


def admits_others(policy: Object, pod: Object) -> bool:
    """Whether a policy lets anything but gateways of its own namespace reach the engine's port."""
    namespace = key_of(policy)[0]
    ports = container_of(pod, names.CONTAINER_SERVING).get("ports") or []
    for rule in field(policy, "spec").get("ingress") or ():
        # An absent or empty list means every port, and every peer.
        if rule.get("ports") and not any(_covers(entry, port) for entry in rule["ports"] for port in ports):
            continue
        if not rule.get("from") or not all(_only_gateways(peer, namespace) for peer in rule["from"]):
            return True
    return False


def _selects(selector: Object, labels: Mapping[str, str]) -> bool:
    for term in selector.get("matchExpressions") or ():
        key, operator = term.get("key"), term.get("operator")
        found = (
            labels.get(key) in (term.get("values") or ()) if operator in {"In", "NotIn"} else key in labels
        )
        if found != (operator in {"In", "Exists"}):
            return False
    return all(labels.get(key) == value for key, value in (selector.get("matchLabels") or {}).items())


def _covers(entry: Object, port: Object) -> bool:
    """Whether an entry of a rule's `ports` includes a container's TCP port."""
    first = entry.get("port")
    if entry.get("protocol", "TCP") != "TCP":
        return False
    if isinstance(first, int):
        return bool(first <= port.get("containerPort", 0) <= entry.get("endPort", first))
    return first in {None, port.get("name")}


def _only_gateways(peer: Object, namespace: str) -> bool:
    """Whether a peer requires a gateway's label, in this namespace; elsewhere anybody may set that label."""
    namespaces = peer.get("namespaceSelector")
    if namespaces is not None and (namespaces.get("matchLabels") or {}).get(_NAMESPACE_LABEL) != namespace:
        return False
    pods = peer.get("podSelector") or {}
    terms = [term for term in pods.get("matchExpressions") or () if term.get("operator") in {"In", "Exists"}]
    return not _GATEWAY_LABELS.isdisjoint(
        [*(pods.get("matchLabels") or ()), *(term.get("key") for term in terms)]
    )

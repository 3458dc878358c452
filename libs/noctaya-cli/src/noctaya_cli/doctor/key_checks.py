"""API keys: services whose engine can be reached without them, retained or pending keys, bad key files."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping
from typing import Final

from noctaya_api import names
from noctaya_api.conditions import ConditionType, ProtectionReason
from noctaya_core.pod_template.merge import container_of

from noctaya_cli.cluster.access import Reader, core_path
from noctaya_cli.cluster.objects import path_of, read_engines
from noctaya_cli.text.words import listed
from noctaya_cli.views import remedies
from noctaya_cli.views.finding import Finding, good, problem, warning
from noctaya_cli.views.objects import Object, field, key_of
from noctaya_cli.views.problems import Problem

AREA: Final = "keys"
_STATES: Final[dict[str, str]] = {
    ProtectionReason.RETAINED_KEYS: "runs on keys retained from an LLMGateway",
    ProtectionReason.KEYS_PENDING: "does not ask for its keys everywhere yet",
}
_ISOLATE: Final = "Set spec.endpoint.isolateEngine: true."
_NAMESPACE_LABEL: Final = "kubernetes.io/metadata.name"
_MONITORING: Final = {"namespaceSelector": {"matchLabels": {names.LABEL_MONITORING_ACCESS: "true"}}}
_GATEWAY_LABELS: Final = frozenset({names.LABEL_GATEWAY, names.LABEL_LLMGATEWAY})


def check_protection(services: list[Object]) -> Iterator[Finding]:
    """Services whose condition `Protected` deserves a look."""
    for service in services:
        conditions = field(service, "status").get("conditions")
        for condition in conditions if isinstance(conditions, list) else ():
            reason = str(field(condition).get("reason"))
            if reason in _STATES and condition.get("type") == ConditionType.PROTECTED:
                message = " ".join(str(condition.get("message") or "").split())
                what = f"{path_of(service)} {_STATES[reason]}: {message}"
                advice = remedies.remedy(reason)
                yield warning(AREA, what, remedy=advice.action if advice else "")


def key_file_findings(namespace: str, pod: str, problems: Mapping[str, Problem | None]) -> Iterator[Finding]:
    """What one gateway Pod says of the key files of its services, given by name. Many may share a file."""
    affected: dict[Problem, list[str]] = defaultdict(list)
    for name, found in problems.items():
        if found is not None:
            affected[found].append(name)
    for found, services in affected.items():
        where = f"{namespace}/{listed(services)} at Pod {pod}"
        finding = warning if found.reason == remedies.CommandReason.KEY_FILE_MALFORMED else problem
        what = f"{where}: {found.text}"
        yield finding(AREA, what, remedy=remedies.REMEDIES[found.reason].action)


def check_isolation(cluster: Reader, services: list[Object], gateways: list[Object]) -> Iterator[Finding]:
    """Whether the engines of services with keys admit only gateways. Raises ClusterError."""
    keyed_gateways = {key_of(gateway) for gateway in gateways if field(gateway, "spec", "authentication")}
    keyed = [service for service in services if _has_keys(service, keyed_gateways)]
    if not keyed:
        return
    policies, engines = read_policies(cluster), read_engines(cluster)
    bypassed: dict[tuple[str, str, str], list[str]] = defaultdict(list)
    isolated = 0
    admitted = "gateways"
    for service in keyed:
        (namespace, name), key = key_of(service), path_of(service)
        if key not in engines:
            continue
        if (bypass := _bypass(service, engines[key], policies[namespace])) is None:
            isolated += 1
            if _admits_monitoring(engines[key], policies[namespace]):
                admitted = f"gateways, and namespaces with the label {names.LABEL_MONITORING_ACCESS},"
        else:
            bypassed[namespace, *bypass].append(name)
    for (namespace, cause, remedy), found in bypassed.items():
        yield warning(AREA, f"{namespace}/{listed(found)}: {cause}", remedy=remedy)
    if isolated:
        yield good(
            AREA, f"NetworkPolicies admit only {admitted} to {isolated} of {len(keyed)} engines with keys"
        )


def _has_keys(service: Object, keyed_gateways: set[tuple[str, str]]) -> bool:
    """The status says so; the specs count too, for an operator that is older or has not looked yet."""
    endpoint, status = field(service, "spec", "endpoint"), field(service, "status")
    inherits = (key_of(service)[0], str(status.get("gateway"))) in keyed_gateways and not endpoint.get(
        "public"
    )
    return bool(status.get("authentication") or endpoint.get("authentication") or inherits)


def _bypass(service: Object, pod: Object, policies: list[Object]) -> tuple[str, str] | None:
    """How a service's keys can be bypassed and the remedy; None if its engine admits only gateways."""
    endpoint, restricting = field(service, "spec", "endpoint"), ingress_policies(pod, policies)
    if field(pod, "spec").get("hostNetwork"):
        cause = "the engine uses the host's network, where NetworkPolicies don't apply"
        remedy = "Remove hostNetwork from the podTemplate, and set spec.endpoint.isolateEngine: true."
    elif not restricting:
        cause, remedy = "no NetworkPolicy isolates the engine, so any Pod can call it", _ISOLATE
        if endpoint.get("isolateEngine"):
            remedy = (
                "spec.endpoint.isolateEngine is set, but its policy is missing: see the operator's findings."
            )
    elif wide := sorted(key_of(policy)[1] for policy in restricting if admits_others(policy, pod)):
        cause = f"NetworkPolicy {', '.join(wide)} admits more than the gateways to the engine"
        remedy = "Narrow it unless you trust those peers: spec.endpoint.isolateEngine can't override it."
    else:
        return None
    if endpoint.get("engineKeyRef"):
        return f"{cause}; only the engine's own key protects it, and may not cover all routes", remedy
    return f"API keys can be bypassed: {cause}", remedy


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
        if _is_our_monitoring_rule(policy, rule):
            continue
        if not rule.get("from") or not all(_only_gateways(peer, namespace) for peer in rule["from"]):
            return True
    return False


def _admits_monitoring(pod: Object, policies: Iterable[Object]) -> bool:
    return any(
        _is_our_monitoring_rule(policy, rule)
        for policy in ingress_policies(pod, policies)
        for rule in field(policy, "spec").get("ingress") or ()
    )


def _is_our_monitoring_rule(policy: Object, rule: Object) -> bool:
    """Whether this is the operator's rule for an engine with adapters, which its owner can't narrow."""
    is_ours = field(policy, "metadata", "labels").get(names.LABEL_MANAGED_BY) == names.MANAGED_BY
    return is_ours and rule == {"from": [_MONITORING]}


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

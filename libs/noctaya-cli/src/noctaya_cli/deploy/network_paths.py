"""Names the NetworkPolicies that leave no way for a connection that a service needs. Pure.

Peers are not judged, since a tenant can't see the other namespaces.
"""

from collections.abc import Iterator, Mapping, Sequence
from typing import Final

from noctaya_api import names
from noctaya_api.v1alpha1.label_selector import LabelSelector
from noctaya_api.v1alpha1.llmservice_delivery import CacheStrategy

from noctaya_cli.planner.manifests import cache_strategy
from noctaya_cli.planner.target import Object, value_at
from noctaya_cli.shipped import shipped
from noctaya_cli.text.words import listed

_DNS_PORTS: Final = frozenset({53, 5353})


def cut_paths(service: Object, gateway: str, policies: Sequence[Object]) -> Iterator[str]:
    """Warn of each path that is cut. `gateway` is the service's LLMGateway, or empty."""
    name, runtime = service["metadata"]["name"], value_at(service, "spec.runtime.name", "")
    ours = value_at(service, "spec.commonMetadata.labels", Object()) | {
        names.LABEL_MANAGED_BY: names.MANAGED_BY
    }
    engine = ours | {names.LABEL_NAME: name, names.LABEL_LLMSERVICE: name, names.LABEL_RUNTIME: runtime}
    download = ours | {names.LABEL_LLMSERVICE: name, "batch.kubernetes.io/job-name": f"{name}-prewarm"}
    if cache_strategy(service) == CacheStrategy.PER_REPLICA:
        engine = download = engine | {names.LABEL_PER_REPLICA: "true"}
    front = scaler = ours | {names.LABEL_GATEWAY: name}
    if gateway:
        front = ours | {names.LABEL_LLMGATEWAY: gateway, names.LABEL_GATEWAY: ""}
        scaler = ours | {names.LABEL_LLMGATEWAY: gateway, names.LABEL_SCALER: ""}
    # The operator's own policy may not exist yet.
    is_isolated = value_at(service, "spec.endpoint.isolateEngine", default=False) or value_at(
        service, "spec.scaling.standby", ""
    )
    paths = {
        "clients to the gateway": _closing(policies, front, "Ingress", names.GATEWAY_PORT),
        "KEDA to the scaler": _closing(policies, scaler, "Ingress", names.SCALER_GRPC_PORT),
        "the gateway to the engine": _closing(policies, front, "Egress")
        or ("" if is_isolated else _closing(policies, engine, "Ingress")),
        "the download to the model's source": _closing(policies, download, "Egress"),
    }
    for policy in filter(None, dict.fromkeys(paths.values())):
        cut = [f"from {path}" for path, closing in paths.items() if closing == policy]
        yield (
            f"warning: the NetworkPolicy {policy} denies connections {listed(cut)}, and none allows them; "
            f"see {shipped('examples/security/network-policies-egress')}"
        )


def _closing(policies: Sequence[Object], labels: Mapping[str, str], direction: str, port: int = 0) -> str:
    """Name the policy that closes a Pod's port, or with 0 all ports but DNS; empty if one may open it."""
    rules = {
        each["metadata"]["name"]: each["spec"].get(direction.lower()) or []
        for each in policies
        if direction in value_at(each, "spec.policyTypes", list[str]())
        and LabelSelector.model_validate(value_at(each, "spec.podSelector", Object())).matches(labels)
    }
    entries = (entry for own in rules.values() for rule in own for entry in rule.get("ports") or [{}])
    if not rules or any(_may_open(entry, port) for entry in entries):
        return ""
    return str(min(rules, key=lambda name: len(rules[name])))


def _may_open(entry: Object, port: int) -> bool:
    if not isinstance(first := entry.get("port"), int):  # all ports, or a port's name
        return True
    return first <= port <= value_at(entry, "endPort", first) if port else first not in _DNS_PORTS

"""The NetworkPolicy that keeps clients from reaching an engine around its gateway."""

from __future__ import annotations

from noctaya_operator.gateway_names import shared_selector
from noctaya_operator.kube.objects import Object
from noctaya_operator.plan.frontend import FrontendPlan
from noctaya_operator.render.frontend import Frontend
from noctaya_operator.render.metadata import backend_selector, manifest


def render_engine_policy(plan: FrontendPlan, frontend: Frontend) -> Object:
    """Admits the service's own gateways, and the Pods of an LLMGateway from joining until it has drained."""
    gateways = [frontend.gateway_selector]
    if plan.placement.gateway is not None and plan.placement.step.document:
        gateways.append(shared_selector(plan.placement.gateway.name))
    spec = {
        "podSelector": {"matchLabels": backend_selector(plan)},
        "policyTypes": ["Ingress"],
        # No port: it is the runtime's, and a rollout may run two runtimes at once.
        "ingress": [{"from": [{"podSelector": {"matchLabels": labels}} for labels in gateways]}],
    }
    return manifest(plan.names.engine_policy, labels=backend_selector(plan), spec=spec)

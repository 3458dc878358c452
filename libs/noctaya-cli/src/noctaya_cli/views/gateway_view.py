"""An LLMGateway as a person looks at it: URL, services, Pods, what is wrong. Pure.

Read leniently from the raw object, as services are.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Final

from noctaya_cli.views.objects import Object, field, integer_of
from noctaya_cli.views.problems import Problem, problems_of
from noctaya_cli.views.remedies import NAME_LEADS_NOWHERE

NAMES: Final = "Names"
"""In place of a condition's type."""
SHOWN: Final = 5
"""Names that lead nowhere in one message; the status has all."""


@dataclass(frozen=True, kw_only=True)
class GatewayView:
    """One gateway that services share."""

    namespace: str
    name: str
    url: str
    services: int
    ready: int
    replicas: int
    unreachable: Mapping[str, str]
    """Model names that lead nowhere or to another service, each with the reason."""
    problems: tuple[Problem, ...]


def gateway_view_of(gateway: Object) -> GatewayView:
    """The view of a raw LLMGateway."""
    metadata, spec, status = (field(gateway, part) for part in ("metadata", "spec", "status"))
    unreachable = {str(name): str(why) for name, why in field(status, "unreachableNames").items()}
    problems = () if metadata.get("deletionTimestamp") else problems_of(status, subject="gateway", quiet=())
    if unreachable:
        listed = "; ".join(f"{name}: {why}" for name, why in list(unreachable.items())[:SHOWN])
        more = f"; and {len(unreachable) - SHOWN} more" if len(unreachable) > SHOWN else ""
        problems += (Problem(condition=NAMES, reason=NAME_LEADS_NOWHERE, message=listed + more),)
    return GatewayView(
        namespace=str(metadata.get("namespace") or ""),
        name=str(metadata.get("name") or ""),
        url=str(status.get("endpointURL") or "-"),
        services=integer_of(status.get("services")),
        ready=integer_of(status.get("readyReplicas")),
        replicas=integer_of(spec.get("replicas"), 1),
        unreachable=unreachable,
        problems=problems,
    )

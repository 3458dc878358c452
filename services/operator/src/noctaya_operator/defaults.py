"""What the operator's own settings contribute to every service: images, the number of gateways, traces.

One value for the whole cluster, fixed for the life of the process: a change means a restart of the operator
and a rollout of the gateways.
"""

from __future__ import annotations

import json
from dataclasses import dataclass, field
from typing import Any, Final

from noctaya_api.structural import format_path
from noctaya_core.cluster.limit_ranges import Bounds
from noctaya_core.pod_template.engine import Allow, Layer
from noctaya_core.pod_template.refusals import template_problems

# Nobody can own a name under `.invalid`, so these are never pulled: they are loaded into the nodes, or the
# chart names others.
GATEWAY_IMAGE: Final = "noctaya.invalid/noctaya/noctaya-gateway:0.13.0"
AGGREGATE_SCALER_IMAGE: Final = "noctaya.invalid/noctaya/noctaya-aggregate-scaler:0.13.0"
PREWARM_IMAGE: Final = "noctaya.invalid/noctaya/noctaya-prewarm-agent:0.13.0"
ORAS_IMAGE: Final = "ghcr.io/oras-project/oras:v1.3.0"

DEFAULT_NAMESPACE: Final = "noctaya-system"
MAX_INT32: Final = 2**31 - 1


@dataclass(frozen=True, kw_only=True)
class PodTemplates:
    """Templates by the kind of Pod, in merge order. All but `engine` and `bounds` come from the chart."""

    allow: Allow = Allow.RUNTIMES
    gateway: tuple[Layer, ...] = ()
    scaler: tuple[Layer, ...] = ()
    prewarm: tuple[Layer, ...] = ()
    engine: tuple[Layer, ...] = ()
    bounds: tuple[Bounds, ...] = ()
    """What the namespace's LimitRanges allow. They apply after the templates."""


def parse_chart_template(text: str, container: str) -> tuple[Layer, ...]:
    """The template that a flag holds as JSON for the Pods of `container`. Raises ValueError."""
    try:
        template: Any = json.loads(text or "{}")
    except (ValueError, RecursionError) as error:
        raise ValueError(f"not JSON: {error}") from error
    source = f"podTemplates.{container}"
    if problems := template_problems(template, container=container):
        raise ValueError(
            "; ".join(f"{format_path((source, *path))}: {message}" for path, message in problems)
        )
    return (Layer(source, template),) if template else ()


@dataclass(frozen=True, kw_only=True)
class Images:
    """Images of the containers that are ours; tags and digests both do."""

    gateway: str = GATEWAY_IMAGE
    aggregate_scaler: str = AGGREGATE_SCALER_IMAGE
    prewarm: str = PREWARM_IMAGE
    oras: str = ORAS_IMAGE


@dataclass(frozen=True, kw_only=True)
class Defaults:
    """Cluster-wide settings of everything rendered."""

    images: Images = Images()
    gateway_replicas: int = 1
    """Gateways of each service."""
    gateway_operations_port: int = 0
    """Port of all gateways for `/metrics` and `/noctaya/*`; 0 leaves them on the client port."""
    tracing: tuple[tuple[str, str], ...] = ()
    """Environment by which gateways and scalers send traces, as names and values; empty for no traces."""
    traces_headers_secret: str = ""
    """Secret in each service's namespace with headers for the trace collector; empty for none."""
    pull_secrets: tuple[str, ...] = ()
    """Secrets in each service's namespace with which our images are pulled, beside the service's own."""
    platform_users: bool = False
    """Whether the platform gives Pods their users and groups, and refuses ours."""
    ipv6: bool = False
    """Whether Services get IPv6 addresses, as the API server's Service has."""
    single_tenant: bool = False
    """Whether all namespaces are one tenant when models take turns."""
    namespace: str = DEFAULT_NAMESPACE
    """The operator's own, for objects that belong to a runtime."""
    allowed_metadata_keys: tuple[str, ...] = ("*",)
    """Patterns for the keys of `spec.commonMetadata` that reach objects."""
    pod_templates: PodTemplates = field(default_factory=PodTemplates)

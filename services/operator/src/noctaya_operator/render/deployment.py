"""What the Deployments of gateways and scalers have in common, for LLMServices and LLMGateways."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from typing import Final

from noctaya_operator.kube.objects import Object
from noctaya_operator.render import mounts, security

NEVER_WITHOUT: Final[Object] = {
    "type": "RollingUpdate",
    "rollingUpdate": {"maxSurge": "25%", "maxUnavailable": 0},
}
"""A new Pod is ready before an old one goes, with one replica too."""
_BORNE: Final = {"unreachable": 0, "not-ready": 30}
"""Seconds. A node that died is noticed after 40 to 55. Nothing wakes the model until there is another Pod,
for which Kubernetes would wait five minutes more."""


def deployment_spec(
    selector: dict[str, str],
    container: Object,
    mounted: Sequence[mounts.Mounted],
    *,
    pull_secrets: Object,
    grace: int,
    replicas: int = 1,
) -> Object:
    """The spec of a Deployment that runs one restricted container."""
    confined = {"securityContext": security.restricted_container(), "volumeMounts": mounts.mounts(mounted)}
    pod: Object = {
        **security.NOTHING_INJECTED,
        "securityContext": security.restricted_pod(),
        **pull_secrets,
        "tolerations": _soon_elsewhere(),
        **({"affinity": _spread(selector)} if replicas > 1 else {}),
        "containers": [container | confined],
        "terminationGracePeriodSeconds": grace,
        "volumes": mounts.volumes(mounted),
    }
    return {
        "replicas": replicas,
        "selector": {"matchLabels": selector},
        "strategy": NEVER_WITHOUT,
        "template": {"metadata": {"labels": selector}, "spec": pod},
    }


def literal_env(values: Mapping[str, str], mounted: Iterable[mounts.Mounted] = ()) -> list[Object]:
    """A container's variables: these values, then those of its mounts."""
    merged = dict(values)
    for mount in mounted:
        merged |= mount.env
    return [{"name": name, "value": value} for name, value in merged.items()]


def _soon_elsewhere() -> list[Object]:
    """Tolerations of a Pod that has to be replaced at once when its node is lost."""
    return [
        {
            "key": f"node.kubernetes.io/{taint}",
            "operator": "Exists",
            "effect": "NoExecute",
            "tolerationSeconds": seconds,
        }
        for taint, seconds in _BORNE.items()
    ]


def _spread(selector: dict[str, str]) -> Object:
    """Affinity that puts gateways on different nodes where it can."""
    term = {
        "weight": 100,
        "podAffinityTerm": {
            "labelSelector": {"matchLabels": selector},
            "topologyKey": "kubernetes.io/hostname",
        },
    }
    return {"podAntiAffinity": {"preferredDuringSchedulingIgnoredDuringExecution": [term]}}

"""The rights that the operator needs, from which the chart makes its roles and `doctor` its checks.

Secrets are never listed, and read by name only for services with several gateways. ConfigMaps hold
what gateways read of services, and standby's supervisor. A Service is deleted only when KEDA has no use for
it any more, because an LLMGateway serves the LLMService, or when its namespace is being deleted; a claim only
for `cache.replace` or `cache.replaceStranded`. Clusters with OwnerReferencesPermissionEnforcement require the
right to `finalizers` for setting `blockOwnerDeletion`.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Final

from noctaya_api import names

from noctaya_core.cluster import queues

Verbs = tuple[str, ...]
Right = tuple[str, str, str]
"""Group, resource with its subresource, verb."""

READ: Final[Verbs] = ("get", "list", "watch")
WRITE: Final[Verbs] = (*READ, "create", "patch")
OWN: Final[Verbs] = (*WRITE, "delete")


@dataclass(frozen=True, kw_only=True)
class Rule:
    """One rule of a Role or ClusterRole."""

    group: str
    resources: tuple[str, ...]
    verbs: Verbs

    def manifest(self) -> dict[str, list[str]]:
        """As Kubernetes writes it."""
        return {"apiGroups": [self.group], "resources": list(self.resources), "verbs": list(self.verbs)}


DRA_RULES: Final = (
    Rule(group="resource.k8s.io", resources=("resourceclaimtemplates",), verbs=(*READ, "create", "delete")),
    Rule(group="resource.k8s.io", resources=("resourceclaims",), verbs=("get", "list")),
)
DRA_CLUSTER_RULE: Final = Rule(
    group="resource.k8s.io", resources=("resourceslices", "deviceclasses"), verbs=("get", "list")
)

POD_DRY_RUNS: Final = Rule(group="", resources=("pods",), verbs=("create",))
"""Only for dry runs, for which RBAC has no verb. The chart value `rbac.podDryRuns` takes it away."""
_NAMESPACE_LIMITS: Final = Rule(
    group="", resources=("resourcequotas", "limitranges"), verbs=("list", "watch")
)
_CLUSTER_POLICIES: Final = (
    Rule(group="", resources=("namespaces",), verbs=("list", "watch")),
    Rule(
        group="admissionregistration.k8s.io",
        resources=(
            "validatingadmissionpolicies",
            "validatingadmissionpolicybindings",
            "validatingwebhookconfigurations",
        ),
        verbs=("list", "watch"),
    ),
)
_QUEUES: Final = Rule(group=queues.GROUP, resources=("queues",), verbs=("list", "watch"))
_POD_GROUPS: Final = Rule(group=queues.GROUP, resources=("podgroups",), verbs=("list",))

CLUSTER_SCOPED: Final = (
    Rule(group=names.GROUP, resources=("inferenceruntimes",), verbs=READ),
    Rule(group=names.GROUP, resources=("inferenceruntimes/status",), verbs=("update",)),
    Rule(group="storage.k8s.io", resources=("storageclasses",), verbs=("list", "watch")),
    Rule(group="", resources=("nodes",), verbs=("get", "list")),
    Rule(group="", resources=("persistentvolumes",), verbs=("get",)),
    *_CLUSTER_POLICIES,
    DRA_CLUSTER_RULE,
    _QUEUES,
)
"""Always in a ClusterRole."""

DEMAND_SECRETS: Final = Rule(group="", resources=("secrets",), verbs=("get", "delete"))
"""Needed only with `--gateway-replicas` above 1, and the chart grants it only then."""

ENGINE_LOGS: Final = Rule(group="", resources=("pods/log",), verbs=("get",))
"""For the error line of an engine that has crashed. The chart value `rbac.engineLogs` takes it away."""

NAMESPACED: Final = (
    Rule(group=names.GROUP, resources=("llmservices",), verbs=READ),
    Rule(group=names.GROUP, resources=("llmservices/status", "llmservices/finalizers"), verbs=("update",)),
    Rule(group=names.GROUP, resources=("llmgateways",), verbs=(*READ, "patch")),
    Rule(group=names.GROUP, resources=("llmgateways/status", "llmgateways/finalizers"), verbs=("update",)),
    Rule(group="apps", resources=("deployments",), verbs=OWN),
    Rule(group="", resources=("services",), verbs=OWN),
    Rule(group="", resources=("configmaps",), verbs=(*OWN, "update")),
    Rule(group="", resources=("persistentvolumeclaims",), verbs=OWN),
    Rule(group="", resources=("secrets",), verbs=("create",)),
    Rule(group="", resources=("pods",), verbs=("list", "watch", "patch", "delete")),
    _NAMESPACE_LIMITS,
    Rule(group="", resources=("namespaces",), verbs=("get",)),
    Rule(group="batch", resources=("jobs",), verbs=OWN),
    Rule(group="policy", resources=("poddisruptionbudgets",), verbs=OWN),
    Rule(group="networking.k8s.io", resources=("networkpolicies",), verbs=OWN),
    Rule(group="keda.sh", resources=("scaledobjects",), verbs=OWN),
    Rule(group="discovery.k8s.io", resources=("endpointslices",), verbs=("list", "watch")),
    Rule(group="autoscaling", resources=("horizontalpodautoscalers",), verbs=("list", "watch", "delete")),
    Rule(group="events.k8s.io", resources=("events",), verbs=("list", "create", "patch")),
    Rule(group="kueue.x-k8s.io", resources=("workloads",), verbs=("list",)),
    _POD_GROUPS,
    *DRA_RULES,
    POD_DRY_RUNS,
    ENGINE_LOGS,
    DEMAND_SECRETS,
)
"""In the same ClusterRole, or with `--namespaces` in a Role of each of them."""

LEADER_ELECTION: Final = (
    Rule(group="coordination.k8s.io", resources=("leases",), verbs=("get", "watch", "create", "update")),
)
"""In a Role of the operator's own namespace."""

KEPT_IMAGES: Final = (
    Rule(group="apps", resources=("daemonsets",), verbs=("get", "create", "patch", "delete")),
)
"""For runtimes with `keepImage`, in another Role of the operator's own namespace."""


def _rights(*rules: Rule) -> list[Right]:
    return [
        (rule.group, resource, verb) for rule in rules for resource in rule.resources for verb in rule.verbs
    ]


SELDOM: Final[Mapping[Right, str]] = {
    **dict.fromkeys(_rights(*DRA_RULES, DRA_CLUSTER_RULE), "devices of dynamic resource allocation"),
    **dict.fromkeys(_rights(_QUEUES, _POD_GROUPS), "turns within Volcano's queues, and a queue's troubles"),
    **dict.fromkeys(_rights(*KEPT_IMAGES), "runtimes with keepImage"),
    **dict.fromkeys(_rights(POD_DRY_RUNS, _NAMESPACE_LIMITS, *_CLUSTER_POLICIES), "to foresee refused Pods"),
    (names.GROUP, "llmservices/finalizers", "update"): (
        "never asked for by itself: the plugin OwnerReferencesPermissionEnforcement wants it of whoever sets "
        "blockOwnerDeletion"
    ),
    ("", "configmaps", "delete"): "the same plugin wants it of whoever changes the owners of an object",
    ("keda.sh", "scaledobjects", "delete"): "the same plugin wants it for adopting a restored ScaledObject",
    ("autoscaling", "horizontalpodautoscalers", "delete"): "KEDA's HPA, restored without its owner",
    ("", "services", "delete"): "the scaler's Service of an LLMService that an LLMGateway takes over",
    (names.GROUP, "llmgateways/finalizers", "update"): "the same for the objects of an LLMGateway",
    (names.GROUP, "llmgateways", "get"): "a status that somebody else changed first is read anew",
    (names.GROUP, "llmservices", "get"): "a status that somebody else changed first is read anew",
    ("", "configmaps", "patch"): "standby's supervisor and policy, and the record of adapters",
    ("", "namespaces", "get"): "the Pod Security level for standby, and whether a namespace is being deleted",
    ("", "pods", "delete"): "a replica on a lost node",
    ("", "pods/log", "get"): "read when an engine has crashed or is replaced",
    ("", "nodes", "list"): "read while a replica waits for room, and to place a download",
    ("", "nodes", "get"): "how the node of a replica shares its accelerators; also when the list fails",
    ("", "persistentvolumes", "get"): "the same, for the nodes that a volume can be mounted on",
    ("kueue.x-k8s.io", "workloads", "list"): "read while Kueue holds a Pod back",
    ("", "resourcequotas", "list"): "read while a quota keeps an engine's Pod from being created",
    (names.GROUP, "inferenceruntimes", "get"): "a status that somebody else changed first is read anew",
}
"""Rights that a whole life of the operator may pass without, and what each is for. All others are used in it:
the tests of the real API server hold its audit log against these rules, both ways."""

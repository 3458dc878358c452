"""The kinds the operator works with beyond Kubernetes' own: Noctaya's, KEDA's, Kueue's and Volcano's."""

from __future__ import annotations

from noctaya_api import names
from noctaya_core.cluster import queues

from noctaya_operator.kube.resources import BUILT_IN, Resource

LLM_SERVICES = Resource(names.GROUP, names.VERSION, "llmservices", "LLMService")
LLM_GATEWAYS = Resource(names.GROUP, names.VERSION, "llmgateways", "LLMGateway")
INFERENCE_RUNTIMES = Resource(
    names.GROUP, names.VERSION, "inferenceruntimes", "InferenceRuntime", namespaced=False
)
SCALED_OBJECTS = Resource("keda.sh", "v1alpha1", "scaledobjects", "ScaledObject")
WORKLOADS = Resource("kueue.x-k8s.io", "v1beta2", "workloads", "Workload")
QUEUES = Resource(queues.GROUP, queues.VERSION, "queues", "Queue", namespaced=False)
POD_GROUPS = Resource(queues.GROUP, queues.VERSION, "podgroups", "PodGroup")

ALL: tuple[Resource, ...] = (
    *BUILT_IN,
    LLM_SERVICES,
    LLM_GATEWAYS,
    INFERENCE_RUNTIMES,
    SCALED_OBJECTS,
    WORKLOADS,
    QUEUES,
    POD_GROUPS,
)
"""Every kind the operator's client knows."""

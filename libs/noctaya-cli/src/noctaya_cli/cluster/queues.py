"""Volcano's queues: reads them, and says what they mean for a service."""

from collections.abc import Mapping
from typing import Final

from noctaya_api.v1alpha1 import InferenceRuntime, LLMService
from noctaya_core.cluster.queues import (
    DEFAULT_QUEUE,
    GROUP,
    VERSION,
    VOLCANO,
    Queue,
    queue_trouble,
    read_queues,
)
from noctaya_core.cluster.sharing import fraction_limits

from noctaya_cli.cluster.access import Reader
from noctaya_cli.errors import NotThere
from noctaya_cli.text.words import listed

QUEUES: Final = f"/apis/{GROUP}/{VERSION}/queues"


def list_queues(cluster: Reader) -> dict[str, Queue]:
    """Read the queues by name; a cluster without Volcano has none. Raises ClusterError."""
    try:
        return read_queues(cluster.items(QUEUES))
    except NotThere:
        return {}


def queue_of(runtime: InferenceRuntime) -> str:
    """Name the queue of a runtime's Pods; empty under another scheduler."""
    accelerator = runtime.spec.accelerator
    if accelerator.scheduler_name != VOLCANO:
        return ""
    named = accelerator.scheduler.queue if accelerator.scheduler else None
    return named or DEFAULT_QUEUE


def queue_problem(service: LLMService, runtime: InferenceRuntime, queues: Mapping[str, Queue]) -> str:
    """Say why a service's queue will never run its engine, and after a semicolon what to do; or nothing."""
    name = queue_of(runtime)
    if not queues:  # Volcano's scheduler makes two at its first start
        return f"the cluster has no Volcano, and so no queue {name}; install it, or use another scheduler"
    return queue_trouble(name, queues, _engine_requests(service, runtime))


def parent_warning(name: str, queues: Mapping[str, Queue]) -> str:
    """Warn of a queue that has children. Whether it runs Pods depends on the scheduler's configuration."""
    children = sorted(each.name for each in queues.values() if each.parent == name)
    if not children:
        return ""
    return (
        f"the Volcano queue {name} is the parent of {listed(children, most=3)}, so it runs no Pods "
        "if hierarchical queues are turned on; name a queue without children"
    )


def _engine_requests(service: LLMService, runtime: InferenceRuntime) -> dict[str, str]:
    resources = service.spec.resources
    amounts: dict[str, object] = {"cpu": resources.cpu, "memory": resources.memory}
    if device := runtime.spec.accelerator.resource_name:
        amounts[device] = resources.accelerators
    stated = {name: str(amount) for name, amount in amounts.items() if amount}
    return stated | fraction_limits(service, runtime)

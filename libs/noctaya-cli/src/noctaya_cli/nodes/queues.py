"""What Volcano's queues mean for a service. Pure."""

from collections.abc import Mapping
from typing import Final

from noctaya_api.v1alpha1 import InferenceRuntime, LLMService
from noctaya_core.cluster.queues import Queue, queue_trouble
from noctaya_core.cluster.sharing import fraction_limits
from noctaya_core.complaint import Complaint

from noctaya_cli.text.words import listed

NO_VOLCANO: Final = Complaint("the cluster has no Volcano", "install it, or use another scheduler")
"""For a cluster without queues, since Volcano's scheduler makes two at its first start."""


def queue_of(runtime: InferenceRuntime) -> str:
    """Return the queue that a runtime names. Without one, Volcano takes the namespace's or its default."""
    scheduler = runtime.spec.accelerator.scheduler
    return (scheduler.queue or "") if scheduler else ""


def queue_problem(
    service: LLMService, runtime: InferenceRuntime, queues: Mapping[str, Queue]
) -> Complaint | None:
    """Say why a service's queue will never run its engine; None if it may."""
    if not queues:
        return NO_VOLCANO
    return queue_trouble(queue_of(runtime), queues, _engine_requests(service, runtime))


def parent_warning(name: str, queues: Mapping[str, Queue]) -> Complaint | None:
    """Warn of a queue that has children. Whether it runs Pods depends on the scheduler's configuration."""
    children = sorted(each.name for each in queues.values() if each.parent == name)
    if not children:
        return None
    return Complaint(
        f"the Volcano queue {name} is the parent of {listed(children, most=3)}, so it runs no Pods "
        "if hierarchical queues are turned on",
        "name a queue without children",
    )


def _engine_requests(service: LLMService, runtime: InferenceRuntime) -> dict[str, str]:
    resources = service.spec.resources
    amounts: dict[str, object] = {"cpu": resources.cpu, "memory": resources.memory}
    if device := runtime.spec.accelerator.resource_name:
        amounts[device] = resources.accelerators
    stated = {name: str(amount) for name, amount in amounts.items() if amount}
    return stated | fraction_limits(service, runtime)

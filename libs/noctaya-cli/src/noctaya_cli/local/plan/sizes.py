"""The size of a service's replicas, from its manifest. Pure."""

from noctaya_api._shared.standby.plan import sleeper_remains
from noctaya_api.v1alpha1 import InferenceRuntime, LLMService
from noctaya_api.v1alpha1.vendor import Vendor

from noctaya_cli.manifests.rendering import PlanError, subject_of
from noctaya_cli.models.size import Capacity, Size
from noctaya_cli.text.sizes import size_text


def plan_size(service: LLMService, runtime: InferenceRuntime, capacity: Capacity | None) -> Size | None:
    """None for a replica that takes whole accelerators. Raises PlanError if no device is large enough."""
    resources = service.spec.resources
    if capacity is None or resources.fraction is None or resources.fraction.memory is None:
        return None
    size, host = (
        int(resources.fraction.memory.amount),
        int(resources.memory.amount if resources.memory else 0),
    )
    if runtime.spec.vendor is Vendor.CPU:
        # Not refused if it is larger than the host's memory: an engine can read its weights from the disk.
        return Size(host=max(size, host)) if capacity.host.total else None
    totals = sorted((device.total for device in capacity.devices), reverse=True)
    if not totals or not all(totals):
        return None
    amount = min(max(1, resources.accelerators), len(totals))
    if size > (most := totals[amount - 1]):
        which = "the largest accelerator has" if amount == 1 else f"each of {amount} accelerators has"
        message = f"{size_text(size)} is more than {which} ({size_text(most)})"
        raise PlanError(subject_of(service), "spec.resources.fraction.memory", message)
    return Size(device=size, host=host, remains=sleeper_remains(size) if service.spec.scaling.standby else 0)


def share_of(size: Size | None, capacity: Capacity | None) -> float:
    """The part of the largest accelerator's memory that a size is; 0 without one."""
    if size is None or capacity is None or not size.device:
        return 0.0
    return size.device / max(device.total for device in capacity.devices)

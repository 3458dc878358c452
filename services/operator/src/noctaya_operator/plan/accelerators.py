"""Checks the accelerator of a runtime, and says what its vendor's images need from the node.

Device plugins hand out devices and engines bring their libraries, so most vendors need only a limit.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from noctaya_api.conditions import StepReason
from noctaya_api.v1alpha1 import InferenceRuntime, LLMService
from noctaya_api.v1alpha1.vendor import Vendor

from noctaya_operator.plan.error import PlanError

VOLCANO: Final = "volcano"
HOST_MOUNTS: Final[Mapping[Vendor, Mapping[str, str]]] = {
    Vendor.NVIDIA: {},
    Vendor.ASCEND: {
        "ascend-driver": "/usr/local/Ascend/driver",
        "npu-smi": "/usr/local/bin/npu-smi",
        "dcmi": "/usr/local/dcmi",
        "ascend-install-info": "/etc/ascend_install.info",
    },
    Vendor.AMD: {},
    Vendor.INTEL: {},
    Vendor.CPU: {},
}
"""The supported vendors, each with the host paths to mount read-only, by volume name."""


def check_vendor(runtime: InferenceRuntime) -> None:
    """Raises PlanError for a vendor without an adapter."""
    if runtime.spec.vendor not in HOST_MOUNTS:
        raise PlanError(
            StepReason.UNSUPPORTED_VENDOR,
            f"InferenceRuntime {runtime.name!r} has the vendor {runtime.spec.vendor!r}, for which this "
            "version has no adapter",
        )


def plan_devices(service: LLMService, runtime: InferenceRuntime) -> dict[str, str]:
    """The accelerator limit of one replica; empty when it takes none. Raises PlanError."""
    wanted, spec = service.spec.resources, runtime.spec
    if wanted.fraction is not None:
        raise PlanError(
            StepReason.RENDER,
            "resources.fraction is reserved for a later version; ask for whole accelerators",
        )
    on_cpu = spec.vendor is Vendor.CPU
    resource_name = "" if on_cpu else spec.accelerator.resource_name or ""
    if not on_cpu and not resource_name:
        raise PlanError(StepReason.RENDER, f"InferenceRuntime {runtime.name!r} names no accelerator resource")
    scheduler = spec.accelerator.scheduler
    name, queue = (scheduler.name or "", scheduler.queue or "") if scheduler else ("", "")
    if queue and name != VOLCANO:
        raise PlanError(
            StepReason.RENDER,
            f"InferenceRuntime {runtime.name!r} names the scheduler queue {queue!r}, which needs the "
            f"scheduler name {VOLCANO}",
        )
    return {resource_name: str(wanted.accelerators)} if resource_name and wanted.accelerators else {}

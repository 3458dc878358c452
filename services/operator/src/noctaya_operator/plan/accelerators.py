"""Checks the accelerator of a runtime, and says what its vendor's images need from the node.

Device plugins hand out devices and engines bring their libraries, so most vendors need only a limit.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from typing import Final

from noctaya_api.conditions import StepReason
from noctaya_api.quantity import canonical_quantity
from noctaya_api.structural import format_path
from noctaya_api.v1alpha1 import InferenceRuntime, LLMService
from noctaya_api.v1alpha1.vendor import Vendor
from noctaya_core.cluster.queues import VOLCANO
from noctaya_core.cluster.sharing import CLAIM_NAME, fraction_bytes, sharing_problems

from noctaya_operator.kube.objects import Key, Object
from noctaya_operator.kube.resources import CLAIM_TEMPLATES
from noctaya_operator.object_names import ObjectRef
from noctaya_operator.plan.error import PlanError
from noctaya_operator.plan.hashes import spec_hash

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
_USUAL_TAINTS: Final = {Vendor.NVIDIA: "nvidia.com/gpu", Vendor.AMD: "amd.com/gpu"}


@dataclass(frozen=True, kw_only=True)
class DeviceClaim:
    """The devices that one replica claims through dynamic resource allocation."""

    service: Key
    device_class: str
    count: int
    capacity: Mapping[str, str]
    """Of each device; empty for whole ones."""
    whole: Mapping[str, int] = field(default_factory=dict)
    """What a new template asks for to get whole devices from a driver that would share them."""

    @property
    def spec(self) -> Object:
        """The spec of the ResourceClaim."""
        exactly: Object = {
            "deviceClassName": self.device_class,
            "allocationMode": "ExactCount",
            "count": self.count,
        }
        if requests := dict(self.capacity) or {name: _quantity(each) for name, each in self.whole.items()}:
            exactly["capacity"] = {"requests": requests}
        return {"devices": {"requests": [{"name": CLAIM_NAME, "exactly": exactly}]}}

    @property
    def template(self) -> ObjectRef:
        """The ResourceClaimTemplate. It is immutable, so another spec has another name and rolls the Pods."""
        # Without `whole`, so that no engine restarts when the cluster's devices change.
        name = f"{self.service.name}-{CLAIM_NAME}-{spec_hash(replace(self, whole={}).spec)[:10]}"
        return ObjectRef(CLAIM_TEMPLATES, Key(self.service.namespace, name))


def check_vendor(runtime: InferenceRuntime) -> None:
    """Raises PlanError for a vendor without an adapter."""
    if runtime.spec.vendor not in HOST_MOUNTS:
        raise PlanError(
            StepReason.UNSUPPORTED_VENDOR,
            f"InferenceRuntime {runtime.name!r} has the vendor {runtime.spec.vendor!r}, for which this "
            "version has no adapter",
        )


def plan_devices(service: LLMService, runtime: InferenceRuntime) -> dict[str, str]:
    """The accelerator limit of one replica; empty when it takes none or claims them. Raises PlanError."""
    wanted, spec = service.spec.resources, runtime.spec
    if problems := [f"{format_path(path)}: {text}" for path, text in sharing_problems(service, runtime)]:
        raise PlanError(StepReason.RENDER, ". ".join(problems))
    on_cpu = spec.vendor is Vendor.CPU
    resource_name = "" if on_cpu else spec.accelerator.resource_name or ""
    if not on_cpu and not resource_name and not spec.accelerator.device_class_name:
        raise PlanError(StepReason.RENDER, f"InferenceRuntime {runtime.name!r} names no accelerator resource")
    scheduler = spec.accelerator.scheduler
    if scheduler and (queue := scheduler.queue) and spec.accelerator.scheduler_name != VOLCANO:
        raise PlanError(
            StepReason.RENDER,
            f"InferenceRuntime {runtime.name!r} names the scheduler queue {queue!r}, which needs the "
            f"scheduler name {VOLCANO}",
        )
    return {resource_name: str(wanted.accelerators)} if resource_name and wanted.accelerators else {}


def plan_device_claim(service: LLMService, runtime: InferenceRuntime) -> DeviceClaim | None:
    """The claim of one replica; None unless it takes devices of a DeviceClass."""
    device_class, count = runtime.spec.accelerator.device_class_name, service.spec.resources.accelerators
    if not device_class or not count:
        return None
    size = fraction_bytes(service)
    return DeviceClaim(
        service=Key(service.namespace, service.name),
        device_class=device_class,
        count=count,
        capacity={"memory": _quantity(size)} if size else {},
    )


def claimed_template(obj: Object) -> str:
    """The name of the template from which a Pod or a Deployment claims its accelerators; empty for none."""
    pod = obj.get("spec", {}).get("template", obj)
    claims = pod.get("spec", {}).get("resourceClaims")
    ours = (claim for claim in claims or () if claim["name"] == CLAIM_NAME)
    return next((claim.get("resourceClaimTemplateName", "") for claim in ours), "")


def device_tolerations(runtime: InferenceRuntime) -> list[Object]:
    """The toleration of accelerator nodes that many clusters add only to Pods with the extended resource."""
    device = runtime.spec.accelerator
    key = _USUAL_TAINTS.get(runtime.spec.vendor) if device.device_class_name else device.resource_name
    return [{"key": key, "operator": "Exists", "effect": "NoSchedule"}] if key else []


def _quantity(amount: int) -> str:
    return canonical_quantity(str(amount) if amount % (1 << 20) else f"{amount >> 20}Mi")

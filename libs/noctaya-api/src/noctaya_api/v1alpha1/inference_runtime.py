"""InferenceRuntime: how an engine runs on one kind of accelerator, shared by all services of a cluster."""

from __future__ import annotations

import re
from collections.abc import Mapping
from enum import StrEnum
from typing import Annotated, ClassVar, Final, Literal

from pydantic import BeforeValidator, Field

from noctaya_api.names import MAX_LISTED_LABELS, MAX_LISTED_VALUES
from noctaya_api.v1alpha1._common_metadata import _KEY, _LONGEST_KEY, _Label, is_key
from noctaya_api.v1alpha1.base import LIST_MAP_KEYS, LIST_TYPE, Condition, KubeModel, ObjectMeta, Rule
from noctaya_api.v1alpha1.core import EnvVar, Probe, Toleration
from noctaya_api.v1alpha1.pod_security import PodSecurity, PodSecurityLevel
from noctaya_api.v1alpha1.pod_template import PodTemplate
from noctaya_api.v1alpha1.scalars import Bool, Int32, Int64, NonEmpty, Quantity, StringMap, _without_nulls
from noctaya_api.v1alpha1.vendor import Vendor

# The name becomes a label value on the backend, and those end at 63 characters.
MAX_RUNTIME_NAME_LENGTH: Final = 63
_NAME: Final = re.compile(r"[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*")
_VGPU: Final = "volcano.sh/vgpu-number"
WakePath = Annotated[str, Field(pattern=r"^/[!-+\--~]*$")]
"""Visible ASCII without the comma, which separates them in the gateway's environment."""
_LabelValues = Annotated[list[_Label], Field(min_length=1, max_length=MAX_LISTED_VALUES)]
_LabelLists = Annotated[
    dict[str, _LabelValues], Field(max_length=MAX_LISTED_LABELS), BeforeValidator(_without_nulls)
]


class Family(StrEnum):
    """Inference engines."""

    VLLM = "vllm"
    SGLANG = "sglang"
    LLAMACPP = "llamacpp"
    TGI = "tgi"
    OLLAMA = "ollama"
    TEI = "tei"
    CUSTOM = "custom"


class ContainerPort(KubeModel):
    """The port the engine listens on."""

    name: Annotated[str, Field(max_length=15, pattern=r"^[a-z0-9]([-a-z0-9]*[a-z0-9])?$")] = Field(
        default="http", description="Name of the port."
    )
    container_port: Annotated[Int32, Field(ge=1, le=65535)] = Field(
        default=8000, description="Number of the port."
    )


class Container(KubeModel):
    """The serving container."""

    image: NonEmpty = Field(description="Image of the engine.")
    command: list[str] = Field(
        default_factory=list,
        exclude_if=lambda value: not value,
        description="Program to run instead of the image's entrypoint; template actions are rendered.",
    )
    args: list[str] = Field(
        default_factory=list,
        exclude_if=lambda value: not value,
        description="Arguments. {{ .Model.Path }}, {{ .Model.File }}, {{ .Service.Name }} and "
        "{{ .Service.Namespace }} are replaced.",
    )
    env: list[EnvVar] = Field(
        default_factory=list,
        exclude_if=lambda value: not value,
        description="Environment variables; literal values are rendered like arguments.",
    )
    port: ContainerPort = Field(description="The port the engine listens on.")


class SharingMethod(StrEnum):
    """What keeps the accounts of a device's memory."""

    HAMI = "HAMi"
    VOLCANO = "Volcano"
    DRA = "DRA"
    EXTENDED_RESOURCE = "ExtendedResource"


class Sharing(KubeModel):
    """Whether accelerators can be shared."""

    supported: Bool | None = Field(default=None, description="For information only.")
    method: SharingMethod | None = Field(
        default=None,
        description="How a Pod requests a service's resources.fraction: from HAMi, from Volcano's vGPU, "
        "with DRA as consumable capacity of deviceClassName, or with ExtendedResource as the node's "
        "resource noctaya.io/gpu-memory, beside one share of resourceName.",
    )
    time_sliced: Bool | None = Field(
        default=None,
        description="Whether the device is time-sliced. The scheduler then doesn't count its memory, so a "
        "rollout stops the old replica first. Defaults to true if resourceName ends in "
        ".shared, unless the method is ExtendedResource.",
    )
    device_memory: Quantity | None = Field(
        default=None,
        description="Memory of a time-sliced device that services with standby and a fraction may take "
        "together. Defaults to the total that nvidia-smi reports. If the memory is unknown, "
        "only one service is awake at a time.",
    )
    memory_factor: Annotated[Int32, Field(ge=1)] | None = Field(
        default=None,
        description="MiB in one unit of the memory resource of HAMi or Volcano, such as the "
        "gpuMemoryFactor of Volcano's device plugin. Defaults to 1.",
    )


class Scheduler(KubeModel):
    """Who places the Pods."""

    name: str | None = Field(
        default=None, description="Scheduler of the Pods; the cluster's default if absent."
    )
    queue: str | None = Field(
        default=None, description="Queue of the scheduler; only for the scheduler volcano."
    )


class Accelerator(KubeModel):
    """The device and the nodes that have it."""

    rules: ClassVar = (
        Rule(
            cel="!has(self.resourceName) || !has(self.deviceClassName)",
            holds=lambda device: not (device.resource_name and device.device_class_name),
            message="set either resourceName or deviceClassName",
        ),
        Rule(
            cel="!has(self.sharing) || !has(self.sharing.method) || "
            "(self.sharing.method == 'DRA') == has(self.deviceClassName)",
            holds=lambda device: (
                device.method is None
                or (device.method is SharingMethod.DRA) == bool(device.device_class_name)
            ),
            message="sharing.method DRA needs deviceClassName; the other methods need resourceName",
        ),
        Rule(
            cel="!has(self.sharing) || !has(self.sharing.timeSliced) || !self.sharing.timeSliced || "
            "!(has(self.sharing.method) || has(self.deviceClassName))",
            holds=lambda device: (
                not (
                    device.sharing
                    and device.sharing.time_sliced
                    and (device.method or device.device_class_name)
                )
            ),
            message="sharing.timeSliced can't be true with sharing.method or deviceClassName",
        ),
        Rule(
            cel="!has(self.nodeSelectorIn) || "
            f"self.nodeSelectorIn.all(key, size(key) <= {_LONGEST_KEY} && key.matches('{_KEY}'))",
            holds=lambda device: all(map(is_key, device.node_selector_in)),
            message="nodeSelectorIn must have keys such as pool or node.kubernetes.io/instance-type",
        ),
        Rule(
            cel="!has(self.nodeSelectorIn) || !has(self.nodeSelector) || "
            "self.nodeSelectorIn.all(key, !(key in self.nodeSelector))",
            holds=lambda device: device.node_selector.keys().isdisjoint(device.node_selector_in),
            message="a label can't be in both nodeSelector and nodeSelectorIn",
        ),
    )

    resource_name: Annotated[str, Field(min_length=1)] | None = Field(
        default=None,
        description="Extended resource of the device, for example nvidia.com/gpu. Not needed for the "
        "vendor cpu, or with deviceClassName.",
    )
    device_class_name: Annotated[str, Field(max_length=253, pattern=f"^{_NAME.pattern}$")] | None = Field(
        default=None,
        description="DeviceClass of dynamic resource allocation, for example gpu.nvidia.com, in place of "
        "resourceName.",
    )
    sharing: Sharing | None = Field(default=None, description="Whether accelerators can be shared.")
    node_selector: StringMap = Field(
        default_factory=dict, exclude_if=lambda value: not value, description="Labels of the nodes to run on."
    )
    node_selector_in: _LabelLists = Field(
        default_factory=dict,
        exclude_if=lambda value: not value,
        description="Further labels of the nodes to run on, each with the values that it may have, for "
        "example several kinds of GPU.",
    )
    tolerations: list[Toleration] = Field(
        default_factory=list,
        exclude_if=lambda value: not value,
        description="Tolerations for the accelerator nodes.",
    )
    scheduler: Scheduler | None = Field(default=None, description="Custom scheduler for the Pods.")

    @property
    def node_labels(self) -> dict[str, str | list[str]]:
        """`nodeSelector` and `nodeSelectorIn` together."""
        return {**self.node_selector, **self.node_selector_in}

    def selects(self, labels: Mapping[str, str]) -> bool:
        """Tell whether a node with these labels meets `nodeSelector` and `nodeSelectorIn`."""
        is_listed = all(labels.get(key) in values for key, values in self.node_selector_in.items())
        return is_listed and self.node_selector.items() <= labels.items()

    @property
    def method(self) -> SharingMethod | None:
        """`sharing.method`."""
        return self.sharing.method if self.sharing else None

    @property
    def scheduler_name(self) -> str:
        """The Pods' scheduler; empty for the default one, which HAMi's webhook replaces with its own."""
        named = self.scheduler.name if self.scheduler else None
        return named or ("volcano" if self.method is SharingMethod.VOLCANO else "")

    @property
    def time_sliced(self) -> bool:
        """Whether several Pods get one device, unknown to the scheduler."""
        declared = self.sharing.time_sliced if self.sharing else None
        if declared is not None:
            return declared
        is_counted = self.method is SharingMethod.EXTENDED_RESOURCE
        return (self.resource_name or "").endswith(".shared") and not is_counted


class Health(KubeModel):
    """Probes of the serving container."""

    readiness: Probe | None = Field(
        default=None, description="When a replica takes requests; GET /health (ollama: /) if absent."
    )
    liveness: Probe | None = Field(default=None, description="When a replica is restarted; never if absent.")
    startup: Probe | None = Field(
        default=None,
        description="How long loading may take; GET /health each second for 10 minutes if absent.",
    )


class Lifecycle(KubeModel):
    """How a replica ends."""

    termination_grace_period_seconds: Annotated[Int64, Field(ge=1)] | None = Field(
        default=None, description="Seconds between SIGTERM and SIGKILL, apart from draining."
    )
    pre_stop_drain: Bool = Field(
        default_factory=bool,
        exclude_if=lambda value: not value,
        description="Let a terminating replica finish its requests, for up to the service's drainTimeout. "
        "Off by default.",
    )
    engine_drains: Bool | None = Field(
        default=None,
        description="Whether the engine finishes its requests after SIGTERM; vllm then gets "
        "--shutdown-timeout. If false, SIGTERM is sent only after the last connection has "
        "closed. Defaults to true for tei and for official vLLM images from 0.18. For sglang "
        "it defaults to true only if shell is false.",
    )
    shell: Bool | None = Field(
        default=None,
        description="Whether the image has /bin/sh, cat and sleep, which the drain hook needs. If both "
        "this and engineDrains are false, a replica stops only after the whole drainTimeout. "
        "Defaults to true. For the families llamacpp and custom, it defaults to true only "
        "with an official Ollama or llama.cpp image or a shell command.",
    )


class Metrics(KubeModel):
    """Names of the engine's metrics, for dashboards; nothing is scaled by them."""

    path: str = Field(default="/metrics", description="Path of the metrics.")
    port: str = Field(default="http", description="Name of the port that serves them.")
    queue_depth: str = Field(description="Metric of waiting requests.")
    kv_cache_util: str | None = Field(default=None, description="Metric of the KV cache in use.")
    running: str | None = Field(default=None, description="Metric of requests in flight.")
    ttft: str | None = Field(default=None, description="Metric of the time to the first token.")


class InferenceRuntimeSpec(KubeModel):
    """How the engine runs."""

    rules: ClassVar = (
        Rule(
            cel="self.vendor == 'cpu' || has(self.accelerator.resourceName) || "
            "has(self.accelerator.deviceClassName)",
            holds=lambda spec: (
                spec.vendor is Vendor.CPU
                or bool(spec.accelerator.resource_name or spec.accelerator.device_class_name)
            ),
            message="accelerator.resourceName must be given unless the vendor is cpu, "
            "or deviceClassName is set",
        ),
        Rule(
            cel="self.vendor != 'cpu' || !has(self.accelerator.deviceClassName)",
            holds=lambda spec: spec.vendor is not Vendor.CPU or not spec.accelerator.device_class_name,
            message="accelerator.deviceClassName can't be set with the vendor cpu",
        ),
        Rule(
            cel="self.vendor == 'nvidia' || !has(self.accelerator.sharing) || "
            "!has(self.accelerator.sharing.method) || "
            "!(self.accelerator.sharing.method in ['HAMi', 'Volcano'])",
            holds=lambda spec: (
                spec.vendor is Vendor.NVIDIA
                or spec.accelerator.method not in {SharingMethod.HAMI, SharingMethod.VOLCANO}
            ),
            message="accelerator.sharing.method HAMi and Volcano need the vendor nvidia",
        ),
        Rule(
            cel="self.vendor != 'cpu' || !has(self.accelerator.sharing) || "
            "!has(self.accelerator.sharing.method) || self.accelerator.sharing.method != 'ExtendedResource'",
            holds=lambda spec: (
                spec.vendor is not Vendor.CPU
                or spec.accelerator.method is not SharingMethod.EXTENDED_RESOURCE
            ),
            message="accelerator.sharing.method ExtendedResource can't be set with the vendor cpu",
        ),
        Rule(
            cel="!has(self.accelerator.sharing) || !has(self.accelerator.sharing.method) || "
            "!has(self.accelerator.resourceName) || (self.accelerator.sharing.method == 'Volcano') == "
            f"(self.accelerator.resourceName == '{_VGPU}')",
            holds=lambda spec: (
                not (spec.accelerator.method and spec.accelerator.resource_name)
                or (spec.accelerator.method is SharingMethod.VOLCANO)
                == (spec.accelerator.resource_name == _VGPU)
            ),
            message=f"accelerator.sharing.method Volcano and the resourceName {_VGPU} go together",
        ),
        Rule(
            cel="self.vendor != 'ascend' || !has(self.podSecurity) || self.podSecurity.level != 'restricted'",
            holds=lambda spec: spec.vendor is not Vendor.ASCEND or not spec.restricted,
            message="podSecurity.level can't be restricted with the vendor ascend, whose drivers are "
            "directories of the node",
        ),
    )

    family: Family = Field(
        default=Family.VLLM,
        description="The engine in the image: tgi is Text Generation Inference, tei is Text Embeddings "
        "Inference, custom is any engine that is not listed. The family gives defaults for environment, "
        "arguments, probes, drain and caches; the runtime's own values win.",
    )
    vendor: Vendor = Field(description="Vendor of the accelerator, by which services select runtimes.")
    priority: Int32 = Field(default=0, description="The highest priority wins among runtimes of one vendor.")
    container: Container = Field(description="The serving container.")
    accelerator: Accelerator = Field(
        default=Accelerator(), description="The device and the nodes that have it."
    )
    keep_image: Bool | None = Field(
        default=None,
        description="Keep the engine's image on the nodes that may run it, also while no replica runs.",
    )
    health: Health | None = Field(default=None, description="Probes of the serving container.")
    lifecycle: Lifecycle | None = Field(default=None, description="How a replica shuts down.")
    wake_paths: list[WakePath] = Field(
        default_factory=list,
        exclude_if=lambda value: not value,
        description="Extra paths on which a POST wakes the model; * matches any text.",
    )
    allowed_admin_paths: list[WakePath] = Field(
        default_factory=list,
        exclude_if=lambda value: not value,
        description="Administrative paths of the engine that every API key may use; * matches any text. "
        "Other administrative paths need a key with admin=true. A service without API keys "
        "allows all administrative paths.",
    )
    pod_security: PodSecurity | None = Field(
        default=None,
        description="Pod Security level and user of the engine. Defaults to baseline and the image's user.",
    )
    pod_template: PodTemplate | None = Field(
        default=None,
        description="A PodTemplateSpec that is merged over the engine's Pod of every service that uses the "
        "runtime. The engine's container is `serving`.",
    )
    metrics: Metrics | None = Field(
        default=None, description="Names of the engine's metrics, for dashboards."
    )

    @property
    def restricted(self) -> bool:
        """Whether Pods of the engine are to meet the level `restricted`."""
        return self.pod_security is not None and self.pod_security.level is PodSecurityLevel.RESTRICTED


class InferenceRuntimeStatus(KubeModel):
    """What is true of the runtime now."""

    observed_generation: Annotated[Int64, Field(ge=0)] | None = Field(
        default=None, description="The metadata.generation this status was computed from."
    )
    services: Annotated[Int32, Field(ge=0)] | None = Field(
        default=None, description="How many LLMServices use the runtime."
    )
    conditions: list[Condition] = Field(
        default_factory=list,
        exclude_if=lambda value: not value,
        description="The condition Usable, with the reason if services cannot use this runtime. A runtime "
        "with keepImage also has ImageKept.",
        json_schema_extra={LIST_TYPE: "map", LIST_MAP_KEYS: ["type"]},
    )


class InferenceRuntime(KubeModel):
    """How an inference engine runs on one kind of accelerator."""

    rules: ClassVar = (
        Rule(
            on_create=True,
            cel=f"self.metadata.name.size() <= {MAX_RUNTIME_NAME_LENGTH}",
            holds=lambda runtime: len(runtime.metadata.name) <= MAX_RUNTIME_NAME_LENGTH,
            message=f"metadata.name may have at most {MAX_RUNTIME_NAME_LENGTH} characters, because it "
            f"becomes a label",
        ),
        Rule(
            on_create=True,
            cel="self.metadata.name.matches('^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\\\\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$')",
            holds=lambda runtime: _NAME.fullmatch(runtime.metadata.name) is not None,
            message="metadata.name must consist of lower-case letters, digits, dashes and dots",
        ),
    )

    api_version: Literal["serving.noctaya.io/v1alpha1"] = "serving.noctaya.io/v1alpha1"
    kind: Literal["InferenceRuntime"] = "InferenceRuntime"
    metadata: ObjectMeta
    spec: InferenceRuntimeSpec = Field(description="How the engine runs.")
    status: InferenceRuntimeStatus | None = Field(default=None, description="Observed state.")

    @property
    def name(self) -> str:
        """Name of the runtime."""
        return self.metadata.name

"""LLMService: one model, served at zero to many replicas."""

from __future__ import annotations

import re
from typing import Annotated, ClassVar, Final, Literal

from pydantic import BeforeValidator, Field

from noctaya_api.names import ENGINE_FILES_DIR, MAX_LLMSERVICE_NAME_LENGTH, MAX_STORED_LLMSERVICE_NAME_LENGTH
from noctaya_api.v1alpha1._common_metadata import CommonMetadata
from noctaya_api.v1alpha1.base import LIST_MAP_KEYS, LIST_TYPE, KubeModel, ObjectMeta, Rule
from noctaya_api.v1alpha1.core import LocalObjectReference
from noctaya_api.v1alpha1.llmservice_delivery import Cache, Model
from noctaya_api.v1alpha1.llmservice_scaling import Endpoint, Scaling
from noctaya_api.v1alpha1.llmservice_status import LLMServiceStatus
from noctaya_api.v1alpha1.llmservice_update import UpdatePolicy
from noctaya_api.v1alpha1.llmservice_variants import Variants
from noctaya_api.v1alpha1.pod_template import PodTemplate
from noctaya_api.v1alpha1.scalars import Int32, Quantity, _without_nulls
from noctaya_api.v1alpha1.service_names import name_rules
from noctaya_api.v1alpha1.vendor import Vendor

MAX_FILES: Final = 8
MAX_FILES_BYTES: Final = 65_536
"""Of all `runtime.files` together. They become annotations, of which a Pod may have 256 KiB."""
_FILE_NAME: Final = "^[A-Za-z0-9_-][A-Za-z0-9._-]{0,62}$"
_FileText = Annotated[str, Field(max_length=MAX_FILES_BYTES)]
_Files = Annotated[dict[str, _FileText], Field(max_length=MAX_FILES), BeforeValidator(_without_nulls)]


class RuntimeSelector(KubeModel):
    """Chooses among the InferenceRuntimes of the cluster."""

    vendor: Annotated[list[Vendor], Field(min_length=1)] = Field(
        default_factory=list,
        exclude_if=lambda value: not value,
        description="Acceptable vendors, in order of preference.",
    )


class RuntimeRef(KubeModel):
    """Which InferenceRuntime serves the model."""

    rules: ClassVar = (
        Rule(
            cel="(has(self.name) && size(self.name) > 0) != "
            "(has(self.selector) && has(self.selector.vendor) && size(self.selector.vendor) > 0)",
            holds=lambda ref: bool(ref.name) != bool(ref.selector and ref.selector.vendor),
            message="exactly one of name and selector.vendor must be given",
        ),
        Rule(
            cel=f"!has(self.files) || self.files.all(name, name.matches('{_FILE_NAME}'))",
            holds=lambda ref: all(re.fullmatch(_FILE_NAME, name) for name in ref.files),
            message="files must have names such as chat.jinja, of at most 63 characters",
        ),
        Rule(
            cel="!has(self.files) || "
            f"self.files.map(name, size(bytes(self.files[name]))).sum() <= {MAX_FILES_BYTES}",
            holds=lambda ref: sum(len(text.encode()) for text in ref.files.values()) <= MAX_FILES_BYTES,
            message=f"files must have at most {MAX_FILES_BYTES} bytes together",
        ),
    )

    name: str | None = Field(default=None, description="Name of the InferenceRuntime to use.")
    selector: RuntimeSelector | None = Field(
        default=None, description="Selects a runtime by vendor instead of by name."
    )
    args_override: list[str] = Field(
        default_factory=list,
        exclude_if=lambda value: not value,
        description="Arguments appended to those of the runtime; template actions are rendered.",
    )
    files: _Files = Field(
        default_factory=dict,
        exclude_if=lambda value: not value,
        description="Text files by name, such as a chat template. The engine finds them in "
        f"{ENGINE_FILES_DIR}. Template actions are not rendered. Not for secrets.",
    )


class Fraction(KubeModel):
    """A part of an accelerator."""

    memory: Quantity | None = Field(
        default=None,
        description="Memory that an awake replica takes on each of its accelerators. With a runtime of "
        "the vendor cpu, this is host memory.",
    )
    cores: Int32 | None = Field(
        default=None,
        description="Percent of each accelerator's compute, 1 to 100; only with HAMi or Volcano.",
    )


class Resources(KubeModel):
    """What one backend replica gets."""

    rules: ClassVar = (
        Rule(
            cel="!has(self.cpu) || !has(self.cpuLimit) || "
            "!quantity(string(self.cpu)).isGreaterThan(quantity(string(self.cpuLimit)))",
            holds=lambda resources: (
                resources.cpu is None
                or resources.cpu_limit is None
                or resources.cpu.amount <= resources.cpu_limit.amount
            ),
            message="cpu must not be greater than cpuLimit",
        ),
    )

    accelerators: Annotated[Int32, Field(ge=0)] = Field(
        default=1, description="Accelerators per replica. Not used by runtimes of the vendor cpu."
    )
    fraction: Fraction | None = Field(
        default=None,
        description="The part of a device that a replica takes, so that models can share the device. If "
        "absent, a replica takes whole devices. In a cluster, the runtime needs "
        "accelerator.sharing or the vendor cpu. The sharing method ExtendedResource requires a fraction.",
    )
    cpu: Quantity | None = Field(default=None, description="CPU request per replica.")
    cpu_limit: Quantity | None = Field(
        default=None,
        description="CPU limit per replica, for namespaces whose quota asks for one. No limit if absent.",
    )
    memory: Quantity | None = Field(default=None, description="Memory per replica, request and limit.")


def _can_have_its_copies(spec: LLMServiceSpec) -> bool:
    if spec.cache.copy_limit == 1 or spec.model.source is None:
        return True
    uri = spec.model.source.uri.lower()
    return uri.startswith(("oci://", "s3://")) or (spec.cache.prewarm and not uri.startswith("pvc://"))


class LLMServiceSpec(KubeModel):
    """What the user asks for."""

    rules: ClassVar = (
        Rule(
            cel="!has(self.cache) || !has(self.cache.maxCopies) || self.cache.maxCopies == 1 || "
            "!has(self.model.source) || self.model.source.uri.matches('(?i)^(oci|s3)://') || "
            "(has(self.cache.prewarm) && self.cache.prewarm && "
            "!self.model.source.uri.matches('(?i)^pvc://'))",
            holds=_can_have_its_copies,
            message="cache.maxCopies above 1 needs weights that Noctaya downloads: cache.prewarm, and a uri "
            "other than pvc://",
        ),
    )

    model: Model = Field(description="The model to serve.")
    variants: Variants = Field(
        default_factory=list,
        exclude_if=lambda value: not value,
        description="Further names of the model, each with a LoRA adapter, request parameters, or both.",
        json_schema_extra={LIST_TYPE: "map", LIST_MAP_KEYS: ["name"]},
    )
    runtime: RuntimeRef = Field(description="The InferenceRuntime that serves it.")
    resources: Resources = Field(default=Resources(), description="Resources of one backend replica.")
    scaling: Scaling = Field(default=Scaling(), description="How many replicas run, and when.")
    cache: Cache = Field(default=Cache(), description="Where weights are kept between starts.")
    endpoint: Endpoint = Field(default=Endpoint(), description="The gateway that clients talk to.")
    image_pull_secrets: list[LocalObjectReference] = Field(
        default_factory=list,
        exclude_if=lambda value: not value,
        description="Secrets for pulling the images of every Pod of the service.",
    )
    common_metadata: CommonMetadata | None = Field(
        default=None,
        description="Labels and annotations for the objects and Pods that are made for the service.",
    )
    pod_template: PodTemplate | None = Field(
        default=None,
        description="A PodTemplateSpec that is merged over the engine's Pod, after that of the runtime. The "
        "engine's container is `serving`. Needs podTemplates.allow=all in the operator's chart.",
    )
    update_policy: UpdatePolicy | None = Field(
        default=None,
        description="What happens when the engine or its weights change, here or in the runtime. Replace, or "
        "absent: the change applies. Rollback: if its first start fails, the last revision that served "
        "starts instead. Verify: as Rollback, and a sleeping model is started once to find out.",
    )


class LLMService(KubeModel):
    """A large language model behind an OpenAI-compatible endpoint, at zero replicas while it is idle."""

    rules: ClassVar = name_rules(MAX_LLMSERVICE_NAME_LENGTH, longest_stored=MAX_STORED_LLMSERVICE_NAME_LENGTH)

    api_version: Literal["serving.noctaya.io/v1alpha1"] = "serving.noctaya.io/v1alpha1"
    kind: Literal["LLMService"] = "LLMService"
    metadata: ObjectMeta
    spec: LLMServiceSpec = Field(description="Desired state.")
    status: LLMServiceStatus | None = Field(default=None, description="Observed state.")

    @property
    def name(self) -> str:
        """Name of the service."""
        return self.metadata.name

    @property
    def namespace(self) -> str:
        """Namespace of the service; `default` when the manifest names none."""
        return self.metadata.namespace or "default"

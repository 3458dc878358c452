"""LLMGateway: one address for many LLMServices."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Annotated, ClassVar, Literal

from pydantic import Field

from noctaya_api import aliases
from noctaya_api.names import MAX_LLMGATEWAY_NAME_LENGTH
from noctaya_api.operations_port import HIGHEST, LOWEST, RESERVED, RESERVED_MESSAGE
from noctaya_api.v1alpha1._common_metadata import CommonMetadata
from noctaya_api.v1alpha1.base import LIST_MAP_KEYS, LIST_TYPE, Condition, KubeModel, ObjectMeta, Rule
from noctaya_api.v1alpha1.core import LocalObjectReference
from noctaya_api.v1alpha1.label_selector import LabelSelector
from noctaya_api.v1alpha1.llmservice_scaling import (
    AccessLog,
    Authentication,
    Cors,
    EngineKeyRef,
    ExternalScaler,
    GatewayResources,
)
from noctaya_api.v1alpha1.scalars import Bool, GoDuration, Int32, Int64, NonEmpty, StringMap, _AliasMap
from noctaya_api.v1alpha1.service_names import name_rules

Count = Annotated[Int32, Field(ge=0)]


class CaRef(KubeModel):
    """Certificates of authorities, in a Secret in the namespace of the gateway."""

    name: NonEmpty = Field(description="Name of the Secret.")
    key: NonEmpty = Field(description="Key that holds the certificates as PEM.")


class RemoteModel(KubeModel):
    """A model on another server with OpenAI's API. It has no Pod and is always awake."""

    url: Annotated[str, Field(max_length=2048, pattern=r"^https?://[^/?#@\s]+(/[^?#\s]*)?$")] = Field(
        description="Base URL of the API, such as https://api.example.com/v1, without credentials, a query "
        "or a fragment."
    )
    model: Annotated[str, Field(min_length=1, max_length=aliases.MAX_NAME_LENGTH)] | None = Field(
        default=None, description="The model's name on that server; the entry's name if absent."
    )
    context: Annotated[Int32, Field(ge=1)] | None = Field(
        default=None,
        description="The model's context in tokens, which the lists of models tell clients. It limits no "
        "request.",
    )
    key_ref: EngineKeyRef | None = Field(
        default=None,
        description="API key for that server. A changed Secret takes effect without a restart.",
    )
    ca_ref: CaRef | None = Field(
        default=None, description="Authorities to trust for that server, in place of the public ones."
    )
    public: Bool | None = Field(
        default=None,
        description="If true, the model is served even if the LLMGateway has no authentication, so that "
        "every client can use it at your cost.",
    )


class LLMGatewaySpec(KubeModel):
    """What the user asks for. Everything is optional."""

    rules: ClassVar = (
        Rule(
            cel="!has(self.drainTimeout) || duration(self.drainTimeout) >= duration('0s')",
            holds=lambda spec: spec.drain_timeout.nanoseconds >= 0,
            message="drainTimeout must be a duration that is not negative, such as 2m",
        ),
        Rule(
            cel=f"!has(self.operationsPort) || !(self.operationsPort in {list(RESERVED)})",
            holds=lambda spec: spec.operations_port not in RESERVED,
            message=f"operationsPort {RESERVED_MESSAGE}",
        ),
    )

    service_selector: LabelSelector | None = Field(
        default=None,
        description="Selects the LLMServices to serve; all in the namespace if absent.",
    )
    replicas: Annotated[Int32, Field(ge=1)] = Field(default=1, description="Gateway Pods.")
    resources: GatewayResources | None = Field(
        default=None, description="Resources of each gateway container."
    )
    authentication: Authentication | None = Field(
        default=None,
        description="API keys for services that have none of their own. A service keeps these keys even "
        "if it leaves the gateway or this field is removed, until it gets other keys or sets "
        "endpoint.public.",
    )
    aliases: _AliasMap = Field(
        default_factory=dict,
        exclude_if=lambda value: not value,
        description="Maps extra model names to an LLMService's name, or to a list of up to "
        f"{aliases.MAX_TARGETS}, of which the first that is awake answers. A * in a key matches any text. "
        "An invalid alias is ignored, and reported in status.unreachableNames.",
    )
    remote_models: Annotated[dict[str, RemoteModel], Field(max_length=100)] = Field(
        default_factory=dict,
        exclude_if=lambda value: not value,
        description="Models on other servers, by the names that clients, aliases and fallbacks use. An "
        "entry that can't be served is reported in status.unreachableNames.",
    )
    cors: Cors | None = Field(
        default=None,
        description="CORS settings for services without their own.",
    )
    access_log: AccessLog = Field(
        default=AccessLog.COLD,
        description="Requests to log to stdout; cold means those that waited or failed.",
    )
    operations_port: Annotated[Int32, Field(ge=LOWEST, le=HIGHEST)] | None = Field(
        default=None,
        description="Pod port for /metrics and /noctaya/*, which no Service exposes. Defaults to the "
        "operator's gateway.operationsPort; without either, every client can read them.",
    )
    common_metadata: CommonMetadata | None = Field(
        default=None,
        description="Labels and annotations for the objects and Pods that are made for the gateway. Its "
        "services have their own.",
    )
    drain_timeout: GoDuration = Field(
        default=GoDuration("2m"),
        description="How long a terminating gateway Pod has to finish its requests.",
    )
    external_scaler: ExternalScaler | None = Field(
        default=None, description="Settings of the endpoint that KEDA asks for the demand of all services."
    )
    image_pull_secrets: list[LocalObjectReference] = Field(
        default_factory=list,
        exclude_if=lambda value: not value,
        description="Secrets for pulling the images of the gateway and of its scaler.",
    )


class LLMGatewayStatus(KubeModel):
    """What is true of the gateway now."""

    observed_generation: Annotated[Int64, Field(ge=0)] | None = Field(
        default=None, description="The metadata.generation this status was computed from."
    )
    endpoint_url: str | None = Field(
        default=None,
        alias="endpointURL",
        description="In-cluster URL for OpenAI clients.",
    )
    services: Count = Field(default_factory=int, description="Number of LLMServices behind this gateway.")
    replicas: Count = Field(default_factory=int, description="Number of gateway Pods.")
    ready_replicas: Count = Field(default_factory=int, description="Number of ready gateway Pods.")
    conditions: list[Condition] = Field(
        default_factory=list,
        exclude_if=lambda value: not value,
        description="Ready, with the reason if the gateway cannot serve; also Stalled during a failure.",
        json_schema_extra={LIST_TYPE: "map", LIST_MAP_KEYS: ["type"]},
    )
    unreachable_names: StringMap = Field(
        default_factory=dict,
        exclude_if=lambda value: not value,
        description="Model names and aliases that are invalid, lack a service or conflict, with the reason.",
    )


class LLMGateway(KubeModel):
    """One address for many LLMServices. Each request goes to the model that it names, and wakes it."""

    rules: ClassVar = name_rules(MAX_LLMGATEWAY_NAME_LENGTH)

    api_version: Literal["serving.noctaya.io/v1alpha1"] = "serving.noctaya.io/v1alpha1"
    kind: Literal["LLMGateway"] = "LLMGateway"
    metadata: ObjectMeta
    spec: LLMGatewaySpec = Field(default=LLMGatewaySpec(), description="Desired state.")
    status: LLMGatewayStatus | None = Field(default=None, description="Observed state.")

    @property
    def name(self) -> str:
        """Name of the gateway."""
        return self.metadata.name

    @property
    def namespace(self) -> str:
        """Namespace of the gateway; `default` when the manifest names none."""
        return self.metadata.namespace or "default"

    def selects(self, labels: Mapping[str, str]) -> bool:
        """Whether an LLMService of the namespace with these labels is served here."""
        selector = self.spec.service_selector
        return selector is None or selector.matches(labels)

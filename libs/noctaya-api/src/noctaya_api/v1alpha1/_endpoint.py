"""The endpoint of an LLMService: its gateway, keys and cold starts. `llmservice_scaling` exports it."""

from __future__ import annotations

from enum import StrEnum
from typing import Annotated, ClassVar, Literal

from pydantic import Field
from pydantic.alias_generators import to_snake

from noctaya_api.v1alpha1.base import KubeModel, Rule
from noctaya_api.v1alpha1.scalars import Bool, GoDuration, Int32, NonEmpty, Quantity

AtLeastOne = Annotated[Int32, Field(ge=1)]
KeyLimit = Annotated[Int32, Field(ge=1, le=1_000_000)]
Origin = Annotated[str, Field(pattern=r"^([*]|[a-z][a-z0-9+.-]*://[^/?#\s,]+)$")]


class ColdStartMode(StrEnum):
    """What happens to a request that finds no ready backend."""

    KEEPALIVE = "keepalive"
    REJECT = "reject"


class AccessLog(StrEnum):
    """Which requests get a line in the gateway's access log."""

    ALL = "all"
    COLD = "cold"
    ERRORS = "errors"
    NONE = "none"


def not_negative(name: str, *, example: str) -> Rule:
    """The rule that the duration in the field `name` is zero or more."""
    field = to_snake(name)
    return Rule(
        cel=f"!has(self.{name}) || duration(self.{name}) >= duration('0s')",
        holds=lambda part: getattr(part, field) is None or getattr(part, field).nanoseconds >= 0,
        message=f"{name} must be a duration that is not negative, such as {example}",
    )


class ComputeResources(KubeModel):
    """Amounts of CPU and memory."""

    cpu: Quantity | None = Field(default=None, description="CPU cores, for example 500m.")
    memory: Quantity | None = Field(default=None, description="Memory in bytes, for example 256Mi.")


def _within(request: Quantity | None, limit: Quantity | None) -> bool:
    return request is None or limit is None or request.amount <= limit.amount


def _request_within_limit(name: Literal["cpu", "memory"]) -> Rule:
    """Kubernetes refuses a Pod that requests more than its limit; here the service itself is refused."""
    request, limit = f"self.requests.{name}", f"self.limits.{name}"
    return Rule(
        cel=f"!has(self.requests) || !has(self.limits) || !has({request}) || !has({limit}) || "
        f"!quantity(string({request})).isGreaterThan(quantity(string({limit})))",
        holds=lambda resources: (
            resources.requests is None
            or resources.limits is None
            or _within(getattr(resources.requests, name), getattr(resources.limits, name))
        ),
        message=f"requests.{name} must not be greater than limits.{name}",
    )


class GatewayResources(KubeModel):
    """Resources of each gateway container."""

    rules: ClassVar = (_request_within_limit("cpu"), _request_within_limit("memory"))

    requests: ComputeResources | None = Field(default=None, description="Resource requests.")
    limits: ComputeResources | None = Field(default=None, description="Resource limits.")


class SecretKeyRef(KubeModel):
    """One key of a Secret in the namespace of the service."""

    name: NonEmpty = Field(description="Name of the Secret.")
    key: NonEmpty = Field(
        description="Secret key with one API key per line, each optionally followed by name=, rpm=, tpm=, "
        "concurrent= and admin=. The line name=NAME key=KEY models=A,B limits a key to those models."
    )


class KeyLimits(KubeModel):
    """What each API key may do at one gateway replica, unless its line in the Secret says otherwise."""

    requests_per_minute: KeyLimit | None = Field(
        default=None, description="Rate limit and burst size per gateway; unlimited if absent."
    )
    concurrent_requests: KeyLimit | None = Field(
        default=None, description="Maximum open requests per gateway; unlimited if absent."
    )


class Authentication(KubeModel):
    """What clients must present."""

    secret_ref: SecretKeyRef = Field(
        description="Secret with the accepted API keys. A changed Secret takes effect without a restart."
    )
    limits: KeyLimits | None = Field(
        default=None, description="Default limits per key; requests over them get 429."
    )


class EngineKeyRef(KubeModel):
    """The API key that the engine itself asks for, in a Secret in the namespace of the service."""

    name: NonEmpty = Field(description="Name of the Secret.")
    key: NonEmpty = Field(description="Key that holds the engine's API key.")


class Cors(KubeModel):
    """Which browsers may call."""

    origins: Annotated[list[Origin], Field(min_length=1)] = Field(
        description="Allowed origins, such as https://app.example.com, or * for any."
    )


class ColdStart(KubeModel):
    """What happens to requests while no backend is ready."""

    rules: ClassVar = (
        Rule(
            cel="!has(self.heartbeatInterval) || duration(self.heartbeatInterval) > duration('0s')",
            holds=lambda cold_start: cold_start.heartbeat_interval.nanoseconds > 0,
            message="heartbeatInterval must be a duration greater than zero, such as 10s",
        ),
    )

    mode: ColdStartMode = Field(
        default=ColdStartMode.KEEPALIVE,
        description="keepalive holds a request until the backend is ready; reject answers 503 at once.",
    )
    heartbeat_interval: GoDuration = Field(
        default=GoDuration("10s"), description="Time between the comments that keep a held stream alive."
    )
    heartbeats: Bool = Field(
        default=True,
        description="Whether held streams get heartbeats. Without them nothing is sent before the backend "
        "answers.",
    )
    progress: Bool = Field(
        default=False,
        description="Include the start's progress in heartbeats. The x-noctaya-progress header overrides "
        "this.",
    )


class Endpoint(KubeModel):
    """The gateway that clients talk to."""

    rules: ClassVar = (
        Rule(
            cel="!has(self.authentication) || !has(self.public) || !self.public",
            holds=lambda endpoint: endpoint.authentication is None or not endpoint.public,
            message="public: true means that no API key is needed; remove either it or authentication",
        ),
        not_negative("stallTimeout", example="5m"),
        not_negative("fallbackAfter", example="2s"),
        Rule(
            cel="has(self.fallback) || !has(self.fallbackAfter)",
            holds=lambda endpoint: endpoint.fallback is not None or endpoint.fallback_after is None,
            message="fallbackAfter needs a fallback",
        ),
        not_negative("overflowAfter", example="5s"),
        Rule(
            cel="has(self.fallback) || !has(self.overflowAfter)",
            holds=lambda endpoint: endpoint.fallback is not None or endpoint.overflow_after is None,
            message="overflowAfter needs a fallback",
        ),
        Rule(
            cel="has(self.fallback) || !has(self.requestsToWake) || self.requestsToWake == 1",
            holds=lambda endpoint: endpoint.fallback is not None or endpoint.requests_to_wake in {None, 1},
            message="requestsToWake above 1 needs a fallback, which answers the earlier requests",
        ),
    )

    openai_compatible: Bool = Field(
        default=True,
        alias="openAICompatible",
        description="Whether the backend speaks the OpenAI API. For information only.",
    )
    max_queue: AtLeastOne = Field(
        default=100, description="Requests, waiting and in flight, that one gateway replica admits."
    )
    resources: GatewayResources | None = Field(
        default=None, description="Resources of each gateway container."
    )
    authentication: Authentication | None = Field(
        default=None,
        description="API keys that clients must send. If absent, the service uses the keys that it last "
        "inherited from an LLMGateway. If it has none, no key is needed.",
    )
    public: Bool | None = Field(
        default=None,
        description="If true, clients need no API key, and keys inherited from an LLMGateway are dropped.",
    )
    isolate_engine: Bool | None = Field(
        default=None,
        description="If true, a NetworkPolicy admits only the service's gateways to the engine's Pods. A "
        "service with scaling.standby always gets that policy.",
    )
    engine_key_ref: EngineKeyRef | None = Field(
        default=None,
        description="API key that the gateway sends to the engine. If the service has neither this field "
        "nor authentication, the gateway forwards the client's key.",
    )
    cors: Cors | None = Field(default=None, description="CORS settings; left to the engine if absent.")
    cold_start: ColdStart = Field(
        default=ColdStart(), description="What happens to requests while no backend is ready."
    )
    fallback: Annotated[str, Field(min_length=1, max_length=63)] | None = Field(
        default=None,
        description="Name of an LLMService or a remote model behind the same LLMGateway, which answers while "
        "this service can't.",
    )
    fallback_after: GoDuration | None = Field(
        default=None,
        description="How long a request waits for this service before the fallback answers; 0s if absent.",
    )
    overflow_after: GoDuration | None = Field(
        default=None,
        description="How long a request waits for room at this service's busy replicas before the fallback "
        "answers. If absent, the request keeps waiting.",
    )
    requests_to_wake: Annotated[Int32, Field(ge=1, le=1000)] | None = Field(
        default=None,
        description="Requests that one gateway must get within ten minutes to start this service; 1 if "
        "absent. The fallback answers the earlier requests.",
    )
    stream_usage: Literal["auto", "always", "never"] | None = Field(
        default=None,
        description="Which engines the gateway asks to report the tokens of a stream. The default, auto, "
        "means vLLM and Ollama.",
    )
    stall_timeout: GoDuration | None = Field(
        default=None,
        description="How long an answer may pause before it ends with an error. The first output may take "
        "ten times as long. No limit if absent or 0s.",
    )
    access_log: AccessLog = Field(
        default=AccessLog.COLD,
        description="Requests to log to stdout; cold means those that waited or failed.",
    )

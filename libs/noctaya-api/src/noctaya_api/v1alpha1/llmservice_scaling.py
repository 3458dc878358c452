"""The parts of an LLMService that govern demand: scaling and the endpoint with its cold-start behaviour."""

from __future__ import annotations

from enum import StrEnum
from typing import Annotated, ClassVar, Final

from pydantic import Field, ValidationError, field_validator
from pydantic_core import PydanticCustomError

from noctaya_api.v1alpha1._endpoint import (
    AccessLog,
    AtLeastOne,
    Authentication,
    ColdStart,
    ColdStartMode,
    ComputeResources,
    Cors,
    Endpoint,
    EngineKeyRef,
    GatewayResources,
    KeyLimit,
    KeyLimits,
    Origin,
    SecretKeyRef,
    not_negative,
)
from noctaya_api.v1alpha1.base import LIST_MAP_KEYS, LIST_TYPE, KubeModel, Rule
from noctaya_api.v1alpha1.llmservice_schedule import MAX_SCHEDULES, Schedule
from noctaya_api.v1alpha1.scalars import Bool, GoDuration, Int32, NonEmpty

__all__ = [
    "AccessLog",
    "AtLeastOne",
    "Authentication",
    "AuthenticationKind",
    "AuthenticationRef",
    "ColdStart",
    "ColdStartMode",
    "ComputeResources",
    "Cors",
    "Endpoint",
    "EngineKeyRef",
    "ExternalScaler",
    "GatewayResources",
    "KeyLimit",
    "KeyLimits",
    "Origin",
    "ScalerTls",
    "Scaling",
    "ScalingMetric",
    "SecretKeyRef",
]

_SECOND: Final = 1_000_000_000
_HOUR: Final = 3600 * _SECOND
_YEAR: Final = 8760 * _HOUR
_GO_DURATION: Final = r"^[-+]?(0|(([0-9]+([.][0-9]*)?|[.][0-9]+)(ns|us|\u00b5s|\u03bcs|ms|s|m|h))+)$"
"""Regular expression for a CEL string literal; like `parse_duration`."""
# Rules look whether a field is there although it has a default: the API server checks the default `{}` of the
# object around it against them as it stands.


class ScalingMetric(StrEnum):
    """What replicas are counted by."""

    QUEUE_DEPTH = "queueDepth"
    KV_CACHE_UTIL = "kvCacheUtil"
    LOAD = "load"


class AuthenticationKind(StrEnum):
    """Scope of KEDA's authentication object."""

    TRIGGER_AUTHENTICATION = "TriggerAuthentication"
    CLUSTER_TRIGGER_AUTHENTICATION = "ClusterTriggerAuthentication"


class AuthenticationRef(KubeModel):
    """KEDA's credentials for the scaler."""

    name: NonEmpty = Field(description="Name of the authentication object.")
    kind: AuthenticationKind = Field(
        default=AuthenticationKind.TRIGGER_AUTHENTICATION,
        description="TriggerAuthentication in the same namespace, or ClusterTriggerAuthentication.",
    )


class ScalerTls(KubeModel):
    """Mutual TLS between KEDA and the scaler."""

    server_secret_name: NonEmpty = Field(
        description="Secret with tls.crt, tls.key and ca.crt, in the namespace of the service."
    )
    authentication_ref: AuthenticationRef = Field(description="KEDA object with the client certificate.")


class ExternalScaler(KubeModel):
    """The gRPC endpoint that KEDA asks for demand."""

    tls: ScalerTls | None = Field(
        default=None, description="Mutual TLS; plaintext inside the cluster if absent."
    )


class Scaling(KubeModel):
    """How many backend replicas run, and when."""

    rules: ClassVar = (
        Rule(
            cel="!has(self.min) || !has(self.max) || self.min <= self.max",
            holds=lambda scaling: scaling.min <= scaling.max,
            message="min must not be greater than max, which is 1 unless given",
        ),
        Rule(
            cel="!has(self.activationTimeout) || duration(self.activationTimeout) > duration('0s')",
            holds=lambda scaling: scaling.activation_timeout.nanoseconds > 0,
            message="activationTimeout must be a duration greater than zero, such as 5m",
        ),
        not_negative("drainTimeout", example="2m"),
        not_negative("minRunTime", example="1m"),
        not_negative("maxWait", example="1m"),
        not_negative("yieldAfterIdle", example="30s"),
        not_negative("yieldTimeout", example="15m"),
        Rule(
            cel="!has(self.standby) || "
            "(duration(self.standby) >= duration('1s') && duration(self.standby) <= duration('8760h'))",
            holds=lambda scaling: scaling.standby is None or _SECOND <= scaling.standby.nanoseconds <= _YEAR,
            message="standby must be a duration from 1s to 8760h, such as 8h; remove it to turn standby off",
        ),
        Rule(
            cel="!has(self.keepWarm) || "
            "(duration(self.keepWarm) >= duration('0s') && duration(self.keepWarm) <= duration('8760h'))",
            holds=lambda scaling: scaling.keep_warm is None or 0 <= scaling.keep_warm.nanoseconds <= _YEAR,
            message="keepWarm must be a duration from 0s to 8760h, such as 8h",
        ),
        Rule(
            # Added to the epoch, because a comparison of text costs more than the API server allows a rule.
            # The v0.4 alpha stored any text here: the match makes the rule false of what is no duration. If
            # it failed instead, the API server would refuse every status of such an object.
            cel="!has(self.scaleDownStabilization) || "
            f"(self.scaleDownStabilization.matches('{_GO_DURATION}') && "
            "duration(self.scaleDownStabilization) >= duration('0s') && "
            "duration(self.scaleDownStabilization) <= duration('1h') && "
            "timestamp(0) + duration(self.scaleDownStabilization) == "
            "timestamp(duration(self.scaleDownStabilization).getSeconds()))",
            holds=lambda scaling: (
                0 <= scaling.scale_down_stabilization.nanoseconds <= _HOUR
                and scaling.scale_down_stabilization.nanoseconds % _SECOND == 0
            ),
            message="scaleDownStabilization must be a duration of whole seconds from 0s to 1h",
        ),
        Rule(
            cel="!has(self.scaleUpStabilization) || "
            "(duration(self.scaleUpStabilization) >= duration('0s') && "
            "duration(self.scaleUpStabilization) <= duration('30m'))",
            holds=lambda scaling: (
                scaling.scale_up_stabilization is None
                or 0 <= scaling.scale_up_stabilization.nanoseconds <= _HOUR // 2
            ),
            message="scaleUpStabilization must be a duration from 0s to 30m, such as 1m",
        ),
        Rule(
            cel="!has(self.schedules) || !has(self.max) || "
            "self.schedules.all(s, !has(s.min) || s.min <= self.max)",
            holds=lambda scaling: all((schedule.min or 0) <= scaling.max for schedule in scaling.schedules),
            message="min of a schedule must not be greater than max, which is 1 unless given",
        ),
    )

    min: Annotated[Int32, Field(ge=0)] = Field(default=0, description="Minimum number of replicas.")
    max: AtLeastOne = Field(default=1, description="Maximum number of replicas.")
    metric: ScalingMetric = Field(
        default=ScalingMetric.QUEUE_DEPTH,
        description="Metric to scale on: load compares the requests with the room that a replica has, and "
        "queueDepth with target. kvCacheUtil is reserved and makes the service Degraded.",
    )
    target: AtLeastOne = Field(
        default=10,
        description="Target number of waiting and running requests per replica. The metric load uses it only "
        "for an engine whose room is unknown.",
    )
    concurrency: Annotated[Int32, Field(ge=1, le=100_000)] | None = Field(
        default=None,
        description="Requests that one replica gets at once; further requests wait in the gateway. If "
        "absent, a replica gets as many as its engine has room for, and llama-server's spare slots get "
        "the requests that fit.",
    )
    activation_timeout: GoDuration = Field(
        default=GoDuration("5m"),
        description="How long a request waits for the first replica. The start continues this long if the "
        "client disconnects.",
    )
    scale_up_stabilization: GoDuration | None = Field(
        default=None,
        description="How long demand must need a further replica before it starts; 15s if absent. The first "
        "replica starts at once.",
    )
    scale_down_stabilization: GoDuration = Field(
        default=GoDuration("5m"), description="How long demand must stay lower before replicas are removed."
    )
    drain_timeout: GoDuration = Field(
        default=GoDuration("2m"),
        description="How long a terminating gateway or replica has to finish its requests. For replicas, "
        "this applies only if the runtime has lifecycle.preStopDrain.",
    )
    turns: Bool = Field(
        default=True,
        description="Whether the service takes turns: it yields its accelerators or memory to waiting "
        "services, and other services yield theirs when it waits.",
    )
    priority: Int32 = Field(
        default=0,
        description="Within a namespace, services with a higher number get accelerators first and yield them "
        "last.",
    )
    min_run_time: GoDuration = Field(
        default=GoDuration("1m"),
        description="How long the service keeps its accelerators while it is in use and another service "
        "waits. It keeps them at least 1.25 times as long as its start took.",
    )
    max_wait: GoDuration = Field(
        default=GoDuration("1m"),
        description="How long this service waits for another service to become idle. After that, it takes "
        "the accelerators of a service that is in use.",
    )
    yield_after_idle: GoDuration | None = Field(
        default=None,
        description="How long the service must be idle before it yields accelerators. If absent, a tenth of "
        "its last start and at least 0.5s.",
    )
    yield_timeout: GoDuration | None = Field(
        default=None,
        description="How long running answers have to end when the service yields accelerators; 15m if "
        "absent.",
    )
    keep_warm: GoDuration | None = Field(
        default=None,
        description="How long the last replica stays after its last request. After scaleDownStabilization "
        "it stops early for an unschedulable Pod that needs its room, with some "
        "exceptions. Off if absent.",
    )
    standby: GoDuration | None = Field(
        default=None,
        description="Experimental, for vLLM and SGLang. How long after its last request the model stays in "
        "host memory before it goes to zero. Off if absent.",
    )
    external_scaler: ExternalScaler | None = Field(
        default=None, description="Settings of the endpoint that KEDA asks for demand."
    )
    schedules: Annotated[list[Schedule], Field(max_length=MAX_SCHEDULES)] = Field(
        default_factory=list,
        exclude_if=lambda value: not value,
        description="Recurring windows in which the service keeps replicas or stays at zero. If windows "
        "overlap, an asleep window wins; otherwise the highest min applies.",
        json_schema_extra={LIST_TYPE: "map", LIST_MAP_KEYS: ["name"]},
    )

    @field_validator("schedules")
    @classmethod
    def _names_are_unique(cls, schedules: list[Schedule]) -> list[Schedule]:
        names = [schedule.name for schedule in schedules]
        for index, name in enumerate(names):
            if name in names[:index]:
                error = PydanticCustomError("duplicate", "two schedules are named {name}", {"name": name})
                raise ValidationError.from_exception_data(
                    cls.__name__, [{"type": error, "loc": (index,), "input": name}]
                )
        return schedules

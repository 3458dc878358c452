"""The document of `GET /noctaya/usage`: what one gateway process has counted, by service and key name."""

from __future__ import annotations

from collections.abc import Mapping
from enum import StrEnum
from typing import Annotated, Final

from pydantic import AwareDatetime, BaseModel, ConfigDict, Field, NonNegativeInt, ValidationError
from pydantic.alias_generators import to_camel

NO_KEY: Final = ""
"""The key name of requests to a service that asks for no key."""
OTHER_KEYS: Final = "other"
"""The name under which a service's key names beyond a limit are summed."""

Seconds = Annotated[float, Field(ge=0, allow_inf_nan=False)]


class NotAUsagePage(ValueError):
    """A body that is not the document of `/noctaya/usage`."""


class _Document(BaseModel):
    model_config = ConfigDict(alias_generator=to_camel, frozen=True, extra="ignore", validate_by_name=True)


class KeyUsage(_Document):
    """The ended requests of one key name at one service."""

    requests: NonNegativeInt = Field(
        default=0, description="let in by the key and its limits; GET, HEAD and OPTIONS do not count"
    )
    input_tokens: NonNegativeInt = Field(default=0, description="of prompts, cached or not, as reported")
    output_tokens: NonNegativeInt = 0
    estimated_input_tokens: NonNegativeInt = Field(
        default=0, description="beyond `inputTokens`: an estimate of those that the engine did not report"
    )
    estimated_output_tokens: NonNegativeInt = Field(default=0, description="the same beyond `outputTokens`")
    answers_without_usage: NonNegativeInt = Field(
        default=0,
        description="successful or abandoned answers whose tokens were not reported, or only in part",
    )
    waited: NonNegativeInt = Field(default=0, description="requests that waited for a start or for room")
    wait_seconds: Seconds = Field(default=0.0, description="the sum of their waits")
    longest_wait_seconds: Seconds = 0.0
    busy_waited: NonNegativeInt = Field(default=0, description="the part of `waited` that needed no start")
    busy_wait_seconds: Seconds = Field(default=0.0, description="the part of `waitSeconds` at a busy model")

    @property
    def estimated_tokens(self) -> int:
        """Estimated input and output together."""
        return self.estimated_input_tokens + self.estimated_output_tokens

    def __add__(self, other: KeyUsage) -> KeyUsage:
        """The usage of both, such as of one key at two gateways."""
        return KeyUsage(
            requests=self.requests + other.requests,
            input_tokens=self.input_tokens + other.input_tokens,
            output_tokens=self.output_tokens + other.output_tokens,
            estimated_input_tokens=self.estimated_input_tokens + other.estimated_input_tokens,
            estimated_output_tokens=self.estimated_output_tokens + other.estimated_output_tokens,
            answers_without_usage=self.answers_without_usage + other.answers_without_usage,
            waited=self.waited + other.waited,
            wait_seconds=self.wait_seconds + other.wait_seconds,
            longest_wait_seconds=max(self.longest_wait_seconds, other.longest_wait_seconds),
            busy_waited=self.busy_waited + other.busy_waited,
            busy_wait_seconds=self.busy_wait_seconds + other.busy_wait_seconds,
        )


class FallbackReason(StrEnum):
    """Why a fallback answered in place of the model that was asked for."""

    STARTING = "starting"
    QUEUED = "queued"
    """The model waits for room, a turn or a node."""
    DOWNLOADING = "downloading"
    FULL = "full"
    FAILING = "failing"
    ASLEEP = "asleep"
    """The model is kept asleep."""
    FEW_REQUESTS = "few_requests"
    """Fewer requests than `requestsToWake` have come."""
    FOLLOW_UP = "follow_up"
    """The request continues a response that the fallback has stored."""


class FallbackUsage(_Document):
    """The ended requests that a service answered in place of one model, for one reason."""

    model: str = Field(description="the name of the service that was asked for, in the same namespace")
    reason: str = Field(description=f"such as {', '.join(FallbackReason)}")
    requests: NonNegativeInt = 0
    input_tokens: NonNegativeInt = Field(default=0, description="reported or estimated")
    output_tokens: NonNegativeInt = Field(default=0, description="reported or estimated")


class ServiceUsage(_Document):
    """One service at one gateway."""

    namespace: str = Field(description="empty at a gateway for a single service")
    name: str = Field(description="at a gateway for a single service, the name of its model")
    since: AwareDatetime = Field(description="when this gateway began to serve it, and to count")
    keys: Mapping[str, KeyUsage] = Field(
        default_factory=dict, description="by key name; the empty name stands for requests without a key"
    )
    renamed: Mapping[str, str] | None = Field(
        default=None,
        description="for each `key-N` in `keys` whose key has moved in its file or got a name, its name at a "
        "gateway that starts now; empty for a key that was removed",
    )
    fallback_for: tuple[FallbackUsage, ...] | None = Field(
        default=None, description="the part of `keys` that it answered as a fallback; absent if there is none"
    )
    variants: Mapping[str, KeyUsage] | None = Field(
        default=None,
        description="the part of `keys` that was for variants, by their name; absent without any",
    )
    active: NonNegativeInt = Field(default=0, description="running and held requests that keep it awake")
    idle_seconds: Seconds | None = Field(
        default=None, description="since the last such request ended; absent while active, or if none came"
    )
    busy_seconds: Seconds = Field(
        default=0.0, description="replica-seconds in which this gateway had a request running"
    )

    @property
    def total(self) -> KeyUsage:
        """The sum over all keys."""
        return sum(self.keys.values(), KeyUsage())


class GatewayUsage(_Document):
    """The counters of one gateway process; they begin at 0 when it starts."""

    gateway: str = Field(description="its NOCTAYA_GATEWAY_ID")
    started: AwareDatetime
    now: AwareDatetime = Field(description="the time at this gateway")
    services: tuple[ServiceUsage, ...] = Field(
        description="those that have had a request, or the one that was asked for"
    )

    def to_json(self) -> bytes:
        """The wire form."""
        return self.model_dump_json(by_alias=True, exclude_none=True).encode()


def parse_gateway_usage(body: bytes) -> GatewayUsage:
    """Check and read an answer. Raises NotAUsagePage."""
    try:
        return GatewayUsage.model_validate_json(body)
    except ValidationError as error:
        first = error.errors(include_url=False, include_input=False, include_context=False)[0]
        where = ".".join(map(str, first["loc"]))
        raise NotAUsagePage(f"{where}: {first['msg']}") from error

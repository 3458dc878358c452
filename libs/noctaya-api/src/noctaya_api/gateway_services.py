"""What a gateway tells of its services at `/noctaya/services`; the operator, `noctaya run` and
`noctaya status` read it."""

from __future__ import annotations

from collections.abc import Mapping
from enum import StrEnum
from typing import Final

from pydantic import BaseModel, ConfigDict, Field, NonNegativeFloat, NonNegativeInt, ValidationError
from pydantic.alias_generators import to_camel

from noctaya_api.messages.probe import ProbeReport
from noctaya_api.messages.suspects import SuspectReplica

UNRESPONSIVE_AFTER: Final = 10
"""Seconds from which a status shows an unresponsive replica."""
SILENT_AFTER: Final = 60
"""Seconds from which a status shows a silent stream."""
REPLACE_AFTER: Final = 60
"""Seconds of nothing but server errors after which a replica is replaced, if another replica answers."""
FAILING_ERRORS: Final = 3
FAILING_SECONDS: Final = 10
"""A status shows a replica from so many server errors in a row, over so many seconds. One bad request and a
client's retries of it take less time."""


class NotAServiceList(ValueError):
    """Something that no gateway says."""


class ServiceState(StrEnum):
    """What a service is doing; also the `noctaya.state` of a model in `/v1/models`."""

    COLD = "cold"
    ACTIVATING = "activating"
    PREWARMING = "prewarming"
    ASLEEP = "asleep"
    STANDBY = "standby"
    READY = "ready"


class _Document(BaseModel):
    model_config = ConfigDict(alias_generator=to_camel, frozen=True, extra="ignore", validate_by_name=True)


class RequestNote(_Document):
    """Something that requests were answered without, although their clients got no error."""

    reason: str = Field(description="DimensionsIgnored, MessagesDropped or InputCut")
    message: str = Field(description="what happened to the last such request, and the remedy")
    requests: NonNegativeInt = Field(default=1, description="since the gateway started")
    last_at: NonNegativeFloat = Field(default=0.0, description="Unix time of the last one")


class ListedStandby(_Document):
    """The last reply of a resident replica's supervisor."""

    state: str = Field(description="waiting, starting, awake, draining, sleeping, standby, waking or down")
    message: str = Field(default="", description="for whom or what the replica waits")
    device: str = Field(default="", description="id of its accelerator, or cpu")
    memory_bytes: NonNegativeInt | None = Field(default=None, description="used on the device, as last read")
    failed_wakes: NonNegativeInt = Field(default=0, description="since the supervisor started")
    failed_sleeps: NonNegativeInt = Field(default=0, description="since the supervisor started")


class UnresponsiveReplica(_Document):
    """A replica that should be ready, fails the gateway's probes, and sends nothing to running requests."""

    address: str = Field(description="host and port")
    seconds: NonNegativeInt = Field(description="since its first failed probe, or its last byte if later")
    reason: str = Field(default="", description="of the last one: no connection, no answer or not ready")


class FailingReplica(_Document):
    """A ready replica that has answered its last requests for inference with server errors."""

    address: str = Field(description="host and port")
    errors: NonNegativeInt = Field(description="since its last success")
    seconds: NonNegativeInt = Field(description="from the first of them to the last")
    status: NonNegativeInt = Field(default=0, description="of the last one; 502 for a connection that broke")
    answered_elsewhere: bool = Field(
        default=True,
        exclude_if=lambda value: value,
        description="false unless another replica answers the requests that get these errors",
    )
    confirmed: bool = Field(
        default=False,
        exclude_if=lambda value: not value,
        description="whether it has never answered a client, and has failed one form of the probe too",
    )

    @property
    def lasting(self) -> bool:
        """Whether the errors are enough for a status to show them."""
        return self.confirmed or (self.errors >= FAILING_ERRORS and self.seconds >= FAILING_SECONDS)


class ListedReplica(_Document):
    """A replica that gets requests, or has left and still answers some."""

    address: str = Field(description="host and port")
    requests: NonNegativeInt = Field(default=0, description="that are in flight there")
    oldest_seconds: NonNegativeInt = Field(default=0, description="for which the oldest of them has run")


class ListedRemote(_Document):
    """The server of a remote model."""

    url: str = Field(description="its base URL")
    failure: str = Field(default="", description="why the last request failed; empty after a success")
    failure_seconds: NonNegativeInt = Field(default=0, description="since that failure")


class ListedClient(_Document):
    """A client of a busy service."""

    name: str = Field(description="of its key; without keys, its address if private, and its program")
    running: NonNegativeInt = 0
    waiting: NonNegativeInt = 0


class ResumedConversations(_Document):
    """Sums over the first request of each long conversation that has continued after a start."""

    count: NonNegativeInt = 0
    read_tokens: NonNegativeInt = Field(default=0, description="prompt tokens that the engine computed")
    reused_tokens: NonNegativeInt = Field(default=0, description="prompt tokens that it reported as cached")
    seconds: NonNegativeFloat = Field(default=0.0, description="the time to read the prompts")
    includes_answers: bool = Field(
        default=False, description="whether `seconds` includes writing an answer that came without timings"
    )


class RefusedAdapter(_Document):
    """A version of an adapter that a working replica can't load."""

    address: str = Field(description="host and port of that replica")
    message: str = Field(description="the engine's words")


class ListedAdapters(_Document):
    """The engines' word on the versions in the table of variants, by their NAME-DIGEST."""

    answered: tuple[str, ...] = ()
    refused: Mapping[str, RefusedAdapter] = Field(default_factory=dict)


class ListedService(_Document):
    """One service at one gateway."""

    namespace: str
    name: str
    models: tuple[str, ...] = Field(
        default=(), description="names that its engine serves, the main one first"
    )
    aliases: tuple[str, ...] = Field(default=(), description="further names that clients may use")
    state: ServiceState
    ready_endpoints: NonNegativeInt = Field(default=0, description="backends that answer")
    held: NonNegativeInt = Field(default=0, description="requests that wait for a start")
    pending: NonNegativeInt = Field(default=0, description="admitted requests, held or in flight")
    running: NonNegativeInt = Field(
        default=0, exclude_if=lambda value: not value, description="requests that take room at a replica"
    )
    room: NonNegativeInt | None = Field(
        default=None,
        exclude_if=lambda value: value is None,
        description="requests that the ready replicas take at once from all gateways; absent without a limit",
    )
    waiting: NonNegativeInt = Field(
        default=0, exclude_if=lambda value: not value, description="requests that wait for room at a replica"
    )
    load: float = Field(
        default=0,
        ge=0,
        exclude_if=lambda value: not value,
        description="how many replicas this gateway's requests would fill; absent if unknown",
    )
    clients: tuple[ListedClient, ...] = Field(
        default=(),
        exclude_if=lambda value: not value,
        description="while requests wait for room, the three clients that have the most requests",
    )
    demand: NonNegativeInt = Field(default=0, description="what KEDA sees")
    activating: bool = Field(default=False, description="whether an activation goes on")
    moments: Mapping[str, float] = Field(
        default_factory=dict,
        description="of the last activation in seconds since 1970, named as in the metric "
        "`last_activation_timestamp_seconds`",
    )
    unreachable_names: Mapping[str, str] = Field(
        default_factory=dict, description="names that lead elsewhere, each with the reason"
    )
    leaving: bool = Field(
        default=False, description="whether it moves to another gateway, and is served here until it has"
    )
    problem: str = Field(
        default="", description="why all requests for it are refused: its API keys can't be read"
    )
    key_file_malformed: bool = Field(default=False, description="whether a line of its key file is invalid")
    fallback: str = Field(
        default="", exclude_if=lambda value: not value, description="the service that answers while it can't"
    )
    fallback_problem: str = Field(
        default="", exclude_if=lambda value: not value, description="why its fallback can't be used"
    )
    fallback_failure: str = Field(
        default="",
        exclude_if=lambda value: not value,
        description="why its fallback can't take requests, or has failed the last one",
    )
    fallback_failure_seconds: NonNegativeInt = Field(
        default=0, exclude_if=lambda value: not value, description="since that request"
    )
    turn: str = Field(
        default="",
        exclude_if=lambda value: not value,
        description="for whom and why it yields its accelerators or waits for some",
    )
    turn_seconds_left: NonNegativeInt | None = Field(
        default=None,
        exclude_if=lambda value: value is None,
        description="time until it is expected to answer after the turn, if known",
    )
    busy_seconds: NonNegativeFloat = Field(
        default=0.0,
        exclude_if=lambda value: not value,
        description="counter of the replica-seconds in which this gateway had a request running",
    )
    answered_at: NonNegativeFloat = Field(
        default=0.0,
        exclude_if=lambda value: not value,
        description="Unix time at which a replica last began a successful answer to a POST or the like",
    )
    standby: ListedStandby | None = Field(
        default=None,
        exclude_if=lambda value: value is None,
        description="present while a replica's supervisor answers",
    )
    remote: ListedRemote | None = Field(
        default=None, exclude_if=lambda value: value is None, description="present for a remote model"
    )
    replicas: tuple[ListedReplica, ...] = Field(
        default=(),
        exclude_if=lambda value: not value,
        description="those that get requests, and those that still answer some",
    )
    unresponsive: tuple[UnresponsiveReplica, ...] = Field(
        default=(),
        exclude_if=lambda value: not value,
        description="replicas that answered before or are ready for the kubelet, and fail the probes now",
    )
    failing: tuple[FailingReplica, ...] = Field(
        default=(),
        exclude_if=lambda value: not value,
        description="ready replicas whose last requests for inference ended with server errors",
    )
    suspects: tuple[SuspectReplica, ...] = Field(
        default=(),
        exclude_if=lambda value: not value,
        description="replicas that have failed the probe after a suspicion, or that a notice closes",
    )
    can_examine: bool = Field(
        default=False,
        exclude_if=lambda value: not value,
        description="whether this gateway reports suspects, and closes the replicas that a notice names",
    )
    answered_probe: tuple[str, ...] = Field(
        default=(),
        exclude_if=lambda value: not value,
        description="host and port of the replicas that have answered a probe since they became ready",
    )
    client_paths: dict[str, tuple[str, ...]] = Field(
        default_factory=dict,
        exclude_if=lambda value: not value,
        description="the ready replicas that have answered clients, each with the probe's paths they used",
    )
    silent_seconds: NonNegativeInt = Field(
        default=0,
        exclude_if=lambda value: not value,
        description="longest time that a running stream has waited for the engine's next output",
    )
    unanswered_seconds: NonNegativeInt = Field(
        default=0,
        exclude_if=lambda value: not value,
        description="longest wait for an answer to begin; one that was given up counts until its probe ends",
    )
    progress_seconds: NonNegativeInt | None = Field(
        default=None,
        exclude_if=lambda value: value is None,
        description="since the last byte from a replica that has running requests; absent if none has come",
    )
    resumed: ResumedConversations | None = Field(
        default=None,
        exclude_if=lambda value: value is None,
        description="long conversations that have continued since this gateway saw the model become ready",
    )
    prompt_cache_problem: str = Field(
        default="",
        exclude_if=lambda value: not value,
        description="why the last save or restore of a conversation failed or was skipped",
    )
    notes: tuple[RequestNote, ...] = Field(
        default=(),
        exclude_if=lambda value: not value,
        description="what was ignored or cut in requests that got an answer; one for each reason",
    )
    adapters: ListedAdapters | None = Field(
        default=None,
        exclude_if=lambda value: value is None,
        description="which versions of adapters have answered through this gateway, and which were refused",
    )
    probe: ProbeReport | None = Field(
        default=None,
        exclude_if=lambda value: value is None,
        description="what the test requests to a revision have found; present while some are asked for",
    )

    def replicas_to_replace(self, now: float) -> list[str]:
        """List the addresses that have only failed for a minute, while another replica answers.

        `now` is Unix time. An answer that began so recently can't be from one of these replicas.
        """
        if now - self.answered_at > REPLACE_AFTER / 2:
            return []
        compared = (each for each in self.failing if each.answered_elsewhere)
        return [each.address for each in compared if each.lasting and each.seconds >= REPLACE_AFTER]


class ServiceList(_Document):
    """All services of a gateway, by their namespaces and names, or the one that was asked for."""

    services: tuple[ListedService, ...]
    revisions: Mapping[str, str] = Field(
        default_factory=dict,
        description="text of each file `NAME.revision` beside the documents, by its NAME: whoever writes the "
        "documents sees by it which of them are in force",
    )
    can_probe: bool = Field(
        default=False, exclude_if=lambda value: not value, description="whether it follows notices of probes"
    )

    def to_json(self) -> bytes:
        """The wire form."""
        return self.model_dump_json(by_alias=True).encode()


def parse_service_list(body: bytes) -> ServiceList:
    """Check and read an answer. Raises NotAServiceList."""
    try:
        return ServiceList.model_validate_json(body)
    except ValidationError as error:
        first = error.errors(include_url=False, include_input=False, include_context=False)[0]
        where = ".".join(map(str, first["loc"]))
        raise NotAServiceList(f"{where}: {first['msg']}") from error

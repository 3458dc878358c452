"""The supervisor's settings, and the messages between it and a gateway. All durations are seconds."""

from __future__ import annotations

from enum import StrEnum
from typing import Annotated, Final, Literal

from pydantic import AwareDatetime, BaseModel, ConfigDict, Field, JsonValue, PlainSerializer, ValidationError
from pydantic.alias_generators import to_camel

from noctaya_api.turn_limits import YIELD_TIMEOUT

PATH_LIVE: Final = "/livez"
PATH_READY: Final = "/readyz"
PATH_WANTED: Final = "/wanted"

ENV_TOKEN: Final = "NOCTAYA_STANDBY_TOKEN"  # noqa: S105
"""If the supervisor has it, `/wanted` needs it as a Bearer token. The engine does not inherit it."""
ENV_DEVICE: Final = "NOCTAYA_STANDBY_DEVICE"
"""Names the devices, with commas between them, in place of the ids that `DeviceQuery` would find."""
GUARD_MIDDLEWARE: Final = "noctaya_supervisor.Guard"
"""The value of vLLM's `--middleware`. The supervisor puts its own folder on the engine's PYTHONPATH."""
SECRET_PLACEHOLDER: Final = "@NOCTAYA_ENGINE_SECRET@"  # noqa: S105
"""In the engine's command line, the supervisor replaces it with a new secret at each start."""

POLL_SECONDS: Final = 2.0
"""The longest that the supervisor holds a reply back."""
REPORT_SECONDS: Final = 10.0
"""Time after which a report expires."""

Seconds = Annotated[float, Field(ge=0, allow_inf_nan=False)]
Count = Annotated[int, Field(ge=0)]


class NotAReply(ValueError):
    """An answer that is not a supervisor's."""


class _Document(BaseModel):
    model_config = ConfigDict(alias_generator=to_camel, frozen=True, extra="ignore", validate_by_name=True)

    def to_json(self) -> str:
        """The wire form."""
        return self.model_dump_json(by_alias=True, exclude_none=True)


class Call(_Document):
    """A request to the engine. It succeeds with status 200."""

    method: Literal["GET", "POST"] = "POST"
    path: str
    body: dict[str, JsonValue] | None = None
    """`{random}` in a string becomes a new random text in each request."""
    answer: tuple[str | int, ...] = ()
    """Keys and indexes that lead to the part of the response that counts."""


class DeviceQuery(_Document):
    """How to find the physical devices that the engine uses: by `id`, else `command`, else `nodes`."""

    id: str = ""
    """A fixed id, such as `cpu`."""
    command: tuple[str, ...] = ()
    """Prints one line for each visible device, with its id."""
    nodes: str = ""
    """A glob of device nodes, such as `/dev/dri/renderD*`. A node's device number is the id."""
    selector: str = ""
    """A variable that picks among the lines of `command`, by index or by the start of an id."""
    selector_env: dict[str, str] = Field(default_factory=dict)
    """Given to the engine if `selector` picks by index, so that it counts as `command` does."""
    memory_command: tuple[str, ...] = ()
    """Prints the device's used memory in MiB; `{id}` stands for the id."""


class EngineSettings(_Document):
    """The supervisor's `--engine`: what never changes for a replica."""

    host: str = "127.0.0.1"
    port: int
    health_path: str = "/health"
    sleep: Call
    wake: Call
    is_sleeping: Call | None = None
    """Confirms a sleep and a wake; its `answer` is a boolean. None if their own status is the proof."""
    checks: tuple[Call, ...] = ()
    """Requests for a greedy token or an embedding. The first that works is repeated after each wake."""
    key_flag: str = ""
    """The flag with the engine's own API key."""
    key_variable: str = ""
    """The variable with that key, unless the flag is given."""
    admin_key_flag: str = ""
    """The flag with the key for `sleep` and `wake`; its value may be SECRET_PLACEHOLDER."""
    device: DeviceQuery
    devices: Count = Field(default=1, exclude_if=lambda value: value == 1)
    """How many the engine uses."""
    start_timeout: Seconds = 600.0
    """Counted from the engine's start, without the wait for the device."""
    sleep_timeout: Seconds = 120.0
    wake_timeout: Seconds = 60.0
    """For the wake and its check together."""
    health_period: Seconds = 10.0
    health_timeout: Seconds = 5.0
    health_failures: Count = 3
    """Failed health checks in a row that end an awake engine and the supervisor; 0 for no checks."""
    settle_seconds: Seconds = 2.0
    """The wait for the device's memory after a holder that did not leave cleanly."""
    quiet_seconds: Seconds = 0.0
    """The least time from the last request to the sleep, for an engine that must be fully idle."""


class Policy(_Document):
    """The supervisor's `--policy` file. Replace it atomically; a change counts within a second."""

    service: str
    """namespace/name"""
    tenant: str = ""
    priority: int = 0
    sleep_after: Seconds = 300.0
    min_run_time: Seconds = 60.0
    max_wait: Seconds = 60.0
    yield_after_idle: Seconds | None = None
    """None for a tenth of the last wake, and at least half a second."""
    yield_timeout: Seconds = YIELD_TIMEOUT
    turns: bool = True
    """If false, it neither yields nor makes others yield; it still sleeps after `sleep_after`."""
    keep: Literal["none", "preferred", "pinned"] = "none"
    keep_until: Annotated[AwareDatetime, PlainSerializer(lambda moment: moment.timestamp())] | None = None
    """When `keep` becomes `none`; Unix time in the file."""
    resident: bool = Field(default=False, exclude_if=lambda value: not value)
    """Whether `scaling.min` keeps the replica, so that its start takes the device without a request."""
    size: Count = Field(default=0, exclude_if=lambda value: not value)
    """Bytes of the awake engine on each of its devices; 0 for one that takes them whole."""
    remains: Count = Field(default=0, exclude_if=lambda value: not value)
    """Bytes that it keeps on each while it sleeps."""
    capacity: Count = Field(default=0, exclude_if=lambda value: not value)
    """Bytes of each device that engines may take together; 0 to ask the device's tool."""
    capacities: dict[str, Count] = Field(default={}, exclude_if=lambda value: not value)
    """In place of `capacity`, by a device's id or by its word in the variable that selects devices."""
    run: str = Field(default="", exclude_if=lambda value: not value)
    """Names the `noctaya run` that has measured the capacity, which is without other runs' sleepers."""
    preload: bool = Field(default=False, exclude_if=lambda value: not value)
    """Until its first request, the engine waits behind all requests and yields to any waiter at once."""
    slice_follows_swap: bool = Field(default=False, exclude_if=lambda value: not value)
    """Shortens `min_run_time` and `max_wait` to ten times a sleep and a wake, but not below 10 seconds."""


class Report(_Document):
    """The body of `POST /wanted`: one gateway's demand."""

    gateway: Annotated[str, Field(min_length=1, max_length=128)]
    """New for each gateway process."""
    sequence: Count
    """Grows with each report. One that arrives after a later one gets status 409."""
    running: Count = 0
    """Requests that were let through to the engine, or are about to be, and have not ended."""
    waiting: Count = 0
    """Held requests."""
    wanted: bool = False
    """Whether the engine should be awake now. Like `running` and `waiting`, it makes the model busy."""
    idle_seconds: Seconds | None = None
    """Time since the last request ended; None if there was none."""
    seen: Count = 0
    """The revision of the last reply that the gateway had acted on when it counted `running`; 0 for none."""
    leaving: bool = False
    """The gateway's last report: it gives up its permit and its demand. The reply comes at once."""


class SupervisorState(StrEnum):
    """What the engine does."""

    WAITING = "waiting"
    """For the device, to start or to wake."""
    STARTING = "starting"
    AWAKE = "awake"
    DRAINING = "draining"
    """Running requests finish and new ones are held. It may become awake again without a sleep."""
    SLEEPING = "sleeping"
    STANDBY = "standby"
    WAKING = "waking"
    DOWN = "down"
    """The engine was ended after a failed sleep, and starts when it is wanted."""


class Acquisition(_Document):
    """How the engine last became awake. The three durations follow each other without a gap."""

    number: Count
    """1 for the supervisor's first."""
    wait_seconds: Seconds = 0.0
    other_sleep_seconds: Seconds = 0.0
    wake_seconds: Seconds = 0.0
    """The wake with its check; or the full start, with a failed wake before it."""
    age_seconds: Seconds = 0.0
    """Time from its end to this reply."""
    other: Annotated[str, Field(max_length=320)] = ""
    """namespace/name of the model that it waited for; empty for none, and for another tenant's."""
    full_start: bool = False
    reason: Annotated[str, Field(max_length=1024)] = ""
    """Why a full start took the place of a wake; empty for the first start."""


class Reply(_Document):
    """The answer to a report."""

    revision: Count
    """Never 0. It starts at random, so compare it only for equality."""
    state: SupervisorState
    valid_seconds: Seconds = 0.0
    """The permit: how long after it sent the report the gateway may send requests. 0 unless awake."""
    contended: bool = False
    """Another model waits, so the gateway reports each change between busy and idle at once."""
    expired: bool = False
    """The drain has lasted for `yield_timeout`, so the gateway ends the running answers."""
    message: Annotated[str, Field(max_length=1024)] = ""
    acquisition: Acquisition | None = None
    failed_wakes: Count = 0
    failed_sleeps: Count = 0
    device: Annotated[str, Field(max_length=128)] = ""
    device_memory_bytes: Count | None = None
    """Used on the whole device, as read after the last start, wake or sleep."""
    missing_bytes: Count = 0
    """What an engine with a size lacks on the device that it waits for."""


def parse_reply(body: bytes) -> Reply:
    """Check and read a supervisor's answer. Raises NotAReply."""
    try:
        return Reply.model_validate_json(body)
    except ValidationError as error:
        first = error.errors(include_url=False, include_input=False, include_context=False)[0]
        raise NotAReply(f"{'.'.join(map(str, first['loc']))}: {first['msg']}") from error

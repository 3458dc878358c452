"""What the operator reports about an LLMService."""

from __future__ import annotations

from enum import StrEnum
from typing import Annotated, Final

from pydantic import Field

from noctaya_api.conditions import Phase, WaitCause
from noctaya_api.keep import KeepState
from noctaya_api.names import ACTIVATION_ID
from noctaya_api.v1alpha1._engine_failure import EngineFailure as EngineFailure  # noqa: PLC0414
from noctaya_api.v1alpha1.base import LIST_MAP_KEYS, LIST_TYPE, Condition, KubeModel
from noctaya_api.v1alpha1.llmservice_copies import CacheStatus
from noctaya_api.v1alpha1.llmservice_repair import RepairStatus
from noctaya_api.v1alpha1.llmservice_scaling import Authentication
from noctaya_api.v1alpha1.llmservice_schedule import ScheduleStatus
from noctaya_api.v1alpha1.llmservice_update import TrialStatus, UpdateStatus
from noctaya_api.v1alpha1.llmservice_usage import UsageStatus
from noctaya_api.v1alpha1.llmservice_variants import VariantStatus
from noctaya_api.v1alpha1.scalars import GoDuration, Int32, Int64, Timestamp

Count = Annotated[Int64, Field(ge=0)]

RECENT_ACTIVATIONS: Final = 4
"""Timelines kept beside the last one: with it a handful, in some 3 KB of an object."""


TURN_SERVICES: Final = 16
"""Services named in a turn."""


class PrewarmState(StrEnum):
    """How far the download of the weights is."""

    PENDING = "Pending"
    RUNNING = "Running"
    COMPLETE = "Complete"
    FAILED = "Failed"


class PrewarmStatus(KubeModel):
    """Progress of the download of the weights. What is not known is absent."""

    state: PrewarmState = Field(description="State of the download.")
    started_at: Timestamp | None = Field(default=None, description="When the Job began.")
    finished_at: Timestamp | None = Field(default=None, description="When the Job completed or failed.")
    bytes_done: Count | None = Field(default=None, description="Bytes downloaded.")
    bytes_total: Count | None = Field(default=None, description="Bytes of the whole model.")
    bytes_per_second: Count | None = Field(default=None, description="Recent rate.")
    current_file: str | None = Field(default=None, description="File being downloaded.")
    eta_seconds: Count | None = Field(default=None, description="Estimated seconds remaining.")
    attempt: Count | None = Field(default=None, description="Number of the attempt; the first is 1.")
    revision: str | None = Field(
        default=None, description="What was downloaded: the commit of a hub repository, or a digest."
    )
    node: str | None = Field(
        default=None, description="Node that the download ran on; with HostPath the weights are there."
    )
    code: Count | None = Field(default=None, description="Exit code of an attempt that failed.")
    reason: str | None = Field(default=None, description="Reason for a failed attempt, in CamelCase.")
    message: str | None = Field(
        default=None, description="Why the download failed or waits, or which files it left out."
    )
    remark: str | None = Field(
        default=None,
        description="Present if message is a remark on a download that has succeeded: LeftOut if further "
        "copies of the weights were left out, and else Note.",
    )
    retry: bool | None = Field(default=None, description="True while a Job follows one that has failed.")


class ModelStatus(KubeModel):
    """Which weights exactly a URI stands for."""

    uri: str = Field(description="The URI that revision and digest apply to.")
    revision: str | None = Field(
        default=None,
        description="Commit of a hub repository, or digest of a bucket's listing, as the last download "
        "resolved it. With PerReplica, what all replicas download.",
    )
    digest: str | None = Field(
        default=None,
        description="Digest that an OCI tag was pinned to.",
    )


class ActivationOutcome(StrEnum):
    """How an activation stands."""

    IN_PROGRESS = "InProgress"
    SUCCEEDED = "Succeeded"
    FAILED = "Failed"


class StartWait(StrEnum):
    """What holds a start up although nothing has failed."""

    WEIGHTS = "Weights"
    TURN = "Turn"


class ActivationDurations(KubeModel):
    """Time spent in each phase of an activation, as Go durations. A phase whose ends were not both seen is
    absent."""

    demand: GoDuration | None = Field(default=None, description="From the request until KEDA was notified.")
    autoscaling: GoDuration | None = Field(default=None, description="Until the Deployment was scaled.")
    scheduling: GoDuration | None = Field(
        default=None, description="Until the Pod was scheduled, or an autoscaler began to add a node for it."
    )
    node: GoDuration | None = Field(default=None, description="Until the Pod was scheduled on the new node.")
    image_pull: GoDuration | None = Field(default=None, description="Until the images were pulled.")
    weights: GoDuration | None = Field(
        default=None, description="Spent waiting for weights before the engine started."
    )
    start: GoDuration | None = Field(default=None, description="Until the engine's process started.")
    device_wait: GoDuration | None = Field(
        default=None, description="With standby: until the model that had the device began to sleep."
    )
    other_sleep: GoDuration | None = Field(
        default=None, description="With standby: until that model's sleep had freed the device."
    )
    load: GoDuration | None = Field(default=None, description="From the start of the engine until ready.")
    wake: GoDuration | None = Field(default=None, description="From the start of the wake until ready.")
    first_byte: GoDuration | None = Field(
        default=None, description="From ready until the first response byte."
    )
    total: GoDuration | None = Field(default=None, description="From the request until ready.")


class ActivationRecord(KubeModel):
    """Timeline of one activation: how the service came from no replica, or from standby, to serving.

    Times of Pods are the kubelet's and whole seconds, those of requests the gateways', the others when the
    operator saw them. No time is later than the next one: what was seen late is taken back.
    """

    id: Annotated[str, Field(pattern=ACTIVATION_ID)] | None = Field(
        default=None,
        description="Activation id, as in logs, traces and x-noctaya-activation-id. Absent if no gateway "
        "reported it.",
    )
    outcome: ActivationOutcome = Field(description="Result so far.")
    resident: bool = Field(
        default_factory=bool,
        exclude_if=lambda value: not value,
        description="True if the replica was on standby when the activation began, so that it is not a "
        "cold start.",
    )
    pod: str | None = Field(default=None, description="Pod that was timed.")
    requested: Timestamp = Field(
        description="When the first request arrived, or when the operator saw demand."
    )
    keda_told: Timestamp | None = Field(
        default=None,
        description="When KEDA or the aggregate scaler was notified.",
    )
    replicas_written: Timestamp | None = Field(default=None, description="When KEDA scaled the Deployment.")
    node_requested: Timestamp | None = Field(
        default=None, description="When an autoscaler began to add a node for the Pod; absent if none did."
    )
    scheduled: Timestamp | None = Field(default=None, description="When the Pod was scheduled.")
    images_pulled: Timestamp | None = Field(default=None, description="When the images were on the node.")
    weights_present: Timestamp | None = Field(default=None, description="When the weights were available.")
    device_requested: Timestamp | None = Field(
        default=None, description="With standby: when the replica began to wait for its device."
    )
    other_sleep_started: Timestamp | None = Field(
        default=None, description="With standby: when the model that had the device began to sleep."
    )
    started: Timestamp | None = Field(default=None, description="When the engine's process started.")
    wake_started: Timestamp | None = Field(
        default=None, description="When the engine began to wake; absent if it was started instead."
    )
    ready: Timestamp | None = Field(default=None, description="When the replica became ready.")
    first_byte: Timestamp | None = Field(
        default=None,
        description="When the first held request got its response, if known.",
    )
    ended: Timestamp | None = Field(
        default=None,
        description="When the service returned to zero replicas, or its next activation began.",
    )
    other_model: str | None = Field(
        default=None, description="With standby: the model that had the device, if it is of the same tenant."
    )
    start_reason: str | None = Field(
        default=None, description="Why the engine of a replica on standby was started instead of woken."
    )
    durations: ActivationDurations | None = Field(default=None, description="Time spent in each phase.")
    message: str | None = Field(default=None, description="What is blocking the start.")
    waits_for: StartWait | None = Field(
        default=None,
        description="Weights: they are downloaded again. Turn: other services had the accelerators.",
    )
    called_off: bool | None = Field(
        default=None, description="True if the start ended without a fault, before a replica was ready."
    )


class PodWait(KubeModel):
    """Why a Pod of the service has no node."""

    cause: str = Field(description=f"One of {', '.join(WaitCause)}. Later releases may add causes.")
    message: str = Field(description="The cause in words, with what the scheduler or the autoscaler reports.")
    pod: str | None = Field(default=None, description="The Pod that waits; absent if none can be kept.")
    download: bool = Field(
        default_factory=bool,
        exclude_if=lambda value: not value,
        description="True if the Pod downloads the weights, and does not run the engine.",
    )
    cache_node: str | None = Field(
        default=None, description="The node that the model's only cache ties it to."
    )
    cache_zone: str | None = Field(
        default=None, description="The zone that the model's only cache ties it to."
    )
    free_node: str | None = Field(
        default=None, description="A node that has room for the Pod, but can't reach that cache."
    )


class AwaitedDeletion(KubeModel):
    """An object of the service that is being deleted, and will be recreated."""

    message: str = Field(description="Which object it is.")
    blocks: bool | None = Field(default=None, description="True if this is why the service is Degraded.")


class KeepStatus(KubeModel):
    """What the annotation `serving.noctaya.io/keep` asks for while it holds."""

    state: KeepState = Field(description="The requested state.")
    replicas: Count = Field(description="Minimum number of replicas, capped at scaling.max.")
    until: Timestamp | None = Field(default=None, description="When the override expires, if ever.")


class TurnState(StrEnum):
    """The part of a service in a turn on accelerators."""

    WAITING = "Waiting"
    GIVING = "Giving"


class TurnStatus(KubeModel):
    """A turn on accelerators that the service waits for, or has to give."""

    state: TurnState = Field(
        description="Waiting: the service needs accelerators or memory. Giving: it yields them to another."
    )
    services: Annotated[list[str], Field(max_length=TURN_SERVICES)] = Field(
        default_factory=list,
        exclude_if=lambda value: not value,
        description="The other services involved, as namespace/name.",
        json_schema_extra={LIST_TYPE: "atomic"},
    )
    since: Timestamp = Field(description="When the service began to wait or to yield.")
    message: str = Field(description="Why the service waits or yields.")
    reason: str | None = Field(
        default=None,
        description="Why no other service yields to this waiting service: TooFew, Kept, Protected, Taken, "
        "Unplaced, Backoff or Stalled.",
    )
    expected_at: Timestamp | None = Field(
        default=None, description="When a waiting service is expected to be ready; absent if unknown."
    )


class StopState(StrEnum):
    """How far a stop request has come."""

    DRAINING = "Draining"
    STOPPING = "Stopping"
    STOPPED = "Stopped"
    FAILED = "Failed"


class StopStatus(KubeModel):
    """What became of the annotation `serving.noctaya.io/stop`."""

    request: str = Field(description="The value of the annotation that asked for the stop.")
    state: StopState = Field(description="Progress of the stop. Stopped and Failed are final.")
    since: Timestamp = Field(description="When this state began.")
    message: str = Field(description="What is happening, or why it failed.")


class StandbyState(StrEnum):
    """What the engine of a resident replica does."""

    WAITING = "Waiting"
    STARTING = "Starting"
    AWAKE = "Awake"
    DRAINING = "Draining"
    SLEEPING = "Sleeping"
    STANDBY = "Standby"
    WAKING = "Waking"
    DOWN = "Down"
    UNKNOWN = "Unknown"


class StandbyStatus(KubeModel):
    """The resident replica of a service with `scaling.standby`, as its gateways report it."""

    state: StandbyState = Field(
        description="State of the engine. Waiting: it waits for the device. Sleeping: it is on the way to "
        "Standby. Down: it was ended after a failed sleep, and starts at the next request. "
        "Unknown: no gateway reports its state."
    )
    device: str | None = Field(default=None, description="Id of the accelerator, or cpu.")
    message: str | None = Field(
        default=None, description="What the replica waits for, such as another model."
    )
    failed_wakes: Count | None = Field(default=None, description="Failed wakes since the container started.")
    failed_sleeps: Count | None = Field(
        default=None, description="Failed sleeps since the container started."
    )


class FailedStart(KubeModel):
    """A start that ended without a replica that serves."""

    time: Timestamp = Field(description="When it failed, or when it was superseded.")
    reason: str = Field(description="The reason that the condition Degraded gives for it.")
    message: str = Field(description="What went wrong.")
    revision: str = Field(description="Identifies the specs of the service and its runtime at that time.")
    superseded: bool = Field(
        default_factory=bool,
        exclude_if=lambda value: not value,
        description="True if the service or its runtime has changed since. The service is then no longer "
        "Degraded because of this start.",
    )


class AuthenticationStatus(Authentication):
    """The API keys that a service asks for."""

    inherited_from: str | None = Field(
        default=None, description="LLMGateway that the keys came from; absent for the service's own."
    )


class LLMServiceStatus(KubeModel):
    """What is true of the service now."""

    observed_generation: Annotated[Int64, Field(ge=0)] | None = Field(
        default=None, description="The metadata.generation this status was computed from."
    )
    phase: Phase | None = Field(default=None, description="Summary of the state in one word.")
    resolved_runtime: str | None = Field(default=None, description="Name of the InferenceRuntime in use.")
    replicas: Int32 = Field(
        default_factory=int,
        exclude_if=lambda value: not value,
        description="Backend replicas that are ready.",
    )
    desired_replicas: Int32 | None = Field(
        default=None,
        description="Backend replicas that KEDA has asked for; absent at zero, and if scaling.max is 1.",
    )
    endpoint_url: str | None = Field(
        default=None, alias="endpointURL", description="URL for OpenAI clients inside the cluster."
    )
    gateway: str | None = Field(
        default=None,
        description="Name of the LLMGateway that serves the clients; absent while the service has a gateway "
        "of its own.",
    )
    authentication: AuthenticationStatus | None = Field(
        default=None, description="The API keys in force; absent if clients need none."
    )
    conditions: list[Condition] = Field(
        default_factory=list,
        exclude_if=lambda value: not value,
        description="Ready, Degraded, AutoscalingReady and Protected; also Kept while the keep annotation "
        "is set, Fallback with endpoint.fallback, Reconciling in an update, and Stalled during a failure.",
        json_schema_extra={LIST_TYPE: "map", LIST_MAP_KEYS: ["type"]},
    )
    model: ModelStatus | None = Field(default=None, description="The resolved version of the weights.")
    prewarm: PrewarmStatus | None = Field(default=None, description="Download progress.")
    cache: CacheStatus | None = Field(default=None, description="Where the weights of a NodeLocalPVC are.")
    variants: list[VariantStatus] = Field(
        default_factory=list,
        exclude_if=lambda value: not value,
        description="The state of each entry of spec.variants.",
        json_schema_extra={LIST_TYPE: "atomic"},
    )
    keep: KeepStatus | None = Field(
        default=None, description="Whether the service is kept awake or asleep, whatever its demand."
    )
    schedule: ScheduleStatus | None = Field(
        default=None, description="Which window of scaling.schedules is open now, and which comes next."
    )
    turn: TurnStatus | None = Field(
        default=None, description="Present while the service waits for room on a node, or yields it."
    )
    standby: StandbyStatus | None = Field(
        default=None, description="Present while a service with scaling.standby has a running replica."
    )
    last_stop: StopStatus | None = Field(default=None, description="The current or last stop request.")
    last_failure: EngineFailure | None = Field(
        default=None, description="Why an engine last failed; it stays until a start succeeds."
    )
    pod_wait: PodWait | None = Field(default=None, description="Present while a Pod has no node.")
    refused_pod: str | None = Field(
        default=None,
        description="Whose Pod admission refuses, if Degraded says so: engine, download, gateway or scaler.",
    )
    refused_in_dry_run: bool | None = Field(
        default=None, description="True if only the operator's dry run of that Pod has been refused."
    )
    awaited_deletion: AwaitedDeletion | None = Field(
        default=None, description="Present while an object has to go before the operator can make it again."
    )
    failed_start: FailedStart | None = Field(
        default=None, description="The last start, if it failed; it stays until a replica serves."
    )
    repair: RepairStatus | None = Field(
        default=None,
        description="The current or last repair of the weights, the kernels or the choice of a node.",
    )
    update: UpdateStatus | None = Field(
        default=None, description="Present if spec.updatePolicy is Rollback or Verify."
    )
    trial: TrialStatus | None = Field(
        default=None, description="With updatePolicy Verify: the current or last start to try the revision."
    )
    last_activation: ActivationRecord | None = Field(
        default=None, description="Timeline of the current or last cold start or wake."
    )
    recent_activations: Annotated[list[ActivationRecord], Field(max_length=RECENT_ACTIVATIONS)] = Field(
        default_factory=list,
        exclude_if=lambda value: not value,
        description="Earlier cold starts and wakes, newest first. Wakes never push out the last cold start.",
        json_schema_extra={LIST_TYPE: "atomic"},
    )
    usage: UsageStatus | None = Field(
        default=None, description="Accelerator time held and saved, starts, waits, and a short history."
    )

"""Vocabulary of LLMService status: phases, condition types, condition reasons, event reasons.

Alerts and scripts match on these words, so they are contract; the messages beside them are not.
"""

from enum import StrEnum


class Phase(StrEnum):
    """One-word summary of a service."""

    PENDING = "Pending"
    PREWARMING = "Prewarming"
    LOADING = "Loading"
    READY = "Ready"
    SCALED_TO_ZERO = "ScaledToZero"
    DEGRADED = "Degraded"
    STANDBY = "Standby"


class ConditionType(StrEnum):
    """The conditions of a service. `Kept` exists only with the annotation `keep`, `Stalled` in a failure."""

    READY = "Ready"
    DEGRADED = "Degraded"
    AUTOSCALING_READY = "AutoscalingReady"
    # Not in the v0.4 alpha: whether the service is as its annotation `keep` asks; absent without it
    KEPT = "Kept"
    PROTECTED = "Protected"
    # Whether gateways use `endpoint.fallback`; absent without that field
    FALLBACK = "Fallback"
    # False while a setting that matters for security has no effect, and absent otherwise; also of LLMGateways
    SETTINGS_APPLIED = "SettingsApplied"
    # True is what Flux and Helm take for a failure
    STALLED = "Stalled"
    # True makes Flux and Helm wait for the result of an update, whose state is the reason; otherwise absent
    RECONCILING = "Reconciling"


class ProtectionReason(StrEnum):
    """Reasons of `Protected`, which says whether clients need an API key."""

    OWN_KEYS = "OwnKeys"
    GATEWAY_KEYS = "GatewayKeys"
    RETAINED_KEYS = "RetainedKeys"
    KEYS_PENDING = "KeysPending"
    NO_KEYS = "NoKeys"
    PUBLIC = "Public"


class FallbackReason(StrEnum):
    """Reasons of `Fallback`."""

    CONFIGURED = "FallbackConfigured"
    IGNORED = "FallbackIgnored"


class SettingsReason(StrEnum):
    """Reasons of `SettingsApplied`."""

    SCALER_TLS_IGNORED = "ScalerTLSIgnored"
    METADATA_NOT_ALLOWED = "MetadataNotAllowed"


class RuntimeConditionType(StrEnum):
    """The conditions of an InferenceRuntime. `ImageKept` exists only with `keepImage`."""

    USABLE = "Usable"
    IMAGE_KEPT = "ImageKept"


class RuntimeReason(StrEnum):
    """Reasons of a runtime's conditions, besides the step at which planning with the runtime fails."""

    VALID = "Valid"
    KEPT = "Kept"
    PULLING = "Pulling"
    NO_NODES = "NoNodes"
    FORBIDDEN = "Forbidden"
    REFUSED = "Refused"


class GatewayConditionType(StrEnum):
    """The conditions of an LLMGateway. `Stalled` exists only during a failure."""

    READY = "Ready"
    STALLED = "Stalled"


class GatewayReason(StrEnum):
    """Reasons of an LLMGateway's `Ready`; when False it can also be the step at which a pass failed."""

    AVAILABLE = "Available"
    STARTING = "Starting"
    SCALER_NOT_READY = "ScalerNotReady"


class ConditionStatus(StrEnum):
    """Tri-state of a condition."""

    TRUE = "True"
    FALSE = "False"
    UNKNOWN = "Unknown"


class Reason(StrEnum):
    """Reasons of a pass in which every object was rendered and applied."""

    SCALED_OBJECT_APPLIED = "ScaledObjectApplied"
    AVAILABLE = "Available"
    SCALED_TO_ZERO = "ScaledToZero"
    PENDING = "Pending"
    INACTIVE = "Inactive"
    HEALTHY = "Healthy"
    PROGRESSING = "Progressing"
    # Not in the v0.4 alpha
    PREWARMING = "Prewarming"
    SCALER_NOT_READY = "ScalerNotReady"
    SCALED_OBJECT_NOT_READY = "ScaledObjectNotReady"
    KEDA_OPERATOR_DOWN = "KedaOperatorDown"
    SCALED_OBJECT_PAUSED = "ScaledObjectPaused"
    HPA_NOT_READY = "HorizontalPodAutoscalerNotReady"
    FALLBACK_METRIC = "FallbackMetric"
    STANDBY = "Standby"
    WAITING_FOR_DEVICE = "WaitingForDevice"


class KeepReason(StrEnum):
    """Reasons of `Kept`; `Asleep` is one of `Ready` too."""

    AWAKE = "Awake"
    WAKING = "Waking"
    ASLEEP = "Asleep"
    FALLING_ASLEEP = "FallingAsleep"
    INVALID = "InvalidKeep"


class ObservationReason(StrEnum):
    """What the backend's Deployment, Pods and gateways show, in order of precedence."""

    NODE_LOST = "NodeLost"
    CACHE_STRANDED = "CacheStranded"
    ENGINE_UNRESPONSIVE = "EngineUnresponsive"
    ENGINE_UNREACHABLE = "EngineUnreachable"
    PROGRESS_DEADLINE_EXCEEDED = "ProgressDeadlineExceeded"
    IMAGE_PULL_FAILED = "ImagePullFailed"
    OOM_KILLED = "OOMKilled"
    UPDATE_FAILED = "UpdateFailed"
    CRASH_LOOP_BACK_OFF = "CrashLoopBackOff"
    CONTAINER_RESTARTING = "ContainerRestarting"
    # Not in the v0.4 alpha: failures outside the serving container
    INIT_CONTAINER_FAILED = "InitContainerFailed"
    QUOTA_EXCEEDED = "QuotaExceeded"
    POD_SECURITY_DENIED = "PodSecurityDenied"
    ADMISSION_DENIED = "AdmissionDenied"
    STORAGE_CLASS_MISSING = "StorageClassMissing"
    POD_REJECTED = "PodRejected"
    QUEUE_REFUSED = "QueueRefused"
    REQUESTS_FAILING = "RequestsFailing"
    ENGINE_SILENT = "EngineSilent"
    STREAM_SILENT = "StreamSilent"
    KEY_FILE_UNREADABLE = "KeyFileUnreadable"
    START_FAILED = "StartFailed"
    SLOW_LOAD = "SlowLoad"
    SCHEDULING_DELAYED = "SchedulingDelayed"
    WAITING_FOR_ADMISSION = "WaitingForAdmission"
    WAITING_FOR_NODE = "WaitingForNode"
    MODEL_LOADING = "ModelLoading"
    STARTING = "Starting"
    ACTIVATING = "Activating"

    @property
    def hard(self) -> bool:
        """Whether the backend can't become ready without somebody acting, as opposed to needing time."""
        return self not in _SOFT


_SOFT = frozenset(
    {
        ObservationReason.SLOW_LOAD,
        ObservationReason.SCHEDULING_DELAYED,
        ObservationReason.WAITING_FOR_ADMISSION,
        ObservationReason.WAITING_FOR_NODE,
        ObservationReason.MODEL_LOADING,
        ObservationReason.STARTING,
        ObservationReason.ACTIVATING,
    }
)


class WaitCause(StrEnum):
    """Why a Pod has no node, in `status.podWait.cause`."""

    NODE_COMING = "NodeComing"
    AWAITING_ADMISSION = "AwaitingAdmission"
    NODE_LIMIT_REACHED = "NodeLimitReached"
    NODE_LAUNCH_FAILED = "NodeLaunchFailed"
    NO_MATCHING_POOL = "NoMatchingPool"
    ACCELERATORS_IN_USE = "AcceleratorsInUse"
    TOO_LARGE = "TooLarge"
    DEVICE_PLUGIN_DOWN = "DevicePluginDown"
    GPU_MEMORY_UNDECLARED = "GpuMemoryUndeclared"
    REJECTED_BY_KUBELET = "RejectedByKubelet"
    RESOURCE_QUOTA = "ResourceQuota"
    QUEUE_IN_USE = "QueueInUse"
    QUEUE_UNUSABLE = "QueueUnusable"
    SCHEDULER_SILENT = "SchedulerSilent"
    UNSCHEDULABLE = "Unschedulable"

    @property
    def passing(self) -> bool:
        """Whether the wait is expected to end by itself."""
        return self in {WaitCause.NODE_COMING, WaitCause.AWAITING_ADMISSION}


class StepReason(StrEnum):
    """The step at which a pass failed, in the order the steps are taken."""

    # Not in the v0.4 alpha: the object itself can't be read, or its names belong to somebody else
    INVALID_SPEC = "InvalidSpec"
    NAME_CONFLICT = "NameConflict"
    # Only of `Ready`: a refusal has stopped the engine, and `Degraded` has its step
    ACCESS_WITHDRAWN = "AccessWithdrawn"
    # Planning
    RUNTIME_RESOLUTION = "RuntimeResolution"
    UNSUPPORTED_VENDOR = "UnsupportedVendor"
    MODEL_RESOLUTION = "ModelResolution"
    INVALID_SCHEDULE = "InvalidSchedule"
    # Rendering; nothing is written before all of it succeeded
    SCALED_OBJECT = "ScaledObject"
    RENDER = "Render"
    POD_TEMPLATE = "PodTemplate"
    STANDBY = "Standby"
    GATEWAY_CONFIG = "GatewayConfig"
    CACHE = "Cache"
    PREWARM = "Prewarm"
    DEMAND_AUTHENTICATION = "DemandAuthentication"
    # Applying
    AUTOSCALING_UNAVAILABLE = "AutoscalingUnavailable"
    APPLY_SCALED_OBJECT = "ApplyScaledObject"
    APPLY_DEMAND_AUTHENTICATION = "ApplyDemandAuthentication"
    APPLY_CACHE_PVC = "ApplyCachePVC"
    APPLY_PREWARM_JOB = "ApplyPrewarmJob"
    APPLY_DEPLOYMENT = "ApplyDeployment"
    APPLY_BACKEND_SERVICE = "ApplyBackendService"
    APPLY_GATEWAY = "ApplyGateway"
    APPLY_GATEWAY_SERVICE = "ApplyGatewayService"
    APPLY_GATEWAY_PDB = "ApplyGatewayPodDisruptionBudget"
    DELETE_GATEWAY_PDB = "DeleteGatewayPodDisruptionBudget"
    APPLY_GATEWAY_SCALER = "ApplyGatewayScaler"
    APPLY_GATEWAY_SCALER_SERVICE = "ApplyGatewayScalerService"
    DELETE_GATEWAY_SCALER = "DeleteGatewayScaler"
    DELETE_DEMAND_AUTHENTICATION = "DeleteDemandAuthentication"
    # Not in the v0.4 alpha: of services behind an LLMGateway, and of that
    DELETE_GATEWAY = "DeleteGateway"
    DELETE_GATEWAY_SCALER_SERVICE = "DeleteGatewayScalerService"
    APPLY_SERVICE_DOCUMENTS = "ApplyServiceDocuments"
    # Not in the v0.4 alpha, which left the Job of a service that no longer prewarms
    DELETE_PREWARM_JOB = "DeletePrewarmJob"
    APPLY_NETWORK_POLICY = "ApplyNetworkPolicy"
    DELETE_NETWORK_POLICY = "DeleteNetworkPolicy"
    APPLY_ADAPTERS = "ApplyAdapters"
    APPLY_STANDBY_FILES = "ApplyStandbyFiles"
    DELETE_STANDBY_FILES = "DeleteStandbyFiles"
    DELETE_LOST_POD = "DeleteLostPod"
    DELETE_FAILING_POD = "DeleteFailingPod"
    DEVICE_CLAIM = "DeviceClaim"
    # Observing
    OBSERVE_PREWARM_JOB = "ObservePrewarmJob"
    PREWARM_FAILED = "PrewarmFailed"
    OBSERVE_BACKEND_DEPLOYMENT = "ObserveBackendDeployment"
    OBSERVE_BACKEND_PODS = "ObserveBackendPods"
    # Not in the v0.4 alpha: at any step, an error that the operator does not expect
    INTERNAL_ERROR = "InternalError"


class EventReason(StrEnum):
    """Reasons of Events that are not themselves an observation reason."""

    BACKEND_RECOVERED = "BackendRecovered"
    # Not in the v0.4 alpha
    ACTIVATED = "Activated"
    KEPT_AWAKE = "KeptAwake"
    KEPT_ASLEEP = "KeptAsleep"
    KEEP_ENDED = "KeepEnded"
    SCHEDULE_STARTED = "ScheduleStarted"
    SCHEDULE_ENDED = "ScheduleEnded"
    WAITS_FOR_ACCELERATOR = "WaitsForAccelerator"
    GIVES_ACCELERATOR = "GivesAccelerator"
    WOKEN = "Woken"
    WAKE_FAILED = "WakeFailed"
    SLEEP_FAILED = "SleepFailed"
    UPDATE_VERIFIED = "UpdateVerified"
    CACHE_REPLACED = "CacheReplaced"
    REPAIRING = "Repairing"
    REPAIRED = "Repaired"
    REPAIR_FAILED = "RepairFailed"
    ENGINE_REPLACED = "EngineReplaced"
    WEIGHTS_CHANGED = "WeightsChanged"
    VARIANT_READY = "VariantReady"
    VARIANT_FAILED = "VariantFailed"
    COPY_STARTED = "CopyStarted"
    COPY_COMPLETED = "CopyCompleted"
    COPY_FAILED = "CopyFailed"
    COPY_MOUNTED = "CopyMounted"
    COPY_DELETED = "CopyDeleted"


class EventAction(StrEnum):
    """Actions of Events about a service."""

    OBSERVE_BACKEND_FAILURE = "ObserveBackendFailure"
    OBSERVE_BACKEND_RECOVERY = "ObserveBackendRecovery"
    REPLACE_CACHE = "ReplaceCache"
    # Not in the v0.4 alpha
    REPORT_STATUS = "ReportStatus"
    OBSERVE_ACTIVATION = "ObserveActivation"
    OBSERVE_KEEP = "ObserveKeep"
    FOLLOW_SCHEDULE = "FollowSchedule"
    TAKE_TURNS = "TakeTurns"
    REPAIR = "Repair"
    OBSERVE_VARIANTS = "ObserveVariants"
    COPY_CACHE = "CopyCache"

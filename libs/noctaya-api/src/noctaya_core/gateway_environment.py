"""The gateway settings of a manifest that are set only where it departs from the gateway's own defaults.

What every gateway is told stands where gateways are made: in the operator and in `noctaya run`. These are for
both. A setting that is left at its default is not written, so that a new one changes no running Pod.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Final, Literal

from noctaya_api import names
from noctaya_api.duration import format_duration_ns
from noctaya_api.v1alpha1.inference_runtime import InferenceRuntimeSpec
from noctaya_api.v1alpha1.llmservice_scaling import AccessLog, Endpoint, Scaling

SERVICE_VARIABLES: Final = frozenset(
    {
        names.ENV_BACKEND_URL,
        names.ENV_BACKEND_ENDPOINTS,
        names.ENV_REMOTE_URL,
        names.ENV_REMOTE_CA_FILE,
        names.ENV_MAX_QUEUE,
        names.ENV_CONCURRENCY,
        names.ENV_ENGINE_ROOM,
        names.ENV_ENGINE_PRIORITIES,
        names.ENV_ACTIVATION_TIMEOUT,
        names.ENV_ACTIVATION_FAILURE_FILE,
        names.ENV_PREWARMING_FILE,
        names.ENV_PROMPT_CACHE_DIR,
        names.ENV_LEAVING_REPLICAS_FILE,
        names.ENV_RUNNING_REPLICAS_FILE,
        names.ENV_PREDECESSOR_DRAIN,
        names.ENV_COLDSTART_MODE,
        names.ENV_HEARTBEAT_INTERVAL,
        names.ENV_HEARTBEATS,
        names.ENV_PROGRESS,
        names.ENV_STREAM_USAGE,
        names.ENV_STALL_TIMEOUT,
        names.ENV_CLIENT_API_KEY_FILE,
        names.ENV_ENGINE_API_KEY_FILE,
        names.ENV_KEY_REQUESTS_PER_MINUTE,
        names.ENV_KEY_CONCURRENT_REQUESTS,
        names.ENV_CORS_ORIGINS,
        names.ENV_WAKE_PATHS,
        names.ENV_ALLOWED_ADMIN_PATHS,
        names.ENV_FIXED_MODEL,
        names.ENV_ADAPTER_SEPARATOR,
        names.ENV_TASKS,
        names.ENV_MODEL_DESCRIPTION,
        names.ENV_STOP_FILE,
        names.ENV_FALLBACK,
        names.ENV_FALLBACK_AFTER,
        names.ENV_OVERFLOW_AFTER,
        names.ENV_REQUESTS_TO_WAKE,
        names.ENV_HEALTH_PATH,
        names.ENV_PROBE_INTERVAL,
        names.ENV_PROBE_FAST_INTERVAL,
        names.ENV_PROBE_TIMEOUT,
        names.ENV_PROBE_RISE,
        names.ENV_PROBE_FALL,
        names.ENV_RELEASE_RATE,
        names.ENV_READY_GRACE,
        names.ENV_STANDBY_PORT,
        names.ENV_STANDBY_TOKEN_FILE,
    }
)
"""What each service of a gateway may have of its own; every other variable belongs to the process."""


@dataclass(frozen=True, slots=True, kw_only=True)
class EndpointOptions:
    """How a gateway treats a service's clients. Two manifests that mean the same give equal values."""

    heartbeats: bool = True
    progress: bool = False
    stream_usage: Literal["auto", "always", "never"] = "auto"
    stall_timeout_ns: int = 0
    access_log: AccessLog = AccessLog.COLD
    key_requests_per_minute: int | None = None
    key_concurrent_requests: int | None = None
    cors_origins: tuple[str, ...] | None = None

    @classmethod
    def of(cls, endpoint: Endpoint) -> EndpointOptions:
        """Read the options of an endpoint."""
        limits = endpoint.authentication.limits if endpoint.authentication is not None else None
        return cls(
            heartbeats=bool(endpoint.cold_start.heartbeats),
            progress=bool(endpoint.cold_start.progress),
            stream_usage=endpoint.stream_usage or "auto",
            stall_timeout_ns=0 if endpoint.stall_timeout is None else endpoint.stall_timeout.nanoseconds,
            access_log=endpoint.access_log,
            key_requests_per_minute=None if limits is None else limits.requests_per_minute,
            key_concurrent_requests=None if limits is None else limits.concurrent_requests,
            cors_origins=None if endpoint.cors is None else tuple(endpoint.cors.origins),
        )

    def environment(self) -> dict[str, str]:
        """Return the variables for those options that depart from the gateway's defaults."""
        found: dict[str, str] = {}
        if not self.heartbeats:
            found[names.ENV_HEARTBEATS] = "false"
        if self.progress:
            found[names.ENV_PROGRESS] = "true"
        if self.stream_usage != "auto":
            found[names.ENV_STREAM_USAGE] = self.stream_usage
        if self.stall_timeout_ns:
            found[names.ENV_STALL_TIMEOUT] = format_duration_ns(self.stall_timeout_ns)
        if self.access_log is not AccessLog.COLD:
            found[names.ENV_ACCESS_LOG] = str(self.access_log)
        if self.key_requests_per_minute is not None:
            found[names.ENV_KEY_REQUESTS_PER_MINUTE] = str(self.key_requests_per_minute)
        if self.key_concurrent_requests is not None:
            found[names.ENV_KEY_CONCURRENT_REQUESTS] = str(self.key_concurrent_requests)
        if self.cors_origins is not None:
            found[names.ENV_CORS_ORIGINS] = ",".join(self.cors_origins)
        return found


@dataclass(frozen=True, slots=True, kw_only=True)
class Fallback:
    """The model that answers while a service can't, and when it does. The default is no fallback."""

    model: str = ""
    after_ns: int = 0
    overflow_after_ns: int | None = None
    requests_to_wake: int = 1

    @classmethod
    def of(cls, endpoint: Endpoint) -> Fallback:
        """Read the fallback of an endpoint."""
        if endpoint.fallback is None:
            return cls()
        after = endpoint.fallback_after
        overflow_after = endpoint.overflow_after
        return cls(
            model=endpoint.fallback,
            after_ns=0 if after is None else after.nanoseconds,
            overflow_after_ns=None if overflow_after is None else overflow_after.nanoseconds,
            requests_to_wake=endpoint.requests_to_wake or 1,
        )

    def environment(self) -> dict[str, str]:
        """Return the variables for it; empty without a fallback."""
        if not self.model:
            return {}
        found = {names.ENV_FALLBACK: self.model}
        if self.after_ns:
            found[names.ENV_FALLBACK_AFTER] = format_duration_ns(self.after_ns)
        if self.overflow_after_ns is not None:
            found[names.ENV_OVERFLOW_AFTER] = format_duration_ns(self.overflow_after_ns)
        if self.requests_to_wake != 1:
            found[names.ENV_REQUESTS_TO_WAKE] = str(self.requests_to_wake)
        return found


def optional_environment(endpoint: Endpoint, runtime: InferenceRuntimeSpec | None = None) -> dict[str, str]:
    """Variables and their values, from the service's endpoint and the runtime that serves it."""
    found = EndpointOptions.of(endpoint).environment()
    if runtime is not None and runtime.wake_paths:
        found[names.ENV_WAKE_PATHS] = ",".join(runtime.wake_paths)
    if runtime is not None and runtime.allowed_admin_paths:
        found[names.ENV_ALLOWED_ADMIN_PATHS] = ",".join(runtime.allowed_admin_paths)
    return found


def fallback_environment(endpoint: Endpoint) -> dict[str, str]:
    """Return the variables for a service's fallback. Use them only if `fallback_problem` finds nothing."""
    return Fallback.of(endpoint).environment()


def concurrency_environment(scaling: Scaling) -> dict[str, str]:
    """Return the variable for the owner's limit on a replica's requests; empty without such a limit."""
    return {names.ENV_CONCURRENCY: str(scaling.concurrency)} if scaling.concurrency else {}


def model_environment(models: Sequence[str]) -> dict[str, str]:
    """Variables with the names of `models`, which the gateway lists while nothing runs; empty where none is
    known, and the gateway lists the service's own name."""
    first, *others = models or [""]
    listed = ",".join(name for name in others if "," not in name)
    found = {names.ENV_SERVICE_NAME: first, names.ENV_MODEL_IDS: listed}
    return {name: value for name, value in found.items() if value}


def adapter_environment(separator: str) -> dict[str, str]:
    """The variable for an engine that is asked for an adapter as MAIN, `separator`, ADAPTER; else empty."""
    return {names.ENV_ADAPTER_SEPARATOR: separator} if separator else {}


def document_settings(environment: Mapping[str, str]) -> dict[str, str]:
    """The variables of one service as a service document has them: `NOCTAYA_MAX_QUEUE` is `maxQueue`."""
    return {_key(name): value for name, value in environment.items() if name in SERVICE_VARIABLES}


def _key(variable: str) -> str:
    first, *others = variable.removeprefix("NOCTAYA_").lower().split("_")
    return first + "".join(word.capitalize() for word in others)

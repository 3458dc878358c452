"""What standby adds to an engine, and its supervisor's settings, for a cluster and for one machine."""

from __future__ import annotations

import json
import math
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from noctaya_api.messages.standby import EngineSettings, Policy
from noctaya_api.turn_limits import YIELD_TIMEOUT
from noctaya_api.v1alpha1 import InferenceRuntime, LLMService
from noctaya_api.v1alpha1.inference_runtime import Family
from noctaya_api.v1alpha1.vendor import Vendor

from noctaya_core.cluster.sharing import fraction_bytes
from noctaya_core.engine.families import FAMILIES
from noctaya_core.engine.options import options
from noctaya_core.engine.probes import gateway_judges, health_path, startup_budget
from noctaya_core.scaling.override import Override
from noctaya_core.standby.engines import DEVICES, KEY_FLAG, SLEEP_TRAITS
from noctaya_core.standby.problems import (
    MAX_MEMORY_SHARE,
    Problem,
    pod_security_problem,
    standby_problems,
)

__all__ = [
    "MAX_MEMORY_SHARE",
    "SLEEPER_BYTES",
    "Problem",
    "StandbyPlan",
    "beyond_share",
    "has_default_slice",
    "hold_arguments",
    "hold_wait",
    "host_memory",
    "memory_flag",
    "memory_note",
    "plan_standby",
    "pod_security_problem",
    "policy",
    "sized_policy",
    "sleeper_remains",
    "sleeping_bytes",
    "standby_notes",
    "standby_problems",
    "supervisor_arguments",
]

_GIB: Final = 2**30
_ROUNDED_COPY_FACTOR: Final = 1.4
_LEAST_ENGINE_BYTES: Final = 2 * _GIB
SLEEPER_BYTES: Final = 2 * _GIB
"""What a sleeping engine may leave on its accelerator."""
_UNLIMITED: Final = 2**52
_HEALTH_FAILURES: Final = 6
"""Without a liveness probe an engine may be slow for a minute. It can't hang for good: it holds a lock."""


@dataclass(frozen=True, kw_only=True)
class StandbyPlan:
    """What an engine gets for standby."""

    args: tuple[str, ...]
    """They go last, so that they win."""
    env: Mapping[str, str]
    settings: EngineSettings


def plan_standby(service: LLMService, runtime: InferenceRuntime, words: Sequence[str]) -> StandbyPlan | None:
    """The additions to the command line `words`; None without standby, or for a family that has none."""
    spec, traits = runtime.spec, SLEEP_TRAITS.get(runtime.spec.family)
    if service.spec.scaling.standby is None or traits is None:
        return None
    has_admin_key = bool(traits.admin_key_flag) and traits.admin_key_flag in dict(options(words))
    settings = EngineSettings(
        port=spec.container.port.container_port,
        health_path=health_path(runtime),
        sleep=traits.sleep,
        wake=traits.wake,
        is_sleeping=traits.is_sleeping,
        checks=traits.checks,
        key_flag=KEY_FLAG,
        key_variable=traits.key_variable,
        admin_key_flag=traits.admin_key_flag,
        quiet_seconds=traits.quiet_seconds,
        device=DEVICES[spec.vendor],
        devices=1 if spec.vendor is Vendor.CPU else max(1, service.spec.resources.accelerators),
        start_timeout=startup_budget(runtime),
        health_failures=_HEALTH_FAILURES,
    )
    if spec.health is not None and (probe := spec.health.liveness) is not None:
        # Kubernetes' defaults, which it also takes for zero.
        liveness = {
            "health_period": float(max(1, probe.period_seconds or 10)),
            "health_timeout": float(max(settings.health_timeout, probe.timeout_seconds or 0)),
            "health_failures": max(1, probe.failure_threshold or 3),
        }
        settings = settings.model_copy(update=liveness)
    device_flags = () if spec.vendor is Vendor.CPU else traits.device_flags
    return StandbyPlan(
        args=(*device_flags, *(() if has_admin_key else traits.guard)), env=traits.env, settings=settings
    )


def supervisor_arguments(
    settings: EngineSettings, *, policy: str, locks: str, listen: str
) -> tuple[str, ...]:
    """What stands between the supervisor's file and the engine's command."""
    return "--engine", settings.to_json(), "--policy", policy, "--locks", locks, "--listen", listen, "--"


def hold_arguments(
    vendor: Vendor, *, devices: int, start_timeout: float, policy: str, locks: str, state: str
) -> tuple[str, ...]:
    """Like `supervisor_arguments`, for an engine that can't sleep and keeps its devices until it ends.

    `hold_wait` reads the file `state`. Remove it when the engine is ready, so that the next start may begin.
    """
    settings = {
        "device": json.loads(DEVICES[vendor].to_json()),
        "devices": 1 if vendor is Vendor.CPU else max(1, devices),
        "startTimeout": start_timeout,
    }
    return "--engine", json.dumps(settings), "--policy", policy, "--locks", locks, "--hold", state, "--"


def hold_wait(state: Path | str) -> str:
    """Why a held engine has not been started yet; empty once it has."""
    try:
        return Path(state).read_text(encoding="utf-8")
    except OSError:
        return "waiting for its device"


def has_default_slice(service: LLMService) -> bool:
    """Whether the service's manifest sets neither `minRunTime` nor `maxWait`."""
    return not service.spec.scaling.model_fields_set & {"min_run_time", "max_wait"}


def policy(service: LLMService, *, tenant: str, override: Override, local: bool = False) -> Policy:
    """The rules by which the service's supervisor sleeps and yields, while `override` holds.

    Only a `local` service shows which values its author wrote: an API server stores the defaults too.
    """
    scaling, keep, agenda = service.spec.scaling, override.keep, override.agenda
    rules = Policy(
        service=f"{service.namespace}/{service.name}",
        tenant=tenant,
        priority=scaling.priority,
        sleep_after=scaling.scale_down_stabilization.seconds,
        min_run_time=scaling.min_run_time.seconds,
        max_wait=scaling.max_wait.seconds,
        yield_after_idle=None if scaling.yield_after_idle is None else scaling.yield_after_idle.seconds,
        yield_timeout=YIELD_TIMEOUT if scaling.yield_timeout is None else scaling.yield_timeout.seconds,
        turns=scaling.turns,
        resident=scaling.min > 0,
        slice_follows_swap=local and has_default_slice(service),
    )
    if keep is not None and not keep.asleep:
        kind = "preferred" if keep.yielding else "pinned"
        return rules.model_copy(update={"keep": kind, "keep_until": keep.until})
    if keep is None and agenda.minimum > 0:
        return rules.model_copy(update={"keep": "preferred", "keep_until": agenda.until})
    return rules


def sized_policy(rules: Policy, service: LLMService, runtime: InferenceRuntime) -> Policy:
    """A Pod's policy with the service's fraction, by which it is awake beside others."""
    if not (size := fraction_bytes(service)):
        return rules
    if runtime.spec.vendor is Vendor.CPU:
        # The scheduler has reserved each Pod's host memory.
        return rules.model_copy(update={"size": size, "capacity": _UNLIMITED})
    sharing = runtime.spec.accelerator.sharing
    capacity = int(sharing.device_memory.amount) if sharing and sharing.device_memory else 0
    return rules.model_copy(update={"size": size, "remains": sleeper_remains(size), "capacity": capacity})


def standby_notes(
    service: LLMService, runtime: InferenceRuntime, *, local: bool, downloads: bool = False
) -> tuple[str, ...]:
    """What works with standby but may surprise. `downloads` says that the engine fetches its own weights."""
    period, idle = service.spec.scaling.standby, service.spec.scaling.scale_down_stabilization
    if period is None or runtime.spec.family not in SLEEP_TRAITS:
        return ()
    notes = []
    if period.nanoseconds <= idle.nanoseconds:
        notes.append(
            f"scaling.standby ({period}) is no longer than scaleDownStabilization ({idle}), so the model "
            "goes on standby only when another needs its device"
        )
    if runtime.spec.vendor is Vendor.CPU:
        notes.append("without an accelerator, standby pauses the engine and frees no memory")
    elif not local and (count := service.spec.resources.accelerators) > 1:
        notes.append(
            f"the Pod's {count} time-sliced shares may be of one and the same device; "
            "its container then exits and says so. NVIDIA's plugin needs failRequestsGreaterThanOne: false"
        )
    if downloads and not local:
        notes.append(
            "the engine downloads its weights while it holds the device, and models on standby wait; "
            "set cache.prewarm"
        )
    if not gateway_judges(runtime):
        notes.append(f"with standby, a GET of {health_path(runtime)} takes the place of the runtime's probes")
    return tuple(notes)


def memory_flag(family: Family) -> str:
    """The flag for an engine's share of the device's memory; empty for a family without standby."""
    return SLEEP_TRAITS[family].memory_flag if family in SLEEP_TRAITS else ""


def beyond_share(family: Family) -> float:
    """The part of the device's memory that an awake engine takes on top of its share."""
    return SLEEP_TRAITS[family].beyond_share if family in SLEEP_TRAITS else 0.0


def sleeper_remains(size: int) -> int:
    """Bytes that an engine of this size may leave on its accelerator."""
    return min(size, SLEEPER_BYTES)


def sleeping_bytes(weights_bytes: int, family: Family, version: tuple[int, ...]) -> int:
    """Bytes of a sleeper's copy of its weights. An unknown version of the engine counts as a recent one."""
    is_rounded = family in SLEEP_TRAITS and () < version < SLEEP_TRAITS[family].exact_copy_since
    return math.ceil(_ROUNDED_COPY_FACTOR * weights_bytes) if is_rounded else weights_bytes


def host_memory(copy_bytes: int) -> int:
    """Bytes of host memory for a sleeper: its copy of the weights, and 4 GiB for the engine."""
    return math.ceil(copy_bytes / _GIB + 4) * _GIB


def memory_note(service: LLMService, runtime: InferenceRuntime, weights_bytes: int | None) -> str:
    """A warning if `resources.memory` can't hold the sleeping weights; empty if it can, or if unknown."""
    memory = service.spec.resources.memory
    if service.spec.scaling.standby is None or memory is None or not weights_bytes:
        return ""
    family = runtime.spec.family
    copy = sleeping_bytes(weights_bytes, family, FAMILIES[family].version_of(runtime.spec.container.image))
    if memory.amount >= copy + _LEAST_ENGINE_BYTES:
        return ""
    return (
        f"resources.memory ({memory}) is too small for {weights_bytes / _GIB:.1f}Gi of weights on standby, "
        f"so the engine may be killed when it sleeps; set it to {host_memory(copy) // _GIB}Gi"
    )

"""An engine's probes, and what follows from them for the gateway."""

from dataclasses import dataclass
from typing import Final
from urllib.parse import quote

from noctaya_api.v1alpha1 import InferenceRuntime
from noctaya_api.v1alpha1.core import HTTPGetAction, Probe
from noctaya_api.v1alpha1.inference_runtime import Health

from noctaya_core.engine.families import FAMILIES

_STARTUP_SECONDS: Final = 600
_VISIBLE: Final = "/?#[]@!$&'()*+,;=:%~-._"


@dataclass(frozen=True, kw_only=True)
class EngineProbes:
    """The probes of the serving container."""

    startup: Probe
    readiness: Probe
    liveness: Probe | None
    """Only the runtime's own: an engine must not be killed for being slow."""


def engine_probes(runtime: InferenceRuntime) -> EngineProbes:
    """The runtime's probes, with the family's values for what they leave out."""
    health, traits = runtime.spec.health or Health(), FAMILIES[runtime.spec.family]
    get = {"httpGet": {"path": traits.health_path, "port": runtime.spec.container.port.name}}
    each_second = {**get, "periodSeconds": 1, "failureThreshold": _STARTUP_SECONDS}

    def with_timeout(probe: Probe) -> Probe:
        if probe.timeout_seconds or not traits.probe_timeout:
            return probe
        return probe.model_copy(update={"timeout_seconds": traits.probe_timeout})

    return EngineProbes(
        startup=with_timeout(health.startup or Probe.model_validate(each_second)),
        readiness=with_timeout(health.readiness or Probe.model_validate(get)),
        liveness=with_timeout(health.liveness) if health.liveness else None,
    )


def startup_budget(runtime: InferenceRuntime) -> int:
    """Seconds that the startup probe gives an engine to load."""
    probe = runtime.spec.health.startup if runtime.spec.health else None
    if probe is None:
        return _STARTUP_SECONDS
    # Kubernetes' defaults, which it also takes for zero.
    period, failures = probe.period_seconds or 10, probe.failure_threshold or 3
    return max(0, (probe.initial_delay_seconds or 0) + period * failures)


def health_path(runtime: InferenceRuntime) -> str:
    """Path on the engine's port that tells the gateway whether it is ready.

    That of the runtime's readiness probe, or of another of its probes when that one is no plain GET of the
    engine's port; the family's when none is.
    """
    health = runtime.spec.health
    probes = (health.readiness, health.startup, health.liveness) if health else ()
    for probe in probes:
        if probe is not None and probe.http_get is not None and _ours(probe.http_get, runtime):
            return _path(probe.http_get)
    return FAMILIES[runtime.spec.family].health_path


def _path(action: HTTPGetAction) -> str:
    """As the gateway takes it, in visible ASCII; the kubelet adds the slash."""
    return quote(f"/{(action.path or '/').removeprefix('/')}", safe=_VISIBLE)


def gateway_judges(runtime: InferenceRuntime) -> bool:
    """Whether a replica is ready as soon as its engine answers the gateway's probe. Not where the runtime
    asks for more before it calls one ready."""
    health = runtime.spec.health
    probes = (health.startup, health.readiness) if health else ()
    return all(
        probe is None
        or (
            probe.http_get is not None
            and _ours(probe.http_get, runtime)
            and _path(probe.http_get) == health_path(runtime)
            and (probe.success_threshold or 1) == 1
        )
        for probe in probes
    )


def _ours(action: HTTPGetAction, runtime: InferenceRuntime) -> bool:
    port = runtime.spec.container.port
    plain = (action.scheme or "HTTP").upper() == "HTTP" and not action.host
    return plain and action.port in {port.name, port.container_port}

"""Warns of missing settings without which an engine that has stopped answering stays. Pure."""

from collections.abc import Iterator, Mapping
from typing import Any

from noctaya_api import names
from noctaya_api.v1alpha1 import InferenceRuntime
from noctaya_core.pod_template.merge import container_of

from noctaya_cli.manifests.runtimes import STALL_TIMEOUT
from noctaya_cli.text.notes import Note, warning


def recovery_notes(spec: Mapping[str, Any], runtime: InferenceRuntime | None) -> Iterator[Note]:
    """Check a service's `spec`, and its runtime if that is known.

    `deploy` adds no probe: in the runtime it would restart the engines of other services, and by default the
    operator refuses a service's own `podTemplate`.
    """
    if runtime is not None and not _has_liveness_check(spec, runtime):
        yield warning(
            "no-liveness",
            f"the runtime {runtime.name} has no health.liveness, so a frozen engine is not replaced; "
            "adding that probe restarts the runtime's engines",
        )
    if "stallTimeout" not in (spec.get("endpoint") or {}):
        yield warning(
            "no-stall-timeout",
            "spec.endpoint.stallTimeout is not set, so an engine that hangs while its health checks pass is "
            f"not replaced; set it to {STALL_TIMEOUT}, or to 0s for no limit",
        )


def _has_liveness_check(spec: Mapping[str, Any], runtime: InferenceRuntime) -> bool:
    if "standby" in (spec.get("scaling") or {}):
        return True  # the supervisor checks the engine
    if runtime.spec.health and runtime.spec.health.liveness:
        return True
    templates = filter(None, (spec.get("podTemplate"), runtime.spec.pod_template))
    return any(container_of(each, names.CONTAINER_SERVING).get("livenessProbe") for each in templates)

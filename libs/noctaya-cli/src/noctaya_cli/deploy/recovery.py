"""How a deployed service gets over a frozen engine, a stalled answer or a burst of requests. Pure."""

from typing import Final

from noctaya_api.v1alpha1 import InferenceRuntime

from noctaya_cli.deploy.ownership import record_of, value_at
from noctaya_cli.manifests.runtimes import STALL_TIMEOUT
from noctaya_cli.views.objects import Object

_MAX_QUEUE: Final = 1024
"""Requests that wait or run, for clients that send all parts of a document at once. llama-server needs a
thread for each request, and with far more it would have none left for the Pod's liveness probe."""
_ENDPOINT: Final = {"stallTimeout": STALL_TIMEOUT, "maxQueue": _MAX_QUEUE}


def with_endpoint_limits(service: Object, live: Object | None) -> Object:
    """Give the service a stall timeout and a long queue, except where `live` has a value of its own."""
    record = record_of(live) if live else None
    written = value_at(record.fields if record else {}, "spec.endpoint", dict[str, object]())
    present = value_at(live or {}, "spec.endpoint", dict[str, object]())
    endpoint = {name: value for name, value in _ENDPOINT.items() if name in written or name not in present}
    return service | {"spec": service["spec"] | {"endpoint": endpoint}} if endpoint else service


def recovery_notes(service: Object, runtime: InferenceRuntime) -> list[str]:
    """A note if nothing would replace the service's engine when it freezes.

    `deploy` adds no probe: in the runtime it would restart the engines of other services, and by default the
    operator refuses a service's own `podTemplate`. With standby, the supervisor checks the engine.
    """
    spec, health = service["spec"], runtime.spec.health
    containers = ((spec.get("podTemplate") or {}).get("spec") or {}).get("containers") or ()
    has_probe = (health and health.liveness) or any("livenessProbe" in each for each in containers)
    if has_probe or "standby" in (spec.get("scaling") or {}):
        return []
    return [
        f"the runtime {runtime.name} has no health.liveness, so a frozen engine is not replaced; "
        "adding one restarts its engines"
    ]

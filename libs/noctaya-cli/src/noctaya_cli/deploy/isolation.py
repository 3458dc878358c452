"""Says whether API keys can be bypassed by calling an engine directly. Pure."""

from collections.abc import Iterable, Iterator

from noctaya_api.names import LABEL_MONITORING_ACCESS

from noctaya_cli.planner.target import value_at
from noctaya_cli.text.words import listed
from noctaya_cli.views.objects import Object, field
from noctaya_cli.views.variants import variants_of


def isolation_notes(services: Iterable[Object], *, gateway_has_keys: bool, from_file: bool) -> Iterator[str]:
    """Name the engines that are open although their services ask for keys, and those that are isolated."""
    exposed, isolated, has_adapters = list[str](), list[str](), False
    for service in services:
        name, endpoint = service["metadata"]["name"], field(service, "spec", "endpoint")
        has_keys = endpoint.get("authentication") or (gateway_has_keys and not endpoint.get("public"))
        has_standby = value_at(service, "spec.scaling.standby", "")  # which brings a policy of its own
        if endpoint.get("isolateEngine"):
            isolated.append(name)
            has_adapters |= not has_standby and any(each.adapter for each in variants_of(service))
        elif has_keys and not has_standby:
            exposed.append(name)
    if exposed:
        remedy = "set `isolateEngine: true` under `defaults`" if from_file else "add --isolate-engine"
        yield (
            f"warning: keys guard only the gateway, and other Pods can call the engine of {listed(exposed)} "
            f"directly; unless a NetworkPolicy of yours refuses them, {remedy}"
        )
    if isolated:
        yield f"note: a NetworkPolicy admits only the gateway to the engine of {listed(isolated)}"
    if has_adapters:
        yield (
            "note: Prometheus can still read the metrics of an engine with adapters, from a namespace with "
            f"the label {LABEL_MONITORING_ACCESS}=true"
        )
    if exposed or isolated:
        yield "note: a NetworkPolicy works only if the cluster's network plugin enforces it"

"""Services that claim their devices, or take a fraction of one: whether the cluster has what they ask for."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from functools import partial
from typing import Final, NamedTuple

from noctaya_api.v1alpha1 import InferenceRuntime, LLMService
from noctaya_api.v1alpha1.inference_runtime import Accelerator
from noctaya_core.cluster.cards import PLUGIN_BY_METHOD
from noctaya_core.cluster.dra import MEMORY, Device, SelectorError, devices_of, of_class, whole_request
from noctaya_core.cluster.sharing import CLAIM_NAME, fraction_bytes
from pydantic import ValidationError

from noctaya_cli.cluster.access import SERVICES, Reader, core_path
from noctaya_cli.cluster.objects import OURS, path_of
from noctaya_cli.errors import NotThere
from noctaya_cli.text.words import listed
from noctaya_cli.views.finding import Finding, good, look, problem, warning
from noctaya_cli.views.objects import Object, field, key_of

AREA: Final = "devices"
_DRA: Final = "resource.k8s.io/v1"
_INSTALL: Final = "Install the vendor's DRA driver, or correct accelerator.deviceClassName of the runtime."


class Demand(NamedTuple):
    """The accelerators of one service's replica. `memory` is its fraction in bytes, or 0."""

    service: str
    accelerator: Accelerator
    devices: int
    memory: int


def read_runtimes(cluster: Reader) -> dict[str, InferenceRuntime]:
    """The valid runtimes by name. Other checks report a missing CRD and invalid objects."""
    found = {}
    with suppress(NotThere):
        for raw in cluster.items(f"{SERVICES}/inferenceruntimes"):
            with suppress(ValidationError):
                found[raw["metadata"]["name"]] = InferenceRuntime.model_validate(raw)
    return found


def with_runtimes(
    services: Sequence[Object], runtimes: dict[str, InferenceRuntime]
) -> Iterator[tuple[LLMService, InferenceRuntime]]:
    """Pair each valid service with its runtime, if that is known."""
    for raw in services:
        named = field(raw, "spec", "runtime").get("name")
        if runtime := runtimes.get(named or field(raw, "status").get("resolvedRuntime", "")):
            with suppress(ValidationError):
                yield LLMService.model_validate({**raw, "status": {}}), runtime


def demands_of(services: Sequence[Object], runtimes: dict[str, InferenceRuntime]) -> Iterator[Demand]:
    """The demands of the valid services that take accelerators of a known runtime."""
    for service, runtime in with_runtimes(services, runtimes):
        if count := service.spec.resources.accelerators:
            name = f"{service.namespace}/{service.name}"
            yield Demand(name, runtime.spec.accelerator, count, fraction_bytes(service))


def check_devices(cluster: Reader, services: Sequence[Object]) -> Iterator[Finding]:
    """Findings about DeviceClasses and shared GPUs; none where no service uses them."""
    demands = list(demands_of(services, read_runtimes(cluster))) if services else []
    if claiming := [each for each in demands if each.accelerator.device_class_name]:
        yield from look(AREA, lambda: _classes(cluster, claiming))
    for method, plugin in PLUGIN_BY_METHOD.items():
        if using := [each for each in demands if each.memory and each.accelerator.method is method]:
            nodes = cluster.items(core_path("nodes"))
            if count := sum(
                plugin.node_annotation in field(node, "metadata", "annotations") for node in nodes
            ):
                yield good(AREA, f"{method} shares the GPUs of {count} of {len(nodes)} nodes")
            else:
                remedy = "Install its device plugin, or correct accelerator.sharing.method of the runtime."
                yield problem(AREA, f"{_named(using)}: {method} shares no node's GPUs", remedy=remedy)


def _classes(cluster: Reader, demands: Sequence[Demand]) -> Iterator[Finding]:
    try:
        classes = {
            each["metadata"]["name"]: each for each in cluster.items(core_path("deviceclasses", group=_DRA))
        }
    except NotThere:
        what = f"{_named(demands)}: the cluster has no dynamic resource allocation ({_DRA})"
        yield problem(AREA, what, remedy="Use Kubernetes 1.34 or later, or accelerator.resourceName.")
        return
    published = devices_of(cluster.items(core_path("resourceslices", group=_DRA)))
    for name in sorted({str(each.accelerator.device_class_name) for each in demands}):
        using = [each for each in demands if each.accelerator.device_class_name == name]
        if name not in classes:
            yield problem(AREA, f"{_named(using)}: DeviceClass {name} does not exist", remedy=_INSTALL)
            continue
        try:
            devices = of_class(classes[name], published)
        except SelectorError as error:
            what = f"{_named(using)} can't take turns: Noctaya can't evaluate {error} of DeviceClass {name}"
            yield warning(AREA, what, remedy="Use a class that only compares attributes and capacities.")
            continue
        if not devices:
            remedy = "Look at the Pods of its DRA driver, unless an autoscaler adds the nodes on demand."
            yield warning(AREA, f"{_named(using)}: DeviceClass {name} has no devices", remedy=remedy)
            continue
        shareable = sum(device.shareable for device in devices)
        fine = good(AREA, f"DeviceClass {name}: {shareable} of {len(devices)} devices can be shared")
        findings = [found for demand in using for found in _fit(demand, name, devices)]
        if whole := [each for each in using if not each.memory]:
            findings += look(AREA, partial(_whole, cluster, whole, name, devices))
        yield from findings or [fine]


def _whole(
    cluster: Reader, demands: Sequence[Demand], name: str, devices: Sequence[Device]
) -> Iterator[Finding]:
    """Find the services without a fraction that may get a device together with another claim."""
    request = whole_request(devices)
    if any(_fits_twice(device, request) for device in devices):
        yield warning(
            AREA,
            f"{_named(demands)}: a device of {name} may be given to two models that each want all of it",
            remedy="Use a DeviceClass for each product, or consumableShares: memory in NVIDIA's driver.",
        )
    services = {each.service for each in demands}
    path = core_path("resourceclaimtemplates", group=_DRA)
    for template in cluster.items(path, labels=OURS) if request else ():
        requests = field(template, "spec", "spec", "devices").get("requests") or ()
        service = path_of(template).rpartition(f"-{CLAIM_NAME}-")[0]
        if service in services and not any(field(each, "exactly", "capacity") for each in requests):
            namespace, stored = key_of(template)
            yield warning(
                AREA,
                f"{service}: its claim asks for no memory, so the driver may share its device of {name}",
                remedy=f"Run `kubectl -n {namespace} delete resourceclaimtemplate {stored}`. The operator "
                "writes a new template, which holds from the model's next start.",
            )


def _fits_twice(device: Device, request: Mapping[str, int]) -> bool:
    taken = device.consumption(request)
    if not device.consumable or taken is None:
        return False
    return all(2 * amount <= device.capacity[name] for name, amount in taken.items())


def _fit(demand: Demand, name: str, devices: Sequence[Device]) -> Iterator[Finding]:
    asked = {MEMORY: demand.memory} if demand.memory else {}
    large = [device for device in devices if device.consumption(asked) is not None]
    by_node = Counter(device.node for device in large)
    if by_node.pop("", 0) + max(by_node.values(), default=0) < demand.devices:
        size = f" that can give {demand.memory >> 20}Mi of memory" if asked else ""
        wanted = "a device" if demand.devices == 1 else f"{demand.devices} devices"
        what = f"{demand.service}: no node has {wanted} of {name}{size}"
        yield problem(AREA, what, remedy="Lower resources.accelerators or resources.fraction.memory.")
    elif asked and not any(device.shareable for device in large):
        yield warning(
            AREA,
            f"{demand.service}: the devices of {name} can't be shared, so its fraction takes a whole one",
            remedy="Turn on the feature gate DRAConsumableCapacity, and sharing in the DRA driver. NVIDIA's "
            "driver needs its own gate ConsumableShares, and the value consumableShares: memory.",
        )


def _named(demands: Sequence[Demand]) -> str:
    return listed([each.service for each in demands], most=1)

"""The objects that serve a placed model. Pure."""

import math
from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Any, Final

import yaml
from noctaya_api import names
from noctaya_api._shared.engine.description import Launch, Model
from noctaya_api.duration import parse_duration
from noctaya_api.engine.families import NAME_FLAG
from noctaya_api.quantity import canonical_quantity
from noctaya_api.v1alpha1 import LLMGateway

from noctaya_cli.deploy.engine_args import flags_of
from noctaya_cli.deploy.model import ListedModel
from noctaya_cli.deploy.placement import Placement
from noctaya_cli.deploy.request import DeployError, Request
from noctaya_cli.models.estimate import HOST_SHARE
from noctaya_cli.models.fit import Fit
from noctaya_cli.models.templates import in_weights, literal
from noctaya_cli.text.sizes import GIB, MIB
from noctaya_cli.views.objects import Object

GATEWAY_LABEL: Final = "gateway"
"""By which an LLMGateway that `deploy` makes selects its services."""
_LOAD_BYTES_PER_MINUTE: Final = 6 * GIB
"""About 100 MB/s: a slow network volume."""
_LARGEST_POD: Final = 0.95
"""Of a node's allocatable memory."""
_SHARED_CPU: Final = 0.6
"""Of a node's cores: what the Pods that fill its shared accelerators request together."""
_DRAIN: Final = "5m"
_STABILIZATION: Final = "10m"
_LONGEST_STABILIZATION: Final = "1h"
_WARM_AFTER_PRELOAD: Final = "1h"
_OFFLOAD_SLACK: Final = 4 * GIB
"""Engines move whole layers, and so more than the estimate."""


def token_secret_name(service: str) -> str:
    """The Secret in which `deploy` stores the user's token."""
    return f"{service}-hub-token"


def service_manifest(
    request: Request,
    model: ListedModel,
    placement: Placement,
    fit: Fit,
    *,
    storage_class: str,
    labels: Mapping[str, str],
    hub_names: Sequence[str] = (),
    can_keep_warm: bool = True,
) -> Object:
    """The LLMService."""
    secret = request.secret or (token_secret_name(request.name) if model.token else "")
    # Pulling the image of an engine for accelerators takes most of a first start.
    minutes = (20 if placement.count else 10) + load_minutes(model.description)
    spec = {
        "model": {
            "source": _given(
                uri=request.uri,
                endpoint=request.endpoint,
                secretRef=_given(name=secret),
                files=_given(include=list(model.include)),
            ),
            **_given(task=str(request.task or _certain_task(placement))),
        },
        "runtime": _given(
            name=placement.offer.runtime.name,
            argsOverride=[
                *engine_launch(placement, fit).args,
                *_name_args(request, placement, hub_names),
                *request.engine_args,
            ],
        ),
        "resources": {"accelerators": placement.count, **_resources(placement, fit, request.memory)},
        "scaling": {
            "min": 0,
            "max": 1,
            "activationTimeout": f"{minutes}m",
            **idle_times(request, can_keep_warm=can_keep_warm),
            "drainTimeout": _DRAIN,
            **_given(standby=request.standby, priority=request.priority),
        },
        "cache": _given(size=_cache_size(model, placement), storageClassName=storage_class, prewarm=True),
    }
    return _object("LLMService", request, request.name, spec, labels=dict(labels))


def idle_times(request: Request, *, can_keep_warm: bool) -> dict[str, str]:
    """The fields of `scaling` that say how long an idle model stays."""
    is_warm = can_keep_warm and not request.standby
    idle = request.sleep_after or (_WARM_AFTER_PRELOAD if request.preload and is_warm else _STABILIZATION)
    # With standby, the stabilization is the time until the model leaves the device.
    window = min(idle, _STABILIZATION if is_warm else _LONGEST_STABILIZATION, key=parse_duration)
    if request.preload and is_warm and window == idle:
        # Only a model that is kept warm beyond its stabilization outlasts the pin of its preload.
        window = f"{int(parse_duration(idle)) // 2}s"
    return _given(scaleDownStabilization=window, keepWarm=idle if can_keep_warm and window != idle else "")


def gateway_manifest(request: Request) -> Object:
    """A new LLMGateway. Without a selector it would take over every service of the namespace."""
    spec = {"serviceSelector": {"matchLabels": {GATEWAY_LABEL: request.gateway}}, "drainTimeout": _DRAIN}
    return _object("LLMGateway", request, request.gateway, spec)


def gateway_labels(gateway: LLMGateway) -> dict[str, str]:
    """The labels that make an LLMGateway select a service. Raises DeployError if there are none."""
    selector = gateway.spec.service_selector
    if selector is None:
        return {}
    labels = {each.key: each.values[0] for each in selector.match_expressions if each.operator == "In"}
    labels |= selector.match_labels
    if not selector.matches(labels):
        raise DeployError(
            f"the selector of the LLMGateway {gateway.name} names no labels to use; deploy without --gateway "
            "and label the service"
        )
    return labels


def yaml_text(objects: list[Object]) -> str:
    """YAML documents in ASCII, in which no model's file name can reach a terminal unescaped."""
    return yaml.safe_dump_all(objects, sort_keys=False, width=1000)


def engine_launch(placement: Placement, fit: Fit) -> Launch:
    """The flags that neither the runtime nor the user has set. A script or a wrapper gets only the file."""
    traits, model = placement.traits, placement.model
    if placement.offer.takes_flags:
        return traits.launch(model, fit.choice, placement.line, in_weights)
    return Launch(args=placement.line.default(traits.model_option, in_weights(model.model_file)))


def load_minutes(model: Model) -> int:
    """How long the weights take to read from a slow volume."""
    return model.weights // _LOAD_BYTES_PER_MINUTE


def _name_args(request: Request, placement: Placement, hub_names: Sequence[str]) -> list[str]:
    """The flag that adds the hub's names, for an engine that would answer only to the service's."""
    if not (hub_names and placement.traits.naming.refuses_others and placement.offer.takes_flags):
        return []
    flags = flags_of((*placement.offer.words, *request.engine_args))
    stated = [
        "".join(each.words).replace(" ", "").replace("=", "") for each in flags if each.name == NAME_FLAG
    ]
    is_usual = stated == [NAME_FLAG + "{{.Service.Name}}"]
    return [NAME_FLAG, request.name, *map(literal, hub_names)] if is_usual else []


def _certain_task(placement: Placement) -> str:
    """Empty if the model's files, the engine's flags or a wrapper leave room for another task."""
    model, tasks = placement.model, placement.traits.settings(placement.line).tasks
    is_certain = model.task_is_certain and placement.offer.takes_flags and tasks <= {model.task}
    return str(model.task) if is_certain and model.task else ""


def _resources(placement: Placement, fit: Fit, stated: int) -> Object:
    size, device, count = placement.size, placement.accelerator, placement.count
    if size is None or device is None:
        return {"cpu": _cpu(placement), "memory": _memory(placement, fit, stated)}
    # Pods on standby keep their cores while they hold none of the device.
    part = 1 if placement.sleepers else size.device / max(fit.layout.memories)
    cores = min(4 * count, _SHARED_CPU * placement.node.cpu * part * count / device.pods or 1)
    host = size.host + size.device * count * device.shares_host_memory
    return {
        "cpu": canonical_quantity(f"{max(1, int(100 * cores)) * 10}m"),
        "memory": _mebibytes(host),
        "fraction": {"memory": _mebibytes(size.device)},
    }


def _mebibytes(size: int) -> str:
    return canonical_quantity(f"{math.ceil(size / MIB)}Mi")


def _cpu(placement: Placement) -> str:
    """A request, not a limit: at most a quarter of the node, so that the Pod finds room."""
    cores = min(4 * max(1, placement.count), placement.node.cpu / 4 or 1)
    return canonical_quantity(max(1, math.floor(4 * cores)) / 4)


def _memory(placement: Placement, fit: Fit, stated: int) -> str:
    node, device, count = placement.node.memory, placement.accelerator, placement.count
    # A Pod that asks for all of a node's memory would never be scheduled.
    most = node * _LARGEST_POD if node else math.inf
    if device is None and stated:
        return _mebibytes(stated)
    if device is None:
        steps = math.ceil(min(fit.estimate.host.total, most) / (256 * MIB))
        return canonical_quantity(f"{steps * 256}Mi")
    # Weights pass through the page cache on their way to the device; with less room they only load slower.
    wanted = 4 * GIB + 4 * GIB * count + min(fit.layout.weights, 16 * GIB * count)
    # The node's other accelerators need their share of its RAM too.
    least, share = 12 * GIB * count, node * HOST_SHARE * count / device.pods
    limit = min(max(share, least), node * HOST_SHARE) if node else least
    held = min(_held_on_host(placement, fit), most)
    return (
        f"{max(1, int(min(wanted, limit) // GIB), math.ceil(held / GIB), placement.standby_memory // GIB)}Gi"
    )


def _held_on_host(placement: Placement, fit: Fit) -> int:
    """Bytes of RAM for a model on accelerators that keeps a part there; 0 for any other."""
    layout, estimate, device = fit.layout, fit.estimate, placement.accelerator
    if layout.shares_host_memory:
        capped = int(fit.choice.memory_fraction * sum(layout.memories))
        return estimate.host.total + max(capped, estimate.main.total)
    if device and 0 < device.memory < placement.device_memory:
        # The engine spills by the memory that the device has, whatever --accelerator-memory says.
        real = tuple(replace(each, memory=device.memory) for each in layout.devices)
        estimate = replace(layout, devices=real).estimate(fit.context)
    return estimate.host.total + _OFFLOAD_SLACK if estimate.offloaded > layout.model.input_weights else 0


def _cache_size(model: ListedModel, placement: Placement) -> str:
    """The weights, a tenth for the file system, and room for compiled code."""
    extra = 4 * GIB if placement.traits.sizing.tensor_parallel.flags else GIB // 2
    return f"{math.ceil((model.listing.size * placement.traits.cache_copies * 1.1 + extra) / GIB)}Gi"


def _object(kind: str, request: Request, name: str, spec: Object, **metadata: Any) -> Object:
    return {
        "apiVersion": names.API_VERSION,
        "kind": kind,
        "metadata": _given(name=name, namespace=request.namespace, **metadata),
        "spec": spec,
    }


def _given(**fields: Any) -> Object:
    return {name: value for name, value in fields.items() if value}

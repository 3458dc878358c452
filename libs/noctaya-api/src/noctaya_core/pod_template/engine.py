"""The templates of an engine's Pod, checked against the runtime and the service that they belong to."""

from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass
from enum import StrEnum
from typing import Any, Final

from noctaya_api import names
from noctaya_api.structural import Path, format_path
from noctaya_api.v1alpha1 import InferenceRuntime, LLMService
from noctaya_api.v1alpha1.llmservice_delivery import CacheStrategy

from noctaya_core.cluster.sharing import CLAIM_NAME, fraction_limits
from noctaya_core.pod_template.merge import merge_templates
from noctaya_core.pod_template.refusals import (
    OWN_INIT_CONTAINERS,
    containers_in,
    port_problems,
    template_problems,
)
from noctaya_core.pod_template.shape import Problem

_DOWNLOAD_STEPS: Final = (names.CONTAINER_PREWARM, names.CONTAINER_INSTALL_EXIT, names.CONTAINER_PULL_ENGINE)


class Allow(StrEnum):
    """Which kinds may have a `podTemplate`."""

    NONE = "none"
    RUNTIMES = "runtimes"
    ALL = "all"


@dataclass(frozen=True)
class Layer:
    """A checked template and where it comes from, for example `LLMService/chat`."""

    source: str
    template: Mapping[str, Any]


class PodTemplateError(ValueError):
    """A `podTemplate` is refused. `path` starts inside the template."""

    def __init__(self, source: str, path: Path, message: str) -> None:
        self.source = source
        self.field = format_path(("spec", "podTemplate", *path))
        self.message = message
        super().__init__(f"{source}: {self.field}: {message}")


def engine_layers(
    service: LLMService, runtime: InferenceRuntime, *, drain_grace: int = 0, allow: Allow = Allow.ALL
) -> tuple[Layer, ...]:
    """The templates of runtime and service, in merge order. Raises PodTemplateError.

    `drain_grace` is the grace period in seconds that a replica needs to drain.
    """
    layers: list[Layer] = []
    owners: tuple[InferenceRuntime | LLMService, ...] = (runtime, service)
    for owner in owners:
        source, template = f"{owner.kind}/{owner.name}", owner.spec.pod_template
        if not template:
            continue
        needed = Allow.RUNTIMES if owner is runtime else Allow.ALL
        if allow not in (needed, Allow.ALL):
            remedy = f"remove it, or set podTemplates.allow={needed} in the operator's chart"
            raise PodTemplateError(source, (), f"is not allowed in this cluster; {remedy}")
        layers.append(Layer(source, template))
        problems = template_problems(template) or [
            *runtime_conflicts(template, runtime),
            *_set_resources(template, fraction_limits(service, runtime), "fraction"),
            *_download_conflicts(template, service),
            *_missing_images(layers),
        ]
        if problems:
            raise PodTemplateError(source, *problems[0])
    _check_grace(layers, drain_grace)
    return tuple(layers)


def runtime_conflicts(template: Mapping[str, Any], runtime: InferenceRuntime) -> Iterator[Problem]:
    """Where a well-formed template changes the port or the accelerators of a runtime."""
    port, device = runtime.spec.container.port, runtime.spec.accelerator.resource_name
    yield from port_problems(template, (port.container_port, port.name))
    yield from _set_resources(template, [device] if device else [], "accelerators")
    for index, claim in enumerate((template.get("spec") or {}).get("resourceClaims") or ()):
        if runtime.spec.accelerator.device_class_name and claim["name"] == CLAIM_NAME:
            yield (
                ("spec", "resourceClaims", index, "name"),
                "is the name of the operator's claim; choose another",
            )


def _set_resources(template: Mapping[str, Any], reserved: Collection[str], instead: str) -> Iterator[Problem]:
    remedy = f"use resources.{instead} of the LLMService"
    for path, container in containers_in(template):
        for field in ("requests", "limits"):
            for name in (container.get("resources") or {}).get(field) or ():
                if name in reserved:
                    yield (*path, "resources", field, name), f"is set by the operator; {remedy}"


def _download_conflicts(template: Mapping[str, Any], service: LLMService) -> Iterator[Problem]:
    """Find the containers that would merge into the steps of a replica's download, and replace them."""
    if service.spec.cache.strategy is not CacheStrategy.PER_REPLICA:
        return
    for path, container in containers_in(template):
        if (name := container["name"]) in _DOWNLOAD_STEPS:
            cause = f"the container {name} belongs to the download of cache.strategy PerReplica"
            yield (*path, "name"), f"{cause}; choose another name"


def _missing_images(layers: list[Layer]) -> Iterator[Problem]:
    merged = merge_templates({}, (layer.template for layer in layers))
    missing = {container["name"] for _, container in containers_in(merged) if not container.get("image")}
    missing -= {names.CONTAINER_SERVING, *OWN_INIT_CONTAINERS}
    for path, container in containers_in(layers[-1].template):
        if container["name"] in missing:
            hint = f"the engine's container is {names.CONTAINER_SERVING}"
            yield (*path, "image"), f"is required for the new container {container['name']}; {hint}"


def _check_grace(layers: list[Layer], needed: int) -> None:
    field = "terminationGracePeriodSeconds"
    setters = [layer for layer in layers if field in layer.template.get("spec", ())]
    if setters and (grace := setters[-1].template["spec"][field]) < needed:
        message = f"{grace} is less than the {needed} seconds that a replica needs to drain"
        remedy = "raise it, or lower scaling.drainTimeout"
        raise PodTemplateError(setters[-1].source, ("spec", field), f"{message}; {remedy}")

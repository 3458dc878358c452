"""The cards that a service's manifests name."""

from collections.abc import Mapping
from dataclasses import replace
from pathlib import Path

from noctaya_api.v1alpha1 import InferenceRuntime, LLMService
from noctaya_api.v1alpha1.vendor import Vendor
from noctaya_core.engine.description import Build
from noctaya_core.engine.families import FAMILIES
from noctaya_core.engine.storage import Storage
from noctaya_core.engine.tasks import command_line

from noctaya_cli.devices.visibility import VARIABLES, VULKAN_VARIABLE, Binding
from noctaya_cli.machine.binding import VULKAN, CardFinder
from noctaya_cli.manifests.pod_template import apply_templates
from noctaya_cli.manifests.rendering import resolve_engine


def manifest_binding(
    service: LLMService, runtime: InferenceRuntime, finder: CardFinder | None, secrets: Mapping[str, Path]
) -> Binding | None:
    """Find the cards that a manifest names and its engine uses. Raises PlanError."""
    vendor = runtime.spec.vendor
    if finder is None or vendor is Vendor.CPU or all(card.vendor is not vendor for card in finder.cards):
        return None
    # The place of the weights does not matter here.
    engine = resolve_engine(service, runtime, Storage(directory="/weights"), local=True)
    line = command_line(apply_templates(service, runtime, engine, secrets=secrets, note=lambda _: None))
    if VARIABLES[vendor] not in line.env and any(VARIABLES[vendor] in word for word in line.words):
        return None  # its command passes the run's choice on, such as into a container
    family = runtime.spec.family
    traits = FAMILIES[family]
    names_vulkan = VULKAN_VARIABLE in line.env or VULKAN in line.value(traits.devices_option)
    binding = finder.find(family, finder.build_of(family) if names_vulkan else Build(), line)
    if binding and binding.is_only_count:  # a manifest states its number of accelerators
        return None
    if binding is None or binding.cards is None or traits.splits_layers:
        return binding
    count = max(1, service.spec.resources.accelerators, traits.settings(line).devices)
    return replace(binding, cards=binding.cards[:count])

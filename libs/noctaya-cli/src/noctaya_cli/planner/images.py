"""The image of a new runtime: the build for its hardware, and its name in a mirror."""

import re
from typing import Final

from noctaya_api.v1alpha1.inference_runtime import Family
from noctaya_api.v1alpha1.vendor import Vendor
from noctaya_core.engine.families import FAMILIES

from noctaya_cli.manifests.runtimes import runtime_manifest
from noctaya_cli.nodes.offers import Accelerator

_HOST: Final = re.compile(r"^[^/]*[.:][^/]*/")
_ONLY_IN_CUDA_13: Final = {(10, 3), (12, 1)}
"""The compute capabilities of a B300 and a GB10, which the compiler of `server-cuda` doesn't know."""


def default_image(
    family: Family, vendor: Vendor | None, registry: str = "", accelerator: Accelerator | None = None
) -> str:
    """Name a family's image for this hardware; empty if none is known. `registry` replaces its host."""
    example, traits = runtime_manifest(family)["spec"], FAMILIES[family]
    image: str = example["container"]["image"]
    if family is Family.LLAMACPP and accelerator and (variant := _llamacpp_variant(accelerator)):
        image = traits.image_variant(image, variant)
    elif vendor is Vendor.NVIDIA and traits.nvidia_tag is not None:
        image = traits.image_variant(image, traits.nvidia_tag)
    elif vendor is Vendor.AMD and traits.amd_image is not None:
        image = traits.amd_image(image)
    elif vendor != example["vendor"]:
        return ""
    return f"{registry}/{_HOST.sub('', image)}" if registry else image


def _llamacpp_variant(accelerator: Accelerator) -> str:
    """Name the build for a GPU that has no code in its vendor's usual image; empty for any other."""
    if accelerator.needs_vulkan:
        return "-vulkan"
    return "-cuda13" if accelerator.capability in _ONLY_IN_CUDA_13 else ""

"""The image of a new runtime: the build for its hardware, and its name in a mirror."""

import re
from typing import Final

from noctaya_api.v1alpha1.inference_runtime import Family
from noctaya_api.v1alpha1.vendor import Vendor
from noctaya_core.engine.families import FAMILIES

from noctaya_cli.manifests.runtimes import runtime_manifest

_HOST: Final = re.compile(r"^[^/]*[.:][^/]*/")


def default_image(family: Family, vendor: Vendor | None, registry: str = "") -> str:
    """Name a family's image for this hardware; empty if none is known. `registry` replaces its host."""
    example, traits = runtime_manifest(family)["spec"], FAMILIES[family]
    image: str = example["container"]["image"]
    if vendor is Vendor.NVIDIA and traits.nvidia_tag is not None:
        image = traits.image_variant(image, traits.nvidia_tag)
    elif vendor is Vendor.AMD and traits.amd_image is not None:
        image = traits.amd_image(image)
    elif vendor != example["vendor"]:
        return ""
    return f"{registry}/{_HOST.sub('', image)}" if registry else image

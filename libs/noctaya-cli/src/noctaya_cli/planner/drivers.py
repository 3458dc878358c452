"""What an engine's official image needs of a node's GPU driver. Pure."""

import re
from collections.abc import Iterator
from typing import Final

from noctaya_api.v1alpha1.inference_runtime import Family
from noctaya_api.v1alpha1.vendor import Vendor

from noctaya_cli.planner.target import Engine, Target
from noctaya_cli.text.notes import Note, note, warning

_LLAMACPP_CUDA: Final = re.compile(r".*/ggml-org/llama\.cpp:\w+-cuda")
_LIBRARY_PATH: Final = "/usr/local/nvidia/lib:/usr/local/nvidia/lib64:/usr/local/cuda/lib64"
"""Where GKE mounts the driver, and then the image's own path, which a Pod's variable replaces."""
_GKE_LABEL: Final = "cloud.google.com/gke-"


def library_variables(image: str) -> dict[str, str]:
    """Return the variables with which an image finds GKE's driver.

    llama.cpp builds on NVIDIA's images for CUDA 12.8.1, which don't search the driver's folder.
    """
    return {"LD_LIBRARY_PATH": _LIBRARY_PATH} if _LLAMACPP_CUDA.match(image) else {}


def library_notes(engine: Engine, target: Target) -> Iterator[Note]:
    """Warn on GKE of an existing runtime whose engine would miss the driver."""
    container = engine.runtime.spec.container
    is_gke = any(label.startswith(_GKE_LABEL) for pool in target.pools for label in pool.labels)
    for name, value in library_variables(container.image).items():
        if is_gke and engine.resource and all(each.name != name for each in container.env):
            yield warning(
                "driver",
                f"on GKE the runtime {engine.runtime.name} may miss the driver and serve from the CPU; "
                f"add {name}={value} to its spec.container.env",
            )


def driver_notes(engine: Engine) -> Iterator[Note]:
    """Name the driver that the image needs, unless the nodes are known to have it."""
    spec = engine.runtime.spec
    if not engine.resource:
        return
    if spec.vendor is Vendor.AMD and engine.family is Family.OLLAMA and engine.manifest:
        yield note("driver", "current images of Ollama need AMD's driver for ROCm 7, or they use the CPU")
    if spec.vendor is not Vendor.NVIDIA or not (needed := _needed_driver(engine)):
        return
    drivers = [pool.accelerators[engine.resource].driver for pool in engine.pools]
    need = f"{spec.container.image} needs NVIDIA's driver {needed} or newer"
    remedy = "give the nodes a newer driver, or give --image a build for an older CUDA"
    if engine.family is Family.VLLM:
        remedy += ", such as a tag that ends in -cu129"
    oldest = min((each[0] for each in drivers if each), default=needed)
    if oldest < needed and engine.family not in {Family.VLLM, Family.SGLANG}:  # their fit has this warning
        yield warning("driver", f"{need}, but a node has {oldest}; {remedy}")
    elif not all(drivers):
        yield note("driver", f"{need}, and the nodes' version is unknown; if it is older, {remedy}")


def _needed_driver(engine: Engine) -> int:
    """Return the oldest of NVIDIA's drivers that runs the engine's image; 0 if that is unknown."""
    if _LLAMACPP_CUDA.match(engine.runtime.spec.container.image):
        return 580 if engine.build.cuda == 13 else 570
    return engine.traits.min_driver(engine.build) if engine.build.version else 0

"""What an engine's official image needs of a node's GPU driver. Pure."""

from collections.abc import Iterator, Sequence
from typing import Final

from noctaya_api.v1alpha1.inference_runtime import Family
from noctaya_api.v1alpha1.vendor import Vendor
from noctaya_core.engine.drivers import NEEDS, Need, need_of, official_family
from noctaya_core.engine.families import FAMILIES

from noctaya_cli.nodes.offers import Accelerator
from noctaya_cli.planner.target import Engine, Target
from noctaya_cli.text.notes import Note, note, warning

_LIBRARY_PATH: Final = "/usr/local/nvidia/lib:/usr/local/nvidia/lib64:/usr/local/cuda/lib64"
"""Where GKE mounts the driver, and then the image's own path, which a Pod's variable replaces."""
_GKE_LABEL: Final = "cloud.google.com/gke-"


def library_variables(image: str) -> dict[str, str]:
    """Return the variables with which an image finds GKE's driver.

    llama.cpp builds on NVIDIA's images for CUDA 12.8.1, which don't search the driver's folder. Only its
    recent images add that folder, and the variable does them no harm.
    """
    return {"LD_LIBRARY_PATH": _LIBRARY_PATH} if official_family(image) is Family.LLAMACPP else {}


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
    if spec.vendor is Vendor.NVIDIA:
        cards = [pool.accelerators[engine.resource] for pool in engine.pools]
        yield from _nvidia_notes(spec.container.image, cards)


def _nvidia_notes(image: str, cards: Sequence[Accelerator]) -> Iterator[Note]:
    family = official_family(image)
    if family is None or (need := need_of(family, FAMILIES[family].image_build(image))) is None:
        return
    known = [card for card in cards if card.driver]
    outdated = [card for card in known if card.driver[0] < need.driver_for(card.product)]
    unknown = [card for card in cards if not card.driver]
    if outdated:
        card = min(outdated, key=lambda each: each.driver)
        found = card.driver[0]
        fallbacks = [each for each in NEEDS[family] if each.driver_for(card.product) <= found]
        yield warning(
            "driver",
            f"{image} needs NVIDIA's driver {need.driver_for(card.product)} or newer, but a node has {found} "
            f"for its {card.product or 'GPU'}; {_remedy(fallbacks)}",
        )
    elif unknown:
        # A card without a name may be a GeForce.
        product = max((card.product or "GeForce" for card in unknown), key=need.driver_for)
        needed = need.driver_for(product)
        on_geforce = f" ({needed} on a GeForce)" if needed > need.other else ""
        fallbacks = [each for each in NEEDS[family] if each.driver_for(product) < needed]
        yield note(
            "driver",
            f"{image} needs NVIDIA's driver {need.other} or newer{on_geforce}, and the nodes' version is "
            f"unknown; if it is older, {_remedy(fallbacks)}",
        )


def _remedy(fallbacks: Sequence[Need]) -> str:
    image = next((each.fallback for each in fallbacks if each.fallback), "")
    return "give the nodes a newer driver" + (f", or give --image {image}" if image else "")

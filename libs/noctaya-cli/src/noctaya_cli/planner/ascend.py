"""What a new runtime needs on Ascend's NPUs, whose images run nowhere else. It follows examples/ascend."""

import re
from collections.abc import Sequence
from typing import Final

from noctaya_api.v1alpha1.inference_runtime import Family
from noctaya_core.cluster.cards import ASCEND_RESOURCE

from noctaya_cli.errors import OptionError
from noctaya_cli.planner.spec import ModelSpec
from noctaya_cli.planner.target import Engine
from noctaya_cli.shipped import shipped

_IMAGE: Final = re.compile(r"\b(ascend|cann)(?![a-z])[^/]*$")
_ON_310P: Final = ("--dtype", "float16", "--max-model-len", "2048", "--enforce-eager")


def suits_hardware(family: Family, image: str, resource: str) -> bool:
    """Tell whether an image and a resource are both for the same Ascend chip, or neither is for Ascend."""
    if not ASCEND_RESOURCE.fullmatch(resource):
        return not _IMAGE.search(image)
    return family is Family.VLLM and bool(_IMAGE.search(image)) and _is_310p(image) == _is_310p(resource)


def ascend_arguments(arguments: Sequence[str], resource: str) -> list[str]:
    """Adapt vLLM's arguments to vllm-ascend, whose entrypoint runs whatever it is given."""
    return ["vllm", "serve", *arguments, *(_ON_310P if _is_310p(resource) else ())]


def check_image(spec: ModelSpec, engines: Sequence[Engine]) -> None:
    """Raise OptionError if an image that is meant for accelerators has none, rather than use the CPUs."""
    is_for_accelerators = _IMAGE.search(spec.image) or (spec.image and spec.accelerator_memory)
    if is_for_accelerators and spec.accelerators != 0 and not any(each.resource for each in engines):
        raise OptionError(
            f"no accelerator in sight is known to run {spec.image}; nothing was created\n"
            "Ascend's NPUs need an image named vllm-ascend, with 310p in its tag only for that chip\n"
            f"for another image, or an empty pool, adapt a runtime of {shipped('examples/ascend')} "
            "and give --runtime"
        )


def _is_310p(name: str) -> bool:
    return "310p" in name.lower()

"""Which of NVIDIA's drivers each engine's official builds need. `deploy` and the families' doubts read it.

An image on NVIDIA's base images demands the driver of its own CUDA release. Only a GeForce is held to that.
Other cards may have an older driver, by the image's libraries for forward compatibility. A program from pip
makes no such demand, so on every card it needs what the other cards need.

The manual has the same table, on its page about engines.
"""

import re
from dataclasses import dataclass
from typing import Final

from noctaya_api.v1alpha1.inference_runtime import Family

from noctaya_core.engine.description import Build

_GEFORCE: Final = re.compile("geforce|titan", re.IGNORECASE)


@dataclass(frozen=True, kw_only=True)
class Need:
    """The oldest drivers that run some of an engine's builds."""

    cuda: int
    """The major version, as a tag may name it."""
    since: tuple[int, ...] = ()
    """The engine's first version whose images are such builds."""
    geforce: int
    other: int
    fallback: str = ""
    """The newest such image, for those whose driver is too old for a later one."""

    def driver_for(self, product: str) -> int:
        """Return the oldest driver for a card."""
        return self.geforce if _GEFORCE.search(product) else self.other


NEEDS: Final[dict[Family, tuple[Need, ...]]] = {
    Family.VLLM: (
        Need(cuda=13, since=(0, 35), geforce=595, other=580),  # CUDA 13.2
        Need(cuda=13, since=(0, 20), geforce=580, other=580, fallback="vllm/vllm-openai:v0.34.0"),
        Need(cuda=12, since=(0, 12), geforce=575, other=535, fallback="vllm/vllm-openai:v0.32.0-cu129"),
    ),
    Family.SGLANG: (
        Need(cuda=13, since=(1,), geforce=615, other=580),  # CUDA 13.4
        Need(cuda=13, since=(0, 5, 11), geforce=580, other=580, fallback="lmsysorg/sglang:v0.5.23"),
        Need(cuda=12, since=(0, 5, 4), geforce=575, other=535, fallback="lmsysorg/sglang:v0.5.19-cu129"),
    ),
    Family.LLAMACPP: (
        # CUDA 12.8. The driver compiles the code for many cards, so it can't be older on any of them.
        Need(cuda=12, geforce=570, other=570, fallback="ghcr.io/ggml-org/llama.cpp:server-cuda"),
        Need(cuda=13, since=(12359,), geforce=620, other=580),  # CUDA 13.5
        Need(cuda=13, geforce=580, other=580),
    ),
    Family.OLLAMA: (
        Need(cuda=12, since=(0, 40), geforce=550, other=550),
        Need(cuda=12, geforce=531, other=531),
    ),
    Family.TGI: (Need(cuda=12, geforce=550, other=535),),  # CUDA 12.4
}
"""The first that suits a build counts."""

_OFFICIAL_IMAGES: Final = {
    Family.VLLM: re.compile(r"(.*/)?vllm-openai(:|$)"),
    Family.SGLANG: re.compile(r"(.*/)?lmsysorg/sglang(:|$)"),
    Family.LLAMACPP: re.compile(r".*/ggml-org/llama\.cpp:\w+-cuda"),
    Family.OLLAMA: re.compile(r"(.*/)?ollama/ollama(:|$)"),
    Family.TGI: re.compile(r".*/huggingface/text-generation-inference:(3\.|latest)"),
}


def official_family(image: str) -> Family | None:
    """Find the engine whose makers build this image for NVIDIA's GPUs."""
    return next((family for family, pattern in _OFFICIAL_IMAGES.items() if pattern.match(image)), None)


def need_of(family: Family, build: Build) -> Need | None:
    """Find what an official build needs. One without a version counts as the newest."""
    needs = [need for need in NEEDS.get(family, ()) if build.cuda in {0, need.cuda}]
    for need in needs:
        if not build.version or build.version >= need.since:
            return need
    # A tag names its CUDA release before that becomes the default.
    return needs[-1] if needs and build.cuda else None


def min_driver(family: Family, build: Build) -> int:
    """Return the oldest driver on which an official build runs with any card; 0 if that is unknown."""
    need = need_of(family, build)
    return need.other if need else 0
